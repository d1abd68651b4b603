//! Election safety: at most one leader can be elected in a term (5.2).

use std::collections::BTreeMap;

use tinykv_raft::{Body, EntryId, Index, Message, NodeId, Term};

use super::chaos;
use crate::cluster::{Member, log_of};

#[test]
fn no_term_has_two_leaders() {
    chaos::search(BTreeMap::<Term, NodeId>::new, |leaders, group| {
        for member in group.members.iter().filter(|member| member.node.is_leader()) {
            let (term, id) = (member.node.term(), member.node.id());
            assert_eq!(*leaders.entry(term).or_insert(id), id, "leaders of {term}");
        }
    });
}

/// A voter compares the log's end. If a crash took that back, the vote could make a leader that lacks
/// what is committed.
#[test]
fn votes_are_asked_for_with_a_durable_log() {
    for is_written in [false, true] {
        let mut member = Member::of(1, &[1, 2, 3]);
        let entries = log_of(&[1]).into();
        let (prev, commit) = (EntryId::default(), Index(0));
        let body = Body::Append { prev, commit, entries };
        member.node.step(Message { from: NodeId(2), to: NodeId(1), term: Term(1), body }).unwrap();
        if is_written {
            member.work();
        }
        member.node.campaign().unwrap();
        let ready = member.node.ready();
        let is_request = |message: &Message| matches!(message.body, Body::RequestVote { .. });
        assert_eq!(ready.messages.iter().any(is_request), is_written);
        assert_eq!(ready.messages_after_persist(NodeId(1)).any(is_request), !is_written);
    }
}

/// Three of five campaign in the same term. However the others hear of it, at most one wins.
#[test]
fn three_candidates_in_every_order() {
    let orders = [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]];
    let mut wins = 0;
    for first in orders {
        for second in orders {
            let voters = [1, 2, 3, 4, 5];
            let mut members: Vec<Member> = voters.map(|id| Member::of(id, &voters)).into();
            let asked: Vec<Vec<Message>> = (0..3).map(|place| members[place].campaign()).collect();
            for (voter, order) in [(3, first), (4, second)] {
                let mut answers = Vec::new();
                for candidate in order {
                    let to = NodeId(voter as u64 + 1);
                    let ask = asked[candidate].iter().find(|message| message.to == to);
                    members[voter].node.step(ask.expect("it asks all").clone()).unwrap();
                    answers.extend(members[voter].work());
                }
                for answer in answers {
                    members[answer.to.0 as usize - 1].node.step(answer).unwrap();
                }
            }
            members.iter_mut().for_each(|member| drop(member.work()));
            let leaders = members.iter().filter(|member| member.node.is_leader()).count();
            assert!(leaders <= 1, "{first:?} {second:?}");
            wins += leaders;
        }
    }
    // The first candidate to reach both voters has three votes.
    assert_eq!(wins, 12);
}
