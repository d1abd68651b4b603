//! Changes that people want.

use proto::peer::{RegionId, StoreId};
use proto::scheduler::{Action, Config, Operation, OperatorEnd, Reason, Request, Response};
use tinykv_scheduler::Error;

use crate::world::World;

/// Four stores, and a region on the first three of them.
fn cluster() -> (World, Vec<StoreId>, RegionId) {
    let config = Config { balance_regions: false, balance_leaders: false, ..Config::default() };
    let mut world = World::new(config, 1);
    let ids: Vec<StoreId> = (0..4).map(|_| world.add_store(&[])).collect();
    world.fill(&[ids[..3].to_vec()], |_| 1 << 20);
    world.run(30_000);
    let region = *world.regions.keys().next().unwrap();
    (world, ids, region)
}

fn operate(world: &mut World, operation: Operation) -> Result<Option<u64>, Error> {
    match world.shell.ask(Request::Operate(operation))? {
        Response::Operator { id } => Ok(id),
        other => panic!("{other:?}"),
    }
}

fn stores(world: &World, region: RegionId) -> Vec<StoreId> {
    let peers = &world.regions[&region].report.region.peers;
    let mut stores: Vec<StoreId> = peers.iter().map(|peer| peer.store).collect();
    stores.sort_unstable();
    stores
}

#[test]
fn the_outcome_is_remembered_while_the_scheduler_moves_many_regions() {
    let mut world = World::new(Config::default(), 1);
    let ids: Vec<StoreId> = (0..3).map(|_| world.add_store(&[])).collect();
    world.fill(&vec![ids.clone(); 900], |_| 0);
    world.run(1000);
    let region = *world.regions.keys().next_back().unwrap();
    let id = operate(&mut world, Operation::TransferLeader { region, to: ids[2] }).unwrap();
    world.run(120_000);
    let operators = world.shell.operators();
    assert!(world.transfers > 500 && operators.len() == 200, "{}", world.transfers);
    let own = operators.iter().find(|it| Some(it.id) == id);
    assert_eq!(own.and_then(|it| it.end), Some(OperatorEnd::Done));
}

#[test]
fn a_leader_is_moved_with_its_peer() {
    let (mut world, ids, region) = cluster();
    let (from, to) = (ids[0], ids[3]);
    let id = operate(&mut world, Operation::MovePeer { region, from, to }).unwrap();
    let operator = world.shell.operators().remove(0);
    assert_eq!((Some(operator.id), operator.reason, operator.done), (id, Reason::ByHand, 0));
    let again = operate(&mut world, Operation::AddPeer { region, to });
    assert!(matches!(again, Err(Error::Invalid { .. })), "one change at a time: {again:?}");
    world.run(60_000);
    assert_eq!(stores(&world, region), ids[1..]);
    let operator = world.shell.operators().remove(0);
    let end = (Some(operator.id), operator.done as usize, operator.end);
    assert_eq!(end, (id, operator.steps.len(), Some(OperatorEnd::Done)));
}

#[test]
fn a_move_is_joint_unless_a_store_is_too_old_for_that() {
    for old in [None, Some(1), Some(3)] {
        let (mut world, ids, region) = cluster();
        world.old_stores.extend(old.map(|at| ids[at]));
        world.run(30_000);
        operate(&mut world, Operation::MovePeer { region, from: ids[0], to: ids[3] }).unwrap();
        world.run(60_000);
        assert_eq!(stores(&world, region), ids[1..]);
        let operator = world.shell.operators().remove(0);
        let is_joint = matches!(operator.steps[1], Action::Promote { instead_of: Some(_), .. });
        assert_eq!((is_joint, operator.end), (old.is_none(), Some(OperatorEnd::Done)));
    }
}

#[test]
fn leadership_is_transferred() {
    let (mut world, ids, region) = cluster();
    let transfer = |to| Operation::TransferLeader { region, to };
    assert!(operate(&mut world, transfer(ids[2])).unwrap().is_some());
    world.run(60_000);
    assert_eq!(world.regions[&region].report.leader.store, ids[2]);
    assert_eq!(operate(&mut world, transfer(ids[2])), Ok(None), "it leads already");
    assert!(matches!(operate(&mut world, transfer(ids[3])), Err(Error::Invalid { .. })));
}

#[test]
fn a_removed_peer_is_replaced() {
    let (mut world, ids, region) = cluster();
    operate(&mut world, Operation::RemovePeer { region, from: ids[1] }).unwrap();
    world.run(120_000);
    assert_eq!(stores(&world, region).len(), 3);
    let reasons: Vec<Reason> = world.shell.operators().iter().map(|it| it.reason).collect();
    assert_eq!(reasons, [Reason::MissingPeer, Reason::ByHand]);
}

