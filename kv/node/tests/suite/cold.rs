//! Data that exceeds the memory: commands wait for the disk together, not once for each key.

use std::cell::RefCell;
use std::sync::Arc;

use bytes::Bytes;
use engine::{Cf, Engine, bitcask, lsm};
use proto::resp::Version;
use proto::txn::{self, CommitMode, Mutation, Op, PessimisticLock, Prewrite, ReadPoint, Timestamp};
use raft::ReadMode;
use tinykv_node::{Called, Chunk, Command, Expiry, Read, Response, Time, Ttl, Write};
use types::Call;
use wal::{ColdFs, MemFs};

use crate::cluster::{Cluster, STORES};
use crate::solo::Store;

const KEYS: usize = 200;

/// Waits that a group may take: a few for each level of the lsm, and for its probe.
const WAITS_MAX: u64 = 12;

type NewEngine = fn() -> Arc<dyn Engine>;

thread_local! {
    /// The disks of the engines that this test has opened.
    static DISKS: RefCell<Vec<ColdFs>> = RefCell::default();
}

fn disk() -> Arc<ColdFs> {
    let fs = ColdFs::new(Arc::new(MemFs::new()), usize::MAX);
    DISKS.with_borrow_mut(|disks| disks.push(fs.clone()));
    Arc::new(fs)
}

fn cold_bitcask() -> Arc<dyn Engine> {
    let options = bitcask::Options { background: false, cache_bytes: 0, ..Default::default() };
    Arc::new(bitcask::open(disk(), "data", options).unwrap())
}

fn cold_lsm() -> Arc<dyn Engine> {
    let options =
        lsm::Options { background: false, cache_bytes: 0, block_bytes: 256, ..Default::default() };
    Arc::new(lsm::open(disk(), "data", options).unwrap())
}

const ENGINES: [NewEngine; 2] = [cold_bitcask, cold_lsm];

/// Runs a function with nothing cached. Returns its result, and the most waits and reads of any disk.
fn from_disk<T>(engines: &[Arc<dyn Engine>], run: impl FnOnce() -> T) -> (T, u64, u64) {
    engines.iter().for_each(|engine| engine.merge().unwrap());
    DISKS.with_borrow(|disks| disks.iter().for_each(ColdFs::evict));
    let result = run();
    let most = |count: fn(&ColdFs) -> u64| DISKS.with_borrow(|it| it.iter().map(count).max());
    (result, most(ColdFs::waits).unwrap(), most(ColdFs::disk_reads).unwrap())
}

/// Runs each command as a chunk of one group, and checks that their reads overlap.
fn overlapped(store: &mut Store, commands: Vec<Command>) -> Vec<Response> {
    let ops = commands.into_iter().map(|it| Chunk::from(vec![it]).into()).collect();
    let (outcomes, waits, reads) = from_disk(&[Arc::clone(&store.engine)], || store.outcomes(ops));
    assert!(waits <= WAITS_MAX && reads >= KEYS as u64 / 2, "{waits} waits for {reads} reads");
    outcomes.into_iter().flat_map(Result::unwrap).collect()
}

fn keys() -> Vec<Bytes> {
    (0..KEYS).map(|number| format!("key-{number:060}").into()).collect()
}

fn value(key: &Bytes) -> Bytes {
    key.repeat(3).into()
}

fn put_all(expiry: Expiry) -> Command {
    let pairs = keys().into_iter().map(|key| (key.clone(), value(&key))).collect();
    Write::PutMany { cf: Cf::Default, pairs, expiry }.into()
}

fn append(key: Bytes) -> Command {
    Write::Append { cf: Cf::Default, key, tail: "!".into() }.into()
}

fn call(words: &[&[u8]]) -> Command {
    let words = words.iter().map(|word| Bytes::copy_from_slice(word)).collect();
    Call::new(0, Version::V2, 1, words).unwrap().into()
}

fn commit_all(start_ts: u64) -> Command {
    commit_values(start_ts, value)
}

fn commit_values(start_ts: u64, value: fn(&Bytes) -> Bytes) -> Command {
    let put = |key| Mutation { op: Op::Put(value(&key)), key, is_locked: false, assertion: None };
    let (mutations, primary) = (keys().into_iter().map(put).collect(), keys().remove(0));
    let (start_ts, mode) = (Timestamp(start_ts), CommitMode::OnePhase);
    let write =
        txn::Write::Prewrite(Prewrite { mutations, primary, start_ts, mode, ..Default::default() });
    Write::Txn(Box::new(::txn::Command { write, max_read_ts: Some(start_ts) })).into()
}

#[test]
fn the_reads_of_raw_commands_overlap() {
    for engine in ENGINES {
        let mut store = Store::new(engine(), Time(1000));
        store.run(put_all(Expiry::Never));
        let values = keys().iter().map(|key| Some(value(key))).collect();
        let get = Read::GetMany { cf: Cf::Default, keys: keys() };
        assert_eq!(overlapped(&mut store, vec![get.into()]), [Response::Values(values)]);
        let appended = overlapped(&mut store, keys().into_iter().map(append).collect());
        assert_eq!(appended, vec![Response::Count(193); KEYS]);
        let delete = Write::Delete { cf: Cf::Default, keys: keys() };
        assert_eq!(overlapped(&mut store, vec![delete.into()]), [Response::Count(KEYS as u64)]);
    }
}

