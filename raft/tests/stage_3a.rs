//! Stage 3a: leader transfer (thesis 3.10) and membership changes (section 6).

use bytes::Bytes;
use raft_testkit::cluster::{Cluster, Member, granted, hard_state, stage_config, storage_of};
use tinykv_raft::RoleKind::{Candidate, Follower, Leader};
use tinykv_raft::confchange::{self, Change, Step, Transition};
use tinykv_raft::quorum::VoteResult;
use tinykv_raft::{
    Body, ChangeError, Entries, Entry, EntryId, Index, Membership, NodeId, Payload, ProposeError,
    ReadMode, StepError, Term, TransferError, Vote,
};

fn ids(member: &Member) -> Vec<u64> {
    member.node.membership().ids().iter().map(|id| id.0).collect()
}

fn transfer(cluster: &mut Cluster, from: u64, to: u64) -> Result<(), TransferError> {
    let result = cluster.member(from).node.transfer_leader(NodeId(to));
    cluster.settle();
    result
}

#[track_caller]
fn assert_leader(cluster: &Cluster, leader: u64) {
    for (id, member) in &cluster.members {
        let expected = if *id == leader { Leader } else { Follower };
        assert_eq!(member.node.role(), expected, "node {leader} must lead: the role of node {id}");
        assert_eq!(member.node.leader(), Some(NodeId(leader)), "the leader that node {id} knows");
    }
    assert_eq!(cluster.node(leader).status().transferee, None, "no transfer may be left");
}

#[test]
fn adding_a_node() {
    let mut member = Member::of(1, &[1]);
    member.node.apply_change(&Change::simple(Step::AddVoter(NodeId(2)))).unwrap();
    assert_eq!(ids(&member), [1, 2]);
}

#[test]
fn removing_a_node() {
    let mut member = Member::of(1, &[1, 2]);
    member.node.apply_change(&Change::simple(Step::Remove(NodeId(2)))).unwrap();
    assert_eq!(ids(&member), [1]);
    // The last one cannot go; nothing panics.
    let last = member.node.apply_change(&Change::simple(Step::Remove(NodeId(1))));
    assert_eq!(last, Err(ChangeError::RemovesAllVoters));
    assert_eq!(ids(&member), [1]);
}

#[test]
fn a_removal_lets_the_smaller_quorum_commit() {
    let mut leader = Member::of(1, &[1, 2]);
    leader.lead();
    leader.hear(2, 1, Body::AppendAccepted { index: Index(1) });
    leader.node.propose_change(Change::simple(Step::Remove(NodeId(2)))).unwrap();
    leader.work();
    assert_eq!(leader.node.committed(), Index(1));
    leader.node.propose(Bytes::from_static(b"hello")).unwrap();
    leader.work();
    // Node 2 has the removal, but not the command.
    leader.hear(2, 1, Body::AppendAccepted { index: Index(2) });
    assert_eq!(ids(&leader), [1]);
    assert_eq!(leader.node.committed(), Index(3));
    assert_eq!(leader.applied, ["hello"]);
}

#[test]
fn transfer_to_an_up_to_date_node() {
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    transfer(&mut cluster, 1, 2).unwrap();
    assert_leader(&cluster, 2);
    cluster.propose(2, "x");
    transfer(&mut cluster, 2, 1).unwrap();
    assert_leader(&cluster, 1);
}

#[test]
fn transfer_asked_of_a_follower() {
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    transfer(&mut cluster, 2, 2).unwrap();
    assert_leader(&cluster, 2);
    cluster.propose(2, "x");
    transfer(&mut cluster, 1, 1).unwrap();
    assert_leader(&cluster, 1);
}

#[test]
fn transfer_to_a_slow_follower() {
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    cluster.isolate(3);
    cluster.propose(1, "x");
    cluster.recover();
    assert_eq!(cluster.node(1).status().progress[2].matched, Index(1));
    transfer(&mut cluster, 1, 3).unwrap();
    // Messages sent while 3 was isolated are lost; the next heartbeat reveals that.
    cluster.heartbeat(1);
    assert_leader(&cluster, 3);
}

#[test]
fn transfer_after_a_snapshot() {
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    cluster.isolate(3);
    cluster.propose(1, "x");
    cluster.compact(1);
    cluster.recover();
    transfer(&mut cluster, 1, 3).unwrap();
    cluster.heartbeat(1);
    assert_leader(&cluster, 3);
}

