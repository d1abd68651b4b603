//! 5c: repair and handoff: replicas that were away, lost or given away

use bytes::Bytes;
use dynamo::{Error, Level, Object, Options, Seen, Start, Update};
use engine::{Batch, Cf, Durability, Engine, Range};
use proto::dynamo::{Health, Message, Receipt, Role};
use proto::peer::StoreId;
use sim_testkit::leaderless::{TICK, World, get, put, seeds, texts, update};
use sim_testkit::lone::{Lone, Sent, after, apply_after, value};
use sim_testkit::siblings::Chaos;
use tinykv_sim::queue::{MILLI, SECOND};

const KEYS: usize = 60;

fn key(n: usize) -> String {
    format!("k{n}")
}

fn write_all(world: &mut World, store: u64, value: &str, level: Level) {
    for n in 0..KEYS {
        let put = Update::Put(value.to_owned().into());
        let written = world.call(store, update(&key(n), put, Seen::Latest, level));
        assert_eq!(written.err(), None, "SEED={} {n}", world.seed);
    }
}

/// Demands that each store returns this value for all keys.
fn read_all(world: &mut World, value: &str) {
    for n in 0..KEYS {
        for store in world.running() {
            let found = world.call(store, get(&key(n), Level::Quorum));
            let Ok(found) = found else {
                assert_eq!(found.err(), Some(Error::NoRing));
                continue;
            };
            assert_eq!(texts(found.object.siblings()), [value], "SEED={} {n}", world.seed);
        }
    }
}

/// No comparisons of hash trees.
fn no_exchange(options: &mut Options) {
    options.exchange_ticks = u64::MAX;
}

/// Others keep the writes of a store that is down, and hand them over when it is back.
#[test]
fn hints_reach_their_store() {
    for seed in seeds(3) {
        let mut world = World::with(seed, 5, no_exchange);
        write_all(&mut world, 1, "old", Level::All);
        world.kill(3);
        write_all(&mut world, 1, "new", Level::All);
        let hints = |world: &mut World| -> usize {
            world.running().into_iter().map(|id| world.store(id).status().hints).sum()
        };
        assert!(hints(&mut world) > 0);
        // They survive a power loss of those who keep them.
        [1, 2, 4, 5].into_iter().for_each(|store| world.crash(store, Some(MILLI)));
        world.pass(SECOND);
        assert!(hints(&mut world) > 0);
        world.start(3);
        world.until("all hints are handed over", |world| hints(world) == 0);
        let ring = world.store(1).state().ring.clone();
        let owned = ring.replicas.iter().flatten().filter(|it| **it == StoreId(3)).count();
        assert!(owned > 0);
        let values: Vec<_> = (0..KEYS).map(|n| world.values_on(3, &key(n))).collect();
        assert!(values.iter().all(|it| it.is_empty() || *it == ["new"]), "SEED={seed}: {values:?}");
        assert!(values.iter().any(|it| *it == ["new"]));
    }
}

#[test]
fn hints_are_bounded() {
    let mut world = World::with(1, 5, |options| options.hints_max = 5);
    world.kill(3);
    write_all(&mut world, 1, "v", Level::Quorum);
    for store in world.running() {
        assert!(world.store(store).status().hints <= 5);
    }
}

/// Nobody reads. The stores find their differences alone, and are silent once there are none.
#[test]
fn hash_trees_find_every_difference() {
    for seed in seeds(3) {
        let mut world = World::new(seed, 3);
        write_all(&mut world, 1, "old", Level::All);
        world.cut(&[3], &[1, 2]);
        for n in 0..KEYS / 2 {
            world.call(1, put(&key(n), "new", Level::ONE)).unwrap();
            world.call(3, put(&key(n + 20), "other", Level::ONE)).unwrap();
        }
        world.converge();
        for n in 0..KEYS {
            let mut expected = vec!["new", "old", "other"];
            expected.retain(|it| *it != "new" || n < KEYS / 2);
            expected.retain(|it| *it != "other" || (20..20 + KEYS / 2).contains(&n));
            for store in 1..=3 {
                assert_eq!(world.values_on(store, &key(n)), expected, "SEED={seed} {n}");
            }
        }
        world.pass(5 * SECOND);
        world.sent.clear();
        world.pass(30 * SECOND);
        let busy = ["Push", "Digests", "Want", "Fetch", "State"].map(|it| world.sent.get(it));
        assert_eq!(busy, [None; 5], "SEED={seed}");
    }
}

