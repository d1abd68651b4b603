//! The sequential specification: registers with put, delete, append and compare-and-set, singly or in atomic groups.

use std::collections::BTreeMap;

use super::digest::{Digest, Tail};
use crate::history::{Answer, Op};

/// The values of the keys of a part, by slot.
pub(super) type State = Vec<Digest>;

/// A call prepared for the search. Result fields are `None` if the client got no response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// The keys have these values.
    Read(Vec<(usize, Digest)>),
    /// The keys have these values from now on.
    Put(Vec<(usize, Digest)>),
    Append {
        slot: usize,
        tail: Tail,
        len: Option<u64>,
    },
    Delete {
        slot: usize,
        count: Option<u64>,
    },
    Cas {
        slot: usize,
        expected: Digest,
        value: Digest,
        stored: Option<bool>,
    },
    /// The key is there, or not.
    Exists {
        slot: usize,
        is_there: bool,
    },
    /// The key has this value until a moment; `clock` is the slot of its clock.
    PutUntil {
        slot: usize,
        clock: usize,
        value: Digest,
        until: u64,
    },
    /// A value expires.
    Expire {
        slot: usize,
        clock: usize,
        value: Digest,
        until: u64,
    },
    /// Several, one after the other.
    Many(Vec<Step>),
}

impl Step {
    /// Returns `None` for an unanswered read, which constrains nothing.
    pub(super) fn of(
        op: &Op,
        answer: Option<&Answer>,
        slots: &BTreeMap<&str, usize>,
    ) -> Option<Step> {
        let slot = |key: &String| slots[key.as_str()];
        Some(match (op, answer) {
            (Op::Get { key }, Some(Answer::Value(value))) => {
                Step::Read(vec![(slot(key), Digest::of(value.as_deref()))])
            }
            (Op::GetMany { keys }, Some(Answer::Values(values))) => {
                let values = values.iter().map(|value| Digest::of(value.as_deref()));
                Step::Read(keys.iter().map(slot).zip(values).collect())
            }
            (Op::Exists { key }, Some(Answer::Count(count))) => {
                Step::Exists { slot: slot(key), is_there: *count > 0 }
            }
            (Op::Get { .. } | Op::GetMany { .. } | Op::Exists { .. }, _) => return None,
            (Op::PutUntil { key, value, until }, _) => Step::PutUntil {
                slot: slot(key),
                clock: slots[clock_of(key).as_str()],
                value: Digest::of(Some(value)),
                until: *until,
            },
            (Op::Chunk { ops }, answer) => {
                let told = |place: usize| match answer {
                    Some(Answer::Each(each)) => each.get(place).and_then(Option::as_ref),
                    _ => None,
                };
                let is_read = op.is_read();
                let is_told = |key: &str| is_read || !expires(key, slots);
                let each = ops.iter().enumerate();
                let each = each.filter(|(_, op)| !op.is_read() || op.keys().all(is_told));
                Step::Many(each.filter_map(|(at, op)| Step::of(op, told(at), slots)).collect())
            }
            (Op::Put { key, value }, _) => Step::Put(vec![(slot(key), Digest::of(Some(value)))]),
            (Op::PutMany { pairs }, _) => {
                let pairs = pairs.iter().map(|(key, value)| (slot(key), Digest::of(Some(value))));
                Step::Put(pairs.collect())
            }
            (Op::Append { key, value }, answer) => {
                Step::Append { slot: slot(key), tail: Tail::of(value), len: count(answer) }
            }
            (Op::Delete { key }, answer) => {
                let count = count(answer).filter(|_| !expires(key, slots));
                Step::Delete { slot: slot(key), count }
            }
            (Op::Cas { key, expected, value }, answer) => Step::Cas {
                slot: slot(key),
                expected: Digest::of(expected.as_deref()),
                value: Digest::of(Some(value)),
                stored: answer.map(|answer| *answer == Answer::Stored(true)),
            },
        })
    }

    /// Returns the step that expires the value written by `op`.
    pub(super) fn expiry(op: &Op, slots: &BTreeMap<&str, usize>) -> Option<Step> {
        match Step::of(op, None, slots)? {
            Step::PutUntil { slot, clock, value, until } => {
                Some(Step::Expire { slot, clock, value, until })
            }
            _ => None,
        }
    }

