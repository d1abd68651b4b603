//! The members that the calls of a series name, looked up together before the first call runs: [`Peeked`].

use std::cell::Cell;

use bytes::Bytes;
use engine::Peek;

use crate::call::Call;
use crate::layout::generation;
use crate::members;
use crate::subkey::Subkey;
use crate::view::View;

/// The members of one collection, in the order in which the calls look them up.
#[derive(Default)]
pub(super) struct Peeked {
    generation: u64,
    subkeys: Vec<Subkey>,
    found: Vec<Peek>,
    /// The positions of the running call's members that it has not passed yet.
    next: Cell<usize>,
    end: Cell<usize>,
}

impl Peeked {
    /// Looks up the members of calls that have the same key. Returns `None` if that holds no collection.
    pub(super) fn new(view: &dyn View, calls: &[&Call]) -> Option<Peeked> {
        let key = calls.first()?.keys().first()?;
        let generation = generation(&view.value(key).ok()??.data)?;
        let mut subkeys = Vec::with_capacity(calls.len());
        calls
            .iter()
            .for_each(|call| subkeys.extend(members_of(call).map(|it| members::subkey(it))));
        let mut found = vec![Peek::Unknown; subkeys.len()];
        view.peek(key, generation, &Vec::from_iter(subkeys.iter().map(|it| &it[..])), &mut found);
        Some(Peeked { generation, subkeys, found, ..Peeked::default() })
    }

    /// Moves on to the next call.
    pub(super) fn begin(&self, call: &Call) {
        self.next.set(self.end.replace(self.end.get() + members_of(call).len()));
    }

    /// Returns the result for a member of the running call, and passes the members before it.
    pub(super) fn take(&self, generation: u64, subkey: &[u8]) -> Option<Peek> {
        let left = self
            .subkeys
            .get(self.next.get()..self.end.get())
            .filter(|_| generation == self.generation)?;
        let at = self.next.get() + left.iter().position(|it| it[..] == *subkey)?;
        self.next.set(at + 1);
        Some(self.found[at])
    }
}

/// Returns the words of a call that it is likely to look up as members. A wrong guess only costs time.
#[inline]
fn members_of(call: &Call) -> impl ExactSizeIterator<Item = &Bytes> {
    let len = call.words.len();
    let (first, step) = match call.spec.name {
        "sadd" | "srem" | "hdel" | "zrem" => (2, 1),
        "hset" | "hmset" => (2, 2),
        // Options come first, and the last word is a member.
        "zadd" | "zincrby" => (3 + len % 2, 2),
        _ => (len, 1),
    };
    call.words[first..].iter().step_by(step)
}
