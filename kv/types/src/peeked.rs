//! The members that the calls of a series name, looked up together before the first call runs: [`Peeked`].

use std::ops::Range;

use engine::Peek;

use crate::layout::Key;
use crate::subkey::Subkey;
use crate::view::View;

/// The members of one collection, in the order in which the calls look them up.
#[derive(Default)]
pub(crate) struct Peeked<'a> {
    generation: u64,
    /// Words of the calls, with their subkeys.
    members: Vec<(&'a [u8], Subkey)>,
    found: Vec<Peek>,
    /// The positions that the running call has not passed yet.
    left: Range<usize>,
}

impl<'a> Peeked<'a> {
    /// Looks members up.
    pub(crate) fn new(
        view: &dyn View,
        key: &Key,
        generation: u64,
        members: Vec<(&'a [u8], Subkey)>,
    ) -> Peeked<'a> {
        let mut found = vec![Peek::Unknown; members.len()];
        view.peek(key, generation, &Vec::from_iter(members.iter().map(|it| &it.1[..])), &mut found);
        Peeked { generation, members, found, left: 0..0 }
    }

    /// Moves on to the next call, which has `count` of the members.
    pub(crate) fn advance(&mut self, count: usize) {
        self.left = self.left.end..self.members.len().min(self.left.end + count);
    }

    /// Takes the subkey and the result for a word of the running call, and passes the words before it.
    #[inline]
    pub(crate) fn take(&mut self, generation: u64, word: &[u8]) -> Option<(Subkey, Peek)> {
        let at = self.left.find(|at| std::ptr::eq(self.members[*at].0, word))?;
        (generation == self.generation)
            .then(|| (std::mem::take(&mut self.members[at].1), self.found[at]))
    }
}
