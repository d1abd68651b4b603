//! Stage 2aa: leader election (sections 5.1, 5.2, 5.4.1).
//!
//! Pre-vote, check-quorum and leases are off, unless a test turns them on.
#![expect(clippy::unwrap_used, reason = "a test wants to fail at the place of the surprise")]

use std::collections::BTreeSet;

use raft_testkit::cluster;
use raft_testkit::cluster::{Cluster, Member, hard_state, stage_config, storage_of};
use rand::SeedableRng;
use rand::rngs::SmallRng;
use tinykv_raft::RoleKind::{Candidate, Follower, Leader, PreCandidate};
use tinykv_raft::quorum::{Majority, VoteResult};
use tinykv_raft::{
    Body, CampaignError, EntryId, HardState, Index, Membership, Message, Node, NodeId, ReadMode,
    RoleKind, StepError, Term, Vote,
};

const VOTERS: [u64; 3] = [1, 2, 3];

fn member_with(id: u64, voters: &[u64], terms: &[u64], state: HardState) -> Member {
    Member::new(stage_config(id), storage_of(voters, terms, state))
}

fn heartbeat() -> Body {
    Body::Heartbeat { commit: Index(0), round: 1 }
}

fn vote(granted: bool) -> Body {
    Body::VoteResponse(Vote { granted, ..Vote::GRANTED })
}

fn pre_vote(granted: bool) -> Body {
    Body::PreVoteResponse(Vote { granted, ..Vote::GRANTED })
}

fn request_vote(transfer: bool) -> Body {
    Body::RequestVote { last: EntryId::default(), transfer }
}

/// Returns whether the only message grants a vote or pre-vote, and its term.
#[track_caller]
fn answer(sent: &[Message]) -> (bool, u64) {
    match sent {
        [message] if let Some(granted) = cluster::granted(&message.body) => {
            (granted, message.term.0)
        }
        _ => panic!("a request for a vote must get exactly one answer, got {sent:?}"),
    }
}

#[track_caller]
fn member_as(role: RoleKind) -> Member {
    let mut member = Member::of(1, &[1, 2, 3]);
    match role {
        Leader => drop(member.lead()),
        Candidate => drop(member.campaign()),
        _ => drop(member.hear(2, 1, heartbeat())),
    }
    assert_eq!(
        (member.node.role(), member.node.term()),
        (role, Term(1)),
        "the role and term that the test starts from"
    );
    member
}

/// A node that sees a later term follows its leader (5.1).
#[track_caller]
fn adopts_later_term(role: RoleKind) {
    let mut member = member_as(role);
    member.hear(2, 2, heartbeat());
    assert_eq!((member.node.role(), member.node.term()), (Follower, Term(2)));
    assert_eq!(member.node.leader(), Some(NodeId(2)));
}

#[test]
fn follower_updates_term_from_message() {
    adopts_later_term(Follower);
}

#[test]
fn candidate_updates_term_from_message() {
    adopts_later_term(Candidate);
}

#[test]
fn leader_updates_term_from_message() {
    adopts_later_term(Leader);
}

#[test]
fn starts_as_follower() {
    let member = Member::of(1, &[1, 2, 3]);
    assert_eq!((member.node.role(), member.node.term()), (Follower, Term(0)));
    assert_eq!(member.node.leader(), None);
}

#[test]
fn leader_sends_heartbeats_every_interval() {
    let mut config = stage_config(1);
    config.heartbeat_ticks = 3;
    let mut member = Member::new(config, storage_of(&[1, 2, 3], &[], HardState::default()));
    member.lead();
    assert!(member.ticks(2).is_empty());
    let sent = member.ticks(1);
    let to: Vec<NodeId> = sent.iter().map(|message| message.to).collect();
    assert_eq!(to, [NodeId(2), NodeId(3)]);
    for message in sent {
        assert_eq!((message.from, message.term), (NodeId(1), Term(1)));
        assert!(matches!(message.body, Body::Heartbeat { .. }), "{message:?}");
    }
}

