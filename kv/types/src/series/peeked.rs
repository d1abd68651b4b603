//! The members that the calls of a series name, looked up together before the first call runs: [`Peeked`].

use std::cell::RefCell;
use std::ops::Range;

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
    /// For each call that has not begun, the positions of its members.
    calls: RefCell<std::vec::IntoIter<Range<usize>>>,
    /// The positions that the running call has not passed yet.
    left: RefCell<Range<usize>>,
}

impl Peeked {
    /// Looks up the members of calls that have the same key. Returns `None` if that holds no collection.
    pub(super) fn new(view: &dyn View, calls: &[&Call]) -> Option<Peeked> {
        let key = calls.first()?.keys().first()?;
        let generation = generation(&view.value(key).ok()??.data)?;
        let (mut subkeys, mut ranges) =
            (Vec::with_capacity(calls.len()), Vec::with_capacity(calls.len()));
        for call in calls {
            let (start, (mut at, step)) = (subkeys.len(), members_of(call));
            while let Some(member) = call.words.get(at) {
                subkeys.push(members::subkey(member));
                at += step;
            }
            ranges.push(start..subkeys.len());
        }
        let mut found = vec![Peek::Unknown; subkeys.len()];
        view.peek(key, generation, &Vec::from_iter(subkeys.iter().map(|it| &it[..])), &mut found);
        Some(Peeked {
            generation,
            subkeys,
            found,
            calls: ranges.into_iter().into(),
            left: RefCell::default(),
        })
    }

    /// Moves on to the next call.
    pub(super) fn advance(&self) {
        self.left.replace(self.calls.borrow_mut().next().unwrap_or_default());
    }

    /// Returns the result for a member of the running call, and passes the members before it.
    pub(super) fn take(&self, generation: u64, subkey: &[u8]) -> Option<Peek> {
        let at = self.left.borrow_mut().find(|at| self.subkeys[*at][..] == *subkey)?;
        (generation == self.generation).then_some(self.found[at])
    }
}

/// Returns the position of a call's first member, and the step to the next. A wrong guess only costs time.
fn members_of(call: &Call) -> (usize, usize) {
    let len = call.words.len();
    match call.spec.name {
        "sadd" | "srem" | "hdel" | "zrem" => (2, 1),
        "hset" | "hmset" => (2, 2),
        // Options come first, and the last word is a member.
        "zadd" | "zincrby" => (3 + len % 2, 2),
        _ => (len, 1),
    }
}
