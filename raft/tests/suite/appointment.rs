//! The first leader of a new group.

use tinykv_raft::{Body, EntryId, Index, MemStorage, Membership, NodeId, RoleKind, Snapshot, Term};

use crate::cluster::{Cluster, Member, hard_state, stage_config};

/// A member that begins after the entry 5 of term 5, in a group with the voters 1, 2 and 3.
fn begun(id: u64, term: u64, vote: Option<u64>) -> Member {
    let (last, membership) = (EntryId::new(5, 5), Membership::of_voters([1, 2, 3]));
    let mut storage = MemStorage::with_snapshot(Snapshot { last, membership, data: "".into() });
    storage.set_hard_state(hard_state(term, vote, 5));
    Member::new(stage_config(id), storage)
}

fn appointed() -> Cluster {
    let mut cluster = Cluster::from_members([1, 2, 3].map(|id| begun(id, 5, None)));
    assert!(cluster.member(1).node.appoint());
    cluster
}

#[test]
fn an_appointed_leader_commits_in_the_first_term_without_a_no_op() {
    let mut cluster = appointed();
    assert_eq!(cluster.node(1).leader_commit(), Some(Index(5)));
    cluster.settle();
    assert_eq!(cluster.node(3).leader(), Some(NodeId(1)));
    cluster.propose(1, "first");
    for id in 1..=3 {
        assert_eq!((cluster.node(id).last(), cluster.committed(id)), (EntryId::new(5, 6), 6));
    }
}

#[test]
fn an_appointed_leader_yields_to_an_elected_one() {
    let mut cluster = appointed();
    cluster.isolate(1);
    cluster.propose(1, "lost");
    cluster.campaign(2);
    cluster.member(1).node.read_index(7).unwrap();
    cluster.recover();
    cluster.heartbeat(2);
    assert_eq!((cluster.role(1), cluster.node(1).last()), (RoleKind::Follower, EntryId::new(6, 6)));
    assert!(matches!(&cluster.member(1).reads[..], [read] if read.result.is_err()));
}

#[test]
fn only_a_voter_that_is_as_it_began_is_appointed() {
    let mut follower = begun(1, 5, None);
    follower.hear(2, 5, Body::Heartbeat { commit: Index(0), round: 1 });
    let mut candidate = begun(1, 5, None);
    candidate.campaign();
    let mut former = appointed();
    former.propose(1, "first");
    let restarted = Member::new(stage_config(1), former.node(1).storage().clone());
    let members = [
        ("has heard a leader", follower),
        ("campaigns", candidate),
        ("has entries", restarted),
        ("is in a later term", begun(1, 6, None)),
        ("has voted", begun(1, 5, Some(2))),
        ("is no voter", begun(4, 5, None)),
        ("is in no term", Member::of(1, &[1, 2, 3])),
    ];
    for (case, mut member) in members {
        let before: (RoleKind, Term) = (member.node.role(), member.node.term());
        assert!(!member.node.appoint(), "it {case}");
        assert_eq!((member.node.role(), member.node.term()), before, "it {case}");
    }
}
