//! Stage 1d: the segmented write-ahead log that many groups share.

#![expect(clippy::unwrap_used, reason = "helpers of tests")]

use std::assert_matches;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use tinykv_wal::{
    Damage, Durability, ErrFs, Error, Evidence, Failure, Fault, Fs, FsOp, GroupId, LogBatch, MemFs,
    OpenMode, Options, RawEntry, Seeded, SharedWal, Verdict, Wal, decide,
};

fn options() -> Options {
    Options {
        segment_bytes: 32 << 10,
        pool_segments: 1,
        purge_bytes: 64 << 10,
        ..Options::default()
    }
}

#[track_caller]
fn open(fs: &MemFs) -> Wal<RawEntry> {
    Wal::open(Arc::new(fs.clone()), Path::new("log"), options())
        .expect("a log must open after any crash")
        .0
}

/// Entries of 200 bytes each, also in a log that compresses them.
fn entries(range: std::ops::Range<u64>, term: u64) -> Vec<RawEntry> {
    let byte = |at: u64| (at.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 56) as u8;
    let data = |index: u64| (0..200).map(|at| byte(index << 8 | at)).collect();
    range.map(|index| RawEntry { index, term, data: data(index) }).collect()
}

#[track_caller]
fn append(wal: &mut Wal<RawEntry>, group: u64, entries: &[RawEntry]) {
    let mut batch = LogBatch::new();
    batch.append(GroupId(group), entries).unwrap();
    wal.write(batch, Durability::Synced).unwrap();
}

/// Fails unless a group has these entries. Names the first wrong one instead of printing their bytes.
#[track_caller]
fn assert_entries(wal: &Wal<RawEntry>, group: u64, expected: &[RawEntry], rule: &str) {
    let (Some(first), Some(last)) = (expected.first(), expected.last()) else { return };
    let range = first.index..last.index + 1;
    let found = match wal.fetch(GroupId(group), range.clone(), u64::MAX) {
        Ok(found) => found,
        Err(error) => panic!("{rule}: entries {range:?} of group {group} must be there: {error}"),
    };
    let wrong = expected.iter().enumerate().find(|(at, entry)| found.get(*at) != Some(entry));
    assert_eq!(
        wrong.map(|(_, entry)| entry.index),
        None,
        "{rule}: this entry of group {group} differs"
    );
}

#[track_caller]
fn write(wal: &mut Wal<RawEntry>, fill: impl FnOnce(&mut LogBatch<RawEntry>)) {
    let mut batch = LogBatch::new();
    fill(&mut batch);
    wal.write(batch, Durability::Synced).expect("a valid batch must be written");
}

#[test]
fn entries_are_read_back_also_after_a_restart() {
    let fs = MemFs::new();
    let mut wal = open(&fs);
    append(&mut wal, 1, &entries(1..11, 1));
    append(&mut wal, 2, &entries(100..103, 4));
    for wal in [wal, open(&fs.crash(&mut Seeded::new(1)))] {
        assert_entries(&wal, 1, &entries(1..11, 1), "what was synced must be read back");
        assert_entries(&wal, 2, &entries(101..102, 4), "what was synced must be read back");
        assert_eq!(wal.first_index(GroupId(2)), Some(100));
        assert_eq!(wal.last_index(GroupId(1)), Some(10));
        assert_eq!(wal.term(GroupId(2), 101), Some(4));
        assert_eq!(wal.groups(), [GroupId(1), GroupId(2)]);
    }
}

#[test]
fn a_fetch_is_bounded_in_bytes_but_never_empty() {
    let mut wal = open(&MemFs::new());
    append(&mut wal, 1, &entries(1..11, 1));
    assert_eq!(wal.fetch(GroupId(1), 1..11, 0).unwrap().len(), 1);
    assert_eq!(wal.fetch(GroupId(1), 1..11, 700).unwrap().len(), 3);
}

#[test]
fn what_is_not_there_is_said_to_be_missing() {
    let mut wal = open(&MemFs::new());
    append(&mut wal, 1, &entries(5..8, 1));
    assert_matches!(wal.fetch(GroupId(1), 4..6, 0), Err(Error::Compacted { first: 5, .. }));
    assert_matches!(wal.fetch(GroupId(1), 7..9, 0), Err(Error::Unavailable { last: 7, .. }));
    assert_matches!(wal.fetch(GroupId(2), 1..2, 0), Err(Error::Unavailable { .. }));
    assert_eq!(wal.term(GroupId(1), 8), None);
}