/// An exchange that reaches its limit is followed by the next at once, not after the usual interval.
#[test]
fn many_differences_take_few_intervals() {
    const INTERVAL: u64 = 10 * SECOND;
    let mut world = World::with(0, 3, |options| options.exchange_ticks = INTERVAL / TICK);
    world.kill(3);
    for n in 0..1200 {
        world.call(1, put(&key(n), "v", Level::ONE)).unwrap();
    }
    world.recover();
    world.pass(3 * INTERVAL);
    assert_eq!(world.difference(), None);
}

/// Any store may lose its disk. It gets everything back, and serves meanwhile.
#[test]
fn a_lost_disk_is_filled_again() {
    for store in 1..=5 {
        let mut world = World::with(store, 5, no_exchange);
        write_all(&mut world, 1, "v", Level::Quorum);
        world.pass(2 * SECOND);
        world.lose_disk(store);
        read_all(&mut world, "v");
        world.until("it has all data", |world| {
            let has_ring = !world.store(store).state().ring.replicas.is_empty();
            has_ring && world.store(store).status().incomplete == 0
        });
        world.converge();
        read_all(&mut world, "v");
    }
}

/// The data of a partition is gone, and the store does not know. An operator has it fetched again.
#[test]
fn a_partition_is_repaired() {
    let mut world = World::with(1, 3, no_exchange);
    write_all(&mut world, 1, "v", Level::All);
    world.pass(SECOND);
    world.crash(2, None);
    let mut batch = Batch::new();
    batch.delete_range(Cf::Default, Range::all());
    world.machines[&2].disk.write(batch, Durability::Always).unwrap();
    world.start(2);
    assert_eq!(world.values_on(2, "k0"), Vec::<String>::new());
    world.with_store(2, |store| (0..8).for_each(|it| store.repair_partition(it)));
    world.until("it has all data", |world| world.store(2).status().incomplete == 0);
    assert!((0..KEYS).all(|n| world.values_on(2, &key(n)) == ["v"]));
    world.converge();
}

/// Clients notice nothing of a store that joins, and writes during the move are not lost.
#[test]
fn a_new_store_takes_over_while_all_serve() {
    for seed in seeds(3) {
        let mut world = World::new(seed, 4);
        write_all(&mut world, 1, "old", Level::Quorum);
        world.join(5);
        world.until("it is known", |world| world.store(2).state().members.len() == 5);
        let plan = world.store(2).plan().unwrap();
        world.with_store(2, |it| it.commit(plan)).unwrap();
        read_all(&mut world, "old");
        write_all(&mut world, 3, "new", Level::Quorum);
        read_all(&mut world, "new");
        world.converge();
        read_all(&mut world, "new");
        let moved = (0..KEYS).filter(|n| world.values_on(5, &key(*n)) == ["new"]).count();
        assert!(moved > KEYS / 4, "SEED={seed}: {moved}");
        for n in 0..KEYS {
            assert_eq!(world.holders(&key(n)).len(), 3, "SEED={seed}: others have removed theirs");
        }
    }
}

#[test]
fn a_store_leaves_once_others_have_its_data() {
    for seed in seeds(3) {
        let mut world = World::new(seed, 5);
        write_all(&mut world, 1, "v", Level::Quorum);
        world.converge();
        world.with_store(1, |it| it.leave(StoreId(2))).unwrap();
        let plan = world.store(1).plan().unwrap();
        world.with_store(1, |it| it.commit(plan)).unwrap();
        let role = |world: &mut World| world.store(1).state().members[&StoreId(2)].role;
        assert_eq!(role(&mut world), Role::Leaving);
        world.until("it has left", |world| role(world) == Role::Removed);
        assert_eq!((0..KEYS).find(|n| !world.values_on(2, &key(*n)).is_empty()), None);
        read_all(&mut world, "v");
    }
}

