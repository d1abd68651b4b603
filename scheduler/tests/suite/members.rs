//! Stores that come, are drained, die and come back.

use proto::monitor::{Pulse, Query, Report};
use proto::peer::StoreId;
use proto::scheduler::{Addresses, Config, Heartbeat, Registration, Request, Response, StoreState};
use tinykv_scheduler::{Error, Options};

use crate::shell::Shell;
use crate::world::World;

const MIB: u64 = 1 << 20;

fn state(world: &mut World, store: StoreId) -> StoreState {
    world.shell.store(store).state
}

fn done(world: &mut World, request: Request) {
    assert_eq!(world.shell.ask(request), Ok(Response::Done));
}

/// A cluster with the given number of stores and 30 regions.
fn cluster(stores: usize, config: Config) -> (World, Vec<StoreId>) {
    let mut world = World::new(config, 1);
    let ids: Vec<StoreId> = (0..stores).map(|_| world.add_store(&[])).collect();
    let place = |at: usize| (0..3).map(|nth| ids[(at + nth) % stores]).collect();
    world.fill(&(0..30).map(place).collect::<Vec<_>>(), |_| 10 * MIB);
    world.run(30_000);
    (world, ids)
}

#[test]
fn a_drained_store_becomes_a_tombstone() {
    let (mut world, ids) = cluster(4, Config::default());
    done(&mut world, Request::Drain { store: ids[0] });
    assert_eq!(state(&mut world, ids[0]), StoreState::Offline);
    world.run(600_000);
    assert_eq!(state(&mut world, ids[0]), StoreState::Tombstone);
    assert_eq!(world.stores[&ids[0]].peers, 0);
    assert!(world.stores.values().skip(1).all(|store| store.peers == 30));
    // It does not come back, not even by another name for its folder.
    let heartbeat = Heartbeat { store: ids[0], ..Heartbeat::default() };
    let refused = world.shell.ask(Request::Heartbeat(Box::new(heartbeat)));
    assert_eq!(refused, Err(Error::RemovedStore { store: ids[0] }));
    done(&mut world, Request::RemoveTombstone { store: ids[0] });
    assert_eq!(world.shell.stores().len(), 3);
}

/// A leader that has just begun knows no regions, so every store looks empty.
#[test]
fn a_new_leader_takes_no_full_store_for_an_empty_one() {
    let (mut world, ids) = cluster(4, Config::default());
    done(&mut world, Request::Drain { store: ids[0] });
    let stored = world.shell.stored.0.clone();
    world.shell.scheduler.lead(stored).unwrap();
    (0..10).for_each(|_| world.shell.scheduler.tick(100));
    assert_eq!(world.shell.work(), []);
    assert_eq!(state(&mut world, ids[0]), StoreState::Offline);
    world.run(600_000);
    assert_eq!(state(&mut world, ids[0]), StoreState::Tombstone);
}

#[test]
fn a_drain_can_be_cancelled() {
    let (mut world, ids) = cluster(4, Config::default());
    done(&mut world, Request::Drain { store: ids[0] });
    while world.moves.is_empty() {
        world.run(100);
    }
    done(&mut world, Request::CancelDrain { store: ids[0] });
    // A region returns to a store an hour after it has left.
    world.run(3_800_000);
    assert_eq!(state(&mut world, ids[0]), StoreState::Up);
    assert!(world.stores[&ids[0]].peers > 20, "it has its share again");
}

#[test]
fn the_last_stores_are_not_drained() {
    let (mut world, ids) = cluster(3, Config::default());
    let refused = world.shell.ask(Request::Drain { store: ids[0] });
    assert!(matches!(refused, Err(Error::Invalid { .. })), "{refused:?}");
    let refused = world.shell.ask(Request::RemoveTombstone { store: ids[0] });
    assert!(matches!(refused, Err(Error::Invalid { .. })), "{refused:?}");
}

#[test]
fn a_store_that_is_down_is_no_destination_of_a_drain() {
    let (mut world, ids) = cluster(4, Config { store_down_ms: 30_000, ..Config::default() });
    world.kill(ids[3]);
    world.run(40_000);
    let refused = world.shell.ask(Request::Drain { store: ids[0] });
    assert!(matches!(refused, Err(Error::Invalid { .. })), "{refused:?}");
}

