//! 2c: logs are cut off and lagging stores rebuilt by snapshot, and what clients saw of it
//!
//! This part of the suite steps a few stores by hand, so that each test shows one rule.

use std::sync::atomic::Ordering;

use engine::{Cf, Direction, Range};
use peerproto::peer::{PeerBody, PeerMessage, RegionError, SnapshotChunk};
use raft::{Body, Index, NodeId, Snapshot};
use raftstore_testkit::{Net, REGION};
use tinykv_raftstore::{Done, Task, format};

fn truncated(net: &mut Net, store: u64) -> u64 {
    net.host(store).status(REGION).truncated.index.0
}

fn write(net: &mut Net, entries: usize) {
    (0..entries).for_each(|_| net.propose(1, "log+."));
}

#[test]
fn a_long_log_is_cut_after_one_flush() {
    let mut net = Net::new(1, |config| config.log_entries_max = 10);
    write(&mut net, 9);
    net.tick(1, 1);
    assert_eq!(truncated(&mut net, 1), 5, "the entries 6 to 15 are not more than the limit");
    write(&mut net, 1);
    net.host(1).is_applier_paused = true;
    net.tick(1, 2);
    assert!(matches!(net.host(1).tasks[..], [Task::Flush]), "one flush must be asked for");
    assert_eq!(truncated(&mut net, 1), 5, "nothing may be cut before the flush is done");
    net.host(1).is_applier_paused = false;
    net.settle();
    assert_eq!(truncated(&mut net, 1), 11, "half of the limit is kept");
    write(&mut net, 6);
    net.tick(1, 1);
    write(&mut net, 1);
    let host = net.host(1);
    assert_eq!(host.wal.first_index(format::group(REGION)), Some(18), "the WAL after a second cut");
    assert_eq!(host.store.metrics().compactions, 2);
    for restarted in host.after_power_loss(&host.fs) {
        assert_eq!(restarted.status(REGION).truncated.index, Index(17), "`TRUNCATED_KEY`");
    }
}

#[test]
fn a_log_is_cut_no_further_than_the_engine_is_durable() {
    for (durable, expected) in [(8, 8), (5, 5)] {
        let mut net = Net::new(1, |config| config.log_entries_max = 10);
        write(&mut net, 10);
        net.host(1).is_applier_paused = true;
        net.tick(1, 1);
        net.host(1).store.applied(vec![Done::Flushed([(REGION, Index(durable))].into())]);
        assert_eq!(truncated(&mut net, 1), expected, "the flush covers entries up to {durable}");
        assert_eq!(net.host(1).store.metrics().compactions, u64::from(expected > 5));
    }
}

#[test]
fn a_log_with_too_many_bytes_is_cut_at_once() {
    let mut net = Net::new(1, |config| config.log_bytes_max = 10_000);
    // A stub of the compaction fails here, and not below as a log that is never cut.
    let mut short = Net::new(1, |config| config.log_entries_max = 2);
    write(&mut short, 2);
    short.tick(1, 1);
    let cuts = [(); 8].map(|()| {
        net.propose(1, &format!("key+{}", ".".repeat(3000)));
        truncated(&mut net, 1)
    });
    let rule = "entries of 3 kB: a cut keeps half of the entries, and their share of the bytes";
    assert_eq!(cuts, [5, 5, 5, 8, 8, 10, 10, 12], "{rule}");
}

#[test]
fn a_log_that_blocks_the_wal_is_cut_whole() {
    let mut net = Net::new(1, |_| {});
    write(&mut net, 3);
    net.host(1).store.free_log(&[(format::group(REGION), 1)]);
    net.settle();
    assert_eq!(truncated(&mut net, 1), 9, "all that is applied must go");
    write(&mut net, 3);
    net.tick(1, 1);
    assert_eq!(truncated(&mut net, 1), 9, "the log blocks no longer");
}