#[test]
fn an_append_at_a_lower_index_replaces_the_suffix() {
    let fs = MemFs::new();
    let mut wal = open(&fs);
    append(&mut wal, 1, &entries(1..11, 1));
    append(&mut wal, 1, &entries(4..6, 2));
    drop(wal);
    let wal = open(&fs);
    assert_eq!(wal.last_index(GroupId(1)), Some(5));
    assert_eq!(wal.term(GroupId(1), 3), Some(1));
    assert_eq!(wal.term(GroupId(1), 4), Some(2));
}

#[test]
fn a_batch_over_several_groups_is_whole_or_not_there() {
    let fs = MemFs::new();
    let mut wal = open(&fs);
    append(&mut wal, 1, &entries(1..3, 1));
    let mut batch = LogBatch::new();
    batch.append(GroupId(1), &entries(3..9, 1)).unwrap();
    batch.append(GroupId(2), &entries(1..9, 1)).unwrap();
    batch.put(GroupId(2), b"state".to_vec(), b"new".to_vec());
    wal.write(batch, Durability::Deferred).unwrap();
    let (mut there, mut gone) = (0, 0);
    for seed in 0..300 {
        let wal = open(&fs.crash(&mut Seeded::new(seed)));
        // A torn last write may be kept as damaged where there are other replicas.
        if wal.last_index(GroupId(1)) == Some(8) {
            there += 1;
            assert_eq!(wal.last_index(GroupId(2)), Some(8));
            assert_eq!(wal.get(GroupId(2), b"state").unwrap(), b"new");
        } else {
            gone += 1;
            assert_eq!(wal.last_index(GroupId(1)), Some(2));
            assert_eq!(wal.groups(), [GroupId(1)]);
        }
    }
    assert!(
        there > 0 && gone > 0,
        "an unsynced batch must sometimes survive a crash and sometimes not: {there} and {gone} times"
    );
}

#[test]
fn keys_are_set_replaced_and_removed() {
    let fs = MemFs::new();
    let mut wal = open(&fs);
    let mut batch = LogBatch::new();
    batch.put(GroupId(1), b"a".to_vec(), b"1".to_vec());
    batch.put(GroupId(1), b"b".to_vec(), b"2".to_vec());
    wal.write(batch, Durability::Synced).unwrap();
    let mut batch = LogBatch::new();
    batch.put(GroupId(1), b"a".to_vec(), b"3".to_vec());
    batch.delete(GroupId(1), b"b".to_vec());
    wal.write(batch, Durability::Synced).unwrap();
    drop(wal);
    assert_eq!(open(&fs).keys(GroupId(1)), [(b"a".to_vec(), b"3".to_vec())]);
}

#[test]
fn compaction_and_removal_last() {
    let fs = MemFs::new();
    let mut wal = open(&fs);
    append(&mut wal, 1, &entries(1..11, 1));
    append(&mut wal, 2, &entries(1..11, 1));
    let mut batch = LogBatch::new();
    batch.compact_to(GroupId(1), 6);
    batch.clean(GroupId(2));
    wal.write(batch, Durability::Synced).unwrap();
    drop(wal);
    let wal = open(&fs);
    assert_eq!(wal.first_index(GroupId(1)), Some(6));
    assert_eq!(wal.groups(), [GroupId(1)]);
}

#[test]
fn a_hole_is_refused_and_nothing_is_written() {
    let mut wal = open(&MemFs::new());
    append(&mut wal, 1, &entries(1..3, 1));
    let before = wal.last_lsn();
    let mut batch = LogBatch::new();
    batch.append(GroupId(1), &entries(4..5, 1)).unwrap();
    assert_matches!(wal.write(batch, Durability::Synced), Err(Error::Gap { .. }));
    assert_eq!(wal.last_lsn(), before);
}

#[test]
fn what_was_acknowledged_survives_every_crash() {
    let fs = MemFs::new();
    let mut wal = open(&fs);
    append(&mut wal, 1, &entries(1..6, 1));
    let mut batch = LogBatch::new();
    batch.append(GroupId(1), &entries(6..9, 1)).unwrap();
    wal.write(batch, Durability::Deferred).unwrap();
    let found = fs.crash_states(300, 1);
    for fs in found.states {
        let wal = open(&fs);
        assert_entries(&wal, 1, &entries(1..6, 1), "what was synced must be read back");
    }
}

