//! Stage 0d: compaction.

use std::sync::Arc;

use primer_testkit::{
    CountingAllocator, MemoryDisk, Model, Program, Tail, awkward_bytes, heap_use,
};
use tinykv_primer::{Error, GARBAGE_BYTES_MIN, KeyValue, Record, Result, Store};

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator::NEW;

const MIB: usize = 1 << 20;

/// Returns a disk with a synced log that is mostly garbage, and the contents of its store.
fn disk_with_garbage() -> Result<(Arc<MemoryDisk>, Model)> {
    let (disk, mut model) = (MemoryDisk::new(), Model::default());
    let mut store = Store::open(disk.clone())?;
    model.churn(&mut store, 3, 100);
    store.sync()?;
    Ok((disk, model))
}

/// Returns an empty store. Compacting it must be harmless.
fn compacted_empty_store(disk: &Arc<MemoryDisk>) -> Result<Store> {
    let mut store = Store::open(disk.clone())?;
    store.compact()?;
    Ok(store)
}

fn record_bytes(key: &[u8], value: &[u8]) -> usize {
    Record::Set { key: key.to_vec(), value: value.to_vec() }.encode().len()
}

#[test]
fn compaction_keeps_only_the_live_records() -> Result<()> {
    let (disk, mut model) = disk_with_garbage()?;
    let mut store = Store::open(disk.clone())?;
    for bytes in awkward_bytes() {
        model.set(&mut store, &bytes, b"value");
    }
    store.compact()?;
    model.assert_matches(&store, "after a compaction");
    let live: usize = model.pairs().map(|(key, value)| record_bytes(key, value)).sum();
    assert_eq!(disk.used_bytes(), live, "the disk must hold the live records and nothing else");
    assert_eq!(store.garbage_bytes(), 0, "a compacted log has no garbage");
    Ok(())
}

#[test]
fn writes_go_on_after_a_compaction() -> Result<()> {
    let (disk, mut model) = disk_with_garbage()?;
    let mut store = Store::open(disk.clone())?;
    for seed in 0..3 {
        store.compact()?;
        model.churn(&mut store, seed, 15);
        model.assert_matches(&store, "after a compaction and more writes");
        store.sync()?;
        model.assert_matches(&Store::open(disk.copy())?, "after a compaction and a restart");
    }
    Ok(())
}

#[test]
fn compaction_copies_one_value_at_a_time() -> Result<()> {
    // This test uses real files, because those of the simulated disk would count as memory.
    let program = Program::new(env!("CARGO_BIN_EXE_primer"));
    let mut store = Store::open(Arc::new(tinykv_primer::Folder::open(program.folder())?))?;
    for number in 0..100 {
        store.set(&[number], &[number; 16 * 1024])?;
    }
    let (result, used) = heap_use(|| store.compact());
    result?;
    let peak = used.peak as usize;
    assert!(peak < MIB, "compacting 1.6 MiB of values takes {peak} bytes; the limit is 1 MiB");
    Ok(())
}

#[test]
fn the_program_compacts() {
    let program = Program::new(env!("CARGO_BIN_EXE_primer"));
    let input = "set city Oslo\nset city Lima\nset river Nile\nrm river\ncompact\nset sea Red\n";
    assert_eq!(program.run("--store data", input).output, "OK\n".repeat(6));
    program.assert_prints("--store data get city", "Lima");
    program.assert_prints("--store data get sea", "Red");
    program.assert_prints("--store data get river", "Key not found");
}

#[test]
fn a_power_loss_during_compaction_loses_nothing() -> Result<()> {
    let (original, model) = disk_with_garbage()?;
    for steps in 0.. {
        let disk = original.copy();
        let mut store = Store::open(disk.clone())?;
        disk.fail_always_after(steps);
        let result = store.compact();
        for tail in [Tail::CutAfter(0), Tail::CutAfter(10), Tail::CutAfter(usize::MAX)] {
            let when = format!("after a power loss {steps} disk operations into a compaction");
            match Store::open(disk.after_power_loss(tail)) {
                Ok(store) => model.assert_matches(&store, &when),
                Err(error) => panic!("{when}, the store must open, but: {error}"),
            }
        }
        if !disk.has_failed() {
            return result;
        }
    }
    Ok(())
}