#[test]
fn an_added_peer_is_too_much() {
    let (mut world, ids, region) = cluster();
    operate(&mut world, Operation::AddPeer { region, to: ids[3] }).unwrap();
    world.run(120_000);
    assert_eq!(stores(&world, region).len(), 3);
    let reasons: Vec<Reason> = world.shell.operators().iter().map(|it| it.reason).collect();
    assert_eq!(reasons, [Reason::ExtraPeer, Reason::ByHand]);
}

#[test]
fn a_cancelled_change_leaves_nothing_behind() {
    let (mut world, ids, region) = cluster();
    operate(&mut world, Operation::MovePeer { region, from: ids[0], to: ids[3] }).unwrap();
    while world.moves.is_empty() {
        world.run(100);
    }
    assert_eq!(world.shell.ask(Request::Cancel { region }), Ok(Response::Done));
    world.run(60_000);
    assert_eq!(stores(&world, region), ids[..3]);
    assert!(world.regions[&region].report.region.peers.iter().all(|peer| !peer.learner));
}

/// The plan was made for a region that is not there any more.
#[test]
fn a_region_that_changes_otherwise_ends_its_operator() {
    let (mut world, ids, region) = cluster();
    operate(&mut world, Operation::MovePeer { region, from: ids[0], to: ids[3] }).unwrap();
    let mut report = world.regions[&region].report.clone();
    report.region.epoch.version += 1;
    let heard = world.shell.report(report);
    assert_eq!(heard.steps, []);
    let operator = world.shell.operators().remove(0);
    assert_eq!((operator.done, operator.end), (0, Some(OperatorEnd::RegionChanged)));
}

/// The region elects the peer that is about to be removed.
#[test]
fn a_leader_is_never_asked_to_remove_itself() {
    let (mut world, ids, region) = cluster();
    let leader = world.regions[&region].report.leader;
    operate(&mut world, Operation::RemovePeer { region, from: ids[1] }).unwrap();
    let mut report = world.regions[&region].report.clone();
    report.leader = report.region.peers[1];
    report.term += 1;
    let heard = world.shell.report(report);
    let to = |step: &Action| matches!(step, Action::TransferLeader { to } if *to == leader);
    assert!(heard.steps.iter().any(|step| to(&step.action)), "{:?}", heard.steps);
}

#[test]
fn regions_of_one_place_are_scattered() {
    let config = Config { balance_regions: false, balance_leaders: false, ..Config::default() };
    let mut world = World::new(config, 1);
    let ids: Vec<StoreId> = (0..6).map(|_| world.add_store(&[])).collect();
    world.fill(&vec![ids[..3].to_vec(); 24], |_| 0);
    world.run(30_000);
    for region in world.regions.keys().copied().collect::<Vec<_>>() {
        operate(&mut world, Operation::Scatter { region }).unwrap();
    }
    world.run(300_000);
    let peers: Vec<usize> = world.stores.values().map(|store| store.peers).collect();
    assert!(peers.iter().all(|peers| (11..=13).contains(peers)), "{peers:?}");
    let leaders = world.leaders();
    assert!(leaders.values().all(|leaders| (2..=6).contains(leaders)), "{leaders:?}");
}

#[test]
fn a_split_that_is_impossible_does_not_block_a_drain() {
    let (mut world, ids, region) = cluster();
    operate(&mut world, Operation::Split { region, keys: Vec::new() }).unwrap();
    world.shell.ask(Request::Drain { store: ids[0] }).unwrap();
    world.run(40_000);
    assert!(world.shell.last_cause().unwrap().contains("no key to split at"));
    assert_eq!(stores(&world, region), ids[1..]);
}

#[test]
fn a_move_to_a_store_that_dies_fails_soon() {
    let (mut world, ids, region) = cluster();
    operate(&mut world, Operation::MovePeer { region, from: ids[0], to: ids[3] }).unwrap();
    world.kill(ids[3]);
    world.run(21_000);
    assert_eq!(world.shell.last_cause().unwrap(), "store 4 is silent");
}

#[test]
fn a_merge_fails_once_its_neighbour_is_split() {
    let config = Config { balance_regions: false, balance_leaders: false, ..Config::default() };
    let mut world = World::new(config, 1);
    let ids: Vec<StoreId> = (0..3).map(|_| world.add_store(&[])).collect();
    world.fill(&[ids.clone(), ids], |_| 0);
    world.run(30_000);
    let [region, source] = [0, 1].map(|nth| *world.regions.keys().nth(nth).unwrap());
    operate(&mut world, Operation::Merge { region, source }).unwrap();
    let busy = operate(&mut world, Operation::Scatter { region: source });
    assert!(matches!(busy, Err(Error::NotYet { .. })), "{busy:?}");
    let mut report = world.regions[&source].report.clone();
    (report.region.start, report.region.epoch.version) = ("m".into(), 3);
    world.shell.report(report);
    world.shell.scheduler.tick(100);
    assert!(world.shell.last_cause().unwrap().contains("has been split"));
}
