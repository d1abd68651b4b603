//! Snapshots for followers that need entries which are compacted (section 7).

use crate::error::StepError;
use crate::leader::Leader;
use crate::message::{Body, Snapshot};
use crate::progress::ProgressState;
use crate::raft::Raft;
use crate::replication::acknowledgeable;
use crate::state::State;
use crate::storage::Storage;
use crate::types::{Index, NodeId};

impl Leader {
    /// Sends a snapshot to the member at `place`, and calls `Progress::become_snapshot`. Returns
    /// whether it did.
    ///
    /// Send nothing if the member is not `recent_active`, since it may be down; if
    /// `RaftLog::snapshot` has none ready; or if the snapshot ends at or below `matched`. A later
    /// append tries again.
    pub(crate) fn send_snapshot<S: Storage>(&mut self, state: &mut State<S>, place: usize) -> bool {
        // stage 2c
        let progress = &mut self.progress[place];
        // To a node that is down, a snapshot would be made and sent for nothing.
        if !progress.recent_active {
            return false;
        }
        let Ok(snapshot) = state.log.snapshot() else { return false };
        // A snapshot at or below `matched` does not help: the entry that cannot be sent is damaged here,
        // and a newer snapshot must be made.
        if snapshot.last.index <= progress.matched {
            return false;
        }
        progress.become_snapshot(snapshot.last.index);
        let to = progress.id;
        state.send(to, Body::Snapshot(Box::new(snapshot)));
        true
    }

    /// Records whether a snapshot arrived. Either way the next word is the follower's: a probe is
    /// sent when it is heard again.
    pub(crate) fn snapshot_sent(&mut self, to: NodeId, arrived: bool) {
        let Some(place) = self.place(to) else { return };
        let progress = &mut self.progress[place];
        if !matches!(progress.state, ProgressState::Snapshot(_)) {
            return;
        }
        if !arrived {
            progress.state = ProgressState::Snapshot(Index(0));
        }
        progress.become_probe();
        progress.paused = true;
    }

    /// Records that messages to a member are being lost: pipelining stops.
    pub(crate) fn unreachable(&mut self, id: NodeId) {
        if let Some(place) = self.place(id)
            && self.progress[place].state == ProgressState::Replicate
        {
            self.progress[place].become_probe();
        }
    }
}

impl<S: Storage> Raft<S> {
    /// Handles a snapshot from the leader of our term, with `restore`.
    ///
    /// Always answer with `AppendAccepted`: up to the snapshot's last index if it was restored, and
    /// up to our commit index if not, capped by `acknowledgeable`.
    pub(crate) fn on_snapshot(
        &mut self,
        from: NodeId,
        snapshot: Box<Snapshot>,
    ) -> Result<(), StepError> {
        // stage 2c
        let restored = self.restore(snapshot);
        let log = &self.state.log;
        let index = if restored { log.last().index } else { log.committed() };
        let index = acknowledgeable(log.first_faulty(), index);
        self.state.send(from, Body::AppendAccepted { index });
        Ok(())
    }

    /// Records that the snapshot up to `index` is durable, and with it applied.
    ///
    /// Adopt the membership that `RaftLog::snapshot_stored` returns, if any, in place of the whole
    /// old one. It takes effect only now, because entries handed out before the snapshot may still
    /// be applied until then, and their changes belong to the older membership.
    pub(crate) fn snapshot_stored(&mut self, index: Index) {
        // stage 2c
        if let Some(membership) = self.state.log.snapshot_stored(index) {
            self.state.membership = membership;
        }
    }

    /// Replaces the log with a snapshot (`RaftLog::restore`) if that is needed. Returns whether it
    /// did.
    ///
    /// Ignore a snapshot at or below the commit index, which would undo committed entries. If the
    /// log `matches` its last entry, only commit up to there: later entries may have been
    /// acknowledged, and must stay.
    ///
    /// A log with a `first_faulty` entry has one rule instead: restore exactly if it
    /// `is_covered_by` the snapshot. Never refuse a snapshot because it does not list this node;
    /// the change that adds it may follow.
    fn restore(&mut self, snapshot: Box<Snapshot>) -> bool {
        // stage 2c
        let log = &mut self.state.log;
        // Restoring a snapshot at or below the commit index would undo committed entries.
        let news = match log.first_faulty() {
            None => snapshot.last.index > log.committed(),
            // The leader no longer has the damaged entry, and a snapshot is the only way past it. But
            // entries after the snapshot may be acknowledged, so it must cover all of the log.
            Some(_) => log.is_covered_by(&snapshot),
        };
        if !news {
            crate::mark!("a snapshot is older than what is committed");
            return false;
        }
        // The snapshot may be older than the change that added this node. To refuse it for that would
        // leave the leader waiting; the change comes with the entries that follow.
        // The log has the snapshot's last entry and so all before it; entries after it, which may be
        // acknowledged, are kept. Only the commit is news.
        if log.matches(snapshot.last) && log.first_faulty().is_none() {
            crate::mark!("a snapshot brings only a commit index");
            log.commit_to(snapshot.last.index);
            return false;
        }
        self.state.log.restore(snapshot);
        true
    }
}
