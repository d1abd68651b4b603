//! The first regions of a store, which may take several batches of its wal.

use bytes::Bytes;
use peerproto::peer::{Region, RegionId, StoreId};
use raftstore_testkit::{Host, region};
use tinykv_raftstore::Config;
use wal::{Durability, MemFs};

/// Returns the regions of a cluster of three that begin at some keys, and before them.
fn split_at(keys: &[&'static str]) -> Vec<Region> {
    let bounds: Vec<Bytes> = [&[""], keys, &[""]].concat().into_iter().map(Bytes::from).collect();
    let between = |(id, [start, end]): (u64, &[Bytes; 2])| Region {
        id: RegionId(id),
        start: start.clone(),
        end: end.clone(),
        ..region(3)
    };
    (1..).zip(bounds.array_windows()).map(between).collect()
}

/// Returns a store that has lost its power after some batches with three first regions.
fn interrupted(batches: usize) -> Host {
    let mut config = Config::new(StoreId(1));
    config.batch_bytes_max = 1;
    let mut host = Host::open(MemFs::new(), config);
    host.store.found(split_at(&["h", "p"])).unwrap();
    let logs = host.store.ready().logs;
    assert_eq!(logs.len(), 3);
    for batch in logs.into_iter().take(batches) {
        host.wal.write(batch, Durability::Synced).unwrap();
    }
    restarted(&host)
}

fn restarted(host: &Host) -> Host {
    host.after_power_loss(&host.fs).remove(0)
}

#[test]
fn a_store_that_has_crashed_among_its_first_regions_creates_the_others() {
    for batches in 0..=3 {
        let mut host = interrupted(batches);
        assert_eq!(host.store.regions().count(), batches);
        host.store.found(split_at(&["h", "p"])).unwrap();
        host.work();
        assert_eq!(restarted(&host).store.regions().count(), 3, "after {batches} batches");
    }
}

#[test]
fn a_store_keeps_its_regions_if_it_is_given_other_first_ones() {
    let mut host = interrupted(3);
    host.store.found(split_at(&["h", "p", "t"])).unwrap();
    assert_eq!(host.store.regions().count(), 3);
}

/// It may have had the missing region, and have voted there.
#[test]
fn a_store_that_has_been_in_use_creates_no_first_region() {
    let (mut host, first) = (interrupted(0), split_at(&["h"]));
    let alone = Region { peers: first[0].peers[..1].to_vec(), ..first[0].clone() };
    host.store.bootstrap(alone.clone()).unwrap();
    host.store.campaign(alone.id);
    host.work();
    let mut host = restarted(&host);
    host.store.found(vec![alone, first[1].clone()]).unwrap();
    assert_eq!(host.store.regions().count(), 1);
}