#[test]
fn a_log_waits_for_a_slow_follower_up_to_twice_its_limit() {
    let is_append = |body: &PeerBody| matches!(body, PeerBody::Raft(it) if matches!(it.body, Body::Append { .. }));
    // The limits; then the entries of 1 kB after which the log still waits, and where the next one cuts it.
    for (entries_max, bytes_max, entries, cut) in [(10, 1 << 20, 20, 22), (1000, 3200, 6, 10)] {
        let mut net =
            Net::new(3, |it| (it.log_entries_max, it.log_bytes_max) = (entries_max, bytes_max));
        net.hold(|message| message.to.store.0 == 3);
        for written in 1..=entries + 1 {
            net.propose(1, &format!("key{written}+{}", ".".repeat(1000)));
            net.tick(1, 1);
            let others =
                std::mem::take(&mut net.held).into_iter().filter(|it| !is_append(&it.body));
            others.for_each(|message| net.deliver(message));
            let found = truncated(&mut net, 1);
            match written <= entries {
                true => {
                    assert!(found <= 6, "store 3 lacks entry 7, but the log begins after {found}")
                }
                false => assert_eq!(found, cut, "a log of twice its limit waits for nobody"),
            }
        }
    }
}

fn is_of_third(message: &PeerMessage) -> bool {
    message.to.store.0 == 3 || message.from.store.0 == 3
}

fn is_chunk(message: &PeerMessage) -> bool {
    matches!(message.body, PeerBody::Chunk(_))
}

fn chunk_of(message: &mut PeerMessage) -> &mut SnapshotChunk {
    let PeerBody::Chunk(chunk) = &mut message.body else { panic!("only chunks are held") };
    chunk
}

/// Returns the numbers of the held chunks, and forgets them.
fn lose_chunks(net: &mut Net) -> Vec<u32> {
    std::mem::take(&mut net.held).iter_mut().map(|it| chunk_of(it).number).collect()
}

/// Store 3 has missed entries that are cut off. The first two chunks of its snapshot are held.
fn lagging() -> Net {
    let mut net =
        Net::new(3, |it| (it.chunk_bytes, it.chunk_window, it.snapshot_ticks) = (100, 2, 20));
    net.propose(1, "deleted+old");
    net.hold(is_of_third);
    net.propose(1, "deleted");
    net.propose(1, &format!("large+{}", "x".repeat(350)));
    (0..8).for_each(|key| net.propose(1, &format!("small{key}+{}", "y".repeat(20))));
    net.propose(1, "lock!+z");
    net.host(1).store.set_time(500);
    net.propose(1, "once+.");
    net.host(1).store.free_log(&[(format::group(REGION), 1)]);
    net.settle();
    net.hold(is_chunk);
    let has_begun = (0..10).any(|_| {
        net.tick(1, 1);
        !net.held.is_empty()
    });
    assert!(has_begun, "a follower behind the first entry must be sent chunks");
    net
}

/// Delivers the held chunks and all that follow, and returns them.
fn deliver_chunks(net: &mut Net) -> Vec<SnapshotChunk> {
    let mut chunks = Vec::new();
    while !net.held.is_empty() {
        assert!(
            net.held.len() <= 2 && chunks.len() < 50,
            "`chunk_window` is 2, and the data 700 bytes"
        );
        let mut message = net.held.remove(0);
        chunks.push(chunk_of(&mut message).clone());
        net.deliver(message);
    }
    chunks
}

