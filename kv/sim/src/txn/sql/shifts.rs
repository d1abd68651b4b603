//! SQL servers that take turns to write, so that one of them often holds the write lease: [`Shifts`].
//!
//! In each shift one server is on duty, and writes often or seldom. Its predecessor goes on reading for a moment,
//! and any server may intrude with a write.

use client::{Transactions, TxnOptions};

use super::{ROW_CACHES, ROWS, SqlProgram, text};
use crate::marks::mark;
use crate::queue::{Micros, SECOND};
use crate::random::mix;
use crate::txn::history::Outcome;
use crate::txn::workload::{Program, THINK};

/// Duration of a shift. It leaves time to claim the lease, and to use it.
const SHIFT: Micros = 3 * SECOND;

/// Time for which a server still reads after its shift.
const OVERLAP: Micros = SECOND / 2;

/// The server on duty writes in one turn of one of these numbers. One that writes often also refreshes its cache often,
/// which would hide a missed commit.
const WRITES: [u64; 2] = [5, 200];

/// A server that is off duty writes in one turn of this many.
const INTRUSIONS: u64 = 1000;

/// The key of the write lease.
const WRITER_KEY: &str = "m_writer";

/// The place of a server in the rota of a run.
#[derive(Clone, Copy)]
pub(crate) struct Shifts {
    pub(crate) seed: u64,
    /// The number of servers, and that of this one among them.
    pub(crate) servers: u64,
    pub(crate) server: u64,
}

impl Shifts {
    /// Makes one transaction after the other until the client closes.
    pub(crate) async fn run(self, program: Program) {
        let host = program.host.clone();
        let mut this = SqlProgram::start(program, &ROW_CACHES[2..]).await;
        while !host.is_closing() {
            let is_on_duty = self.is_on_duty(host.now());
            let writes = WRITES[(mix(!self.seed, host.now() / SHIFT) % 2) as usize];
            let turn = if host.random(if is_on_duty { writes } else { INTRUSIONS }) == 0 {
                this.write().await
            } else if is_on_duty || self.is_on_duty(host.now().saturating_sub(OVERLAP)) {
                this.look().await
            } else {
                Ok(())
            };
            // Errors are recorded in the log.
            if turn.is_err() {
                let _ = this.connection.query("ROLLBACK").await;
            }
            host.pause(host.random(THINK / 8)).await;
        }
    }

    fn is_on_duty(self, now: Micros) -> bool {
        mix(self.seed, now / SHIFT) % self.servers == self.server
    }
}

impl SqlProgram {
    async fn write(&mut self) -> sql::Result<()> {
        self.begin();
        let id = self.random(ROWS);
        match self.random(20) {
            0..4 => return self.autocommit(id, self.random(3) > 0).await,
            4..9 => return self.append_in_public(id).await,
            9 => return self.appends().await,
            10 => return self.transfer().await,
            11 => self.crowd(id, self.random(3) > 0).await?,
            12..14 => self.poll_beside_append(id).await?,
            14..18 => self.issue_ticket().await?,
            _ => self.forget_pause().await?,
        }
        self.note(Outcome::Committed, Vec::new());
        Ok(())
    }

    async fn look(&mut self) -> sql::Result<()> {
        let status = self.connection.query("SHOW STATUS LIKE 'Tinysql_row_cache_leased'").await?;
        if text(&status[0][1]) == "1" {
            mark("a SQL server reads under the write lease");
        }
        self.begin();
        let steps = match self.random(12) {
            0..2 => self.scan().await?,
            2..4 => vec![self.balances(self.any_total()).await?],
            4 => return self.read_twice().await,
            _ => vec![self.read(self.random(ROWS), "").await?],
        };
        self.note(Outcome::Committed, steps);
        Ok(())
    }

    /// Deletes the record of a lease that has ended. Its pause would leave room for only two terms in a run.
    async fn forget_pause(&self) -> sql::Result<()> {
        let transactions = Transactions::new(self.program.cluster.clone());
        let mut txn = transactions.begin_with(TxnOptions::default()).await?;
        if txn.get(WRITER_KEY).await?.is_some_and(|it| it.starts_with(b"{\"ended\"")) {
            txn.delete(WRITER_KEY);
        }
        Ok(txn.commit().await.map(drop)?)
    }
}
