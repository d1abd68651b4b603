//! Starts after a purge, a sync or a disk has failed halfway.

use tinykv_wal::{Durability, ErrFs, Failure, Fault, FsOp, GroupId, LogBatch, MemFs, Options};

use crate::model::{self, entry};
use crate::regressions::{compact, put};

fn uncompressed() -> Options {
    Options { compress_bytes_min: None, ..model::options() }
}

#[test]
fn a_torn_rewrite_damages_no_durable_entry() {
    let (fs, options) = (MemFs::new(), uncompressed());
    let mut wal = model::open(&fs, &options).unwrap().0;
    put(&mut wal, 2, 1, 1, 1500);
    (1..=100).for_each(|index| put(&mut wal, 1, index, 1, 900));
    compact(&mut wal, 1, 101);
    fs.record();
    assert!(wal.purge().unwrap().rewritten_bytes > 0);
    for point in fs.recorded() {
        for state in point.fs().crash_states(40, 1).states {
            // The second start trusts what the first has left.
            for _ in 0..2 {
                let (mut wal, report) = model::open(&state, &options).unwrap();
                assert!(wal.fetch(GroupId(2), 1..2, 0).is_ok(), "after {}: {report:?}", point.what);
                put(&mut wal, 3, 1, 1, 10);
            }
        }
    }
}

/// Replay meets an entry of group 2 twice, in the rewrites of two purges.
#[test]
fn an_unfinished_purge_pins_no_segment() {
    let (fs, options) = (MemFs::new(), uncompressed());
    let mut wal = model::open(&fs, &options).unwrap().0;
    (1..=3).for_each(|index| put(&mut wal, 2, index, 1, 50));
    (1..=100).for_each(|index| put(&mut wal, 1, index, 1, 900));
    put(&mut wal, 2, 4, 1, 50);
    compact(&mut wal, 1, 101);
    assert!(wal.purge().unwrap().rewritten_bytes > 0);
    (101..=200).for_each(|index| put(&mut wal, 1, index, 1, 900));
    compact(&mut wal, 1, 201);
    fs.record();
    assert!(wal.purge().unwrap().rewritten_bytes > 0);
    for point in fs.recorded() {
        let mut wal = model::open(&point.fs(), &options).unwrap().0;
        compact(&mut wal, 2, 5);
        assert_eq!(wal.metrics().live_bytes, 0, "killed after {}", point.what);
    }
}

/// The system still has the block in memory, and takes it for written.
#[test]
fn a_restart_makes_durable_what_a_failed_sync_has_lost() {
    let (disk, options) = (MemFs::new(), uncompressed());
    let fs = ErrFs::over_memory(disk.clone());
    let mut wal = model::open(&fs, &options).unwrap().0;
    put(&mut wal, 1, 1, 1, 600);
    fs.inject(Fault::nth(FsOp::SyncData, 0, Failure::Io));
    let mut batch = LogBatch::new();
    batch.append(GroupId(1), &[entry(2, 1, vec![2; 1500])]).unwrap();
    wal.write(batch, Durability::Synced).unwrap_err();
    drop(wal);
    let mut wal = model::open(&fs, &options).unwrap().0;
    put(&mut wal, 1, 3, 1, 10);
    for state in disk.crash_states(20, 1).states {
        let (wal, _) = model::open(&state, &options).unwrap();
        assert_eq!(wal.fetch(GroupId(1), 1..4, u64::MAX).unwrap().len(), 3);
    }
}

#[test]
fn a_log_opens_on_a_full_disk_after_its_reserve_is_used() {
    let (fs, options) = (MemFs::new(), model::options());
    let mut wal = model::open(&fs, &options).unwrap().0;
    fs.set_capacity(Some(fs.used()));
    for index in 1..=2 {
        put(&mut wal, 1, index, 1, 100);
        drop(wal);
        wal = model::open(&fs, &options).unwrap().0;
    }
    fs.set_capacity(None);
    put(&mut wal, 1, 3, 1, 100);
    drop(wal);
    let wal = model::open(&fs, &options).unwrap().0;
    assert_eq!(wal.fetch(GroupId(1), 1..4, u64::MAX).unwrap().len(), 3);
}
