//! `XINFO`.

use bytes::Bytes;

use super::groups::{misused, named};
use super::id::Id;
use super::records::{Consumer, Delivery, Group};
use super::{all_entries, edge, entries};
use crate::args::{integer, is};
use crate::layout::Kind;
use crate::reply::{NO_KEY, Reply, Result};
use crate::workspace::{Collection, Workspace};

/// Number of entries in a node of a stream of Redis, by default.
const NODE_ENTRIES: u64 = 100;

/// Number of entries and deliveries that `FULL` shows by default.
const SHOWN: usize = 10;

type Fields = Vec<(&'static str, Reply)>;

pub(crate) fn xinfo(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let [_, subcommand, key, rest @ ..] = words else { return Err(misused(words)) };
    let stream = space.open(key, Kind::Stream)?.ok_or(NO_KEY)?;
    match (&subcommand.to_ascii_lowercase()[..], rest) {
        (b"consumers", [group]) => {
            let consumer = |it: Consumer| {
                let idle = space.now().since_ms(it.seen);
                Reply::record([
                    ("name", it.name.into()),
                    ("pending", it.pending.into()),
                    ("idle", idle.into()),
                ])
            };
            Ok(Reply::array(named(space, key, group)?.consumers(space)?.into_iter().map(consumer)))
        }
        (b"groups", []) => each_group(space, &stream, |group| {
            let counts = [
                ("consumers", group.consumers(space)?.len().into()),
                ("pending", group.pending.into()),
            ];
            Ok(counts.into_iter().chain(progress(space, group)?).collect())
        }),
        (b"stream", []) => {
            let end = |is_last| {
                Ok(entries(space, &stream, all_entries().reversed(is_last).take(1))?
                    .pop()
                    .map(|it| it.1)
                    .into())
            };
            let ends: Result<[Reply; 2]> = end(false).and_then(|first| Ok([first, end(true)?]));
            let mut fields = summary(space, &stream)?;
            fields.push(("groups", Group::all(space, &stream)?.len().into()));
            fields.extend(["first-entry", "last-entry"].into_iter().zip(ends?));
            Ok(Reply::record(fields))
        }
        (b"stream", [option]) if is(option, "full") => full(space, &stream, SHOWN),
        (b"stream", [option, word, count]) if is(option, "full") && is(word, "count") => {
            match integer(count)? {
                0 => full(space, &stream, usize::MAX),
                count => full(space, &stream, usize::try_from(count).unwrap_or(SHOWN)),
            }
        }
        _ => Err(misused(words)),
    }
}

/// Lists the groups, each with its name and what `describe` tells.
fn each_group(
    space: &Workspace<'_>,
    stream: &Collection,
    describe: impl Fn(&Group) -> Result<Fields>,
) -> Result {
    let record = |group: &Group| {
        Ok(Reply::record([("name", group.name.clone().into())].into_iter().chain(describe(group)?)))
    };
    Group::all(space, stream)?.iter().map(record).collect::<Result<_>>().map(Reply::Array)
}

fn progress(space: &Workspace<'_>, group: &Group) -> Result<Fields> {
    Ok(vec![
        ("last-delivered-id", group.last_id.into()),
        ("entries-read", group.entries_read.into()),
        ("lag", group.lag(space)?.map(Reply::Integer).into()),
    ])
}

fn summary(space: &Workspace<'_>, stream: &Collection) -> Result<Fields> {
    Ok(vec![
        ("length", stream.len().into()),
        // There is no such tree. Clients expect the fields, and that they grow with the stream.
        ("radix-tree-keys", stream.len().div_ceil(NODE_ENTRIES).into()),
        ("radix-tree-nodes", (stream.len().div_ceil(NODE_ENTRIES) + 1).into()),
        ("last-generated-id", Id(stream.header.last_id).into()),
        ("max-deleted-entry-id", Id(stream.header.deleted_id).into()),
        ("entries-added", stream.header.counter.into()),
        ("recorded-first-entry-id", edge(space, stream, false)?.into()),
    ])
}

fn full(space: &Workspace<'_>, stream: &Collection, limit: usize) -> Result {
    let pending = |group: &Group, consumer: Option<&Bytes>| {
        let shown = |it: Delivery| {
            let owner = consumer.is_none().then(|| it.consumer.into());
            Reply::array(
                [it.id.into()]
                    .into_iter()
                    .chain(owner)
                    .chain([it.time.0.into(), Reply::from(it.count)]),
            )
        };
        group
            .deliveries(space, consumer, (Id::MIN, Id::MAX), limit)
            .map(|it| Reply::array(it.into_iter().map(shown)))
    };
    let groups = each_group(space, stream, |group| {
        let consumer = |it: Consumer| {
            let pending = pending(group, Some(&it.name))?;
            let facts = [it.name.into(), it.seen.0.into(), it.pending.into(), pending];
            Ok(Reply::record(["name", "seen-time", "pel-count", "pending"].into_iter().zip(facts)))
        };
        let consumers = group.consumers(space)?.into_iter().map(consumer).collect::<Result<_>>()?;
        let mut fields = progress(space, group)?;
        fields.push(("pel-count", group.pending.into()));
        fields.extend([("pending", pending(group, None)?), ("consumers", Reply::Array(consumers))]);
        Ok(fields)
    })?;
    let mut fields = summary(space, stream)?;
    let entries = entries(space, stream, all_entries().take(limit))?;
    fields.extend([
        ("entries", Reply::array(entries.into_iter().map(|it| it.1))),
        ("groups", groups),
    ]);
    Ok(Reply::record(fields))
}