#[test]
fn a_snapshot_travels_in_chunks_and_replaces_data_and_log() {
    let mut net = lagging();
    let resets = net.host(3).machine.resets.load(Ordering::Relaxed);
    let chunks = deliver_chunks(&mut net);
    let sizes: Vec<usize> = chunks.iter().map(|chunk| chunk.data.len()).collect();
    assert!(
        sizes.iter().all(|size| *size < 200) && sizes.len() < 10,
        "of about 100 bytes: {sizes:?}"
    );
    assert!(chunks.iter().all(|it| it.message.is_some() == (it.number == 0)), "raft's message");
    let (data, last) = (net.host(1).data(), net.host(1).status(REGION).applied);
    let is_acknowledged = net.host(1).store.matched(REGION).contains(&(NodeId(30), last.index));
    assert!(is_acknowledged, "the promises of the `Installing` must be sent");
    let host = net.host(3);
    assert_eq!(host.data(), data);
    let status = host.status(REGION);
    assert_eq!(
        (status.truncated, status.applied),
        (last, last),
        "the log restarts at the snapshot"
    );
    assert_eq!(host.wal.last_index(format::group(REGION)), None, "the old entries must go");
    assert_eq!(host.store.executed_time(REGION), 500, "the snapshot brings the region's time");
    assert_eq!(host.machine.resets.load(Ordering::Relaxed), resets + 1, "`reset` the machine");
    let done = host.applier.run(vec![Task::Flush]).unwrap();
    let is_known = matches!(&done[..], [Done::Flushed(it)] if it[..] == [(REGION, last.index)]);
    assert!(is_known, "the applier's `regions` must follow the snapshot: {done:?}");
    let view = host.applier.engine().view().unwrap();
    let own_keys = view.keys(Cf::Raft, Range::all(), Direction::Forward).count();
    assert_eq!(own_keys, 2, "only the region and its applied state stay: no mark, and no chunks");
    for restarted in host.after_power_loss(&host.fs) {
        assert_eq!((restarted.data(), restarted.status(REGION).applied), (data.clone(), last));
        let hard_state = restarted.wal.get(format::group(REGION), format::HARD_STATE_KEY);
        assert!(hard_state.is_some(), "`clean` removes term and vote, so they are written again");
    }
    net.propose(1, "once+.");
    net.tick(1, 25);
    assert_eq!(net.host(3).data(), net.host(1).data(), "later entries are applied once");
    assert_eq!(
        net.host(1).store.metrics().snapshots_given_up,
        0,
        "the last acknowledgement ends it"
    );
}

#[test]
fn a_snapshot_survives_a_power_loss_at_any_moment_of_its_installation() {
    let mut net = lagging();
    let (old, new) = (net.host(3).data(), net.host(1).data());
    net.host(3).fs.record();
    deliver_chunks(&mut net);
    let host = net.host(3);
    assert_eq!(host.data(), new, "without a power loss, the snapshot must be installed");
    for point in host.fs.recorded() {
        for mut restarted in host.after_power_loss(&point.fs()) {
            restarted.work();
            let (data, applied) = (restarted.data(), restarted.status(REGION).applied.index.0);
            let is_right = if applied > 7 { data == new } else { data == old || data.is_empty() };
            assert!(is_right, "after `{}`, at index {applied}: {data:?}", point.what);
        }
    }
}

#[test]
fn lost_chunks_are_sent_again_until_the_sender_gives_up() {
    let mut net = lagging();
    let first = net.held[0].clone();
    assert_eq!(lose_chunks(&mut net), [0, 1], "`chunk_window` is 2");
    for _ in 0..3 {
        net.tick(1, 4);
        assert_eq!(lose_chunks(&mut net), [0; 0], "`resend_ticks` is 5");
        net.tick(1, 1);
        assert_eq!(lose_chunks(&mut net), [0, 1], "all unacknowledged chunks are sent again");
    }
    net.tick(1, 3);
    net.deliver(first);
    let third = net.held[0].clone();
    assert_eq!(lose_chunks(&mut net), [2], "an acknowledgement makes room for one chunk");
    net.tick(1, 4);
    assert_eq!(lose_chunks(&mut net), [0; 0], "progress restarts both clocks");
    net.deliver(third);
    net.tick(1, 1);
    net.deliver(net.held[1].clone());
    assert_eq!(lose_chunks(&mut net), [1, 2]);
    net.tick(1, 1);
    assert_eq!(
        lose_chunks(&mut net),
        [1, 2],
        "a repeated acknowledgement resends at the next tick"
    );
    let given_up = |net: &mut Net| net.host(1).store.metrics().snapshots_given_up;
    net.tick(1, 18);
    assert_eq!(given_up(&mut net), 0, "`snapshot_ticks` is 20");
    net.tick(1, 1);
    assert_eq!(given_up(&mut net), 1, "a long silence ends the transfer");
}

