//! Stage 2ac: the loop around a node: what is ready, and that it ends.

use bytes::Bytes;
use raft_testkit::cluster::{Member, commands, hard_state, log_of, stage_config, storage_of};
use tinykv_raft::{
    Body, Entries, EntryId, Index, Message, NodeId, Payload, Ready, RoleKind, Term, Vote,
};

/// Does all work of a portion before the next is taken; returns the commands that are applied.
fn work(member: &mut Member, ready: &Ready) -> Vec<Bytes> {
    member.write(ready);
    let committed: Vec<_> = ready.committed().cloned().collect();
    member.node.advance(ready);
    commands(&committed)
}

/// Works until nothing is ready.
fn finish(member: &mut Member) -> Vec<Bytes> {
    let mut applied = Vec::new();
    let mut rounds = 0..1000;
    while member.node.has_ready() {
        assert!(rounds.next().is_some(), "there is always something ready");
        let ready = member.node.ready();
        applied.extend(work(member, &ready));
    }
    applied
}

#[test]
fn start() {
    let mut config = stage_config(1);
    // New entries of a single node are committed as soon as they are written.
    config.async_writes = false;
    let mut member = Member::new(config, storage_of(&[1], &[], hard_state(0, None, 0)));
    member.node.campaign().unwrap();
    finish(&mut member);
    member.node.propose(Bytes::from_static(b"foo")).unwrap();
    let ready = member.node.ready();
    let data: Vec<&Payload> = ready.entries().map(|entry| &entry.payload).collect();
    assert_eq!(data, [&Payload::Normal(Bytes::from_static(b"foo"))]);
    assert!(ready.must_sync);
    let mut applied = work(&mut member, &ready);
    applied.extend(finish(&mut member));
    assert_eq!(applied, ["foo"]);
}

#[test]
fn restart() {
    let mut member =
        Member::new(stage_config(1), storage_of(&[1], &[1, 1], hard_state(1, None, 1)));
    let ready = member.node.ready();
    assert_eq!(ready.committed().map(|entry| entry.index).collect::<Vec<_>>(), [Index(1)]);
    assert_eq!(ready.entries().count(), 0);
    assert_eq!((ready.hard_state, ready.soft_state), (None, None));
    work(&mut member, &ready);
    assert_eq!(member.node.applied_index(), Index(1), "`advance` must report what was applied");
    assert!(!member.node.has_ready(), "all work is done");
}

/// Term and vote are promises to others, so they are synced; a commit index can be learned again.
#[test]
fn states_are_told_once_and_synced_if_they_promise() {
    let mut member = Member::of(1, &[1, 2, 3]);
    finish(&mut member);
    member.node.campaign().unwrap();
    let ready = member.node.ready();
    work(&mut member, &ready);
    assert_eq!(ready.soft_state.map(|state| state.role), Some(RoleKind::Candidate));
    assert_eq!((ready.hard_state, ready.must_sync), (Some(hard_state(1, Some(1), 0)), true));
    assert!(!member.node.has_ready(), "both are told");
    let hear = |member: &mut Member, body: Body| {
        let message = Message { from: NodeId(2), to: NodeId(1), term: Term(1), body };
        member.node.step(message).unwrap();
    };
    hear(&mut member, Body::VoteResponse(Vote::GRANTED));
    let ready = member.node.ready();
    assert_eq!(ready.soft_state.map(|state| state.role), Some(RoleKind::Leader));
    assert_eq!(ready.hard_state, None);
    assert!(ready.must_sync, "it has the entry that opens the term");
    work(&mut member, &ready);
    finish(&mut member);
    hear(&mut member, Body::AppendAccepted { index: Index(1) });
    let ready = member.node.ready();
    assert_eq!((ready.hard_state, ready.must_sync), (Some(hard_state(1, Some(1), 1)), false));
    work(&mut member, &ready);
}

/// Were the entries of a term on disk before the term, a crash between would leave a member that has
/// them and does not know that it must not vote in an earlier term.
#[test]
fn a_term_is_written_with_its_entries() {
    let mut member = Member::of(2, &[1, 2, 3]);
    let body = Body::Append {
        prev: EntryId::default(),
        commit: Index(0),
        entries: Entries::new(log_of(&[1, 5])),
    };
    let message = Message { from: NodeId(1), to: NodeId(2), term: Term(5), body };
    member.node.step(message).unwrap();
    let ready = member.node.ready();
    work(&mut member, &ready);
    assert_eq!(ready.entries().count(), 2);
    assert_eq!(ready.hard_state.map(|state| state.term), Some(Term(5)));
    assert!(ready.must_sync);
}

#[test]
fn a_change_of_state_alone_is_ready() {
    let mut member = Member::of(1, &[1, 2, 3]);
    member.step(2, 1, Body::Heartbeat { commit: Index(0), round: 1 }).unwrap();
    finish(&mut member);
    member.node.forget_leader();
    assert!(member.node.has_ready(), "the soft state has changed, although nothing is sent");
    finish(&mut member);
    member.step(2, 2, Body::HeartbeatResponse { round: 1 }).unwrap();
    assert!(member.node.has_ready(), "the hard state has changed, although nothing is sent");
}

#[test]
fn a_vote_is_durable_only_once_its_own_ready_is() {
    let mut member = Member::of(1, &[1, 2, 3]);
    let earlier = member.node.ready();
    member.step(2, 1, Body::RequestVote { last: EntryId::default(), transfer: false }).unwrap();
    let with_vote = member.node.ready();
    member.node.advance(&earlier);
    assert_eq!(member.node.awaited_leader(), None, "`vote_number` must name the vote's `Ready`");
    work(&mut member, &with_vote);
    assert_eq!(member.node.awaited_leader(), Some(NodeId(2)), "a grant sets `state.awaited`");
}
