//! 5b: quorums and versions: no acknowledged write is lost

use bytes::Bytes;
use dynamo::{Error, Level, Object, Quorum, Reply, Request, Seen, Update};
use proto::dynamo::{Message, Receipt};
use proto::peer::StoreId;
use sim_testkit::leaderless::{TICK, World, get, put, seeds, texts, update};
use sim_testkit::lone::{Lone, Sent, after, apply_after, value};
use sim_testkit::siblings::Chaos;
use tinykv_sim::queue::{MILLI, SECOND};

fn put_after(key: &str, value: &str, reply: &Reply) -> Request {
    let seen = Seen::Context(reply.object.context());
    update(key, Update::Put(value.to_owned().into()), seen, Level::Quorum)
}

fn values(reply: &Reply) -> Vec<String> {
    texts(reply.object.siblings())
}

/// Each store coordinates reads and writes, also those of keys that it does not have.
#[test]
fn every_store_serves_every_key() {
    let mut world = World::new(1, 5);
    for n in 0..50 {
        let key = format!("k{n}");
        world.call(1 + n % 5, put(&key, "v", Level::Quorum)).unwrap();
        let reply = world.call(1 + (n + 1) % 5, get(&key, Level::Quorum)).unwrap();
        assert_eq!(values(&reply), ["v"], "{key}");
        assert!(world.holders(&key).len() >= 2);
    }
}

/// Each level succeeds as long as enough stores are up, and with `R + W > N` each store reads every write.
#[test]
fn levels_count_replicas() {
    let levels = [(Level::ONE, 1), (Level::Quorum, 2), (Level::All, 3)];
    for down in 0..3 {
        let mut world = World::new(1, 3);
        (0..down).for_each(|n| world.kill(3 - n));
        let alive = 3 - down as usize;
        for (write, writes) in levels {
            for (read, reads) in levels {
                let key = format!("{write:?} {read:?}");
                let written = world.call(1, put(&key, "v", write));
                let unavailable = |needed| Error::Unavailable { needed, alive };
                assert_eq!(written.err(), (writes > alive).then(|| unavailable(writes)));
                for store in world.running() {
                    let found = world.call(store, get(&key, read));
                    let Ok(found) = found else {
                        assert_eq!(found.err(), Some(unavailable(reads)));
                        continue;
                    };
                    assert!(reads <= alive);
                    if writes <= alive && reads + writes > 3 {
                        assert_eq!(values(&found), ["v"], "{key} on {store}");
                    }
                }
            }
        }
    }
}

/// Other stores stand in for those that are down, unless the client demands the partition's own.
#[test]
fn primaries_are_counted_apart() {
    let mut world = World::new(1, 5);
    world.call(1, put("k", "v", Level::All)).unwrap();
    let owners = world.holders("k");
    assert_eq!(owners.len(), 3);
    world.kill(owners[0]);
    let other = world.running()[0];
    let strict = |level| Request { quorum: Quorum::strict(level), ..get("k", level) };
    assert_eq!(values(&world.call(other, get("k", Level::All)).unwrap()), ["v"]);
    assert_eq!(values(&world.call(other, strict(Level::Quorum)).unwrap()), ["v"]);
    let refused = world.call(other, strict(Level::All));
    assert_eq!(refused, Err(Error::Unavailable { needed: 3, alive: 2 }));
    let mut write = put("k", "w", Level::All);
    world.call(other, write.clone()).unwrap();
    write.quorum = Quorum::strict(Level::All);
    assert_eq!(world.call(other, write), Err(Error::Unavailable { needed: 3, alive: 2 }));
}

/// An answer needs W replicas, and not the slowest one.
#[test]
fn a_slow_replica_delays_nobody() {
    let mut world = World::new(1, 3);
    world.machines.get_mut(&3).unwrap().disk_takes = 1000 * SECOND;
    for n in 0..20 {
        let began = world.now();
        let key = format!("k{n}");
        world.call(1, put(&key, "v", Level::Quorum)).unwrap();
        assert_eq!(values(&world.call(2, get(&key, Level::Quorum)).unwrap()), ["v"]);
        assert!(world.now() - began <= 2 * TICK, "{} ms", (world.now() - began) / MILLI);
    }
}

/// Only the first writes are handed to a store that has fallen silent.
#[test]
fn a_silent_store_is_avoided_before_it_is_declared_dead() {
    let mut world = World::with(1, 5, |options| options.suspicion_ticks = 10_000);
    world.cut(&[4], &[1, 2, 3, 5]);
    let mut write_all = || {
        let write = |n: u64| world.request(1 + n % 3, put(&format!("k{n}"), "v", Level::ONE));
        let tags: Vec<u64> = (0..60).map(write).collect();
        world.pass(5 * TICK);
        tags.into_iter().filter(|tag| matches!(world.outcome(*tag), Some(Ok(_)))).count()
    };
    write_all();
    assert_eq!(write_all(), 60);
}

