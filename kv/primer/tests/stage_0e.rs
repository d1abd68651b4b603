//! Stage 0e: a torn tail.

use std::fs::File;
use std::sync::Arc;

use primer_testkit::{MemoryDisk, Model, Program, Tail, assert_value};
use tinykv_primer::{Error, KeyValue, Record, Result, Store};

/// Returns a store with a few synced changes, its disk and its contents.
fn synced_store() -> Result<(Store, Arc<MemoryDisk>, Model)> {
    let (disk, mut model) = (MemoryDisk::new(), Model::default());
    let mut store = Store::recover(disk.clone())?;
    model.set(&mut store, b"city", b"Oslo");
    model.set(&mut store, b"river", b"Nile");
    model.remove(&mut store, b"river");
    store.sync()?;
    Ok((store, disk, model))
}

#[track_caller]
fn recover(disk: &Arc<MemoryDisk>, when: &str) -> Store {
    match Store::recover(disk.clone()) {
        Ok(store) => store,
        Err(error) => panic!("{when}, the store must recover, but: {error}"),
    }
}

/// Sets two more keys without a sync, and loses power with each possible number of their bytes on the disk.
fn tear_at_every_byte(tail: fn(usize) -> Tail, value: &[u8]) -> Result<()> {
    let (mut store, disk, model) = synced_store()?;
    let synced = disk.used_bytes();
    store.set(b"first", value)?;
    let first_bytes = disk.used_bytes() - synced;
    store.set(b"second", value)?;
    for kept in 0..=disk.used_bytes() - synced {
        let when = format!("after a power loss that leaves the tail {:?}", tail(kept));
        let store = recover(&disk.after_power_loss(tail(kept)), &when);
        model.assert_matches(&store, &when);
        if kept >= first_bytes {
            assert_value(&store, b"first", Some(value), &when);
        }
        for key in [&b"first"[..], b"second"] {
            let is_whole = store.get(key)?.is_none_or(|found| found == value);
            assert!(is_whole, "{when}, a value must be whole or absent");
        }
    }
    Ok(())
}

#[test]
fn recovery_leaves_a_whole_log_alone() -> Result<()> {
    let (_store, disk, model) = synced_store()?;
    let restarted = disk.copy();
    model.assert_matches(&recover(&restarted, "with a whole log"), "after a restart");
    assert!(restarted.contents() == disk.contents(), "recovery must not change a whole log");
    Ok(())
}

#[test]
fn a_torn_record_is_dropped() -> Result<()> {
    tear_at_every_byte(Tail::CutAfter, b"value")
}

#[test]
fn a_torn_value_may_look_like_a_record() -> Result<()> {
    let inner = Record::Remove { key: b"city".to_vec() }.encode();
    tear_at_every_byte(Tail::CutAfter, &[&inner[..], b"and more"].concat())
}

#[test]
fn writes_after_a_recovery_survive() -> Result<()> {
    let (mut store, disk, mut model) = synced_store()?;
    store.set(b"torn", b"value")?;
    let disk = disk.after_power_loss(Tail::CutAfter(5));
    let mut store = recover(&disk, "after a power loss");
    model.set(&mut store, b"sea", b"Red");
    model.assert_matches(&store, "after a recovery and a set");
    store.sync()?;
    let when = "after a recovery, a synced set and a second power loss";
    model.assert_matches(&recover(&disk.after_power_loss(Tail::CutAfter(0)), when), when);
    Ok(())
}

#[test]
fn the_program_recovers() -> Result<()> {
    let program = Program::new(env!("CARGO_BIN_EXE_primer"));
    program.assert_prints("--recover data set city Oslo", "OK");
    program.assert_prints("--recover data set city Lima", "OK");
    let log = File::options().write(true).open(program.folder().join("data/log"))?;
    log.set_len(log.metadata()?.len() - 3)?;
    program.assert_prints("--recover data get city", "Oslo");
    program.assert_prints("--store data get city", "Oslo");
    Ok(())
}

#[test]
fn a_tail_of_zeros_is_dropped() -> Result<()> {
    tear_at_every_byte(Tail::ZerosAfter, b"value")
}

#[test]
fn damage_before_the_last_record_is_an_error() -> Result<()> {
    let (mut store, disk, mut model) = synced_store()?;
    let earlier_bytes = disk.used_bytes();
    model.set(&mut store, b"sea", b"Red");
    store.sync()?;
    for bit in 0..earlier_bytes * 8 {
        let when = format!("with bit {} of byte {} flipped", bit % 8, bit / 8);
        let damaged = disk.copy();
        damaged.damage(bit / 8, 1 << (bit % 8));
        let before = damaged.contents();
        let result = Store::recover(damaged.clone());
        let is_untouched = damaged.contents() == before;
        assert!(is_untouched, "{when}, recovery must not cut the log: synced records follow");
        match result {
            Ok(store) => model.assert_matches(&store, &format!("if recovery succeeds {when}")),
            Err(Error::Corrupt { .. }) => {}
            Err(other) => panic!("{when}, the error must be `Corrupt`, not {other:?}"),
        }
    }
    Ok(())
}

#[test]
fn a_failed_read_is_not_a_torn_tail() -> Result<()> {
    let (_store, disk, model) = synced_store()?;
    let restarted = disk.copy();
    restarted.fail_next_read();
    match Store::recover(restarted.clone()) {
        Ok(store) => model.assert_matches(&store, "if recovery succeeds despite a failed read"),
        Err(error) => assert!(matches!(error, Error::Io(_)), "expected `Io`, found {error:?}"),
    }
    assert!(restarted.contents() == disk.contents(), "a failed read must not change the log");
    Ok(())
}

#[test]
fn a_failed_append_does_not_bury_later_writes() -> Result<()> {
    let (mut store, disk, model) = synced_store()?;
    disk.fail_once_after(0);
    assert!(store.set(b"torn", b"value").is_err(), "a set must fail if its append does");
    let is_acknowledged = store.set(b"sea", b"Red").and_then(|()| store.sync()).is_ok();
    model.assert_matches(&store, "after a failed append");
    let when = "after a failed append, another set and a power loss";
    let store = recover(&disk.after_power_loss(Tail::CutAfter(0)), when);
    model.assert_matches(&store, when);
    if is_acknowledged {
        assert_value(&store, b"sea", Some(b"Red"), when);
    }
    Ok(())
}

#[test]
fn a_failed_sync_is_not_retried() -> Result<()> {
    let (mut store, disk, model) = synced_store()?;
    store.set(b"sea", b"Red")?;
    disk.fail_once_after(0);
    assert!(store.sync().is_err(), "a sync must fail if the disk's sync does");
    let is_acknowledged = store.sync().is_ok() || store.sync().is_ok();
    let when = "after a failed sync, two more syncs and a power loss";
    let store = recover(&disk.after_power_loss(Tail::CutAfter(0)), when);
    model.assert_matches(&store, when);
    if is_acknowledged {
        assert_value(&store, b"sea", Some(b"Red"), when);
    }
    Ok(())
}
