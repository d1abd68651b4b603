//! Membership changes: new members, and members that leave.

use tinykv_raft::RoleKind::{Follower, Leader};
use tinykv_raft::confchange::{Change, Step};
use tinykv_raft::{Body, Entries, EntryId, Index, Membership, NodeId, SendPolicy, Snapshot};

use crate::cluster::{Cluster, Member, hard_state, log_of, stage_config, storage_of};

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

/// A repair replaces the state machine while an earlier snapshot still waits for the disk.
#[test]
fn a_pending_snapshot_does_not_bring_back_an_older_membership() {
    let mut member = Member::of(1, &[1, 2]);
    let (last, membership) = (EntryId::new(1, 2), Membership::of_voters([1, 2, 3]));
    let snapshot = Snapshot { last, membership, data: Default::default() };
    member.step(2, 1, Body::Snapshot(Box::new(snapshot))).unwrap();
    let ready = member.node.ready();
    let entries = Entries::new(log_of(&[1; 3])[2..].to_vec());
    member.step(2, 1, Body::Append { prev: last, commit: Index(3), entries }).unwrap();
    member.node.state_replaced(Index(3), Membership::of_voters([1, 2, 4]));
    member.write(&ready);
    member.node.persisted(ready.number);
    assert_eq!(member.node.membership().ids(), [1, 2, 4].map(NodeId));
}