#[test]
fn transfer_to_oneself_does_nothing() {
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    transfer(&mut cluster, 1, 1).unwrap();
    assert_leader(&cluster, 1);
}

#[test]
fn transfer_to_a_stranger_does_nothing() {
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    let target = NodeId(4);
    assert_eq!(transfer(&mut cluster, 1, 4), Err(TransferError::NotVoter { target }));
    assert_leader(&cluster, 1);
}

#[test]
fn a_campaign_in_a_later_term_ends_a_transfer() {
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    cluster.isolate(3);
    transfer(&mut cluster, 1, 3).unwrap();
    assert_eq!(cluster.node(1).status().transferee, Some(NodeId(3)));
    cluster.campaign(2);
    assert_eq!((cluster.role(1), cluster.role(2)), (Follower, Leader));
    assert_eq!(cluster.node(1).leader(), Some(NodeId(2)));
}

#[test]
fn a_transfer_to_a_removed_node_is_given_up() {
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    cluster.ignore(|body| matches!(body, Body::TimeoutNow));
    transfer(&mut cluster, 1, 3).unwrap();
    assert_eq!(cluster.node(1).status().transferee, Some(NodeId(3)));
    let change = Change::simple(Step::Remove(NodeId(3)));
    cluster.member(1).node.apply_change(&change).unwrap();
    cluster.settle();
    assert_eq!(cluster.role(1), Leader);
    assert_eq!(cluster.node(1).status().transferee, None);
}

#[test]
fn a_transfer_to_oneself_ends_a_pending_one() {
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    cluster.isolate(3);
    transfer(&mut cluster, 1, 3).unwrap();
    transfer(&mut cluster, 1, 1).unwrap();
    assert_eq!(cluster.role(1), Leader);
    assert_eq!(cluster.node(1).status().transferee, None);
}

#[test]
fn a_second_transfer_replaces_the_first() {
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    cluster.isolate(3);
    transfer(&mut cluster, 1, 3).unwrap();
    transfer(&mut cluster, 1, 2).unwrap();
    assert_eq!((cluster.role(1), cluster.role(2)), (Follower, Leader));
}

#[test]
fn a_node_that_is_no_member_does_not_campaign() {
    let mut member = Member::of(1, &[2, 3, 4]);
    member.hear(2, 1, Body::TimeoutNow);
    member.hear(2, 1, Body::VoteResponse(Vote::GRANTED));
    member.hear(3, 1, Body::VoteResponse(Vote::GRANTED));
    assert_eq!(member.node.role(), Follower);
}

#[test]
fn a_membership_change_stands_in_the_log_like_a_command() {
    let mut member = Member::new(stage_config(1), storage_of(&[1], &[], hard_state(0, None, 0)));
    member.lead();
    member.node.propose(Bytes::from_static(b"somedata")).unwrap();
    let change = Change {
        context: Bytes::from_static(b"where it listens"),
        ..Change::simple(Step::AddVoter(NodeId(2)))
    };
    let id = member.node.propose_change(change.clone()).unwrap();
    member.work();
    let payloads: Vec<Payload> = member.log().into_iter().map(|entry| entry.payload).collect();
    assert_eq!(
        payloads,
        [
            Payload::NOOP,
            Payload::Normal(Bytes::from_static(b"somedata")),
            Payload::Change(change.into()),
        ]
    );
    assert_eq!(id, EntryId::new(1, 3));
    assert_eq!(ids(&member), [1, 2]);
}

#[test]
fn adding_a_node_twice_is_harmless() {
    let mut member = Member::new(stage_config(1), storage_of(&[1], &[], hard_state(0, None, 0)));
    member.lead();
    let add = |id| Change::simple(add(id));
    for id in [1, 1, 2] {
        member.node.propose_change(add(id)).unwrap();
        member.work();
    }
    let changes: Vec<Payload> =
        member.log().into_iter().skip(1).map(|entry| entry.payload).collect();
    let expected: Vec<Payload> =
        [1, 1, 2].map(|id| Payload::Change(add(id).into())).into_iter().collect();
    assert_eq!(changes, expected);
    assert_eq!(ids(&member), [1, 2]);
}

fn changes(member: &Member) -> Vec<Change> {
    let of_entry = |payload| match payload {
        Payload::Change(change) => Some(Change::clone(&change)),
        Payload::Normal(_) => None,
    };
    member.log().into_iter().filter_map(|entry| of_entry(entry.payload)).collect()
}

