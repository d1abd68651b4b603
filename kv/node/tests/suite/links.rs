//! Heartbeats, commit indexes and read confirmations by pair of stores.

use proto::peer::{Peer, PeerBody, RegionId, StoreId};
use proto::store::StoreMessage;
use raft::ReadMode;
use raftstore::{NewRegion, PeerChange, Split};
use tinykv_node::{Report, Request};

use crate::cluster::{CHECK_TICKS, Cluster, DEADLINE_TICKS, STORES, WAL_CACHE_BYTES, key};
use crate::heap;
use crate::hibernation::{found, get, put};

const REGIONS: u64 = 6;

/// Opens a cluster in which these stores have links, and writes "old" to every region.
pub(crate) fn cluster(linked: &[u64]) -> Cluster {
    let mut cluster = Cluster::open(REGIONS, ReadMode::Quorum, None);
    cluster.link(linked);
    for region in 1..=REGIONS {
        let call = cluster.ask(1, put(region, "old"));
        cluster.until("it is written", |cluster| cluster.answers.contains_key(&call));
    }
    cluster.ticks(5);
    cluster
}

fn applied(cluster: &Cluster, region: u64) -> [raft::Index; 3] {
    STORES.map(|store| cluster.raft(store).readable_index(RegionId(region)))
}

fn is_led_without(cluster: &Cluster, region: u64, store: u64) -> bool {
    STORES.iter().any(|other| *other != store && cluster.raft(*other).is_leader(RegionId(region)))
}

#[test]
fn followers_learn_a_commit_without_a_message_of_the_region() {
    let mut cluster = cluster(&STORES);
    let (leader, before) = (cluster.leader(2), cluster.peer_messages);
    let call = cluster.ask(leader, put(2, "new"));
    assert!(cluster.answers[&call].is_ok());
    cluster.ticks(4);
    assert_eq!(applied(&cluster, 2), [applied(&cluster, 2)[leader as usize - 1]; 3]);
    assert_eq!(cluster.peer_messages - before, 4, "two appends and their answers");
}

#[test]
fn followers_apply_a_run_of_writes_together() {
    let mut cluster = cluster(&STORES);
    let leader = cluster.leader(2);
    let follower = leader % 3 + 1;
    let batches = |cluster: &Cluster| cluster.disk(follower).0.stats().batches;
    let before = batches(&cluster);
    for _ in 0..20 {
        let call = cluster.ask(leader, put(2, "new"));
        assert!(cluster.answers[&call].is_ok());
    }
    assert_eq!(batches(&cluster), before);
    cluster.ticks(2);
    assert!(batches(&cluster) - before <= 2);
    assert_eq!(applied(&cluster, 2), [applied(&cluster, 2)[leader as usize - 1]; 3]);
}

#[test]
fn a_write_that_is_alone_in_its_region_takes_few_allocations() {
    let regions = 200;
    let mut cluster = Cluster::open(regions, ReadMode::Quorum, None);
    cluster.link(&STORES);
    cluster.ask(1, put(1, "old"));
    cluster.ticks(60);
    let puts: Vec<_> = (1..=regions).map(|it| (it, cluster.leader(it), put(it, "new"))).collect();
    cluster.answers.clear();
    let allocations = heap::allocations_of(|| {
        for (call, leader, put) in puts {
            cluster.node(leader).request(Request::new(put.into(), DEADLINE_TICKS, call));
        }
        cluster.settle();
        cluster.ticks(4);
    });
    assert_eq!(cluster.answers.values().flatten().count() as u64, regions);
    assert_eq!(STORES.map(|store| cluster.hibernating_on(store)), [regions; 3]);
    assert!(allocations <= 75 * regions, "{} for each, on all stores", allocations / regions);
}

#[test]
fn a_follower_reads_a_write_without_waiting_for_a_tick() {
    let mut cluster = cluster(&STORES);
    let leader = cluster.leader(2);
    cluster.ask(leader, put(2, "new"));
    let call = cluster.ask(leader % 3 + 1, get(2));
    assert_eq!(cluster.answers.get(&call), Some(&found("new")));
}

#[test]
fn the_regions_of_a_silent_store_get_new_leaders_without_a_request() {
    let mut cluster = cluster(&STORES);
    let lost = cluster.leader(1);
    cluster.silent.insert(lost);
    let ticks = cluster.until("others lead", |cluster| {
        (1..=REGIONS).all(|region| is_led_without(cluster, region, lost))
    });
    assert!(ticks <= 50, "it took {ticks} ticks");
}

