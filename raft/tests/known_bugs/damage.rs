//! Entries that the disk knows to be damaged.

use bytes::Bytes;
use tinykv_raft::{
    Body, CampaignError, Entries, Entry, EntryId, Index, Message, NodeId, Payload, RoleKind,
    StepError, Storage, Term,
};

use crate::cluster::{self, Cluster, Member, hard_state, log_of, stage_config, storage_of};

/// A node with a damaged entry keeps the length of its log when it votes, and does not campaign.
#[test]
fn a_damaged_entry_is_neither_forgotten_nor_led_with() {
    let mut storage = storage_of(&[1, 2, 3], &[1, 1, 1], hard_state(1, None, 0));
    storage.damage(Index(2));
    let mut member = Member::new(stage_config(1), storage);
    assert_eq!(member.node.campaign(), Err(CampaignError::Faulty { index: Index(2) }));
    let last = EntryId::new(1, 1);
    let sent = member.hear(2, 2, Body::RequestVote { last, transfer: false });
    assert_eq!(cluster::granted(&sent[0].body), Some(false));
    // Nothing from the damaged entry on is acknowledged.
    let prev = EntryId::new(1, 3);
    let sent =
        member.hear(3, 3, Body::Append { prev, commit: Index(0), entries: Entries::default() });
    assert!(matches!(sent[0].body, Body::AppendRejected { damaged: true, .. }), "{sent:?}");
    assert_eq!(member.node.storage().last_index(), Index(3));
}

/// Applied entries are in the state machine, but a snapshot needs the term of the last one: a leader
/// without it could not catch up any follower. (The simulator found this.)
#[test]
fn the_last_applied_entry_is_fetched_again() {
    let mut storage = storage_of(&[1, 2, 3], &[1, 1, 1], hard_state(1, None, 2));
    storage.damage(Index(2));
    let mut config = stage_config(1);
    config.applied = Index(2);
    let mut member = Member::new(config, storage);
    assert_eq!(member.node.campaign(), Err(CampaignError::Faulty { index: Index(2) }));
    let append = |prev, entries| Body::Append { prev, commit: Index(2), entries };
    let sent = member.hear(2, 1, append(EntryId::new(1, 3), Entries::default()));
    let hint = EntryId::new(1, 1);
    assert_eq!(sent[0].body, Body::AppendRejected { rejected: Index(3), hint, damaged: true });
    let entries = Entries::new(log_of(&[1, 1, 1])[1..].to_vec());
    let sent = member.hear(2, 1, append(hint, entries));
    assert_eq!(sent[0].body, Body::AppendAccepted { index: Index(2) });
    assert_eq!(member.node.entry_term(Index(2)), Some(Term(1)));
    assert_eq!(member.node.campaign(), Ok(()));
    assert!(member.applied.is_empty(), "nothing is applied twice");
}

/// Nothing stands beside a damaged entry that tells its term, but it is committed, so the leader's is a
/// copy. A follower that does not take it asks again for ever, and with a window of messages each
/// answer makes more. (The simulator found this.)
#[test]
fn a_committed_entry_between_terms_is_fetched_again() {
    let mut storage = storage_of(&[1, 2, 3], &[1, 2, 3], hard_state(3, None, 3));
    storage.damage(Index(2));
    let mut member = Member::new(stage_config(1), storage);
    let append = |prev, entries| Body::Append { prev, commit: Index(3), entries };
    let sent = member.hear(2, 3, append(EntryId::new(3, 3), Entries::default()));
    let hint = EntryId::new(1, 1);
    assert_eq!(sent[0].body, Body::AppendRejected { rejected: Index(3), hint, damaged: true });
    // Of what is committed, nothing is acknowledged from the damaged entry on.
    let sent = member.hear(2, 3, append(hint, Entries::default()));
    assert_eq!(sent[0].body, Body::AppendAccepted { index: Index(1) });
    let entries = Entries::new(log_of(&[1, 2, 3])[1..2].to_vec());
    let sent = member.hear(2, 3, append(hint, entries));
    assert_eq!(sent[0].body, Body::AppendAccepted { index: Index(3) });
    assert_eq!(member.node.entry_term(Index(2)), Some(Term(2)));
    assert_eq!(member.applied.len(), 3, "what stood after it was never in doubt");
}

