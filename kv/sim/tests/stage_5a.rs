//! 5a: the ring and the members of a leaderless cluster

use std::collections::{BTreeMap, BTreeSet};

use dynamo::{Claim, Refusal, Start, claim};
use proto::dynamo::{Health, Message, Ring, Role, State};
use proto::peer::StoreId;
use sim_testkit::leaderless::{TICK, World, options, seeds};
use sim_testkit::lone::{Lone, Sent};
use tinykv_sim::network::Conditions;
use tinykv_sim::queue::{MILLI, SECOND};

/// Stores 1 to `stores`, in some racks.
fn cluster(stores: u64, racks: u64) -> Claim {
    let store = |id| (StoreId(id), format!("rack {}", id % racks));
    Claim {
        partitions: 64,
        copies: 3,
        stores: (1..=stores).map(store).collect(),
        replaced: BTreeMap::new(),
    }
}

/// Returns the number of partitions of each store.
fn loads(ring: &Ring) -> BTreeMap<StoreId, usize> {
    let mut loads = BTreeMap::new();
    ring.replicas.iter().flatten().for_each(|store| *loads.entry(*store).or_default() += 1);
    loads
}

/// Returns the replicas that are new in a ring: partition and store.
fn gains(old: &Ring, new: &Ring) -> Vec<(usize, StoreId)> {
    let new = new.replicas.iter().enumerate();
    let all = new.flat_map(|(partition, it)| it.iter().map(move |store| (partition, *store)));
    all.filter(|(partition, store)| !old.replicas[*partition].contains(store)).collect()
}

#[test]
fn replicas_are_on_distinct_stores_and_spread_evenly() {
    for stores in 1..=20 {
        let ring = claim(&Ring::default(), &cluster(stores, stores));
        assert_eq!(ring.replicas.len(), 64);
        for replicas in &ring.replicas {
            let distinct: BTreeSet<_> = replicas.iter().collect();
            assert_eq!((distinct.len(), replicas.len()), (3.min(stores as usize), distinct.len()));
        }
        let loads = loads(&ring);
        let (least, most) = (loads.values().min(), loads.values().max());
        assert!(most.unwrap() - least.unwrap() <= 1, "{stores} stores: {loads:?}");
        assert_eq!(loads.len() as u64, stores);
    }
}

#[test]
fn replicas_are_in_distinct_racks() {
    for (stores, racks) in [(6, 3), (9, 3), (10, 5), (4, 2)] {
        let claims = cluster(stores, racks);
        for replicas in claim(&Ring::default(), &claims).replicas {
            let used: BTreeSet<_> = replicas.iter().map(|store| &claims.stores[store]).collect();
            assert_eq!(used.len() as u64, racks.min(3), "{stores} stores, {racks} racks");
            assert_eq!(replicas.iter().collect::<BTreeSet<_>>().len(), 3, "{replicas:?}");
        }
    }
}

#[test]
fn a_store_that_joins_gets_its_share_and_nothing_else_moves() {
    for stores in 3..=20 {
        let old = claim(&Ring::default(), &cluster(stores, stores));
        let new = claim(&old, &cluster(stores + 1, stores + 1));
        let gains = gains(&old, &new);
        let joined = StoreId(stores + 1);
        assert!(gains.iter().all(|(_, store)| *store == joined), "{stores}: {gains:?}");
        let share = 3 * 64 / (stores as usize + 1);
        assert!((share..=share + 1).contains(&gains.len()), "{stores}: {} moves", gains.len());
        assert_eq!(new.version, old.version + 1);
    }
}

#[test]
fn a_store_that_leaves_gives_its_share_away_and_nothing_else_moves() {
    for stores in 4..=20 {
        let old = claim(&Ring::default(), &cluster(stores, stores));
        let mut claims = cluster(stores, stores);
        claims.stores.remove(&StoreId(2));
        let new = claim(&old, &claims);
        let lost = old.replicas.iter().flatten().filter(|store| **store == StoreId(2)).count();
        assert_eq!(gains(&old, &new).len(), lost, "{stores} stores");
        assert!(!new.replicas.iter().flatten().any(|store| *store == StoreId(2)));
    }
}