#[test]
fn a_dead_store_is_replaced_after_its_time() {
    let config = Config { store_down_ms: 120_000, ..Config::default() };
    let (mut world, ids) = cluster(5, config);
    let moves = world.moves.len();
    world.kill(ids[0]);
    world.run(100_000);
    assert_eq!((state(&mut world, ids[0]), world.moves.len()), (StoreState::Disconnected, moves));
    world.run(600_000);
    assert_eq!((state(&mut world, ids[0]), world.lost_peers()), (StoreState::Down, 0));
    assert_eq!(world.stores.values().map(|store| store.peers).sum::<usize>(), 90);
    assert_eq!(world.shell.status().missing_peers + world.shell.status().down_peers, 0);
}

#[test]
fn a_scheduler_that_slept_takes_nobody_for_dead() {
    let (mut world, _) = cluster(4, Config::default());
    world.shell.scheduler.tick(24 * 3_600_000);
    assert_eq!(world.shell.work(), []);
    assert!(world.shell.stores().iter().all(|store| store.state == StoreState::Up));
}

#[test]
fn leaders_leave_a_store_that_is_to_be_restarted() {
    let (mut world, ids) = cluster(3, Config::default());
    assert!(world.leaders()[&ids[0]] > 5);
    done(&mut world, Request::EvictLeaders { store: ids[0], evict: true });
    world.run(60_000);
    assert_eq!(world.leaders()[&ids[0]], 0);
    assert_eq!(world.moves.len(), 0, "no data is moved for that");
    done(&mut world, Request::EvictLeaders { store: ids[0], evict: false });
    world.run(600_000);
    assert!(world.leaders()[&ids[0]] >= 8, "{:?}", world.leaders());
}

#[test]
fn replicas_are_in_different_zones() {
    let mut world = World::new(Config::default(), 1);
    let zones = ["a", "a", "a", "b", "b", "c"];
    let ids: Vec<StoreId> = zones.iter().map(|zone| world.add_store(&[("zone", zone)])).collect();
    let places: Vec<_> = (0..30).map(|at| vec![ids[at % 3], ids[(at + 1) % 3], ids[3]]).collect();
    world.fill(&places, |_| 10 * MIB);
    world.run(1_200_000);
    let zone = |store: StoreId| zones[ids.iter().position(|id| *id == store).unwrap()];
    for it in world.regions.values() {
        let mut of: Vec<&str> =
            it.report.region.peers.iter().map(|peer| zone(peer.store)).collect();
        of.sort_unstable();
        assert_eq!(of, ["a", "b", "c"]);
    }
    let moves = world.moves.len();
    world.run(1_200_000);
    assert_eq!(world.moves.len(), moves, "zones differ in size for good, and nothing can be done");
}

#[test]
fn a_store_returns_with_other_addresses() {
    let mut shell = Shell::new(Options::default(), 1);
    let first = shell.register(10, &[]);
    shell.register(11, &[]);
    let registration = |cluster, store| Registration {
        cluster,
        store,
        addresses: Addresses { peer: "elsewhere:1".to_owned(), ..Addresses::default() },
        ..Registration::default()
    };
    let mut ask = |it| shell.ask(Request::Register(it));
    assert!(ask(registration(first.cluster, first.store)).is_ok());
    let unknown = Error::UnknownStore { store: StoreId(9) };
    assert_eq!(ask(registration(first.cluster, StoreId(9))), Err(unknown));
    let wrong = ask(registration(first.cluster ^ 1, first.store));
    assert!(matches!(wrong, Err(Error::WrongCluster { .. })));
    assert_eq!(shell.store(first.store).addresses.peer, "elsewhere:1");
}

#[test]
fn another_store_founds_the_cluster_if_the_first_is_given_up() {
    let mut shell = Shell::new(Options::default(), 1);
    let first = shell.register(10, &[]);
    assert_eq!(shell.ask(Request::Drain { store: first.store }), Ok(Response::Done));
    let second = shell.register(11, &[]);
    assert_eq!(second.cluster, first.cluster);
    let region = second.first.unwrap();
    assert_eq!(region.peers[0].store, second.store);
    assert_ne!(region.id, first.first.unwrap().id);
}