/// A change of two members goes through a joint configuration, which the leader leaves once.
#[test]
fn a_joint_configuration_is_left_by_itself() {
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    let steps = vec![Step::Remove(NodeId(3)), Step::AddLearner(NodeId(4))];
    let change = Change { steps, ..Change::default() };
    cluster.member(1).node.propose_change(change.clone()).unwrap();
    cluster.settle();
    cluster.heartbeat(1);
    for id in [1, 2] {
        assert_eq!(cluster.node(id).membership().to_string(), "voters=(1 2) learners=(4)");
        assert_eq!(changes(&cluster.members[&id]), [change.clone(), Change::leave_joint()]);
    }
}

/// Between the joint configuration and its end further entries are applied, one by one.
#[test]
fn a_joint_configuration_is_left_once() {
    let mut config = stage_config(1);
    config.applying_bytes_max = 1;
    let mut member = Member::new(config, storage_of(&[1], &[], hard_state(0, None, 0)));
    member.lead();
    let steps = vec![Step::AddLearner(NodeId(2)), Step::AddLearner(NodeId(3))];
    let change = Change { steps, ..Change::default() };
    member.node.propose_change(change.clone()).unwrap();
    let batch = ["x", "y", "z"].map(|data| Bytes::from_static(data.as_bytes()));
    member.node.propose_batch(batch).unwrap();
    member.work();
    assert_eq!(changes(&member), [change, Change::leave_joint()]);
    assert!(!member.node.membership().voters.is_joint());
}

/// A leader that is removed steps down when it applies that, if it is told to.
#[test]
fn a_removed_leader_steps_down() {
    for (steps_down, role) in [(true, Follower), (false, Leader)] {
        let mut cluster = Cluster::configured(3, |config| config.step_down_on_removal = steps_down);
        cluster.campaign(1);
        let change = Change::simple(Step::Remove(NodeId(1)));
        cluster.member(1).node.propose_change(change).unwrap();
        cluster.settle();
        assert_eq!(cluster.node(1).membership().ids(), [NodeId(2), NodeId(3)]);
        assert_eq!(cluster.role(1), role);
    }
}

/// A learner votes too: the candidate may know of its promotion before it does itself.
#[test]
fn a_learner_votes() {
    let mut member = Member::of(1, &[2, 3]);
    member.node.apply_change(&Change::simple(Step::AddLearner(NodeId(1)))).unwrap();
    let last = EntryId::new(1, 1);
    let sent = member.hear(2, 2, Body::RequestVote { last, transfer: false });
    assert_eq!(granted(&sent[0].body), Some(true));
}

/// Of two nodes one removed itself, committed that, and fell silent. The other has the change, but
/// does not know that it is committed; the answer of the removed one tells.
#[test]
fn an_answer_teaches_a_committed_change() {
    let mut storage = storage_of(&[1, 2], &[], hard_state(1, None, 0));
    let change = Change::simple(Step::Remove(NodeId(1)));
    let (after, _) = change.apply(&Membership::of_voters([1, 2])).unwrap();
    let payload = Payload::Change(change.into());
    storage.append(&Entries::new(vec![Entry { term: Term(1), index: Index(1), payload }]));
    let mut member = Member::new(stage_config(2), storage);
    member.campaign();
    let vote = Vote { granted: false, committed: EntryId::new(1, 1) };
    member.hear(1, 2, Body::VoteResponse(vote));
    assert_eq!(member.node.committed(), Index(1));
    assert_eq!(*member.node.membership(), after);
    member.campaign();
    assert_eq!(member.node.role(), Leader);
    assert_answers_teach_nothing_else();
}

/// Only a change that is committed, in our log and new to us stops a campaign.
fn assert_answers_teach_nothing_else() {
    let entry = |index, payload| Entry { term: Term(1), index: Index(index), payload };
    let change = Payload::Change(Change::simple(learner(9)).into());
    // What the voter has committed, whether it grants its vote, and what the candidate commits.
    let cases = [((1, 1), false, 0), ((2, 2), false, 0), ((1, 2), true, 0), ((1, 2), false, 2)];
    for ((term, index), granted, commit) in cases {
        let mut storage = storage_of(&[1, 2, 3, 4, 5], &[], hard_state(2, None, 0));
        storage.append(&Entries::new(vec![entry(1, Payload::NOOP), entry(2, change.clone())]));
        let mut member = Member::new(stage_config(1), storage);
        member.campaign();
        member.hear(
            2,
            3,
            Body::VoteResponse(Vote { granted, committed: EntryId::new(term, index) }),
        );
        let expected = (if commit == 0 { Candidate } else { Follower }, Index(commit));
        let case = format!("the voter has committed ({term}, {index}), granted: {granted}");
        assert_eq!((member.node.role(), member.node.committed()), expected, "{case}");
        if granted {
            let _ = member.node.campaign();
            assert_eq!(member.node.committed(), Index(2), "{case}: the next campaign learns it");
        }
    }
}

