//! Leadership that is handed over.

use tinykv_raft::confchange::{Change, Step};
use tinykv_raft::{Body, Entry, Message, NodeId, Payload, ReadMode, RoleKind};

use crate::cluster::Cluster;

/// Three nodes with leases, of which node 1 leads and has a lease.
fn with_lease() -> Cluster {
    let mut cluster = Cluster::configured(3, |config| {
        config.check_quorum = true;
        config.reads = ReadMode::Lease;
    });
    cluster.campaign(1);
    cluster.heartbeat(1);
    let leader = cluster.member(1);
    leader.node.read_index(1).expect("it leads");
    leader.work();
    assert_eq!(leader.reads.len(), 1, "the lease stands");
    cluster
}

/// A node told to campaign may win at any time, regardless of leases. So the leader stops serving lease
/// reads, even if the transfer is aborted.
#[test]
fn a_leader_that_hands_over_has_no_lease() {
    let mut cluster = with_lease();
    cluster.isolate(1);
    let leader = cluster.member(1);
    leader.node.transfer_leader(NodeId(2)).unwrap();
    leader.node.transfer_leader(NodeId(1)).unwrap();
    leader.node.read_index(2).unwrap();
    leader.work();
    assert_eq!(leader.reads.len(), 1, "a read was served without a quorum");
}

/// The election that a leader asks for is not held up by the lease that the followers have granted.
#[test]
fn a_transfer_overrides_a_standing_lease() {
    let mut cluster = with_lease();
    cluster.member(1).node.transfer_leader(NodeId(2)).unwrap();
    cluster.settle();
    assert_eq!([2, 3].map(|id| cluster.node(id).leader()), [Some(NodeId(2)); 2]);
}

/// The target lacks an entry when the transfer begins; it is told to campaign only when it has it.
#[test]
fn nobody_is_told_to_campaign_who_lacks_entries() {
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    cluster.isolate(3);
    cluster.propose(1, "x");
    cluster.seen.clear();
    cluster.member(1).node.transfer_leader(NodeId(3)).unwrap();
    cluster.settle();
    let told = |body: &Body| matches!(body, Body::TimeoutNow);
    assert!(!cluster.seen.iter().any(|message| told(&message.body)));
    cluster.recover();
    cluster.heartbeat(1);
    assert_eq!(cluster.node(1).leader(), Some(NodeId(3)));
    assert_eq!(cluster.node(3).last(), cluster.node(1).last());
}

/// The leader takes no proposals during a transfer, so a dropped request would stall clients for an election timeout.
#[test]
fn the_target_campaigns_once_it_has_applied_a_change() {
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    cluster.isolate(2);
    let target = cluster.member(2);
    let (term, previous) = (target.node.hard_state().term, target.node.last());
    let change = Payload::Change(Change::simple(Step::AddLearner(NodeId(4))).into());
    let entry = Entry { term, index: previous.index.next(), payload: change };
    let append = Body::Append { prev: previous, commit: entry.index, entries: vec![entry].into() };
    for body in [append, Body::TimeoutNow] {
        target.node.step(Message { from: NodeId(1), to: NodeId(2), term, body }).unwrap();
    }
    assert_eq!(target.node.hard_state().term, term);
    target.work();
    assert_eq!(cluster.role(2), RoleKind::Candidate);
}
