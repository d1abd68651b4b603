//! Images of a running cluster are of one moment.

use std::collections::BTreeSet;

use bytes::Bytes;
use engine::Cf;
use node::{Chunk, Expiry, Op, Time, Write};
use proto::admin;
use proto::backup::Request;
use proto::peer::StoreId;
use proto::txn::{self, Mutation, Prewrite, Timestamp};
use tinykv_backup::{Error, Stores};

use crate::cluster::{DEADLINE_TICKS, STORES};
use crate::world::{World, content, pairs, put};

#[test]
fn writes_wait_for_the_views_and_not_for_the_copy() {
    let world = World::new();
    world.run(put("0001", "old"));
    world.before_requests(|cluster, store, request| {
        if matches!(request, Request::Pin { .. }) {
            let call = cluster.ask(store, Chunk::from(vec![put("0001", "new").into()]));
            assert!(!cluster.answers.contains_key(&call));
        }
    });
    let image = world.capture().unwrap();
    assert_eq!(world.cluster.borrow().answers.values().flatten().count(), 1 + STORES.len());
    world.run(put("0002", "later"));
    assert_eq!(content(&image), pairs([("0001", "old")]));
}

#[test]
fn a_write_that_slips_through_the_pause_is_noticed() {
    let world = World::new();
    let mut pins = 0;
    world.before_requests(move |cluster, store, request| {
        if pins == STORES.len() && store == 1 && *request == Request::Pause {
            for store in STORES {
                cluster.ask(store, Op::Admin(admin::Request::Backup(Request::Resume)));
            }
            cluster.ask(1, Chunk::from(vec![put("0002", "new").into()]));
        }
        pins += usize::from(matches!(request, Request::Pin { .. }));
    });
    let error = world.capture().err().unwrap();
    assert!(error.to_string().contains("region 2 did not come to rest"), "{error}");
    assert_eq!(world.content(), pairs([("0002", "new")]));
}

#[test]
fn a_client_that_dies_leaves_neither_a_pause_nor_a_view() {
    let world = World::new();
    let image = world.capture().unwrap();
    world.ask(&[0, 1, 2], &Request::Pause);
    for store in STORES {
        world.cluster.borrow_mut().node(store).set_time(Time(3_600_000));
    }
    world.run(put("0001", "1"));
    let error = image.records().next().unwrap().unwrap_err();
    assert!(error.to_string().contains("has expired"), "{error}");
}

#[test]
fn a_store_that_lags_is_not_read() {
    for region in 1..=3 {
        for distance in 0..2 {
            let (world, key) = (World::new(), crate::cluster::key(region));
            let follower = (world.cluster.borrow().leader(region) + distance) % 3 + 1;
            world.cluster.borrow_mut().starved.insert(follower);
            world.run(put(&key, "1"));
            assert_eq!(world.content(), pairs([(&key, "1")]));
        }
    }
}

#[test]
fn stores_may_die_in_the_middle_as_long_as_one_is_left() {
    let world = World::new();
    // Several pages a region.
    let value = "v".repeat(200 << 10);
    (0..12).for_each(|n| world.run(put(&format!("{:04} {n}", n % 3 + 1), &value)));
    let image = world.capture().unwrap();
    let mut count = 0;
    for record in image.records() {
        record.unwrap();
        count += 1;
        world.cluster.borrow_mut().silent.insert(if count < 6 { 1 } else { 2 });
    }
    assert_eq!(count, 12);
    assert!(world.capture().err().unwrap().to_string().contains("no majority"));
    world.cluster.borrow_mut().silent.insert(3);
    assert!(matches!(image.records().next(), Some(Err(Error::Unavailable(_)))));
}

#[test]
fn a_command_over_regions_is_whole_or_absent_at_each_of_its_steps() {
    let mut seen = BTreeSet::new();
    for rounds in 0.. {
        let world = World::new();
        world.run(put("0002", "old"));
        let mut cluster = world.cluster.borrow_mut();
        let pairs = ["0001", "0002", "0003"].map(|key| (key.into(), "new".into())).to_vec();
        let write = Write::PutMany { cf: Cf::Default, pairs, expiry: Expiry::Never };
        let op = Chunk::from(vec![write.into()]).into();
        cluster.node(1).request(node::Request::new(op, DEADLINE_TICKS, 0));
        for _ in 0..rounds {
            STORES.into_iter().for_each(|store| cluster.drain(store));
            for (from, to, message) in std::mem::take(&mut cluster.messages) {
                cluster.node(to).step(StoreId(from), message);
            }
        }
        let is_over = !STORES.into_iter().any(|store| cluster.node(store).has_requests());
        for store in STORES {
            let pause = Op::Admin(admin::Request::Backup(Request::Pause));
            cluster.node(store).request(node::Request::new(pause, DEADLINE_TICKS, 0));
        }
        drop(cluster);
        seen.insert(world.content());
        if is_over {
            break;
        }
    }
    let after = pairs([("0001", "new"), ("0002", "new"), ("0003", "new")]);
    assert_eq!(seen, [pairs([("0002", "old")]), after].into());
}

/// Returns the prewrite of a key, for a transaction whose primary key is `a`.
fn prewrite(key: &'static str, value: Option<&str>, start_ts: u64) -> Prewrite {
    let op = value.map_or(txn::Op::Delete, |value| txn::Op::Put(value.to_owned().into()));
    let mutation = Mutation { key: key.into(), op, is_locked: false, assertion: None };
    let (primary, start_ts) = (Bytes::from("a"), Timestamp(start_ts));
    Prewrite { mutations: vec![mutation], primary, start_ts, ..Prewrite::default() }
}

fn commit(key: &'static str, start_ts: u64) -> txn::Write {
    let (start_ts, commit_ts) = (Timestamp(start_ts), Timestamp(start_ts + 1));
    txn::Write::Commit { keys: vec![key.into()], start_ts, commit_ts }
}

#[test]
fn a_transaction_is_there_from_the_commit_of_its_primary_key() {
    let (world, mut before) = (World::new(), pairs([]));
    let long = ["x".repeat(300), "y".repeat(300)];
    for (ts, value) in [(10, Some(&long[0][..])), (20, Some(&long[1])), (30, Some("z")), (40, None)]
    {
        let after = value.map_or(pairs([]), |it| pairs([("a", it), ("b", it)]));
        for key in ["b", "a"] {
            world.run(txn::Write::from(prewrite(key, value, ts)));
            assert_eq!(world.content(), before);
        }
        for key in ["a", "b"] {
            world.run(commit(key, ts));
            assert_eq!(world.content(), after);
        }
        let (keys, start_ts) = (vec!["a".into()], Timestamp(ts + 5));
        world.run(txn::Write::Rollback { keys, start_ts });
        before = after;
    }
}

#[test]
fn an_asynchronous_commit_is_there_once_all_keys_are_locked() {
    let world = World::new();
    for (key, secondaries, expected) in
        [("a", vec!["b".into()], pairs([])), ("b", Vec::new(), pairs([("a", "1"), ("b", "1")]))]
    {
        let write = Prewrite {
            mode: txn::CommitMode::Async { secondaries },
            ..prewrite(key, Some("1"), 10)
        };
        // Executed on the engines, since leaders without a scheduler fall back to two phases.
        let command = ::txn::Command { write: write.into(), max_read_ts: Some(Timestamp(10)) };
        for store in STORES {
            let (engine, _) = world.cluster.borrow().disk(store);
            let executed = ::txn::execute(&*engine.view().unwrap(), &command).unwrap();
            engine.write(executed.batch, engine::Durability::Never).unwrap();
        }
        assert_eq!(world.content(), expected);
    }
}