/// A disk may lose the end of a log without a trace: a damaged last write looks like an unfinished one.
/// A follower then lacks what it acknowledged, and no message of this leader mends that. But each
/// answer must not make another question at once. (The simulator of whole stores found this.)
#[test]
fn one_that_lost_what_it_acknowledged_is_not_asked_without_end() {
    let mut leader =
        Member::new(stage_config(1), storage_of(&[1, 2, 3], &[1], hard_state(1, None, 0)));
    leader.lead();
    let last = leader.node.last();
    leader.hear(2, last.term.0, Body::AppendAccepted { index: last.index });
    // It has forgotten all but the first entry, and is asked by a probe.
    leader.node.report_unreachable(NodeId(2));
    let hint = EntryId::new(1, 1);
    let rejected = || Body::AppendRejected { rejected: last.index, hint, damaged: false };
    let sent = leader.hear(2, last.term.0, rejected());
    assert!(sent.iter().all(|message| message.to != NodeId(2)), "{sent:?}");
    // A heartbeat response triggers only one retry.
    let round = Body::HeartbeatResponse { round: 0 };
    let sent = leader.hear(2, last.term.0, round);
    assert_eq!(sent.iter().filter(|message| message.to == NodeId(2)).count(), 1, "{sent:?}");
}

/// Delivers a message from the leader of term 2 to a follower and returns the result.
fn told(member: &mut Member, body: Body) -> Result<(), StepError> {
    let message = Message { from: NodeId(1), to: NodeId(2), term: Term(2), body };
    member.node.step(message)
}

/// A disk came back as it was once. A leader of the time in between counts on what was acknowledged,
/// and would send the same for ever; the follower learns from it that it has forgotten.
#[test]
fn a_follower_learns_that_it_has_forgotten() {
    let storage = storage_of(&[1, 2, 3], &[1, 1], hard_state(2, None, 2));
    let bodies: [fn(u64) -> Body; 2] = [
        |commit| Body::Heartbeat { commit: Index(commit), round: 1 },
        |index| Body::Commit { index: Index(index) },
    ];
    for body in bodies {
        let mut member = Member::new(stage_config(2), storage.clone());
        assert_eq!(told(&mut member, body(2)), Ok(()));
        let forgotten = StepError::Forgotten { acknowledged: Index(3), last: Index(2) };
        assert_eq!(told(&mut member, body(3)), Err(forgotten));
        assert_eq!(member.node.committed(), Index(2));
    }
}

/// Two members whose disks came back as they were once have elected each other, and do not have what
/// was committed. The third one, which has, does not acknowledge what contradicts it.
#[test]
fn an_append_that_contradicts_what_is_committed_is_noticed() {
    let storage = storage_of(&[1, 2, 3], &[1, 1, 1, 1], hard_state(1, None, 4));
    let append = |prev: u64, prev_term: u64, terms: &[u64]| {
        let entry = |(place, term): (usize, &u64)| Entry {
            term: Term(*term),
            index: Index(prev + 1 + place as u64),
            payload: Payload::Normal(Bytes::new()),
        };
        let entries = Entries::new(terms.iter().enumerate().map(entry).collect());
        let prev = EntryId::new(prev_term, prev);
        Body::Append { prev, commit: Index(0), entries }
    };
    let violation = |term, index| Err(StepError::Violation { theirs: EntryId::new(term, index) });
    let hear = |body| told(&mut Member::new(stage_config(2), storage.clone()), body);
    assert_eq!(hear(append(2, 1, &[2])), violation(2, 3));
    assert_eq!(hear(append(3, 2, &[])), violation(2, 3));
    assert_eq!(hear(append(2, 1, &[1, 1, 2])), Ok(()));
    assert_eq!(hear(append(1, 1, &[1, 1])), Ok(()));
}