#[test]
fn writes_with_one_context_become_siblings() {
    let mut world = World::new(1, 3);
    let first = world.call(1, put("k", "first", Level::Quorum)).unwrap();
    // Through the same store, and through another one.
    for (store, value) in [(1, "a"), (1, "b"), (2, "c")] {
        world.call(store, put_after("k", value, &first)).unwrap();
    }
    let found = world.call(3, get("k", Level::Quorum)).unwrap();
    assert_eq!(values(&found), ["a", "b", "c"]);
    world.call(2, put_after("k", "merged", &found)).unwrap();
    assert_eq!(values(&world.call(1, get("k", Level::Quorum)).unwrap()), ["merged"]);
    // Without a context nothing is replaced.
    world.call(3, put("k", "blind", Level::Quorum)).unwrap();
    assert_eq!(values(&world.call(2, get("k", Level::Quorum)).unwrap()), ["blind", "merged"]);
}

/// Two clients that write in turns, each after its own last write. With plain version vectors there would be a
/// sibling for each write (Riak's sibling explosion).
#[test]
fn siblings_do_not_explode() {
    let mut world = World::new(1, 3);
    let mut last = [None, None];
    for n in 0..100 {
        let value = n.to_string();
        let request = match &last[n % 2] {
            None => put("k", &value, Level::Quorum),
            Some(reply) => put_after("k", &value, reply),
        };
        last[n % 2] = Some(world.call(1, request).unwrap());
    }
    let found = world.call(2, get("k", Level::Quorum)).unwrap();
    assert_eq!(values(&found), ["98", "99"]);
    // One actor has written, so there is one counter.
    assert!(found.object.context().len() < 30);
}

/// Both sides of a partition take writes, and both are there afterwards.
#[test]
fn values_that_only_some_replicas_have_are_returned() {
    for seed in seeds(5) {
        let mut world = World::new(seed, 3);
        world.cut(&[1], &[2, 3]);
        world.call(1, put("k", "a", Level::ONE)).unwrap();
        world.call(2, put("k", "b", Level::ONE)).unwrap();
        world.network.heal();
        assert_eq!(
            values(&world.call(3, get("k", Level::All)).unwrap()),
            ["a", "b"],
            "SEED={seed}"
        );
    }
}

/// Once a read returns a value, later reads do too, although only one replica had it at first, and another
/// one loses power just after the answer.
#[test]
fn reads_do_not_go_back() {
    for seed in seeds(20) {
        let mut world = World::with(seed, 3, |options| options.exchange_ticks = u64::MAX);
        world.machines.get_mut(&2).unwrap().disk_takes = 20 * MILLI;
        world.cut(&[1], &[2, 3]);
        world.call(1, put("k", "v", Level::ONE)).unwrap();
        world.network.heal();
        world.cut(&[3], &[1, 2]);
        let tag = world.request(1, get("k", Level::Quorum));
        let mut found = None;
        let mut rounds = 0..100_000;
        while found.is_none() {
            assert!(rounds.next().is_some(), "the read is never answered");
            world.pass(MILLI / 2);
            found = world.outcome(tag);
        }
        assert_eq!(values(&found.unwrap().unwrap()), ["v"]);
        world.crash(2, Some(MILLI));
        world.network.heal();
        world.cut(&[1], &[2, 3]);
        world.pass(10 * MILLI);
        let found = world.call(3, get("k", Level::Quorum)).unwrap();
        assert_eq!(values(&found), ["v"], "SEED={seed}");
    }
}

/// A read mends the replicas that it finds behind, and writes nothing where all agree.
#[test]
fn reads_repair() {
    for seed in seeds(3) {
        let mut world = World::with(seed, 3, |options| options.exchange_ticks = u64::MAX);
        world.cut(&[3], &[1, 2]);
        world.call(1, put("k", "v", Level::ONE)).unwrap();
        world.network.heal();
        assert_eq!(world.values_on(3, "k"), Vec::<String>::new());
        world.call(2, get("k", Level::Quorum)).unwrap();
        world.pass(SECOND);
        assert_eq!(world.values_on(3, "k"), ["v"], "SEED={seed}");
        world.sent.clear();
        world.call(2, get("k", Level::Quorum)).unwrap();
        world.pass(SECOND);
        assert_eq!(world.sent.get("Push"), None, "SEED={seed}: replicas agree");
    }
}

