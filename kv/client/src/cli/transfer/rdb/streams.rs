//! The streams in a dump of Redis: [`Tape`].
//!
//! The decoder skips them, so they are read from a copy of the bytes that it has passed. Strings, listpacks and expiries
//! among these go through a decoder again, as small dumps of their own.

use std::collections::BTreeMap;

use anyhow::{Context, bail, ensure};
use bytes::{Buf, Bytes};
use rdb::{Filter, RdbDecoder, RdbValue};
use types::rows::Row;

/// The encodings of streams, as Redis 5, 7.0 and 7.2 write them.
pub(super) const ENCODINGS: [u8; 3] = [15, 19, 21];

const STRING: u8 = 0;
const SET_AS_LISTPACK: u8 = 20;

/// The bytes that the decoder has read for one item, with the streams that it has skipped on the way.
#[derive(Default)]
pub(super) struct Tape {
    pub(super) bytes: Vec<u8>,
    /// For each stream, the places of its encoding and of its value.
    pub(super) streams: Vec<(usize, usize)>,
}

/// The key of a stream, its expiry, and its rows.
pub(super) type Stream = (Vec<u8>, Option<u64>, Vec<Row>);

impl Tape {
    pub(super) fn streams(self) -> anyhow::Result<Vec<Stream>> {
        let (mut start, mut streams) = (0, Vec::new());
        for (encoding, value) in self.streams {
            let head =
                [&self.bytes[start..encoding], &[STRING], &self.bytes[encoding + 1..value], &[0]];
            let RdbValue::String { key, expiry, .. } = decode(&head.concat(), STRING)? else {
                bail!("a stream has no key")
            };
            let mut input = Input(&self.bytes[value..]);
            streams.push((
                key,
                expiry,
                input.stream(self.bytes[encoding]).context("a stream is damaged")?,
            ));
            start = self.bytes.len() - input.0.len();
        }
        Ok(streams)
    }
}

/// Takes the keys with one encoding.
struct Only(u8);

impl Filter for Only {
    fn matches_type(&self, encoding: u8) -> bool {
        encoding == self.0
    }
}

/// Decodes the first key with an encoding among some bytes of a dump.
fn decode(bytes: &[u8], encoding: u8) -> anyhow::Result<RdbValue> {
    let dump = std::io::Read::chain(&b"REDIS0011"[..], bytes);
    Ok(RdbDecoder::new(dump, Only(encoding))?.next().context("it is cut off")??)
}

fn text(number: u64) -> Bytes {
    number.cast_signed().to_string().into()
}

fn id_text((ms, sequence): (u64, u64)) -> Bytes {
    format!("{ms}-{sequence}").into()
}

/// The rest of the value of a stream.
struct Input<'a>(&'a [u8]);