/// A sync covers all writes before it, also those in the previous segment (raft-engine 219).
#[test]
fn a_segment_is_durable_before_the_next_one_is() {
    let memory = MemFs::new();
    let fs = ErrFs::over_memory(memory.clone());
    let (mut wal, _) = Wal::open(Arc::new(fs.clone()), Path::new("log"), options()).unwrap();
    append(&mut wal, 1, &entries(1..2, 1));
    // Segments get no footers now, whose sync would hide a missing one.
    fs.inject(Fault::sticky(FsOp::Len, Failure::Io));
    let mut next = 2;
    let mut rounds = 0..10_000;
    while wal.metrics().segments < 2 {
        assert!(rounds.next().is_some(), "the log never begins a second segment");
        let mut batch = LogBatch::new();
        batch.append(GroupId(1), &entries(next..next + 4, 1)).unwrap();
        wal.write(batch, Durability::Deferred).unwrap();
        next += 4;
    }
    wal.sync().unwrap();
    for seed in 0..200 {
        let wal = open(&memory.crash(&mut Seeded::new(seed)));
        assert_entries(&wal, 1, &entries(1..next, 1), "what was synced must be read back");
    }
}

/// Later blocks prove that all three entries were durable, so no bad checksum is the end of the log.
#[test]
fn damage_is_named_or_refused_and_cuts_nothing_off() {
    let fs = MemFs::new();
    let mut wal = open(&fs);
    (1..=3).for_each(|index| append(&mut wal, 1, &entries(index..index + 1, 1)));
    wal.mark().unwrap();
    drop(wal);
    let mut named = 0;
    for name in fs.list(Path::new("log")).unwrap() {
        let path = Path::new("log").join(name);
        let file = fs.open(&path, OpenMode::Read).unwrap();
        let mut bytes = vec![0; file.len().unwrap() as usize];
        file.read_exact_at(&mut bytes, 0).unwrap();
        for offset in (0..bytes.len() as u64).filter(|at| bytes[*at as usize] != 0).step_by(7) {
            let fs = fs.fork();
            Damage::FlipBit { offset, bit: 0 }.apply(&fs, &path).unwrap();
            let opened = Wal::<RawEntry>::open(Arc::new(fs), Path::new("log"), options());
            let Ok((wal, _)) = opened else { continue };
            let place = format!("byte {offset} of {}", path.display());
            assert_eq!(wal.last_index(GroupId(1)), Some(3), "{place}");
            for index in 1..=3 {
                match wal.fetch(GroupId(1), index..index + 1, u64::MAX) {
                    Err(Error::Faulty { index: faulty, term: 1, .. }) if faulty == index => {
                        named += 1
                    }
                    found => assert_eq!(found.unwrap(), entries(index..index + 1, 1), "{place}"),
                }
            }
        }
    }
    assert!(named > 0, "a damaged entry is no reason to refuse the log");
}

#[test]
fn the_durable_position_is_reported() {
    let mut wal = open(&MemFs::new());
    append(&mut wal, 1, &entries(1..2, 1));
    let durable = wal.synced_lsn();
    assert_eq!(durable, wal.last_lsn(), "a `Synced` write moves both positions");
    let mut batch = LogBatch::new();
    batch.append(GroupId(1), &entries(2..3, 1)).unwrap();
    let written = wal.write(batch, Durability::Deferred).unwrap();
    assert!(written > durable);
    assert_eq!(wal.synced_lsn(), durable);
    assert_eq!(wal.sync().unwrap(), written);
    assert_eq!(wal.synced_lsn(), written);
}

#[test]
fn a_position_is_synced_only_if_it_is_not_durable_yet() {
    let fs = MemFs::new();
    let mut wal = open(&fs);
    let mut batch = LogBatch::new();
    batch.append(GroupId(1), &entries(1..2, 1)).unwrap();
    let written = wal.write(batch, Durability::Deferred).unwrap();
    assert_eq!(wal.sync_to(written).unwrap(), written);
    assert_eq!(wal.synced_lsn(), written);
    assert_matches!(wal.sync_to(written.next()), Err(Error::NotWritten { .. }));

    let mut batch = LogBatch::new();
    batch.append(GroupId(1), &entries(2..3, 1)).unwrap();
    wal.write(batch, Durability::Deferred).unwrap();
    let operations = fs.operations();
    assert_eq!(wal.sync_to(written).unwrap(), written);
    assert_eq!(fs.operations(), operations, "the disk is left alone");
}

