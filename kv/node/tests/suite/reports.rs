//! Reports of a store to the scheduler.

use bytes::Bytes;
use engine::Cf;
use proto::peer::{Epoch, Peer, Region, RegionId, StoreId};
use proto::scheduler::{Action, Step};
use raft::ReadMode;
use tinykv_node::format::encode_key;
use tinykv_node::{Chunk, Expiry, RegionLimits, Report, Write};

use crate::cluster::{Cluster, UNLIMITED, key};

fn hand_over(cluster: &mut Cluster, region: u64, to: u64) {
    let (leader, id) = (cluster.leader(region), RegionId(region));
    if leader != to {
        let peer = cluster.raft(leader).region(id).unwrap().peer_on(StoreId(to)).unwrap();
        cluster.raft_mut(leader).transfer_leader(id, peer.id).unwrap();
    }
    cluster.ticks(3);
}

#[test]
fn a_peer_that_has_caught_up_is_reported_while_other_regions_keep_changing() {
    let mut cluster = Cluster::open(2, ReadMode::Quorum, Some(UNLIMITED));
    cluster.until("both are led", |cluster| cluster.reports.len() == 2);
    hand_over(&mut cluster, 1, 2);
    cluster.starved.insert(3);
    hand_over(&mut cluster, 1, 1);
    assert_eq!(cluster.reports[&RegionId(1)].pending.len(), 1);
    cluster.starved.clear();
    for round in 0..20 {
        hand_over(&mut cluster, 2, 1 + round % 2);
    }
    assert_eq!(cluster.reports[&RegionId(1)].pending, []);
}

/// Writes would wait until the transfer is given up, and again after each heartbeat.
#[test]
fn leadership_is_not_handed_to_a_lost_store() {
    let mut cluster = Cluster::open(1, ReadMode::Quorum, Some(UNLIMITED));
    cluster.until("it is led", |cluster| cluster.reports.len() == 1);
    hand_over(&mut cluster, 1, 1);
    let store = StoreId(3);
    cluster.node(1).report(Report::Disconnected(store));
    let action = Action::TransferLeader { to: Peer::voter(3, 3) };
    cluster.steps = vec![Step { region: RegionId(1), epoch: Epoch::FIRST, action }];
    cluster.ticks(50);
    assert_eq!(cluster.leader(1), 1);
    cluster.node(1).report(Report::Connected { store, native: None, peer: "peer-3".to_owned() });
    cluster.until("the step is taken", |cluster| cluster.leader(1) == 3);
}

/// Writes would wait for the target until the transfer is given up, and again after each heartbeat.
#[test]
fn leadership_is_handed_to_a_store_only_once_it_keeps_up() {
    let mut cluster = Cluster::open(1, ReadMode::Quorum, Some(UNLIMITED));
    cluster.until("it is led", |cluster| cluster.reports.len() == 1);
    hand_over(&mut cluster, 1, 1);
    cluster.stall_log(3);
    cluster.ask(1, put_many(1, 1, 1));
    cluster.tick();
    let action = Action::TransferLeader { to: Peer::voter(3, 3) };
    cluster.steps = vec![Step { region: RegionId(1), epoch: Epoch::FIRST, action }];
    for tick in 0..300 {
        let put = cluster.ask(1, put_many(1, 1, 1));
        cluster.tick();
        assert!(cluster.answers.get(&put).is_some_and(Result::is_ok), "tick {tick}");
    }
    cluster.resume(3);
    assert!(cluster.until("the step is taken", |cluster| cluster.leader(1) == 3) <= 3);
}

#[test]
fn leadership_is_handed_to_a_store_that_always_lags_in_the_end() {
    let mut cluster = Cluster::open(1, ReadMode::Quorum, Some(UNLIMITED));
    cluster.until("it is led", |cluster| cluster.reports.len() == 1);
    hand_over(&mut cluster, 1, 1);
    let action = Action::TransferLeader { to: Peer::voter(3, 3) };
    cluster.steps = vec![Step { region: RegionId(1), epoch: Epoch::FIRST, action }];
    // The target's log is written at every seventh tick, and is behind again before the leader's next one.
    let has_moved = |_: &u64| {
        for _ in 0..7 {
            cluster.stall_log(3);
            cluster.ask(1, put_many(1, 1, 1));
            cluster.settle();
            cluster.tick();
        }
        cluster.resume(3);
        cluster.settle();
        cluster.leader(1) == 3
    };
    let rounds = (0..60).find(has_moved).expect("it has moved");
    assert!(rounds * 7 >= 190, "{rounds}");
}

#[test]
fn a_store_that_has_finished_its_steps_soon_asks_for_more() {
    let mut cluster = Cluster::open(2, ReadMode::Quorum, Some(UNLIMITED));
    cluster.until("both are led", |cluster| cluster.reports.len() == 2);
    [1, 2].into_iter().for_each(|region| hand_over(&mut cluster, region, 1));
    cluster.ticks(100);
    let mut transfer = |region: u64| {
        let action = Action::TransferLeader { to: Peer::voter(3, 3) };
        cluster.steps = vec![Step { region: RegionId(region), epoch: Epoch::FIRST, action }];
        let ticks = cluster.until("the step is taken", |cluster| cluster.leader(region) == 3);
        cluster.steps.clear();
        cluster.ticks(3);
        ticks
    };
    transfer(1);
    assert!(transfer(2) <= 4);
}

