//! Stage 2ab: log replication and commitment (sections 5.3, 5.4).
//!
//! Pre-vote, check-quorum and leases are off.
#![expect(clippy::unwrap_used, reason = "a test wants to fail at the place of the surprise")]

use bytes::Bytes;
use raft_testkit::cluster::{
    Cluster, Member, commands, hard_state, log_of, stage_config, storage_of,
};
use tinykv_raft::RoleKind::{Candidate, Follower, Leader};
use tinykv_raft::quorum::Majority;
use tinykv_raft::{
    BATCH_ENTRIES_MAX, Body, Config, Entries, Entry, EntryId, HardState, Index, Message, NodeId,
    Payload, Progress, ProgressState, ProposeError, Proposed, ReadOutcome, Ready, SendPolicy,
    StepError, Term, Vote,
};

const VOTERS: [u64; 3] = [1, 2, 3];

const NOTHING: [&str; 0] = [];

fn member_with(id: u64, voters: &[u64], terms: &[u64], state: HardState) -> Member {
    Member::new(stage_config(id), storage_of(voters, terms, state))
}

fn append(prev: (u64, u64), commit: u64, entries: &[(u64, u64)]) -> Body {
    let entries = entries.iter().map(|(term, index)| Entry {
        term: Term(*term),
        index: Index(*index),
        payload: Payload::Normal(Bytes::from(format!("{term}/{index}"))),
    });
    Body::Append {
        prev: EntryId::new(prev.0, prev.1),
        commit: Index(commit),
        entries: Entries::new(entries.collect()),
    }
}

fn accepted(sent: &[Message]) -> Vec<u64> {
    let indexes = sent.iter().filter_map(|message| match message.body {
        Body::AppendAccepted { index } => Some(index.0),
        _ => None,
    });
    indexes.collect()
}

fn is_rejected(sent: &[Message]) -> bool {
    sent.iter().any(|message| matches!(message.body, Body::AppendRejected { .. }))
}

/// A leader of `size` voters whose no-op is committed.
#[track_caller]
fn leader_of(size: u64) -> Member {
    let voters: Vec<u64> = (1..=size).collect();
    let mut member = Member::of(1, &voters);
    member.lead();
    for id in 2..=size {
        member.hear(id, 1, Body::AppendAccepted { index: Index(1) });
    }
    assert_eq!(member.node.committed(), Index(1), "a no-op that all have must be committed");
    member
}

/// A leader of three with other options, whose no-op is committed.
#[track_caller]
fn leader_with(configure: impl FnOnce(&mut Config)) -> Member {
    let mut member = Member::configured(configure);
    member.lead();
    acknowledge(&mut member, 2, 1);
    acknowledge(&mut member, 3, 1);
    assert_eq!(member.node.committed(), Index(1), "a no-op that all have must be committed");
    member
}

fn acknowledge(leader: &mut Member, from: u64, index: u64) -> Vec<Message> {
    leader.hear(from, leader.node.term().0, Body::AppendAccepted { index: Index(index) })
}

fn rejection(rejected: u64, hint: (u64, u64), damaged: bool) -> Body {
    Body::AppendRejected { rejected: Index(rejected), hint: EntryId::new(hint.0, hint.1), damaged }
}

/// Describes the appends and commits for one member, as in `after 1: 2 entries, commit 1`.
fn sent_to(to: u64, sent: &[Message]) -> Vec<String> {
    let describe = |message: &Message| match &message.body {
        Body::Append { prev, commit, entries } => {
            format!("after {}: {} entries, commit {}", prev.index.0, entries.len(), commit.0)
        }
        Body::Commit { index } => format!("commit {}", index.0),
        other => other.to_string(),
    };
    sent.iter().filter(|message| message.to == NodeId(to)).map(describe).collect()
}

fn bodies(sent: Vec<Message>) -> Vec<Body> {
    sent.into_iter().map(|message| message.body).collect()
}

/// A follower whose log has four entries of term 1, of which one is damaged.
fn damaged_at(index: u64) -> Member {
    let mut storage = storage_of(&VOTERS, &[1, 1, 1, 1], hard_state(1, None, 0));
    storage.damage(Index(index));
    Member::new(stage_config(1), storage)
}

/// A member that matches up to 3, was last sent the commit index 7, and is due entry 8.
fn progress_in(state: ProgressState) -> Progress {
    let (matched, sent_commit) = (Index(3), Index(7));
    Progress { matched, sent_commit, state, ..Progress::new(NodeId(2), Index(8)) }
}

fn propose(member: &mut Member, data: &'static [u8]) -> Vec<Message> {
    member.node.propose(Bytes::from_static(data)).unwrap();
    member.work()
}

#[test]
fn a_candidate_follows_who_sends_entries_in_its_term() {
    let mut member = member_with(1, &[1, 2, 3], &[], HardState::default());
    member.campaign();
    let sent = member.hear(2, 1, append((0, 0), 0, &[(1, 1)]));
    assert_eq!((member.node.role(), member.node.leader()), (Follower, Some(NodeId(2))));
    assert_eq!(accepted(&sent), [1]);
}

#[test]
fn leader_starts_replication() {
    let mut leader = leader_of(3);
    leader.node.propose(Bytes::from_static(b"some data")).unwrap();
    let ready = leader.node.ready();
    let entry = Entry {
        term: Term(1),
        index: Index(2),
        payload: Payload::Normal(Bytes::from_static(b"some data")),
    };
    assert_eq!(ready.entries().collect::<Vec<_>>(), [&entry]);
    assert_eq!(ready.committed().count(), 0);
    assert_eq!(leader.node.committed(), Index(1));
    let to: Vec<NodeId> = ready.messages.iter().map(|message| message.to).collect();
    assert_eq!(to, [NodeId(2), NodeId(3)]);
    for message in &ready.messages {
        let Body::Append { prev, commit, entries } = &message.body else {
            panic!("expected an append, got {message:?}")
        };
        assert_eq!((*prev, *commit), (EntryId::new(1, 1), Index(1)));
        assert_eq!(entries.as_slice(), std::slice::from_ref(&entry));
    }
}

