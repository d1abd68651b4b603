//! The longest log is on a voter that cannot campaign.

use tinykv_raft::confchange::{Change, Step};
use tinykv_raft::{Body, Entries, EntryId, Index, Message, NodeId, Payload, Term};

use crate::cluster::{Member, hard_state, log_of, stage_config, storage_of};

const VOTERS: [u64; 3] = [1, 2, 3];

/// Member 2, whose first entry is a committed change that its state machine never applies.
fn stuck(term: u64, terms: &[u64], message_bytes_max: u64) -> Member {
    let mut log = log_of(terms);
    log[0].payload = Payload::Change(Change::simple(Step::Remove(NodeId(3))).into());
    let mut storage = storage_of(&VOTERS, &[], hard_state(term, None, 1));
    storage.append(&Entries::new(log));
    let mut config = stage_config(2);
    config.message_bytes_max = message_bytes_max;
    Member::new(config, storage)
}

/// Returns what a member sends when it writes its log and applies nothing.
fn work_stuck(member: &mut Member) -> Vec<Message> {
    let mut sent = Vec::new();
    while member.node.has_ready() {
        let ready = member.node.ready();
        member.write(&ready);
        sent.extend(ready.messages.iter().cloned());
        sent.extend(ready.messages_after_persist(NodeId(2)).cloned());
        member.node.persisted(ready.number);
    }
    sent
}

/// Lets member 1 campaign against `other` alone, and returns its log once it leads.
fn log_of_winner(term: u64, terms: &[u64], pre_vote: bool, mut other: Member) -> Vec<u64> {
    let mut config = stage_config(1);
    config.pre_vote = pre_vote;
    let mut member = Member::new(config, storage_of(&VOTERS, terms, hard_state(term, None, 0)));
    for _ in 0..500 {
        let mut sent = member.ticks(1);
        while !sent.is_empty() {
            if member.node.is_leader() {
                return member.terms();
            }
            for message in sent.drain(..).filter(|it| it.to == NodeId(2)) {
                other.node.step(message).expect("a valid message");
            }
            for answer in work_stuck(&mut other) {
                member.node.step(answer).expect("a valid answer");
            }
            sent = member.work();
        }
    }
    panic!("nobody leads; the log is {:?}", member.terms());
}

/// A leader sent entries before its own were durable, and crashed. The other voter waits for a snapshot.
#[test]
fn a_voter_that_cannot_campaign_passes_its_log_on() {
    for bytes in [1, 1 << 20] {
        let log = log_of_winner(2, &[1, 1], true, stuck(2, &[1, 1, 2, 2, 2], bytes));
        assert_eq!(log[..5], [1, 1, 2, 2, 2]);
    }
}

/// It has not applied the change that makes it a voter, so no timeout makes it forget its leader.
#[test]
fn a_node_that_takes_itself_for_no_voter_passes_its_log_on_once_its_leader_is_silent() {
    let mut log = log_of(&[1, 1, 2, 2]);
    log[0].payload = Payload::Change(Change::simple(Step::AddVoter(NodeId(2))).into());
    let mut storage = storage_of(&[1], &[], hard_state(2, None, 1));
    storage.append(&Entries::new(log));
    let mut member = Member::new(stage_config(2), storage);
    member.step(1, 2, Body::Heartbeat { commit: Index(1), round: 0 }).expect("a valid message");
    let mut relays_after = |ticks| {
        (0..ticks).for_each(|_| member.node.tick());
        member
            .step(1, 3, Body::RequestPreVote { last: EntryId::new(1, 2) })
            .expect("a valid request");
        work_stuck(&mut member).iter().any(|it| matches!(it.body, Body::EntriesResponse { .. }))
    };
    assert_eq!([relays_after(0), relays_after(100)], [false, true]);
}

#[test]
fn a_relayed_log_replaces_one_that_diverges() {
    // The voter's first guess at the last shared entry is wrong in the second case.
    for own in [&[1, 1, 1, 1][..], &[1, 3, 3, 3, 3, 3]] {
        for term in [4, 9] {
            let log = log_of_winner(term, own, true, stuck(term, &[1, 2, 2, 4], 1 << 20));
            assert_eq!(log[..4], [1, 2, 2, 4], "from {own:?} in term {term}");
        }
    }
}

#[test]
fn a_relay_in_small_messages_begins_where_the_logs_diverge() {
    let log = log_of_winner(9, &[1, 1, 1, 2, 2, 5], true, stuck(9, &[1, 1, 1, 3, 6, 6], 40));
    assert_eq!(log[..6], [1, 1, 1, 3, 6, 6]);
}

#[test]
fn a_duplicate_of_relayed_entries_asks_for_nothing() {
    let storage = storage_of(&VOTERS, &[1], hard_state(5, None, 1));
    let mut member = Member::new(stage_config(1), storage);
    let mut requests = || {
        let entries = Entries::new(log_of(&[1, 2])[1..].to_vec());
        let body = Body::EntriesResponse { prev_term: Term(1), commit: Index(1), entries };
        let sent = member.hear(2, 0, body);
        sent.iter().filter(|it| matches!(it.body, Body::RequestEntries { .. })).count()
    };
    assert_eq!([requests(), requests()], [1, 0]);
}

/// Without pre-vote the candidate is in the middle of an election when the entries arrive.
#[test]
fn a_log_is_relayed_without_pre_vote() {
    let log = log_of_winner(2, &[1, 1], false, stuck(2, &[1, 1, 2], 1 << 20));
    assert_eq!(log[..3], [1, 1, 2]);
}

/// Returns the last entry and the term of a member in term 5 after it is sent all but the first entry of a log.
fn after_relay(own: &[u64], relayed: &[u64]) -> (EntryId, Term) {
    let storage = storage_of(&VOTERS, own, hard_state(5, None, 1));
    let mut member = Member::new(stage_config(1), storage);
    let entries = Entries::new(log_of(relayed)[1..].to_vec());
    let prev_term = Term(relayed[0]);
    member.hear(2, 0, Body::EntriesResponse { prev_term, commit: Index(1), entries });
    (member.node.last(), member.node.term())
}

/// The entry of term 3 may be committed.
#[test]
fn a_relayed_log_that_is_less_up_to_date_is_ignored() {
    assert_eq!(after_relay(&[1, 3], &[1, 2, 2, 2]), (EntryId::new(3, 2), Term(5)));
    assert_eq!(after_relay(&[1, 3], &[1, 3, 6]), (EntryId::new(3, 2), Term(5)), "a future term");
}

/// The leader of term 5 may have an acknowledgement of entry 2, and would have the new one committed by a heartbeat.
#[test]
fn entries_are_not_replaced_behind_the_back_of_a_leader() {
    assert_eq!(after_relay(&[1, 2], &[1, 3]), (EntryId::new(3, 2), Term(6)));
    assert_eq!(after_relay(&[1, 2], &[1, 5]), (EntryId::new(5, 2), Term(5)), "they are its own");
    assert_eq!(after_relay(&[1, 2], &[1, 2, 3]), (EntryId::new(3, 3), Term(5)), "none is replaced");
}