#[test]
fn purge_frees_what_nobody_needs_and_names_who_blocks_it() {
    let fs = MemFs::new();
    let mut wal = Wal::<RawEntry>::open(
        Arc::new(fs.clone()),
        Path::new("log"),
        Options { straggler_bytes_max: 1000, ..options() },
    )
    .unwrap()
    .0;
    append(&mut wal, 1, &entries(1..11, 1));
    append(&mut wal, 2, &entries(1..3, 1));
    let mut next = 1;
    let mut rounds = 0..10_000;
    while wal.metrics().log_bytes <= 96 << 10 {
        assert!(rounds.next().is_some(), "the log does not grow");
        append(&mut wal, 3, &entries(next..next + 5, 1));
        next += 5;
    }
    let mut batch = LogBatch::new();
    batch.compact_to(GroupId(3), next - 1);
    wal.write(batch, Durability::Synced).unwrap();
    let report = wal.purge().unwrap();
    assert_eq!(report.blocked_by.iter().map(|(group, _)| *group).collect::<Vec<_>>(), [GroupId(1)]);
    let mut batch = LogBatch::new();
    batch.compact_to(GroupId(1), 11);
    wal.write(batch, Durability::Synced).unwrap();
    assert!(wal.purge().unwrap().freed > 0);
    assert_entries(&wal, 2, &entries(1..3, 1), "a rewritten entry must not change");
    drop(wal);
    assert_entries(&open(&fs), 2, &entries(1..3, 1), "what was synced must be read back");
}

#[test]
fn a_failed_sync_closes_the_log() {
    let fs = ErrFs::over_memory(MemFs::new());
    let mut wal =
        Wal::<RawEntry>::open(Arc::new(fs.clone()), Path::new("log"), options()).unwrap().0;
    append(&mut wal, 1, &entries(1..2, 1));
    fs.inject(Fault::nth(FsOp::SyncData, 0, Failure::Io));
    let mut batch = LogBatch::new();
    batch.append(GroupId(1), &entries(2..3, 1)).unwrap();
    assert!(wal.write(batch.clone(), Durability::Synced).is_err());
    fs.heal();
    assert_matches!(wal.write(batch, Durability::Synced), Err(Error::Poisoned));
    assert!(matches!(wal.sync(), Err(Error::Poisoned)), "a failed sync is never tried again");
}

#[test]
fn a_log_is_open_once() {
    let fs = MemFs::new();
    let wal = open(&fs);
    let again = Wal::<RawEntry>::open(Arc::new(fs.clone()), Path::new("log"), options());
    assert_matches!(again, Err(Error::Locked(_)));
    drop(wal);
    open(&fs);
}

#[test]
fn many_threads_write_and_all_of_it_is_there() {
    // A stub fails here. In the leader of a group commit, it would leave the other writers waiting.
    append(&mut open(&MemFs::new()), 1, &entries(1..2, 1));
    let fs = MemFs::new();
    let (wal, _) =
        SharedWal::<RawEntry>::open(Arc::new(fs.clone()), Path::new("log"), options()).unwrap();
    std::thread::scope(|scope| {
        for group in 1..=4 {
            let wal = wal.clone();
            scope.spawn(move || {
                for index in 1..=50 {
                    let mut batch = LogBatch::new();
                    batch.append(GroupId(group), &entries(index..index + 1, 1)).unwrap();
                    wal.write(batch, Durability::Synced).unwrap();
                }
            });
        }
    });
    let crashed = fs.crash(&mut Seeded::new(3));
    let wal = open(&crashed);
    for group in 1..=4 {
        assert_entries(&wal, group, &entries(1..51, 1), "what was synced must be read back");
    }
}

