//! Thesis 6.2 and 6.4.1: a leader that hears no majority steps down; leases for reads.

use tinykv_raft::RoleKind::{Follower, Leader};
use tinykv_raft::{Body, Config, Index, NodeId, ReadMode};

use super::{member_configured, request_vote};
use crate::cluster::{Cluster, Member};

fn careful(config: &mut Config) {
    config.check_quorum = true;
}

fn lease(config: &mut Config) {
    config.check_quorum = true;
    config.reads = ReadMode::Lease;
}

/// Thesis 6.2: "a leader steps down if an election timeout elapses without a successful round of
/// heartbeats to a majority", so that clients go elsewhere.
#[test]
fn a_leader_without_a_majority_steps_down() {
    let mut cluster = Cluster::configured(3, careful);
    cluster.campaign(1);
    cluster.ticks(1, 30);
    assert_eq!(cluster.role(1), Leader);
    cluster.isolate(1);
    cluster.ticks(1, 20);
    assert_eq!((cluster.role(1), cluster.node(1).leader()), (Follower, None));
}

/// One follower of two is a majority with the leader.
#[test]
fn a_leader_with_a_majority_stays() {
    let mut cluster = Cluster::configured(3, careful);
    cluster.campaign(1);
    cluster.isolate(3);
    cluster.ticks(1, 60);
    assert_eq!(cluster.role(1), Leader);
}

/// Thesis 4.2.3: within the minimum election timeout of hearing a leader, a member neither votes nor
/// takes the candidate's term; unless the leader itself asked for the election.
#[test]
fn who_hears_a_leader_does_not_vote() {
    let mut member = member_configured(&[1], careful);
    member.hear(2, 1, Body::Heartbeat { commit: Index(0), round: 1 });
    assert!(member.hear(3, 9, request_vote(9, 9)).is_empty());
    assert_eq!((member.node.term().0, member.node.leader()), (1, Some(NodeId(2))));
    let last = tinykv_raft::EntryId::new(1, 1);
    let sent = member.hear(3, 9, Body::RequestVote { last, transfer: true });
    assert_eq!(crate::cluster::granted(&sent[0].body), Some(true));
}

/// Thesis 6.4.1: after a round that a majority answered, the leader reads without asking until an
/// election timeout after the round began; not longer.
#[test]
fn a_lease_lasts_less_than_an_election_timeout() {
    let mut cluster = Cluster::configured(3, lease);
    cluster.campaign(1);
    cluster.heartbeat(1);
    cluster.isolate(1);
    let read = |cluster: &mut Cluster, token| {
        let member: &mut Member = cluster.member(1);
        member.node.read_index(token).unwrap();
        member.work();
        member.reads.iter().any(|read| read.token == token)
    };
    for token in 0..8 {
        assert!(read(&mut cluster, token), "tick {token}");
        cluster.ticks(1, 1);
    }
    cluster.ticks(1, 1);
    assert_eq!(cluster.role(1), Leader);
    assert!(!read(&mut cluster, 99), "9 of 10 ticks have passed");
    // The others start no election before then.
    cluster.ticks(2, 9);
    cluster.ticks(3, 9);
    assert_eq!((cluster.role(2), cluster.role(3)), (Follower, Follower));
}

/// Skipped ticks expire a lease and its promises like real ticks, but do not count as missed responses, so
/// the leader stays.
#[test]
fn skipped_ticks_end_a_lease_and_no_leadership() {
    for ticks in [8, 9, 1000] {
        let mut cluster = Cluster::configured(3, lease);
        cluster.campaign(1);
        cluster.heartbeat(1);
        let leader = &mut cluster.member(1).node;
        assert!(leader.is_settled());
        leader.skip_ticks(ticks);
        leader.read_index(7).unwrap();
        let reads = leader.ready().reads;
        assert_eq!(reads.len(), usize::from(ticks == 8), "after {ticks} ticks");
        cluster.member(1).node.skip_ticks(1000);
        cluster.isolate(1);
        cluster.ticks(1, 10);
        assert_eq!(cluster.role(1), Leader);
        cluster.ticks(1, 10);
        assert_eq!(cluster.role(1), Follower, "nobody has answered since");

        let campaign = |cluster: &mut Cluster| cluster.member(2).node.campaign();
        cluster.member(2).node.skip_ticks(9);
        assert!(campaign(&mut cluster).is_err(), "it promised to wait for 10 ticks");
        cluster.member(2).node.skip_ticks(1);
        assert_eq!(campaign(&mut cluster), Ok(()));
    }
}

/// A leader has nothing to do once all members have the whole log, know that, and have applied it.
#[test]
fn a_leader_is_settled_once_all_have_all() {
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    assert!((1..=3).all(|id| cluster.node(id).is_settled()));
    cluster.cut(1, 3);
    cluster.propose(1, "a");
    assert!(!cluster.node(1).is_settled(), "node 3 lacks it");
    assert!(cluster.node(2).is_settled());
    cluster.recover();
    cluster.heartbeat(1);
    cluster.heartbeat(1);
    assert!((1..=3).all(|id| cluster.node(id).is_settled()));
    cluster.cut(1, 2);
    cluster.cut(1, 3);
    cluster.member(1).node.read_index(9).unwrap();
    cluster.settle();
    assert!(!cluster.node(1).is_settled(), "a read waits");
}
