//! Votes, terms and who may campaign.

use tinykv_raft::RoleKind::{Candidate, Follower, Leader, PreCandidate};
use tinykv_raft::confchange::{Change, Step};
use tinykv_raft::{
    Body, CampaignError, Entries, Entry, EntryId, Index, Message, NodeId, Payload, Term, Vote,
};

use crate::cluster::{Cluster, Member, granted, hard_state, log_of, stage_config, storage_of};

/// A member that asks before it campaigns.
fn with_pre_vote(voters: &[u64], terms: &[u64]) -> Member {
    let mut config = stage_config(1);
    config.pre_vote = true;
    let term = terms.last().copied().unwrap_or(0);
    Member::new(config, storage_of(voters, terms, hard_state(term, None, 0)))
}

/// A refused pre-vote teaches the later term.
#[test]
fn a_refused_pre_vote_teaches_the_term() {
    let mut member = with_pre_vote(&[1, 2, 3], &[1]);
    member.campaign();
    let vote = Vote { granted: false, committed: EntryId::default() };
    member.hear(2, 7, Body::PreVoteResponse(vote));
    assert_eq!((member.node.role(), member.node.term()), (Follower, Term(7)));
}

/// A pre-vote that is granted late changes nothing: not in a candidate, not in a leader.
#[test]
fn a_late_pre_vote_starts_no_second_campaign() {
    let mut member = with_pre_vote(&[1, 2, 3, 4, 5], &[]);
    member.campaign();
    let granted = || Body::PreVoteResponse(Vote::GRANTED);
    member.hear(2, 1, granted());
    member.hear(3, 1, granted());
    assert_eq!((member.node.role(), member.node.term()), (Candidate, Term(1)));
    member.hear(4, 1, granted());
    assert_eq!((member.node.role(), member.node.term()), (Candidate, Term(1)));
    member.hear(2, 1, Body::VoteResponse(Vote::GRANTED));
    member.hear(3, 1, Body::VoteResponse(Vote::GRANTED));
    member.hear(5, 1, granted());
    assert_eq!((member.node.role(), member.node.term()), (Leader, Term(1)));
}

/// The log of a member of `voters` whose first entry is this change.
fn log_with(change: Change) -> Entries {
    let payload = Payload::Change(change.into());
    Entries::new(vec![Entry { term: Term(1), index: Index(1), payload }])
}

/// A node with a committed but unapplied change does not know its quorum.
#[test]
fn no_campaign_with_a_committed_change_unapplied() {
    let mut storage = storage_of(&[1, 2, 3], &[], hard_state(1, None, 1));
    storage.append(&log_with(Change::simple(Step::Remove(NodeId(3)))));
    let mut member = Member::new(stage_config(1), storage);
    let refused = Err(CampaignError::UnappliedChange { applied: Index(0) });
    assert_eq!(member.node.campaign(), refused);
    (0..30).for_each(|_| member.node.tick());
    assert_eq!((member.node.role(), member.node.term()), (Follower, Term(1)));
    let body = Body::TimeoutNow;
    member.node.step(Message { from: NodeId(2), to: NodeId(1), term: Term(1), body }).unwrap();
    assert_eq!((member.node.role(), member.node.term()), (Follower, Term(1)));
    // It applies the change, and campaigns then.
    member.work();
    assert_eq!(member.node.role(), Candidate);
    assert_eq!(member.node.membership().ids(), [NodeId(1), NodeId(2)]);
}

/// The node cannot apply the change without a snapshot, and only a leader that it helps to elect can send one.
#[test]
fn a_refused_campaign_does_not_renew_the_trust_in_a_silent_leader() {
    let mut config = stage_config(1);
    config.check_quorum = true;
    for ticks in config.election_ticks..4 * config.election_ticks {
        let mut storage = storage_of(&[1, 2, 3], &[], hard_state(1, None, 1));
        storage.append(&log_with(Change::simple(Step::Remove(NodeId(3)))));
        let mut member = Member::new(config.clone(), storage);
        let last = member.node.last();
        member
            .step(
                2,
                1,
                Body::Append { prev: last, entries: Entries::default(), commit: last.index },
            )
            .unwrap();
        (0..ticks).for_each(|_| member.node.tick());
        let answers = member.hear(2, 2, Body::RequestPreVote { last });
        assert_eq!(
            answers.iter().find_map(|it| granted(&it.body)),
            Some(true),
            "after {ticks} ticks"
        );
    }
}

