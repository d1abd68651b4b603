//! Stage 0b: a log in a format of your own.

use primer_testkit::{MemoryDisk, Model, Program, Tail, awkward_bytes, show};
use tinykv_primer::{Decoded, Error, KeyValue, LoggedMap, Record, Result};

fn set(key: &[u8], value: &[u8]) -> Record {
    Record::Set { key: key.to_vec(), value: value.to_vec() }
}

fn small_records() -> [Record; 3] {
    [set(b"city", b"Oslo"), set(b"", b""), Record::Remove { key: b"city".to_vec() }]
}

/// Asserts that a record decodes to itself, whatever follows it.
#[track_caller]
fn assert_round_trip(record: &Record, name: &str) {
    let bytes = record.encode();
    for following in [&[][..], &bytes] {
        let found = match Record::decode(&[&bytes, following].concat()) {
            Decoded::Whole { record: found, .. } if found != *record => "another record".to_owned(),
            Decoded::Whole { length, .. } if length != bytes.len() => format!("length {length}"),
            Decoded::Whole { .. } => continue,
            other => format!("{other:?}"),
        };
        let (length, more) = (bytes.len(), following.len());
        panic!(
            "{name}, {length} bytes followed by {more} more, must decode to itself: got {found}"
        );
    }
}

#[test]
fn a_record_decodes_to_itself() {
    for record in small_records() {
        assert_round_trip(&record, &format!("{record:?}"));
    }
}

#[test]
fn a_record_holds_any_bytes() {
    for bytes in awkward_bytes() {
        let name = show(&bytes);
        assert_round_trip(&set(&bytes, b"value"), &format!("a set of the key {name}"));
        assert_round_trip(&set(b"key", &bytes), &format!("a set of the value {name}"));
        assert_round_trip(&Record::Remove { key: bytes }, &format!("a tombstone of {name}"));
    }
}

#[test]
fn a_record_that_is_cut_short_is_incomplete() {
    for record in small_records() {
        let bytes = record.encode();
        for length in 0..bytes.len() {
            let decoded = Record::decode(&bytes[..length]);
            assert_eq!(decoded, Decoded::Incomplete, "the first {length} bytes of {record:?}");
        }
    }
}

#[test]
fn a_record_with_a_flipped_bit_is_never_another_record() {
    for record in small_records() {
        let intact = record.encode();
        for bit in 0..intact.len() * 8 {
            let mut bytes = intact.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            if let Decoded::Whole { record: found, .. } = Record::decode(&bytes) {
                assert_eq!(found, record, "a checksum must notice a change in byte {}", bit / 8);
            }
        }
    }
}

#[test]
fn values_survive_a_restart() -> Result<()> {
    let (disk, mut model) = (MemoryDisk::new(), Model::default());
    let mut map = LoggedMap::open(disk.clone())?;
    model.set(&mut map, b"city", b"Oslo");
    model.set(&mut map, b"river", b"Nile");
    model.set(&mut map, b"city", b"Lima");
    model.assert_matches(&map, "before a restart");
    map.sync()?;
    model.assert_matches(&LoggedMap::open(disk.copy())?, "after a restart");
    Ok(())
}

#[test]
fn values_larger_than_a_chunk_survive_a_restart() -> Result<()> {
    let (disk, mut model) = (MemoryDisk::new(), Model::default());
    let mut map = LoggedMap::open(disk.clone())?;
    model.set(&mut map, b"large", &vec![7; 200_000]);
    for bytes in awkward_bytes() {
        model.set(&mut map, &bytes, &bytes);
    }
    map.sync()?;
    model.assert_matches(&LoggedMap::open(disk.copy())?, "after a restart");
    Ok(())
}

#[test]
fn synced_values_survive_a_power_loss() -> Result<()> {
    let (disk, mut model) = (MemoryDisk::new(), Model::default());
    let mut map = LoggedMap::open(disk.clone())?;
    model.set(&mut map, b"city", b"Oslo");
    map.sync()?;
    let restarted = LoggedMap::open(disk.after_power_loss(Tail::CutAfter(0)))?;
    model.assert_matches(&restarted, "after a sync and a power loss");
    Ok(())
}

#[test]
fn a_set_only_appends() -> Result<()> {
    let (disk, mut model) = (MemoryDisk::new(), Model::default());
    let mut map = LoggedMap::open(disk.clone())?;
    for number in 0..100_u8 {
        model.set(&mut map, &[number % 10], &[number; 20]);
    }
    assert_eq!(disk.syncs(), 0, "a set must leave the sync to its caller");
    map.sync()?;
    assert_eq!(disk.appended_bytes(), disk.used_bytes(), "a log never rewrites its bytes");
    let before = disk.contents();
    drop(map);
    LoggedMap::open(disk.clone())?.sync()?;
    assert!(disk.contents() == before, "a replay must not change the log");
    Ok(())
}

#[test]
fn a_damaged_log_is_refused() -> Result<()> {
    let (disk, mut model) = (MemoryDisk::new(), Model::default());
    let mut map = LoggedMap::open(disk.clone())?;
    model.set(&mut map, b"balance", b"100");
    map.sync()?;
    let first_bytes = disk.used_bytes();
    model.set(&mut map, b"city", b"Oslo");
    map.sync()?;
    for offset in 0..first_bytes {
        let damaged = disk.copy();
        damaged.damage(offset, 0x08);
        match LoggedMap::open(damaged) {
            Ok(map) => model.assert_matches(&map, &format!("if open accepts damage at {offset}")),
            Err(Error::Corrupt { offset: reported }) => {
                assert_eq!(reported, 0, "the error must name the start of the damaged record");
            }
            Err(other) => panic!("damage at byte {offset} must be `Corrupt`, not {other:?}"),
        }
    }
    Ok(())
}

#[test]
fn removed_keys_stay_removed() -> Result<()> {
    let (mut disk, mut model) = (MemoryDisk::new(), Model::default());
    for restart in 0..5 {
        let mut map = LoggedMap::open(disk.clone())?;
        model.assert_matches(&map, &format!("after {restart} restarts"));
        model.churn(&mut map, restart, 60);
        map.sync()?;
        disk = disk.copy();
    }
    Ok(())
}

#[test]
fn removing_an_absent_key_writes_nothing() -> Result<()> {
    let disk = MemoryDisk::new();
    let mut map = LoggedMap::open(disk.clone())?;
    let before = disk.used_bytes();
    assert!(!map.remove(b"city")?, "remove must return `false` for an absent key");
    map.sync()?;
    assert_eq!(disk.used_bytes(), before, "an absent key needs no tombstone");
    Ok(())
}

#[test]
fn a_failed_append_leaves_the_map_unchanged() -> Result<()> {
    let (disk, mut model) = (MemoryDisk::new(), Model::default());
    let mut map = LoggedMap::open(disk.clone())?;
    model.set(&mut map, b"city", b"Oslo");
    disk.fail_always_after(0);
    assert!(map.set(b"city", b"Lima").is_err(), "a set must fail if its append does");
    model.assert_matches(&map, "after a failed set");
    assert!(map.remove(b"city").is_err(), "a remove must fail if its append does");
    model.assert_matches(&map, "after a failed remove");
    Ok(())
}

#[test]
fn the_program_remembers() {
    let program = Program::new(env!("CARGO_BIN_EXE_primer"));
    program.assert_prints("--log data set city Oslo", "OK");
    program.assert_prints("--log data get city", "Oslo");
    program.assert_prints("--log data rm city", "OK");
    program.assert_prints("--log data get city", "Key not found");
}