#[test]
fn a_plan_moves_at_most_one_replica_of_a_partition() {
    let old = claim(&Ring::default(), &cluster(3, 3));
    let new = claim(&old, &cluster(6, 6));
    let gains = gains(&old, &new);
    let partitions: BTreeSet<_> = gains.iter().map(|(partition, _)| partition).collect();
    assert_eq!(partitions.len(), gains.len());
    // The next one goes on.
    let next = claim(&new, &cluster(6, 6));
    let loads = loads(&next);
    assert!(loads.values().all(|load| *load == 32), "{loads:?}");
}

#[test]
fn a_store_takes_the_place_of_another() {
    let old = claim(&Ring::default(), &cluster(5, 5));
    let mut claims = cluster(6, 6);
    claims.stores.remove(&StoreId(2));
    claims.replaced.insert(StoreId(2), StoreId(6));
    let new = claim(&old, &claims);
    let place = |store: &StoreId| if *store == StoreId(2) { StoreId(6) } else { *store };
    for (old, new) in old.replicas.iter().zip(&new.replicas) {
        let expected: BTreeSet<_> = old.iter().map(place).collect();
        assert_eq!(new.iter().copied().collect::<BTreeSet<_>>(), expected);
    }
}

/// Lets stores talk until all know the same.
fn agree(world: &mut World) {
    world.until("all know the same", |world| world.disagreement().is_none());
}

fn health(world: &mut World, on: u64, of: u64) -> Health {
    world.store(on).state().members[&StoreId(of)].health
}

#[test]
fn a_new_store_is_known_to_all_and_gets_partitions_by_a_plan() {
    for seed in seeds(5) {
        let mut world = World::new(seed, 5);
        world.join(6);
        agree(&mut world);
        let state = world.store(3).state().clone();
        assert_eq!(state.members[&StoreId(6)].role, Role::Joining);
        assert!(!state.ring.replicas.iter().flatten().any(|it| *it == StoreId(6)));

        let plan = world.store(3).plan().unwrap();
        assert_eq!(plan.gains.keys().copied().collect::<Vec<_>>(), [StoreId(6)]);
        world.with_store(3, |store| store.commit(plan.clone())).unwrap();
        assert_eq!(world.with_store(3, |store| store.commit(plan.clone())), Err(Refusal::Stale));
        agree(&mut world);
        assert_eq!(world.store(6).state().ring, plan.ring);
        assert_eq!(world.store(1).state().members[&StoreId(6)].role, Role::Member);
    }
}

/// Two operators commit at the same time. One ring remains, the same everywhere.
#[test]
fn one_of_two_plans_wins() {
    for seed in seeds(5) {
        let mut world = World::new(seed, 5);
        world.join(6);
        agree(&mut world);
        world.cut(&[1, 2, 6], &[3, 4, 5]);
        world.with_store(4, |store| store.leave(StoreId(5))).unwrap();
        for store in [1, 4] {
            let plan = world.store(store).plan().unwrap();
            world.with_store(store, |it| it.commit(plan)).unwrap();
        }
        let ring = world.store(1).state().ring.clone();
        assert_ne!(world.store(4).state().ring, ring);
        world.network.heal();
        agree(&mut world);
    }
}

#[test]
fn a_dead_store_is_found_out_and_forgiven() {
    for seed in seeds(5) {
        let mut world = World::new(seed, 5);
        agree(&mut world);
        let before = world.store(1).state().members[&StoreId(2)].incarnation;
        world.crash(2, None);
        world.until("all know that it is dead", |world| {
            [1, 3, 4, 5].into_iter().all(|on| health(world, on, 2) == Health::Dead)
        });
        assert!(world.now() < 10 * SECOND, "SEED={seed}: it took {} ms", world.now() / MILLI);
        // It has said nothing, so its number is what it was.
        assert_eq!(world.store(1).state().members[&StoreId(2)].incarnation, before);
        world.start(2);
        agree(&mut world);
        assert_eq!(health(&mut world, 5, 2), Health::Alive);
    }
}

