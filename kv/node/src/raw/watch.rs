//! Watched keys, as in Redis: an atomic chunk is executed only if nobody has written them since.
//!
//! The store that executes the writes of a key keeps it in a table in memory, with a stamp. Any command that gives the
//! key a value or another expiry, even the same again, removes it from the table, and so voids the stamp. Removals and
//! expiry need no bookkeeping: they change whether the key exists, unless a write has undone that.
//!
//! Nothing of it is replicated or stored. A stamp that a store does not know counts as void, so a change of the leader
//! or a full table aborts a chunk, and never lets one through.

use std::collections::{BTreeMap, BTreeSet};

use bytes::{Bytes, BytesMut};
use engine::Cf;
use proto::outcome::Response;

use super::command::{Chunk, Command, Condition, Read, Write};
use super::hold::{HoldAction, HoldStep, Key, NO_CHUNK, Stamp, put_id, take_id};
use super::typed::Called;
use super::typed::step::Typed;

/// Bytes of a table, beyond which its oldest keys are forgotten.
const TABLE_BYTES_MAX: usize = 32 << 20;

/// Bytes that a key takes in a table beside its own.
const ENTRY_BYTES: usize = 160;

/// A key that a client watches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Watch {
    key: Key,
    stamp: Stamp,
    exists: bool,
}

impl Watch {
    /// Returns the commands that begin to watch a key. They may share a chunk only with those of other keys.
    #[must_use]
    pub fn begin(cf: Cf, key: Bytes) -> [Command; 2] {
        let watch = HoldStep { id: NO_CHUNK, action: HoldAction::Watch { key: (cf, key.clone()) } };
        [watch.into(), Read::Exists { cf, keys: vec![key] }.into()]
    }

    /// Creates the watch from the responses to [`Watch::begin`]; `None` if they are failures.
    #[must_use]
    pub fn begun(cf: Cf, key: Bytes, responses: &[Response]) -> Option<Watch> {
        let [Response::Value(Some(stamp)), Response::Count(count)] = responses else { return None };
        Some(Watch { key: (cf, key), stamp: take_id(&mut stamp.clone())?, exists: *count > 0 })
    }

    /// Returns the commands that end an atomic chunk with `Changed(false)` if the key was written, removed or has
    /// expired. They must stand at the beginning of the chunk.
    #[must_use]
    pub fn conditions(self) -> [Command; 2] {
        let Watch { key: (cf, key), stamp, exists } = self;
        let action = HoldAction::Unwritten { key: (cf, key.clone()), stamp };
        let condition = if exists { Condition::Present } else { Condition::Absent };
        [HoldStep { id: NO_CHUNK, action }.into(), Write::Expect { cf, key, condition }.into()]
    }
}

/// The watched keys of a store. `T` names the period in which the store sees all writes of a key.
#[derive(Debug)]
pub(crate) struct Watches<T> {
    by_key: BTreeMap<Key, (Stamp, T)>,
    /// The keys by their stamps, which ascend.
    by_age: BTreeMap<Stamp, Key>,
    bytes: usize,
}

impl<T> Default for Watches<T> {
    fn default() -> Watches<T> {
        Watches { by_key: BTreeMap::new(), by_age: BTreeMap::new(), bytes: 0 }
    }
}

impl<T: Copy + PartialEq> Watches<T> {
    pub(crate) fn is_empty(&self) -> bool {
        self.by_key.is_empty()
    }

    /// Whether all stamps of a chunk are valid in this period.
    pub(crate) fn admits(&self, chunk: &Chunk, period: T) -> bool {
        guards(chunk).all(|(key, stamp)| self.by_key.get(key) == Some(&(stamp, period)))
    }

    /// Takes note of an executed chunk: voids the stamps of the keys that it wrote, and answers its requests to watch.
    /// Without a `period`, they get stamps that are void.
    pub(crate) fn executed(
        &mut self,
        chunk: &Chunk,
        responses: &mut [Response],
        period: Option<T>,
        mut new_stamp: impl FnMut() -> Stamp,
    ) {
        for (command, response) in chunk.commands.iter().zip(responses) {
            match action_of(command) {
                Some(HoldAction::Watch { key }) if *response == Response::Changed(true) => {
                    let stamp = period.map_or(NO_CHUNK, |it| self.watch(key, it, &mut new_stamp));
                    let mut encoded = BytesMut::new();
                    put_id(&mut encoded, stamp);
                    *response = Response::Value(Some(encoded.freeze()));
                }
                Some(HoldAction::Typed(Typed::Call(call))) => {
                    let called = Called::of(response);
                    called.iter().flat_map(|it| it.changed(call)).for_each(|key| self.forget(key));
                }
                _ if has_written(command, response) => {
                    written_keys(command, &mut |key| self.forget(&key))
                }
                _ => {}
            }
        }
    }

    /// Returns the stamp of a key, which all its watchers share.
    fn watch(&mut self, key: &Key, period: T, new_stamp: impl FnOnce() -> Stamp) -> Stamp {
        if let Some((stamp, _)) = self.by_key.get(key).filter(|(_, its)| *its == period) {
            return *stamp;
        }
        self.forget(key);
        // A copy, since the key may be a slice of a large buffer.
        let (key, stamp) = ((key.0, Bytes::copy_from_slice(&key.1)), new_stamp());
        self.bytes += ENTRY_BYTES + key.1.len();
        self.by_age.insert(stamp, key.clone());
        self.by_key.insert(key, (stamp, period));
        while self.bytes > TABLE_BYTES_MAX
            && let Some(oldest) = self.by_age.values().next().cloned()
        {
            self.forget(&oldest);
        }
        stamp
    }