/// The command that removes them has only a few bytes.
#[test]
fn a_region_whose_keys_are_removed_is_reported_as_empty() {
    let mut cluster = Cluster::open(1, ReadMode::Quorum, Some(UNLIMITED));
    let has_keys = |keys: u64| {
        move |cluster: &Cluster| {
            cluster.reports.values().any(|it| it.is_measured && it.keys == keys)
        }
    };
    cluster.until("it is measured", has_keys(0));
    let pairs = (0..100).map(|key| (Bytes::from(key.to_string()), Bytes::new())).collect();
    let (cf, expiry) = (Cf::Default, Expiry::Never);
    cluster.ask(1, Chunk::from(vec![Write::PutMany { cf, pairs, expiry }.into()]));
    cluster.until("the keys are reported", has_keys(100));
    cluster.ask(
        1,
        Chunk::from(vec![Write::DeleteRange { cf, start: Bytes::new(), end: None }.into()]),
    );
    cluster.until("it is reported as empty", has_keys(0));
}

#[test]
fn a_peer_on_a_lost_store_is_not_reported_again_and_again() {
    let mut cluster = Cluster::open(1, ReadMode::Quorum, Some(UNLIMITED));
    cluster.until("it is led", |cluster| cluster.reports.len() == 1);
    hand_over(&mut cluster, 1, 2);
    cluster.starved.insert(3);
    hand_over(&mut cluster, 1, 1);
    let store = StoreId(3);
    cluster.node(1).report(Report::Disconnected(store));
    cluster.ticks(25);
    cluster.reports.clear();
    cluster.ticks(60);
    assert!(cluster.reports.is_empty());
    cluster.starved.clear();
    cluster.node(1).report(Report::Connected { store, native: None, peer: "peer-3".to_owned() });
    cluster.until("it has caught up", |it| it.reports.values().any(|it| it.pending.is_empty()));
}

fn put_many(region: u64, count: usize, bytes: usize) -> Chunk {
    let pair = |at| (Bytes::from(format!("{}{at}", key(region))), Bytes::from(vec![0; bytes]));
    let (cf, pairs, expiry) = (Cf::Default, (0..count).map(pair).collect(), Expiry::Never);
    Chunk::from(vec![Write::PutMany { cf, pairs, expiry }.into()])
}

/// The removal of a collection is that of a range.
#[test]
fn a_region_in_which_small_ranges_are_removed_is_seldom_measured_and_holds_up_no_other() {
    let mut cluster = Cluster::open(2, ReadMode::Quorum, Some(UNLIMITED));
    cluster.until("both are led", |cluster| cluster.reports.len() == 2);
    [1, 2].into_iter().for_each(|region| hand_over(&mut cluster, region, 1));
    (1..=4).for_each(|count| _ = cluster.ask(1, put_many(1, count, 300 << 10)));
    cluster.until("it is measured", |it| it.reports[&RegionId(1)].keys == 4);
    let before = cluster.measurements;
    for tick in 0..60 {
        let [start, end] = ["x", "y"].map(|it| Bytes::from(key(1) + it));
        let removal = Write::DeleteRange { cf: Cf::Default, start, end: Some(end) };
        cluster.ask(1, Chunk::from(vec![removal.into()]));
        if tick == 5 {
            cluster.ask(1, put_many(2, 3, 1));
        }
        cluster.tick();
    }
    assert_eq!(cluster.reports[&RegionId(2)].keys, 3);
    assert!(cluster.measurements - before < 10, "{}", cluster.measurements - before);
}

#[test]
fn inherited_regions_are_measured_at_a_limited_rate_and_hold_up_no_other() {
    let regions = 6;
    let mut cluster = Cluster::open(regions, ReadMode::Quorum, Some(UNLIMITED));
    cluster.until("all are led", |cluster| cluster.reports.len() as u64 == regions);
    for region in 1..=regions {
        hand_over(&mut cluster, region, if region == regions { 2 } else { 1 });
        cluster.ask(1, put_many(region, 1, if region == regions { 1 } else { 5 << 20 }));
    }
    cluster.until("all are measured", |it| it.reports.values().all(|it| it.keys == 1));
    for id in (1..regions).map(RegionId) {
        let peer = cluster.raft(1).region(id).unwrap().peer_on(StoreId(2)).unwrap();
        cluster.raft_mut(1).transfer_leader(id, peer.id).unwrap();
    }
    let removal = Write::DeleteRange { cf: Cf::Default, start: key(regions).into(), end: None };
    cluster.ask(2, Chunk::from(vec![removal.into()]));
    cluster.ticks(8);
    let unmeasured = cluster.reports.values().filter(|it| !it.is_measured).count();
    assert_eq!((unmeasured, cluster.reports[&RegionId(regions)].keys), (3, 0));
    cluster.until("all are measured again", |it| it.reports.values().all(|it| it.is_measured));
}