/// The election that a leader asks for is not held up by those who hear the leader.
#[test]
fn a_transfer_need_not_wait_for_the_lease() {
    let mut cluster = Cluster::configured(3, |config| config.check_quorum = true);
    cluster.campaign(1);
    cluster.heartbeat(1);
    transfer(&mut cluster, 1, 2).unwrap();
    assert_leader(&cluster, 2);
}

#[test]
fn proposals_are_refused_until_a_transfer_is_given_up() {
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    cluster.isolate(3);
    transfer(&mut cluster, 1, 3).unwrap();
    let refused = cluster.member(1).node.propose(Bytes::from_static(b"refused"));
    assert_eq!(refused, Err(ProposeError::Transferring { target: NodeId(3) }));
    cluster.ticks(1, 2 * stage_config(1).election_ticks);
    cluster.propose(1, "taken");
    assert_eq!(cluster.member(1).applied, ["taken"]);
}

#[test]
fn a_change_is_refused_until_the_last_one_is_applied() {
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    let add = |id| Change::simple(Step::AddLearner(NodeId(id)));
    cluster.member(1).node.propose_change(add(4)).unwrap();
    let pending = ChangeError::PendingAt { index: Index(2) };
    assert_eq!(cluster.member(1).node.propose_change(add(5)), Err(ProposeError::Change(pending)));
    cluster.settle();
    cluster.member(1).node.propose_change(add(5)).unwrap();
}

/// In the joint configuration of {1,2,3} and {1,4,5}, node 1 needs one more node of each half.
#[test]
fn elections_and_commits_need_both_halves_of_a_joint_configuration() {
    let removed = [2, 3].map(|id| Step::Remove(NodeId(id)));
    let added = [4, 5].map(|id| Step::AddVoter(NodeId(id)));
    let steps = [removed, added].concat();
    let joint = Change { transition: Transition::JointExplicit, steps, ..Change::default() };
    for (half, other) in [([2, 3], 4), ([4, 5], 2)] {
        let mut member = Member::of(1, &[1, 2, 3]);
        member.node.apply_change(&joint).unwrap();
        member.campaign();
        let hear = |member: &mut Member, ids: &[u64], body: Body| {
            ids.iter().for_each(|id| drop(member.hear(*id, 1, body.clone())));
            (member.node.role(), member.node.committed().0)
        };
        let vote = Body::VoteResponse(Vote::GRANTED);
        assert_eq!(hear(&mut member, &half, vote.clone()), (Candidate, 0), "votes of {half:?}");
        assert_eq!(hear(&mut member, &[other], vote), (Leader, 0));
        let accepted = Body::AppendAccepted { index: Index(1) };
        assert_eq!(hear(&mut member, &half, accepted.clone()), (Leader, 0), "{half:?} have it");
        assert_eq!(hear(&mut member, &[other], accepted), (Leader, 1));
    }
}

/// Lists the incoming voters, the outgoing voters, the learners and the next learners, as in `12/123/4/3`.
fn sets(of: &Membership) -> String {
    let sets = [&of.voters.incoming, &of.voters.outgoing, &of.learners, &of.learners_next];
    sets.map(|set| set.ids().iter().map(|id| id.0.to_string()).collect::<String>()).join("/")
}

fn add(id: u64) -> Step {
    Step::AddVoter(NodeId(id))
}

fn learner(id: u64) -> Step {
    Step::AddLearner(NodeId(id))
}

fn remove(id: u64) -> Step {
    Step::Remove(NodeId(id))
}

