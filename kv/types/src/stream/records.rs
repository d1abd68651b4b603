//! The elements of a consumer group: [`Group`].
//!
//! | subkey | value |
//! |---|---|
//! | `g`, group | the last delivered id, the number of entries read (-1 if unknown), the number pending |
//! | `c`, group\*, consumer | when it was last seen, the number pending |
//! | `p`, group\*, id | when it was delivered, how often, the consumer |
//! | `q`, group\*, consumer\*, id | nothing |
//!
//! An id takes 16 bytes, a number 8, and the length before a name with a star 4, all big-endian.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use proto::outcome::Time;

use super::edge;
use super::id::Id;
use crate::layout::Kind;
use crate::reply::{INCOMPLETE, Result};
use crate::view::{Element, Span};
use crate::workspace::{Collection, Workspace};

/// An open consumer group. Its changes count once it is [saved](Group::save).
#[derive(Debug)]
pub(super) struct Group {
    pub(super) stream: Collection,
    pub(super) name: Bytes,
    pub(super) last_id: Id,
    /// Number of the stream's entries up to the last id, if it is known.
    pub(super) entries_read: Option<u64>,
    pub(super) pending: u64,
}

#[derive(Debug)]
pub(super) struct Consumer {
    pub(super) name: Bytes,
    pub(super) seen: Time,
    pub(super) pending: u64,
}

/// An entry that was delivered, and is not acknowledged.
#[derive(Clone, Debug)]
pub(super) struct Delivery {
    pub(super) id: Id,
    pub(super) consumer: Bytes,
    pub(super) time: Time,
    pub(super) count: u64,
}

fn prefix(tag: u8, names: &[&[u8]]) -> Vec<u8> {
    let mut prefix = vec![tag];
    for name in names {
        prefix.put_u32(name.len() as u32);
        prefix.put_slice(name);
    }
    prefix
}

/// Returns the span of the subkeys that begin with a tag and go on with a prefix.
fn beginning_with(prefix: Vec<u8>) -> Span {
    let mut end =
        prefix[..prefix.iter().rposition(|it| *it < u8::MAX).map_or(0, |at| at + 1)].to_vec();
    end.last_mut().into_iter().for_each(|byte| *byte += 1);
    Span::new(prefix, end)
}

fn encode(numbers: [u64; 2], tail: &[u8]) -> Bytes {
    [&numbers[0].to_be_bytes(), &numbers[1].to_be_bytes(), tail].concat().into()
}

fn decode(mut value: Bytes) -> Result<(Time, u64, Bytes)> {
    let mut number = || value.try_get_u64().map_err(|_| INCOMPLETE);
    Ok((Time(number()?), number()?, value))
}

impl Group {
    pub(super) fn open(space: &Workspace<'_>, key: &Bytes, name: &Bytes) -> Result<Option<Group>> {
        let Some(stream) = space.open(key, Kind::Stream)? else { return Ok(None) };
        let value = space.get(&stream, &[b"g", &name[..]].concat())?;
        value.map(|value| Group::decode(stream, name.clone(), value)).transpose()
    }

    pub(super) fn all(space: &Workspace<'_>, stream: &Collection) -> Result<Vec<Group>> {
        let groups = space.range(stream, Span::new("g", "h"))?.into_iter();
        groups
            .map(|(subkey, value)| Group::decode(stream.clone(), subkey.slice(1..), value))
            .collect()
    }

    fn decode(stream: Collection, name: Bytes, mut value: Bytes) -> Result<Group> {
        if value.len() != 32 {
            return Err(INCOMPLETE);
        }
        let (last_id, entries_read) = (Id(value.get_u128()), u64::try_from(value.get_i64()).ok());
        Ok(Group { stream, name, last_id, entries_read, pending: value.get_u64() })
    }

    fn subkey(&self) -> Bytes {
        [b"g", &self.name[..]].concat().into()
    }

