//! Numbers of regions by their state, without a look at all of them: every new client asks for the status.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use proto::peer::StoreId;
use proto::scheduler::RegionReport;

/// The properties of a region that the cluster's status counts.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Shape {
    /// The stores of its peers, ascending.
    pub(crate) stores: Vec<StoreId>,
    pub(crate) voters: usize,
    pub(crate) has_down: bool,
    pub(crate) has_pending: bool,
}

impl Shape {
    fn of(report: &RegionReport) -> Shape {
        let peers = &report.region.peers;
        let mut stores: Vec<StoreId> = peers.iter().map(|peer| peer.store).collect();
        stores.sort_unstable();
        Shape {
            stores,
            voters: peers.iter().filter(|peer| !peer.learner).count(),
            has_down: !report.down.is_empty(),
            has_pending: !report.pending.is_empty(),
        }
    }
}

/// The number of regions of each shape.
#[derive(Debug, Default)]
pub(crate) struct Census(BTreeMap<Shape, u64>);

impl Census {
    pub(super) fn add(&mut self, report: &RegionReport) {
        *self.0.entry(Shape::of(report)).or_default() += 1;
    }

    /// Undoes [`Census::add`].
    pub(super) fn subtract(&mut self, report: &RegionReport) {
        if let Entry::Occupied(mut count) = self.0.entry(Shape::of(report)) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }

    /// Returns the number of regions whose shape passes a test.
    pub(crate) fn count(&self, test: impl Fn(&Shape) -> bool) -> u64 {
        self.0.iter().filter(|(shape, _)| test(shape)).map(|(_, count)| count).sum()
    }
}