    /// Takes the step, if a correct store could have answered as it did.
    pub(super) fn apply(&self, state: &State) -> Option<State> {
        if !self.is_possible(state) {
            return None;
        }
        let mut next = state.clone();
        match self {
            Step::Read(_) | Step::Exists { .. } => {}
            Step::Put(values) => values.iter().for_each(|(slot, value)| next[*slot] = *value),
            Step::Append { slot, tail, .. } => next[*slot] = next[*slot].append(tail),
            Step::Delete { slot, .. } => next[*slot] = Digest::ABSENT,
            Step::Cas { slot, expected, value, .. } => {
                if next[*slot] == *expected {
                    next[*slot] = *value;
                }
            }
            Step::PutUntil { slot, clock, value, until } => {
                next[*slot] = if next[*clock].len < *until { *value } else { Digest::ABSENT };
            }
            Step::Expire { slot, clock, value, until } => {
                next[*clock] = Digest::unobserved(next[*clock].len.max(*until));
                if next[*slot] == *value {
                    next[*slot] = Digest::ABSENT;
                }
            }
            Step::Many(steps) => {
                for step in steps {
                    next = step.apply(&next)?;
                }
            }
        }
        Some(next)
    }

    fn is_possible(&self, state: &State) -> bool {
        match self {
            Step::Read(values) => values.iter().all(|(slot, value)| state[*slot] == *value),
            Step::Put(_) | Step::PutUntil { .. } | Step::Expire { .. } | Step::Many(_) => true,
            Step::Exists { slot, is_there } => state[*slot].present == *is_there,
            Step::Append { slot, tail, len } => {
                len.is_none_or(|len| state[*slot].append(tail).len == len)
            }
            Step::Delete { slot, count } => {
                count.is_none_or(|count| count == u64::from(state[*slot].present))
            }
            Step::Cas { slot, expected, stored, .. } => {
                stored.is_none_or(|stored| stored == (state[*slot] == *expected))
            }
        }
    }
}

impl Step {
    /// Whether it may replace the slot's value rather than append to it.
    pub(super) fn overwrites(&self, slot: usize) -> bool {
        match self {
            Step::Put(values) => values.iter().any(|(its, _)| *its == slot),
            Step::Delete { slot: its, .. }
            | Step::Cas { slot: its, .. }
            | Step::PutUntil { slot: its, .. }
            | Step::Expire { slot: its, .. } => *its == slot,
            Step::Read(_) | Step::Append { .. } | Step::Exists { .. } => false,
            // Conservatively count any access to the slot.
            Step::Many(steps) => steps.iter().any(|step| step.slots() & bit(slot) != 0),
        }
    }

    /// Whether it reads one key before it does anything else.
    pub(super) fn begins_with_read(&self, slot: usize) -> bool {
        match self {
            Step::Read(values) => matches!(values.as_slice(), [(its, _)] if *its == slot),
            Step::Many(steps) => steps.first().is_some_and(|step| step.begins_with_read(slot)),
            _ => false,
        }
    }

    /// Whether it depends on an unobserved value of at least this length, and can have been answered as it was.
    pub(super) fn takes_unobserved(&self, slot: usize, len: u64) -> bool {
        match self {
            Step::Append { slot: its, tail, len: Some(told) } if *its == slot => {
                Digest::unobserved(len).append(tail).len <= *told
            }
            Step::Read(_) => false,
            Step::Many(steps) => {
                let first = steps.iter().find(|step| step.slots() & bit(slot) != 0);
                first.is_some_and(|step| step.takes_unobserved(slot, len))
            }
            _ => self.slots() & bit(slot) != 0,
        }
    }

    /// The slots it touches, folded into 64 bits: steps whose bits differ touch different keys.
    pub(super) fn slots(&self) -> u64 {
        match self {
            Step::Read(values) | Step::Put(values) => {
                values.iter().fold(0, |bits, (slot, _)| bits | bit(*slot))
            }
            // A clock is that of one key.
            Step::Append { slot, .. }
            | Step::Delete { slot, .. }
            | Step::Cas { slot, .. }
            | Step::Exists { slot, .. }
            | Step::PutUntil { slot, .. }
            | Step::Expire { slot, .. } => bit(*slot),
            Step::Many(steps) => steps.iter().fold(0, |bits, step| bits | step.slots()),
        }
    }
}

fn bit(slot: usize) -> u64 {
    1 << (slot % 64)
}

/// Whether values of a key can expire. A write is executed at the time at which it was proposed, which may
/// be over when it takes effect; so what a write tells of such a key says nothing about the moment of its
/// effect.
fn expires(key: &str, slots: &BTreeMap<&str, usize>) -> bool {
    slots.contains_key(clock_of(key).as_str())
}

/// Returns the name of a key's clock: an extra slot holding the key's latest expiry time reached.
pub(super) fn clock_of(key: &str) -> String {
    format!("{key}\0clock")
}

fn count(answer: Option<&Answer>) -> Option<u64> {
    match answer {
        Some(Answer::Count(count)) => Some(*count),
        _ => None,
    }
}
