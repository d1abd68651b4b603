//! Looks up many ascending keys in one pass: [`SortedKeys`].
//!
//! The keys of a large step are mostly stored neighbours, or lie together where nothing is stored. One walk then meets all that
//! they have. Where they are scattered, a walk would pass the keys of others, and each key gets a lookup of its own.

use std::cell::Cell;
use std::ops::Range;

use bytes::{BufMut, Bytes};
use engine::{Cf, Direction, Next, View, Visitor, Walk};
use proto::txn::Timestamp;
use proto::txn::keys::lookup_key;

use crate::keys::TIMESTAMP_BYTES;
use crate::prefetch::WINDOW;

/// Number of unwanted pairs in a row after which a walk ends. A lookup costs about as much.
const PASSED_MAX: usize = 8;

/// Number of keys that a walk must cover to be worth its seek.
const WALKED_MIN: usize = 4;

/// Maximum number of lookups between two walks. It doubles after each walk that was not worth it.
const LOOKUPS_MAX: usize = 8 * WINDOW;

/// Encoded keys, each with a timestamp.
pub(crate) struct SortedKeys {
    /// The key of each one's version at its timestamp, followed by a zero: that is the bound just after this version.
    bytes: Bytes,
    /// Where each one begins, and where the last one ends.
    starts: Vec<usize>,
}

/// Selects the lock or the record that a search looks up for each key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sought {
    Lock,
    /// The record at exactly its timestamp.
    Record,
    /// The newest record, if that is at or after its timestamp. Its short value may be left out.
    NewestHead,
    /// The same with its short value.
    Newest,
}

/// Takes the position of a key and the pair that it has. Returns whether the search goes on.
type Found<'a> = &'a mut dyn FnMut(usize, &[u8], &[u8]) -> bool;

/// One pass over the keys.
struct Search<'a> {
    keys: &'a SortedKeys,
    view: &'a dyn View,
    sought: Sought,
    /// The position of the first key that is not done.
    next: usize,
    found: Found<'a>,
}

impl SortedKeys {
    /// Encodes users' keys, which must be strictly ascending.
    pub(crate) fn new<'a>(
        keys: impl Iterator<Item = (&'a Bytes, Timestamp)> + Clone,
    ) -> SortedKeys {
        let len = keys.clone().map(|(key, _)| key.len() * 9 / 8 + 2 * TIMESTAMP_BYTES + 3).sum();
        let (mut bytes, mut starts) = (Vec::with_capacity(len), vec![0]);
        starts.extend(keys.map(|(key, ts)| {
            bytes.extend_from_slice(&lookup_key(key));
            bytes.put_u64(!ts.0);
            bytes.push(0);
            bytes.len()
        }));
        SortedKeys { bytes: bytes.into(), starts }
    }

    /// Returns the engine's key of a lock.
    pub(crate) fn lock_key(&self, at: usize) -> Bytes {
        self.bytes.slice(self.start(at, Sought::Lock))
    }

    /// Returns the engine's key of the version at a key's timestamp.
    pub(crate) fn version_key(&self, at: usize) -> Bytes {
        self.bytes.slice(self.start(at, Sought::Record))
    }

    /// Whether it is sure that no key has what is sought.
    pub(crate) fn lack(&self, view: &dyn View, sought: Sought) -> bool {
        self.find(view, sought, &mut |_, _, _| false)
    }

    /// Passes on what the keys have, in their order. Returns `false` if `found` has ended the search, or a read has failed.
    pub(crate) fn find(&self, view: &dyn View, sought: Sought, found: Found<'_>) -> bool {
        Search { keys: self, view, sought, next: 0, found }.run().is_some()
    }

    fn len(&self) -> usize {
        self.starts.len() - 1
    }

    /// Returns where the first engine key that is sought for a key is in `bytes`.
    fn start(&self, at: usize, sought: Sought) -> Range<usize> {
        let cut = if sought == Sought::Record { 1 } else { 1 + TIMESTAMP_BYTES };
        self.starts[at]..self.starts[at + 1] - cut
    }

