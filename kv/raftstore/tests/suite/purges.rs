//! Truncations for which a purge of the wal asks.

use raftstore_testkit::{Net, REGION};
use tinykv_raftstore::format;

#[test]
fn a_follower_that_is_away_for_a_moment_needs_no_snapshot() {
    let mut net = Net::new(3, |_| {});
    let write = |net: &mut Net| net.propose(1, &format!("a+{}", ".".repeat(3000)));
    while net.host(1).wal.metrics().segments < 4 {
        write(&mut net);
    }
    net.hold(|message| message.to.store.0 == 3);
    (0..3).for_each(|_| write(&mut net));
    let (host, group) = (net.host(1), format::group(REGION));
    let before = host.status(REGION);
    host.store.free_old_log(&[(group, 1)]);
    net.tick(1, 1);
    let kept = before.last.index.0 - net.host(1).status(REGION).truncated.index.0;
    assert!((4..before.last.index.0 * 2 / 3).contains(&kept), "{kept} of {before:?}");
    net.held.clear();
    net.hold(|_| false);
    net.tick(1, 10);
    assert_eq!(net.host(3).status(REGION).last, before.last);
    assert_eq!(net.host(3).store.metrics().snapshots_installed, 0);
}