#[test]
fn the_reads_of_headers_and_then_of_elements_overlap() {
    for engine in ENGINES {
        let mut store = Store::new(engine(), Time(1000));
        for key in keys() {
            store.run(call(&[b"hset", &key, b"count", b"100000000000", b"text", &value(&key)]));
        }
        let add = |key: Bytes| call(&[b"hincrby", &key, b"count", b"1"]);
        for response in overlapped(&mut store, keys().into_iter().map(add).collect()) {
            assert_eq!(Called::reply_of(&response).unwrap(), &b":100000000001\r\n"[..]);
        }
    }
}

#[test]
fn the_reads_of_transactions_overlap() {
    for engine in ENGINES {
        let mut store = Store::new(engine(), Time(1000));
        store.run(commit_all(10));
        let values = txn::Response::Values(keys().iter().map(|key| Some(value(key))).collect());
        let (start_ts, expected) = (Timestamp(20), [Response::Txn(Box::new(values))]);
        let get = txn::Read::BatchGet { keys: keys(), point: ReadPoint::at(start_ts) };
        assert_eq!(overlapped(&mut store, vec![get.into()]), expected);
        let lock = txn::Write::PessimisticLock(PessimisticLock {
            keys: keys(),
            primary: keys().remove(0),
            start_ts,
            for_update_ts: start_ts,
            returns_values: true,
            ..Default::default()
        });
        assert_eq!(overlapped(&mut store, vec![lock.into()]), expected);
    }
}

#[test]
fn the_reads_of_every_replica_overlap() {
    for engine in ENGINES {
        let mut cluster = Cluster::open_on(engine, 1, ReadMode::Quorum, None);
        let engines = STORES.map(|store| cluster.disk(store).0);
        let mut run = |commands: Vec<Command>| {
            let call = cluster.ask(1, Chunk::from(commands));
            cluster.until("it is answered", |cluster| cluster.answers.contains_key(&call));
            cluster.ticks(3);
            cluster.answers.remove(&call).unwrap().unwrap()
        };
        run(vec![put_all(Expiry::Never)]);
        let (appended, waits, reads) =
            from_disk(&engines, || run(keys().into_iter().map(append).collect()));
        assert_eq!(appended, vec![Response::Count(193); KEYS]);
        assert!(waits <= WAITS_MAX && reads >= KEYS as u64 / 2, "{waits} waits for {reads} reads");
    }
}

#[test]
fn bitcask_overwrites_a_string_without_reading_it() {
    let mut store = Store::new(cold_bitcask(), Time(1000));
    store.run(call(&[b"sadd", b"a set", b"member"]));
    store.run(put_all(Expiry::After(500)));
    for expiry in [Expiry::Keep, Expiry::Never, Expiry::After(100)] {
        let engines = [Arc::clone(&store.engine)];
        assert_eq!(from_disk(&engines, || store.run(put_all(expiry))), (Response::Done, 0, 0));
        let ttl = store.run(Read::Ttl { cf: Cf::Default, key: keys().remove(0) });
        let until = |left_ms| Ttl::Until { time: Time(1000 + left_ms), left_ms };
        let (expected, entries) = match expiry {
            Expiry::Keep => (until(500), KEYS as u64),
            Expiry::After(ms) => (until(ms), KEYS as u64),
            _ => (Ttl::Forever, 0),
        };
        assert_eq!(ttl, Response::Ttl(expected));
        assert_eq!(store.engine.stats().cfs[Cf::Expiry.index()].keys, entries);
    }
}

#[test]
fn the_reads_of_keys_in_several_regions_overlap() {
    let mut cluster = Cluster::open_on(cold_bitcask, 2, ReadMode::Quorum, None);
    let engines = STORES.map(|store| cluster.disk(store).0);
    let mut run = |command: Command, is_atomic| {
        let call = cluster.ask(1, Chunk { commands: vec![command], is_atomic });
        cluster.until("it is answered", |cluster| cluster.answers.contains_key(&call));
        cluster.ticks(3);
        cluster.answers.remove(&call).unwrap().unwrap()
    };
    run(put_all(Expiry::Never), false);
    let (mut keys, mut values) = (keys(), Vec::from_iter(keys().iter().map(|it| Some(value(it)))));
    keys.push("0 is in the first region".into());
    values.push(None);
    let get = Read::GetMany { cf: Cf::Default, keys };
    let (read, waits, reads) = from_disk(&engines, || run(get.into(), true));
    assert_eq!(read, [Response::Values(values)]);
    assert!(waits <= WAITS_MAX && reads >= KEYS as u64 / 2, "{waits} waits for {reads} reads");
}

#[test]
fn the_reads_of_a_scan_over_long_values_overlap() {
    let mut store = Store::new(cold_bitcask(), Time(1000));
    let engine = Arc::clone(&store.engine);
    for start_ts in [10, 20] {
        store.run(commit_values(start_ts, |key| key.repeat(8).into()));
    }
    for (reverse, limit, keys_only) in
        [(false, 200, false), (true, 200, false), (false, 1, false), (false, 200, true)]
    {
        let point = ReadPoint::at(Timestamp(30));
        let scan =
            txn::Read::Scan { start: Bytes::new(), end: None, limit, reverse, keys_only, point };
        let run = || store.run(scan);
        let (response, waits, reads) = from_disk(&[Arc::clone(&engine)], run);
        let Response::Txn(response) = response else { panic!("{response:?}") };
        let txn::Response::Pairs { pairs, .. } = *response else { panic!("{response:?}") };
        assert_eq!(pairs.len(), limit as usize);
        assert!(keys_only || pairs.iter().all(|(key, value)| key.repeat(8) == *value));
        // Only the newest values are read, beside the records of both versions.
        let reads_max = u64::from(limit) * if keys_only { 2 } else { 3 } + 10;
        assert!(waits <= 2 * WAITS_MAX && reads <= reads_max, "{waits} waits for {reads} reads");
    }
}