#[test]
fn a_new_scheduler_adopts_a_cluster_and_gives_out_nothing_twice() {
    let next_id = |shell: &mut Shell| match shell.ask(Request::Ids { count: 10_000 }) {
        Ok(Response::Ids { first, .. }) => first,
        other => panic!("{other:?}"),
    };
    let mut lost = Shell::new(Options::default(), 1);
    let [first, second] = [1, 2].map(|nonce| lost.register(nonce, &[]));
    let recover = |cluster| Request::Recover { cluster, stores: vec![first.store, second.store] };
    assert!(matches!(lost.ask(recover(first.cluster ^ 1)), Err(Error::Invalid { .. })));

    let mut new = Shell::new(Options::default(), 2);
    let heartbeat = Heartbeat { store: first.store, ..Heartbeat::default() };
    assert!(new.ask(Request::Heartbeat(Box::new(heartbeat.clone()))).is_err());
    let incomplete = Request::Recover { cluster: first.cluster, stores: vec![second.store] };
    assert_eq!(new.ask(incomplete), Ok(Response::Done));
    (0..2).for_each(|_| assert_eq!(new.ask(recover(first.cluster)), Ok(Response::Done)));
    let [before, after] =
        [&mut lost, &mut new].map(|it| it.heartbeat(heartbeat.clone()).generation);
    assert_ne!(before, after, "the stores must report all regions again");
    assert_eq!(new.heartbeat(heartbeat).stores, [], "no address is known yet");
    assert!(next_id(&mut new) > next_id(&mut lost) + 10_000);
    let [old_ts, new_ts] =
        [&mut lost, &mut new].map(|shell| match shell.ask(Request::Timestamps { count: 1 }) {
            Ok(Response::Timestamps { first, .. }) => first,
            other => panic!("{other:?}"),
        });
    assert!(new_ts > old_ts);
    let third = new.register(3, &[]);
    assert_eq!((third.cluster, third.first), (first.cluster, None));
    assert!(third.store > second.store);
}

#[test]
fn the_first_region_goes_to_another_store_only_if_its_founder_has_not_accepted_it() {
    for accepts in [false, true] {
        let mut shell = Shell::new(Options::default(), 1);
        let founder = shell.register(1, &[]);
        assert_eq!((founder.first.is_some(), shell.register(2, &[]).first), (true, None));
        let addresses = Addresses { peer: "founder:1".to_owned(), ..Addresses::default() };
        let (cluster, store) = (founder.cluster, founder.store);
        let accept = |shell: &mut Shell| {
            let again = Registration {
                cluster,
                store,
                addresses: addresses.clone(),
                ..Registration::default()
            };
            matches!(shell.ask(Request::Register(again)), Ok(Response::Registered(it)) if it.first.is_some())
        };
        assert!(!accepts || accept(&mut shell));
        assert_eq!(shell.register(2, &[]).first, None, "it is too early");
        shell.scheduler.tick(10_000);
        assert_eq!(shell.register(2, &[]).first.is_some(), !accepts);
        assert_eq!(accept(&mut shell), accepts);
    }
}

#[test]
fn a_store_that_returns_empty_at_its_address_is_rebuilt_at_once() {
    let (mut world, ids) = cluster(3, Config::default());
    world.kill(ids[0]);
    let new = world.add_store(&[]);
    let mut addresses = world.shell.store(new).addresses;
    assert_eq!(state(&mut world, ids[0]), StoreState::Up);
    // Any new store may take the address; the simulated one then receives the replicas.
    addresses.peer = world.shell.store(ids[0]).addresses.peer;
    let registration = Registration { nonce: 7, addresses, ..Registration::default() };
    world.shell.ask(Request::Register(registration)).unwrap();
    world.run(120_000);
    assert_eq!((state(&mut world, ids[0]), world.lost_peers()), (StoreState::Tombstone, 0));
}

#[test]
fn the_earlier_of_two_processes_with_one_id_is_told_to_stop() {
    let mut shell = Shell::new(Options::default(), 1);
    let first = shell.register(10, &[]);
    let mut pulse = Pulse::new(first.cluster, first.store);
    pulse.address = shell.store(first.store).addresses.peer;
    assert_eq!(shell.scheduler.query(Query::Pulse(pulse.clone())), Ok(Report::Done));
    let addresses = Addresses { peer: "copy:1".to_owned(), ..Addresses::default() };
    let (cluster, store) = (first.cluster, first.store);
    let copy = Registration { cluster, store, addresses, ..Registration::default() };
    shell.ask(Request::Register(copy)).unwrap();
    assert_eq!(shell.scheduler.query(Query::Pulse(pulse)), Ok(Report::Superseded("copy:1".into())));
}

