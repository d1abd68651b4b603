//! `XGROUP`.

use bytes::Bytes;

use super::id::Id;
use super::records::Group;
use crate::args::{Args, integer, is, text};
use crate::layout::Kind;
use crate::reply::{Error, Reply, Result, refused};
use crate::workspace::{Collection, Workspace};

/// Returns the error for words that a subcommand does not take.
pub(super) fn misused(words: &[Bytes]) -> Error {
    let (command, subcommand) = (text(&words[0]).to_uppercase(), text(&words[1]));
    format!("ERR unknown subcommand or wrong number of arguments for '{subcommand:.128}'. Try {command} HELP.").into()
}

/// Opens the group that a subcommand names.
pub(super) fn named(space: &Workspace<'_>, key: &Bytes, name: &Bytes) -> Result<Group> {
    let missing = || {
        format!("NOGROUP No such consumer group '{}' for key name '{}'", text(name), text(key))
            .into()
    };
    Group::open(space, key, name)?.ok_or_else(missing)
}

/// Parses `[MKSTREAM] [ENTRIESREAD count]`.
fn options(words: &[Bytes]) -> Result<(bool, Option<u64>)> {
    let (mut args, mut creates, mut read) = (Args(&words[5..]), false, None);
    while !args.is_empty() {
        if is(&words[1], "create") && args.eat("mkstream") {
            creates = true;
            continue;
        }
        read = match integer(args.option("entriesread").ok_or_else(|| misused(words))?)? {
            ..-1 => return Err(refused("ERR value for ENTRIESREAD must be positive or -1")),
            count => u64::try_from(count).ok(),
        };
    }
    Ok((creates, read))
}

fn existing(space: &Workspace<'_>, key: &Bytes) -> Result<Collection> {
    space.open(key, Kind::Stream)?.ok_or(refused(
        "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM \
         option to create an empty stream automatically.",
    ))
}

pub(crate) fn xgroup(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let [_, subcommand, key, name, rest @ ..] = words else { return Err(misused(words)) };
    let group = |space: &Workspace<'_>| existing(space, key).and_then(|_| named(space, key, name));
    match (&subcommand.to_ascii_lowercase()[..], rest) {
        (b"create", [id, ..]) => {
            let (creates, entries_read) = options(words)?;
            let stream = if creates {
                space.open_or_create(key, Kind::Stream)?
            } else {
                existing(space, key)?
            };
            let last_id = if id == "$" { Id(stream.header.last_id) } else { Id::strict(id)? };
            if Group::open(space, key, name)?.is_some() {
                return Err(refused("BUSYGROUP Consumer Group name already exists"));
            }
            Group { stream, name: name.clone(), last_id, entries_read, pending: 0 }
                .save(space)
                .map(|()| Reply::Ok)
        }
        (b"setid", [id, ..]) => {
            let (_, entries_read) = options(words)?;
            let group = group(space)?;
            let last_id =
                if id == "$" { Id(group.stream.header.last_id) } else { Id::parse(id, 0)? };
            Group { last_id, entries_read, ..group }.save(space).map(|()| Reply::Ok)
        }
        (b"destroy", []) => {
            existing(space, key)?;
            let destroyed =
                Group::open(space, key, name)?.map(|it| it.destroy(space)).transpose()?;
            Ok(destroyed.is_some().into())
        }
        (b"createconsumer", [consumer]) => {
            let group = group(space)?;
            let is_new = group.consumer(space, consumer)?.is_none();
            if is_new {
                group.touch(space, consumer)?;
                group.save(space)?;
            }
            Ok(is_new.into())
        }
        (b"delconsumer", [consumer]) => {
            let mut group = group(space)?;
            let pending = group.remove_consumer(space, consumer)?;
            group.save(space).map(|()| pending.into())
        }
        _ => Err(misused(words)),
    }
}
