//! `XREAD` and `XREADGROUP`.

use std::time::Duration;

use bytes::Bytes;
use proto::resp::parse_integer;

use super::id::Id;
use super::records::{Delivery, Group};
use super::{ENTRIES, entries, shown};
use crate::args::{Args, integer, text, timeout_of};
use crate::layout::Kind;
use crate::reply::{Error, Reply, Result, SYNTAX, refused};
use crate::workspace::Workspace;

#[derive(Debug, Default)]
struct Reading<'a> {
    /// The group and the consumer.
    group: Option<(&'a Bytes, &'a Bytes)>,
    count: usize,
    /// Present if it blocks.
    timeout: Option<Option<Duration>>,
    needs_no_ack: bool,
    keys: &'a [Bytes],
    ids: &'a [Bytes],
}

impl<'a> Reading<'a> {
    fn parse(mut args: Args<'a>, is_group: bool) -> Result<Reading<'a>> {
        let only = |option| {
            Error::from(format!(
                "ERR The {option} option is only supported by XREADGROUP. You called XREAD instead."
            ))
        };
        let mut it = Reading { count: usize::MAX, ..Reading::default() };
        while !(args.0.len() > 1 && args.eat("streams")) {
            if let Some(word) = args.option("block") {
                let ms = parse_integer(word)
                    .ok_or(refused("ERR timeout is not an integer or out of range"))?;
                it.timeout = Some(timeout_of(ms)?);
            } else if let Some(word) = args.option("count") {
                it.count =
                    usize::try_from(integer(word)?).ok().filter(|it| *it > 0).unwrap_or(usize::MAX);
            } else if args.0.len() > 2 && args.eat("group") {
                it.group = Some(
                    is_group
                        .then_some((args.word()?, args.word()?))
                        .ok_or_else(|| only("GROUP"))?,
                );
            } else if args.eat("noack") {
                it.needs_no_ack = is_group.then_some(true).ok_or_else(|| only("NOACK"))?;
            } else {
                return Err(SYNTAX);
            }
        }
        if args.0.len() % 2 == 1 {
            return Err(refused(
                "ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.",
            ));
        }
        if is_group && it.group.is_none() {
            return Err(refused("ERR Missing GROUP option for XREADGROUP"));
        }
        (it.keys, it.ids) = args.0.split_at(args.0.len() / 2);
        Ok(it)
    }

    /// Returns the id after which a stream is read; `None` means after the last that the group was delivered.
    fn position(&self, space: &Workspace<'_>, key: &Bytes, id: &Bytes) -> Result<Option<Id>> {
        let stream = space.open_awaited(key, Kind::Stream)?;
        if let Some((group, _)) = self.group {
            if stream.is_none() && space.is_resumed {
                return Err(refused("UNBLOCKED the stream key no longer exists"));
            }
            open_group(space, key, group)?;
        }
        match (&id[..], self.group) {
            (b"$", None) => Ok(Some(stream.map_or(Id::MIN, |it| Id(it.header.last_id)))),
            (b">", Some(_)) => Ok(None),
            (b"$", Some(_)) => Err(refused(
                "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this \
                 consumer by specifying a proper ID, or use the > ID to get new messages. The $ ID would just return \
                 an empty result set.",
            )),
            (b">", None) => Err(refused(
                "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.",
            )),
            _ => Id::strict(id).map(Some),
        }
    }

    /// Reads one stream; `None` if it has nothing to tell.
    fn read(
        &self,
        space: &mut Workspace<'_>,
        key: &Bytes,
        position: Option<Id>,
    ) -> Result<Option<Vec<Reply>>> {
        let Some((group, consumer)) = self.group else {
            let (Some(stream), Some(id)) = (space.open_awaited(key, Kind::Stream)?, position)
            else {
                return Ok(None);
            };
            let found = entries(space, &stream, id.later(ENTRIES).take(self.count))?;
            return Ok((!found.is_empty()).then(|| found.into_iter().map(|it| it.1).collect()));
        };
        let mut group = open_group(space, key, group)?;
        let found = match position {
            Some(id) => self.read_history(space, &mut group, consumer, id)?,
            None => self.read_new(space, &mut group, consumer)?,
        };
        if position.is_some() || !found.is_empty() {
            group.touch(space, consumer)?;
            group.save(space)?;
        }
        Ok((position.is_some() || !found.is_empty()).then_some(found))
    }

    fn read_new(
        &self,
        space: &mut Workspace<'_>,
        group: &mut Group,
        consumer: &Bytes,
    ) -> Result<Vec<Reply>> {
        let found = entries(space, &group.stream, group.last_id.later(ENTRIES).take(self.count))?;
        for (id, _) in &found {
            group.advance(space, *id)?;
            if !self.needs_no_ack {
                group.deliver(
                    space,
                    &Delivery { id: *id, consumer: consumer.clone(), time: space.now(), count: 1 },
                )?;
            }
        }
        Ok(found.into_iter().map(|it| it.1).collect())
    }

    fn read_history(
        &self,
        space: &mut Workspace<'_>,
        group: &mut Group,
        consumer: &Bytes,
        after: Id,
    ) -> Result<Vec<Reply>> {
        let Some(first) = after.next() else { return Ok(Vec::new()) };
        let mut found = Vec::new();
        for delivery in group.deliveries(space, Some(consumer), (first, Id::MAX), self.count)? {
            let (id, count) = (delivery.id, delivery.count.saturating_add(1));
            let fields = space.get(&group.stream, &id.subkey(ENTRIES))?;
            if fields.is_some() {
                group.deliver(space, &Delivery { time: space.now(), count, ..delivery })?;
            }
            found.push(shown(id, fields));
        }
        Ok(found)
    }
}

fn open_group(space: &Workspace<'_>, key: &Bytes, group: &Bytes) -> Result<Group> {
    Group::open(space, key, group)?.ok_or_else(|| match space.is_resumed {
        true => refused("NOGROUP the consumer group this client was blocked on no longer exists"),
        false => {
            let (key, group) = (text(key), text(group));
            format!("NOGROUP No such key '{key}' or consumer group '{group}' in XREADGROUP with GROUP option").into()
        }
    })
}

/// Returns whether a valid `XREAD` or `XREADGROUP` has the option `BLOCK`, and the name of its group.
pub(crate) fn waiting_of(words: &[Bytes], is_group: bool) -> Option<(bool, Option<&Bytes>)> {
    let reading = Reading::parse(Args(&words[1..]), is_group).ok()?;
    Some((reading.timeout.is_some(), reading.group.map(|(group, _)| group)))
}

/// `XREAD` and `XREADGROUP`.
pub(crate) fn xread(space: &mut Workspace<'_>, words: &[Bytes], is_group: bool) -> Result {
    let reading = Reading::parse(Args(&words[1..]), is_group)?;
    let positions =
        reading.keys.iter().zip(reading.ids).map(|(key, id)| reading.position(space, key, id));
    let positions = positions.collect::<Result<Vec<_>>>()?;
    let mut streams = Vec::new();
    for (key, position) in reading.keys.iter().zip(&positions) {
        if let Some(entries) = reading.read(space, key, *position)? {
            streams.push((key.clone().into(), Reply::Array(entries)));
        }
    }
    if !streams.is_empty() {
        return Ok(Reply::Keyed(streams));
    }
    // `$` keeps the meaning that it has now.
    let ids = positions.into_iter().map(|it| it.map_or(">".into(), Id::text));
    space.blocks = reading.timeout.map(|timeout| (timeout, ids.collect()));
    Ok(Reply::NullArray)
}