#[test]
fn a_removal_removes_what_was_seen() {
    let mut world = World::new(1, 3);
    let first = world.call(1, put("k", "a", Level::Quorum)).unwrap();
    world.call(1, put("k", "b", Level::Quorum)).unwrap();
    let seen = Seen::Context(first.object.context());
    world.call(2, update("k", Update::Delete, seen, Level::Quorum)).unwrap();
    assert_eq!(values(&world.call(3, get("k", Level::Quorum)).unwrap()), ["b"]);
    world.call(3, update("k", Update::Delete, Seen::Latest, Level::Quorum)).unwrap();
    let found = world.call(1, get("k", Level::Quorum)).unwrap();
    assert!(found.object.is_tombstone() && values(&found).is_empty());
}

/// A store that has lost its disk begins with new names. With the old ones its next write would look like one that
/// the others know already (Riak's issue kv679).
#[test]
fn a_lost_disk_costs_no_write() {
    for seed in seeds(5) {
        for store in 1..=3 {
            let mut world = World::new(seed, 3);
            world.call(store, put("k", "phil", Level::All)).unwrap();
            world.call(store, put("k", "bob", Level::All)).unwrap();
            world.lose_disk(store);
            world.until("it knows the ring", |world| {
                !world.store(store).state().ring.replicas.is_empty()
            });
            world.call(store, put("k", "jon", Level::All)).unwrap();
            let found = world.call(store, get("k", Level::All)).unwrap();
            assert_eq!(values(&found), ["bob", "jon", "phil"], "SEED={seed}");
        }
    }
}

/// A crash forgets writes that were not durable. Nobody else may have seen their names.
#[test]
fn a_crash_costs_no_acknowledged_write() {
    for seed in seeds(20) {
        let mut world = World::new(seed, 3);
        for machine in world.machines.values_mut() {
            machine.disk_takes = 20 * MILLI;
        }
        let mut written = Vec::new();
        for n in 0..20 {
            let value = format!("{n:02}");
            let tag = world.request(1, put("k", &value, Level::Quorum));
            let wait = 1 + seed * 7 % 30;
            world.pass(wait * MILLI);
            if n % 3 == 2 {
                world.crash(1, Some(MILLI));
                world.pass(5 * MILLI);
            }
            written.push((value, tag));
        }
        world.pass(2 * SECOND);
        let found = values(&world.call(2, get("k", Level::All)).unwrap());
        for (value, tag) in written {
            let is_acknowledged = world.outcome(tag).is_some_and(|it| it.is_ok());
            assert!(!is_acknowledged || found.contains(&value), "SEED={seed}: {value} is lost");
        }
    }
}

/// All stores lose power just after a write was acknowledged.
#[test]
fn a_power_loss_costs_no_acknowledged_write() {
    for seed in seeds(10) {
        let mut world = World::with(seed, 3, |options| options.exchange_ticks = u64::MAX);
        for machine in world.machines.values_mut() {
            machine.disk_takes = 20 * MILLI;
        }
        for n in 0..10 {
            let value = n.to_string();
            let tag = world.request(1 + n % 3, put("k", &value, Level::Quorum));
            let mut outcome = None;
            let mut rounds = 0..100_000;
            while outcome.is_none() {
                assert!(rounds.next().is_some(), "the write is never answered");
                world.pass(MILLI / 2);
                outcome = world.outcome(tag);
            }
            (1..=3).for_each(|store| world.crash(store, Some(MILLI)));
            world.pass(100 * MILLI);
            let found = world.call(1 + (n + 1) % 3, get("k", Level::Quorum)).unwrap();
            let found = values(&found);
            assert!(found.contains(&value), "SEED={seed}: {value} is lost: {found:?}");
        }
    }
}

/// A store that has lost its disk knows nothing of a key. That does not mean that there is none.
#[test]
fn an_empty_replica_does_not_count() {
    for seed in seeds(5) {
        let mut world = World::with(seed, 3, |options| options.exchange_ticks = u64::MAX);
        world.cut(&[1], &[2, 3]);
        let keys: Vec<String> = (0..20).map(|n| format!("k{n}")).collect();
        for key in &keys {
            world.call(2, put(key, "v", Level::Quorum)).unwrap();
        }
        world.network.heal();
        world.pass(5 * SECOND);
        world.lose_disk(3);
        let mut rounds = 0..100_000;
        while world.store(3).state().ring.replicas.is_empty() {
            assert!(rounds.next().is_some(), "store 3 never learns the ring");
            world.pass(MILLI);
        }
        let tags: Vec<u64> =
            keys.iter().map(|key| world.request(1, get(key, Level::Quorum))).collect();
        world.pass(SECOND);
        for tag in tags {
            let found = world.outcome(tag).unwrap().unwrap();
            assert_eq!(values(&found), ["v"], "SEED={seed}");
        }
    }
}

