//! Disks of many sizes, full of values of many sizes: what is removed makes room for as much again, also
//! after a restart, on a store that stands alone and in a cluster.
//!
//! `DISK_MIB` chooses other sizes, in MiB: `make test-full-disk DISK_MIB='700 3072'`. The disks are in
//! memory, three at a time.

use std::collections::BTreeMap;
use std::ops::Range;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use testkit::wait_until;

use super::Disk;
use crate::support::cluster::Cluster;
use crate::support::program::Program;
use crate::support::resp::Resp;

/// Commands that are sent before their answers are read.
const PIPELINE: usize = 32;

/// The sizes of disks in MiB, and of values in bytes.
fn cases(usual: &[(u64, usize)]) -> Vec<(u64, usize)> {
    let sizes = std::env::var("DISK_MIB").unwrap_or_default();
    let sizes = sizes.split_whitespace().map(|size| size.parse().unwrap());
    let chosen: Vec<_> = sizes.flat_map(|mib| [(mib, 8 << 10), (mib, 100_000)]).collect();
    if chosen.is_empty() { usual.to_vec() } else { chosen }
}

fn key(number: usize) -> Vec<u8> {
    format!("key{number:0>9}").into_bytes()
}

/// Runs a command for each key, and returns the answers.
fn for_each(
    client: &mut Resp,
    keys: impl Iterator<Item = usize>,
    mut command: impl FnMut(&[u8]) -> Vec<Vec<u8>>,
) -> Vec<String> {
    let keys: Vec<usize> = keys.collect();
    let mut answers = Vec::new();
    for keys in keys.chunks(PIPELINE) {
        for number in keys {
            let words = command(&key(*number));
            client.send(&words.iter().map(Vec::as_slice).collect::<Vec<_>>());
        }
        answers.extend(keys.iter().map(|_| crate::support::resp::show(&client.receive().unwrap())));
    }
    answers
}

/// Sets keys to values that no engine can compress, and returns the answers.
fn set(client: &mut Resp, keys: Range<usize>, value_bytes: usize) -> Vec<String> {
    let mut random = SmallRng::seed_from_u64(keys.start as u64);
    for_each(client, keys, |key| {
        let mut value = vec![0; value_bytes];
        random.fill_bytes(&mut value);
        vec![b"SET".to_vec(), key.to_vec(), value]
    })
}

/// Sets keys from `first` on until the disk is full, and returns their number.
fn fill(client: &mut Resp, first: usize, value_bytes: usize) -> usize {
    let mut count = 0;
    loop {
        let answers = set(client, first + count..first + count + PIPELINE, value_bytes);
        let taken = answers.iter().take_while(|answer| *answer == "OK").count();
        count += taken;
        if let Some(refusal) = answers.get(taken) {
            assert!(refusal.starts_with("(error) MISCONF"), "{refusal}");
            return count;
        }
    }
}

/// Sets keys until as many are taken as are expected. A store that was short of space may refuse some
/// before it has noticed that merges made room.
fn fill_again(client: &mut Resp, first: usize, value_bytes: usize, expected: usize) {
    let mut count = 0;
    while count < expected {
        count += fill(client, first + count, value_bytes);
    }
}

fn delete(client: &mut Resp, keys: impl Iterator<Item = usize>) {
    let answers = for_each(client, keys, |key| vec![b"DEL".to_vec(), key.to_vec()]);
    assert!(answers.iter().all(|answer| answer == "1"), "{answers:?}");
}

/// Fills a disk, removes a part, fills it again, empties it, and fills it again. `client` makes a new
/// client, `restart` starts all stores again.
#[expect(clippy::print_stdout, reason = "the test takes minutes")]
fn run<S>(
    store: &mut S,
    value_bytes: usize,
    client: impl Fn(&S) -> Resp,
    restart: impl Fn(&mut S),
) {
    let count = fill(&mut client(store), 0, value_bytes);
    println!("{count} values of {value_bytes} bytes");
    assert!(count > 20, "{count} values");
    delete(&mut client(store), (0..count).step_by(2));
    fill_again(&mut client(store), count, value_bytes, count * 2 / 5);
    restart(store);
    assert_eq!(client(store).run("FLUSHALL"), "OK");
    fill_again(&mut client(store), 0, value_bytes, count * 4 / 5);
    delete(&mut client(store), (0..count * 4 / 5).filter(|key| key % 5 < 2));
    fill_again(&mut client(store), count, value_bytes, count / 4);
}

#[test]
fn a_store_alone_has_room_for_as_much_as_was_removed() {
    let usual = [(30, 100), (30, 8 << 10), (30, 100_000), (300, 1 << 20)];
    for (mib, value_bytes) in cases(&usual) {
        println!("alone: {mib} MiB");
        let folder = tempfile::tempdir().unwrap();
        let disk = Disk::mount(folder.path(), &format!("{mib}m"));
        let start = || Program::start(&disk.path.join("data"), &["--sync=interval"]);
        let restart = |store: &mut Program| {
            store.process.kill();
            *store = start();
        };
        run(&mut start(), value_bytes, |store| Resp::connect(store.resp()), restart);
    }
}

#[test]
fn a_cluster_has_room_for_as_much_as_was_removed() {
    for (mib, value_bytes) in cases(&[(30, 8 << 10), (30, 100_000)]) {
        println!("in a cluster: {mib} MiB");
        let flags = ["--request-timeout=60s", "--sync=interval", "--raft-election-ticks=40"];
        let mut cluster = Cluster::prepare(3, &flags, BTreeMap::new());
        let mount = |id| Disk::mount(&cluster.path(id), &format!("{mib}m"));
        let _disks: Vec<Disk> = (1..=3).map(mount).collect();
        (1..=3).for_each(|id| cluster.start_store(id));
        cluster.wait_ready(1);
        let restart = |cluster: &mut Cluster| {
            (1..=3).for_each(|id| cluster.kill(id));
            (1..=3).for_each(|id| cluster.start_store(id));
            cluster.wait_ready(1);
        };
        run(&mut cluster, value_bytes, |cluster| cluster.client(1), restart);
    }
}

#[test]
fn a_store_alone_starts_on_a_disk_without_any_room() {
    for (mib, value_bytes) in cases(&[(30, 8 << 10), (300, 100_000)]) {
        println!("start: {mib} MiB");
        let folder = tempfile::tempdir().unwrap();
        let disk = Disk::mount(folder.path(), &format!("{mib}m"));
        let start = || Program::start(&disk.path.join("data"), &["--sync=interval"]);
        let mut store = start();
        // Much of it is still in memory and in logs when the disk is full.
        let count = (mib << 16) as usize / value_bytes;
        let answers = set(&mut Resp::connect(store.resp()), 0..count, value_bytes);
        assert!(answers.iter().all(|answer| answer == "OK"), "{answers:?}");
        let ballast = disk.fill();
        for _ in 0..4 {
            store.process.kill();
            store = start();
            let mut client = Resp::connect(store.resp());
            let length = |key: &[u8]| vec![b"STRLEN".to_vec(), key.to_vec()];
            let lengths = for_each(&mut client, 0..count, length);
            assert!(lengths.iter().all(|length| *length == value_bytes.to_string()));
            let refusal = set(&mut client, count..count + 1, value_bytes).remove(0);
            assert!(refusal.starts_with("(error) MISCONF"), "{refusal}");
        }
        std::fs::remove_file(ballast).unwrap();
        wait_until("a write succeeds", || {
            set(&mut Resp::connect(store.resp()), count..count + 1, value_bytes)[0] == "OK"
        });
    }
}