#[test]
fn a_store_that_was_away_catches_up_without_a_request() {
    let mut cluster = cluster(&STORES);
    let leader = cluster.leader(2);
    cluster.silent.insert(leader % 3 + 1);
    cluster.ask(leader, put(2, "new"));
    cluster.ticks(60);
    cluster.silent.clear();
    let last = applied(&cluster, 2)[leader as usize - 1];
    cluster
        .until("all have applied it", |cluster| applied(cluster, 2).iter().all(|it| *it >= last));
}

/// The old leader is paused, so it has no reason to doubt that it leads.
#[test]
fn a_deposed_leader_is_not_confirmed_for_a_read() {
    let mut cluster = cluster(&STORES);
    let old = cluster.leader(2);
    cluster.silent.insert(old);
    for _ in 0..60 {
        STORES.iter().filter(|it| **it != old).for_each(|it| cluster.node(*it).tick());
        cluster.settle();
    }
    let new = cluster.leader(2);
    let call = cluster.ask(new, put(2, "new"));
    assert!(cluster.answers[&call].is_ok() && cluster.raft(old).is_leader(RegionId(2)));
    cluster.silent.clear();
    let call = cluster.ask(old, get(2));
    cluster.until("it is answered", |cluster| cluster.answers.contains_key(&call));
    assert_eq!(cluster.answers[&call], found("new"));
}

#[test]
fn a_store_without_links_keeps_its_leaders_and_serves() {
    let mut cluster = cluster(&[1, 2]);
    let terms = |cluster: &Cluster| -> Vec<_> {
        (1..=REGIONS).map(|id| cluster.raft(3).status(RegionId(id)).unwrap().term).collect()
    };
    let before = terms(&cluster);
    for round in 0..100 {
        let region = 1 + round % REGIONS;
        cluster.ask(1 + round % 2, put(region, "new"));
        let call = cluster.ask(3, get(region));
        assert_eq!(cluster.answers.get(&call), Some(&found("new")));
        cluster.tick();
    }
    assert_eq!(terms(&cluster), before);
}

#[test]
fn old_entries_for_a_lagging_follower_are_read_by_the_driver() {
    let mut cluster = cluster(&STORES);
    let leader = cluster.leader(2);
    cluster.raft_mut(leader).defer_log_reads();
    let lagging = leader % 3 + 1;
    cluster.starved.insert(lagging);
    // Each write takes a block of at least 64 bytes, so the first ones have left the cache.
    for _ in 0..WAL_CACHE_BYTES / 64 {
        cluster.ask(leader, put(2, "new"));
    }
    let last = applied(&cluster, 2)[leader as usize - 1];
    cluster.starved.clear();
    cluster.until("a read is asked for", |cluster| !cluster.log_reads.is_empty());
    assert!(applied(&cluster, 2)[lagging as usize - 1] < last);
    let call = cluster.ask(leader, put(2, "newer"));
    assert!(cluster.answers[&call].is_ok(), "the store goes on meanwhile");

    cluster.log_reads.clear();
    cluster.until("the lost read comes again", |cluster| !cluster.log_reads.is_empty());
    while let Some(read) = cluster.log_reads.pop() {
        cluster.node(leader).log_read(read.run());
        cluster.settle();
    }
    cluster.ticks(2);
    assert!(applied(&cluster, 2)[lagging as usize - 1] > last);
    assert_eq!(cluster.raft(lagging).metrics().snapshots_installed, 0);
}

/// A learner does not campaign, so its followers would wait for it as long as the link to its store is up.
#[test]
fn a_demoted_leader_is_replaced_though_its_first_notice_is_lost() {
    let mut cluster = cluster(&STORES);
    let old = cluster.leader(2);
    let status = cluster.raft(old).status(RegionId(2)).unwrap();
    let peer = Peer { learner: true, ..status.peer };
    let change = PeerChange { epoch: status.region.epoch, peer, ..PeerChange::default() };
    cluster.raft_mut(old).change_peer(1, RegionId(2), change, 100);
    for _ in 0..10 {
        STORES.iter().for_each(|store| cluster.drain(*store));
        for (from, to, message) in std::mem::take(&mut cluster.messages) {
            if !matches!(&message, StoreMessage::Peer(it) if it.body == PeerBody::WakeUp) {
                cluster.node(to).step(StoreId(from), message);
            }
        }
    }
    assert!(!cluster.raft(old).is_leader(RegionId(2)));
    cluster.until("another store leads", |cluster| is_led_without(cluster, 2, old));
}

