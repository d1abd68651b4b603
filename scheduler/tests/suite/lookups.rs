//! Lookups of regions.

use bytes::Bytes;
use proto::peer::{Epoch, Peer, Region, RegionId};
use proto::scheduler::{RegionReport, Request};
use tinykv_scheduler::Options;

use crate::shell::Shell;

/// No timestamp is given out while an answer is encoded.
#[test]
fn regions_with_long_bounds_come_in_several_pages() {
    let mut shell = Shell::new(Options::default(), 1);
    let leader = Peer::voter(7, shell.register(1, &[]).store.0);
    let bound = |id: u8| Bytes::from(vec![id; if id.is_multiple_of(200) { 0 } else { 50_000 }]);
    for at in 0..200 {
        let (id, start, end) = (RegionId(100 + u64::from(at)), bound(at), bound(at + 1));
        let region = Region { id, start, end, epoch: Epoch::FIRST, peers: vec![leader] };
        shell.report(RegionReport { region, leader, ..RegionReport::default() });
    }
    let page = shell.regions(Request::Regions { start: Bytes::new(), limit: 1000 }).regions;
    assert!((1..100).contains(&page.len()), "{}", page.len());
    assert_eq!(shell.all_regions().len(), 200);
}
