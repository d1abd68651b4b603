//! Decides whether the copies of one region are worth their refreshes: [`Account`].
//!
//! A refresh costs more than the read of a key, so it pays only if it serves several reads. Where recent ones have not, the region
//! *rests*: reads that would need a refresh go to the stores for a while. Its rows are dropped only if their changes cost too much.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicI64, AtomicU64};

use client::Timestamp;

use super::budget::{Cost, REFRESH, REQUEST};

/// The balance below which the rows are dropped.
const BALANCE_MIN: Cost = -16 * REQUEST;

/// The highest balance. Old savings then cannot keep a useless region for long.
const BALANCE_MAX: Cost = 4096 * REQUEST;

/// Number of refreshes that are judged together.
const TRIAL_REFRESHES: i64 = 16;

#[derive(Default)]
pub(super) struct Account {
    /// The savings of hits and an advance for each block, less the costs of changes and a request for each refresh.
    balance: AtomicI64,
    /// The savings and the refreshes of the present trial.
    saved: AtomicI64,
    refreshes: AtomicI64,
    /// The number of reads that a rest turns away.
    rest_reads: i64,
    /// The number of reads until the present rest ends.
    rest_left: AtomicI64,
    /// The snapshot of the last read that it has turned away.
    turned_away: AtomicU64,
}

impl Account {
    pub(super) fn new(rest_reads: usize) -> Account {
        Account { rest_reads: rest_reads as i64, ..Account::default() }
    }

    pub(super) fn balance(&self) -> Cost {
        self.balance.load(Relaxed)
    }

    pub(super) fn note_hit(&self, saving: Cost) {
        self.saved.fetch_add(saving, Relaxed);
        self.earn(saving);
    }

    pub(super) fn earn(&self, amount: Cost) {
        if self.balance() < BALANCE_MAX {
            self.balance.fetch_add(amount, Relaxed);
        }
    }

    /// Accounts for a refresh whose changes have a cost. Returns whether the rows are worth keeping.
    pub(super) fn note_refresh(&self, changes: Cost) -> bool {
        if self.rest_left.load(Relaxed) > 0 {
            // A refresh during a rest serves fewer reads than usual, so it does not count towards a trial.
            self.saved.store(0, Relaxed);
        } else if (self.refreshes.fetch_add(1, Relaxed) + 1) % TRIAL_REFRESHES == 0
            && self.saved.swap(0, Relaxed) < TRIAL_REFRESHES * REFRESH
        {
            self.rest_left.store(self.rest_reads, Relaxed);
        }
        self.balance.fetch_sub(REQUEST + changes, Relaxed);
        self.balance() >= BALANCE_MIN
    }

    /// Whether a read that needs a refresh should go to the stores instead. The second read of a snapshot in a row does not,
    /// since more are likely to follow.
    pub(super) fn turns_away(&self, snapshot: Option<Timestamp>) -> bool {
        self.rest_left.load(Relaxed) > 0
            && snapshot.is_none_or(|ts| self.turned_away.swap(ts.0, Relaxed) != ts.0)
            && self.rest_left.fetch_sub(1, Relaxed) > 0
    }
}