/// Removes a follower of region 2.
fn remove_peer(cluster: &mut Cluster, store: u64) {
    let remove = proto::admin::Request::RemovePeer { region: 2, store };
    let call = cluster.ask(cluster.leader(2), tinykv_node::Op::Admin(remove));
    assert!(cluster.answers[&call].is_ok(), "{:?}", cluster.answers[&call]);
}

/// The link to the leader's store stays up, so nothing else would tell it for minutes, and a drain would not end.
#[test]
fn a_follower_that_misses_its_removal_soon_gives_its_copy_up() {
    let mut cluster = cluster(&STORES);
    let leader = cluster.leader(2);
    let removed = leader % 3 + 1;
    cluster.starved.insert(removed);
    remove_peer(&mut cluster, removed);
    let is_gone = |cluster: &Cluster| cluster.raft(removed).region(RegionId(2)).is_none();
    let ticks = cluster.until("the removed peer is destroyed", is_gone);
    assert!(ticks <= 30, "it took {ticks} ticks");
    assert_eq!(cluster.node(removed).status().unwrap().unready, None);
}

#[test]
fn a_follower_that_misses_the_first_notices_of_its_removal_soon_gives_its_copy_up() {
    let mut cluster = cluster(&STORES);
    let (leader, region) = (cluster.leader(2), RegionId(2));
    let removed = leader % 3 + 1;
    cluster.deaf = Some((removed, region));
    remove_peer(&mut cluster, removed);
    cluster.ticks(40);
    cluster.deaf = None;
    let ticks = cluster.until("it is destroyed", |it| it.raft(removed).region(region).is_none());
    assert!(ticks <= 60, "it took {ticks} ticks");

    cluster.ticks(300);
    let before = cluster.peer_messages;
    cluster.ticks(400);
    let questions = cluster.peer_messages - before;
    assert!(questions <= 6 * REGIONS, "{questions} messages: the notices go on");
}

/// The message that creates it may take the other connection, or be kept for a split.
#[test]
fn a_peer_that_is_created_after_its_removal_soon_ends() {
    let mut cluster = cluster(&STORES);
    let (leader, region) = (cluster.leader(2), RegionId(2));
    let removed = leader % 3 + 1;
    remove_peer(&mut cluster, removed);
    cluster.ticks(400);
    let add = proto::admin::Request::AddPeer { region: 2, store: removed, learner: true };
    cluster.deaf = Some((removed, region));
    cluster.ask(leader, tinykv_node::Op::Admin(add));
    let to_new_peer = |(_, to, message): &(u64, u64, StoreMessage)| {
        *to == removed && matches!(message, StoreMessage::Peer(it) if it.body.begins_peer())
    };
    let next_tick = |_| {
        cluster.settle();
        cluster.node(leader).tick();
        cluster.drain(leader);
        cluster.messages.iter().find(|it| to_new_peer(it)).cloned()
    };
    let (.., late) = (0..10).find_map(next_tick).expect("the leader probes the new peer");
    remove_peer(&mut cluster, removed);
    cluster.deaf = None;
    cluster.node(removed).step(StoreId(leader), late);
    cluster.settle();
    assert!(cluster.raft(removed).region(region).is_some_and(|it| it.peers.is_empty()));
    let ticks = cluster.until("it is destroyed", |it| it.raft(removed).region(region).is_none());
    assert!(ticks <= 40, "it took {ticks} ticks");
}

/// The link hides that its leader is silent, and the repair keeps it from hibernating.
#[test]
fn a_damaged_follower_that_misses_every_word_of_its_removal_gives_its_copy_up() {
    let mut cluster = cluster(&STORES);
    let (leader, region) = (cluster.leader(2), RegionId(2));
    let removed = leader % 3 + 1;
    cluster.deaf = Some((removed, region));
    remove_peer(&mut cluster, removed);
    cluster.raft_mut(removed).found_damaged(region, "a bad checksum".to_owned());
    cluster.ticks(320);
    cluster.deaf = None;
    assert!(cluster.raft(removed).is_data_damaged(region));
    cluster.ticks(CHECK_TICKS + 200);
    assert_eq!(cluster.raft(removed).region(region), None);
}