#[test]
fn runs_must_fit_the_bounds_of_their_group() {
    let mut wal = open(&MemFs::new());
    append(&mut wal, 1, &entries(5..9, 1));
    // Whether it is a repair, its group and its entries; then the error, if any.
    let cases = [
        (false, 1, 4..6, "Gap"),
        (false, 1, 10..11, "Gap"),
        (true, 1, 4..6, "Compacted"),
        (true, 1, 5..10, "Unavailable"),
        (true, 2, 5..6, "Unavailable"),
        (true, 1, 5..9, ""),
        (true, 1, 6..7, ""),
    ];
    for (is_repair, group, range, expected) in cases {
        let mut batch = LogBatch::new();
        let add = if is_repair { LogBatch::repair } else { LogBatch::append };
        add(&mut batch, GroupId(group), &entries(range.clone(), 1)).unwrap();
        let error = wal
            .write(batch, Durability::Synced)
            .err()
            .map(|it| format!("{it:?}"))
            .unwrap_or_default();
        let case = format!("repair: {is_repair}, entries {range:?} of group {group}");
        assert_eq!(error.split(' ').next(), Some(expected), "{case}: the log has 5..9 of group 1");
        assert_entries(&wal, 1, &entries(5..9, 1), &case);
    }
    let mut batch = LogBatch::new();
    batch.append(GroupId(1), &entries(9..10, 1)).unwrap();
    batch.append(GroupId(1), &entries(11..12, 1)).unwrap();
    let gap = wal.write(batch, Durability::Synced);
    assert!(
        matches!(gap, Err(Error::Gap { low: 5, high: 10, .. })),
        "a run moves the bounds for the next, got {gap:?}"
    );
    append(&mut wal, 1, &entries(5..6, 2));
    assert_eq!(wal.last_index(GroupId(1)), Some(5), "an append may replace the whole log");
}

#[test]
fn a_block_is_counted_and_has_a_size_limit() {
    let fs = MemFs::new();
    let mut wal = open(&fs);
    let before = wal.metrics();
    append(&mut wal, 1, &entries(1..3, 1));
    let after = wal.metrics();
    let counts =
        (after.batches - before.batches, after.blocks - before.blocks, after.syncs - before.syncs);
    assert_eq!(counts, (1, 1, 1), "the counters of batches, blocks and syncs");
    assert!(
        after.block_bytes > after.payload_bytes && after.payload_bytes >= 400,
        "the counters of bytes: {after:?}"
    );
    let operations = fs.operations();
    wal.sync().unwrap();
    assert_eq!(
        fs.operations(),
        operations,
        "`sync` must not touch the disk if nothing is `unsynced`"
    );
    let mut batch = LogBatch::new();
    batch.append(GroupId(1), &entries(3..60, 1)).unwrap();
    let result = wal.write(batch, Durability::Synced);
    assert!(
        matches!(result, Err(Error::TooLarge { .. })),
        "11 kB exceed `batch_bytes_max`, got {result:?}"
    );
}

/// A process that is killed leaves its unsynced blocks in the page cache, where recovery finds them.
#[test]
fn recovery_syncs_what_it_keeps() {
    let fs = MemFs::new();
    let mut wal = open(&fs);
    let mut batch = LogBatch::new();
    batch.append(GroupId(1), &entries(1..9, 1)).unwrap();
    wal.write(batch, Durability::Deferred).unwrap();
    let killed = fs.fork();
    let _restarted = open(&killed);
    for state in killed.crash_states(10, 1).states {
        assert_entries(
            &open(&state),
            1,
            &entries(1..9, 1),
            "what recovery has kept must survive a power loss",
        );
    }
}

#[test]
fn damage_in_the_last_block_is_reported_by_every_restart() {
    let fs = MemFs::new();
    let mut wal = open(&fs);
    append(&mut wal, 1, &entries(1..3, 1));
    let fs = fs.fork();
    let data = &entries(2..3, 1)[0].data;
    for name in fs.list(Path::new("log")).unwrap() {
        let path = Path::new("log").join(name);
        let file = fs.open(&path, OpenMode::Read).unwrap();
        let mut bytes = vec![0; file.len().unwrap() as usize];
        file.read_exact_at(&mut bytes, 0).unwrap();
        if let Some(offset) = bytes.windows(data.len()).position(|it| it == data) {
            Damage::FlipBit { offset: offset as u64, bit: 0 }.apply(&fs, &path).unwrap();
        }
    }
    for restart in 1..=3 {
        let (mut wal, report) =
            Wal::<RawEntry>::open(Arc::new(fs.clone()), Path::new("log"), options()).unwrap();
        let faulty: Vec<u64> = report.faulty.iter().map(|it| it.index).collect();
        assert_eq!(
            faulty,
            [2],
            "restart {restart}: the damage must be kept, and noted in the next block"
        );
        append(&mut wal, 2, &entries(restart..restart + 1, 1));
        wal.mark().unwrap();
    }
}

