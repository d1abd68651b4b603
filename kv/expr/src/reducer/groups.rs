//! Partial aggregates of the rows of a piece: [`Groups`].

use foldhash::{HashMap, HashMapExt};

use super::Numbered;
use super::inputs::{Inputs, Undecided};
use crate::datum::{Type, Value};
use crate::evaluator::Evaluator;
use crate::function::aggregate::Accumulator;
use crate::program::{Expr, Fold, encode_group};

/// Maximum number of digits before the point of a summand. The sum of a piece then cannot overflow.
const SUMMAND_DIGITS_MAX: i64 = 40;

/// Maximum bytes of an argument that an accumulator may keep.
const ARGUMENT_BYTES_MAX: usize = 8 << 10;

/// Groups in the order of their first rows.
pub(super) struct Groups<'a> {
    keys: &'a [Expr],
    folds: &'a [(Fold, Expr)],
    groups: Vec<Group>,
    /// Positions in `groups`. Equal values may have different keys, such as 0 and -0: the server merges their groups.
    positions: HashMap<Vec<u8>, usize>,
    /// The key and the arguments of the present row.
    key: Vec<u8>,
    arguments: Vec<Value>,
}

struct Group {
    first: Numbered,
    accumulators: Vec<Accumulator>,
    has_several_rows: bool,
}

impl<'a> Groups<'a> {
    pub(super) fn new(keys: &'a [Expr], folds: &'a [(Fold, Expr)]) -> Groups<'a> {
        let (groups, key, arguments) = (Vec::new(), Vec::new(), vec![Value::Null; folds.len()]);
        Groups { keys, folds, groups, positions: HashMap::new(), key, arguments }
    }

    /// Adds the present row to its group, or else changes nothing. `pair` makes the row's pair, given the further bytes
    /// that are held for it.
    pub(super) fn add(
        &mut self,
        inputs: &mut Inputs<'_>,
        pair: impl FnOnce(usize) -> Numbered,
    ) -> Result<(), Undecided> {
        self.key.clear();
        for key in self.keys {
            inputs.with_value(key, |value| match value {
                // The server needs the sort key anyway. Only aggregates depend on which rows are combined first.
                Value::Text(text, _) if self.folds.is_empty() => {
                    put(&mut self.key, 2, text.as_bytes())
                }
                value => append(&mut self.key, value),
            })?;
        }
        for ((fold, expr), argument) in self.folds.iter().zip(&mut self.arguments) {
            // A constant stays from the first row on.
            if self.groups.is_empty() || !matches!(expr, Expr::Constant(_)) {
                *argument = inputs.eval(expr)?;
                if !takes(*fold, argument) {
                    return Err(Undecided);
                }
            }
        }
        let known = match self.keys {
            [] => self.groups.first().map(|_| 0),
            _ => self.positions.get(&self.key).copied(),
        };
        let at = known.unwrap_or_else(|| {
            let held =
                self.key.len() + self.arguments.iter().map(Value::memory_bytes).sum::<usize>();
            self.positions.insert(self.key.clone(), self.groups.len());
            let accumulators = self.folds.iter().map(|_| Accumulator::default()).collect();
            self.groups.push(Group { first: pair(held), accumulators, has_several_rows: false });
            self.groups.len() - 1
        });
        let group = &mut self.groups[at];
        group.has_several_rows = known.is_some();
        for (at, accumulator) in group.accumulators.iter_mut().enumerate() {
            let (function, argument) = (self.folds[at].0.function(), &self.arguments[at]);
            let added = accumulator.add_borrowed(&function, &Type::decimal(0), argument);
            added.expect("the summands are small");
        }
        Ok(())
    }

    pub(super) fn finish(self) -> impl Iterator<Item = Numbered> {
        self.groups.into_iter().map(
            |Group { first: (number, (key, row)), accumulators, has_several_rows }| {
                // A plain row is cheaper to send and to read than its partial results.
                if accumulators.is_empty() || !has_several_rows {
                    return (number, (key, row));
                }
                let partials = accumulators.into_iter().map(Accumulator::into_partial).collect();
                (number, (key, encode_group(row, partials)))
            },
        )
    }
}

/// Whether a fold can add a value without failing, and without holding much memory.
fn takes(fold: Fold, value: &Value) -> bool {
    match (fold, value) {
        (Fold::Count, _) | (_, Value::Null | Value::Int(_)) => true,
        (Fold::Sum, Value::Decimal(decimal)) => decimal.magnitude() <= SUMMAND_DIGITS_MAX,
        (Fold::Sum, _) => false,
        _ => value.memory_bytes() <= ARGUMENT_BYTES_MAX,
    }
}

/// Appends bytes that are equal only for values that are.
fn append(key: &mut Vec<u8>, value: &Value) {
    match value {
        Value::Null => put(key, 0, &[]),
        Value::Int(int) => put(key, 1, &int.to_le_bytes()),
        Value::Text(text, collation) => {
            let start = key.len();
            put_head(key, 2, 2 * text.len());
            if !collation.append_ascii_key(text, key) {
                key.truncate(start);
                put(key, 2, &collation.sort_key(text));
            }
        }
        Value::Json(document) => put(key, 3, document.stored().as_bytes()),
        other => rmp_serde::encode::write(key, other).expect("memory takes all bytes"),
    }
}

fn put(key: &mut Vec<u8>, tag: u8, bytes: &[u8]) {
    put_head(key, tag, bytes.len());
    key.extend_from_slice(bytes);
}

fn put_head(key: &mut Vec<u8>, tag: u8, len: usize) {
    key.push(tag);
    key.extend((len as u32).to_le_bytes());
}
