//! Execution of the steps of atomic chunks in a region, and the search for held keys.

use bytes::Bytes;
use engine::{Cf, Direction, View};
use mark::mark;
use proto::outcome::{Failure, Response, Time};

use super::{Change, Hold, HoldAction, HoldId, HoldStep, Key, encode_changes, hold_of};
use crate::raw::command::{Chunk, Command, Write};
use crate::raw::error::Result;
use crate::raw::format::{
    decode_expiry, decode_value, encode_held, encode_key, encode_range, holds_range,
    holds_range_all, index_entry, split_held,
};
use crate::raw::read::{Source, key_of};
use crate::raw::span::for_keys;
use crate::raw::write::Writer;

/// Time after which a hold is abandoned, in milliseconds: longer than a store tries to execute a chunk.
pub(crate) const HOLD_MS: u64 = 10_000;

impl Writer<'_> {
    /// Executes a step of an atomic chunk.
    pub(crate) fn take_step(&mut self, step: &HoldStep) -> Result<Response> {
        let HoldStep { id, action } = step;
        match action {
            // The store that watches a key has checked them before.
            HoldAction::Watch { .. } | HoldAction::Unwritten { .. } => Ok(Response::Changed(true)),
            HoldAction::Typed(typed) => self.run_typed(typed),
            // No leader proposes them in this form.
            HoldAction::Yield { .. } | HoldAction::Look(_) => Err(Failure::Conflict.into()),
            HoldAction::Take { first, keys, .. } => {
                let mut values = Vec::with_capacity(keys.len());
                for (cf, key) in keys {
                    let key = key_of(key)?;
                    let value = self.overlay.get(*cf, &key)?.map(without_hold);
                    let until = self.now.after_ms(HOLD_MS);
                    let hold = Hold { until, id: *id, first: first.clone(), decided: None };
                    self.set(*cf, key, Some(encode_held(&hold.encode(), value.as_deref())))?;
                    values.push(value);
                }
                Ok(Response::Held { time: self.now, values })
            }
            HoldAction::Decide { first, changes } => {
                let Some((hold, before)) = self.held_for(*id, first)? else {
                    return Ok(Response::Changed(false));
                };
                // The first key has its new value at once: scans, which do not wait, see it from then on.
                let mut decided = changes.clone();
                let own = decided.iter_mut().find(|change| change.key == *first);
                let value = own.and_then(|change| change.value.take()).unwrap_or(before);
                let hold = Hold { decided: Some(decided), ..hold };
                let value = encode_held(&hold.encode(), Some(&value));
                self.set(first.0, key_of(&first.1)?, Some(value))?;
                Ok(Response::Changed(true))
            }
            HoldAction::Settle { changes } => {
                for Change { key, value } in changes {
                    if let Some((_, before)) = self.held_for(*id, key)? {
                        self.set(key.0, key_of(&key.1)?, value.clone().or(Some(before)))?;
                    }
                }
                Ok(Response::Done)
            }
            HoldAction::Resolve { first } => {
                let Some((hold, before)) = self.held_for(*id, first)? else {
                    return Ok(Response::Value(None));
                };
                if hold.decided.is_none() {
                    mark!("an atomic chunk over several regions is given up for its store");
                    self.set(first.0, key_of(&first.1)?, Some(before))?;
                }
                Ok(Response::Value(hold.decided.map(|changes| encode_changes(&changes))))
            }
        }
    }

    /// Returns the hold of a key and its value without it, if it is held for this chunk.
    fn held_for(&self, id: HoldId, (cf, key): &Key) -> Result<Option<(Hold, Bytes)>> {
        let stored = self.overlay.get(*cf, &key_of(key)?)?;
        let held = stored.as_ref().and_then(split_held);
        let held = held.and_then(|(hold, value)| Some((Hold::decode(hold)?, value)));
        Ok(held.filter(|(hold, _)| hold.id == id))
    }

    /// Sets an engine's key to an engine's value, and updates [`Cf::Expiry`]. A value that expired at 0 is that of an
    /// absent key.
    fn set(&mut self, cf: Cf, key: Bytes, value: Option<Bytes>) -> Result<()> {
        let before = self.overlay.get(cf, &key)?;
        let is_held =
            |value: &Option<Bytes>| value.as_ref().is_some_and(|it| split_held(it).is_some());
        let held = self.held + usize::from(is_held(&value));
        self.held = held.saturating_sub(usize::from(is_held(&before)));
        if let Some(entry) = before.and_then(|before| index_entry(cf, &key, &before)) {
            self.overlay.batch.delete(Cf::Expiry, entry);
        }
        let is_absent = |value: &Bytes| {
            split_held(value).is_none()
                && decode_value(value).is_ok_and(|it| it.expiry == Some(Time(0)))
        };
        let Some(value) = value.filter(|value| !is_absent(value)) else {
            self.overlay.batch.delete(cf, key);
            return Ok(());
        };
        self.bytes += key.len() + value.len();
        if let Some(entry) = index_entry(cf, &key, &value) {
            self.may_expire[cf.index()] |= split_held(&value).is_none();
            self.overlay.batch.put(Cf::Expiry, entry, Bytes::new());
        }
        self.overlay.batch.put(cf, key, value);
        Ok(())
    }

    /// Whether a key of a chunk is held for another one, so that it has to wait. Of the reads, only those of an
    /// atomic chunk are the same on every replica.
    pub(crate) fn meets_hold(&self, chunk: &Chunk) -> engine::Result<bool> {
        Ok(self.held > 0 && held_key(&self.overlay, chunk)?.is_some())
    }
}