/// Entries after a damaged one were acknowledged and may be committed. If the leader sends one entry at a
/// time, its entry at the damaged index is held until the next shows whether it is a copy. Truncating there
/// would lose acknowledged entries. (The simulator found this.)
#[test]
fn a_damaged_entry_does_not_cut_off_what_follows() {
    let mut storage = storage_of(&[1, 2, 3], &[1, 1, 2], hard_state(2, None, 1));
    storage.damage(Index(2));
    let mut member = Member::new(stage_config(1), storage);
    let log = log_of(&[1, 1, 2]);
    let append = |prev, place: usize| Body::Append {
        prev,
        commit: Index(1),
        entries: Entries::new(vec![log[place].clone()]),
    };
    let sent = member.hear(2, 2, append(EntryId::new(1, 1), 1));
    let hint = EntryId::new(1, 2);
    assert_eq!(sent[0].body, Body::AppendRejected { rejected: Index(1), hint, damaged: true });
    assert_eq!(member.node.last(), EntryId::new(2, 3));
    let sent = member.hear(2, 2, append(hint, 2));
    assert_eq!(sent[0].body, Body::AppendAccepted { index: Index(3) });
    assert_eq!(member.node.entry_term(Index(2)), Some(Term(1)));
}

/// The leader's next entry is another one than here: then what follows the damage goes.
#[test]
fn what_follows_damage_goes_if_the_leader_has_another_log() {
    let mut storage = storage_of(&[1, 2, 3], &[1, 2, 2, 2], hard_state(2, None, 1));
    storage.damage(Index(2));
    let mut member = Member::new(stage_config(1), storage);
    let log = log_of(&[1, 1, 1, 3]);
    let append = |prev, entries: &[Entry]| Body::Append {
        prev,
        commit: Index(1),
        entries: Entries::new(entries.to_vec()),
    };
    let sent = member.hear(2, 3, append(EntryId::new(1, 1), &log[1..2]));
    let hint = EntryId::new(1, 2);
    assert_eq!(sent[0].body, Body::AppendRejected { rejected: Index(1), hint, damaged: true });
    // Another leader begins anew: what is held came from the last one.
    let sent = member.hear(3, 4, append(hint, &log[2..3]));
    let intact = EntryId::new(1, 1);
    assert_eq!(
        sent[0].body,
        Body::AppendRejected { rejected: Index(2), hint: intact, damaged: true }
    );
    let sent = member.hear(3, 4, append(intact, &log[1..4]));
    assert_eq!(sent[0].body, Body::AppendAccepted { index: Index(4) });
    let terms: Vec<_> = (1..=4).map(|index| member.node.entry_term(Index(index))).collect();
    assert_eq!(terms, [1, 1, 1, 3].map(|term| Some(Term(term))));
}

/// One append brings two damaged entries, and only what follows the second one tells whether that is a
/// copy. Or nothing sound follows at all. What was acknowledged must stay in both cases.
#[test]
fn what_follows_damage_stays_until_the_leader_sends_it() {
    let leaders = log_of(&[1, 2, 3, 4, 5]);
    for damaged in [vec![2, 4], vec![4, 5]] {
        let mut storage = storage_of(&[1, 2, 3], &[1, 2, 3, 4, 5], hard_state(5, None, 1));
        damaged.iter().for_each(|index| storage.damage(Index(*index)));
        let mut member = Member::new(stage_config(1), storage);
        let append = |entries: &[Entry]| {
            let prev = EntryId { term: entries[0].term, index: entries[0].index.prev() };
            let prev = leaders.iter().map(Entry::id).find(|id| id.index == prev.index).unwrap();
            Body::Append { prev, commit: Index(1), entries: Entries::new(entries.to_vec()) }
        };
        let sent = member.hear(2, 5, append(&leaders[1..4]));
        let hint = EntryId::new(4, 4);
        assert_eq!(sent[0].body, Body::AppendRejected { rejected: Index(1), hint, damaged: true });
        assert_eq!(member.node.last().index, Index(5), "{damaged:?}");
        let sent = member.hear(2, 5, append(&leaders[4..]));
        assert_eq!(sent[0].body, Body::AppendAccepted { index: Index(5) });
        assert_eq!(member.log(), leaders);
    }
}