#[test]
fn damaged_messages_do_no_harm() {
    let mut world = World::new(1, 3);
    world.call(1, put("k", "v", Level::All)).unwrap();
    let damaged = || Bytes::from_static(b"\xff\x00damaged");
    let object = (Bytes::from("k"), damaged());
    for message in [
        Message::Forward { id: 1, ticks: 1, request: damaged() },
        Message::Forwarded { id: 1, outcome: damaged() },
        Message::Found { id: 1, object: damaged(), is_complete: true },
        Message::Push { id: 1, early: false, objects: vec![object] },
    ] {
        world.with_store(1, |store| store.step(StoreId(2), message));
    }
    assert_eq!(values(&world.call(1, get("k", Level::All)).unwrap()), ["v"]);
}

#[test]
fn an_unknown_outcome_is_told_as_such() {
    let mut world = World::new(1, 3);
    world.cut(&[1], &[2, 3]);
    let write = world.request(1, put("k", "v", Level::Quorum));
    let read = world.request(1, get("k", Level::Quorum));
    world.pass(2 * SECOND);
    assert_eq!(world.outcome(write), Some(Err(Error::Unknown)));
    assert_eq!(world.outcome(read), Some(Err(Error::TimedOut)));
    world.network.heal();
    world.pass(5 * SECOND);
    // It happened after all.
    assert_eq!(values(&world.call(2, get("k", Level::All)).unwrap()), ["v"]);
}

#[test]
fn limits_are_told() {
    let mut world = World::with(1, 3, |options| {
        options.object_bytes_max = 1000;
        options.siblings_max = 10;
        options.requests_max = 5;
    });
    let large = world.call(1, put("large", &"v".repeat(2000), Level::ONE));
    assert!(matches!(large, Err(Error::TooLarge { limit: 1000, .. })), "{large:?}");
    for n in 0..10 {
        world.call(1, put("k", &n.to_string(), Level::ONE)).unwrap();
    }
    assert_eq!(
        world.call(1, put("k", "more", Level::ONE)),
        Err(Error::TooManySiblings { siblings: 11 })
    );
    // The way out.
    let found = world.call(1, get("k", Level::ONE)).unwrap();
    world.call(1, put_after("k", "one", &found)).unwrap();

    let tags: Vec<u64> = (0..10).map(|_| world.request(1, get("k", Level::All))).collect();
    world.pass(SECOND);
    let outcomes: Vec<_> = tags.into_iter().filter_map(|tag| world.outcome(tag)).collect();
    let busy = outcomes.iter().filter(|it| **it == Err(Error::Busy)).count();
    assert_eq!((outcomes.len(), busy), (10, 5));
    let request = update("k", Update::Delete, Seen::Context(Bytes::from("?")), Level::ONE);
    assert_eq!(world.call(1, request), Err(Error::Context));
}

/// Acknowledged writes are found by every later read, through crashes, partitions and lost messages.
#[test]
fn strict_quorums_see_every_write() {
    for seed in seeds(6) {
        let chaos = Chaos {
            unreliable: true,
            partitions: true,
            crashes: true,
            strict: true,
            ..Chaos::default()
        };
        let clients = chaos.run(seed);
        assert!(clients.acknowledged > 100, "SEED={seed}");
    }
}

/// Keys of which the last write wins lose writes that were acknowledged by all replicas, as the documentation says.
/// That this is seen also shows that the tests above would see it.
#[test]
fn where_the_last_write_wins_others_are_lost() {
    let mut world = World::new(1, 3);
    for (key, left) in [("last/k", 1), ("k", 3)] {
        for store in 1..=3 {
            world.call(store, put(key, &store.to_string(), Level::All)).unwrap();
        }
        let found = world.call(1, get(key, Level::All)).unwrap();
        assert_eq!(values(&found).len(), left, "{key}");
    }
}

/// Writers may ask for fewer durable replicas than replies.
#[test]
fn a_write_may_wait_for_fewer_disks() {
    let mut world = World::new(1, 3);
    for store in [2, 3] {
        world.machines.get_mut(&store).unwrap().disk_takes = 1000 * SECOND;
    }
    let mut write = put("k", "v", Level::All);
    write.quorum.durable = Level::ONE;
    let began = world.now();
    world.call(1, write).unwrap();
    assert!(world.now() - began <= 2 * TICK);
}

