//! Membership changes in the raft log: [`PeerChange`].
//!
//! A move replaces a voter in a joint configuration (section 6). One by one it would pass through four voters, and a
//! zone with both the old and the new peer would be needed for a majority.
//!
//! ```text
//!  {1,2,3} and learner 4  ->  {1,2,3} & {2,3,4}  ->  {2,3,4} and learner 1
//! ```
//!
//! A leader that keeps its vote proposes the second entry once it has applied the first. In between, the region lists
//! four voters.

use proto::peer::{Epoch, Peer};
use raft::NodeId;
use raft::confchange::{Change, Step, Transition};
use serde::{Deserialize, Serialize};

use crate::format;

/// A membership change of a region, as its raft entry carries it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerChange {
    /// The region's epoch as the caller knows it; a membership change in between voids this one.
    pub epoch: Epoch,
    /// The peer. A new peer has an id that was never used.
    pub peer: Peer,
    /// Whether the peer is removed; otherwise it is added, or becomes a voter or learner.
    pub remove: bool,
    /// Another member, which becomes a learner in the same joint change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub demote: Option<NodeId>,
}

impl PeerChange {
    /// Returns the change of the raft group, with this one as its context.
    pub(crate) fn to_raft(self) -> Change {
        let step = match (self.remove, self.peer.learner) {
            (true, _) => Step::Remove(self.peer.id),
            (false, true) => Step::AddLearner(self.peer.id),
            (false, false) => Step::AddVoter(self.peer.id),
        };
        let steps = [step].into_iter().chain(self.demote.map(Step::AddLearner)).collect();
        let transition = self.demote.map_or(Transition::Auto, |_| Transition::JointExplicit);
        Change { transition, steps, context: format::pack(&self).into() }
    }
}