/// One store cannot reach another one, but others can, and say so.
#[test]
fn a_broken_link_kills_nobody() {
    for seed in seeds(5) {
        let mut world = World::new(seed, 5);
        world.cut(&[1], &[2]);
        for _ in 0..600 {
            world.pass(TICK);
            for (on, of) in [(1, 2), (2, 1), (3, 1), (3, 2)] {
                assert_eq!(health(&mut world, on, of), Health::Alive, "SEED={seed}");
            }
        }
    }
}

/// A suspect is told once in each period of probes, and one such round trip in five is lost. With eight periods to
/// refute, a living store is practically never declared dead; with the two of the other tests it sometimes is.
#[test]
fn lost_messages_kill_nobody() {
    for seed in seeds(5) {
        let mut world = World::with(seed, 5, |it| it.suspicion_ticks = 4 * it.probe_ticks);
        world.network.conditions = Conditions { loss: 100, twice: 50, ..Conditions::GOOD };
        for _ in 0..600 {
            world.pass(TICK);
            let state = world.store(1).state();
            let dead = state.members.iter().find(|(_, it)| it.health == Health::Dead);
            assert_eq!(dead, None, "SEED={seed}");
        }
    }
}

#[test]
fn a_store_refutes_that_it_is_dead() {
    let mut world = World::new(1, 5);
    let before = world.store(1).state().members[&StoreId(3)].incarnation;
    world.with_store(1, |store| store.mark_down(StoreId(3))).unwrap();
    assert_eq!(health(&mut world, 1, 3), Health::Dead);
    agree(&mut world);
    let member = &world.store(1).state().members[&StoreId(3)];
    assert_eq!(member.health, Health::Alive);
    assert!(member.incarnation > before);
}

/// After a long partition each side holds the other for dead. They find each other all the same.
#[test]
fn two_halves_become_one_again() {
    for seed in seeds(5) {
        let mut world = World::new(seed, 5);
        world.cut(&[1, 2], &[3, 4, 5]);
        world.until("each side has given the other up", |world| {
            health(world, 1, 5) == Health::Dead && health(world, 5, 1) == Health::Dead
        });
        world.pass(30 * SECOND);
        world.network.heal();
        agree(&mut world);
        let members = world.store(1).state().members.clone();
        assert!(members.values().all(|it| it.health == Health::Alive), "SEED={seed}: {members:?}");
    }
}

#[test]
fn a_removed_store_does_not_come_back_under_its_id() {
    let mut world = World::new(1, 5);
    world.crash(2, None);
    world.with_store(1, |store| store.remove(StoreId(2))).unwrap();
    let again = world.with_store(1, |store| store.leave(StoreId(2)));
    assert_eq!(again, Err(Refusal::NotMember(StoreId(2))));
    let plan = world.store(1).plan().unwrap();
    world.with_store(1, |store| store.commit(plan)).unwrap();
    world.lose_disk(2);
    agree(&mut world);
    assert_eq!(world.store(2).state().members[&StoreId(2)].role, Role::Removed);
    assert!(!world.store(1).state().ring.replicas.iter().flatten().any(|it| *it == StoreId(2)));
}

/// Ring and roles survive a power loss of all stores.
#[test]
fn the_ring_survives_a_power_loss() {
    let mut world = World::new(1, 3);
    world.join(4);
    agree(&mut world);
    let plan = world.store(2).plan().unwrap();
    world.with_store(2, |store| store.commit(plan.clone())).unwrap();
    agree(&mut world);
    world.pass(SECOND);
    (1..=4).for_each(|store| world.crash(store, None));
    for store in 1..=4 {
        // Before it hears anything from others.
        world.start(store);
        assert_eq!(world.store(store).state().ring, plan.ring);
    }
}

/// News reaches everybody in few rounds, and then nothing more is exchanged.
#[test]
fn news_spreads_fast_and_agreement_is_silent() {
    let stores = 40;
    let mut world = World::new(1, stores);
    agree(&mut world);
    world.add(options(stores + 1, Start::Join(vec![StoreId(7)])));
    let began = world.now();
    agree(&mut world);
    let rounds = (world.now() - began) / (4 * TICK);
    assert!(rounds <= 12, "{rounds} rounds");
    world.sent.clear();
    world.pass(5 * SECOND);
    assert_eq!(world.sent.get("State"), None);
}

