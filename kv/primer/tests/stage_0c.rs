//! Stage 0c: an index of offsets.

use primer_testkit::{
    CountingAllocator, MemoryDisk, Model, Program, Tail, assert_value, awkward_bytes, heap_use,
};
use tinykv_primer::{Disk, Error, KeyValue, Record, Result, Store};

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator::NEW;

#[test]
fn a_store_reads_what_it_wrote() -> Result<()> {
    let (mut store, mut model) = (Store::open(MemoryDisk::new())?, Model::default());
    assert_value(&store, b"city", None, "in a new store");
    for bytes in awkward_bytes() {
        model.set(&mut store, &bytes, &bytes);
    }
    model.churn(&mut store, 1, 200);
    model.assert_matches(&store, "after sets and removes");
    Ok(())
}

#[test]
fn offsets_are_right_after_a_restart() -> Result<()> {
    let (mut disk, mut model) = (MemoryDisk::new(), Model::default());
    for restart in 0..5 {
        let mut store = Store::open(disk.clone())?;
        model.assert_matches(&store, &format!("after {restart} restarts"));
        // With these values the replay needs several chunks.
        model.set(&mut store, &[restart], &vec![restart; 40_000]);
        model.churn(&mut store, restart.into(), 60);
        model.assert_matches(&store, &format!("after {restart} restarts and more writes"));
        store.sync()?;
        disk = disk.after_power_loss(Tail::CutAfter(0));
    }
    Ok(())
}

#[test]
fn values_stay_on_the_disk() -> Result<()> {
    const LIMIT: isize = 1 << 20;
    let disk = MemoryDisk::new();
    let mut store = Store::open(disk.clone())?;
    for number in 0..200 {
        store.set(&[number], &[number; 16 * 1024])?;
    }
    store.sync()?;
    let held = -heap_use(|| drop(store)).1.change;
    assert!(held < LIMIT, "a store with 3 MiB of values holds {held} bytes; the limit is 1 MiB");
    let (store, opening) = heap_use(|| Store::open(disk.clone()));
    let peak = opening.peak;
    assert!(peak < LIMIT, "opening 3 MiB of values takes {peak} bytes; the limit is 1 MiB");
    assert_value(&store?, &[42], Some(&[42; 16 * 1024]), "after a restart");
    Ok(())
}

#[test]
fn a_get_reads_one_record() -> Result<()> {
    let disk = MemoryDisk::new();
    let mut store = Store::open(disk.clone())?;
    for number in 0..100 {
        store.set(&[number], &[number; 100])?;
    }
    let (before, syncs) = (disk.read_bytes(), disk.syncs());
    assert_eq!(syncs, 0, "a set must leave the sync to its caller");
    assert_value(&store, b"absent", None, "without a set");
    assert_eq!(disk.read_bytes(), before, "a get of an absent key must not read the disk");
    assert_value(&store, &[50], Some(&[50; 100]), "after a set");
    let record = Record::Set { key: vec![50], value: vec![50; 100] }.encode().len();
    let read = disk.read_bytes() - before;
    assert!(read <= record, "a get must read only its record of {record} bytes, but reads {read}");
    Ok(())
}

#[test]
fn a_get_notices_damage() -> Result<()> {
    let disk = MemoryDisk::new();
    let mut store = Store::open(disk.clone())?;
    store.set(b"balance", b"100")?;
    store.sync()?;
    for offset in 0..disk.used_bytes() {
        disk.damage(offset, 0x08);
        match store.get(b"balance") {
            Err(Error::Corrupt { .. }) => {}
            Ok(Some(value)) if value == b"100" => {}
            other => panic!("with damage at byte {offset}, get must be `Corrupt`, not {other:?}"),
        }
        disk.damage(offset, 0x08);
    }
    Ok(())
}

#[test]
fn a_get_refuses_the_record_of_another_key() -> Result<()> {
    let disk = MemoryDisk::new();
    let mut store = Store::open(disk.clone())?;
    store.set(b"mine", b"100")?;
    store.sync()?;
    disk.truncate("log", 0)?;
    disk.append("log", &Record::Set { key: b"your".to_vec(), value: b"900".to_vec() }.encode())?;
    let found = store.get(b"mine");
    let is_refused = matches!(found, Err(Error::Corrupt { .. }));
    assert!(is_refused, "the record of another key must be `Corrupt`, not {found:?}");
    Ok(())
}

#[test]
fn a_write_without_a_record_changes_nothing() -> Result<()> {
    let (disk, mut model) = (MemoryDisk::new(), Model::default());
    let mut store = Store::open(disk.clone())?;
    model.set(&mut store, b"city", b"Oslo");
    let before = disk.used_bytes();
    model.remove(&mut store, b"absent");
    assert_eq!(disk.used_bytes(), before, "an absent key needs no tombstone");
    disk.fail_always_after(0);
    assert!(store.set(b"city", b"Lima").is_err(), "a set must fail if its append does");
    assert!(store.remove(b"city").is_err(), "a remove must fail if its append does");
    model.assert_matches(&store, "after a failed set and a failed remove");
    Ok(())
}

#[test]
fn the_program_reads_through_the_index() {
    let program = Program::new(env!("CARGO_BIN_EXE_primer"));
    program.assert_prints("--log data set city Oslo", "OK");
    program.assert_prints("--store data set river Nile", "OK");
    program.assert_prints("--store data get city", "Oslo");
    program.assert_prints("--store data rm city", "OK");
    program.assert_prints("--store data get city", "Key not found");
    program.assert_prints("--log data get river", "Nile");
}

#[test]
fn keys_come_in_order() -> Result<()> {
    let mut store = Store::open(MemoryDisk::new())?;
    for key in ["d", "b", "c", "bb"] {
        store.set(key.as_bytes(), b"value")?;
    }
    store.remove(b"c")?;
    let text = |key: Option<Vec<u8>>| key.map(|key| String::from_utf8_lossy(&key).into_owned());
    for (bound, first, last) in [
        ("", Some("b"), None),
        ("b", Some("b"), None),
        ("ba", Some("bb"), Some("b")),
        ("c", Some("d"), Some("bb")),
        ("d", Some("d"), Some("bb")),
        ("e", None, Some("d")),
    ] {
        let found =
            (text(store.first_key(bound.as_bytes())), text(store.last_key(bound.as_bytes())));
        assert_eq!(found.0.as_deref(), first, "the first of b, bb and d from {bound:?} on");
        assert_eq!(found.1.as_deref(), last, "the last of b, bb and d before {bound:?}");
    }
    Ok(())
}

#[test]
fn only_current_values_are_live() -> Result<()> {
    let (disk, mut model) = (MemoryDisk::new(), Model::default());
    let mut store = Store::open(disk.clone())?;
    model.churn(&mut store, 2, 200);
    store.sync()?;
    let records =
        model.pairs().map(|(key, value)| Record::Set { key: key.into(), value: value.into() });
    let live = records.map(|record| record.encode().len() as u64).sum::<u64>();
    assert_eq!(store.live_bytes(), live, "overwritten and removed records are not live");
    assert_eq!(Store::open(disk.copy())?.live_bytes(), live, "a restart must count the same");
    Ok(())
}