/// Removes the leader of region 2 while its store is paused, so that it never sees a link go down. Returns that store.
fn remove_paused_leader(cluster: &mut Cluster) -> u64 {
    let paused = cluster.leader(2);
    let tick_others = |cluster: &mut Cluster| {
        for _ in 0..100 {
            STORES.iter().filter(|it| **it != paused).for_each(|it| cluster.node(*it).tick());
            cluster.settle();
        }
    };
    cluster.silent.insert(paused);
    tick_others(cluster);
    let remove = proto::admin::Request::RemovePeer { region: 2, store: paused };
    let call = cluster.ask(cluster.leader(2), tinykv_node::Op::Admin(remove));
    tick_others(cluster);
    assert!(cluster.answers[&call].is_ok(), "{:?}", cluster.answers[&call]);
    assert!(cluster.raft(paused).is_leader(RegionId(2)));
    cluster.silent.clear();
    paused
}

#[test]
fn a_leader_that_misses_its_removal_gives_its_copy_up() {
    let mut cluster = cluster(&STORES);
    let removed = remove_paused_leader(&mut cluster);
    cluster.ticks(60);
    assert_eq!(cluster.raft(removed).region(RegionId(2)), None);
}

#[test]
fn a_leader_that_misses_its_removal_soon_makes_room_for_its_successor() {
    let mut cluster = cluster(&STORES);
    let removed = remove_paused_leader(&mut cluster);
    let add = proto::admin::Request::AddPeer { region: 2, store: removed, learner: true };
    cluster.ask(cluster.leader(2), tinykv_node::Op::Admin(add));
    cluster.ticks(60);
    assert!(!cluster.raft(removed).is_leader(RegionId(2)));
    assert_eq!(applied(&cluster, 2), [applied(&cluster, 2)[0]; 3]);
}

#[test]
fn a_store_that_has_missed_a_split_serves_both_parts_while_it_waits_for_its_snapshots() {
    let regions = 200;
    let mut cluster = Cluster::open(regions, ReadMode::Quorum, None);
    cluster.link(&STORES);
    cluster.silent.insert(3);
    cluster.until("others lead", |it| (1..=regions).all(|id| is_led_without(it, id, 3)));
    let (leader, parent, new) = (cluster.leader(regions), RegionId(regions), RegionId(900));
    let start = tinykv_node::format::encode_key(key(regions + 1).as_bytes());
    let parts = vec![NewRegion { id: new, start, peers: STORES.map(raft::NodeId).to_vec() }];
    let epoch = cluster.raft(leader).region(parent).unwrap().epoch;
    cluster.raft_mut(leader).split(u64::MAX, parent, &Split { epoch, parts }, 100);
    cluster.ticks(5);
    cluster.raft_mut(leader).transfer_leader(new, raft::NodeId(3 - leader)).unwrap();
    cut_logs_and_return(&mut cluster, regions);
    let calls = [cluster.ask(3, get(regions)), cluster.ask(3, put(regions + 1, "newer"))];
    let ticks =
        cluster.until("it answers", |it| calls.iter().all(|call| it.answers.contains_key(call)));
    assert!(ticks <= 5, "after {ticks} ticks");
    assert_eq!(cluster.raft(3).region(parent).unwrap().epoch, epoch, "it still waits");
    assert_eq!(cluster.answers[&calls[0]], found("new"));
    let call = cluster.ask(3, get(regions + 1));
    assert_eq!(cluster.answers.get(&call), Some(&found("newer")));
}

/// Returns a cluster whose third store has just begun to get the snapshots that it needs for all regions.
fn catching_up(regions: u64) -> Cluster {
    let mut cluster = Cluster::open(regions, ReadMode::Quorum, None);
    cluster.link(&STORES);
    cluster.silent.insert(3);
    cluster.until("others lead", |it| (1..=regions).all(|id| is_led_without(it, id, 3)));
    cut_logs_and_return(&mut cluster, regions);
    cluster
}