/// A sole voter added a second one, and both lost power. The new one has the longer log, but takes itself for no voter.
#[test]
fn a_refused_candidate_teaches_a_committed_change() {
    let member = |id, commit, terms: &[u64]| {
        let mut storage = storage_of(&[1], &[], hard_state(1, Some(1), commit));
        storage.append(&log_with(Change::simple(Step::AddVoter(NodeId(2)))));
        storage.append(&Entries::new(log_of(terms)[1..].to_vec()));
        let mut config = stage_config(id);
        config.pre_vote = true;
        Member::new(config, storage)
    };
    let mut cluster = Cluster::from_members([member(1, 1, &[1, 1]), member(2, 0, &[1, 1, 1])]);
    cluster.all_ticks(100);
    assert_eq!(cluster.roles(), [Follower, Leader]);
}

/// A member that lags campaigns among former members. The only one that can win must learn how far its term has risen.
#[test]
fn an_unknown_candidate_is_told_the_term() {
    let storage = storage_of(&[1, 2, 3], &[1], hard_state(9, None, 0));
    let mut member = Member::new(stage_config(3), storage);
    let request = Body::RequestVote { last: EntryId::new(1, 5), transfer: false };
    let sent = member.hear(4, 5, request);
    assert_eq!(sent.iter().map(|it| (it.to, it.term)).collect::<Vec<_>>(), [(NodeId(4), Term(9))]);
}

/// A member that misses its leader does not believe in it any more: it would refuse the others that
/// miss it too.
#[test]
fn a_pre_candidate_believes_in_no_leader() {
    let mut config = stage_config(1);
    (config.pre_vote, config.check_quorum) = (true, true);
    let mut member = Member::new(config, storage_of(&[1, 2, 3], &[1], hard_state(1, None, 0)));
    member.hear(2, 1, Body::Heartbeat { commit: Index(0), round: 1 });
    member.ticks(member.node.election_timeout());
    assert_eq!((member.node.role(), member.node.leader()), (PreCandidate, None));
    let last = EntryId::new(1, 1);
    let sent = member.hear(3, 2, Body::RequestPreVote { last });
    assert_eq!(granted(&sent[0].body), Some(true));
}

/// A member that was cut off has gone on to later terms. It cannot follow the leader, and is not
/// heard itself; so it tells the leader of its term, and all meet in a new one.
#[test]
fn a_member_at_a_later_term_comes_back() {
    let mut cluster = Cluster::configured(3, |config| config.check_quorum = true);
    cluster.campaign(1);
    cluster.isolate(3);
    (0..3).for_each(|_| cluster.campaign(3));
    cluster.recover();
    cluster.heartbeat(1);
    assert_eq!((cluster.role(1), cluster.term(1)), (Follower, cluster.term(3)));
}

/// A voter that was cut off has campaigned in vain, and was made a learner meanwhile. It does not
/// campaign any more, so nobody would ever hear of its later term. (The simulator found this.)
#[test]
fn a_learner_at_a_later_term_comes_back() {
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    let change = Change::simple(Step::AddLearner(NodeId(3)));
    cluster.member(1).node.propose_change(change).unwrap();
    cluster.settle();
    cluster.isolate(3);
    let term = Term(5);
    cluster.member(3).hear(
        2,
        term.0,
        Body::RequestVote { last: EntryId::default(), transfer: false },
    );
    assert!(!cluster.node(3).membership().is_voter(NodeId(3)));
    // It answers a leader of an earlier term when it has missed its own for long enough.
    cluster.ticks(3, 20);
    cluster.recover();
    cluster.heartbeat(1);
    assert_eq!((cluster.role(1), cluster.node(1).term()), (Follower, term));
    cluster.campaign(1);
    cluster.heartbeat(1);
    assert_eq!(cluster.node(3).last(), cluster.node(1).last());
}

/// A candidate that tolerates slow disks: it retries in the same term unless it was rejected.
fn patient(voters: &[u64]) -> Member {
    let mut config = stage_config(1);
    (config.pre_vote, config.check_quorum, config.slow_disks) = (true, true, true);
    Member::new(config, storage_of(voters, &[1], hard_state(1, None, 0)))
}

