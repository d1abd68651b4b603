//! The newest entry of each key in several sorted sources: [`Merge`].

use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;

use bytes::Bytes;

use super::Entry;
use crate::error::Result;

pub(super) type Source<'a> = Box<dyn Iterator<Item = Result<(Bytes, Entry)>> + 'a>;

pub(super) struct Merge<'a> {
    /// Newest first.
    sources: Vec<Source<'a>>,
    heads: BinaryHeap<Head>,
}

/// The next entry of a source. The greatest comes first.
#[derive(PartialEq, Eq)]
struct Head {
    pair: (Bytes, Entry),
    source: usize,
    is_reverse: bool,
}

impl<'a> Merge<'a> {
    pub(super) fn new(mut sources: Vec<Source<'a>>, is_reverse: bool) -> Result<Merge<'a>> {
        let heads = sources.iter_mut().enumerate().filter_map(|(source, it)| {
            Some(it.next()?.map(|pair| Head { pair, source, is_reverse }))
        });
        Ok(Merge { heads: heads.collect::<Result<_>>()?, sources })
    }

    /// Takes the first head, and replaces it by the next of its source.
    fn pop(&mut self) -> Result<Option<(Bytes, Entry)>> {
        let Some(mut head) = self.heads.peek_mut() else { return Ok(None) };
        Ok(Some(match self.sources[head.source].next().transpose()? {
            Some(next) => std::mem::replace(&mut head.pair, next),
            None => PeekMut::pop(head).pair,
        }))
    }

    fn pop_newest(&mut self) -> Result<Option<(Bytes, Entry)>> {
        let Some(newest) = self.pop()? else { return Ok(None) };
        while self.heads.peek().is_some_and(|it| it.pair.0 == newest.0) {
            self.pop()?;
        }
        Ok(Some(newest))
    }
}

impl Iterator for Merge<'_> {
    type Item = Result<(Bytes, Entry)>;

    fn next(&mut self) -> Option<Self::Item> {
        self.pop_newest().transpose()
    }
}

impl Ord for Head {
    fn cmp(&self, other: &Head) -> Ordering {
        let keys = self.pair.0.cmp(&other.pair.0);
        if self.is_reverse { keys } else { keys.reverse() }.then(other.source.cmp(&self.source))
    }
}

impl PartialOrd for Head {
    fn partial_cmp(&self, other: &Head) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
