//! The reads of commands, divided into parts that do not depend on each other: [`Lookup`].

use std::borrow::Borrow;
use std::cell::Cell;

use bytes::Bytes;
use engine::{Cf, Engine, Peek, View};
use proto::keys::lookup_key;
use proto::txn::Target;
use txn::KeyLookup;
use types::Call;
use types::layout::{ELEMENTS, FAMILIES};

use crate::raw::command::{Chunk, Command, Expiry, Read, Write};
use crate::raw::read::{Source, peek_string};
use crate::raw::span::for_keys;
use crate::raw::typed;

/// A few reads, each of which may depend on the one before.
#[derive(Debug)]
pub(super) enum Lookup {
    /// The value of a raw key.
    Value(Cf, Bytes),
    /// The expiry and type of a raw key that is overwritten.
    Replaced(Cf, Bytes),
    /// A short command on collections.
    Call(Call),
    Txn(KeyLookup),
}

/// As [`Writer::may_expire`](crate::raw::write::Writer::may_expire).
pub(super) type MayExpire = [bool; Cf::ALL.len()];

/// Returns at most `count` lookups, of at most as many commands.
pub(super) fn first(
    count: usize,
    chunks: impl Iterator<Item = impl Borrow<Chunk>>,
    may_expire: MayExpire,
) -> Vec<Lookup> {
    let (mut lookups, mut commands) = (Vec::new(), 0);
    for chunk in chunks {
        for command in &chunk.borrow().commands {
            add(command, may_expire, count, &mut lookups);
            commands += 1;
            if commands.max(lookups.len()) >= count {
                lookups.truncate(count);
                return lookups;
            }
        }
    }
    lookups
}

/// Adds the lookups of a command. It may leave out those after the first `count`.
fn add(command: &Command, may_expire: MayExpire, count: usize, out: &mut Vec<Lookup>) {
    match command {
        Command::Read(Read::Txn(read)) => out.extend(KeyLookup::of_read(read).map(Lookup::Txn)),
        Command::Write(Write::Txn(step)) => {
            out.extend(KeyLookup::of_write(&step.write).take(count).map(Lookup::Txn));
        }
        Command::Write(Write::Put { cf, expiry, .. } | Write::PutMany { cf, expiry, .. }) => {
            let may_be_collection = may_expire[ELEMENTS.index()] && FAMILIES.contains(cf);
            if may_expire[cf.index()] || may_be_collection || *expiry == Expiry::Keep {
                for_keys(command, &mut |cf, key| out.push(Lookup::Replaced(cf, key.clone())));
            }
        }
        _ => match command.call().filter(|_| typed::is_short(command)) {
            Some(call) => out.push(Lookup::Call(call.clone())),
            None => for_keys(command, &mut |cf, key| out.push(Lookup::Value(cf, key.clone()))),
        },
    }
}

/// Whether a chunk may have more than one lookup.
pub(super) fn has_several(chunk: &Chunk) -> bool {
    let names_several = |target| matches!(target, Target::Keys(keys) if keys.len() > 1);
    match &chunk.commands[..] {
        [Command::Read(Read::Txn(read))] => names_several(read.target()),
        [Command::Write(Write::Txn(step))] => names_several(step.write.target()),
        [command] => {
            let mut keys = 0;
            for_keys(command, &mut |_, _| keys += 1);
            keys > 1
        }
        _ => true,
    }
}

impl Lookup {
    /// Makes the reads, and returns the bytes that they found. With an engine, it skips what that knows without a read.
    pub(super) fn run(&self, view: &dyn View, engine: Option<&dyn Engine>) -> usize {
        let source = Rehearsal { view, engine, bytes: Cell::new(0) };
        let get = |cf: &Cf, key: &Bytes| drop(source.get(*cf, &lookup_key([key])));
        match self {
            Lookup::Value(cf, key) => get(cf, key),
            Lookup::Replaced(cf, key) => {
                if peek_string(&source, *cf, &lookup_key([key])).is_none() {
                    get(cf, key);
                }
            }
            Lookup::Call(call) => source.add(typed::rehearse(&source, call)),
            Lookup::Txn(lookup) => source.add(lookup.run(view).unwrap_or(0)),
        }
        source.bytes.get()
    }
}

/// A view with the peeks of its engine, and the bytes that were read from it.
struct Rehearsal<'a> {
    view: &'a dyn View,
    engine: Option<&'a dyn Engine>,
    bytes: Cell<usize>,
}

impl Rehearsal<'_> {
    fn add(&self, bytes: usize) {
        self.bytes.set(self.bytes.get() + bytes);
    }
}

impl Source for Rehearsal<'_> {
    fn get(&self, cf: Cf, key: &[u8]) -> engine::Result<Option<Bytes>> {
        self.view.get(cf, key).inspect(|value| self.add(value.as_ref().map_or(0, Bytes::len)))
    }

    fn peek(&self, cf: Cf, keys: &[&[u8]], found: &mut [Peek]) {
        self.engine.inspect(|engine| engine.peek(cf, keys, found));
    }

    fn with_view<T>(&self, f: impl FnOnce(&dyn View) -> T) -> engine::Result<T> {
        Ok(f(self.view))
    }
}
