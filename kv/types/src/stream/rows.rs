//! A stream as [rows](crate::rows).

use bytes::Bytes;
use proto::outcome::Time;

use super::id::Id;
use super::records::{Delivery, Group};
use super::{all_entries, groups, xadd, xsetid};
use crate::args::integer;
use crate::layout::Kind;
use crate::reply::{INCOMPLETE, Result, refused};
use crate::words::take_words;
use crate::workspace::{Collection, Workspace};

fn digits(number: u64) -> Bytes {
    number.cast_signed().to_string().into()
}

pub(crate) fn read(space: &Workspace<'_>, stream: &Collection) -> Result<Vec<Vec<Bytes>>> {
    let (mut rows, header) = (Vec::new(), &stream.header);
    for (subkey, mut fields) in space.range(stream, all_entries())? {
        rows.push(
            [
                vec!["entry".into(), Id::at_end(&subkey).text()],
                take_words(&mut fields).ok_or(INCOMPLETE)?,
            ]
            .concat(),
        );
    }
    // Entries may have been added since the header was read.
    let (last, added) = (
        Id(header.last_id).max(super::edge(space, stream, true)?),
        header.counter.max(rows.len() as u64),
    );
    rows.push(vec!["last".into(), last.text(), digits(added), Id(header.deleted_id).text()]);
    for group in Group::all(space, stream)? {
        let name = || group.name.clone();
        rows.push(vec![
            "group".into(),
            name(),
            group.last_id.text(),
            digits(group.entries_read.unwrap_or(u64::MAX)),
        ]);
        for it in group.consumers(space)? {
            rows.push(vec!["consumer".into(), name(), it.name, digits(it.seen.0)]);
        }
        for it in group.deliveries(space, None, (Id::MIN, Id::MAX), usize::MAX)? {
            rows.push(vec![
                "pending".into(),
                name(),
                it.id.text(),
                it.consumer,
                digits(it.time.0),
                digits(it.count),
            ]);
        }
    }
    Ok(rows)
}

pub(crate) fn write(space: &mut Workspace<'_>, key: &Bytes, rows: &[Vec<Bytes>]) -> Result<()> {
    let stream = space.create(space.key(key), Kind::Stream)?;
    space.save(&stream);
    let number = |word: &Bytes| integer(word).map(|it| it.max(0).cast_unsigned());
    let command =
        |words: &[&[u8]]| words.iter().map(|it| Bytes::copy_from_slice(it)).collect::<Vec<_>>();
    for row in rows {
        space.forget_reads();
        match row.split_first().map(|(word, rest)| (&word[..], rest)) {
            Some((b"entry", [id, fields @ ..])) => {
                Id::strict(id)?;
                xadd(space, &[&command(&[b"xadd", key, id]), fields].concat())?;
            }
            Some((b"last", [id, added, deleted])) => {
                xsetid(
                    space,
                    &command(&[
                        b"xsetid",
                        key,
                        id,
                        b"entriesadded",
                        added,
                        b"maxdeletedid",
                        deleted,
                    ]),
                )?;
            }
            Some((b"group", [name, id, read])) => {
                groups::xgroup(
                    space,
                    &command(&[b"xgroup", b"create", key, name, id, b"entriesread", read]),
                )?;
            }
            Some((b"consumer", [group, name, seen])) => {
                let (group, seen) = (groups::named(space, key, group)?, Time(number(seen)?));
                group.update(space, name, |it| it.seen = seen)?;
            }
            Some((b"pending", [group, id, consumer, time, count])) => {
                let (mut group, consumer) = (groups::named(space, key, group)?, consumer.clone());
                group.deliver(
                    space,
                    &Delivery {
                        id: Id::strict(id)?,
                        consumer,
                        time: Time(number(time)?),
                        count: number(count)?,
                    },
                )?;
                group.save(space)?;
            }
            _ => {
                return Err(refused(
                    "an element of a stream is no entry, last, group, consumer or pending",
                ));
            }
        }
    }
    Ok(())
}