/// A member that hears nothing for an election timeout asks everybody else for votes, in a new term.
#[track_caller]
fn starts_election(mut member: Member) {
    let term = member.node.term().0 + 1;
    let sent = member.ticks(19);
    assert_eq!((member.node.role(), member.node.term()), (Candidate, Term(term)));
    assert_eq!(member.node.hard_state().vote, Some(NodeId(1)));
    let last = EntryId::new(0, 0);
    let ask = |to| Message {
        from: NodeId(1),
        to: NodeId(to),
        term: Term(term),
        body: Body::RequestVote { last, transfer: false },
    };
    assert_eq!(sent, [ask(2), ask(3)]);
}

#[test]
fn follower_starts_election() {
    starts_election(member_as(Follower));
}

#[test]
fn candidate_starts_new_election() {
    starts_election(member_as(Candidate));
}

/// A crash could take the term back, and let it be elected in it again.
#[test]
fn a_candidate_whose_own_vote_is_not_durable_does_not_lead() {
    let mut member = Member::of(1, &[1, 2, 3, 4, 5]);
    member.node.campaign().unwrap();
    let ready = member.node.ready();
    member.write(&ready);
    for voter in 2..=5 {
        let (from, to) = (NodeId(voter), NodeId(1));
        member.node.step(Message { from, to, term: Term(1), body: vote(true) }).unwrap();
        assert_eq!(
            member.node.role(),
            Candidate,
            "it must wait for its own vote, even with that of {voter}"
        );
    }
    member.node.persisted(ready.number);
    assert_eq!(member.node.role(), Leader);
}