/// No report names the peer as down.
#[test]
fn of_too_many_peers_the_dead_one_goes() {
    let mut world = World::new(Config { replicas: 4, ..Config::default() }, 1);
    world.heartbeat_ms = 1000;
    let ids: Vec<StoreId> = (0..4).map(|_| world.add_store(&[])).collect();
    world.fill(std::slice::from_ref(&ids), |_| MIB);
    world.run(30_000);
    world.kill(ids[1]);
    world.run(3000);
    done(&mut world, Request::Configure(Box::default()));
    world.run(5000);
    assert_eq!(world.lost_peers(), 0);
}

#[test]
fn a_repair_passes_over_a_store_that_the_leader_cannot_reach() {
    let mut world = World::new(Config { store_down_ms: 40_000, ..Config::default() }, 1);
    let ids: Vec<StoreId> = (0..5).map(|_| world.add_store(&[])).collect();
    world.fill(&[ids[..3].to_vec()], |_| MIB);
    world.run(30_000);
    world.cut_off(ids[3]);
    world.kill(ids[1]);
    world.run(1_800_000);
    assert_eq!((world.lost_peers(), world.stores[&ids[4]].peers), (0, 1));
}

/// Its store stays up for the scheduler, and the other follower still hears the leader.
#[test]
fn a_follower_that_its_leader_cannot_reach_is_replaced_after_its_time() {
    let mut world = World::new(Config { store_down_ms: 120_000, ..Config::default() }, 1);
    let ids: Vec<StoreId> = (0..4).map(|_| world.add_store(&[])).collect();
    world.fill(&[ids[..3].to_vec()], |_| MIB);
    for _ in 0..2 {
        world.stores.get_mut(&ids[0]).unwrap().unreachable.clear();
        world.run(30_000);
        world.stores.get_mut(&ids[0]).unwrap().unreachable.insert(ids[1]);
        world.run(100_000);
        assert_eq!(world.moves.len(), 0);
    }
    world.run(60_000);
    assert_eq!(world.stores.values().map(|it| it.peers).collect::<Vec<_>>(), [1, 0, 1, 1]);
}

#[test]
fn an_interrupted_repair_keeps_its_copy() {
    let mut world = World::new(Config { store_down_ms: 40_000, ..Config::default() }, 1);
    let ids: Vec<StoreId> = (0..4).map(|_| world.add_store(&[])).collect();
    world.fill(&[ids[..3].to_vec()], |_| 1000 * MIB);
    world.run(30_000);
    world.kill(ids[1]);
    world.run(50_000);
    assert_eq!((world.moves.len(), world.lost_peers()), (1, 1), "the copy has begun");
    let region = world.moves[0].region;
    done(&mut world, Request::Cancel { region });
    world.run(1_800_000);
    assert_eq!((world.moves.len(), world.lost_peers()), (1, 0));
    assert!(world.regions[&region].report.region.peers.iter().all(|peer| !peer.learner));
}

#[test]
fn a_region_keeps_its_size_until_its_new_leader_has_measured_it() {
    let (mut world, ids) = cluster(3, Config::default());
    let before = world.shell.store(ids[0]).region_bytes;
    let mut report = world.regions.values().next().unwrap().report.clone();
    (report.leader, report.term) = (report.region.peers[1], report.term + 1);
    (report.bytes, report.is_measured) = (0, false);
    world.shell.report(report);
    assert_eq!(world.shell.store(ids[0]).region_bytes, before);
}

/// They wait for an outdated store as long as it is a member.
#[test]
fn the_stores_hear_of_a_removal() {
    let (mut world, ids) = cluster(4, Config::default());
    world.run(120_000);
    done(&mut world, Request::Drain { store: ids[0] });
    while state(&mut world, ids[0]) != StoreState::Tombstone {
        world.run(1000);
    }
    let generation = world.shell.status().generation;
    let heard =
        world.shell.heartbeat(Heartbeat { store: ids[1], generation, ..Heartbeat::default() });
    assert_eq!(heard.stores.len(), 2);
}
