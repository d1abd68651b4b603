//! Atomic chunks whose keys are in several regions: what each region does for them.
//!
//! A two-phase commit, in which each step is an entry of a region's log:
//!
//! ```text
//!   Take     each region            its keys are held: their values are returned, and nobody else changes them
//!   Decide   region of the first    all changes are written to the hold of the first key: they are decided
//!   Settle   each region            held keys take their new values, and are free again; the first key last
//! ```
//!
//! A hold is part of the value of its key, so it splits, merges and moves with it. While it lasts, writes of the
//! key wait, and so do reads, so that none sees a partial update; scans and counts do not. If the store that
//! executes a chunk is lost, its holds are abandoned after a while. Then [`HoldAction::Resolve`] asks the first key:
//! either the chunk is decided, and its changes are settled, or it never will be.
//!
//! A chunk that only reads first tries to do without holds: see [`look`].

pub(crate) mod look;
pub(crate) mod steps;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use engine::Cf;
use proto::outcome::Time;
use proto::peer::StoreId;

use super::fields::{put_bytes, put_count, put_key, take_bytes, take_key};
use super::format::{absent_value, decode_key, encode_key, split_held};
use super::typed::step::Typed;
use look::Look;

/// A user's key with its column family.
pub(crate) type Key = (Cf, Bytes);

/// Name of an atomic chunk: the store that executes it, and the number of its job there, which no other job has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HoldId {
    pub(crate) store: StoreId,
    pub(crate) job: u64,
}

/// The id in steps that belong to no atomic chunk.
pub(super) const NO_CHUNK: HoldId = HoldId { store: StoreId(0), job: 0 };

/// Why a key may not be changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Hold {
    /// Time of the region at which it is taken for abandoned. It comes first in the encoding.
    pub(crate) until: Time,
    pub(crate) id: HoldId,
    /// The key that is held first, and whose hold tells what was decided.
    pub(crate) first: Key,
    /// The decided changes, if this is the hold of the first key.
    decided: Option<Vec<Change>>,
}

/// The change to a held key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Change {
    pub(crate) key: Key,
    /// The new value in the engine; `None` leaves it unchanged.
    pub(crate) value: Option<Bytes>,
}

/// A step in one region: of an atomic chunk, a watch or a draft, or a command on collections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HoldStep {
    pub(crate) id: HoldId,
    pub(crate) action: HoldAction,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum HoldAction {
    /// Holds keys. Answered by `Held`, or by `Changed(false)` if one of the `watched` ones was written. It is not
    /// executed while another chunk holds one of them: it `waits`, or fails with `Conflict`.
    Take { first: Key, keys: Vec<Key>, watched: Vec<(Key, Stamp)>, waits: bool },
    /// Ends the holds of keys that the chunk will take again. Answered by `Done`. Unlike `Settle` it is never repeated,
    /// since a late copy would end the new holds.
    Yield { keys: Vec<Key> },
    /// Answered by a [`look::Seen`]. It is alone in its chunk, and enters no log.
    Look(Look),
    /// Decides the chunk, if its first key is still held for it. Answered by `Changed`.
    Decide { first: Key, changes: Vec<Change> },
    /// Ends the holds of keys that are still held for the chunk. Answered by `Done`.
    Settle { changes: Vec<Change> },
    /// Returns the changes of a chunk if it is decided, and otherwise prevents that it will be. Answered by
    /// `Value`.
    Resolve { first: Key },
    /// Begins to watch a key: see [`super::watch`]. Neither this step nor the next ever enters a log.
    Watch { key: Key },
    /// Ends an atomic chunk if a watched key was written. Answered by `Changed`: whether the chunk goes on.
    Unwritten { key: Key, stamp: Stamp },
    /// Executes a command on collections, or a step of a draft.
    Typed(Typed),
}

/// A moment from which a store notices the writes of keys: the store, and a number of its own.
pub(crate) type Stamp = HoldId;