/// The entries and keys that a group must have.
type Model = (Vec<RawEntry>, BTreeMap<Vec<u8>, Vec<u8>>);

/// Makes one change to a group and its model. `draw` returns a number below its argument.
fn change(
    batch: &mut LogBatch<RawEntry>,
    group: GroupId,
    (log, keys): &mut Model,
    term: u64,
    mut draw: impl FnMut(u64) -> u64,
) {
    let (first, len) = (log.first().map_or(1 + draw(9), |it| it.index), log.len() as u64);
    let key = vec![draw(3) as u8];
    match draw(8) {
        0 => {
            batch.delete(group, key.clone());
            keys.remove(&key);
        }
        1 => {
            batch.put(group, key.clone(), term.to_string());
            keys.insert(key, term.to_string().into());
        }
        2 | 3 if len > 0 => {
            let count = draw(len);
            batch.compact_to(group, first + count);
            log.drain(..count as usize);
        }
        kind => {
            log.truncate(if kind == 4 { draw(len + 1) } else { len } as usize);
            let from = first + log.len() as u64;
            let mut new = entries(from..from + 1 + draw(5), 3 * term);
            new.iter_mut().for_each(|entry| entry.term += (entry.index - from) / 2);
            batch.append(group, &new).unwrap();
            log.extend(new);
        }
    }
}

#[test]
fn purges_and_restarts_change_no_group() {
    let (fs, mut models, mut state) = (MemFs::new(), BTreeMap::<u64, Model>::new(), 1u64);
    let mut draw = move |below: u64| {
        state = state.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
        (state >> 33) % below
    };
    let mut wal = open(&fs);
    for step in 1..=400 {
        // Higher groups change less often, so their entries get old and are rewritten.
        let group = [1, 1, 1, 1, 2, 2, 3, 4 + draw(6)][draw(8) as usize];
        write(&mut wal, |batch| {
            change(batch, GroupId(group), models.entry(group).or_default(), step, &mut draw)
        });
        if step % 10 == 0 {
            wal.purge().unwrap();
        }
        if step % 40 == 0 {
            let before = wal.metrics();
            assert!(
                before.log_bytes <= 128 << 10,
                "purges must bound the log, but it has {} bytes",
                before.log_bytes
            );
            drop(wal);
            wal = open(&fs);
            assert_eq!(
                wal.metrics().live_bytes,
                before.live_bytes,
                "`Usage` must be the same after a replay"
            );
        }
        for (group, (log, keys)) in models.iter().filter(|(id, _)| step % 20 == 0 || **id == group)
        {
            let (id, when) = (GroupId(*group), format!("after step {step}"));
            let bounds = (log.first().map(|it| it.index), log.last().map(|it| it.index));
            assert_eq!(
                (wal.first_index(id), wal.last_index(id)),
                bounds,
                "the bounds of group {group} {when}"
            );
            assert_entries(&wal, *group, log, &when);
            assert_eq!(
                wal.keys(id),
                Vec::from_iter(keys.clone()),
                "the keys of group {group} {when}"
            );
        }
    }
    for group in models.keys().map(|id| GroupId(*id)) {
        write(&mut wal, |batch| {
            (0..3).for_each(|key| batch.delete(group, [key]));
            batch.compact_to(group, 1 << 20);
        });
    }
    assert_eq!(wal.metrics().live_bytes, 0, "every removal must subtract its bytes from `Usage`");
}

/// Writes 40 entries of group 1, 2 of group 2, and then garbage until the log has this many segments.
fn with_stragglers(segments: u64, options: Options) -> Wal<RawEntry> {
    let mut wal = Wal::open(Arc::new(MemFs::new()), Path::new("log"), options).unwrap().0;
    append(&mut wal, 1, &entries(1..21, 1));
    append(&mut wal, 1, &entries(21..41, 1));
    append(&mut wal, 2, &entries(1..3, 1));
    let is_full = (0..100).any(|_| {
        append(&mut wal, 3, &entries(1..21, 1));
        wal.metrics().segments == segments
    });
    assert!(is_full, "the log must roll to new segments");
    wal
}

