//! Streams in RDB, from and to their [rows](crate::rows).
//!
//! ```text
//!  stream   nodes | length | last id | first id, highest deleted id, entries added (since 7.0) | groups
//!  node     the id from which its entries count | a listpack: live, deleted, common fields, 0, and the entries
//!  entry    flags | id | the values of the common fields, or a count and the pairs | the number of these words
//!  group    name | last id | entries read (since 7.0) | deliveries: id, time, count | consumers: name, time, ids
//! ```

use std::collections::BTreeMap;

use bytes::{BufMut, Bytes};

use super::input::{Input, digits};
use super::packed::{self, Listpack};
use super::{put_length, put_string};
use crate::rows::Row;

/// The encodings of streams, as Redis 5, 7.0 and 7.2 write them.
pub const ENCODINGS: [u8; 3] = [15, 19, 21];

/// The flags of an entry.
const DELETED: u64 = 1;
const HAS_COMMON_FIELDS: u64 = 2;

/// Maximum number of entries in a node that is written.
const NODE_ENTRIES_MAX: usize = 100;

/// Milliseconds and a sequence number.
type Id = [u64; 2];

fn text(number: u64) -> Bytes {
    digits(number.cast_signed())
}

fn number(text: &[u8]) -> Option<u64> {
    str::from_utf8(text).ok()?.parse().ok().map(i64::cast_unsigned)
}

fn id_text([ms, sequence]: Id) -> Bytes {
    format!("{ms}-{sequence}").into()
}

fn id_of(text: &[u8]) -> Option<Id> {
    let (ms, sequence) = str::from_utf8(text).ok()?.split_once('-')?;
    Some([ms.parse().ok()?, sequence.parse().ok()?])
}

impl Input<'_> {
    /// Takes a stream in one of the [encodings](ENCODINGS), and returns its rows.
    pub fn stream(&mut self, encoding: u8) -> Option<Vec<Row>> {
        let (has_counts, mut rows) = (encoding >= ENCODINGS[1], Vec::new());
        for _ in 0..self.length()? {
            self.node(&mut rows)?;
        }
        let (len, last) = (self.length().filter(|it| *it == rows.len() as u64)?, self.id()?);
        let (deleted, added) = match has_counts {
            true => (self.id().and_then(|_first| self.id())?, self.length()?),
            false => (id_text([0, 0]), len),
        };
        rows.push(vec!["last".into(), last, text(added), deleted]);
        for _ in 0..self.length()? {
            let (name, last) = (self.string()?, self.id()?);
            let read = if has_counts { self.length()? } else { u64::MAX };
            rows.push(vec!["group".into(), name.clone(), last, text(read)]);
            self.consumers(&name, encoding, &mut rows)?;
        }
        Some(rows)
    }

    fn id(&mut self) -> Option<Bytes> {
        Some(id_text([self.length()?, self.length()?]))
    }

    fn raw_id(&mut self) -> Option<Id> {
        Some([self.array()?, self.array()?].map(u64::from_be_bytes))
    }

    fn time(&mut self) -> Option<Bytes> {
        self.array().map(u64::from_le_bytes).map(text)
    }

    /// Takes a node, and appends its entries.
    fn node(&mut self, rows: &mut Vec<Row>) -> Option<()> {
        let base = Input::new(&self.string()?, 0).raw_id()?;
        let words = packed::listpack(self)?;
        let mut node = Node(&words);
        let (live, deleted, common) = (node.number()?, node.number()?, node.number()?);
        let common = node.words(common)?;
        node.number()?;
        for _ in 0..live.checked_add(deleted)? {
            let flags = node.number()?;
            let id = [base[0].wrapping_add(node.number()?), base[1].wrapping_add(node.number()?)];
            let mut row = vec!["entry".into(), id_text(id)];
            if flags & HAS_COMMON_FIELDS == 0 {
                let count = node.number()?.checked_mul(2)?;
                row.extend_from_slice(node.words(count)?);
            } else {
                for (field, value) in common.iter().zip(node.words(common.len() as u64)?) {
                    self.charge(field.len())?;
                    row.extend([field.clone(), value.clone()]);
                }
            }
            node.number()?;
            rows.extend((flags & DELETED == 0).then_some(row));
        }
        Some(())
    }

    /// Takes the deliveries of a group, and then the consumers that have them.
    fn consumers(&mut self, group: &Bytes, encoding: u8, rows: &mut Vec<Row>) -> Option<()> {
        let mut pending = BTreeMap::new();
        for _ in 0..self.length()? {
            self.charge(0)?;
            pending.insert(self.raw_id()?, [self.time()?, text(self.length()?)]);
        }
        for _ in 0..self.length()? {
            let (name, seen) = (self.string()?, self.time()?);
            if encoding == ENCODINGS[2] {
                // When it last got an entry, which Redis 7.0 does not keep.
                self.time()?;
            }
            self.charge(group.len())?;
            rows.push(vec!["consumer".into(), group.clone(), name.clone(), seen]);
            for _ in 0..self.length()? {
                let id = self.raw_id()?;
                let [time, count] = pending.remove(&id)?;
                self.charge(group.len() + name.len())?;
                rows.push(vec![
                    "pending".into(),
                    group.clone(),
                    id_text(id),
                    name.clone(),
                    time,
                    count,
                ]);
            }
        }
        Some(())
    }
}