/// A store is gone for good. The others make its replicas anew.
#[test]
fn a_removed_store_is_replaced_by_the_others() {
    let mut world = World::new(1, 5);
    write_all(&mut world, 1, "v", Level::Quorum);
    world.kill(2);
    world.with_store(1, |it| it.remove(StoreId(2))).unwrap();
    let plan = world.store(1).plan().unwrap();
    world.with_store(1, |it| it.commit(plan)).unwrap();
    world.until("all data is on three stores", |world| {
        let running = world.running();
        running.into_iter().all(|id| world.store(id).status().incomplete == 0)
            && (0..KEYS).all(|n| world.holders(&key(n)).len() == 3)
    });
    read_all(&mut world, "v");
}

/// Removed while a replica was down: it must not bring the value back.
#[test]
fn a_removed_value_stays_removed() {
    for seed in seeds(3) {
        let mut world = World::new(seed, 3);
        world.call(1, put("k", "v", Level::All)).unwrap();
        world.kill(3);
        world.call(1, update("k", Update::Delete, Seen::Latest, Level::Quorum)).unwrap();
        // Longer than the grace period.
        world.pass(60 * SECOND);
        assert_eq!(world.holders("k").len(), 2, "SEED={seed}: tombstones wait for the third store");
        world.converge();
        world.until("all have forgotten the key", |world| world.holders("k").is_empty());
        let found = world.call(3, get("k", Level::All)).unwrap();
        assert_eq!(found.object, Object::default(), "SEED={seed}");
    }
}

/// After its tombstone is gone, a key begins anew. Its new writes must not look like old ones.
#[test]
fn a_forgotten_key_is_written_again() {
    let mut world = World::new(1, 3);
    let first = world.call(1, put("k", "v", Level::All)).unwrap();
    world.call(1, update("k", Update::Delete, Seen::Latest, Level::All)).unwrap();
    world.converge();
    world.pass(15 * SECOND);
    assert_eq!(world.holders("k").len(), 3, "the grace period is 20 s");
    world.until("all have forgotten the key", |world| world.holders("k").is_empty());
    world.call(1, put("k", "again", Level::All)).unwrap();
    // A client that still has the old context removes the old value only.
    let seen = Seen::Context(first.object.context());
    world.call(1, update("k", Update::Delete, seen, Level::All)).unwrap();
    let found = world.call(2, get("k", Level::All)).unwrap();
    assert_eq!(texts(found.object.siblings()), ["again"]);
}

/// Both sides of a partition change counters, sets and hashes. Afterwards all replicas are equal, and have both.
#[test]
fn convergent_types_converge() {
    for seed in seeds(5) {
        let mut world = World::new(seed, 4);
        let change = |world: &mut World, store, key: &str, change, seen| {
            world.call(store, update(key, change, seen, Level::ONE)).unwrap().changed
        };
        let add = |it: &str| Update::AddMembers(vec![it.to_owned().into()]);
        let remove = |it: &str| Update::RemoveMembers(vec![it.to_owned().into()]);
        let set = |it: &str| Update::SetFields(vec![("name".into(), it.to_owned().into())]);
        let count = |by| Update::Increment { field: Some("n".into()), by };
        let increment = |by| Update::Increment { field: None, by };
        for element in ["a", "b", "c"] {
            assert_eq!(change(&mut world, 1, "set", add(element), Seen::Nothing), 1);
        }
        change(&mut world, 1, "hash", count(1), Seen::Nothing);
        world.pass(2 * SECOND);
        world.cut(&[1, 2], &[3, 4]);
        // Each side finds out that the other one is gone.
        world.pass(10 * SECOND);
        for (store, element, name, by) in [(1, "d", "one", 5), (3, "e", "two", -2)] {
            change(&mut world, store, "counter", increment(by), Seen::Nothing);
            change(&mut world, store, "hash", count(by), Seen::Nothing);
            change(&mut world, store, "hash", set(name), Seen::Nothing);
            change(&mut world, store, "set", add(element), Seen::Nothing);
        }
        // One side removes what the other side adds again.
        assert_eq!(change(&mut world, 1, "set", remove("a"), Seen::Latest), 1);
        assert_eq!(change(&mut world, 1, "set", remove("b"), Seen::Latest), 1);
        change(&mut world, 3, "set", add("b"), Seen::Nothing);
        world.converge();
        for store in 1..=4 {
            let mut read = |key: &str| world.call(store, get(key, Level::Quorum)).unwrap().object;
            assert_eq!(read("counter").sum(None), 3, "SEED={seed}");
            assert_eq!(texts(read("set").members()), ["b", "c", "d", "e"], "SEED={seed}");
            let fields = read("hash").fields();
            assert_eq!(texts(fields.values().cloned()), ["4", "two"], "SEED={seed}");
        }
    }
}

