//! The records of a backup that have expired, among them the elements of expired collections: [`Expiries`].

use std::collections::HashMap;

use backup::{Key, Space, Value};
use bytes::Bytes;
use types::layout;

use super::now_ms;

/// The expiries of the collections so far, by key and generation. Their elements come later, and have none of their own.
#[derive(Default)]
pub(super) struct Expiries(HashMap<(Bytes, u64), u64>);

impl Expiries {
    /// Takes the next record, and returns whether it has expired.
    pub(super) fn has_passed(&mut self, key: &Key, value: &Value) -> bool {
        let at = match value {
            Value::Expiring(value, at) => {
                self.0.extend(layout::generation(value).map(|it| ((key.bytes.clone(), it), *at)));
                Some(*at)
            }
            _ if key.space == Space::Write => {
                layout::owner(&key.bytes).and_then(|it| self.0.get(&it).copied())
            }
            _ => None,
        };
        at.is_some_and(|at| at <= now_ms())
    }

    /// Returns the bounds of the elements of the collections that have expired since a time.
    pub(super) fn since(&self, since_ms: u64) -> Vec<(Bytes, Bytes)> {
        let now = now_ms();
        let passed = self.0.iter().filter(|(_, at)| (since_ms..=now).contains(at));
        passed.map(|((key, generation), _)| layout::element_bounds(key, *generation)).collect()
    }
}
