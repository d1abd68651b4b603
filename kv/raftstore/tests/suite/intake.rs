//! A follower takes no more from its leader than it has room for.

use peerproto::peer::PeerBody;
use raft::{Body, Message};
use raftstore_testkit::{Net, REGION};
use tinykv_raftstore::Intake;

/// The size of a value.
const BYTES: u64 = 10_000;

fn write(net: &mut Net, count: u64) {
    (0..count).for_each(|key| net.propose(1, &format!("{key}+{}", ".".repeat(BYTES as usize))));
}

/// Limits store 3. `limit` gets what it has received so far.
fn limit(net: &mut Net, limit: impl Fn(&mut Intake, u64)) {
    let (store, mut intake) = (&mut net.host(3).store, Intake::default());
    limit(&mut intake, store.received_bytes());
    store.limit_intake(intake);
}

fn run(net: &mut Net, ticks: u32) {
    (0..ticks).for_each(|_| (1..=3).for_each(|store| net.tick(store, 1)));
}

fn lag(net: &mut Net) -> u64 {
    net.host(1).status(REGION).last.index.0 - net.host(3).status(REGION).last.index.0
}

fn answers_append(message: &Message) -> bool {
    matches!(message.body, Body::AppendAccepted { .. } | Body::AppendRejected { .. })
}

/// Returns stores of which the third needs a snapshot of 20 values.
fn behind() -> Net {
    let mut net = Net::new(3, |config| {
        (config.log_entries_max, config.chunk_bytes, config.snapshot_ticks) = (4, 10_000, 20);
    });
    net.hold(|message| message.to.store.0 == 3);
    write(&mut net, 20);
    net.tick(1, 12);
    net.held.clear();
    net.hold(|_| false);
    net
}

#[test]
fn entries_beyond_the_limit_come_again_once_it_is_raised() {
    let mut net = Net::new(3, |_| {});
    limit(&mut net, |intake, received| intake.entries_until = received + 5 * BYTES / 2);
    write(&mut net, 10);
    run(&mut net, 30);
    assert_eq!(lag(&mut net), 7);
    net.hold(|it| {
        it.from.store.0 == 3 && matches!(&it.body, PeerBody::Raft(it) if answers_append(it))
    });
    run(&mut net, 10);
    assert_eq!(net.held.len(), 0, "an answer makes the leader send the rest again");
    net.hold(|_| false);
    assert!(net.host(3).store.refuses_entries() && net.host(1).store.is_leader(REGION));
    limit(&mut net, |_, _| {});
    run(&mut net, 10);
    assert_eq!(lag(&mut net), 0);
}

#[test]
fn a_snapshot_is_taken_only_if_its_installation_fits_too() {
    // Room for growth and for staging, and the data of the store with the chunks, all in values.
    let cases = [((50, 50, 0), 1), ((30, 50, 0), 0), ((0, 30, 45), 1), ((0, 15, 45), 0)];
    for ((room, staging, data), installed) in cases {
        let mut net = behind();
        limit(&mut net, |intake, received| {
            intake.growth_until = received + room * BYTES;
            (intake.staging_until, intake.data_bytes) = (received + staging * BYTES, data * BYTES);
        });
        run(&mut net, 15);
        assert_eq!(net.host(3).store.metrics().snapshots_installed, installed, "{room} {data}");
    }
}

/// Its view would keep the leader's engine from freeing what is deleted.
#[test]
fn a_snapshot_that_was_given_up_is_not_offered_again() {
    let mut net = behind();
    net.hold(|message| matches!(message.body, PeerBody::Chunk(_)));
    run(&mut net, 10);
    net.propose(1, "later+1");
    run(&mut net, 30);
    assert!(net.host(1).store.metrics().snapshots_given_up > 0);
    net.held.clear();
    net.hold(|_| false);
    run(&mut net, 30);
    let last = net.host(1).status(REGION).last;
    assert_eq!(net.host(3).status(REGION).truncated, last);
}

#[test]
fn a_follower_without_room_for_growth_takes_entries_only_if_they_need_it() {
    let mut net = Net::new(3, |_| {});
    limit(&mut net, |intake, _| intake.growth_until = 0);
    write(&mut net, 3);
    run(&mut net, 30);
    assert_eq!((lag(&mut net), net.host(3).store.is_starved(REGION)), (3, true));
    limit(&mut net, |_, _| {});
    run(&mut net, 10);
    assert_eq!((lag(&mut net), net.host(3).store.is_starved(REGION)), (0, false));

    limit(&mut net, |intake, _| intake.growth_until = 0);
    net.hold(|message| message.to.store.0 == 2);
    write(&mut net, 3);
    run(&mut net, 9);
    let status = net.host(1).status(REGION);
    assert_eq!(status.applied, status.last);
}

#[test]
fn a_starved_follower_catches_up_by_a_snapshot_that_fits() {
    let mut net = Net::new(3, |_| {});
    limit(&mut net, |intake, _| intake.growth_until = 0);
    write(&mut net, 3);
    run(&mut net, 290);
    assert_eq!(lag(&mut net), 3);
    run(&mut net, 30);
    assert_eq!((lag(&mut net), net.host(3).store.is_starved(REGION)), (0, false));
}

#[test]
fn a_snapshot_larger_than_the_room_is_taken_if_the_engine_compresses_it() {
    let mut net = behind();
    for _ in 0..60 {
        // Each measurement finds the same room, and little data.
        limit(&mut net, |intake, received| {
            (intake.growth_until, intake.data_bytes) = (received + 12 * BYTES, BYTES);
        });
        run(&mut net, 1);
    }
    assert_eq!(net.host(3).store.metrics().snapshots_installed, 1);
}