/// Damaged requests for pages and hashes are ignored.
#[test]
fn damaged_comparisons_do_no_harm() {
    let mut world = World::new(1, 3);
    world.call(1, put("k", "v", Level::All)).unwrap();
    for message in [
        Message::Fetch { partition: u16::MAX, after: Bytes::from_static(b"damaged") },
        Message::Hashes { nodes: vec![(u16::MAX, u16::MAX, 1), (0, u16::MAX, 1)] },
        Message::Digests { partition: 0, leaf: u16::MAX, digests: Vec::new() },
    ] {
        world.with_store(1, |store| store.step(StoreId(2), message));
    }
    assert_eq!(texts(world.call(1, get("k", Level::All)).unwrap().object.siblings()), ["v"]);
}

#[test]
fn types_do_not_mix() {
    let mut world = World::new(1, 3);
    let mut change = |key: &str, change: Update| {
        world
            .call(1, update(key, change, Seen::Latest, Level::Quorum))
            .map(|it| it.object.value(None))
    };
    let increment = |by| Update::Increment { field: None, by };
    assert_eq!(change("k", Update::Put("41".into())), Ok(Some("41".into())));
    assert_eq!(change("k", increment(1)), Ok(Some("42".into())));
    assert_eq!(change("k", increment(i64::MAX)), Err(Error::NotANumber));
    assert_eq!(change("k", Update::AddMembers(vec!["a".into()])), Err(Error::WrongType));
    assert_eq!(change("k", Update::Put("text".into())), Ok(Some("text".into())));
    assert_eq!(change("k", increment(1)), Err(Error::NotANumber));
    assert_eq!(change("k", Update::Delete), Ok(None));
    assert_eq!(change("k", Update::AddMembers(vec!["a".into()])), Ok(None));
}

/// Everything that can go wrong, in one run.
#[test]
fn everything_at_once() {
    for seed in seeds(8) {
        let chaos = Chaos {
            unreliable: true,
            partitions: true,
            crashes: true,
            lost_disk: true,
            moves: true,
            types: true,
            converges: true,
            strict: false,
        };
        let clients = chaos.run(seed);
        assert!(clients.acknowledged > 100, "SEED={seed}");
    }
}

/// Returns the receivers and the ids of the pushes.
fn pushes(sent: &Sent) -> Vec<(u64, u64)> {
    let push = |(to, message): &(u64, Message)| match message {
        Message::Push { id, .. } => Some((*to, *id)),
        _ => None,
    };
    sent.iter().filter_map(push).collect()
}

/// Returns a key that store 1 of five keeps for others, or one of its own.
fn key_of_five(is_hint: bool) -> String {
    let fits = |key: &String| {
        let mut lone = Lone::new(5, |_| {});
        lone.push(key, &value("value"));
        lone.store.status().hints == usize::from(is_hint)
    };
    (0..100).map(key).find(fits).expect("a store of five has some of the partitions")
}

#[test]
fn hints_go_to_one_fallback_for_each_busy_replica() {
    let mut lone = Lone::new(5, |_| {});
    let asked = pushes(&lone.request(put(&key_of_five(false), "value", Level::Quorum)));
    let (busy, id) = asked[0];
    let mut refuse = || pushes(&lone.step(busy, Message::Pushed { id, receipt: Receipt::Busy }));
    let fallback = refuse();
    assert!(fallback.len() == 1 && !asked.contains(&fallback[0]), "{asked:?}, then {fallback:?}");
    assert_eq!(refuse(), [], "a store is replaced once");
}