#[test]
fn a_plan_that_refills_a_partition_moves_no_other_replica_of_it() {
    for stores in 4..10 {
        let old = claim(&Ring::default(), &cluster(stores, stores + 3));
        let mut changed = cluster(stores + 3, stores + 3);
        changed.stores.remove(&StoreId(1));
        for (old, new) in old.replicas.iter().zip(claim(&old, &changed).replicas) {
            let moved = new.iter().filter(|store| !old.contains(store)).count();
            assert!(
                moved <= 1,
                "one of {stores} stores leaves and three join: {old:?} becomes {new:?}"
            );
        }
    }
}

/// Whether a store is sent a state, with or without the wish for an answer.
fn is_told(sent: &Sent, store: u64, wish: bool) -> bool {
    let is_state =
        |it: &Message| matches!(it, Message::State { wants_answer, .. } if *wants_answer == wish);
    sent.iter().any(|(to, message)| *to == store && is_state(message))
}

#[test]
fn gossip_is_answered_only_if_the_sender_asks_and_lacks_something() {
    let mut lone = Lone::new(3, |_| {});
    let lacks = |state: &mut State| drop(state.members.remove(&StoreId(2)));
    assert!(is_told(&lone.gossip(true, lacks), 3, false), "it asks, and lacks a member");
    assert!(!is_told(&lone.gossip(false, lacks), 3, false), "it does not ask");
    assert!(!is_told(&lone.gossip(true, |_| {}), 3, false), "it lacks nothing");
}

#[test]
fn gossip_about_the_store_itself_is_corrected() {
    let mut lone = Lone::new(3, |_| {});
    lone.gossip(false, |state| {
        let me = state.members.get_mut(&StoreId(1)).expect("it is a member");
        (me.incarnation, me.rack, me.address) = (7, "former".into(), "former:1".into());
    });
    let me = &lone.store.state().members[&StoreId(1)];
    assert_eq!((me.incarnation, &*me.rack, &*me.address), (8, "rack 1", "store-1:1"));
}

#[test]
fn a_suspect_is_told_until_its_time_is_up() {
    let mut lone = Lone::new(7, |_| {});
    let rumour = |lone: &mut Lone, incarnation, health| {
        lone.gossip(false, |state| {
            let member = state.members.get_mut(&StoreId(2)).expect("it is a member");
            (member.incarnation, member.health) = (incarnation, health);
        });
    };
    // An earlier suspicion, which it refutes.
    rumour(&mut lone, 5, Health::Suspect);
    lone.tick();
    rumour(&mut lone, 6, Health::Alive);
    (0..9).for_each(|_| drop(lone.tick()));
    rumour(&mut lone, 6, Health::Suspect);
    for ticks in 0..=12 {
        let sent = lone.tick();
        assert!(
            ticks % 4 != 0 || is_told(&sent, 2, true),
            "it is told every `probe_ticks`: {ticks}"
        );
        let is_dead = lone.store.state().members[&StoreId(2)].health == Health::Dead;
        assert_eq!(
            is_dead,
            ticks == 12,
            "after {ticks} ticks; 7 members and 4 `suspicion_ticks` make 12"
        );
    }
}

/// Store 1 is the emptiest, but it is in both partitions that store 4 leaves.
#[test]
fn a_plan_evens_out_what_a_refill_cannot() {
    let pairs = [[4, 1], [4, 1], [2, 3], [2, 3], [2, 3], [2, 3], [2, 3], [2, 3]];
    let old = Ring { version: 1, replicas: pairs.map(|it| it.map(StoreId).to_vec()).into() };
    let loads = loads(&claim(&old, &Claim { partitions: 8, copies: 2, ..cluster(3, 3) }));
    assert!(
        loads.values().all(|load| (5..=6).contains(load)),
        "16 replicas on 3 stores: {loads:?}"
    );
}
