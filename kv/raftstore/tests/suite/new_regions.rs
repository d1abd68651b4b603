//! The beginning of a region that splits off on stores with links.

use std::collections::BTreeSet;
use std::ops::Range;

use peerproto::peer::{PeerMessage, RegionId};
use raft::{Body, NodeId};
use raftstore_testkit::{Host, Net, REGION};
use tinykv_raftstore::{NewRegion, Split, format};

use crate::script::{
    RIGHT, change, linked, linked_with, only_appends_of_first, pass, raft_body, resume, split,
    split_off,
};

/// The term in which a region begins.
const FIRST_TERM: u64 = 5;

fn asks_for_vote(message: &PeerMessage) -> bool {
    matches!(raft_body(message), Some(Body::RequestPreVote { .. } | Body::RequestVote { .. }))
}

/// Returns the stores that lead the new region, each with its term.
fn leaders(net: &Net) -> Vec<(u64, u64)> {
    let term = |(id, host): (&u64, &Host)| Some((*id, host.store.leading_term(RIGHT)?.0));
    net.hosts.iter().filter_map(term).collect()
}

#[test]
fn the_proposer_leads_without_a_vote_or_an_entry() {
    let mut net = linked();
    net.hold(asks_for_vote);
    split(&mut net);
    assert_eq!((leaders(&net), net.held.len()), (vec![(1, FIRST_TERM)], 0));
    for store in 1..=3 {
        let status = net.host(store).status(RIGHT);
        assert_eq!((status.leader.map(|it| it.id.0), status.last), (Some(11), status.truncated));
    }
    net.propose(1, "z+.");
    assert_eq!(net.host(1).answers, [Ok(())]);
}

#[test]
fn a_write_ends_as_soon_as_a_follower_has_split() {
    // The second is too large for a message that is kept until the split.
    for value in [".".to_owned(), ".".repeat(2000)] {
        let mut net = linked();
        [2, 3].into_iter().for_each(|store| net.host(store).is_applier_paused = true);
        split(&mut net);
        net.propose(1, &format!("z+{value}"));
        assert_eq!(net.host(1).answers, []);
        resume(&mut net, 2);
        assert_eq!(net.host(1).answers, [Ok(())], "{} bytes", value.len());
    }
}

/// The ids of the regions that [`split_widely`] creates. Their logs do not fit in one batch of the wal.
const PARTS: Range<u64> = 2..300;

fn with_small_batches() -> Net {
    linked_with(|config| config.batch_bytes_max = 4 << 10)
}

fn split_widely(net: &mut Net) {
    let part = |id: u64| {
        let peers = (1..=3).map(|store| NodeId(100 * id + store)).collect();
        NewRegion { id: RegionId(id), start: format!("m{id:03}").into(), peers }
    };
    let store = &mut net.host(1).store;
    let (epoch, parts) = (store.region(REGION).unwrap().epoch, PARTS.map(part).collect());
    store.split(0, REGION, &Split { epoch, parts }, 100);
    net.settle();
}

#[test]
fn a_late_follower_needs_no_snapshot_for_the_many_parts_of_a_split() {
    let mut net = with_small_batches();
    net.host(3).is_applier_paused = true;
    split_widely(&mut net);
    assert_eq!(empty_peers(&mut net, PARTS), 0);
    resume(&mut net, 3);
    assert!(PARTS.into_iter().all(|id| net.host(3).status(RegionId(id)).leader.is_some()));
}

#[test]
fn a_store_starts_with_any_number_of_the_logs_of_a_split() {
    let mut net = with_small_batches();
    net.host(3).fs.record();
    split_widely(&mut net);
    let (host, mut counts) = (net.host(3), BTreeSet::new());
    for point in host.fs.recorded() {
        for restarted in host.after_power_loss(&point.fs()) {
            let has = |id: &u64| restarted.store.region(RegionId(*id)).is_some();
            counts.insert(PARTS.filter(has).count());
        }
    }
    assert_eq!(Vec::from_iter(counts), [0, PARTS.count()]);
}

#[test]
fn the_logs_of_many_regions_are_truncated_at_once() {
    let mut net = with_small_batches();
    split_widely(&mut net);
    PARTS.for_each(|id| net.propose(1, &format!("m{id:03}+.")));
    net.host(1).store.free_log(&Vec::from_iter(PARTS.map(|id| (format::group(RegionId(id)), 1))));
    net.tick(1, 2);
    assert!(PARTS.into_iter().all(|id| net.host(1).status(RegionId(id)).truncated.index.0 == 6));
}

/// Region 3 splits off region 2, of which store 3 hears late, or not at all.
#[test]
fn a_message_to_the_end_of_a_chain_of_splits_waits_while_the_chain_advances() {
    for (ticks, empty) in [(3, 0), (6, 1)] {
        let mut net = linked();
        net.host(3).is_applier_paused = true;
        net.hold(|message| message.region == RIGHT && message.to.store.0 == 3);
        split(&mut net);
        split_off(&mut net, 3, "r");
        pass(&mut net, 3);
        resume(&mut net, 3);
        pass(&mut net, ticks);
        assert_eq!(empty_peers(&mut net, 2..4), empty, "after {ticks} ticks");
    }
}

/// Returns the number of these regions for which store 3 has a peer without data.
fn empty_peers(net: &mut Net, ids: Range<u64>) -> usize {
    let store = &net.host(3).store;
    ids.filter_map(|id| store.region(RegionId(id))).filter(|it| it.peers.is_empty()).count()
}

