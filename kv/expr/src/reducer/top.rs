//! The first rows of a piece by an order: [`Top`].

use std::cmp::Ordering;

use super::Numbered;
use super::inputs::{Inputs, Undecided};
use crate::datum::Value;
use crate::evaluator::Evaluator;
use crate::program::Expr;

/// Candidates for the first `count` rows. Whenever they are twice as many, the worse half is dropped.
pub(super) struct Top<'a> {
    keys: &'a [(Expr, bool)],
    count: usize,
    rows: Vec<(Vec<Value>, Numbered)>,
    /// Whether the first `count` of `rows` are sorted, so that a new row has to precede the last of them.
    is_full: bool,
    /// The keys of the present row.
    values: Vec<Value>,
}

impl<'a> Top<'a> {
    pub(super) fn new(keys: &'a [(Expr, bool)], count: usize) -> Top<'a> {
        Top { keys, count: count.max(1), rows: Vec::new(), is_full: false, values: Vec::new() }
    }

    /// Considers the present row. `pair` makes its pair, given the further bytes that are held for it.
    pub(super) fn add(
        &mut self,
        inputs: &mut Inputs<'_>,
        pair: impl FnOnce(usize) -> Numbered,
    ) -> Result<(), Undecided> {
        // Most rows lose by their first key.
        if let (true, Some((first, _))) = (self.is_full, self.keys.first())
            && let Some(value) = inputs.peek(first)
            && order(self.keys, std::slice::from_ref(value), &self.rows[self.count - 1].0).is_gt()
            && self.keys[1..].iter().all(|(key, _)| inputs.peek(key).is_some())
        {
            return Ok(());
        }
        self.values.clear();
        for (key, _) in self.keys {
            self.values.push(inputs.eval(key)?);
        }
        if self.is_full && order(self.keys, &self.values, &self.rows[self.count - 1].0).is_ge() {
            return Ok(());
        }
        let held = self.values.iter().map(Value::memory_bytes).sum();
        self.rows.push((std::mem::take(&mut self.values), pair(held)));
        if self.rows.len() / 2 >= self.count {
            self.prune();
        }
        Ok(())
    }

    pub(super) fn finish(mut self) -> impl Iterator<Item = Numbered> {
        self.prune();
        self.rows.into_iter().map(|(_, row)| row)
    }

    /// The sort is stable, so the earlier of equal rows stay, as in the server.
    fn prune(&mut self) {
        self.rows.sort_by(|a, b| order(self.keys, &a.0, &b.0));
        self.is_full = self.rows.len() >= self.count;
        self.rows.truncate(self.count);
    }
}

fn order(keys: &[(Expr, bool)], one: &[Value], other: &[Value]) -> Ordering {
    let mut orders = keys.iter().zip(one.iter().zip(other)).map(|((_, is_descending), (a, b))| {
        let ascending = a.compare(b).unwrap_or_else(|| b.is_null().cmp(&a.is_null()));
        if *is_descending { ascending.reverse() } else { ascending }
    });
    orders.find(|it| it.is_ne()).unwrap_or(Ordering::Equal)
}