impl HoldStep {
    /// Returns the keys that it names.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &Key> {
        let (keys, changes, first) = match &self.action {
            HoldAction::Take { keys, .. }
            | HoldAction::Yield { keys }
            | HoldAction::Look(Look { keys, .. }) => (&keys[..], &[][..], None),
            HoldAction::Settle { changes } => (&[][..], &changes[..], None),
            HoldAction::Typed(typed) => (typed.keys(), &[][..], None),
            HoldAction::Decide { first: key, .. }
            | HoldAction::Resolve { first: key }
            | HoldAction::Watch { key }
            | HoldAction::Unwritten { key, .. } => (&[][..], &[][..], Some(key)),
        };
        keys.iter().chain(changes.iter().map(|it| &it.key)).chain(first)
    }

    /// Returns it as a command on collections or a step of a draft, if it is one.
    pub(crate) fn typed(&self) -> Option<&Typed> {
        match &self.action {
            HoldAction::Typed(typed) => Some(typed),
            _ => None,
        }
    }

    /// Whether it only ends the holds of its chunk, or finds out how to.
    pub(crate) fn is_cleanup(&self) -> bool {
        matches!(self.action, HoldAction::Settle { .. } | HoldAction::Resolve { .. })
    }

    /// Whether it gives a key a new value; ending a hold or removing a key does not count.
    pub(crate) fn adds_data(&self) -> bool {
        let (HoldAction::Decide { changes, .. } | HoldAction::Settle { changes }) = &self.action
        else {
            return self.typed().is_some_and(Typed::grows);
        };
        changes.iter().filter_map(|change| change.value.as_ref()).any(|it| *it != absent_value())
    }

    /// Bytes of keys and values in it.
    pub(crate) fn bytes(&self) -> usize {
        let changes = match &self.action {
            HoldAction::Decide { changes, .. } => changes.iter().map(Change::bytes).sum(),
            HoldAction::Settle { changes } => {
                changes.iter().filter_map(|it| it.value.as_ref()).map(Bytes::len).sum()
            }
            HoldAction::Typed(typed) => return typed.bytes(),
            _ => 0,
        };
        self.keys().map(|(_, key)| key.len()).sum::<usize>() + changes
    }

    /// Whether it takes keys, and fails instead of waiting for them.
    pub(crate) fn is_impatient(&self) -> bool {
        matches!(self.action, HoldAction::Take { waits: false, .. })
    }

    /// Converts a step that only leaders understand to one that every release can apply from its log. Returns `None` for
    /// other steps.
    pub(crate) fn replicated(&self) -> Option<HoldStep> {
        let action = match &self.action {
            HoldAction::Take { first, keys, waits: false, .. } => {
                let (first, keys) = (first.clone(), keys.clone());
                HoldAction::Take { first, keys, watched: Vec::new(), waits: true }
            }
            HoldAction::Yield { keys } => {
                let unchanged = |key: &Key| Change { key: key.clone(), value: None };
                HoldAction::Settle { changes: keys.iter().map(unchanged).collect() }
            }
            _ => return None,
        };
        Some(HoldStep { id: self.id, action })
    }
}

impl Change {
    fn bytes(&self) -> usize {
        self.key.1.len() + self.value.as_ref().map_or(0, Bytes::len)
    }
}

/// Returns the hold of an engine's value, if its key is held.
pub(crate) fn hold_of(value: &Bytes) -> Option<Hold> {
    Hold::decode(split_held(value)?.0)
}

/// Returns the engine's value that an engine's key would have if its hold were resolved now; `value` itself if the
/// key is not held. `get` reads an engine's key as of the same moment.
///
/// # Errors
/// Those of `get`.
pub fn settled_value<E>(
    (cf, key): (Cf, &Bytes),
    value: Bytes,
    get: impl FnOnce(Cf, Bytes) -> Result<Option<Bytes>, E>,
) -> Result<Bytes, E> {
    let (Some(hold), Some((_, before))) = (hold_of(&value), split_held(&value)) else {
        return Ok(value);
    };
    let first = get(hold.first.0, encode_key(&hold.first.1))?.and_then(|first| hold_of(&first));
    let changes = first.filter(|first| first.id == hold.id).and_then(|first| first.decided);
    let own = changes.into_iter().flatten().find(|change| change.key == (cf, decode_key(key)));
    Ok(own.and_then(|change| change.value).unwrap_or(before))
}

impl Hold {
    /// Encodes the hold.
    ///
    /// ```text
    ///  0              8            16           24
    /// +--------------+------------+------------+-----------+---------------------+
    /// | until u64 BE | store      | job        | first key | 0, or 1 and         |
    /// |              | u64 BE     | u64 BE     |           | the decided changes |
    /// +--------------+------------+------------+-----------+---------------------+
    /// ```
    fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_u64(self.until.0);
        put_id(&mut out, self.id);
        put_key(&mut out, &self.first);
        out.put_u8(u8::from(self.decided.is_some()));
        if let Some(changes) = &self.decided {
            put_changes(&mut out, changes);
        }
        out.freeze()
    }

    fn decode(mut rest: Bytes) -> Option<Hold> {
        let until = Time(rest.try_get_u64().ok()?);
        let (id, first) = (take_id(&mut rest)?, take_key(&mut rest)?);
        let decided = match rest.try_get_u8().ok()? {
            0 => None,
            _ => Some(take_changes(&mut rest)?),
        };
        Some(Hold { until, id, first, decided })
    }
}

