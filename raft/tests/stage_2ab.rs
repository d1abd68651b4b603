//! Stage 2ab: log replication and commitment (sections 5.3, 5.4).
//!
//! Pre-vote, check-quorum and leases are off, as the stage wants it.
#![expect(clippy::unwrap_used, reason = "a test wants to fail at the place of the surprise")]

use bytes::Bytes;
use raft_testkit::cluster::{
    Cluster, Member, commands, hard_state, log_of, stage_config, storage_of,
};
use tinykv_raft::RoleKind::{Candidate, Follower, Leader};
use tinykv_raft::{
    Body, Entries, Entry, EntryId, HardState, Index, Message, NodeId, Payload, ProposeError,
    Proposed, Ready, Term, Vote,
};

const VOTERS: [u64; 3] = [1, 2, 3];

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

/// A leader of three whose no-op is committed.
fn leader_of(size: u64) -> Member {
    let voters: Vec<u64> = (1..=size).collect();
    let mut member = Member::of(1, &voters);
    member.lead();
    for id in 2..=size {
        member.hear(id, 1, Body::AppendAccepted { index: Index(1) });
    }
    assert_eq!(member.node.committed(), Index(1));
    member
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
        let Body::Append { prev, commit, entries } = &message.body else { panic!("{message:?}") };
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
            other => panic!("{other:?}"),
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
        assert_eq!(reached, committed, "{size} nodes, accepted by {acceptors:?}");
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
        assert_eq!(sent.len(), 1, "{sent:?}");
        assert_eq!(sent[0].term, Term(3));
        assert_eq!(is_rejected(&sent), rejected, "prev {prev:?}");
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
        assert_eq!(new, written, "prev {prev:?}");
        follower.finish(&ready);
        assert_eq!(follower.terms(), log, "prev {prev:?}");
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
        assert_eq!(leader.node.committed(), Index(committed), "acknowledged {index}");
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
    assert_eq!(member.node.ready().committed().count(), 0, "still not");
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