    pub(super) fn save(&self, space: &mut Workspace<'_>) -> Result<()> {
        let mut value = BytesMut::new();
        value.put_u128(self.last_id.0);
        value.put_u64(self.entries_read.unwrap_or(u64::MAX));
        value.put_u64(self.pending);
        space.put(&self.stream, self.subkey(), value.freeze())?;
        space.save(&self.stream);
        Ok(())
    }

    pub(super) fn destroy(self, space: &mut Workspace<'_>) -> Result<()> {
        for tag in *b"cpq" {
            let elements = space.range(&self.stream, beginning_with(prefix(tag, &[&self.name])))?;
            elements.into_iter().for_each(|(subkey, _)| space.delete(&self.stream, subkey));
        }
        space.delete(&self.stream, self.subkey());
        space.save(&self.stream);
        Ok(())
    }

    fn consumer_subkey(&self, name: &[u8]) -> Bytes {
        [&prefix(b'c', &[&self.name])[..], name].concat().into()
    }

    pub(super) fn consumer(&self, space: &Workspace<'_>, name: &Bytes) -> Result<Option<Consumer>> {
        let value =
            space.get(&self.stream, &self.consumer_subkey(name))?.map(decode).transpose()?;
        Ok(value.map(|(seen, pending, _)| Consumer { name: name.clone(), seen, pending }))
    }

    pub(super) fn consumers(&self, space: &Workspace<'_>) -> Result<Vec<Consumer>> {
        let prefix = prefix(b'c', &[&self.name]);
        let consumer = |(subkey, value): Element| {
            decode(value).map(|(seen, pending, _)| Consumer {
                name: subkey.slice(prefix.len()..),
                seen,
                pending,
            })
        };
        space
            .range(&self.stream, beginning_with(prefix.clone()))?
            .into_iter()
            .map(consumer)
            .collect()
    }

    /// Changes a consumer, which is created if it is absent.
    pub(super) fn update(
        &self,
        space: &mut Workspace<'_>,
        name: &Bytes,
        change: impl FnOnce(&mut Consumer),
    ) -> Result<()> {
        let new = Consumer { name: name.clone(), seen: space.now(), pending: 0 };
        let mut consumer = self.consumer(space, name)?.unwrap_or_else(|| {
            space.note("xgroup-createconsumer", &self.stream);
            new
        });
        change(&mut consumer);
        space.put(
            &self.stream,
            self.consumer_subkey(name),
            encode([consumer.seen.0, consumer.pending], b""),
        )
    }

    /// Notes that a consumer was seen now.
    pub(super) fn touch(&self, space: &mut Workspace<'_>, name: &Bytes) -> Result<()> {
        let now = space.now();
        self.update(space, name, |it| it.seen = now)
    }

    /// Removes a consumer with its deliveries, and returns their number.
    pub(super) fn remove_consumer(
        &mut self,
        space: &mut Workspace<'_>,
        name: &Bytes,
    ) -> Result<usize> {
        let deliveries = self.deliveries(space, Some(name), (Id::MIN, Id::MAX), usize::MAX)?;
        deliveries.iter().try_for_each(|it| self.forget(space, it))?;
        if self.consumer(space, name)?.is_some() {
            space.note("xgroup-delconsumer", &self.stream);
        }
        space.delete(&self.stream, self.consumer_subkey(name));
        Ok(deliveries.len())
    }

    pub(super) fn delivery(&self, space: &Workspace<'_>, id: Id) -> Result<Option<Delivery>> {
        let value = space.get(&self.stream, &id.subkey(&prefix(b'p', &[&self.name])))?;
        Ok(value.map(decode).transpose()?.map(|(time, count, consumer)| Delivery {
            id,
            consumer,
            time,
            count,
        }))
    }

    /// Reads the deliveries with ids in a range, of all consumers or of one.
    pub(super) fn deliveries(
        &self,
        space: &Workspace<'_>,
        consumer: Option<&Bytes>,
        (first, last): (Id, Id),
        limit: usize,
    ) -> Result<Vec<Delivery>> {
        let prefix = consumer
            .map_or_else(|| prefix(b'p', &[&self.name]), |it| prefix(b'q', &[&self.name, it]));
        let delivery = |(subkey, value): Element| match (Id::at_end(&subkey), consumer) {
            (id, Some(_)) => self.delivery(space, id)?.ok_or(INCOMPLETE),
            (id, None) => {
                decode(value).map(|(time, count, consumer)| Delivery { id, consumer, time, count })
            }
        };
        space
            .range(&self.stream, Id::span(&prefix, first, last).take(limit))?
            .into_iter()
            .map(delivery)
            .collect()
    }