#[test]
fn hints_are_sent_again_until_all_owners_have_them() {
    let (mut lone, key) = (Lone::new(5, |_| {}), key_of_five(true));
    lone.push(&key, &value("old"));
    let answer = |lone: &mut Lone, page: &[(u64, u64)], receipt| {
        page.iter()
            .for_each(|(from, id)| drop(lone.step(*from, Message::Pushed { id: *id, receipt })));
        lone.store.status().hints
    };
    let page = pushes(&lone.tick());
    assert_eq!(page.len(), 3, "a page goes to all owners");
    assert_eq!(answer(&mut lone, &page, Receipt::Busy), 1, "only `Durable` counts");
    let waited = (1..100)
        .find_map(|ticks| Some((ticks, pushes(&lone.tick()))).filter(|it| !it.1.is_empty()));
    let (ticks, page) = waited.expect("a page that is not confirmed must be sent again");
    assert_eq!(ticks, 24, "one page of a partition is in flight, until its deadline");
    lone.push(&key, &after(value("old"), [(Update::Put("new".into()), 2)]));
    assert_eq!(answer(&mut lone, &page, Receipt::Durable), 1, "the owners lack the new value");
    let page = pushes(&lone.tick());
    assert_eq!(answer(&mut lone, &page, Receipt::Durable), 0, "now they have all");
}

#[test]
fn hints_wait_for_dead_owners_and_go_four_pages_at_a_time() {
    for (dead, pages) in [(0, 4), (2, 0)] {
        let mut lone = Lone::new(5, |options| options.partitions = 32);
        (0..100).for_each(|number| drop(lone.push(&key(number), &value("value"))));
        // Any two of the other four include an owner of each partition that is not this store's.
        lone.gossip(false, |state| {
            state.members.values_mut().skip(1).take(dead).for_each(|it| it.health = Health::Dead);
        });
        assert_eq!(pushes(&lone.tick()).len(), 3 * pages, "with {dead} dead stores");
    }
}

#[test]
fn a_page_that_was_not_asked_for_ends_no_fill() {
    let state = Lone::new(3, |_| {}).store.state().clone();
    let mut lone = Lone::new(3, |options| options.start = Start::Join(vec![StoreId(2)]));
    let mut sent = lone.step(2, Message::State { state, wants_answer: false });
    (0..2).for_each(|_| sent.extend(lone.tick()));
    let incomplete = lone.store.status().incomplete;
    let is_fetch = |(_, message): &(_, Message)| matches!(message, Message::Fetch { .. });
    assert!(sent.iter().any(is_fetch), "a new store must ask for the pages of its partitions");
    for (from, message) in sent {
        if let Message::Fetch { partition, .. } = message {
            let (after, objects) = (Bytes::from("elsewhere"), Vec::new());
            lone.step(from, Message::Page { partition, after, objects, next: None });
        }
    }
    lone.tick();
    assert!(incomplete > 0 && lone.store.status().incomplete == incomplete, "pages can be late");
}

#[test]
fn hash_trees_exchange_what_either_side_lacks() {
    for is_hint in [false, true] {
        let (mut lone, key) = (Lone::new(5, |_| {}), key_of_five(is_hint));
        lone.push(&key, &value("value"));
        let leaves = (0..8).flat_map(|partition| (0..256).map(move |leaf| (partition, leaf)));
        let compare =
            |(partition, leaf)| lone.step(2, Message::Digests { partition, leaf, digests: vec![] });
        let sent: Sent = leaves.flat_map(compare).collect();
        let expected = usize::from(!is_hint);
        assert_eq!(
            (pushes(&sent).len(), sent.len()),
            (expected, expected),
            "only an owner sends it"
        );
    }
    let (keys, digests) = (vec![Bytes::from("theirs")], vec![(Bytes::from("theirs"), 1)]);
    let sent = Lone::new(3, |_| {}).step(2, Message::Digests { partition: 0, leaf: 0, digests });
    assert_eq!(sent, [(2, Message::Want { keys })], "it asks for what it lacks");
}