#[test]
fn a_simple_change_alters_at_most_one_voter() {
    let from = Membership::of_voters([1, 2]).with_learners([3]);
    let cases: [(&[Step], _); 7] = [
        (&[add(3)], Ok(("123///", 0, 0))),
        (&[add(4)], Ok(("124//3/", 1, 0))),
        (&[learner(2)], Ok(("1//23/", 0, 0))),
        (&[learner(4), remove(3)], Ok(("12//4/", 1, 1))),
        (&[learner(4), learner(5), remove(4)], Ok(("12//35/", 1, 0))),
        (&[add(0), learner(0), Step::Update(NodeId(4))], Ok(("12//3/", 0, 0))),
        (&[add(4), remove(2)], Err(ChangeError::NeedsJoint)),
    ];
    for (steps, expected) in cases {
        let result = confchange::simple(&from, steps);
        let found = result.map(|(to, diff)| (sets(&to), diff.added.len(), diff.removed.len()));
        let expected = expected.map(|(sets, added, removed)| (sets.to_owned(), added, removed));
        assert_eq!(found, expected, "the sets, and the numbers added and removed, after {steps:?}");
    }
}

#[test]
fn a_joint_change_keeps_the_old_voters_until_it_is_left() {
    let from = Membership::of_voters([1, 2, 3]);
    let cases: [(&[Step], &str, &str); 3] = [
        (&[learner(3), add(4)], "124/123//3", "124//3/"),
        (&[learner(3), add(3)], "123/123//", "123///"),
        (&[learner(3), remove(3)], "12/123//", "12///"),
    ];
    for (steps, during, after) in cases {
        let (joint, _) = confchange::enter_joint(&from, true, steps).unwrap();
        assert_eq!((&*sets(&joint), joint.auto_leave), (during, true), "entered by {steps:?}");
        let (left, _) = confchange::leave_joint(&joint).unwrap();
        assert_eq!((&*sets(&left), left.auto_leave), (after, false), "left after {steps:?}");
        assert_eq!(confchange::simple(&joint, &[]).err(), Some(ChangeError::SimpleInJoint));
        assert_eq!(
            confchange::enter_joint(&joint, true, &[]).err(),
            Some(ChangeError::AlreadyJoint)
        );
    }
    assert_eq!(confchange::leave_joint(&from).err(), Some(ChangeError::NotJoint));
    let empty = confchange::enter_joint(&Membership::default(), true, &[add(1)]);
    assert_eq!(empty.err(), Some(ChangeError::NoVoters));
}

#[test]
fn a_joint_vote_is_lost_with_either_half() {
    let steps = [remove(2), remove(3), add(4), add(5)];
    let (joint, _) =
        confchange::enter_joint(&Membership::of_voters([1, 2, 3]), false, &steps).unwrap();
    for refusing in [[2, 3], [4, 5]] {
        let result = joint.voters.vote_result(|id| Some(!refusing.contains(&id.0)));
        assert_eq!(result, VoteResult::Lost, "{refusing:?} are a majority of one half");
    }
}

#[test]
fn a_new_member_is_probed_and_does_not_count_as_silent() {
    let config = tinykv_raft::Config { check_quorum: true, ..stage_config(2) };
    let mut leader = Member::new(config, storage_of(&[2], &[], hard_state(0, None, 0)));
    leader.lead();
    leader.ticks(9);
    leader.node.apply_change(&Change::simple(add(1))).unwrap();
    let sent = leader.work();
    assert!(
        matches!(&sent[..], [it] if matches!(it.body, Body::Append { .. })),
        "expected a probe, got {sent:?}"
    );
    leader.ticks(1);
    assert_eq!(leader.node.role(), Leader, "the new member has had no time to answer");
}

#[test]
fn a_removal_lets_the_smaller_quorum_confirm_reads() {
    for is_noop_committed in [false, true] {
        let mut leader = Member::of(1, &[1, 2]);
        leader.lead();
        if is_noop_committed {
            leader.hear(2, 1, Body::AppendAccepted { index: Index(1) });
        }
        leader.node.read_index(7).unwrap();
        leader.work();
        leader.node.apply_change(&Change::simple(remove(2))).unwrap();
        leader.work();
        let reads: Vec<_> = leader.reads.iter().map(|read| read.result).collect();
        assert_eq!(
            reads,
            [Ok(Index(1))],
            "no-op committed before the removal: {is_noop_committed}"
        );
    }
}

#[test]
fn a_leader_outside_the_group_refuses_proposals() {
    let mut leader = Member::of(1, &[1, 2]);
    leader.lead();
    leader.node.apply_change(&Change::simple(remove(1))).unwrap();
    assert_eq!(leader.node.propose(Bytes::from_static(b"x")), Err(ProposeError::NotMember));
}