    /// Returns the lowest or the highest pending id.
    pub(super) fn pending_edge(&self, space: &Workspace<'_>, is_last: bool) -> Result<Option<Id>> {
        let span = beginning_with(prefix(b'p', &[&self.name])).reversed(is_last);
        Ok(space.first(&self.stream, span)?.map(|(subkey, _)| Id::at_end(&subkey)))
    }

    /// Records a delivery, in place of an earlier one of its entry.
    pub(super) fn deliver(&mut self, space: &mut Workspace<'_>, delivery: &Delivery) -> Result<()> {
        let Delivery { id, consumer, time, count } = delivery;
        if let Some(earlier) = self.delivery(space, *id)? {
            self.forget(space, &earlier)?;
        }
        space.put(
            &self.stream,
            id.subkey(&prefix(b'p', &[&self.name])),
            encode([time.0, *count], consumer),
        )?;
        space.put(&self.stream, id.subkey(&prefix(b'q', &[&self.name, consumer])), Bytes::new())?;
        self.pending = self.pending.saturating_add(1);
        self.update(space, consumer, |it| it.pending = it.pending.saturating_add(1))
    }

    pub(super) fn forget(
        &mut self,
        space: &mut Workspace<'_>,
        Delivery { id, consumer, .. }: &Delivery,
    ) -> Result<()> {
        space.delete(&self.stream, id.subkey(&prefix(b'p', &[&self.name])));
        space.delete(&self.stream, id.subkey(&prefix(b'q', &[&self.name, consumer])));
        self.pending = self.pending.saturating_sub(1);
        self.update(space, consumer, |it| it.pending = it.pending.saturating_sub(1))
    }

    /// Notes that the group has read up to a later entry.
    pub(super) fn advance(&mut self, space: &Workspace<'_>, id: Id) -> Result<()> {
        self.entries_read = match self.entries_read {
            Some(read) if !self.has_gap_from(space, id)? => Some(read + 1),
            _ => self.entries_up_to(space, id)?,
        };
        self.last_id = id;
        Ok(())
    }

    /// Returns the number of entries that the group has yet to read, if that can be told.
    pub(super) fn lag(&self, space: &Workspace<'_>) -> Result<Option<i64>> {
        let added = self.stream.header.counter;
        let read = match self.entries_read {
            Some(read) if added > 0 && !self.has_gap_from(space, self.last_id)? => Some(read),
            _ => self.entries_up_to(space, self.last_id)?,
        };
        Ok(read.map(|read| added.wrapping_sub(read).cast_signed()))
    }

    /// Whether `XDEL` has removed an entry from an id on.
    fn has_gap_from(&self, space: &Workspace<'_>, id: Id) -> Result<bool> {
        let deleted = Id(self.stream.header.deleted_id);
        let may_have = self.stream.len() > 0 && deleted != Id::MIN && id <= deleted;
        Ok(may_have && edge(space, &self.stream, false)? <= deleted)
    }

    /// Returns the number of entries that were ever added up to an id, if the ends of the stream tell.
    fn entries_up_to(&self, space: &Workspace<'_>, id: Id) -> Result<Option<u64>> {
        let header = &self.stream.header;
        if header.counter == 0
            || id.0 == header.last_id
            || (header.len == 0 && id.0 < header.last_id)
        {
            return Ok(Some(header.counter));
        }
        let first = edge(space, &self.stream, false)?;
        let is_known = id.0 < header.last_id && id <= first && header.deleted_id < first.0;
        Ok(is_known.then(|| header.counter.saturating_sub(header.len) + u64::from(id == first)))
    }
}