#[test]
fn leader_commits_what_followers_acknowledge() {
    let mut leader = leader_of(3);
    propose(&mut leader, b"some data");
    let mut sent = Vec::new();
    for id in [2, 3] {
        sent.extend(leader.hear(id, 1, Body::AppendAccepted { index: Index(2) }));
    }
    assert_eq!(leader.node.committed(), Index(2));
    assert_eq!(leader.applied, [Bytes::from_static(b"some data")]);
    for message in sent {
        let told = match message.body {
            Body::Append { commit, .. } | Body::Commit { index: commit } => commit,
            other => panic!("expected the new commit index, got {other:?}"),
        };
        assert_eq!(told, Index(2));
    }
}

#[test]
fn leader_commits_by_majority_only() {
    let cases: [(u64, &[u64], bool); 9] = [
        (3, &[], false),
        (3, &[2], true),
        (3, &[2, 3], true),
        (5, &[], false),
        (5, &[2], false),
        (5, &[2, 3], true),
        (5, &[2, 3, 4], true),
        (5, &[2, 3, 4, 5], true),
        (1, &[], true),
    ];
    for (size, acceptors, committed) in cases {
        let mut leader = leader_of(size);
        propose(&mut leader, b"x");
        for id in acceptors {
            leader.hear(*id, 1, Body::AppendAccepted { index: Index(2) });
        }
        let reached = leader.node.committed() >= Index(2);
        assert_eq!(
            reached, committed,
            "committed exactly with a majority: {size} nodes, accepted by {acceptors:?}"
        );
    }
}

#[test]
fn leader_commits_preceding_entries() {
    let logs: [&[u64]; 4] = [&[], &[2], &[1, 2], &[1]];
    for terms in logs {
        let mut leader = member_with(1, &VOTERS, terms, hard_state(2, None, 0));
        leader.lead();
        propose(&mut leader, b"new");
        let last = leader.node.last().index;
        for id in [2, 3] {
            leader.hear(id, 3, Body::AppendAccepted { index: last });
        }
        assert_eq!(leader.node.committed(), last);
        let mut expected = commands(&log_of(terms));
        expected.push(Bytes::from_static(b"new"));
        assert_eq!(leader.applied, expected, "log {terms:?}");
        let mut all = terms.to_vec();
        all.extend([3, 3]);
        assert_eq!(leader.terms(), all);
    }
}

#[test]
fn follower_commits_what_the_leader_has() {
    let cases: [(&[(u64, u64)], u64); 4] =
        [(&[(1, 1)], 1), (&[(1, 1), (1, 2)], 2), (&[(1, 1), (1, 2)], 2), (&[(1, 1), (1, 2)], 1)];
    for (entries, commit) in cases {
        let mut follower = Member::of(1, &VOTERS);
        follower.hear(2, 1, append((0, 0), commit, entries));
        assert_eq!(follower.node.committed(), Index(commit));
        let expected: Vec<Bytes> =
            entries.iter().take(commit as usize).map(|(t, i)| format!("{t}/{i}").into()).collect();
        assert_eq!(follower.applied, expected);
    }
}

#[test]
fn follower_checks_that_prev_matches() {
    let cases = [((0, 0), false), ((1, 1), false), ((2, 2), false), ((1, 2), true), ((3, 3), true)];
    for (prev, rejected) in cases {
        let mut follower = member_with(1, &VOTERS, &[1, 2], hard_state(2, None, 1));
        let sent = follower.hear(2, 3, append(prev, 0, &[]));
        assert_eq!(sent.len(), 1, "an append must get exactly one answer, got {sent:?}");
        assert_eq!(sent[0].term, Term(3));
        assert_eq!(is_rejected(&sent), rejected, "rejected exactly if the log lacks prev {prev:?}");
    }
}