/// A new term would have every voter write a vote again, and no vote would ever be written in time.
#[test]
fn a_candidate_keeps_its_term_while_votes_are_written() {
    let mut member = patient(&[1, 2, 3]);
    member.campaign();
    member.hear(2, 2, Body::PreVoteResponse(Vote::GRANTED));
    assert_eq!((member.node.role(), member.node.term()), (Candidate, Term(2)));
    for _ in 0..20 {
        let sent = member.ticks(member.node.election_timeout());
        let asked: Vec<NodeId> = sent.iter().map(|message| message.to).collect();
        assert_eq!(asked, [NodeId(2), NodeId(3)]);
        assert_eq!((member.node.role(), member.node.term()), (Candidate, Term(2)));
    }
    member.hear(2, 2, Body::VoteResponse(Vote::GRANTED));
    assert_eq!((member.node.role(), member.node.term()), (Leader, Term(2)));
}

/// A candidate that was rejected, or missed a later term, starts a new campaign.
#[test]
fn a_candidate_that_is_refused_begins_anew() {
    let mut member = patient(&[1, 2, 3, 4, 5]);
    member.campaign();
    for voter in [2, 3] {
        member.hear(voter, 2, Body::PreVoteResponse(Vote::GRANTED));
    }
    let refusal = Vote { granted: false, committed: EntryId::default() };
    member.hear(2, 2, Body::VoteResponse(refusal));
    member.ticks(member.node.election_timeout());
    assert_eq!((member.node.role(), member.node.term()), (PreCandidate, Term(2)));
    let mut later = patient(&[1, 2, 3]);
    later.hear(3, 5, Body::Heartbeat { commit: Index(0), round: 1 });
    later.ticks(10);
    let sent = later.hear(2, 2, Body::RequestVote { last: EntryId::new(1, 1), transfer: false });
    assert_eq!(sent.iter().map(|message| message.term).collect::<Vec<_>>(), [Term(5)]);
}

/// While a vote is being written, this node begins no campaign, and grants no pre-vote to others: the vote
/// in a later term would be written after it.
#[test]
fn a_vote_that_is_being_written_has_its_time() {
    let mut member = patient(&[1, 2, 3]);
    member.ticks(10);
    let last = EntryId::new(1, 1);
    let request = Body::RequestVote { last, transfer: false };
    let message =
        |from, term, body| Message { from: NodeId(from), to: NodeId(1), term: Term(term), body };
    member.node.step(message(2, 2, request)).unwrap();
    let writing = member.node.ready();
    for _ in 0..100 {
        member.node.tick();
    }
    assert_eq!((member.node.role(), member.node.term()), (Follower, Term(2)));
    assert_eq!(member.node.awaited_leader(), None);
    member.node.step(message(3, 3, Body::RequestPreVote { last })).unwrap();
    let answer = member.node.ready();
    assert_eq!(
        answer.messages.iter().map(|it| granted(&it.body)).collect::<Vec<_>>(),
        [Some(false)]
    );
    member.finish(&writing);
    member.finish(&answer);
    assert_eq!(member.node.awaited_leader(), Some(NodeId(2)));
    // From now on the candidate has an election timeout.
    member.ticks(9);
    assert_eq!(member.node.role(), Follower);
    member.ticks(11);
    assert_eq!((member.node.role(), member.node.awaited_leader()), (PreCandidate, None));
}

/// One message from a faulty peer cannot exhaust the terms, and a node that is far behind still catches up.
#[test]
fn a_term_that_is_too_far_ahead_is_not_believed() {
    for body in [
        Body::Heartbeat { commit: Index(0), round: 1 },
        Body::RequestVote { last: EntryId::default(), transfer: true },
        Body::AppendAccepted { index: Index(0) },
        Body::PreVoteResponse(Vote { granted: false, committed: EntryId::default() }),
    ] {
        let mut cluster = Cluster::of(3);
        for id in 1..=3 {
            cluster.member(id).hear(id % 3 + 1, u64::MAX, body.clone());
        }
        cluster.campaign(1);
        assert_eq!(cluster.role(1), Leader, "after {body:?}");
    }
    let mut behind = Member::of(1, &[1, 2, 3]);
    let term = 5 << 32;
    for _ in 0..6 {
        behind.hear(2, term, Body::Heartbeat { commit: Index(0), round: 1 });
    }
    assert_eq!((behind.node.term(), behind.node.leader()), (Term(term), Some(NodeId(2))));
}
