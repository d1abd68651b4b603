//! Leaderless stores under changes and loads beyond those of the course's stages.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use dynamo::{Claim, Level, Object, Seen, Start, Update, claim};
use proto::dynamo::{Message, Ring};
use proto::peer::StoreId;
use sim_testkit::leaderless::{TICK, World, get, options, put, seeds, texts, update};
use sim_testkit::lone::{Lone, after, apply_after, value};
use tinykv_sim::queue::SECOND;

fn keys(count: usize) -> impl Iterator<Item = String> {
    (0..count).map(|number| format!("k{number}"))
}

fn write_all(world: &mut World, count: usize) {
    keys(count).for_each(|key| drop(world.call(1, put(&key, "v", Level::All)).unwrap()));
}

fn commit(world: &mut World) {
    world.until("all know the same", |world| world.disagreement().is_none());
    let plan = world.store(1).plan().unwrap();
    world.with_store(1, |it| it.commit(plan)).unwrap();
}

/// Reads and removes all keys at once, while their partitions move.
fn check_while_moving(world: &mut World, store: u64, count: usize) {
    let version = world.store(1).state().ring.version;
    world.until("it has the ring", |world| world.store(store).state().ring.version == version);
    let delete = |key: &str| update(key, Update::Delete, Seen::Latest, Level::Quorum);
    let mut tags = Vec::new();
    for (number, key) in keys(count).enumerate() {
        let is_read = number % 2 == 0;
        tags.push((
            is_read,
            world.request(store, if is_read { get(&key, Level::Quorum) } else { delete(&key) }),
        ));
        world.pass(TICK / 10);
    }
    world.pass(2 * SECOND);
    for (number, (is_read, tag)) in tags.into_iter().enumerate() {
        let reply = world.outcome(tag).unwrap().unwrap();
        let is_right = if is_read { reply.object.siblings() == ["v"] } else { reply.changed == 1 };
        assert!(is_right, "SEED={} k{number}: {reply:?}", world.seed);
    }
}

#[test]
fn all_replicas_are_replaced_by_one_plan() {
    for seed in seeds(3) {
        let mut world = World::new(seed, 3);
        write_all(&mut world, 300);
        (4..=6).for_each(|store| world.join(store));
        world.until("all are known", |world| world.store(1).state().members.len() == 6);
        (1..=3).for_each(|store| world.with_store(1, |it| it.leave(StoreId(store))).unwrap());
        commit(&mut world);
        check_while_moving(&mut world, 5, 300);
    }
}

#[test]
fn a_fill_does_not_wait_for_a_dead_store_once_its_fellows_have_left() {
    let mut world = World::with(1, 3, |options| options.partitions = 64);
    write_all(&mut world, 40);
    (4..=6).for_each(|store| world.join(store));
    world.until("all are known", |world| world.store(1).state().members.len() == 6);
    (1..=3).for_each(|store| world.with_store(1, |it| it.leave(StoreId(store))).unwrap());
    world.crash(3, None);
    let plan = world.store(1).plan().unwrap();
    let version = plan.ring.version;
    world.with_store(1, |it| it.commit(plan)).unwrap();
    for store in 4..=6 {
        world.until("it has the ring", |world| world.store(store).state().ring.version == version);
        world.until("it has the data", |world| world.store(store).status().incomplete == 0);
        assert!(keys(40).all(|key| world.holders(&key).contains(&store)));
    }
}

#[test]
fn plans_follow_each_other_before_any_data_has_moved() {
    for seed in seeds(3) {
        let mut world = World::new(seed, 1);
        write_all(&mut world, 300);
        (2..=7).for_each(|store| world.join(store));
        world.until("all are known", |world| world.store(1).state().members.len() == 7);
        for _ in 0..4 {
            let plan = world.store(1).plan().unwrap();
            world.with_store(1, |it| it.commit(plan)).unwrap();
        }
        check_while_moving(&mut world, 5, 300);
    }
}

#[test]
fn answered_requests_do_not_wait_for_a_dead_replica() {
    let mut world = World::with(1, 3, |options| options.requests_max = 8);
    world.crash(3, None);
    for key in keys(20) {
        world.call(1, put(&key, "v", Level::Quorum)).unwrap();
        world.call(1, get(&key, Level::Quorum)).unwrap();
    }
    world.pass(5 * TICK);
    assert!(!world.store(1).has_requests());
}

#[test]
fn a_store_that_founds_a_cluster_in_the_place_of_its_disk_gives_way() {
    for is_member in [false, true] {
        let mut world = World::new(1, 3);
        write_all(&mut world, 40);
        world.join(4);
        world.until("it is known", |world| world.store(1).state().members.len() == 4);
        if is_member {
            commit(&mut world);
        }
        world.converge();
        let ring = world.store(1).state().ring.clone();
        world.crash(4, None);
        world.pass(SECOND);
        world.add(options(4, Start::Found(vec![(StoreId(4), "rack 4".to_owned())])));
        world.until("it knows the others", |world| world.store(4).state().members.len() == 4);
        assert_eq!(world.store(4).status().incomplete > 0, is_member);
        world.converge();
        assert_eq!(world.store(4).state().ring, ring);
        assert!(keys(40).all(|key| world.holders(&key).len() == 3));
    }
}

