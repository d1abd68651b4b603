//! Requests of backups: the pause of writes, and the positions of the logs.
//!
//! The pause only makes it likely that no log grows while the stores take their views. The client proves it by
//! the positions, so a pause may end at any time.

use proto::backup::{Mode, Position, Request, Status};
use proto::peer::RegionId;

use super::Raft;
use crate::clock::conversion_ms;
use crate::raw::format::VERSION;
use crate::read_task::{ReadOp, ReadTask, ReadTo};

impl<R> Raft<R> {
    /// Executes a request of a backup.
    pub(super) fn back_up(&mut self, request: Request, reply: R) {
        match request {
            Request::Pause => {
                self.paused_until = self.ticks + u64::from(self.options.election_ticks);
            }
            Request::Resume => {
                self.paused_until = 0;
                self.unpark_all();
            }
            _ => {}
        }
        let task = self.pins.execute(request, (&*self.engine, self.now), || self.backup_status());
        self.out.reads.push(ReadTask { to: ReadTo::Client(reply), op: ReadOp::Backup(task) });
    }

    /// Whether writes wait for a backup.
    pub(super) fn is_paused(&self) -> bool {
        self.ticks < self.paused_until
    }

    /// Returns the milliseconds that convert a time of this store's wall clock to the time of a region.
    pub(super) fn region_ahead_ms(&self, region: RegionId) -> i64 {
        let time = self.store.time(region);
        conversion_ms(time.checked_signed_diff(self.now.0).unwrap_or(0) + self.ahead_ms)
    }

    fn backup_status(&self) -> Status {
        let regions = self.store.regions().filter_map(|id| self.store.status(id));
        let positions = regions.map(|status| Position {
            region: status.region.id,
            peer: status.peer,
            applied: status.applied.index.0,
            last: status.last.index.0,
            ahead_ms: self.region_ahead_ms(status.region.id),
        });
        let others = self.stores.describe().into_iter().filter_map(|store| store.native_address);
        Status {
            format: VERSION,
            store: self.store.id(),
            others: others.collect(),
            mode: Mode::Raft(positions.collect()),
        }
    }
}