    /// Voids the stamp of a key.
    pub(crate) fn forget(&mut self, key: &Key) {
        if let Some((stamp, _)) = self.by_key.remove(key) {
            self.by_age.remove(&stamp);
            self.bytes -= ENTRY_BYTES + key.1.len();
        }
    }
}

fn action_of(command: &Command) -> Option<&HoldAction> {
    match command {
        Command::Write(Write::Hold(step)) => Some(&step.action),
        _ => None,
    }
}

/// Whether a chunk begins to watch keys, or depends on watched ones.
pub(crate) fn involves_watches(chunk: &Chunk) -> bool {
    match chunk.commands.first().and_then(action_of) {
        Some(HoldAction::Watch { .. } | HoldAction::Unwritten { .. }) => true,
        Some(HoldAction::Take { watched, .. }) => !watched.is_empty(),
        _ => false,
    }
}

/// Returns the number of first commands that are [conditions](Watch::conditions) of watches. The check of a key's presence may
/// come anywhere behind that of its stamp.
pub(crate) fn conditions_len(commands: &[Command]) -> usize {
    let mut watched = BTreeSet::new();
    let is_of_watch = |command: &&Command| match (command, action_of(command)) {
        (_, Some(HoldAction::Unwritten { key, .. })) => {
            watched.insert(key.clone());
            true
        }
        (Command::Write(Write::Expect { cf, key, .. }), _) => watched.contains(&(*cf, key.clone())),
        _ => false,
    };
    commands.iter().take_while(is_of_watch).count()
}

/// Whether a chunk only reads, or begins to watch keys.
pub(crate) fn changes_nothing(chunk: &Chunk) -> bool {
    let is_watch = |it: &Command| matches!(action_of(it), Some(HoldAction::Watch { .. }));
    chunk.is_read() || chunk.commands.iter().all(|it| it.is_read() || is_watch(it))
}

/// Returns the keys on whose stamps a chunk depends.
pub(crate) fn guards(chunk: &Chunk) -> impl Iterator<Item = (&Key, Stamp)> {
    chunk.commands.iter().filter_map(action_of).flat_map(|action| {
        let (one, many) = match action {
            HoldAction::Unwritten { key, stamp } => (Some((key, *stamp)), &[][..]),
            HoldAction::Take { watched, .. } => (None, &watched[..]),
            _ => (None, &[][..]),
        };
        one.into_iter().chain(many.iter().map(|(key, stamp)| (key, *stamp)))
    })
}

/// Returns a chunk as it is replicated. A step of a watch becomes a condition that always holds: that keeps its place
/// in the log and among the responses, and waits for a hold of its key.
pub(crate) fn without_watches(chunk: &Chunk) -> Chunk {
    let mut plain = chunk.clone();
    for command in &mut plain.commands {
        let Command::Write(Write::Hold(step)) = command else { continue };
        match &mut step.action {
            HoldAction::Take { watched, .. } => watched.clear(),
            HoldAction::Watch { key } | HoldAction::Unwritten { key, .. } => {
                let (cf, key) = key.clone();
                *command = Write::Expect { cf, key, condition: Condition::Always }.into();
            }
            _ => {}
        }
    }
    plain
}

/// Calls `f` with each key to which a command may give a value or an expiry.
pub(crate) fn written_keys(command: &Command, f: &mut impl FnMut(Key)) {
    let Command::Write(write) = command else { return };
    match write {
        Write::Delete { .. } | Write::GetDelete { .. } | Write::Expect { .. } => {}
        Write::CopyKey { cf, to, .. } => f((*cf, to.clone())),
        Write::Hold(step) => {
            let (changes, only) = match &step.action {
                HoldAction::Decide { first, changes } => (&changes[..], Some(first)),
                HoldAction::Settle { changes } => (&changes[..], None),
                HoldAction::Typed(Typed::Call(call)) if !call.is_read() => {
                    return call.keys().iter().cloned().for_each(f);
                }
                _ => return,
            };
            let here = changes.iter().filter(|it| only.is_none_or(|first| *first == it.key));
            here.filter(|it| it.value.is_some()).for_each(|it| f(it.key.clone()));
        }
        _ => super::span::for_keys(command, &mut |cf, key| f((cf, key.clone()))),
    }
}

/// Whether a command with this response has written its keys.
fn has_written(command: &Command, response: &Response) -> bool {
    match (command, response) {
        (
            _,
            Response::Failed(_) | Response::Changed(false) | Response::Stored { stored: false, .. },
        )
        | (Command::Write(Write::GetSetExpiry { .. }), Response::Value(None)) => false,
        (Command::Write(Write::SetRange { part, .. }), _) => !part.is_empty(),
        (Command::Write(Write::GetSetExpiry { expiry, .. }), _) => {
            *expiry != super::command::Expiry::Keep
        }
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_table_forgets_its_oldest_keys() {
        let mut table = Watches::default();
        let key = |number: u64| (Cf::Default, Bytes::from(format!("{number:60000}")));
        let stamp = |job| Stamp { store: proto::peer::StoreId(1), job };
        for number in 0..600 {
            table.watch(&key(number), (), || stamp(number));
        }
        assert!(table.bytes <= TABLE_BYTES_MAX && !table.by_key.contains_key(&key(0)));
        assert_eq!(table.watch(&key(599), (), || stamp(600)), stamp(599));
    }
}
