//! Old entries for lagging followers, which the driver reads so that the store never waits for the disk.

use mark::mark;
use proto::peer::RegionId;

use super::Store;
use crate::log_read::{LogRead, LogReadDone};
use crate::machine::StateMachine;

impl<M: StateMachine> Store<M> {
    /// Leaves the reading of entries that are not in memory to the driver, which must then run [`Store::log_reads`].
    pub fn defer_log_reads(&mut self) {
        self.defers_log_reads = true;
        self.peers.values_mut().for_each(|peer| peer.node.storage_mut().may_wait = false);
    }

    /// Takes the reads to run. Call it after each [`Store::ready`]. A read that is dropped comes again later.
    pub fn log_reads(&mut self) -> Vec<LogRead> {
        std::mem::take(&mut self.log_reads)
    }

    /// Sends entries that were read to the follower that needs them.
    pub fn log_read(&mut self, done: LogReadDone) {
        let region = done.region;
        let Some(peer) = self.peers.get_mut(&region).filter(|peer| peer.node.is_leader()) else {
            return;
        };
        peer.node.storage_mut().read_done(done);
        peer.node.resume_sending();
        self.wake(region);
        self.dirty.insert(region);
    }

    pub(super) fn begin_log_reads(&mut self, region: RegionId) {
        if let Some(peer) = self.peers.get_mut(&region) {
            mark!("entries for a follower are read from the disk");
            self.log_reads.extend(peer.node.storage_mut().begin_reads());
        }
    }
}
