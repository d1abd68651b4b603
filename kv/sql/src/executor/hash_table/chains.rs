//! The part of a hash table that is in memory: [`Chains`].

use std::iter::successors;
use std::num::NonZeroUsize;

use foldhash::HashMap;

use crate::datum::Value;
use crate::executor::rows::{Key, Rows};

/// Rows by their keys. `None` stands for all keys that equal no other, since they have a null.
pub(super) struct Chains {
    rows: Rows,
    /// For each row, the number of the next one with its key.
    next: Vec<Option<NonZeroUsize>>,
    keyed: HashMap<Key, Chain>,
    unkeyed: Option<Chain>,
}

/// The numbers of the first and the last row of a key.
type Chain = (usize, usize);

impl Chains {
    pub(super) fn new(width: usize) -> Chains {
        Chains {
            rows: Rows::new(width),
            next: Vec::new(),
            keyed: HashMap::default(),
            unkeyed: None,
        }
    }

    /// Adds a row, and returns it.
    pub(super) fn insert(
        &mut self,
        key: Option<&[u8]>,
        row: impl Iterator<Item = Value>,
    ) -> &[Value] {
        let number = self.rows.len();
        let (_, last) = match key {
            Some(key) => self.keyed.entry(key.into()).or_insert((number, number)),
            None => self.unkeyed.get_or_insert((number, number)),
        };
        if *last < number {
            self.next[std::mem::replace(last, number)] = NonZeroUsize::new(number);
        }
        self.next.push(None);
        self.rows.push(row)
    }

    /// Returns the rows of a key in the order of their arrival.
    pub(super) fn get(&self, key: Option<&[u8]>) -> impl Iterator<Item = &[Value]> + use<'_> {
        self.rows_of(key.map_or(self.unkeyed, |it| self.keyed.get(it).copied()))
    }

    /// Returns the row at a position in the order of arrival.
    pub(super) fn row(&self, number: usize) -> &[Value] {
        self.rows.get(number)
    }

    pub(super) fn len(&self) -> usize {
        self.rows.len()
    }

    /// Returns each key with its rows, in no order.
    pub(super) fn by_key(
        &self,
    ) -> impl Iterator<Item = (Option<&[u8]>, impl Iterator<Item = &[Value]>)> {
        let keyed = self.keyed.iter().map(|(key, chain)| (Some(&key[..]), Some(*chain)));
        keyed.chain([(None, self.unkeyed)]).map(|(key, chain)| (key, self.rows_of(chain)))
    }

    fn rows_of(&self, chain: Option<Chain>) -> impl Iterator<Item = &[Value]> {
        // Most keys have one row, which then costs no look at `next`.
        let (first, last) = chain.unzip();
        let next = move |it: &usize| (Some(*it) != last).then(|| self.next[*it])?.map(usize::from);
        successors(first, next).map(|it| self.rows.get(it))
    }
}
