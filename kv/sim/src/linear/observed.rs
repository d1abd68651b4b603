//! Tracks observed values, so that all others can be treated as equivalent.
//!
//! A value that is not a prefix of an observed one can never become one through appends. Only its length
//! matters, so all such values of equal length are merged. Otherwise open calls with no observed effect
//! would be tried in every order.

use std::collections::{BTreeSet, HashSet};

use super::digest::{Digest, Tail};
use super::model::{State, Step};
use crate::history::{Answer, Call, Op};

/// The values that were observed.
#[derive(Debug)]
pub(super) struct Observed<'a> {
    values: BTreeSet<&'a str>,
    /// All their prefixes. Iteration order is never used.
    beginnings: HashSet<Digest>,
}

impl<'a> Observed<'a> {
    pub(super) fn of(calls: &'a [Call]) -> Observed<'a> {
        let mut values: BTreeSet<&str> = BTreeSet::from([""]);
        for call in calls {
            see(&call.op, call.answer.as_ref(), &mut values);
        }
        let mut beginnings = HashSet::new();
        let mut last: (&str, Vec<Digest>) = ("", vec![Digest::of(Some(""))]);
        beginnings.extend(last.1.iter().copied());
        for value in &values {
            // In sorted order, each value shares a prefix with its predecessor.
            let shared = value.bytes().zip(last.0.bytes()).take_while(|(a, b)| a == b).count();
            last.1.truncate(shared + 1);
            for byte in value.bytes().skip(shared) {
                let next = last.1[last.1.len() - 1].push(byte);
                last.1.push(next);
                beginnings.insert(next);
            }
            last.0 = value;
        }
        Observed { values, beginnings }
    }

    /// Returns the value, or the placeholder for its length if it is unobserved.
    fn known(&self, value: Digest) -> Digest {
        match !value.present || self.beginnings.contains(&value) {
            true => value,
            false => Digest::unobserved(value.len),
        }
    }

    /// The state, with unobserved values replaced by placeholders. Those of the state `before` have been replaced already.
    pub(super) fn fold(&self, mut state: State, before: &State) -> State {
        for (value, before) in state.iter_mut().zip(before) {
            if value != before {
                *value = self.known(*value);
            }
        }
        state
    }

    /// The step of an open call, with unobserved values replaced by placeholders.
    pub(super) fn fold_step(&self, step: Step, op: &Op) -> Step {
        match (step, op) {
            (Step::Put(values), _) => Step::Put(
                values.into_iter().map(|(slot, value)| (slot, self.known(value))).collect(),
            ),
            (Step::Append { slot, len, .. }, Op::Append { value, .. })
                if !self.values.iter().any(|observed| observed.contains(value.as_str())) =>
            {
                Step::Append { slot, tail: Tail::unobserved(value.len() as u64), len }
            }
            (Step::Many(steps), Op::Chunk { ops }) => {
                // Unanswered reads have no step.
                let writes = ops.iter().filter(|op| !op.is_read());
                let steps = steps.into_iter().zip(writes);
                Step::Many(steps.map(|(step, op)| self.fold_step(step, op)).collect())
            }
            (step, _) => step,
        }
    }
}

/// Adds the values that an answer shows or an operation asks for.
fn see<'a>(op: &'a Op, answer: Option<&'a Answer>, values: &mut BTreeSet<&'a str>) {
    match answer {
        Some(Answer::Value(value)) => values.extend(value.as_deref()),
        Some(Answer::Values(many)) => values.extend(many.iter().filter_map(|it| it.as_deref())),
        _ => {}
    }
    match op {
        Op::Cas { expected: Some(expected), .. } => drop(values.insert(expected)),
        // The value must be identifiable when it expires.
        Op::PutUntil { value, .. } => drop(values.insert(value)),
        Op::Chunk { ops } => {
            for (place, op) in ops.iter().enumerate() {
                let told = match answer {
                    Some(Answer::Each(each)) => each.get(place).and_then(Option::as_ref),
                    _ => None,
                };
                see(op, told, values);
            }
        }
        _ => {}
    }
}