#[test]
fn leader_is_elected_in_one_round() {
    type Case = (u64, &'static [(u64, bool)], RoleKind);
    let cases: [Case; 11] = [
        (1, &[], Leader),
        (3, &[(2, true), (3, true)], Leader),
        (3, &[(2, true)], Leader),
        (5, &[(2, true), (3, true), (4, true), (5, true)], Leader),
        (5, &[(2, true), (3, true), (4, true)], Leader),
        (5, &[(2, true), (3, true)], Leader),
        (3, &[], Candidate),
        (5, &[(2, true)], Candidate),
        // The network may deliver a vote more than once.
        (5, &[(2, true), (2, true), (2, true)], Candidate),
        (5, &[(2, false), (3, false)], Candidate),
        (5, &[], Candidate),
    ];
    for (size, votes, expected) in cases {
        let voters: Vec<u64> = (1..=size).collect();
        let mut member = Member::of(1, &voters);
        member.campaign();
        for (id, granted) in votes {
            member.hear(*id, 1, vote(*granted));
        }
        assert_eq!(member.node.role(), expected, "{size} nodes, votes {votes:?}");
        assert_eq!(member.node.term(), Term(1));
    }
}

#[test]
fn follower_votes_once_a_term_first_come_first_served() {
    let cases = [
        (None, 2, true),
        (None, 3, true),
        (Some(2), 2, true),
        (Some(3), 3, true),
        (Some(2), 3, false),
        (Some(3), 2, false),
    ];
    for (vote, candidate, granted) in cases {
        let storage = storage_of(&[1, 2, 3], &[], hard_state(1, vote, 0));
        let mut member = Member::new(stage_config(1), storage);
        let last = EntryId::new(0, 0);
        let sent = member.hear(candidate, 1, Body::RequestVote { last, transfer: false });
        let [answer] = &sent[..] else { panic!("expected exactly one answer, got {sent:?}") };
        let case = format!("vote {vote:?}, candidate {candidate}");
        assert_eq!(cluster::granted(&answer.body), Some(granted), "{case}");
        assert_eq!((answer.to, answer.term), (NodeId(candidate), Term(1)), "{case}");
    }
}

#[test]
fn candidate_falls_back_to_a_leader_of_its_term_or_later() {
    for term in [1, 2] {
        let mut member = member_as(Candidate);
        member.hear(2, term, heartbeat());
        assert_eq!((member.node.role(), member.node.term()), (Follower, Term(term)));
        assert_eq!(member.node.leader(), Some(NodeId(2)), "it follows the sender");
    }
}

/// Every timeout from `election_ticks` on and below twice that occurs, and no other.
#[track_caller]
fn timeouts_are_random(candidate: bool) {
    let mut seen = BTreeSet::new();
    for seed in 0..500 {
        let storage = storage_of(&[1, 2, 3], &[], HardState::default());
        let rng = SmallRng::seed_from_u64(cluster::seed() << 32 | seed);
        let mut node = Node::new(stage_config(1), storage, rng).unwrap();
        if candidate {
            node.campaign().unwrap();
        }
        let term = node.term();
        let ticks = (1..).find(|_| {
            node.tick();
            node.term() > term
        });
        seen.insert(ticks.unwrap());
    }
    assert_eq!(
        seen.into_iter().collect::<Vec<u32>>(),
        (10..20).collect::<Vec<_>>(),
        "the timeouts that occur, with `election_ticks` at 10"
    );
}

#[test]
fn follower_timeouts_are_random() {
    timeouts_are_random(false);
}

#[test]
fn candidate_timeouts_are_random() {
    timeouts_are_random(true);
}

/// Of five members that wait, two or more rarely time out at the same tick.
#[track_caller]
fn timeouts_rarely_collide(candidates: bool) {
    let mut collisions = 0;
    let rounds = 1000;
    for round in 0..rounds {
        let mut nodes: Vec<Node<_>> = (1..=5)
            .map(|id| {
                let storage = storage_of(&[1, 2, 3, 4, 5], &[], HardState::default());
                let rng = SmallRng::seed_from_u64(cluster::seed() << 32 | (round * 5 + id));
                let mut node = Node::new(stage_config(id), storage, rng).unwrap();
                if candidates {
                    node.campaign().unwrap();
                }
                node
            })
            .collect();
        let terms: Vec<Term> = nodes.iter().map(Node::term).collect();
        let mut timed_out = 0;
        let mut ticks = 0..1000;
        while timed_out == 0 {
            assert!(ticks.next().is_some(), "no node ever campaigns");
            nodes.iter_mut().for_each(Node::tick);
            timed_out =
                nodes.iter().zip(&terms).filter(|(node, term)| node.term() > **term).count();
        }
        collisions += u64::from(timed_out > 1);
    }
    assert!(
        collisions <= rounds * 3 / 10,
        "timeouts must be drawn independently, but collided in {collisions} of {rounds} rounds"
    );
}

#[test]
fn follower_timeouts_rarely_collide() {
    timeouts_rarely_collide(false);
}

#[test]
fn candidate_timeouts_rarely_collide() {
    timeouts_rarely_collide(true);
}

#[test]
fn a_leader_is_elected_if_and_only_if_a_quorum_lives() {
    let cases: [(u64, &[u64], RoleKind); 5] = [
        (3, &[], Leader),
        (3, &[3], Leader),
        (3, &[2, 3], Candidate),
        (4, &[2, 3], Candidate),
        (5, &[2, 3], Leader),
    ];
    for (size, missing, expected) in cases {
        let mut cluster = Cluster::with_missing(size, missing);
        cluster.campaign(1);
        assert_eq!(cluster.role(1), expected, "{missing:?} of {size} are missing");
        assert_eq!(cluster.term(1), 1);
    }
}

#[test]
fn leadership_cycles() {
    let mut cluster = Cluster::of(3);
    for id in 1..=3 {
        cluster.campaign(id);
        for other in 1..=3 {
            let expected = if other == id { Leader } else { Follower };
            assert_eq!(cluster.role(other), expected, "campaign of {id}, node {other}");
        }
    }
}

#[test]
fn votes_from_any_state() {
    for role in [Follower, Candidate, Leader] {
        let mut member = member_as(role);
        let last = EntryId::new(2, 42);
        let sent = member.hear(2, 2, Body::RequestVote { last, transfer: false });
        let answers: Vec<&Message> =
            sent.iter().filter(|message| matches!(message.body, Body::VoteResponse(_))).collect();
        assert_eq!(answers.len(), 1, "{role:?}");
        assert_eq!(answers[0].body, Body::VoteResponse(Vote::GRANTED));
        assert_eq!(member.node.role(), Follower);
        assert_eq!(member.node.hard_state().vote, Some(NodeId(2)));
    }
}

#[test]
fn a_single_node_elects_itself() {
    let mut cluster = Cluster::of(1);
    cluster.campaign(1);
    assert_eq!(cluster.role(1), Leader);
}

#[test]
fn a_candidate_that_was_cut_off_follows_the_leader() {
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    cluster.isolate(3);
    cluster.campaign(2);
    cluster.campaign(1);
    assert_eq!(cluster.roles(), [Leader, Follower, Follower]);
    let mut rounds = 0..1000;
    while cluster.role(3) != Candidate {
        assert!(rounds.next().is_some(), "node 3 never campaigns");
        cluster.ticks(3, 1);
    }
    cluster.recover();
    let term = cluster.term(1);
    cluster.send(1, 3, term, heartbeat());
    assert_eq!(cluster.role(3), Follower);
    assert_eq!(cluster.term(3), cluster.term(1));
}

#[test]
fn a_disruptive_follower_deposes_the_leader() {
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    cluster.campaign(1);
    cluster.campaign(2);
    cluster.campaign(1);
    assert_eq!((cluster.role(1), cluster.term(1)), (Leader, 3));
    cluster.isolate(3);
    let mut rounds = 0..1000;
    while cluster.role(3) != Candidate {
        assert!(rounds.next().is_some(), "node 3 never campaigns");
        cluster.ticks(3, 1);
    }
    assert_eq!(cluster.term(3), 4);
    // Only the answer to the leader's late heartbeat passes; 3 must not get votes.
    cluster.recover();
    cluster.ignore(|body| matches!(body, Body::RequestVote { .. }));
    cluster.send(3, 1, 4, Body::HeartbeatResponse { round: 0 });
    assert_eq!((cluster.role(1), cluster.term(1)), (Follower, 4));
}

#[test]
fn only_a_leader_sends_heartbeats() {
    for (role, count) in [(Leader, 2), (Candidate, 0), (Follower, 0)] {
        let mut member = member_as(role);
        let sent = member.ticks(1);
        let beats =
            sent.iter().filter(|message| matches!(message.body, Body::Heartbeat { .. })).count();
        assert_eq!(beats, count, "{role:?}");
    }
}

#[test]
fn a_leader_does_not_campaign() {
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    assert_eq!((cluster.role(1), cluster.term(1)), (Leader, 1));
    cluster.campaign(1);
    assert_eq!((cluster.role(1), cluster.term(1)), (Leader, 1));
}

#[test]
fn a_split_vote_is_resolved_in_a_later_term() {
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    cluster.isolate(1);
    // Both vote for themselves before they hear of each other.
    cluster.member(2).node.campaign().unwrap();
    cluster.member(3).node.campaign().unwrap();
    cluster.settle();
    assert_eq!((cluster.role(2), cluster.role(3)), (Candidate, Candidate));
    assert_eq!((cluster.term(2), cluster.term(3)), (2, 2));
    cluster.campaign(2);
    assert_eq!((cluster.role(2), cluster.role(3)), (Leader, Follower));
    assert_eq!((cluster.term(2), cluster.term(3)), (3, 3));
}

#[test]
fn a_vote_request_tells_the_last_entry() {
    for terms in [&[2][..], &[1, 2]] {
        let mut member = member_with(1, &VOTERS, terms, hard_state(2, None, 0));
        let sent = member.ticks(19);
        let last = EntryId::new(2, terms.len() as u64);
        let to: Vec<NodeId> = sent.iter().map(|message| message.to).collect();
        assert_eq!(to, [NodeId(2), NodeId(3)]);
        for message in sent {
            assert_eq!(message.body, Body::RequestVote { last, transfer: false });
            assert_eq!(message.term, Term(3));
        }
    }
}

#[test]
fn a_voter_refuses_a_log_that_is_behind_its_own() {
    type Case = (&'static [u64], (u64, u64), bool);
    let cases: [Case; 9] = [
        (&[1], (1, 1), true),
        (&[1], (1, 2), true),
        (&[1, 1], (1, 1), false),
        (&[1], (2, 1), true),
        (&[1], (2, 2), true),
        (&[1, 1], (2, 1), true),
        (&[2], (1, 1), false),
        (&[2], (1, 2), false),
        (&[1, 2], (1, 1), false),
    ];
    for (terms, (term, index), granted) in cases {
        let mut voter = member_with(1, &[1, 2], terms, hard_state(2, None, 0));
        let last = EntryId::new(term, index);
        let sent = voter.hear(2, 3, Body::RequestVote { last, transfer: false });
        let answers: Vec<Option<bool>> =
            sent.iter().map(|message| cluster::granted(&message.body)).collect();
        assert_eq!(answers, [Some(granted)], "log {terms:?}, candidate {last}");
    }
}

#[test]
fn votes_depend_on_role_log_and_earlier_vote() {
    // The voter has entries of term 2 at 1 and 2, and is in term 3.
    let cases = [
        (Follower, (0, 0), None, false),
        (Follower, (1, 0), None, false),
        (Follower, (2, 0), None, false),
        (Follower, (3, 0), None, true),
        (Follower, (0, 1), None, false),
        (Follower, (1, 1), None, false),
        (Follower, (2, 1), None, false),
        (Follower, (3, 1), None, true),
        (Follower, (0, 2), None, false),
        (Follower, (1, 2), None, false),
        (Follower, (2, 2), None, true),
        (Follower, (3, 2), None, true),
        (Follower, (0, 3), None, false),
        (Follower, (1, 3), None, false),
        (Follower, (2, 3), None, true),
        (Follower, (3, 3), None, true),
        (Follower, (2, 3), Some(2), true),
        (Follower, (2, 3), Some(1), false),
        (Leader, (3, 3), Some(1), false),
        (Candidate, (3, 3), Some(1), false),
    ];
    for (role, (term, index), vote, granted) in cases {
        let mut state = hard_state(3, vote, 0);
        if role != Follower {
            state = hard_state(2, None, 0);
        }
        let mut member = member_with(1, &VOTERS, &[2, 2], state);
        match role {
            Leader => drop(member.lead()),
            Candidate => drop(member.campaign()),
            _ => {}
        }
        assert_eq!(member.node.term(), Term(3));
        let last = EntryId::new(term, index);
        let sent = member.hear(2, 3, Body::RequestVote { last, transfer: false });
        let answer = sent.iter().find(|message| matches!(message.body, Body::VoteResponse(_)));
        let case = format!("{role:?}, candidate {last}, vote {vote:?}");
        assert_eq!(cluster::granted(&answer.unwrap().body), Some(granted), "{case}");
    }
}

#[test]
fn a_heartbeat_restarts_the_timer_and_is_answered() {
    let mut member = member_with(1, &VOTERS, &[1, 1], hard_state(1, None, 0));
    for _ in 0..5 {
        assert_eq!(member.ticks(9), [], "a follower that hears its leader must not campaign");
        let sent = member.hear(2, 1, Body::Heartbeat { commit: Index(1), round: 7 });
        let bodies: Vec<Body> = sent.into_iter().map(|message| message.body).collect();
        assert_eq!(bodies, [Body::HeartbeatResponse { round: 7 }], "the answer repeats the round");
    }
    assert_eq!(member.node.leader(), Some(NodeId(2)), "the sender of a heartbeat is the leader");
    assert_eq!(member.node.committed(), Index(1), "a heartbeat carries a commit index");
    member.node.read_index(7).unwrap();
    member.hear(2, 1, heartbeat());
    assert_eq!(member.reads, [], "a follower keeps its role, and its forwarded reads keep waiting");
}

#[test]
fn a_message_of_an_older_term_changes_nothing() {
    let mut member = member_with(1, &VOTERS, &[], hard_state(5, None, 0));
    member.hear(2, 4, heartbeat());
    member.hear(3, 4, request_vote(false));
    assert_eq!(member.node.hard_state(), hard_state(5, None, 0), "no vote for an older term");
    assert_eq!(member.node.leader(), None, "the leader of term 4 does not lead term 5");
}

#[test]
fn granting_a_vote_restarts_the_timer() {
    let mut member = member_with(1, &VOTERS, &[], hard_state(1, None, 0));
    member.ticks(9);
    member.step(2, 1, request_vote(false)).unwrap();
    assert_eq!(member.node.status().election_elapsed, 0, "the candidate gets a whole timeout");
    assert_eq!(answer(&member.work()), (true, 1));
}

#[test]
fn a_follower_with_a_leader_refuses_votes_in_its_term() {
    let sent = member_as(Follower).hear(3, 1, request_vote(false));
    assert_eq!(answer(&sent), (false, 1), "term 1 has a leader already");
}

#[test]
fn a_pre_vote_changes_nothing_at_the_voter() {
    let state = hard_state(2, Some(3), 0);
    for (last, term, expected) in
        [((2, 1), 3, (true, 3)), ((1, 1), 3, (false, 2)), ((2, 1), 2, (false, 2))]
    {
        let mut member = member_with(1, &VOTERS, &[2], state);
        let sent =
            member.hear(2, term, Body::RequestPreVote { last: EntryId::new(last.0, last.1) });
        let case = format!("a pre-vote for term {term} with the last entry {last:?}");
        assert_eq!(answer(&sent), expected, "{case}: a grant has its term, and a refusal ours");
        assert!(matches!(sent[0].body, Body::PreVoteResponse(_)), "{case}: got {sent:?}");
        assert_eq!(member.node.hard_state(), state, "{case} must not change term or vote");
    }
}

/// A node that restarts may have answered a leader just before, whose lease relies on that.
#[test]
fn a_voter_that_owes_a_lease_votes_only_for_a_transfer() {
    for (transfer, ticks, granted) in [(false, 0, false), (true, 0, true), (false, 10, true)] {
        let mut config = stage_config(1);
        (config.reads, config.check_quorum) = (ReadMode::Lease, true);
        let mut member = Member::new(config, storage_of(&VOTERS, &[], hard_state(1, None, 0)));
        member.node.skip_ticks(ticks);
        let sent = member.hear(2, 1, request_vote(transfer));
        assert_eq!(
            answer(&sent),
            (granted, 1),
            "transfer: {transfer}, {ticks} ticks after a start"
        );
    }
}

#[test]
fn a_heartbeat_renews_the_lease_that_a_follower_owes() {
    let mut member = Member::configured(|it| (it.reads, it.check_quorum) = (ReadMode::Lease, true));
    member.hear(2, 1, heartbeat());
    let owed = Err(CampaignError::OwesLease { ticks: 10 });
    assert_eq!(member.node.campaign(), owed, "`follow` must reset `leader_unheard`");
}

#[test]
fn a_candidate_forgets_the_leader_and_a_learner_never_campaigns() {
    let mut member = member_as(Follower);
    member.campaign();
    assert_eq!(member.node.leader(), None, "a new term has no leader yet");
    let mut storage = storage_of(&VOTERS, &[], HardState::default());
    storage.set_membership(Membership::of_voters([2, 3]).with_learners([1]));
    let mut learner = Member::new(stage_config(1), storage);
    assert_eq!(learner.ticks(40), [], "a node that is not `promotable` must not campaign");
    assert_eq!(learner.node.status().election_elapsed, 40, "nor restart its timer");
}

#[test]
fn a_majority_is_won_lost_or_pending() {
    use VoteResult::{Lost, Pending, Won};
    let cases = [
        ("", Won),
        ("y", Won),
        ("y?", Pending),
        ("yn", Lost),
        ("yyn", Won),
        ("yn?", Pending),
        ("???", Pending),
        ("ynn", Lost),
        ("yy??", Pending),
        ("yynn", Lost),
        ("yyyn", Won),
    ];
    for (votes, expected) in cases {
        let voters: Majority = (1..=votes.len() as u64).map(NodeId).collect();
        let vote = |id: NodeId| Some(votes.as_bytes()[id.0 as usize - 1]).filter(|it| *it != b'?');
        let result = voters.vote_result(|id| vote(id).map(|it| it == b'y'));
        assert_eq!(result, expected, "the votes `{votes}` (yes, no, or ? for no answer)");
    }
}

#[test]
fn a_candidate_that_cannot_win_steps_down_and_keeps_its_vote() {
    let mut member = member_as(Candidate);
    member.hear(2, 1, vote(false));
    member.hear(3, 1, vote(false));
    assert_eq!(member.node.role(), Follower, "a majority has become impossible");
    assert_eq!(member.node.hard_state(), hard_state(1, Some(1), 0), "one vote in a term");
}

#[test]
fn a_pre_candidate_enters_the_next_term_only_with_a_majority() {
    let mut member = Member::configured(|config| config.pre_vote = true);
    let sent = member.ticks(member.node.election_timeout());
    let asked: Vec<_> = sent.into_iter().map(|it| (it.to.0, it.term.0, it.body)).collect();
    let request = || Body::RequestPreVote { last: EntryId::default() };
    assert_eq!(asked, [(2, 1, request()), (3, 1, request())], "it asks about the next term");
    assert_eq!((member.node.role(), member.node.term()), (PreCandidate, Term(0)));
    assert_eq!(member.ticks(9), [], "it asks again only after another timeout");
    member.hear(2, 1, pre_vote(true));
    assert_eq!((member.node.role(), member.node.term()), (Candidate, Term(1)), "2 of 3 agree");
    member.hear(3, 1, pre_vote(true));
    assert_eq!(
        (member.node.role(), member.node.term()),
        (Candidate, Term(1)),
        "a late pre-vote is no vote"
    );
}

#[test]
fn a_refused_pre_vote_teaches_a_later_term() {
    let mut member = Member::configured(|config| config.pre_vote = true);
    member.campaign();
    member.hear(2, 5, pre_vote(false));
    let state = (member.node.role(), member.node.term(), member.node.leader());
    assert_eq!(state, (Follower, Term(5), None), "a response with a later term ends a campaign");
}

#[test]
fn with_slow_disks_a_campaign_does_not_outrun_its_votes() {
    let mut member = Member::configured(|it| (it.pre_vote, it.slow_disks) = (true, true));
    member.node.campaign().unwrap();
    member.step(2, 1, pre_vote(true)).unwrap();
    assert_eq!(member.node.role(), Candidate, "its own pre-vote counts without a disk write");
    (0..40).for_each(|_| member.node.tick());
    assert_eq!(member.node.term(), Term(1), "no new campaign while `is_given_time`");
    member.step(3, 2, Body::RequestPreVote { last: EntryId::default() }).unwrap();
    let ready = member.node.ready();
    let granted: Vec<bool> =
        ready.messages.iter().filter_map(|it| cluster::granted(&it.body)).collect();
    assert_eq!(granted, [false], "a node that is writing a vote refuses pre-votes");
    let own: Vec<&Body> =
        ready.promises.iter().filter(|it| it.to == NodeId(1)).map(|it| &it.body).collect();
    assert_eq!(own, [&vote(true)], "it sends itself the real vote, and no pre-vote");
}

#[test]
fn a_leader_refuses_a_second_leader_of_its_term() {
    let mut member = member_as(Leader);
    let result = member.step(2, 1, heartbeat());
    assert!(matches!(result, Err(StepError::Malformed(_))), "one leader a term, got {result:?}");
    assert_eq!(member.node.role(), Leader);
}

#[test]
fn heartbeats_keep_their_pace_and_commit_only_what_matches() {
    let mut config = stage_config(1);
    config.heartbeat_ticks = 3;
    let mut member = Member::new(config, storage_of(&VOTERS, &[1, 1], hard_state(1, None, 2)));
    member.lead();
    for round in 1..=5 {
        assert_eq!(member.ticks(2), [], "heartbeats are due only at every third tick");
        let bodies: Vec<Body> = member.ticks(1).into_iter().map(|message| message.body).collect();
        let expected = Body::Heartbeat { commit: Index(0), round };
        assert_eq!(bodies, [expected.clone(), expected], "no member is known to match anything");
    }
    member.node.heartbeat();
    assert_eq!(member.node.ready().promises, [], "a leader sends no heartbeat to itself");
    // A late response, and one for a round that has not begun.
    for round in [4, 2, 7] {
        member.hear(2, 2, Body::HeartbeatResponse { round });
    }
    let rounds: Vec<u64> = member.node.progress().iter().map(|it| it.round).collect();
    assert_eq!(rounds, [6, 4, 0], "the latest round that each member has answered");
}

#[test]
fn with_check_quorum_a_leader_needs_a_majority_in_every_interval() {
    let mut member = Member::configured(|config| config.check_quorum = true);
    member.campaign();
    member.ticks(5);
    member.hear(2, 1, vote(true));
    for _ in 0..3 {
        member.ticks(9);
        member.hear(3, 1, Body::HeartbeatResponse { round: 0 });
        member.ticks(1);
        assert_eq!(member.node.role(), Leader, "it has heard from a majority in this interval");
    }
    member.ticks(9);
    assert_eq!(member.node.role(), Leader, "the interval has not ended yet");
    member.ticks(1);
    assert_eq!((member.node.role(), member.node.term()), (Follower, Term(1)), "nobody answered");
}