/// Stores 1 and 2 both lead the parent when they apply the split.
#[test]
fn a_later_leader_of_the_parent_does_not_lead_the_first_term() {
    let mut net = linked();
    net.hold(|message| message.region == RIGHT);
    net.host(2).is_applier_paused = true;
    split(&mut net);
    net.host(1).store.transfer_leader(REGION, NodeId(20)).unwrap();
    net.settle();
    assert!(net.host(2).store.is_leader(REGION));
    resume(&mut net, 2);
    assert!(net.host(2).store.region(RIGHT).is_some());
    assert_eq!(leaders(&net), [(1, FIRST_TERM)]);
}

/// It may have sent entries that its own log has lost, and would give their indexes to others.
#[test]
fn the_proposer_does_not_lead_the_first_term_again_after_a_power_loss() {
    let mut net = linked();
    net.host(1).fs.record();
    split(&mut net);
    let (host, mut begun) = (net.host(1), 0);
    for point in host.fs.recorded() {
        for mut restarted in host.after_power_loss(&point.fs()) {
            restarted.store.open_links(2);
            restarted.work();
            begun += usize::from(restarted.store.region(RIGHT).is_some());
            assert!(!restarted.store.is_leader(RIGHT), "after `{}`", point.what);
        }
    }
    assert!(begun > 0);
}

/// A store does not start with a snapshot in its engine whose region has no log.
#[test]
fn a_snapshot_waits_until_the_log_of_the_new_region_is_durable() {
    let mut net = linked();
    net.host(3).is_applier_paused = true;
    net.hold(|message| message.region == RIGHT && message.to.store.0 == 3);
    split(&mut net);
    net.propose(1, "z+.");
    net.host(1).store.free_log(&[(format::group(RIGHT), 1)]);
    net.hold(|_| false);
    net.host(3).is_log_paused = true;
    resume(&mut net, 3);
    net.tick(1, 5);
    assert_eq!(net.host(1).status(RIGHT).truncated.index.0, 6, "store 3 needs a snapshot");
    let host = net.host(3);
    for restarted in host.after_power_loss(&host.fs) {
        assert_eq!(restarted.status(RIGHT).region.start, "m");
    }
    host.is_log_paused = false;
    net.tick(1, 30);
    assert_eq!(net.host(3).data(), ["z=."]);
}

/// Nor does it start if the engine says that such a region was merged.
#[test]
fn a_merge_waits_until_the_log_of_its_source_is_durable() {
    let mut net = linked();
    net.host(3).is_applier_paused = true;
    net.hold(only_appends_of_first);
    split(&mut net);
    net.propose(1, "z+.");
    net.host(1).store.merge(0, REGION, RIGHT, 100);
    net.tick(1, 4);
    assert_eq!(net.host(1).store.region(RIGHT), None, "store 1 has merged it");
    net.hold(|_| false);
    net.host(3).is_log_paused = true;
    resume(&mut net, 3);
    net.tick(1, 3);
    let host = net.host(3);
    assert_eq!(host.store.region(RIGHT), None, "store 3 has begun to merge it");
    for restarted in host.after_power_loss(&host.fs) {
        assert!(restarted.store.region_of(b"z").is_some());
    }
    host.is_log_paused = false;
    net.settle();
    assert_eq!(net.host(3).data(), ["z=."]);
    assert_eq!(net.host(3).status(REGION).region.end, "");
}

/// Store 3 applies the split of region 3 with the last entries of a merge, when the parent's peer is gone. Were region 3
/// in its engine alone, the snapshot of region 4 would be installed inside it, and be erased with its old range.
#[test]
fn a_split_among_the_last_entries_of_a_merged_region_begins_its_parts() {
    let mut net = linked();
    split(&mut net);
    net.hold(|message| message.to.store.0 == 3);
    split_off(&mut net, 3, "r");
    net.host(1).store.merge(0, REGION, RIGHT, 100);
    net.tick(1, 4);
    assert_eq!(net.host(1).store.region(RIGHT), None, "store 1 has merged it");
    split_off(&mut net, 4, "w");
    net.propose(1, "s+.");
    net.propose(1, "z+.");
    net.host(1).store.free_log(&[3, 4].map(|id| (format::group(RegionId(id)), 1)));
    type Holds = fn(&PeerMessage) -> bool;
    let steps: [Holds; 3] = [
        |it| it.to.store.0 == 3 && it.region != REGION,
        |it| it.to.store.0 == 3 && it.region == RegionId(3),
        |_| false,
    ];
    for holds in steps {
        net.hold(holds);
        pass(&mut net, 30);
    }
    assert_eq!(net.host(3).data(), ["s=.", "z=."]);
}

/// Store 3 applies its own removal from a region, and a split of it, with the last entries of a merge.
#[test]
fn a_part_without_a_peer_on_this_store_is_removed() {
    let mut net = linked();
    split(&mut net);
    net.propose(1, "z+.");
    net.hold(|it| it.to.store.0 == 3 && it.region != REGION);
    change(&mut net, 31, true);
    split_off(&mut net, 3, "r");
    change(&mut net, 33, false);
    net.host(3).fs.record();
    net.host(1).store.merge(0, REGION, RIGHT, 100);
    net.tick(1, 4);
    let host = net.host(3);
    assert_eq!((host.status(REGION).region.end, host.data()), ("r".into(), Vec::new()));
    for point in host.fs.recorded() {
        for restarted in host.after_power_loss(&point.fs()) {
            assert_eq!(restarted.store.region(RegionId(3)), None, "after `{}`", point.what);
        }
    }
}