#[test]
fn purge_rewrites_only_as_much_as_the_size_of_the_log_demands() {
    // The segments before; then those freed, and whether anything is rewritten and group 1 reported.
    let cases =
        [(2, 0, false, false), (3, 0, false, true), (4, 0, false, true), (5, 4, true, true)];
    for (segments, freed, rewrites, blocks) in cases {
        let mut wal = with_stragglers(segments, Options { straggler_bytes_max: 1000, ..options() });
        let report = wal.purge().unwrap();
        let found = (report.freed, report.rewritten_bytes > 0, !report.blocked_by.is_empty());
        assert_eq!(
            found,
            (freed, rewrites, blocks),
            "{segments} segments, and `purge_bytes` is two: {report:?}"
        );
        assert_entries(&wal, 1, &entries(1..41, 1), "a purge loses no entry");
    }
}

#[test]
fn purge_names_only_the_groups_in_the_segments_that_must_go() {
    let options = Options { straggler_bytes_max: 1000, ..options() };
    let mut wal = Wal::open(Arc::new(MemFs::new()), Path::new("log"), options).unwrap().0;
    // Group 20 has this key in the first segment, and its entries in the second.
    write(&mut wal, |batch| batch.put(GroupId(20), b"key".to_vec(), b"value".to_vec()));
    let last = (1..100).find(|group| {
        append(&mut wal, *group, &entries(1..8, 1));
        wal.metrics().segments == 4
    });
    let groups = (1..=last.expect("the log must roll to new segments")).map(GroupId);
    let oldest = groups.map(|group| (group, wal.low_water_mark(group).unwrap()));
    let expected: Vec<_> = oldest.filter(|(_, seq)| *seq <= 2).collect();
    let rule = "two of four segments must go, and each group comes with its oldest";
    assert_eq!(wal.purge().unwrap().blocked_by, expected, "{rule}");
}

#[test]
fn purge_frees_a_dead_segment_of_a_small_log() {
    let mut wal = with_stragglers(2, options());
    write(&mut wal, |batch| [1, 2].into_iter().for_each(|group| batch.clean(GroupId(group))));
    assert_eq!(wal.purge().unwrap().freed, 1, "a segment without live bytes can always go");
}

#[test]
fn every_entry_keeps_its_term() {
    let fs = MemFs::new();
    let mut wal = open(&fs);
    // What is compacted first, and the index and the terms of an append; then all terms from index 1 on, 0 for none.
    let steps: [(u64, u64, &[u64], &[u64]); 4] = [
        (0, 1, &[1, 1, 2, 3, 3, 4], &[1, 1, 2, 3, 3, 4]),
        (0, 2, &[5, 5, 5, 5, 5], &[1, 5, 5, 5, 5, 5]),
        (4, 6, &[6], &[0, 0, 0, 5, 5, 6]),
        (9, 2, &[7, 7, 8, 8, 8], &[0, 7, 7, 8, 8, 8]),
    ];
    for (compacted, first, terms, expected) in steps {
        write(&mut wal, |batch| batch.compact_to(GroupId(1), compacted));
        let new = (first..).zip(terms).flat_map(|(index, term)| entries(index..index + 1, *term));
        append(&mut wal, 1, &new.collect::<Vec<_>>());
        for wal in [&wal, &open(&fs.fork())] {
            let found = Vec::from_iter((1..=6).map(|it| wal.term(GroupId(1), it).unwrap_or(0)));
            assert_eq!(found, expected, "after the terms {terms:?} from index {first} on");
        }
    }
}

#[test]
fn compaction_frees_the_memory_of_the_index() {
    let mut wal = open(&MemFs::new());
    (0..20).for_each(|run| append(&mut wal, 1, &entries(run * 20..run * 20 + 20, 1)));
    let before = wal.metrics().index_bytes;
    write(&mut wal, |batch| batch.compact_to(GroupId(1), 399));
    let after = wal.metrics().index_bytes;
    assert!(after < before / 4, "`compact` must `shrink`: {before} bytes became {after}");
}