/// Writes to all regions, truncates their logs, and lets the third store return.
fn cut_logs_and_return(cluster: &mut Cluster, regions: u64) {
    (1..=regions).for_each(|id| _ = cluster.ask(1, put(id, "new")));
    cluster.ticks(5);
    let all: Vec<_> = (1..=regions).map(|id| (wal::GroupId(id), 0)).collect();
    [1, 2].into_iter().for_each(|store| cluster.raft_mut(store).free_log(&all));
    cluster.ticks(15);
    cluster.silent.clear();
    cluster.until("they begin", |it| it.raft(3).metrics().snapshots_installed > 0);
}

#[test]
fn a_follower_that_lags_leaves_its_reads_to_the_leader() {
    let regions = 200;
    let mut cluster = catching_up(regions);
    let applied = |it: &Cluster, store, id| it.raft(store).readable_index(RegionId(id));
    let lags = |it: &Cluster, id| applied(it, 3, id) < applied(it, 1, id);
    let last = (1..=regions).rev().find(|id| lags(&cluster, *id)).unwrap();
    let call = cluster.ask(3, get(last));
    let ticks = cluster.until("it is answered", |it| it.answers.contains_key(&call));
    assert!(ticks <= 4, "after {ticks} ticks");
    assert_eq!(cluster.answers[&call], found("new"));
    assert!(lags(&cluster, last));
    let call = cluster.ask(3, get(last));
    assert_eq!(cluster.answers.get(&call), Some(&found("new")), "the next one does not wait");
    cluster.until("it has caught up", |it| !lags(it, last));
    let indexes = |it: &mut Cluster| it.node(3).summary().unwrap().counts.forwarded_reads;
    let before = indexes(&mut cluster);
    let call = cluster.ask(3, get(last));
    assert_eq!(cluster.answers[&call], found("new"));
    assert_eq!(indexes(&mut cluster), before + 1, "it reads its own copy again");
}

#[test]
fn regions_hibernate_while_they_wait_to_send_a_snapshot() {
    let regions = 120;
    let mut cluster = catching_up(regions);
    cluster.ticks(1);
    let is_awake = |id: &u64| !cluster.raft(cluster.leader(*id)).hibernates(RegionId(*id));
    let awake = (1..=regions).filter(is_awake).count();
    assert!(awake <= 60, "{awake} leaders are awake");
    // A region that needs the returned store for a majority goes first.
    let urgent = (1..=regions).rev().find(|id| cluster.leader(*id) == 1).unwrap();
    cluster.starved.insert(2);
    cluster.node(1).report(Report::Disconnected(StoreId(2)));
    let call = cluster.ask(1, put(urgent, "newer"));
    let ticks = cluster.until("it is answered", |it| it.answers.contains_key(&call));
    assert!(cluster.answers[&call].is_ok() && ticks <= 4, "after {ticks} ticks");
    cluster.starved.clear();
    cluster.node(1).announced(StoreId(2), true);
    cluster.until("all arrive", |it| it.raft(3).metrics().snapshots_installed >= regions);
}

#[test]
fn the_peers_of_a_missed_split_hibernate_while_they_wait_for_their_snapshots() {
    let (mut cluster, parts) = (cluster(&STORES), 900..1200);
    cluster.silent.insert(3);
    cluster.until("others lead", |it| (1..=REGIONS).all(|id| is_led_without(it, id, 3)));
    let part = |id| {
        let start = tinykv_node::format::encode_key(key(id).as_bytes());
        NewRegion { id: RegionId(id), start, peers: STORES.map(raft::NodeId).to_vec() }
    };
    let (leader, parent) = (cluster.leader(REGIONS), RegionId(REGIONS));
    let epoch = cluster.raft(leader).region(parent).unwrap().epoch;
    let split = Split { epoch, parts: parts.clone().map(part).collect() };
    cluster.raft_mut(leader).split(u64::MAX, parent, &split, 100);
    cluster.ticks(5);
    cut_logs_and_return(&mut cluster, REGIONS);
    cluster.ticks(20);
    let is_empty =
        |id: &u64| cluster.raft(3).region(RegionId(*id)).is_some_and(|it| it.peers.is_empty());
    let empty = Vec::from_iter(parts.clone().filter(is_empty));
    let awake = empty.iter().filter(|id| !cluster.raft(3).hibernates(RegionId(**id))).count();
    assert!(empty.len() > 100 && awake <= 30, "{awake} of {} are awake", empty.len());
    let has_data =
        |it: &Cluster, id| it.raft(3).region(RegionId(id)).is_some_and(|it| !it.peers.is_empty());
    cluster.until("all arrive", |it| parts.clone().all(|id| has_data(it, id)));
}