/// Ticks until the store proposes to forget tombstones; returns the last such proposal.
fn next_reap(lone: &mut Lone) -> Vec<(Bytes, u64)> {
    let mut reaps = (0..40).flat_map(|_| lone.tick()).filter_map(|(_, message)| match message {
        Message::Reap { tombstones, .. } => Some(tombstones),
        _ => None,
    });
    reaps.next().unwrap_or_default()
}

#[test]
fn tombstones_wait_for_their_last_delete_and_for_writes_of_their_key() {
    let mut lone = Lone::new(3, |_| {});
    // More stale notes than fit on a page.
    for key in (0..9).map(key) {
        let first = after(value("value"), [(Update::Delete, 2)]);
        lone.push(&key, &first);
        lone.push(
            &key,
            &after(first, [(Update::Put("again".into()), 3), (Update::Delete, 15_000)]),
        );
    }
    lone.push("old", &after(value("value"), [(Update::Delete, 5)]));
    lone.store.set_time(21_000);
    let tombstones = next_reap(&mut lone);
    let keys: Vec<Bytes> = tombstones.iter().map(|(key, _)| key.clone()).collect();
    assert_eq!(keys, ["old"], "`grace_ms` is 20 s, and stale notes are dropped");
    lone.request(put("other", "value", Level::All));
    let sent = lone.step(2, Message::Reap { id: 7, tombstones });
    assert_eq!(
        sent,
        [(2, Message::Reapable { id: 7, keys })],
        "a write of another key is no reason"
    );
}

#[test]
fn convergent_updates_count_what_they_change() {
    let set = |names: &[&'static str], text: &'static str| {
        Update::SetFields(names.iter().map(|name| (Bytes::from(*name), text.into())).collect())
    };
    let add = |by| Update::Increment { field: Some("a".into()), by };
    let remove = Update::RemoveFields(vec!["b".into(), "absent".into()]);
    // An update and its store; then its count, and the value of the field `a`.
    let steps = [
        (set(&["a", "b"], "5"), 1, Ok(2), "5"),
        (set(&["a", "c"], "7"), 1, Ok(1), "7"),
        (add(1), 1, Ok(1), "8"),
        (add(2), 1, Ok(1), "10"),
        (add(i64::MAX - 9), 2, Err(Error::NotANumber), "10"),
        (remove, 1, Ok(1), "10"),
    ];
    let mut object = Object::default();
    for (update, store, count, expected) in steps {
        let (seen, case) = (object.clone(), format!("{update:?}"));
        assert_eq!(apply_after(&mut object, update, (store, 1), &seen), count, "{case}");
        assert_eq!(object.value(Some(&"a".into())), Some(expected.into()), "{case}");
    }
    assert_eq!(Vec::from_iter(object.fields().into_keys()), ["a", "c"]);
    let counted = after(value("5"), [(Update::Increment { field: None, by: 1 }, 2)]);
    assert_eq!(counted.siblings(), ["6"], "a number that becomes a counter is no sibling of it");
    let bytes = object.encode().len();
    let seen = object.clone();
    apply_after(&mut object, add(1), (1, 1), &seen).expect("it is a number");
    assert_eq!(object.encode().len(), bytes, "an actor has one entry in a counter");
}

#[test]
fn convergent_counters_count_a_written_number_once() {
    for field in [None, Some(Bytes::from("n"))] {
        let set = match &field {
            None => Update::Put("1000".into()),
            Some(name) => {
                Update::SetFields(vec![("m".into(), "7".into()), (name.clone(), "1000".into())])
            }
        };
        let written = after(Object::default(), [(set, 1)]);
        // Store 2 has written the number.
        let [mut all, second, third] = [1, 2, 3].map(|store| {
            let (mut object, by) =
                (written.clone(), Update::Increment { field: field.clone(), by: -1 });
            apply_after(&mut object, by, (store, 2), &written).expect("it is a number");
            object
        });
        [second, third].iter().for_each(|other| all.join(other));
        assert_eq!(all.value(field.as_ref()), Some("997".into()), "{field:?}");
    }
}
