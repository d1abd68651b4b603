//! Membership changes: new members, and members that leave.

use tinykv_raft::RoleKind::{Follower, Leader};
use tinykv_raft::confchange::{Change, Step};
use tinykv_raft::{NodeId, SendPolicy};

use crate::cluster::{Cluster, Member, hard_state, stage_config, storage_of};

/// A node that was just added had no time to be heard. It does not cost the leader its quorum.
#[test]
fn a_new_member_is_given_time() {
    let mut config = stage_config(1);
    config.check_quorum = true;
    let mut member = Member::new(config, storage_of(&[1], &[], hard_state(0, None, 0)));
    member.lead();
    member.ticks(9);
    member.node.propose_change(Change::simple(Step::AddVoter(NodeId(2)))).unwrap();
    member.work();
    member.ticks(1);
    assert_eq!(member.node.role(), Leader);
    // But not for ever.
    member.ticks(10);
    assert_eq!(member.node.role(), Follower);
}

/// The others commit a removal before the removed member's acknowledgement arrives. Its store would go on sending
/// requests to a leader that no longer speaks to it.
#[test]
fn a_slow_member_learns_of_its_removal() {
    let mut cluster = Cluster::configured(3, |config| config.send = SendPolicy::Coalesce);
    cluster.campaign(1);
    cluster.cut_one_way(3, 1);
    cluster.member(1).node.propose_change(Change::simple(Step::Remove(NodeId(3)))).unwrap();
    cluster.settle();
    assert_eq!(cluster.node(3).membership().ids(), [NodeId(1), NodeId(2)]);
}
