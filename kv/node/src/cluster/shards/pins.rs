//! Keys whose writes wait for a moment, so that a read of several regions finds them unchanged: [`Pins`].
//!
//! Readers share a pin, and it takes no entry. A read is correct without pins, so one may be lost or ignored.
//! A chunk that already holds keys ignores pins, since the reader may be waiting for those keys.

use std::collections::HashMap;

use mark::mark;

use crate::cluster::job::{Now, RoutedWrite};
use crate::raw::command::Chunk;
use crate::raw::hold::{HoldAction, HoldId, Key};
use crate::raw::span::for_keys;

/// Ticks after which a pin ends unless it is renewed, and after which a write passes all pins. In that time the chunks
/// that hold a reader's keys must be able to finish.
const PIN_TICKS: u64 = 10;

/// The pinned keys of the regions that a store leads, and the writes that wait for them.
#[derive(Debug)]
pub(super) struct Pins<R> {
    /// The readers of each key, with the ticks at which their pins end.
    readers: HashMap<Key, Vec<(HoldId, u64)>>,
    /// In the order of their arrival, with the ticks at which they pass, or would miss their deadlines.
    waiting: Vec<(u64, Box<RoutedWrite<R>>)>,
}

impl<R> Default for Pins<R> {
    fn default() -> Pins<R> {
        Pins { readers: HashMap::new(), waiting: Vec::new() }
    }
}

impl<R> Pins<R> {
    /// Pins keys for a reader, or renews its pins.
    pub(super) fn set(&mut self, id: HoldId, keys: &[Key], now: Now) {
        for key in keys {
            let readers = self.readers.entry(key.clone()).or_default();
            readers.retain(|(other, _)| *other != id);
            readers.push((id, now.ticks + PIN_TICKS));
        }
    }

    /// Ends the pins of a reader on these keys.
    pub(super) fn clear(&mut self, id: HoldId, keys: &[Key]) {
        for key in keys {
            let Some(readers) = self.readers.get_mut(key) else { continue };
            readers.retain(|(other, _)| *other != id);
            if readers.is_empty() {
                self.readers.remove(key);
            }
        }
    }

    pub(super) fn expire(&mut self, now: Now) {
        self.readers.retain(|_, readers| {
            readers.retain(|(_, until)| *until > now.ticks);
            !readers.is_empty()
        });
    }

    /// Lets a new write wait if one of its keys is pinned. Returns it otherwise.
    pub(super) fn admit(
        &mut self,
        write: Box<RoutedWrite<R>>,
        now: Now,
    ) -> Option<Box<RoutedWrite<R>>> {
        if self.readers.is_empty() || !must_wait(&self.readers, &write.chunk) {
            return Some(write);
        }
        mark!("a write waits for a read of several regions");
        let until = (now.ticks + PIN_TICKS).min(write.job.deadline.saturating_sub(1));
        self.waiting.push((until, write));
        None
    }

    /// Takes the writes that need not wait any longer.
    pub(super) fn release(&mut self, now: Now) -> Vec<Box<RoutedWrite<R>>> {
        let free = self.waiting.extract_if(.., |(until, write)| {
            *until <= now.ticks || !must_wait(&self.readers, &write.chunk)
        });
        free.map(|(_, write)| write).collect()
    }

    pub(super) fn drain(&mut self) -> Vec<Box<RoutedWrite<R>>> {
        self.waiting.drain(..).map(|(_, write)| write).collect()
    }

    /// Returns the number of waiting writes.
    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }
}

fn must_wait<T>(pinned: &HashMap<Key, T>, chunk: &Chunk) -> bool {
    let has_holds = chunk.step().is_some_and(|step| match &step.action {
        HoldAction::Take { first, keys, .. } => keys.first() != Some(first),
        action => !matches!(action, HoldAction::Typed(_)),
    });
    let mut is_pinned = false;
    for command in chunk.commands.iter().filter(|it| !has_holds && !it.is_read()) {
        for_keys(command, &mut |cf, key| is_pinned |= pinned.contains_key(&(cf, key.clone())));
    }
    is_pinned
}

#[cfg(test)]
mod tests {
    use engine::Cf;
    use proto::peer::StoreId;

    use super::*;
    use crate::raw::command::Write;

    /// Returns the tick at which a write with this deadline leaves a pin that is renewed all the time.
    fn ticks_pinned(deadline: u64) -> Option<u64> {
        let (mut pins, id) = (Pins::default(), HoldId { store: StoreId(1), job: 1 });
        let (keys, at) = ([(Cf::Default, "key".into())], |ticks| Now { ticks, ..Now::default() });
        pins.set(id, &keys, at(0));
        let delete = Write::Delete { cf: Cf::Default, keys: vec!["key".into()] };
        let mut write = RoutedWrite::of(1, vec![delete.into()].into());
        write.job.deadline = deadline;
        assert!(pins.admit(write, at(0)).is_none());
        (1..100).find(|ticks| {
            pins.set(id, &keys, at(*ticks));
            pins.expire(at(*ticks));
            !pins.release(at(*ticks)).is_empty()
        })
    }

    #[test]
    fn a_write_passes_pins_that_never_end() {
        assert_eq!(ticks_pinned(100), Some(PIN_TICKS));
    }

    #[test]
    fn a_pinned_write_is_released_in_time_for_its_answer() {
        assert_eq!(ticks_pinned(4), Some(3));
    }
}