/// Returns a key of a chunk, as the engine's, that is held for another one.
pub(crate) fn held_key<S: Source + ?Sized>(
    source: &S,
    chunk: &Chunk,
) -> engine::Result<Option<Key>> {
    let is_checked = |it: &&Command| chunk.is_atomic || chunk.is_read() || !it.is_read();
    for command in chunk.commands.iter().filter(is_checked) {
        let own = match command {
            Command::Write(Write::Hold(step)) => match step.action {
                HoldAction::Take { .. } => Some(step.id),
                HoldAction::Typed(_) | HoldAction::Look(_) => None,
                _ => continue,
            },
            Command::Write(Write::DeleteRange { cf, start, end }) => {
                let range = encode_range(start, end.as_deref());
                let held = source.with_view(|view| held_keys(view, *cf))??;
                if let Some(key) = held.into_iter().find(|key| range.contains(key)) {
                    return Ok(Some((*cf, key)));
                }
                continue;
            }
            _ => None,
        };
        let mut keys = Vec::new();
        for_keys(command, &mut |cf, key| keys.push((cf, key)));
        for (cf, key) in keys {
            let key = encode_key(key);
            let hold = source.get(cf, &key)?.as_ref().and_then(hold_of);
            if hold.is_some_and(|hold| Some(hold.id) != own) {
                return Ok(Some((cf, key)));
            }
        }
    }
    Ok(None)
}

/// Returns the engine's keys of a column family that are held. Entries may be stale, and those that are differ between
/// replicas.
fn held_keys(view: &dyn View, cf: Cf) -> engine::Result<Vec<Bytes>> {
    let mut keys = Vec::new();
    for entry in view.keys(Cf::Expiry, holds_range(cf), Direction::Forward) {
        let Some((_, key)) = decode_expiry(&entry?) else { continue };
        if view.get(cf, &key)?.as_ref().and_then(hold_of).is_some() {
            keys.push(key);
        }
    }
    Ok(keys)
}

/// Counts the held keys, and those that were until their region left this store.
pub(crate) fn count_held(view: &dyn View) -> engine::Result<usize> {
    let mut entries = view.keys(Cf::Expiry, holds_range_all(), Direction::Forward);
    entries.try_fold(0, |count, entry| entry.map(|_| count + 1))
}

/// Returns up to `limit` engine's keys that may be held in some column family, without reading a value.
pub(crate) fn indexed_holds(view: &dyn View, limit: usize) -> engine::Result<Vec<Bytes>> {
    let entries = view.keys(Cf::Expiry, holds_range_all(), Direction::Forward).take(limit);
    entries.map(|entry| Ok(decode_expiry(&entry?).unwrap_or_default().1)).collect()
}

fn without_hold(value: Bytes) -> Bytes {
    split_held(&value).map_or(value, |(_, value)| value)
}

#[cfg(test)]
mod tests {
    use engine::Memory;
    use proto::peer::StoreId;

    use super::*;

    #[test]
    fn late_steps_of_a_chunk_leave_the_hold_of_another_alone() {
        let key = || (Cf::Default, Bytes::from("k"));
        let decide = || HoldAction::Decide { first: key(), changes: Vec::new() };
        let engine = Memory::new();
        let mut writer = Writer::new(&engine, Time(1), Default::default(), usize::MAX);
        let mut step = |job, action| {
            writer.take_step(&HoldStep { id: HoldId { store: StoreId(1), job }, action }).unwrap()
        };
        step(
            2,
            HoldAction::Take { first: key(), keys: vec![key()], watched: Vec::new(), waits: true },
        );
        assert_eq!(step(1, decide()), Response::Changed(false));
        step(1, HoldAction::Resolve { first: key() });
        step(1, HoldAction::Settle { changes: vec![Change { key: key(), value: None }] });
        assert_eq!(step(2, decide()), Response::Changed(true));
    }
}