#[test]
fn many_tombstones_go_within_one_interval() {
    let mut world = World::with(1, 3, |options| options.exchange_ticks = 10 * SECOND / TICK);
    write_all(&mut world, 100);
    for key in keys(100) {
        world.call(1, update(&key, Update::Delete, Seen::Latest, Level::All)).unwrap();
    }
    world.pass(35 * SECOND);
    assert_eq!(keys(100).find(|key| !world.holders(key).is_empty()), None);
}

#[test]
fn a_page_has_few_large_objects() {
    let mut lone = Lone::new(3, |options| options.partitions = 1);
    let large = after(Object::default(), [(Update::Put(vec![0; 600_000].into()), 1)]);
    keys(8).for_each(|key| drop(lone.push(&key, &large)));
    let mut sent = lone.step(2, Message::Fetch { partition: 0, after: Bytes::new() });
    sent.extend(lone.step(2, Message::Want { keys: keys(8).map(Bytes::from).collect() }));
    let counts = sent.iter().map(|(_, message)| match message {
        Message::Page { objects, next: Some(_), .. } | Message::Push { objects, .. } => {
            objects.len()
        }
        other => panic!("{other:?}"),
    });
    assert_eq!(counts.collect::<Vec<_>>(), [2; 5]);
}

#[test]
fn a_key_whose_last_write_wins_is_removed_once() {
    let mut world = World::new(1, 3);
    world.call(1, put("last/k", "v", Level::All)).unwrap();
    let delete = update("last/k", Update::Delete, Seen::Latest, Level::All);
    assert_eq!([(); 2].map(|()| world.call(1, delete.clone()).unwrap().changed), [1, 0]);
}

#[test]
fn a_counter_survives_being_set_again_and_again() {
    let mut object = value("0");
    for round in 1..50 {
        let steps = [Update::Put("5".into()), Update::Increment { field: None, by: 1 }];
        object = after(object, steps.map(|step| (step, round)));
        assert_eq!(texts(object.siblings()), ["6"]);
    }
    assert!(object.encode().len() < 200, "its vector does not grow");
}

#[test]
fn a_counter_that_a_value_has_hidden_does_not_come_back() {
    let step = |object: &mut Object, update, at| {
        let seen = object.clone();
        apply_after(object, update, at, &seen).unwrap();
    };
    let add = |by| Update::Increment { field: None, by };
    let (mut setter, mut counter) = (Object::default(), Object::default());
    step(&mut counter, add(100), (2, 1));
    step(&mut setter, Update::Put("5".into()), (1, 2));
    setter.join(&counter);
    step(&mut setter, add(1), (1, 3));
    step(&mut counter, add(1), (2, 4));
    setter.join(&counter);
    assert_eq!(texts(setter.siblings()), ["7"]);
}

#[test]
fn a_value_that_hides_a_counter_is_incremented_at_several_stores_at_once() {
    let stepped = |object: &Object, update, at| {
        let mut next = object.clone();
        apply_after(&mut next, update, at, object).unwrap();
        next
    };
    let joined = |mut one: Object, other: &Object| {
        one.join(other);
        one
    };
    let add = |by| Update::Increment { field: None, by };
    let mut object = Object::default();
    for (time, second) in [(10, -100), (20, 30), (30, 30), (40, -100)] {
        // Store 2 adds twice without knowing of the value, and store 1 learns only of the first addition.
        let set = stepped(&object, Update::Put("5".into()), (1, time + 2));
        let early = stepped(&object, add(100), (2, time));
        let late = stepped(&early, add(second), (2, time + 1));
        let first = stepped(&joined(set.clone(), &early), add(1), (1, time + 3));
        let third = stepped(&joined(set, &late), add(1), (3, time + 3));
        object = joined(joined(first, &third), &late);
        assert_eq!(texts(object.siblings()), ["7"], "at {time}");
    }
}

#[test]
fn a_hash_of_passing_counters_stops_growing() {
    let mut object = Object::default();
    for round in 1..2000 {
        let name = Bytes::from(format!("f{round}"));
        let increment = Update::Increment { field: Some(name.clone()), by: 1 };
        let set = Update::SetFields(vec![(name.clone(), "5".into())]);
        object = after(object, [(set, round), (increment, round)]);
        assert_eq!(object.value(Some(&name)), Some("6".into()));
        object = after(object, [(Update::RemoveFields(vec![name]), round)]);
    }
    assert!(object.encode().len() < 8000, "{}", object.encode().len());
}