    /// Returns the same for the bound after the last one.
    fn end(&self, at: usize) -> Range<usize> {
        self.starts[at]..self.starts[at + 1]
    }
}

impl Sought {
    fn cf(self) -> Cf {
        if self == Sought::Lock { Cf::Lock } else { Cf::Write }
    }
}

impl Search<'_> {
    fn run(mut self) -> Option<()> {
        let mut lookups = 1;
        while self.next < self.keys.len() {
            let first = self.next;
            self.walk()?;
            lookups = if self.next - first < WALKED_MIN { LOOKUPS_MAX.min(2 * lookups) } else { 1 };
            let end = self.keys.len().min(self.next + lookups);
            while self.next < end {
                self.look_up(end.min(self.next + WINDOW))?;
            }
        }
        Some(())
    }

    /// Walks from the next key on, as far as that is cheap. On the disk it could step over any number of tombstones, and fail on
    /// damaged data that nobody needs, so it reads only what is in memory.
    fn walk(&mut self) -> Option<()> {
        let Search { keys, view, sought, next, ref mut found } = *self;
        let (bytes, len) = (&keys.bytes[..], keys.len());
        let [start, end] =
            [keys.start(next, sought), keys.end(len - 1)].map(|it| keys.bytes.slice(it));
        let mut walk = Walk::new(sought.cf(), engine::Range::new(start, end), Direction::Forward);
        walk.may_block = false;
        walk.needs_prefixes_only = matches!(sought, Sought::Record | Sought::NewestHead);
        let (next, passed, is_sought) = (Cell::new(next), Cell::new(0), Cell::new(false));
        // The values of other keys may lie anywhere, so they are not read.
        let needs_visit = |stored: &[u8]| {
            while next.get() < len && *stored >= bytes[keys.start(next.get(), sought)] {
                passed.set(0);
                is_sought.set(*stored < bytes[keys.end(next.get())]);
                if is_sought.get() {
                    return true;
                }
                next.update(|at| at + 1);
            }
            passed.replace(passed.get() + 1) >= PASSED_MAX
        };
        let mut goes_on = true;
        let mut visit = |stored: &[u8], value: &[u8]| {
            if !is_sought.take() {
                return Next::Stop;
            }
            goes_on = found(next.replace(next.get() + 1), stored, value);
            if goes_on { Next::Pair } else { Next::Stop }
        };
        let mut visitor = Visitor::new(&mut visit).filtered(&needs_visit);
        let is_whole = matches!(view.walk(walk, &mut visitor), Ok(true)) && !visitor.has_stopped();
        self.next = if is_whole { len } else { next.get() };
        goes_on.then_some(())
    }

    /// Looks up the keys before the position `end` singly. They are at most a [`WINDOW`].
    fn look_up(&mut self, end: usize) -> Option<()> {
        let Search { keys, view, sought, next, .. } = *self;
        let start = |at: usize| &keys.bytes[keys.start(at.min(end - 1), sought)];
        let starts: [_; WINDOW] = std::array::from_fn(|lane| start(next + lane));
        if end - next > 1 && sought != Sought::Lock {
            view.prefetch(sought.cf(), &starts[..end - next]);
        }
        for (at, start) in (next..end).zip(starts) {
            let (cf, found) = (sought.cf(), &mut self.found);
            let goes_on = match sought {
                Sought::Lock | Sought::Record => {
                    view.get(cf, start).ok()?.is_none_or(|value| found(at, start, &value))
                }
                Sought::NewestHead | Sought::Newest => {
                    let first =
                        view.first(cf, start..&keys.bytes[keys.end(at)], Direction::Forward);
                    first.ok()?.is_none_or(|(key, value)| found(at, &key, &value))
                }
            };
            goes_on.then_some(())?;
        }
        self.next = end;
        Some(())
    }
}
