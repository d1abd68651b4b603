//! What a command has done to its keys, under the names of Redis's keyspace notifications: [`Event`].

use bytes::Bytes;

use crate::args::is;
use crate::layout::Key;
use crate::reply::Result;
use crate::spec::Spec;
use crate::view::View;
use crate::workspace::Workspace;

/// The name of an event, and its key.
pub type Event = (Bytes, Key);

/// Returns the events of a command that has succeeded, in the order of Redis.
pub(crate) fn of(
    space: &Workspace<'_>,
    below: &dyn View,
    (spec, words, keys): (&Spec, &[Bytes], &[Key]),
) -> Result<Vec<Event>> {
    let mut events = Vec::new();
    let is_changed = |key: &Key| space.changes.keys().any(|it| it == key);
    let planned = match between_keys(spec.name, words) {
        Some(names) => {
            names.iter().map(|(name, at)| (*name, &keys[(*at).min(keys.len() - 1)])).collect()
        }
        None => Vec::from_iter(space.changes.keys().map(|key| (name_of(spec.name, words), key))),
    };
    for (name, key) in planned.into_iter().filter(|(_, key)| is_changed(key)) {
        let (existed, exists) = (below.value(key)?.is_some(), space.value(key)?.is_some());
        if name.ends_with("_to") {
            events.insert(0, ("new".into(), key.clone()));
        }
        let replaces = name.ends_with("store") || name == "set";
        let names = [
            (exists && !existed && !name.ends_with("_to")).then_some("new"),
            (exists || !replaces).then_some(name).filter(|it| !it.is_empty()),
            (existed && !exists && !name.ends_with("_from") && spec.name != "getsetxx")
                .then_some("del"),
        ];
        events.extend(names.into_iter().flatten().map(|name| (Bytes::from(name), key.clone())));
    }
    events.extend(space.noted.iter().flatten().cloned());
    Ok(events)
}

/// Returns the events of a command that takes something from one key to another, each with the place of its key.
fn between_keys(command: &str, words: &[Bytes]) -> Option<Vec<(&'static str, usize)>> {
    const LAST: usize = usize::MAX;
    let side = |at: usize, left, right| if is(&words[at], "left") { left } else { right };
    Some(match command {
        "lmove" | "blmove" => vec![(side(4, "lpush", "rpush"), LAST), (side(3, "lpop", "rpop"), 0)],
        "rpoplpush" | "brpoplpush" => vec![("lpush", LAST), ("rpop", 0)],
        "smove" => vec![("srem", 0), ("sadd", LAST)],
        "rename" | "renamenx" => vec![("rename_from", 0), ("rename_to", LAST)],
        "move" => vec![("move_from", 0), ("move_to", LAST)],
        "copy" => vec![("copy_to", LAST)],
        _ => return None,
    })
}

/// Returns the event of any other command; empty if it has only those that it [notes](Workspace::note).
fn name_of(command: &'static str, words: &[Bytes]) -> &'static str {
    // The end from which a command pops follows its keys.
    let pops_at = |end: &str| {
        let options = if words.len() > 2 && is(&words[words.len() - 2], "count") { 3 } else { 1 };
        is(&words[words.len() - options], end)
    };
    match command {
        "bitfield" => "setbit",
        "bitop" => "set",
        "hmset" | "hsetnx" => "hset",
        "lpushx" => "lpush",
        "pfmerge" => "pfadd",
        "rpushx" => "rpush",
        "lmpop" | "blmpop" if pops_at("left") => "lpop",
        "lmpop" | "blmpop" => "rpop",
        "zmpop" | "bzmpop" if pops_at("min") => "zpopmin",
        "zmpop" | "bzmpop" => "zpopmax",
        "blpop" | "brpop" | "bzpopmin" | "bzpopmax" => &command[1..],
        "sort" => "sortstore",
        "georadius" | "georadiusbymember" => "georadiusstore",
        "xgroup" if is(&words[1], "create") => "xgroup-create",
        "xgroup" if is(&words[1], "destroy") => "xgroup-destroy",
        "xgroup" if is(&words[1], "setid") => "xgroup-setid",
        "geoadd" | "getsetxx" | "swapdb" | "xack" | "xautoclaim" | "xclaim" | "xgroup"
        | "xreadgroup" | "xtrim" | "zadd" | "zincrby" => "",
        _ => command,
    }
}

/// Encodes events for the store whose client has caused them.
#[must_use]
pub fn encode(events: &[Event]) -> Bytes {
    let word = |(name, (cf, key)): &Event| [name.clone(), vec![*cf as u8].into(), key.clone()];
    let mut out = bytes::BytesMut::new();
    crate::words::put_words(&mut out, &events.iter().flat_map(word).collect::<Vec<_>>());
    out.freeze()
}

/// Decodes what [`encode`] wrote; `None` if the bytes are not valid.
#[must_use]
pub fn decode(mut bytes: Bytes) -> Option<Vec<Event>> {
    let event = |words: &[Bytes]| {
        let [name, cf, key] = words else { return None };
        Some((name.clone(), (engine::Cf::from_number(*cf.first()?)?, key.clone())))
    };
    crate::words::take_words(&mut bytes)?.chunks(3).map(event).collect()
}
