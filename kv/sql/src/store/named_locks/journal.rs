//! The calls with which a statement has changed named locks: [`Journal`].
//!
//! A statement that runs again after a conflict cannot undo them. So it gets their results again, in place of new calls.

use std::collections::HashMap;

use parking_lot::Mutex;

use crate::error::Result;

/// A function, and the name of its lock.
type Call = (String, String);

/// The results of a call in all runs of the statement, and how many of them the present run has had.
type Results = (Vec<Option<u64>>, usize);

/// The results of each call of a statement.
#[derive(Default)]
pub(crate) struct Journal(Mutex<HashMap<Call, Results>>);

impl Journal {
    pub(crate) fn begin_statement(&self) {
        *self.0.lock() = HashMap::new();
    }

    pub(crate) fn begin_run(&self) {
        self.0.lock().values_mut().for_each(|(_, used)| *used = 0);
    }

    /// Makes a call, unless an earlier run has made it.
    pub(crate) fn once(
        &self,
        call: Call,
        make: impl FnOnce() -> Result<Option<u64>>,
    ) -> Result<Option<u64>> {
        let earlier =
            self.0.lock().get(&call).and_then(|(results, used)| results.get(*used).copied());
        let result = earlier.map_or_else(make, Ok)?;
        let mut calls = self.0.lock();
        let (results, used) = calls.entry(call).or_default();
        results.extend(earlier.is_none().then_some(result));
        *used += 1;
        Ok(result)
    }
}