/// Encodes a step as the fields of a command: see [`super::codec`].
pub(super) fn put_step(out: &mut BytesMut, step: &HoldStep) {
    put_id(out, step.id);
    match &step.action {
        HoldAction::Take { first, keys, watched, waits } => {
            // Only kind 0 enters a log; the others are forwarded.
            let kind = match waits {
                true if watched.is_empty() => 0,
                true => 6,
                false => 8,
            };
            out.put_u8(kind);
            put_key(out, first);
            put_keys(out, keys);
            if kind != 0 {
                put_count(out, watched.len());
            }
            for (key, stamp) in watched {
                put_key(out, key);
                put_id(out, *stamp);
            }
        }
        HoldAction::Decide { first, changes } => {
            out.put_u8(1);
            put_key(out, first);
            put_changes(out, changes);
        }
        HoldAction::Settle { changes } => {
            out.put_u8(2);
            put_changes(out, changes);
        }
        HoldAction::Resolve { first } => {
            out.put_u8(3);
            put_key(out, first);
        }
        HoldAction::Watch { key } => {
            out.put_u8(4);
            put_key(out, key);
        }
        HoldAction::Unwritten { key, stamp } => {
            out.put_u8(5);
            put_key(out, key);
            put_id(out, *stamp);
        }
        HoldAction::Typed(typed) => {
            out.put_u8(7);
            typed.encode(out);
        }
        HoldAction::Yield { keys } => {
            out.put_u8(9);
            put_keys(out, keys);
        }
        HoldAction::Look(look) => {
            out.put_u8(10);
            look.encode(out);
        }
    }
}

pub(super) fn take_step(rest: &mut Bytes) -> Option<HoldStep> {
    let id = take_id(rest)?;
    let action = match rest.try_get_u8().ok()? {
        kind @ (0 | 6 | 8) => {
            let (first, keys) = (take_key(rest)?, take_keys(rest)?);
            let count = if kind == 0 { 0 } else { rest.try_get_u32().ok()? };
            let watched = (0..count).map(|_| Some((take_key(rest)?, take_id(rest)?)));
            HoldAction::Take {
                first,
                keys,
                watched: watched.collect::<Option<_>>()?,
                waits: kind != 8,
            }
        }
        1 => HoldAction::Decide { first: take_key(rest)?, changes: take_changes(rest)? },
        2 => HoldAction::Settle { changes: take_changes(rest)? },
        3 => HoldAction::Resolve { first: take_key(rest)? },
        4 => HoldAction::Watch { key: take_key(rest)? },
        5 => HoldAction::Unwritten { key: take_key(rest)?, stamp: take_id(rest)? },
        7 => HoldAction::Typed(Typed::decode(rest)?),
        9 => HoldAction::Yield { keys: take_keys(rest)? },
        10 => HoldAction::Look(Look::decode(rest)?),
        _ => return None,
    };
    Some(HoldStep { id, action })
}

fn encode_changes(changes: &[Change]) -> Bytes {
    let mut out = BytesMut::new();
    put_changes(&mut out, changes);
    out.freeze()
}

/// Decodes what [`HoldAction::Resolve`] returned.
pub(crate) fn decode_changes(mut bytes: Bytes) -> Option<Vec<Change>> {
    take_changes(&mut bytes)
}

pub(super) fn put_id(out: &mut BytesMut, id: HoldId) {
    out.put_u64(id.store.0);
    out.put_u64(id.job);
}

pub(super) fn take_id(rest: &mut Bytes) -> Option<HoldId> {
    let store = StoreId(rest.try_get_u64().ok()?);
    Some(HoldId { store, job: rest.try_get_u64().ok()? })
}

fn put_keys(out: &mut BytesMut, keys: &[Key]) {
    put_count(out, keys.len());
    keys.iter().for_each(|key| put_key(out, key));
}

fn take_keys(rest: &mut Bytes) -> Option<Vec<Key>> {
    (0..rest.try_get_u32().ok()?).map(|_| take_key(rest)).collect()
}

fn put_changes(out: &mut BytesMut, changes: &[Change]) {
    put_count(out, changes.len());
    for Change { key, value } in changes {
        put_key(out, key);
        // No engine's value is empty.
        put_bytes(out, value.as_deref().unwrap_or_default());
    }
}

fn take_changes(rest: &mut Bytes) -> Option<Vec<Change>> {
    let change = |rest: &mut Bytes| {
        let (key, value) = (take_key(rest)?, take_bytes(rest)?);
        Some(Change { key, value: Some(value).filter(|it| !it.is_empty()) })
    };
    (0..rest.try_get_u32().ok()?).map(|_| change(rest)).collect()
}