#[test]
fn a_failed_compaction_leaves_the_store_readable() -> Result<()> {
    let (original, model) = disk_with_garbage()?;
    for steps in 0.. {
        let disk = original.copy();
        let mut store = Store::open(disk.clone())?;
        disk.fail_once_after(steps);
        let result = store.compact();
        model.assert_matches(
            &store,
            &format!("after disk operation {steps} of a compaction failed"),
        );
        if !disk.has_failed() {
            return result;
        }
    }
    Ok(())
}

#[test]
fn an_interrupted_compaction_brings_no_key_back() -> Result<()> {
    let (original, before) = disk_with_garbage()?;
    for steps in 0.. {
        let interrupted = original.copy();
        let mut store = Store::open(interrupted.clone())?;
        interrupted.fail_always_after(steps);
        let result = store.compact();
        if !interrupted.has_failed() {
            return result;
        }
        let (disk, mut model) = (interrupted.copy(), before.clone());
        let mut store = Store::open(disk.clone())?;
        for (key, _) in before.pairs() {
            model.remove(&mut store, key);
        }
        store.compact()?;
        let when = format!("after a compaction that stopped at step {steps}, and a complete one");
        match Store::open(disk.copy()) {
            Ok(store) => model.assert_matches(&store, &when),
            Err(error) => panic!("{when}, the store must open, but: {error}"),
        }
    }
    Ok(())
}

#[test]
fn compaction_does_not_drop_a_damaged_value() -> Result<()> {
    let disk = MemoryDisk::new();
    let mut store = compacted_empty_store(&disk)?;
    store.set(b"balance", &[b'1'; 100])?;
    store.sync()?;
    disk.damage(disk.used_bytes() / 2, 0x08);
    let result = store.compact();
    let is_refused = matches!(result, Err(Error::Corrupt { .. }));
    assert!(is_refused, "compacting a damaged live record must be `Corrupt`, not {result:?}");
    Ok(())
}

#[test]
fn overwrites_do_not_fill_the_disk() -> Result<()> {
    let (disk, mut model) = (MemoryDisk::new(), Model::default());
    let mut store = compacted_empty_store(&disk)?;
    let limit = 3 * 4 * record_bytes(&[0], &[0; 8192]) + MIB;
    for number in 0..200_u8 {
        model.set(&mut store, &[number % 4], &[number; 8192]);
        let used = disk.used_bytes();
        assert!(used <= limit, "4 values of 8 KiB take {used} bytes; the limit is {limit}");
    }
    model.assert_matches(&store, "after automatic compactions");
    Ok(())
}

#[test]
fn removes_free_the_disk() -> Result<()> {
    let disk = MemoryDisk::new();
    let mut store = compacted_empty_store(&disk)?;
    for number in 0..40 {
        store.set(&[number], &[number; 32 * 1024])?;
    }
    for number in 0..40 {
        store.remove(&[number])?;
    }
    let used = disk.used_bytes();
    assert!(used <= MIB, "a store without keys takes {used} bytes; the limit is 1 MiB");
    Ok(())
}

#[test]
fn compaction_waits_until_it_pays() -> Result<()> {
    let disk = MemoryDisk::new();
    let mut store = compacted_empty_store(&disk)?;
    for _ in 0..100 {
        store.set(b"counter", b"1")?;
    }
    let is_untouched = disk.appended_bytes() == disk.used_bytes();
    assert!(is_untouched, "no compaction is due below {GARBAGE_BYTES_MIN} bytes of garbage");
    let value = [7; 32 * 1024];
    for number in 0..64 {
        store.set(&[number], &value)?;
    }
    let before = disk.appended_bytes();
    for number in 0..72 {
        store.set(&[number % 64], &value)?;
    }
    let factor = (disk.appended_bytes() - before) as f64 / (72 * record_bytes(&[0], &value)) as f64;
    assert!(factor <= 5.0, "overwrites write {factor:.1} times their own size; the limit is 5");
    Ok(())
}