#[test]
fn full_and_earlier_segments_are_sealed() {
    let fs = MemFs::new();
    let sealed = || {
        let opened = Wal::<RawEntry>::open(Arc::new(fs.fork()), Path::new("log"), options());
        opened.unwrap().1.sealed_segments
    };
    let mut wal = open(&fs);
    let defer = |wal: &mut Wal<RawEntry>| {
        let mut batch = LogBatch::new();
        batch.append(GroupId(1), &entries(1..21, 1)).unwrap();
        wal.write(batch, Durability::Deferred).unwrap()
    };
    let first = defer(&mut wal);
    let has_rolled = (0..100).any(|_| defer(&mut wal) > first && wal.metrics().segments == 2);
    assert!(has_rolled && wal.synced_lsn() > first, "`roll` must raise `synced`");
    assert_eq!(sealed(), 1, "`roll` must hand the full segment to the pool's `seal`");
    drop(wal);
    let mut wal = open(&fs);
    defer(&mut wal);
    wal.sync().unwrap();
    assert_eq!(sealed(), 2, "`sync` must call `seal_old`");
}

#[test]
fn a_block_that_ends_beyond_its_file_is_not_read() {
    let fs = MemFs::new();
    let mut wal = open(&fs);
    write(&mut wal, |batch| (0..100).for_each(|key| batch.put(GroupId(1), [key], [key; 10])));
    let fs = fs.fork();
    for name in fs.list(Path::new("log")).unwrap() {
        let file = fs.open(&Path::new("log").join(name), OpenMode::Write).unwrap();
        file.set_len(file.len().unwrap().min(4096 + 512)).unwrap();
    }
    let opened = Wal::<RawEntry>::open(Arc::new(fs), Path::new("log"), options());
    let groups = opened.map(|(wal, _)| wal.groups()).unwrap_or_default();
    assert_eq!(groups, [], "a block that is cut short must be dropped or refused");
}

/// The chapter's table of verdicts. `.` means either; the rows cover each of the 64 cases once.
const VERDICTS: &[(&str, Verdict)] = &[
    // header index payload chain named durable
    ("11 1 1 . 1", Verdict::Intact),
    ("11 0 1 . 1", Verdict::Faulty),
    ("11 . 0 . 1", Verdict::Unchained),
    ("0. 1 1 1 1", Verdict::Repaired),
    ("10 1 1 1 1", Verdict::Repaired),
    ("0. 0 1 1 1", Verdict::Faulty),
    ("10 0 1 1 1", Verdict::Faulty),
    ("0. . 0 1 1", Verdict::Unchained),
    ("10 . 0 1 1", Verdict::Unchained),
    ("0. . . 0 1", Verdict::Lost),
    ("10 . . 0 1", Verdict::Lost),
    ("11 1 1 . 0", Verdict::Intact),
    ("11 0 1 . 0", Verdict::Ambiguous),
    ("11 . 0 . 0", Verdict::Torn),
    ("0. . . . 0", Verdict::Torn),
    ("10 . . . 0", Verdict::Torn),
];

#[test]
fn each_block_gets_the_verdict_of_the_table() {
    for case in 0..64 {
        let bits = [0, 1, 2, 3, 4, 5].map(|at| case >> at & 1 == 1);
        let mut it = Evidence::default();
        [it.header, it.index, it.payload, it.chain, it.named, it.durable] = bits;
        let fits = |pattern: &str| {
            let wanted = pattern.chars().filter(|c| *c != ' ');
            wanted.zip(bits).all(|(c, bit)| c == '.' || (c == '1') == bit)
        };
        let rows = VERDICTS.iter().filter(|(pattern, _)| fits(pattern));
        assert_eq!([decide(it)], rows.map(|row| row.1).collect::<Vec<_>>()[..], "{it:?}");
    }
}

/// Replay meets the rewritten entries after the later one.
#[test]
fn purge_keeps_the_terms_of_what_it_rewrites() {
    let fs = MemFs::new();
    let mut wal = open(&fs);
    let all: Vec<RawEntry> = (1..=4).flat_map(|index| entries(index..index + 1, index)).collect();
    append(&mut wal, 1, &all[..3]);
    let is_full = (0..100).any(|_| {
        append(&mut wal, 2, &entries(1..21, 1));
        wal.metrics().segments == 4
    });
    append(&mut wal, 1, &all[3..]);
    assert!(is_full && wal.purge().unwrap().rewritten_bytes > 0, "group 1 must be rewritten");
    drop(wal);
    let terms = Vec::from_iter((1..=4).map(|index| open(&fs).term(GroupId(1), index)));
    assert_eq!(terms, [1, 2, 3, 4].map(Some), "a prepended entry may begin a run of terms");
}