#[test]
fn a_region_that_fills_is_measured_a_few_times_and_split_at_its_limit() {
    let limits = RegionLimits { keys: 800, bytes: 1 << 30, ..UNLIMITED };
    let mut cluster = Cluster::open(1, ReadMode::Quorum, Some(limits));
    cluster.until("it is measured", |it| it.reports.values().any(|it| it.is_measured));
    let (leader, before) = (cluster.leader(1), cluster.measurements);
    let (cf, expiry) = (Cf::Default, Expiry::Never);
    for round in 0..9 {
        assert_eq!(cluster.raft(leader).regions().count(), 1);
        let pair = |at| (Bytes::from(format!("{round}{at}")), Bytes::from(vec![0; 4 << 10]));
        let pairs = (0..100).map(pair).collect();
        cluster.ask(leader, Chunk::from(vec![Write::PutMany { cf, pairs, expiry }.into()]));
        assert!(cluster.measurements - before <= 5, "{} times", cluster.measurements - before);
        cluster.tick();
    }
    cluster.ticks(2);
    assert_eq!(cluster.raft(leader).regions().count(), 2);
}

#[test]
fn a_split_at_many_keys_waits_for_enough_ids() {
    let mut cluster = Cluster::open(1, ReadMode::Quorum, Some(UNLIMITED));
    cluster.until("it is led", |cluster| cluster.reports.len() == 1);
    let keys = (0..130).map(|at| Bytes::from(format!("r{at:03}"))).collect();
    let action = Action::Split { keys };
    cluster.steps = vec![Step { region: RegionId(1), epoch: Epoch::FIRST, action }];
    cluster.until("it is split", |it| it.raft(1).regions().len() > 1);
    assert_eq!(cluster.raft(1).regions().len(), 131);
}

/// The elements of a queue are such keys.
#[test]
fn keys_that_come_and_go_do_not_make_a_region_due() {
    let mut cluster = Cluster::open(1, ReadMode::Quorum, Some(UNLIMITED));
    cluster.until("it is led", |cluster| cluster.reports.len() == 1);
    let (before, put) = (cluster.measurements, put_many(1, 100, 1));
    let keys = put.commands.iter().flat_map(tinykv_node::Command::keys).map(|it| it.1).collect();
    let delete = Chunk::from(vec![Write::Delete { cf: Cf::Default, keys }.into()]);
    for _ in 0..20 {
        [&put, &delete].into_iter().for_each(|it| _ = cluster.ask(1, it.clone()));
        cluster.tick();
    }
    assert!(cluster.measurements - before <= 6, "{}", cluster.measurements - before);
}

/// Sends a membership change to the leader of region 1, and waits until the leader reports the new members.
fn change_members(cluster: &mut Cluster, action: Action) {
    let Region { id: region, epoch, .. } = cluster.reports[&RegionId(1)].region;
    cluster.steps = vec![Step { region, epoch, action }];
    cluster.until("it is taken", |it| it.reports[&region].region.epoch != epoch);
}

#[test]
fn a_move_measures_nothing_and_does_not_wait_for_the_next_heartbeat() {
    let mut cluster = Cluster::open(1, ReadMode::Quorum, Some(UNLIMITED));
    cluster.until("it is led", |cluster| cluster.reports.len() == 1);
    hand_over(&mut cluster, 1, 1);
    let before = cluster.measurements;
    change_members(&mut cluster, Action::Remove { peer: Peer::voter(3, 3) });
    cluster.silent.insert(3);
    change_members(&mut cluster, Action::AddLearner { peer: Peer::voter(9, 3) });
    assert_eq!(cluster.reports[&RegionId(1)].pending.len(), 1);
    cluster.silent.clear();
    let has_data = |it: &Cluster| it.raft(1).matched(RegionId(1)).iter().all(|it| it.1.0 > 0);
    cluster.until("the learner has the data", has_data);
    cluster.tick();
    assert_eq!(cluster.reports[&RegionId(1)].pending, []);
    assert_eq!(cluster.measurements, before);
}

/// A heartbeat with all of them could exceed the scheduler's limit for a frame, and would then be repeated for ever.
#[test]
fn regions_with_long_bounds_are_reported_a_few_at_a_time() {
    let mut cluster = Cluster::open(1, ReadMode::Quorum, Some(UNLIMITED));
    cluster.until("it is led", |cluster| cluster.reports.len() == 1);
    for count in 2..=50 {
        let keys = vec![encode_key(&vec![200 - count; 50_000])];
        let epoch = cluster.reports[&RegionId(1)].region.epoch;
        cluster.steps = vec![Step { region: RegionId(1), epoch, action: Action::Split { keys } }];
        cluster.until("it is split", |cluster| cluster.reports.len() == usize::from(count));
    }
    cluster.ticks(100);
    cluster.reports.clear();
    cluster.generation += 1;
    cluster.until("some are reported", |cluster| !cluster.reports.is_empty());
    assert!(cluster.reports.len() < 25, "{}", cluster.reports.len());
    assert!(cluster.until("all are reported", |cluster| cluster.reports.len() == 50) <= 3);
}