#[test]
fn a_first_chunk_that_contradicts_itself_is_dropped() {
    fn snapshot(chunk: &mut SnapshotChunk) -> &mut Snapshot {
        let Body::Snapshot(snapshot) = &mut chunk.message.as_mut().unwrap().body else {
            panic!("chunk 0 must have raft's snapshot message")
        };
        snapshot
    }
    type Forge = fn(&mut SnapshotChunk);
    let forgeries: [(&str, Forge); 5] = [
        ("its sender", |chunk| chunk.message.as_mut().unwrap().from = NodeId(20)),
        ("the snapshot's id", |chunk| chunk.snapshot += 1),
        ("the last entry", |chunk| snapshot(chunk).last.index = Index(99)),
        ("the members", |chunk| snapshot(chunk).membership = raft::Membership::default()),
        ("its checksum", |chunk| chunk.crc ^= 1),
    ];
    for (what, forge) in forgeries {
        let mut net = lagging();
        let mut message = net.held.remove(0);
        forge(chunk_of(&mut message));
        net.host(3).is_applier_paused = true;
        net.deliver(message);
        let is_staged = net.host(3).tasks.iter().any(|task| matches!(task, Task::Stage { .. }));
        assert!(!is_staged, "a chunk that is wrong about {what} was staged");
    }
}

#[test]
fn a_slow_transfer_is_not_given_up_by_its_receiver() {
    let mut net = lagging();
    for _ in 0..3 {
        let message = net.held.remove(0);
        net.deliver(message);
        net.tick(3, 9);
    }
    deliver_chunks(&mut net);
    assert_eq!(net.host(3).data(), net.host(1).data(), "each chunk restarts `silent_ticks`");
}

#[test]
fn a_snapshot_answers_the_commands_that_it_covers() {
    let mut net = Net::new(3, |_| {});
    net.hold(|message| message.to.store.0 == 1 || message.from.store.0 == 1);
    net.propose(1, "lost+.");
    let is_led = (0..100).any(|_| {
        [2, 3].into_iter().for_each(|store| net.tick(store, 1));
        [2, 3].iter().any(|store| net.hosts[store].store.is_leader(REGION))
    });
    assert!(is_led, "two of three elect a leader");
    let leader = if net.host(2).store.is_leader(REGION) { 2 } else { 3 };
    net.propose(leader, "kept+.");
    net.host(leader).store.free_log(&[(format::group(REGION), 1)]);
    net.settle();
    net.hold(|_| false);
    net.tick(leader, 10);
    let host = net.host(1);
    assert_eq!(host.data(), ["kept=."]);
    let is_unknown = matches!(host.answers[..], [Err(RegionError::Undetermined { .. })]);
    assert!(is_unknown, "the snapshot may or may not contain it: {:?}", host.answers);
}

#[test]
fn a_lost_last_chunk_is_sent_again() {
    let mut net = lagging();
    net.holds = |message| matches!(&message.body, PeerBody::Chunk(chunk) if chunk.last);
    net.held.clear();
    net.tick(1, 5);
    let last = lose_chunks(&mut net);
    net.tick(1, 5);
    assert_eq!((last.len(), lose_chunks(&mut net)), (1, last), "all is read, but not acknowledged");
}

#[test]
fn a_log_keeps_its_tail_although_the_followers_need_less() {
    let mut net = Net::new(3, |config| config.log_entries_max = 10);
    write(&mut net, 9);
    net.hold(is_of_third);
    write(&mut net, 1);
    net.tick(1, 1);
    assert_eq!(truncated(&mut net, 1), 11, "store 3 has up to 15, and half of the limit is kept");
}
