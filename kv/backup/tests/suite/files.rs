//! A folder of backups: increments, damage, crashes.

use std::num::NonZeroUsize;
use std::path::Path;
use std::sync::Arc;

use tinykv_backup::{
    Consistency, Error, Key, Manifest, Repository, Result, Space, Value, WriteOptions,
};
use wal::{Fs, MemFs, OpenMode};

const FULL: WriteOptions =
    WriteOptions { incremental: false, time_ms: 0, consistency: Consistency::Moment };
const INCREMENTAL: WriteOptions = WriteOptions { incremental: true, ..FULL };

fn open(fs: &MemFs) -> Repository {
    Repository::new(Arc::new(fs.clone()), Path::new("backups"))
}

/// Returns a state from which the next one removes a key, and in which it changes and adds one.
fn state(round: u64) -> Vec<(Key, Value)> {
    let key = |space, n: u64| Key { space, bytes: format!("{n:04}").into() };
    let plain = (round..round + 10).map(|n| (key(Space::Txn, n), Value::Plain("value".into())));
    [(key(Space::Lock, 0), Value::Expiring("value".into(), round))]
        .into_iter()
        .chain(plain)
        .collect()
}

fn write(fs: &MemFs, records: Vec<(Key, Value)>, options: WriteOptions) -> Manifest {
    open(fs).write(Box::new(records.into_iter().map(Ok)), options).unwrap()
}

fn read(fs: &MemFs, number: u64) -> Result<Vec<(Key, Value)>> {
    open(fs).records(number)?.collect()
}

#[test]
fn increments_store_the_changes_and_yield_everything() {
    let fs = MemFs::new();
    let changes = [1, 2, 3, 3].map(|round| write(&fs, state(round), INCREMENTAL).changes);
    assert_eq!(changes, [11, 3, 3, 0]);
    (1..=4).for_each(|number| assert_eq!(read(&fs, number).unwrap(), state(number.min(3))));
}

#[test]
fn records_span_blocks() {
    let (fs, mut records) = (MemFs::new(), state(1));
    records.iter_mut().for_each(|(_, value)| *value = Value::Plain(vec![7; 100 << 10].into()));
    write(&fs, records.clone(), FULL);
    assert!(read(&fs, 1).unwrap() == records);
}

#[test]
fn every_flipped_byte_and_every_cut_of_a_base_is_found() {
    let fs = MemFs::new();
    (1..=2).for_each(|round| _ = write(&fs, state(round), INCREMENTAL));
    let file = fs.open(Path::new("backups/000001.backup"), OpenMode::Write).unwrap();
    let mut intact = vec![0; file.len().unwrap() as usize];
    file.read_exact_at(&mut intact, 0).unwrap();
    for (offset, byte) in (0..).zip(&intact) {
        file.write_all_at(&[byte ^ 1], offset).unwrap();
        let error = open(&fs).verify(2).expect_err("a flipped bit");
        assert!(error.to_string().contains("000001.backup"), "{offset}: {error}");
        file.set_len(offset).unwrap();
        open(&fs).verify(2).expect_err("a cut");
        file.write_all_at(&intact, 0).unwrap();
    }
    open(&fs).verify(2).unwrap();
}

#[test]
fn a_base_from_elsewhere_is_found() {
    let fs = MemFs::new();
    (1..=2).for_each(|round| _ = write(&fs, state(round), INCREMENTAL));
    write(&fs, state(5), FULL);
    fs.rename(Path::new("backups/000003.backup"), Path::new("backups/000001.backup")).unwrap();
    assert!(matches!(read(&fs, 2), Err(Error::Invalid(_))));
}

#[test]
fn a_source_that_fails_leaves_no_backup() {
    let fs = MemFs::new();
    write(&fs, state(1), FULL);
    let used = fs.used();
    let records =
        state(2).into_iter().take(3).map(Ok).chain([Err(Error::Unavailable(String::new()))]);
    open(&fs).write(Box::new(records), INCREMENTAL).unwrap_err();
    assert_eq!((open(&fs).numbers().unwrap(), fs.used()), (vec![1], used));
}

#[test]
fn after_a_crash_every_backup_that_is_there_can_be_restored() {
    let fs = MemFs::new();
    write(&fs, state(1), FULL);
    fs.record();
    for (round, options) in [(2, INCREMENTAL), (3, FULL), (4, INCREMENTAL)] {
        write(&fs, state(round), options);
        fs.crash_states(16, 1)
            .states
            .into_iter()
            .for_each(|crashed| _ = open(&crashed).verify(round).unwrap());
    }
    open(&fs).prune(NonZeroUsize::MIN).unwrap();
    assert_eq!(open(&fs).numbers().unwrap(), [3, 4]);
    for crashed in fs.recorded().iter().flat_map(|point| point.fs().crash_states(16, 1).states) {
        for number in open(&crashed).numbers().unwrap() {
            assert_eq!(read(&crashed, number).unwrap(), state(number));
        }
        write(&crashed, state(9), INCREMENTAL);
    }
}