/// The words of a node that are not read yet.
struct Node<'a>(&'a [Bytes]);

impl<'a> Node<'a> {
    fn words(&mut self, count: u64) -> Option<&'a [Bytes]> {
        self.0.split_off(..usize::try_from(count).ok()?)
    }

    fn number(&mut self) -> Option<u64> {
        number(self.0.split_off_first()?)
    }
}

/// Encodes the rows of a stream, which are in the order in which they are read from a store.
pub(super) fn encode(rows: &[Row]) -> Option<Vec<u8>> {
    let (entries, rest) = rows.split_at(rows.iter().position(|it| it[0] == "last")?);
    let ([_, last, added, deleted], groups) = (&rest[0][..], &rest[1..]) else { return None };
    let mut out = vec![ENCODINGS[1]];
    put_length(&mut out, entries.len().div_ceil(NODE_ENTRIES_MAX) as u64);
    entries.chunks(NODE_ENTRIES_MAX).try_for_each(|it| put_node(&mut out, it))?;
    put_length(&mut out, entries.len() as u64);
    let first = entries.first().map_or(Some([0, 0]), |it| id_of(&it[1]))?;
    for number in [id_of(last)?, first, id_of(deleted)?]
        .as_flattened()
        .iter()
        .copied()
        .chain([number(added)?])
    {
        put_length(&mut out, number);
    }
    let groups: Vec<&[Row]> = groups.chunk_by(|_, next| next[0] != "group").collect();
    put_length(&mut out, groups.len() as u64);
    groups.into_iter().try_for_each(|it| put_group(&mut out, it)).map(|()| out)
}

fn raw(id: Id) -> Vec<u8> {
    id.map(u64::to_be_bytes).concat()
}

fn put_node(out: &mut Vec<u8>, entries: &[Row]) -> Option<()> {
    let (base, mut node) = (id_of(&entries[0][1])?, Listpack::default());
    [entries.len() as u64, 0, 0, 0].into_iter().for_each(|it| node.push_number(it));
    for entry in entries {
        let (id, pairs) = (id_of(&entry[1])?, &entry[2..]);
        let head =
            [0, id[0].wrapping_sub(base[0]), id[1].wrapping_sub(base[1]), pairs.len() as u64 / 2];
        head.into_iter().for_each(|it| node.push_number(it));
        pairs.iter().for_each(|it| node.push_string(it));
        node.push_number((head.len() + pairs.len()) as u64);
    }
    put_string(out, &raw(base));
    put_string(out, &node.finish());
    Some(())
}

fn put_group(out: &mut Vec<u8>, rows: &[Row]) -> Option<()> {
    let ([_, name, last, read], rest) = (&rows[0][..], &rows[1..]) else { return None };
    let (consumers, pending): (Vec<&Row>, Vec<&Row>) =
        rest.iter().partition(|it| it[0] == "consumer");
    put_string(out, name);
    id_of(last)?
        .into_iter()
        .chain([number(read)?, pending.len() as u64])
        .for_each(|it| put_length(out, it));
    let mut owned: BTreeMap<&Bytes, Vec<Id>> = BTreeMap::new();
    for row in pending {
        let [_, _, id, consumer, time, count] = &row[..] else { return None };
        owned.entry(consumer).or_default().push(id_of(id)?);
        out.extend(raw(id_of(id)?));
        out.put_u64_le(number(time)?);
        put_length(out, number(count)?);
    }
    put_length(out, consumers.len() as u64);
    for row in consumers {
        let [_, _, name, seen] = &row[..] else { return None };
        let ids = owned.remove(name).unwrap_or_default();
        put_string(out, name);
        out.put_u64_le(number(seen)?);
        put_length(out, ids.len() as u64);
        out.extend(ids.into_iter().flat_map(raw));
    }
    Some(())
}
