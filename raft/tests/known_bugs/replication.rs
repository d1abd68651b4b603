//! Entries, acknowledgements and the commit index.

use bytes::Bytes;
use tinykv_raft::{Body, Entries, EntryId, Index, Message, NodeId, ProgressState, Term};

use crate::cluster::{Cluster, Member, hard_state, log_of, stage_config, storage_of};

/// Applied entries no longer count against the quota.
#[test]
fn the_quota_is_given_back() {
    let mut cluster = Cluster::configured(3, |config| config.uncommitted_bytes_max = 4);
    cluster.campaign(1);
    for _ in 0..5 {
        cluster.propose(1, "full");
    }
    assert_eq!(cluster.member(2).applied.len(), 5);
}

/// A long conflicting tail is skipped term by term, not entry by entry.
#[test]
fn a_divergent_tail_is_found_in_few_probes() {
    let tail = [vec![1], vec![2; 500]].concat();
    let ours = [vec![1], vec![3; 500]].concat();
    let mut cluster = Cluster::from_members([
        Member::new(stage_config(1), storage_of(&[1, 2, 3], &ours, hard_state(3, None, 1))),
        Member::new(stage_config(2), storage_of(&[1, 2, 3], &tail, hard_state(3, None, 1))),
    ]);
    cluster.campaign(1);
    assert_eq!(cluster.node(2).last(), cluster.node(1).last());
    let is_refusal = |body: &Body| matches!(body, Body::AppendRejected { .. });
    let refusals = cluster.seen.iter().filter(|message| is_refusal(&message.body)).count();
    assert!((1..=3).contains(&refusals), "{refusals} refusals");
}

/// The answer to a snapshot tells where the follower's log ends, so no probe is needed after it.
#[test]
fn a_restored_follower_is_not_probed() {
    let mut cluster = Cluster::of(3);
    let state = |cluster: &Cluster| cluster.node(1).status().progress[2].state;
    cluster.campaign(1);
    cluster.isolate(3);
    cluster.propose(1, "x");
    cluster.compact(1);
    cluster.recover();
    cluster.ignore(|body| matches!(body, Body::Snapshot(_)));
    cluster.heartbeat(1);
    assert_eq!(state(&cluster), ProgressState::Snapshot(Index(2)));
    cluster.send(3, 1, 1, Body::AppendAccepted { index: Index(2) });
    assert_eq!(state(&cluster), ProgressState::Replicate);
}

/// A late append whose entries are all there cuts nothing off.
#[test]
fn a_late_append_deletes_nothing() {
    let mut member =
        Member::new(stage_config(2), storage_of(&[1, 2, 3], &[1, 1, 1], hard_state(1, None, 0)));
    let entries = Entries::new(log_of(&[1]));
    let prev = EntryId::default();
    let sent = member.hear(1, 1, Body::Append { prev, commit: Index(0), entries });
    assert_eq!(sent[0].body, Body::AppendAccepted { index: Index(1) });
    assert_eq!(member.terms(), [1, 1, 1]);
}

/// Bytes on their way are forgotten with the messages, or the window would close for good.
#[test]
fn a_byte_window_opens_again_after_losses() {
    let mut cluster = Cluster::configured(3, |config| {
        config.message_bytes_max = 64;
        config.inflight_bytes_max = 64;
    });
    cluster.campaign(1);
    for _ in 0..4 {
        cluster.isolate(2);
        for _ in 0..4 {
            cluster.propose(1, "a command of forty bytes or a little more");
        }
        cluster.member(1).node.report_unreachable(NodeId(2));
        cluster.recover();
        (0..4).for_each(|_| cluster.heartbeat(1));
        assert_eq!(cluster.node(2).last(), cluster.node(1).last());
    }
}

/// A message that comes late carries an older commit index.
#[test]
fn the_commit_index_never_falls() {
    let mut member =
        Member::new(stage_config(2), storage_of(&[1, 2, 3], &[1; 4], hard_state(1, None, 0)));
    let message = |body| Message { from: NodeId(1), to: NodeId(2), term: Term(1), body };
    // Nothing of it is applied yet.
    member.node.step(message(Body::Heartbeat { commit: Index(3), round: 2 })).unwrap();
    for body in [
        Body::Heartbeat { commit: Index(1), round: 1 },
        Body::Commit { index: Index(2) },
        Body::Append { prev: EntryId::new(1, 4), commit: Index(1), entries: Entries::default() },
    ] {
        member.node.step(message(body)).unwrap();
        assert_eq!(member.node.committed(), Index(3));
    }
}

/// The same inputs give the same messages in the same order, in every process.
#[test]
fn messages_leave_in_the_order_of_ids() {
    let mut leader = Member::of(1, &[1, 2, 3, 4, 5]);
    leader.lead();
    (2..=5).for_each(|id| drop(leader.hear(id, 1, Body::AppendAccepted { index: Index(1) })));
    for _ in 0..20 {
        leader.node.propose(Bytes::from_static(b"x")).unwrap();
        let to: Vec<u64> = leader.work().iter().map(|message| message.to.0).collect();
        assert_eq!(to, [2, 3, 4, 5]);
    }
}