#[test]
fn a_transfer_is_announced_once_and_ends_the_lease() {
    let mut cluster =
        Cluster::configured(3, |it| (it.reads, it.check_quorum) = (ReadMode::Lease, true));
    cluster.campaign(1);
    cluster.ticks(1, 9);
    cluster.isolate(1);
    let leader = cluster.member(1);
    leader.node.transfer_leader(NodeId(2)).unwrap();
    let sent: Vec<Body> = leader.work().into_iter().map(|message| message.body).collect();
    assert_eq!(sent, [Body::TimeoutNow], "the target has the whole log");
    let target = NodeId(2);
    assert_eq!(leader.node.transfer_leader(target), Err(TransferError::InProgress { target }));
    leader.node.read_index(7).unwrap();
    leader.ticks(2);
    assert_eq!(leader.reads, [], "after `TimeoutNow`, a read needs a majority again");
    assert_eq!(leader.node.transferee(), Some(target), "the target gets a whole election timeout");
}

#[test]
fn a_transfer_needs_a_voter_and_the_word_of_the_leader() {
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    cluster.member(1).node.apply_change(&Change::simple(learner(3))).unwrap();
    assert_eq!(transfer(&mut cluster, 1, 3), Err(TransferError::NotVoter { target: NodeId(3) }));
    let result = cluster.member(2).step(3, 1, Body::TimeoutNow);
    assert!(matches!(result, Err(StepError::Malformed(_))), "node 3 does not lead, got {result:?}");
}

#[test]
fn a_transfer_sends_a_lagging_target_what_it_lacks() {
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    cluster.isolate(3);
    cluster.propose(1, "x");
    cluster.recover();
    transfer(&mut cluster, 1, 3).unwrap();
    assert_leader(&cluster, 3);
}

#[test]
fn a_transfer_that_ends_lets_a_joint_configuration_be_left() {
    let mut cluster = Cluster::of(3);
    cluster.campaign(1);
    cluster.ignore(|body| matches!(body, Body::TimeoutNow));
    let change = Change { steps: vec![learner(4), learner(5)], ..Change::default() };
    cluster.member(1).node.propose_change(change).unwrap();
    transfer(&mut cluster, 1, 2).unwrap();
    assert!(
        cluster.node(1).membership().voters.is_joint(),
        "nothing is proposed during a transfer"
    );
    transfer(&mut cluster, 1, 1).unwrap();
    assert_eq!(sets(cluster.node(1).membership()), "123//45/", "`abort_transfer` must try again");
}

#[test]
fn a_change_that_cannot_work_is_refused_when_it_is_proposed() {
    let explicit =
        |steps| Change { transition: Transition::JointExplicit, steps, ..Change::default() };
    let refused = |error| Err(ProposeError::Change(error));
    let mut leader = Member::of(1, &[1]);
    leader.lead();
    assert_eq!(leader.node.propose_change(explicit(vec![])), refused(ChangeError::NotJoint));
    let last = Change::simple(remove(1));
    assert_eq!(leader.node.propose_change(last.clone()), refused(ChangeError::RemovesAllVoters));
    leader.node.propose_change(explicit(vec![learner(2)])).unwrap();
    leader.work();
    let simple = Change::simple(learner(3));
    assert_eq!(leader.node.propose_change(simple), refused(ChangeError::AlreadyJoint));
    let config = tinykv_raft::Config { validate_changes: false, ..stage_config(1) };
    let mut leader = Member::new(config, storage_of(&[1], &[], hard_state(0, None, 0)));
    leader.lead();
    assert_eq!(
        leader.node.propose_change(last),
        Ok(EntryId::new(1, 2)),
        "`validate_changes` is off"
    );
}

#[test]
fn a_transfer_outlives_a_change_that_spares_its_target() {
    let mut leader = Member::of(1, &[1, 2, 3]);
    leader.lead();
    leader.node.transfer_leader(NodeId(3)).unwrap();
    leader.node.apply_change(&Change::simple(remove(2))).unwrap();
    assert_eq!(leader.node.transferee(), Some(NodeId(3)), "the target is still a voter");
}

#[test]
fn a_removal_that_commits_entries_tells_the_followers() {
    let mut leader = Member::of(1, &[1, 2, 3, 4]);
    leader.lead();
    leader.hear(2, 1, Body::AppendAccepted { index: Index(1) });
    leader.node.apply_change(&Change::simple(remove(4))).unwrap();
    let sent: Vec<Body> = leader.work().into_iter().map(|message| message.body).collect();
    assert_eq!(
        sent,
        [Body::Commit { index: Index(1) }],
        "two of the remaining three have the no-op"
    );
}