#[test]
fn a_dead_store_that_is_replaced_delays_no_fill() {
    let mut world = World::new(1, 3);
    write_all(&mut world, 40);
    world.crash(3, None);
    world.join(4);
    world.until("it is known", |world| world.store(1).state().members.len() == 4);
    world.with_store(1, |it| it.replace_store(StoreId(3), StoreId(4))).unwrap();
    let plan = world.store(1).plan().unwrap();
    world.with_store(1, |it| it.commit(plan)).unwrap();
    let version = world.store(1).state().ring.version;
    world.until("it has the ring", |world| world.store(4).state().ring.version == version);
    world.until("it has the data", |world| world.store(4).status().incomplete == 0);
    assert!(keys(40).all(|key| world.holders(&key).contains(&4)));
}

#[test]
fn a_fill_waits_for_a_dead_store_with_the_only_copy() {
    let mut world = World::with(1, 2, |options| options.copies = 1);
    write_all(&mut world, 40);
    world.with_store(1, |it| it.leave(StoreId(2))).unwrap();
    world.crash(2, None);
    let plan = world.store(1).plan().unwrap();
    world.with_store(1, |it| it.commit(plan)).unwrap();
    world.pass(10 * SECOND);
    assert_eq!(world.store(1).status().incomplete, 4);
    world.crash(1, None);
    world.start(1);
    world.pass(10 * SECOND);
    assert_eq!(world.store(1).status().incomplete, 4, "also after a restart");
    world.start(2);
    world.until("it has the data", |world| world.store(1).status().incomplete == 0);
    assert!(keys(40).all(|key| world.holders(&key).contains(&1)));
}

#[test]
fn dead_stores_that_were_replaced_one_by_one_delay_no_fill() {
    let mut world = World::new(1, 3);
    write_all(&mut world, 40);
    for (dead, new) in [(3, 4), (2, 5), (4, 6)] {
        world.crash(dead, None);
        world.join(new);
        world.until("it is known", |world| world.store(1).state().members.len() as u64 == new);
        world.with_store(1, |it| it.replace_store(StoreId(dead), StoreId(new))).unwrap();
        let plan = world.store(1).plan().unwrap();
        world.with_store(1, |it| it.commit(plan)).unwrap();
        let version = world.store(1).state().ring.version;
        world.until("it has the ring", |world| world.store(new).state().ring.version == version);
        world.until("it has the data", |world| world.store(new).status().incomplete == 0);
        assert!(keys(40).all(|key| world.holders(&key).contains(&new)));
    }
}

#[test]
fn one_broken_link_stalls_only_the_fills_that_need_it() {
    let mut world = World::with(1, 6, |options| options.partitions = 64);
    write_all(&mut world, 40);
    world.cut(&[2], &[3]);
    world.lose_disk(2);
    let has_both = |it: &&Vec<StoreId>| it.contains(&StoreId(2)) && it.contains(&StoreId(3));
    let shared = world.store(1).state().ring.replicas.iter().filter(has_both).count();
    world.until("it fills", |world| world.store(2).status().incomplete > shared);
    world.until("it is done", |world| world.store(2).status().incomplete == shared);
}

fn claim_of(racks: impl Iterator<Item = String>) -> Claim {
    let stores = (1..).map(StoreId).zip(racks).collect();
    Claim { partitions: 64, copies: 3, stores, replaced: BTreeMap::new() }
}

#[test]
fn replicas_are_in_distinct_zones_whatever_their_racks() {
    let claims = claim_of((0..6).map(|store| format!("rack={},zone={}", store % 2, store / 2)));
    for replicas in claim(&Ring::default(), &claims).replicas {
        let zones: BTreeSet<u64> = replicas.iter().map(|store| (store.0 - 1) / 2).collect();
        assert_eq!(zones.len(), 3, "{replicas:?}");
    }
}

#[test]
fn plans_follow_labels_that_were_unknown_at_first() {
    let mut ring = claim(&Ring::default(), &claim_of((0..6).map(|_| String::new())));
    for zones in [[0, 1, 2, 0, 1, 2], [0, 0, 1, 1, 2, 2]] {
        let claims = claim_of(zones.iter().map(|zone| format!("zone={zone}")));
        ring = (0..4).fold(ring, |ring, _| claim(&ring, &claims));
        for replicas in &ring.replicas {
            let zones: BTreeSet<&String> = replicas.iter().map(|it| &claims.stores[it]).collect();
            assert_eq!(zones.len(), 3, "{replicas:?}");
        }
        let load = |store| ring.replicas.iter().filter(|it| it.contains(store)).count();
        assert!(claims.stores.keys().all(|store| load(store) == 32));
    }
}

#[test]
fn a_store_that_replaces_two_others_holds_each_partition_once() {
    let old = claim(&Ring::default(), &claim_of((1..=3).map(|it| it.to_string())));
    let mut claims = claim_of((1..=4).map(|it| it.to_string()));
    claims.stores.retain(|store, _| store.0 > 2);
    claims.replaced = [1, 2].map(|store| (StoreId(store), StoreId(4))).into();
    assert!(claim(&old, &claims).replicas.iter().all(|it| it.len() == 2 && it[0] != it[1]));
}