#[test]
fn a_delete_hides_a_value_that_its_replica_has_missed() {
    let (old, mut replica) = (value("old"), Object::default());
    assert_eq!(apply_after(&mut replica, Update::Delete, (1, 5), &old), Ok(0));
    replica.join(&old);
    assert!(replica.is_tombstone(), "the value arrives after its removal: {replica:?}");
}

#[test]
fn a_delete_starts_the_grace_period_of_its_tombstone() {
    let tombstone = |times: &[u64]| {
        let put = (Update::Put("value".into()), times[0]);
        after(
            Object::default(),
            [put].into_iter().chain(times[1..].iter().map(|at| (Update::Delete, *at))),
        )
    };
    assert_ne!(tombstone(&[1, 5]), tombstone(&[1, 9]), "a delete raises `object.time`");
    assert_ne!(tombstone(&[9, 5]), tombstone(&[1, 5]), "so does a put, and it never goes back");
    assert_eq!(tombstone(&[1, 5, 9]), tombstone(&[1, 9]), "so does the delete of a tombstone");
    let mut joined = tombstone(&[1, 5]);
    joined.join(&tombstone(&[1, 9]));
    assert_eq!(joined, tombstone(&[1, 9]), "a join takes the later time");
    let absent = after(Object::default(), [(Update::Delete, 5)]);
    assert_eq!(absent, Object::default(), "the delete of nothing leaves nothing");
}

#[test]
fn a_level_is_a_number_of_replicas() {
    let levels = [Level::Count(2), Level::Quorum, Level::All];
    let counts = [1, 2, 3, 4, 5].map(|copies| levels.map(|level| level.of(copies)));
    assert_eq!(
        counts,
        [[1, 1, 1], [2, 2, 2], [2, 2, 3], [2, 3, 4], [2, 3, 5]],
        "{levels:?} of 1 to 5"
    );
}

fn receipts(sent: Sent) -> Vec<Receipt> {
    let receipt = |(_, message)| match message {
        Message::Pushed { receipt, .. } => Some(receipt),
        _ => None,
    };
    sent.into_iter().filter_map(receipt).collect()
}

#[test]
fn a_replica_whose_disk_is_behind_is_busy() {
    let mut lone = Lone::new(3, |options| options.waiting_bytes_max = 0);
    assert_eq!(receipts(lone.push("first", &value("1"))), [Receipt::Durable], "and no early one");
    lone.is_disk_stalled = true;
    assert_eq!(receipts(lone.push("second", &value("2"))), [], "it is not durable");
    assert_eq!(receipts(lone.push("third", &value("3"))), [Receipt::Busy]);
    assert_eq!(lone.store.replica(b"third"), Object::default(), "a busy replica merges nothing");
}

/// Starts a quorum read at a store that has nothing. Returns the function that makes the others' replies.
fn begin_read(lone: &mut Lone) -> impl Fn(&Object, bool) -> Message + use<> {
    let id = lone.request(get("key", Level::Quorum)).into_iter().find_map(|(_, it)| match it {
        Message::Read { id, .. } => Some(id),
        _ => None,
    });
    let id = id.expect("a read asks the other replicas");
    move |object, is_complete| Message::Found { id, object: object.encode(), is_complete }
}

#[test]
fn incomplete_replicas_count_once_all_have_replied() {
    let mut lone = Lone::new(3, |_| {});
    let found = begin_read(&mut lone);
    lone.step(2, found(&Object::default(), false));
    assert_eq!(lone.answers.len(), 0, "store 3 may have the value that store 2 has lost");
    lone.step(3, found(&Object::default(), false));
    assert_eq!(lone.answers.len(), 1, "nobody is left to wait for");
}

#[test]
fn the_receipt_of_an_earlier_repair_confirms_no_later_one() {
    let mut lone = Lone::new(3, |_| {});
    let (old, empty) = (value("old"), Object::default());
    lone.push("key", &old);
    let found = begin_read(&mut lone);
    let repair = lone.step(2, found(&empty, true)).into_iter().find_map(|(_, it)| match it {
        Message::Push { id, .. } => Some(id),
        _ => None,
    });
    lone.is_disk_stalled = true;
    lone.step(3, found(&after(old, [(Update::Put("new".into()), 2)]), true));
    let id = repair.expect("a replica that lacks the value is repaired");
    lone.step(2, Message::Pushed { id, receipt: Receipt::Durable });
    assert_eq!(lone.answers.len(), 0, "only store 3 is known to have the new value");
}
