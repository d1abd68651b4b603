//! A map that every node holds in memory. The last write wins, and a node that comes up is sent everything.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tinykv_net::{Context, Event, Message, Request, Router};

pub(crate) type Map = BTreeMap<String, Entry>;

/// A value with its version. Of two entries of a key the greater one wins.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Entry {
    key: String,
    version: u64,
    value: String,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Get(pub(crate) String);

#[derive(Serialize, Deserialize)]
pub(crate) struct Set(pub(crate) String, pub(crate) String);

impl Message for Entry {
    const OPCODE: u16 = 1;
}

impl Message for Get {
    const OPCODE: u16 = 2;
}

impl Message for Set {
    const OPCODE: u16 = 3;
}

impl Request for Get {
    type Answer = Option<String>;
    const FROM_STRANGERS: bool = true;
}

impl Request for Set {
    type Answer = ();
    const FROM_STRANGERS: bool = true;
}

pub(crate) fn router() -> Router<Map> {
    Router::default().on_request(get).on_request(set).on(merge).on_event(catch_up)
}

fn get(map: &mut Map, _: &mut Context<Map>, _: u64, Get(key): Get) -> Option<String> {
    map.get(&key).map(|entry| entry.value.clone())
}

fn set(map: &mut Map, context: &mut Context<Map>, _: u64, Set(key, value): Set) {
    let version = map.get(&key).map_or(0, |entry| entry.version) + 1;
    context.multicast(context.members(), &Entry { key, version, value });
}

fn merge(map: &mut Map, _: &mut Context<Map>, _: u64, entry: Entry) {
    if map.get(&entry.key).is_none_or(|old| *old < entry) {
        map.insert(entry.key.clone(), entry);
    }
}

fn catch_up(map: &mut Map, context: &mut Context<Map>, event: Event) {
    if let Event::Up(node) = event {
        map.values().for_each(|entry| context.send(node, entry));
    }
}