#[test]
fn a_store_that_is_lost_again_gets_no_turns() {
    let regions = 120;
    let mut cluster = catching_up(regions);
    cluster.silent.insert(3);
    cluster.ticks(600);
    let given_up: u64 = [1, 2].map(|it| cluster.raft(it).metrics().snapshots_given_up).iter().sum();
    assert!(given_up <= 32, "{given_up} transfers have begun in vain");
    cluster.silent.clear();
    cluster.until("all arrive", |it| it.raft(3).metrics().snapshots_installed >= regions);
}

#[test]
fn a_hibernating_peer_asks_few_stores_whether_it_is_a_member() {
    let mut cluster = cluster(&STORES);
    for store in 4..=100 {
        cluster.silent.insert(store);
        cluster.raft_mut(1).set_address(StoreId(store), format!("peer-{store}"));
    }
    let before = cluster.peer_messages;
    cluster.ticks(CHECK_TICKS);
    let asked = cluster.peer_messages - before;
    assert!((7 * REGIONS..=11 * REGIONS).contains(&asked), "{asked} questions");
}

/// Returns the most raft messages of a tick while a cluster starts, while a store is lost, and while it returns.
fn peaks(wakes_max: usize) -> [u64; 3] {
    let regions = 90;
    let mut cluster = Cluster::open(regions, ReadMode::Quorum, None);
    STORES.into_iter().for_each(|store| cluster.raft_mut(store).limit_wakes(wakes_max));
    cluster.link(&STORES);
    [None, Some(3), None].map(|lost| {
        cluster.silent = lost.into_iter().collect();
        let tick = |_| {
            let before = cluster.peer_messages;
            cluster.tick();
            cluster.peer_messages - before
        };
        let peak = (0..130).map(tick).max().unwrap();
        assert!((1..=regions).all(|id| is_led_without(&cluster, id, lost.unwrap_or(0))));
        assert!(lost.is_some() || cluster.hibernating_on(3) == regions);
        peak
    })
}

#[test]
fn regions_wake_in_turns() {
    let (paced, at_once) = (peaks(1), peaks(usize::MAX));
    assert!(paced.iter().zip(at_once).all(|(it, other)| 2 * it < other), "{paced:?} {at_once:?}");
}

#[test]
fn a_request_does_not_wait_for_its_region_to_wake_in_turns() {
    let regions = 200;
    let mut cluster = Cluster::open(regions, ReadMode::Quorum, None);
    STORES.into_iter().for_each(|store| cluster.raft_mut(store).limit_wakes(1));
    cluster.link(&STORES);
    cluster.ticks(2);
    assert!(cluster.raft(1).hibernates(RegionId(regions)));
    let call = cluster.ask(1, put(regions, "new"));
    let ticks = cluster.until("it is answered", |it| it.answers.contains_key(&call));
    assert!(cluster.answers[&call].is_ok() && ticks <= 40, "after {ticks} ticks");
}

/// After an outage, the follower has connected to the leader before the leader has to the follower.
#[test]
fn an_answer_waits_for_its_connection() {
    for (chunk, is_read) in [(get(2), true), (put(2, "new"), false)] {
        let mut cluster = cluster(&[]);
        let leader = cluster.leader(2);
        let follower = StoreId(leader % 3 + 1);
        cluster.node(leader).report(Report::Disconnected(follower));
        cluster.node(follower.0).request(Request::new(chunk.into(), DEADLINE_TICKS, 77));
        cluster.drain(follower.0);
        while let Some((from, to, message)) = cluster.messages.pop() {
            match (from, to) == (leader, follower.0) {
                true => cluster.node(from).report(Report::Unsent(follower, vec![message])),
                false => cluster.node(to).step(StoreId(from), message),
            }
            STORES.into_iter().for_each(|store| cluster.drain(store));
        }
        assert_eq!(cluster.answers.get(&77), None);
        let connected = Report::Connected { store: follower, native: None, peer: "peer".into() };
        cluster.node(leader).report(connected);
        cluster.settle();
        assert!(cluster.answers.get(&77).is_some_and(Result::is_ok), "a read: {is_read}");
    }
}