/// Two of three logs are damaged, at different places, and the third one is shorter. Nobody can be
/// elected before they have helped each other. (The simulator of whole stores found this.)
#[test]
fn damaged_logs_are_repaired_without_a_leader() {
    let member = |id, terms: &[u64], damaged: &[u64]| {
        let mut storage = storage_of(&[1, 2, 3], terms, hard_state(1, None, 0));
        damaged.iter().for_each(|index| storage.damage(Index(*index)));
        Member::new(stage_config(id), storage)
    };
    let members = [member(1, &[1, 1], &[]), member(2, &[1; 4], &[2]), member(3, &[1; 4], &[3])];
    let mut cluster = Cluster::from_members(members);
    cluster.ignore(|body| matches!(body, Body::RequestEntries { .. }));
    cluster.all_ticks(200);
    assert!(!cluster.roles().contains(&RoleKind::Leader));
    cluster.recover();
    cluster.all_ticks(200);
    assert!(cluster.roles().contains(&RoleKind::Leader));
    assert!((1..=3).all(|id| cluster.member(id).log()[..4] == log_of(&[1; 4])));
}

/// Returns an answer with all but the first entry of a log.
fn after_the_first(commit: u64, terms: &[u64]) -> Body {
    let entries = Entries::new(log_of(terms)[1..].to_vec());
    Body::EntriesResponse { prev_term: Term(terms[0]), commit: Index(commit), entries }
}

/// A non-leader's log may diverge, so an index alone proves nothing, even if it is committed here.
#[test]
fn without_a_leader_only_copies_are_taken() {
    // The log is 1, 2, 3 with the second entry damaged. Returns its term after an answer.
    let term = |committed, (commit, terms): (u64, &[u64])| {
        let mut storage = storage_of(&[1, 2, 3], &[1, 2, 3], hard_state(3, None, committed));
        storage.damage(Index(2));
        let mut member = Member::new(stage_config(1), storage);
        member.hear(2, 0, after_the_first(commit, terms));
        assert_eq!(member.node.last(), EntryId::new(3, 3));
        member.node.entry_term(Index(2)).map(|term| term.0)
    };
    assert_eq!(term(1, (3, &[1, 2])), None);
    assert_eq!(term(2, (1, &[1, 1])), None);
    assert_eq!(term(2, (2, &[1, 2])), Some(2));
    assert_eq!(term(1, (1, &[1, 2, 2])), None);
    assert_eq!(term(1, (1, &[1, 2, 3])), Some(2), "the next entry tells");
}

/// Of two members, one has lost the end of its log with the terms, and the other one knows it to be
/// committed. Neither can be elected without the other. (The simulator of whole stores found this.)
#[test]
fn what_another_member_knows_to_be_committed_replaces_an_unknown_end() {
    // The log is 1, 1, 1 in term 2 with the end damaged. Returns its last entry after an answer.
    let last = |damaged: &[u64], answer: (u64, &[u64])| {
        let mut storage = storage_of(&[1, 2], &[1, 1, 1], hard_state(2, None, 1));
        damaged.iter().for_each(|index| storage.damage(Index(*index)));
        let mut member = Member::new(stage_config(1), storage);
        let (commit, terms) = answer;
        member.hear(2, 0, after_the_first(commit, terms));
        (member.node.last(), member.node.campaign().is_ok())
    };
    assert_eq!(last(&[2, 3], (3, &[1, 1, 1])), (EntryId::new(1, 3), true));
    assert_eq!(last(&[2, 3], (3, &[1, 1])), (EntryId::new(2, 3), false), "the last one is missing");
    assert_eq!(
        last(&[2, 3], (2, &[1, 1, 1])),
        (EntryId::new(2, 3), false),
        "it may be another one"
    );
}

/// A member in term 3 with the log 1, 1, 1, 1, of which the first entry is committed and the last two are lost.
fn with_an_unknown_end() -> Member {
    let mut storage = storage_of(&[1, 2, 3], &[1; 4], hard_state(3, None, 1));
    [3, 4].into_iter().for_each(|index| storage.damage(Index(index)));
    Member::new(stage_config(1), storage)
}

/// Has another member answer the requests for entries, one entry at a time. Returns whether `member` can campaign then.
fn is_repaired_by(mut member: Member, commit: u64, terms: &[u64]) -> bool {
    let mut config = stage_config(2);
    config.message_bytes_max = 1;
    let mut other = Member::new(config, storage_of(&[1, 2, 3], terms, hard_state(3, None, commit)));
    for _ in 0..100 {
        member.node.tick();
        let mut sent = member.work();
        while let Some(request) = sent.pop() {
            if matches!(request.body, Body::RequestEntries { .. }) {
                for answer in other.hear(1, 0, request.body) {
                    sent.extend(member.hear(2, 0, answer.body));
                }
            }
        }
    }
    member.node.campaign().is_ok()
}

