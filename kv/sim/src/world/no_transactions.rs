//! Stands in for `transact` in a build without the feature `transactions`, which has no client library.

use super::World;
use crate::ask::Reply;
use crate::invariants::Broken;
use crate::network::Place;
use crate::outcome::Failure;
use crate::process::Process;
use crate::queue::Micros;

/// The empty set of clients with transactions.
pub(super) struct Transactions;

impl Transactions {
    /// # Panics
    /// If the scenario has such clients: a run without them would not be the one that was asked for.
    pub(super) fn new(
        _seed: u64,
        count: u64,
        _has_sql: bool,
        _has_shifts: bool,
        _has_collections: bool,
    ) -> Transactions {
        assert!(count == 0, "this scenario has transactions: build with `--features transactions`");
        Transactions
    }

    pub(super) fn has(&self, _place: Place) -> bool {
        false
    }

    pub(super) fn take_program(&mut self, _call: u64) -> Option<bytes::Bytes> {
        None
    }

    pub(super) fn committed(&self) -> u64 {
        0
    }

    pub(super) fn check(&self) -> Result<(), Broken> {
        Ok(())
    }
}

impl<P: Process> World<'_, P> {
    pub(super) fn begin_transactions(&mut self) {}

    pub(super) fn time_over(&mut self, _place: Place, _life: u64, _number: u64) {}

    pub(super) fn replied(&mut self, _place: Place, _call: u64, _reply: Reply) {}

    pub(super) fn end_transactions(&mut self, _end: Micros) -> Result<(), Failure> {
        Ok(())
    }
}
