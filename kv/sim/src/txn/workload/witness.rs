//! Witnesses: transactions that begin while a commit is in flight, and read its keys twice.
//!
//! A region may choose a commit timestamp below that of a reader that arrives before the prewrite is applied. Clients that run
//! independently seldom meet in that moment.

use client::Result;
use futures_util::future::{join, join_all};

use super::{ACCOUNTS, Host, LISTS, Logged, Program, THINK, balance};
use crate::queue::MILLI;
use crate::txn::history::Step;

/// Number of witnesses of a commit that has any.
const WITNESSES: usize = 3;

/// Waits for a while after a commit has begun. Disks and networks differ by orders of magnitude, and so do these pauses.
pub(in crate::txn) async fn await_commit(host: &dyn Host) {
    host.pause(host.random(MILLI << host.random(8))).await;
}

impl Logged<'_> {
    /// Commits, in half of the cases before witnesses. The safe point of this transaction protects their reads too.
    pub(super) async fn commit_in_public(self) -> Result<()> {
        let program = self.program;
        let has_lists = self.steps.iter().any(|it| matches!(it, Step::Read { .. }));
        let count = if program.host.random(2) == 0 { WITNESSES } else { 0 };
        let witnesses = join_all((0..count).map(|_| program.witness(has_lists)));
        // A witness that fails stays in the log as aborted.
        join(self.commit(), witnesses).await.0
    }
}

impl Program {
    async fn witness(&self, has_lists: bool) -> Result<()> {
        await_commit(&*self.host).await;
        let mut txn = self.open(false).await?;
        txn.read_each(has_lists).await?;
        self.host.pause(self.host.random(THINK)).await;
        if has_lists {
            txn.scan().await?
        } else {
            txn.balances().await?
        }
        txn.commit().await
    }
}

impl Logged<'_> {
    /// Reads the lists or the accounts one by one. The first read may pass a prewrite for which a later one must wait.
    async fn read_each(&mut self, has_lists: bool) -> Result<()> {
        let (mut keys, mut balances) = (if has_lists { LISTS } else { ACCOUNTS }, Vec::new());
        keys.rotate_left(self.program.random_place());
        for key in keys {
            match has_lists {
                true => drop(self.read(key).await?),
                false => balances.push(balance(self.get(key).await?.as_ref())),
            }
        }
        self.steps.extend((!has_lists).then_some(Step::Balances(balances)));
        Ok(())
    }
}