/// Committed entries behind a stale one would make that one look committed, too.
#[test]
fn an_unknown_end_is_not_replaced_from_a_log_that_diverges_before_it() {
    assert!(is_repaired_by(with_an_unknown_end(), 4, &[1, 1, 2, 2]));
    assert!(!is_repaired_by(with_an_unknown_end(), 4, &[1, 2, 2, 2]));
}

/// A leader lost the entries of its own term in a power failure, and only a learner has them. (The simulator of whole
/// stores found this.)
#[test]
fn entries_of_the_last_term_replace_an_unknown_end() {
    assert!(is_repaired_by(with_an_unknown_end(), 1, &[1, 1, 3, 3]));
    assert!(!is_repaired_by(with_an_unknown_end(), 1, &[1, 1, 2, 2]), "they may be overwritten");
    assert!(!is_repaired_by(with_an_unknown_end(), 1, &[1, 2, 3, 3]));
}

/// Any member answers with what it can read, within the limit of messages, and stays as it is.
#[test]
fn any_member_sends_copies() {
    let mut storage = storage_of(&[1, 2, 3], &[1, 1, 1, 1], hard_state(1, None, 1));
    storage.damage(Index(3));
    let mut config = stage_config(1);
    config.message_bytes_max = 1;
    let mut member = Member::new(config, storage);
    member.work();
    let mut answers = |first| member.hear(2, 0, Body::RequestEntries { first: Index(first) });
    assert_eq!(answers(2)[0].body, after_the_first(1, &[1, 1]));
    assert!([0, 3, 5, u64::MAX].into_iter().all(|first| answers(first).is_empty()));
    assert_eq!((member.node.term(), member.node.role()), (Term(1), RoleKind::Follower));
}

/// The entries from index 2 on were never committed, and the leader has none that could replace the damaged one.
#[test]
fn a_snapshot_replaces_a_longer_damaged_log_that_it_contradicts() {
    let mut storage = storage_of(&[1, 2, 3], &[1; 4], hard_state(1, None, 1));
    storage.damage(Index(4));
    let mut member = Member::new(stage_config(1), storage);
    let (last, membership) = (EntryId::new(2, 2), member.node.membership().clone());
    let snapshot = tinykv_raft::Snapshot { last, membership, data: Bytes::new() };
    member.hear(2, 2, Body::Snapshot(Box::new(snapshot)));
    assert_eq!(member.node.last(), last);
}

/// A damaged last entry counts as one of the node's term. The log of the sender has the terms 1, 2 and 2.
#[test]
fn a_guessed_term_commits_nothing() {
    let mut storage = storage_of(&[1, 2, 3], &[1, 1, 1], hard_state(2, None, 1));
    storage.damage(Index(3));
    let mut member = Member::new(stage_config(1), storage);
    let vote = tinykv_raft::Vote { granted: false, committed: EntryId::new(2, 3) };
    member.hear(2, 3, Body::VoteResponse(vote));
    assert_eq!(member.node.committed(), Index(1));
}

/// Of three members one is gone, and one has compacted the entries that the third has lost with their terms. The third
/// takes its present term for theirs, and so its log for the most up-to-date.
#[test]
fn an_unknown_end_before_a_committed_entry_does_not_block_an_election() {
    let leads = |commit: u64| {
        let mut config = stage_config(2);
        config.pre_vote = true;
        let storage = storage_of(&[1, 2, 3], &[1, 1, 2, 2, 2], hard_state(3, None, commit));
        let mut cluster =
            Cluster::from_members([with_an_unknown_end(), Member::new(config, storage)]);
        cluster.ignore(|body| matches!(body, Body::RequestEntries { .. }));
        cluster.isolate(3);
        cluster.all_ticks(200);
        cluster.role(2) == RoleKind::Leader
    };
    assert!(leads(4));
    assert!(!leads(3), "a leader of term 3 may have committed another entry 4");
}