impl Input<'_> {
    fn length(&mut self) -> anyhow::Result<u64> {
        Ok(match self.0.try_get_u8()? {
            first @ ..0x40 => first.into(),
            first @ ..0x80 => u64::from(first & 0x3f) << 8 | u64::from(self.0.try_get_u8()?),
            0x80 => self.0.try_get_u32()?.into(),
            0x81 => self.0.try_get_u64()?,
            first => bail!("{first:#x} begins no length"),
        })
    }

    /// Reads a string, which may be an integer or compressed, as the value of a key with an encoding.
    fn value(&mut self, encoding: u8) -> anyhow::Result<RdbValue> {
        let whole = self.0;
        let len = match self.0.split_off_first() {
            Some(first @ 0xc0..=0xc2) => 1 << (first - 0xc0),
            Some(0xc3) => (self.length()?, self.length()?).0,
            _ => {
                self.0 = whole;
                self.length()?
            }
        };
        self.0.split_off(..usize::try_from(len)?).context("it is cut off")?;
        decode(&[&[encoding, 0], &whole[..whole.len() - self.0.len()]].concat(), encoding)
    }

    fn string(&mut self) -> anyhow::Result<Bytes> {
        let RdbValue::String { value, .. } = self.value(STRING)? else {
            bail!("a string is missing")
        };
        Ok(value.into())
    }

    fn id(&mut self) -> anyhow::Result<Bytes> {
        Ok(id_text((self.length()?, self.length()?)))
    }

    fn raw_id(&mut self) -> anyhow::Result<(u64, u64)> {
        Ok((self.0.try_get_u64()?, self.0.try_get_u64()?))
    }

    fn stream(&mut self, encoding: u8) -> anyhow::Result<Vec<Row>> {
        let (has_counts, mut rows) = (encoding >= ENCODINGS[1], Vec::new());
        for _ in 0..self.length()? {
            let base = Input(&self.string()?).raw_id()?;
            let RdbValue::Set { members, .. } = self.value(SET_AS_LISTPACK)? else {
                bail!("a listpack is missing")
            };
            Node(members.into_iter()).entries(base, &mut rows)?;
        }
        let (len, last) = (self.length()?, self.id()?);
        ensure!(len == rows.len() as u64, "it has {} entries instead of {len}", rows.len());
        let (deleted, added) = match has_counts {
            true => (self.id().and_then(|_first| self.id())?, self.length()?),
            false => (id_text((0, 0)), len),
        };
        rows.push(vec!["last".into(), last, text(added), deleted]);
        for _ in 0..self.length()? {
            let (name, last) = (self.string()?, self.id()?);
            let read = if has_counts { self.length()? } else { u64::MAX };
            rows.push(vec!["group".into(), name.clone(), last, text(read)]);
            self.consumers(&name, encoding, &mut rows)?;
        }
        Ok(rows)
    }

    /// Reads the deliveries of a group, and then the consumers that have them.
    fn consumers(
        &mut self,
        group: &Bytes,
        encoding: u8,
        rows: &mut Vec<Row>,
    ) -> anyhow::Result<()> {
        let mut pending = BTreeMap::new();
        for _ in 0..self.length()? {
            pending.insert(self.raw_id()?, [text(self.0.try_get_u64_le()?), text(self.length()?)]);
        }
        for _ in 0..self.length()? {
            let (name, seen) = (self.string()?, self.0.try_get_u64_le()?);
            if encoding == ENCODINGS[2] {
                // When it last got an entry, which Redis 7.0 does not keep.
                self.0.try_get_u64_le()?;
            }
            rows.push(vec!["consumer".into(), group.clone(), name.clone(), text(seen)]);
            for _ in 0..self.length()? {
                let id = self.raw_id()?;
                let [time, count] =
                    pending.remove(&id).context("a consumer has an entry that its group lacks")?;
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
        Ok(())
    }
}

/// The items of a listpack with neighbouring entries.
struct Node(std::vec::IntoIter<Vec<u8>>);

impl Node {
    const DELETED: u64 = 1;
    /// The entry has the fields at the head of the node, and only its values follow.
    const SAME_FIELDS: u64 = 2;

    fn words(&mut self, count: u64) -> anyhow::Result<Vec<Bytes>> {
        (0..count)
            .map(|_| self.0.next().map(Bytes::from).context("a listpack is too short"))
            .collect()
    }

    fn number(&mut self) -> anyhow::Result<u64> {
        Ok(str::from_utf8(&self.words(1)?[0])?.parse::<i64>()?.cast_unsigned())
    }

    /// Appends the entries, whose ids count from `base`.
    fn entries(mut self, base: (u64, u64), rows: &mut Vec<Row>) -> anyhow::Result<()> {
        let (live, deleted, fields) = (self.number()?, self.number()?, self.number()?);
        let fields = self.words(fields)?;
        // The head, and each entry, ends with its number of items.
        self.number()?;
        for _ in 0..live.saturating_add(deleted) {
            let flags = self.number()?;
            let id = (base.0.wrapping_add(self.number()?), base.1.wrapping_add(self.number()?));
            let words = match flags & Self::SAME_FIELDS {
                0 => self.number().and_then(|count| self.words(count.saturating_mul(2)))?,
                _ => fields
                    .iter()
                    .cloned()
                    .zip(self.words(fields.len() as u64)?)
                    .flat_map(<[_; 2]>::from)
                    .collect(),
            };
            self.number()?;
            if flags & Self::DELETED == 0 {
                rows.push([vec!["entry".into(), id_text(id)], words].concat());
            }
        }
        Ok(())
    }
}