#[test]
fn follower_replaces_conflicts_and_keeps_matches() {
    type Case = ((u64, u64), &'static [(u64, u64)], &'static [u64], &'static [u64]);
    let cases: [Case; 4] = [
        ((2, 2), &[(3, 3)], &[1, 2, 3], &[3]),
        ((1, 1), &[(3, 2), (4, 3)], &[1, 3, 4], &[3, 4]),
        ((0, 0), &[(1, 1)], &[1, 2], &[]),
        ((0, 0), &[(3, 1)], &[3], &[3]),
    ];
    for (prev, entries, log, written) in cases {
        let mut follower = member_with(1, &VOTERS, &[1, 2], hard_state(2, None, 0));
        let message = Message {
            from: NodeId(2),
            to: NodeId(1),
            term: Term(4),
            body: append(prev, 0, entries),
        };
        follower.node.step(message).unwrap();
        let ready: Ready = follower.node.ready();
        let new: Vec<u64> = ready.entries().map(|entry| entry.term.0).collect();
        assert_eq!(new, written, "only new entries are written, after prev {prev:?}");
        follower.finish(&ready);
        assert_eq!(
            follower.terms(),
            log,
            "the log is truncated only at a conflict, after prev {prev:?}"
        );
    }
}

/// The followers of figure 7 of the paper get the leader's log.
#[test]
fn leader_brings_every_follower_to_its_log() {
    let leader = [1, 1, 1, 4, 4, 5, 5, 6, 6, 6];
    let followers: [&[u64]; 6] = [
        &[1, 1, 1, 4, 4, 5, 5, 6, 6],
        &[1, 1, 1, 4],
        &[1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 6],
        &[1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 7, 7],
        &[1, 1, 1, 4, 4, 4, 4],
        &[1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3],
    ];
    for terms in followers {
        let last = *terms.last().unwrap();
        let mut cluster = Cluster::from_members([
            member_with(1, &VOTERS, &leader, hard_state(8, None, 10)),
            member_with(2, &VOTERS, terms, hard_state(last, None, 0)),
        ]);
        // The third node is only there to vote.
        cluster.member(1).node.campaign().unwrap();
        cluster.settle();
        cluster.send(3, 1, 9, Body::VoteResponse(Vote::GRANTED));
        cluster.propose(1, "x");
        cluster.heartbeat(1);
        assert_eq!(cluster.member(1).log(), cluster.member(2).log(), "follower {terms:?}");
        assert_eq!(cluster.committed(1), 12);
        assert_eq!(cluster.committed(2), 12);
    }
}

#[test]
fn leader_commits_only_entries_of_its_own_term_by_counting() {
    for (index, committed) in [(1, 0), (2, 0), (3, 3)] {
        let mut leader = member_with(1, &[1, 2], &[1, 2], hard_state(2, None, 0));
        leader.campaign();
        leader.hear(2, 3, Body::VoteResponse(Vote::GRANTED));
        propose(&mut leader, b"x");
        leader.hear(2, 3, Body::AppendAccepted { index: Index(index) });
        assert_eq!(
            leader.node.committed(),
            Index(committed),
            "only entries of term 3 commit by counting; acknowledged {index}"
        );
    }
}

#[test]
fn the_leader_tracks_its_own_progress() {
    let mut leader = Member::of(1, &[1, 2]);
    leader.lead();
    for last in 2..7 {
        propose(&mut leader, b"x");
        let own = leader.node.status().progress[0].clone();
        assert_eq!((own.matched, own.next), (Index(last), Index(last + 1)));
    }
}

/// A leader overwrites entries of a later term that were never committed (5.4.1, 5.3).
#[test]
fn an_election_overwrites_newer_uncommitted_entries() {
    let voters = [1, 2, 3, 4, 5];
    let mut cluster = Cluster::from_members([
        member_with(1, &voters, &[1], hard_state(1, None, 0)),
        member_with(2, &voters, &[1], hard_state(1, None, 0)),
        member_with(3, &voters, &[2], hard_state(2, None, 0)),
        member_with(4, &voters, &[], hard_state(2, Some(3), 0)),
        member_with(5, &voters, &[], hard_state(2, Some(3), 0)),
    ]);
    // 1 asks for votes in term 2, in which 4 and 5 have voted for 3.
    cluster.campaign(1);
    assert_eq!((cluster.role(1), cluster.term(1)), (Follower, 2));
    cluster.campaign(1);
    assert_eq!((cluster.role(1), cluster.term(1)), (Leader, 3));
    cluster.propose(1, "x");
    for id in voters {
        assert_eq!(cluster.member(id).terms(), [1, 3, 3], "node {id}");
    }
}

#[test]
fn committed_commands_reach_every_node_in_order() {
    // One leader.
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    cluster.propose(1, "somedata");
    // By now a leader has told how far the log is committed, whichever message says it.
    cluster.heartbeat(1);
    for id in VOTERS {
        assert_eq!(cluster.committed(id), 2);
        assert_eq!(cluster.member(id).applied, ["somedata"]);
    }
    // Another one in between.
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    cluster.propose(1, "somedata");
    cluster.campaign(2);
    cluster.propose(2, "somedata2");
    cluster.heartbeat(2);
    for id in VOTERS {
        assert_eq!(cluster.committed(id), 4);
        assert_eq!(cluster.member(id).applied, ["somedata", "somedata2"]);
    }
}

#[test]
fn a_single_node_commits() {
    let mut cluster = Cluster::of(1);
    cluster.campaign(1);
    cluster.propose(1, "a");
    cluster.propose(1, "b");
    assert_eq!(cluster.committed(1), 3);
}

#[test]
fn a_new_leaders_noop_commits_what_was_stuck() {
    let mut cluster = Cluster::of(5);
    cluster.campaign(1);
    for lost in 3..=5 {
        cluster.cut(1, lost);
    }
    cluster.propose(1, "a");
    cluster.propose(1, "b");
    assert_eq!(cluster.committed(1), 1);
    cluster.recover();
    // Only the no-op of the new leader may bring the entries over.
    cluster.campaign(2);
    assert_eq!(cluster.committed(2), 4);
}

#[test]
fn a_lagging_node_catches_up_after_a_heartbeat() {
    let mut cluster = Cluster::of(5);
    cluster.campaign(1);
    for lost in 3..=5 {
        cluster.cut(1, lost);
    }
    cluster.propose(1, "a");
    cluster.propose(1, "b");
    assert_eq!(cluster.committed(1), 1);
    cluster.recover();
    cluster.heartbeat(1);
    assert_eq!(cluster.committed(1), 3);
    cluster.heartbeat(1);
    assert_eq!(cluster.member(5).applied, ["a", "b"]);
}

#[test]
fn duelling_candidates() {
    let mut cluster = Cluster::of(3);
    cluster.cut(1, 3);
    cluster.member(1).node.campaign().unwrap();
    cluster.member(3).node.campaign().unwrap();
    cluster.settle();
    assert_eq!((cluster.role(1), cluster.role(3)), (Leader, Candidate));
    cluster.propose(1, "x");
    cluster.recover();
    // 3 deposes 1 by its later term, but its log is too short to win.
    cluster.campaign(3);
    assert_eq!(cluster.roles(), [Follower, Follower, Follower]);
    assert_eq!((1..=3).map(|id| cluster.term(id)).collect::<Vec<_>>(), [2, 2, 2]);
    assert_eq!(cluster.member(1).terms(), [1, 1]);
    assert_eq!(cluster.member(2).terms(), [1, 1]);
    assert_eq!(cluster.member(3).terms(), []);
}

#[test]
fn a_candidate_concedes() {
    let mut cluster = Cluster::of(3);
    cluster.isolate(1);
    cluster.campaign(1);
    cluster.campaign(3);
    assert_eq!((cluster.role(1), cluster.role(3)), (Candidate, Leader));
    cluster.recover();
    cluster.heartbeat(3);
    cluster.propose(3, "force follower");
    cluster.heartbeat(3);
    assert_eq!((cluster.role(1), cluster.term(1)), (Follower, 1));
    for id in VOTERS {
        assert_eq!(cluster.member(id).terms(), [1, 1]);
        assert_eq!(cluster.member(id).applied, ["force follower"]);
        assert_eq!(cluster.committed(id), 2);
    }
}

#[test]
fn messages_of_an_old_leader_are_ignored() {
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    cluster.campaign(2);
    cluster.campaign(1);
    assert_eq!((cluster.role(1), cluster.term(1)), (Leader, 3));
    cluster.send(2, 1, 2, append((2, 2), 0, &[(2, 3)]));
    cluster.propose(1, "somedata");
    cluster.heartbeat(1);
    for id in VOTERS {
        assert_eq!(cluster.member(id).terms(), [1, 2, 3, 3]);
        assert_eq!(cluster.committed(id), 4);
    }
}

#[test]
fn a_proposal_succeeds_if_and_only_if_a_quorum_lives() {
    let cases: [(u64, &[u64], bool); 5] = [
        (3, &[], true),
        (3, &[3], true),
        (3, &[2, 3], false),
        (4, &[2, 3], false),
        (5, &[2, 3], true),
    ];
    for (size, missing, success) in cases {
        let mut cluster = Cluster::with_missing(size, missing);
        cluster.campaign(1);
        cluster.propose(1, "somedata");
        for (id, member) in &cluster.members {
            let expected: &[&str] = if success { &["somedata"] } else { &[] };
            assert_eq!(member.commands(), expected, "node {id}, {missing:?} of {size} missing");
        }
        assert_eq!(cluster.term(1), 1);
    }
}

#[test]
fn follower_handles_appends() {
    type Case = ((u64, u64), &'static [(u64, u64)], u64, u64, u64, bool);
    // prev, entries, leader's commit; then last index, commit, rejected.
    let cases: [Case; 11] = [
        ((3, 2), &[], 3, 2, 0, true),
        ((3, 3), &[], 3, 2, 0, true),
        ((1, 1), &[], 1, 2, 1, false),
        ((0, 0), &[(2, 1)], 1, 1, 1, false),
        ((2, 2), &[(2, 3), (2, 4)], 3, 4, 3, false),
        ((2, 2), &[(2, 3)], 4, 3, 3, false),
        ((1, 1), &[(2, 2)], 4, 2, 2, false),
        ((1, 1), &[], 3, 2, 1, false),
        ((1, 1), &[(2, 2)], 3, 2, 2, false),
        ((2, 2), &[], 3, 2, 2, false),
        ((2, 2), &[], 4, 2, 2, false),
    ];
    for (prev, entries, commit, last, committed, rejected) in cases {
        let mut follower = member_with(1, &VOTERS, &[1, 2], hard_state(2, None, 0));
        let sent = follower.hear(2, 3, append(prev, commit, entries));
        let case = format!("prev {prev:?}, entries {entries:?}, commit {commit}");
        assert_eq!(follower.node.last().index, Index(last), "{case}");
        assert_eq!(follower.node.committed(), Index(committed), "{case}");
        assert_eq!(sent.len(), 1, "{case}");
        assert_eq!(is_rejected(&sent), rejected, "{case}");
        if !rejected {
            assert_eq!(accepted(&sent), [prev.1 + entries.len() as u64], "{case}");
        }
    }
}

#[test]
fn everybody_steps_down_for_a_later_term() {
    for (role, entries) in [(Follower, 0), (Candidate, 0), (Leader, 1)] {
        for append_message in [false, true] {
            let mut member = Member::of(1, &VOTERS);
            match role {
                Leader => drop(member.lead()),
                Candidate => drop(member.campaign()),
                _ => drop(member.hear(2, 1, append((0, 0), 0, &[]))),
            }
            let last = EntryId::new(3, 3);
            let body = match append_message {
                true => append((3, 3), 0, &[]),
                false => Body::RequestVote { last, transfer: false },
            };
            member.hear(2, 3, body);
            assert_eq!((member.node.role(), member.node.term()), (Follower, Term(3)));
            assert_eq!(member.node.last().index, Index(entries));
            assert_eq!(member.node.leader(), append_message.then_some(NodeId(2)));
        }
    }
}

/// A heartbeat must not commit what its sender's follower has in another version.
#[test]
fn a_heartbeat_does_not_commit_conflicting_entries() {
    for (failures, successes) in [(1, 1), (5, 3), (5, 10)] {
        let mut cluster = Cluster::of(5);
        cluster.campaign(1);
        cluster.isolate(1);
        for _ in 0..failures {
            cluster.propose(1, "lost");
        }
        cluster.campaign(2);
        for _ in 0..successes {
            cluster.propose(2, "kept");
        }
        // Only heartbeats get through.
        cluster.recover();
        cluster.ignore(|body| matches!(body, Body::Append { .. } | Body::Commit { .. }));
        cluster.heartbeat(2);
        assert_eq!(cluster.committed(1), 1, "{failures} failures, {successes} successes");
        cluster.recover();
        cluster.heartbeat(2);
        assert_eq!(cluster.committed(1), cluster.committed(2));
        assert!(cluster.member(1).applied.iter().all(|command| command == "kept"));
    }
}

#[test]
fn next_grows_with_what_was_sent() {
    let mut leader = leader_of(3);
    let before = leader.node.status().progress[1].next;
    propose(&mut leader, b"somedata");
    assert_eq!(leader.node.status().progress[1].next, before.next());
}

/// An acknowledgement of an earlier term says nothing of this term's entries.
#[test]
fn an_old_acknowledgement_does_not_count() {
    let mut leader = member_with(1, &VOTERS, &[1, 1], hard_state(1, None, 0));
    leader.lead();
    leader.hear(2, 1, Body::AppendAccepted { index: Index(3) });
    assert_eq!(leader.node.committed(), Index(0));
    leader.hear(2, 2, Body::AppendAccepted { index: Index(3) });
    assert_eq!(leader.node.committed(), Index(3));
}

/// A refusal from before the follower caught up comes late, to a leader that probes again.
#[test]
fn what_matches_is_not_sent_again() {
    let mut leader = Member::of(1, &[1, 2]);
    leader.lead();
    leader.hear(2, 1, Body::AppendAccepted { index: Index(1) });
    leader.node.report_unreachable(NodeId(2));
    let (rejected, hint) = (Index(1), EntryId::default());
    leader.hear(2, 1, Body::AppendRejected { rejected, hint, damaged: false });
    let progress = &leader.node.status().progress[1];
    assert_eq!((progress.matched, progress.next), (Index(1), Index(2)));
}

/// The message with which a follower would learn that its last entry is committed is lost. It has
/// all entries, so nothing but a heartbeat will tell it.
#[test]
fn a_lost_commit_index_is_told_again() {
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    cluster.ignore(|body| match body {
        Body::Append { entries, .. } => entries.is_empty(),
        body => matches!(body, Body::Commit { .. }),
    });
    cluster.propose(1, "x");
    assert_eq!((cluster.committed(1), cluster.committed(2)), (2, 1));
    cluster.recover();
    cluster.heartbeat(1);
    assert_eq!((cluster.committed(2), cluster.committed(3)), (2, 2));
}

/// Entry 1 of term 1 is being written when a new leader replaces it. The report that it is durable
/// says nothing of the replacement.
#[test]
fn the_report_of_an_overtaken_write_says_nothing() {
    let mut member = Member::of(2, &[1, 2, 3]);
    let append = |term, commit| {
        let payload = Payload::Normal(Bytes::from(format!("of term {term}")));
        let entries = Entries::new(vec![Entry { term: Term(term), index: Index(1), payload }]);
        Body::Append { prev: EntryId::default(), commit: Index(commit), entries }
    };
    let message =
        |from, term, body| Message { from: NodeId(from), to: NodeId(2), term: Term(term), body };
    member.node.step(message(1, 1, append(1, 0))).unwrap();
    let first = member.node.ready();
    member.write(&first);
    member.node.step(message(3, 2, append(2, 1))).unwrap();
    let second = member.node.ready();
    assert_eq!(second.committed().count(), 0, "the replacement is not durable");
    member.node.persisted(first.number);
    assert_eq!(
        member.node.ready().committed().count(),
        0,
        "the report is about the replaced entry"
    );
    member.write(&second);
    member.node.persisted(second.number);
    let applied = member.node.ready().committed().map(Entry::id).collect::<Vec<_>>();
    assert_eq!(applied, [EntryId::new(2, 1)]);
}

/// With one follower's acknowledgement, the leader's own disk completes the majority.
#[test]
fn a_leader_counts_its_entry_once_it_is_durable() {
    let mut leader = leader_of(3);
    leader.node.propose(Bytes::from_static(b"x")).unwrap();
    let unwritten = leader.node.ready();
    let body = Body::AppendAccepted { index: Index(2) };
    leader.node.step(Message { from: NodeId(2), to: NodeId(1), term: Term(1), body }).unwrap();
    assert_eq!(leader.node.committed(), Index(1), "only one disk has entry 2");
    leader.finish(&unwritten);
    assert_eq!(leader.node.committed(), Index(2));
}

#[test]
fn a_proposal_succeeds_only_by_the_entry_of_its_term() {
    let proposed = leader_of(3).node.propose(Bytes::from_static(b"x")).unwrap();
    assert_eq!(proposed.outcome(EntryId::new(1, 1)), None, "an earlier entry decides nothing");
    assert_eq!(proposed.outcome(EntryId::new(1, 2)), Some(true));
    assert_eq!(proposed.outcome(EntryId::new(2, 2)), Some(false), "another leader wrote that one");
}

/// A follower returns the leader's id, or forwards if configured to (section 8).
#[test]
fn a_follower_names_the_leader() {
    let mut cluster = Cluster::configured(3, |config| config.forward_proposals = false);
    let propose = |cluster: &mut Cluster| cluster.member(2).node.propose(Bytes::from_static(b"x"));
    assert_eq!(propose(&mut cluster), Err(ProposeError::NoLeader));
    cluster.campaign(1);
    let leader = NodeId(1);
    assert_eq!(propose(&mut cluster), Err(ProposeError::NotLeader { leader }));

    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    assert_eq!(propose(&mut cluster), Ok(Proposed::Forwarded { leader }));
    cluster.settle();
    assert_eq!(cluster.member(1).applied, ["x"]);
}

/// A seed replays a run only if nothing else decides it, such as the order of a `HashMap`.
#[test]
fn the_same_inputs_give_the_same_messages() {
    let run = || propose(&mut leader_of(5), b"x");
    let first = run();
    (0..20).for_each(|_| assert_eq!(run(), first));
}

#[test]
fn follower_hints_where_the_logs_may_match() {
    let cases =
        [((4, 5), (3, 4)), ((3, 5), (3, 4)), ((2, 5), (2, 2)), ((1, 3), (0, 0)), ((6, 9), (5, 5))];
    for (prev, hint) in cases {
        let mut follower = member_with(1, &VOTERS, &[2, 2, 3, 3, 5], hard_state(6, None, 0));
        let sent = bodies(follower.hear(2, 6, append(prev, 0, &[])));
        let expected = [rejection(prev.1, hint, false)];
        assert_eq!(sent, expected, "the hint is the last entry that can match prev {prev:?}");
    }
}

#[test]
fn follower_skips_what_it_has_and_appends_the_rest() {
    let mut follower = member_with(1, &VOTERS, &[1, 1, 1, 1, 1], hard_state(2, None, 0));
    let sent = follower.hear(2, 2, append((1, 2), 0, &[(1, 3), (1, 4), (2, 5), (2, 6), (2, 7)]));
    assert_eq!(accepted(&sent), [7]);
    assert_eq!(follower.log(), log_of(&[1, 1, 1, 1, 2, 2, 2]), "the conflict is at index 5");
}

#[test]
fn follower_answers_a_late_append_with_its_commit_index() {
    let mut follower = member_with(1, &VOTERS, &[1, 1, 1, 1], hard_state(2, None, 3));
    let sent = follower.hear(2, 2, append((1, 1), 1, &[(1, 2)]));
    assert_eq!(bodies(sent), [Body::AppendAccepted { index: Index(3) }]);
    let result = follower.step(2, 2, append((1, 1), 1, &[(2, 2)]));
    let violation = Err(StepError::Violation { theirs: EntryId::new(2, 2) });
    assert_eq!(result, violation, "`check_committed`: a committed entry is never replaced");
}

#[test]
fn follower_coalesces_acknowledgements_of_one_term() {
    for (send, expected) in
        [(SendPolicy::Coalesce, &[2, 3][..]), (SendPolicy::Immediate, &[1, 2, 1, 3])]
    {
        let mut follower = Member::configured(|config| config.send = send);
        follower.step(2, 1, append((0, 0), 0, &[(1, 1)])).unwrap();
        follower.step(2, 1, append((1, 1), 0, &[(1, 2)])).unwrap();
        follower.step(2, 1, append((0, 0), 0, &[(1, 1)])).unwrap();
        follower.step(3, 2, append((1, 2), 0, &[(2, 3)])).unwrap();
        assert_eq!(accepted(&follower.work()), expected, "the acknowledgements with {send:?}");
    }
}

#[test]
fn follower_forgets_the_entries_that_it_replaces() {
    let mut follower = Member::of(1, &VOTERS);
    follower.hear(2, 1, append((0, 0), 0, &[(1, 1)]));
    follower.hear(2, 1, append((1, 1), 0, &[(1, 2)]));
    let read = |member: &mut Member| member.node.entries(Index(1), u64::MAX).unwrap().to_vec();
    assert_eq!(read(&mut follower), log_of(&[1, 1]));
    follower.step(3, 2, append((1, 1), 2, &[(2, 2)])).unwrap();
    assert_eq!(read(&mut follower), log_of(&[1, 2]), "`gathered` must not keep the old entry 2");
    let ready = follower.node.ready();
    let last = ready.last_committed();
    assert!(last < Some(Index(2)), "the new entry 2 is not durable yet: `stable` must fall");
}

#[test]
fn follower_acknowledges_nothing_past_a_damaged_entry() {
    let mut follower = damaged_at(2);
    let sent = bodies(follower.hear(2, 1, append((1, 4), 0, &[])));
    assert_eq!(sent, [rejection(4, (1, 1), true)], "it must ask for the entries after 1");
    let sent = follower.hear(2, 1, append((1, 1), 4, &[(1, 2), (1, 3), (1, 4)]));
    assert_eq!(accepted(&sent), [4], "the leader's copy repairs the entry");
    assert_eq!(follower.applied, commands(&log_of(&[1, 1, 1, 1])));

    let mut storage = storage_of(&VOTERS, &[1, 2, 3], hard_state(3, None, 3));
    storage.damage(Index(3));
    let sent = Member::new(stage_config(1), storage).hear(2, 3, append((1, 1), 3, &[]));
    assert_eq!(accepted(&sent), [2], "a late append is also capped by `acknowledgeable`");
}

#[test]
fn follower_forgets_the_damage_in_entries_that_it_replaces() {
    // The damaged index, whether a repair of it is pending, and the first replaced index.
    for (damaged, is_repaired, from) in
        [(2, false, 2), (3, false, 2), (2, true, 2), (3, true, 2), (2, true, 4)]
    {
        let case = format!("damage at {damaged}, repaired: {is_repaired}, replaced from {from}");
        let mut follower = damaged_at(damaged);
        if is_repaired {
            follower.step(2, 1, append((1, 1), 0, &[(1, 2), (1, 3), (1, 4)])).unwrap();
        }
        let entries: Vec<(u64, u64)> = (from..=4).map(|index| (2, index)).collect();
        follower.step(3, 2, append((1, from - 1), 4, &entries)).unwrap();
        let ready = follower.node.ready();
        let repairs = usize::from(damaged < from);
        assert_eq!(ready.repaired.len(), repairs, "{case}: only kept entries are repaired");
        assert_eq!(ready.storage_error, None, "{case}: a repair is read only once it is stored");
        assert_eq!(accepted(&follower.finish(&ready)).last(), Some(&4), "{case}");
        follower.work();
        assert_eq!(follower.applied.len(), 4, "{case}: nothing may hold up the new entries");
    }
}

#[test]
fn progress_pipelines_until_its_window_is_full() {
    let mut progress = progress_in(ProgressState::Replicate);
    for (count, next, messages, paused) in [(0, 8, 0, false), (3, 11, 1, false), (1, 12, 2, true)] {
        progress.sent_entries(count, 10, (2, 100));
        let found = (progress.next.0, progress.inflights.count(), progress.paused);
        assert_eq!(
            found,
            (next, messages, paused),
            "next, in flight, paused after {count} entries"
        );
    }
    let mut progress = progress_in(ProgressState::Probe);
    for (count, paused) in [(0, false), (2, true), (0, true)] {
        progress.sent_entries(count, 10, (2, 100));
        assert_eq!((progress.next.0, progress.paused), (8, paused), "a probe with {count} entries");
    }
}

#[test]
fn progress_advances_only_on_news() {
    let cases = [(2, false, 3, 8), (3, false, 3, 8), (5, true, 5, 8), (9, true, 9, 10)];
    for (index, is_news, matched, next) in cases {
        let mut progress = Progress { paused: true, ..progress_in(ProgressState::Probe) };
        assert_eq!(progress.maybe_update(Index(index)), is_news, "{index} acknowledged after 3");
        let found = (progress.matched.0, progress.next.0, progress.paused);
        assert_eq!(found, (matched, next, !is_news), "matched, next, paused after {index}");
    }
}

#[test]
fn the_committed_index_is_the_highest_that_a_majority_has() {
    let reached = [Some(5), Some(9), Some(1), None, Some(7), Some(8), Some(3), Some(6), Some(9)];
    let expected = [u64::MAX, 5, 5, 5, 1, 5, 5, 5, 5, 6];
    for (count, expected) in expected.into_iter().enumerate() {
        let voters: Majority = (1..=count as u64).map(NodeId).collect();
        let index = voters.committed_index(|id| reached[id.0 as usize - 1].map(Index));
        assert_eq!(index, Index(expected), "the voters have reached {:?}", &reached[..count]);
    }
}

#[test]
fn a_leader_probes_with_one_append_at_a_time() {
    let mut leader = Member::of(1, &VOTERS);
    let (elected, proposed) = (leader.lead(), propose(&mut leader, b"x"));
    assert_eq!(sent_to(2, &elected), ["after 0: 1 entries, commit 0"], "the no-op");
    assert_eq!(sent_to(2, &proposed), NOTHING, "the probe has no answer yet");
    let sent = acknowledge(&mut leader, 2, 1);
    assert_eq!(sent_to(2, &sent), ["after 1: 1 entries, commit 1"], "the answer ends the probe");
    assert_eq!(sent_to(3, &sent), NOTHING, "member 3 is still being probed");
    assert!(leader.node.progress()[1].recent_active, "an acknowledgement is a sign of life");
}

#[test]
fn a_probe_ends_when_the_member_confirms_what_it_matched() {
    let mut leader = leader_of(3);
    leader.node.report_unreachable(NodeId(2));
    acknowledge(&mut leader, 2, 0);
    assert_eq!(leader.node.progress()[1].state, ProgressState::Probe, "0 is a stale answer");
    acknowledge(&mut leader, 2, 1);
    assert_eq!(leader.node.progress()[1].state, ProgressState::Replicate, "1 is its `matched`");
    let beyond = leader.step(2, 1, Body::AppendAccepted { index: Index(2) });
    assert!(matches!(beyond, Err(StepError::Malformed(_))), "the log ends at 1, got {beyond:?}");
}

#[test]
fn a_leader_sends_no_more_than_its_window_holds() {
    let windows: [fn(&mut Config); 2] =
        [|config| config.inflight_messages_max = 2, |config| config.inflight_bytes_max = 100];
    for window in windows {
        let mut leader = leader_with(|config| {
            config.message_bytes_max = 100;
            window(config);
        });
        leader.node.propose_batch(vec![Bytes::from(vec![0; 60]); 3]).unwrap();
        let expected = ["after 1: 1 entries, commit 1", "after 2: 1 entries, commit 1"];
        assert_eq!(sent_to(2, &leader.work()), expected, "one entry a message, and two messages");
        let sent = acknowledge(&mut leader, 2, 2);
        assert_eq!(sent_to(2, &sent), ["after 3: 1 entries, commit 2"], "an answer frees a slot");
    }
}

#[test]
fn a_leader_announces_each_commit_index_once() {
    let mut leader = leader_of(3);
    propose(&mut leader, b"x");
    leader.step(2, 1, Body::AppendAccepted { index: Index(2) }).unwrap();
    let ready = leader.node.ready();
    assert_eq!(ready.promises, [], "a leader sends no commit index to itself");
    let sent = leader.finish(&ready);
    assert_eq!(sent_to(2, &sent), ["commit 2"], "member 2 has the entry");
    assert_eq!(sent_to(3, &sent), NOTHING, "member 3 is not known to have it");
    let sent = acknowledge(&mut leader, 3, 2);
    assert_eq!(sent_to(3, &sent), ["commit 2"], "now it is");
    assert_eq!(sent_to(2, &sent), NOTHING, "member 2 was told already");
}

#[test]
fn with_immediate_sending_nothing_waits_for_the_next_ready() {
    let mut leader = leader_with(|config| config.send = SendPolicy::Immediate);
    leader.node.propose(Bytes::from_static(b"a")).unwrap();
    let expected = ["after 1: 1 entries, commit 1", "after 2: 1 entries, commit 1"];
    assert_eq!(sent_to(2, &propose(&mut leader, b"b")), expected, "one append a proposal");
    let sent = acknowledge(&mut leader, 2, 3);
    assert_eq!(sent_to(3, &sent), ["after 3: 0 entries, commit 3"], "a commit goes to everybody");
    assert_eq!(acknowledge(&mut leader, 3, 3), [], "member 3 knows the commit index already");
}

#[test]
fn with_immediate_sending_a_late_member_gets_what_it_missed() {
    let cases: [(usize, &[&str]); 2] = [
        (0, &["after 1: 0 entries, commit 1"]),
        (2, &["after 1: 1 entries, commit 1", "after 2: 1 entries, commit 1"]),
    ];
    for (proposals, expected) in cases {
        let mut leader =
            Member::configured(|it| (it.send, it.message_bytes_max) = (SendPolicy::Immediate, 1));
        leader.lead();
        acknowledge(&mut leader, 2, 1);
        (0..proposals).for_each(|_| drop(propose(&mut leader, b"x")));
        let sent = acknowledge(&mut leader, 3, 1);
        assert_eq!(sent_to(3, &sent), expected, "member 3 was paused for {proposals} proposals");
    }
}

#[test]
fn a_batch_of_proposals_is_appended_whole_or_not_at_all() {
    let mut leader = leader_of(3);
    for count in [0, BATCH_ENTRIES_MAX + 1] {
        let result = leader.node.propose_batch(vec![Bytes::new(); count]);
        assert_eq!(result, Err(ProposeError::BatchSize { max: BATCH_ENTRIES_MAX }), "{count}");
        assert_eq!(leader.node.last().index, Index(1), "a refused batch must be retracted");
    }
    let last = EntryId::new(1, 1 + BATCH_ENTRIES_MAX as u64);
    let result = leader.node.propose_batch(vec![Bytes::new(); BATCH_ENTRIES_MAX]);
    assert_eq!(result, Ok(Proposed::Appended { last }), "the largest batch that is allowed");
}

#[test]
fn a_proposal_over_the_quota_waits_until_others_are_applied() {
    let mut leader = leader_with(|config| config.uncommitted_bytes_max = 10);
    let four = || Bytes::from_static(b"four");
    leader.node.propose_batch([four(), four()]).unwrap();
    let exceeded = Err(ProposeError::QuotaExceeded { uncommitted_bytes: 8, max_bytes: 10 });
    assert_eq!(leader.node.propose(four()), exceeded);
    assert_eq!(leader.node.last().index, Index(3), "a refused proposal must be retracted");
    leader.work();
    acknowledge(&mut leader, 2, 3);
    assert_eq!(leader.node.propose(four()), Ok(Proposed::Appended { last: EntryId::new(1, 4) }));
}

#[test]
fn progress_goes_back_only_on_a_fresh_rejection() {
    use ProgressState::{Probe, Replicate};
    // The state, the rejected index and the hint; then the new `next`, or `None` if it is stale.
    let cases = [
        (Replicate, 3, 0, None),
        (Replicate, 6, 5, Some(4)),
        (Probe, 6, 4, None),
        (Probe, 7, 4, Some(5)),
        (Probe, 7, 9, Some(7)),
        (Probe, 7, 0, Some(4)),
    ];
    for (state, rejected, hint, next) in cases {
        let case = format!("{state:?} with 3 matched and 8 next: {rejected} rejected, hint {hint}");
        let mut progress = Progress { paused: state == Probe, ..progress_in(state) };
        assert_eq!(progress.maybe_decrease(Index(rejected), Index(hint)), next.is_some(), "{case}");
        assert_eq!(progress.next, Index(next.unwrap_or(8)), "{case}: `next`");
        assert_eq!(
            progress.sent_commit,
            progress.next.prev(),
            "{case}: `sent_commit` below `next`"
        );
        assert_eq!(progress.paused, state == Probe && next.is_none(), "{case}: `paused`");
    }
    let mut progress = Progress { next: Index(4), ..progress_in(Probe) };
    assert!(!progress.maybe_decrease(Index(3), Index(0)), "the same probe would repeat for ever");
}

#[test]
fn a_rejection_skips_whole_terms() {
    // A hint of term 0 says nothing about the term there.
    for (hint, prev) in [((2, 5), 2), ((3, 5), 4), ((0, 5), 5)] {
        let mut leader = member_with(1, &VOTERS, &[1, 1, 3, 3, 5, 5], hard_state(5, None, 0));
        leader.lead();
        let sent = leader.hear(2, 6, rejection(6, hint, false));
        let expected = [format!("after {prev}: {} entries, commit 0", 7 - prev)];
        assert_eq!(sent_to(2, &sent), expected, "the next probe after the hint {hint:?}");
        assert!(leader.node.progress()[1].recent_active, "a rejection is a sign of life");
        assert_eq!(leader.hear(2, 6, rejection(6, hint, false)), [], "a duplicate is stale");
    }
}

#[test]
fn a_rejection_ends_pipelining() {
    let mut leader = leader_of(3);
    propose(&mut leader, b"lost");
    propose(&mut leader, b"rejected");
    let sent = leader.hear(2, 1, rejection(2, (1, 1), false));
    assert_eq!(sent_to(2, &sent), ["after 1: 2 entries, commit 1"]);
    assert_eq!(leader.node.progress()[1].state, ProgressState::Probe);
}

#[test]
fn a_damage_report_makes_the_leader_resend_what_had_matched() {
    let mut leader = leader_of(3);
    propose(&mut leader, b"x");
    acknowledge(&mut leader, 2, 2);
    let sent = leader.hear(2, 1, rejection(2, (1, 1), true));
    assert_eq!(sent_to(2, &sent), ["after 1: 1 entries, commit 2"], "entry 2 is damaged there");
    assert_eq!(leader.hear(2, 1, rejection(2, (1, 1), true)), [], "the report is known");
}

#[test]
fn a_heartbeat_response_restarts_only_what_is_stuck() {
    let mut leader = leader_with(|config| config.inflight_messages_max = 1);
    let respond =
        |leader: &mut Member| sent_to(2, &leader.hear(2, 1, Body::HeartbeatResponse { round: 0 }));
    assert_eq!(respond(&mut leader), NOTHING, "member 2 has everything");
    leader.node.report_unreachable(NodeId(2));
    assert_eq!(respond(&mut leader), ["after 1: 0 entries, commit 1"], "a probe may be empty");
    acknowledge(&mut leader, 2, 1);
    propose(&mut leader, b"fills the window");
    propose(&mut leader, b"waits");
    assert_eq!(
        respond(&mut leader),
        ["after 2: 0 entries, commit 1"],
        "a full window takes no entries"
    );
}

#[test]
fn a_read_waits_for_the_noop_and_a_round_of_heartbeats() {
    let mut leader = Member::of(1, &VOTERS);
    leader.lead();
    leader.node.read_index(7).unwrap();
    let sent = acknowledge(&mut leader, 2, 1);
    let is_round = |message: &Message| matches!(message.body, Body::Heartbeat { round: 1, .. });
    assert!(sent.iter().any(is_round), "`open_reads` must start a round, but got {sent:?}");
    assert_eq!(leader.reads, [], "no majority has confirmed the leader yet");
    leader.hear(2, 1, Body::HeartbeatResponse { round: 1 });
    assert_eq!(leader.reads, [ReadOutcome { token: 7, result: Ok(Index(1)) }], "`confirm_reads`");
}
