//! Reads that need something of each of several regions, and have a reader in each: [`Gathers`].

use std::collections::BTreeMap;

use engine::Cf;
use proto::peer::StoreId;
use proto::store::{ReadIndex, StoreMessage};

use super::places::Places;
use crate::cluster::job::{Job, Slot};
use crate::raw::scan::Scan;
use crate::read_task::TimedView;

/// The reads that wait for their readers, by number.
#[derive(Debug)]
pub(super) struct Gathers<R> {
    views: BTreeMap<u64, (Gather<R>, Places<TimedView>)>,
    /// Requests of other stores for read indexes.
    indexes: BTreeMap<u64, (Asker, Places<Option<ReadIndex>>)>,
}

/// A store, and its number for a request.
type Asker = (StoreId, u64);

/// A job that waits for views.
#[derive(Debug)]
pub(super) struct Gather<R> {
    /// The job, unchanged, so that it can be routed again.
    pub(super) job: Job<R>,
    pub(super) read: Gathered,
}

/// The use of the views.
#[derive(Debug)]
pub(super) enum Gathered {
    /// Parts of a range, one for each view, and the range that remains after them.
    Scan { parts: Vec<Scan>, rest: Option<Scan> },
    /// The number of keys in a column family.
    Count(Cf),
}

impl<R> Default for Gathers<R> {
    fn default() -> Gathers<R> {
        Gathers { views: BTreeMap::new(), indexes: BTreeMap::new() }
    }
}

impl<R> Gathers<R> {
    /// Adds a job that needs a number of views.
    pub(super) fn await_views(&mut self, number: u64, gather: Gather<R>, count: usize) {
        self.views.insert(number, (gather, Places::new(count)));
    }

    /// Records a view. Takes the job out once it has all.
    pub(super) fn set_view(
        &mut self,
        slot: Slot,
        view: TimedView,
    ) -> Option<(Gather<R>, Vec<TimedView>)> {
        let views = self.views.get_mut(&slot.whole)?.1.set(slot.place, view)?;
        Some((self.views.remove(&slot.whole)?.0, views))
    }

    /// Takes a job out, unless another of its readers has done so. The others then come to nothing.
    pub(super) fn take(&mut self, slot: Slot) -> Option<Job<R>> {
        self.views.remove(&slot.whole).map(|(gather, _)| gather.job)
    }

    pub(super) fn job(&self, slot: Slot) -> Option<&Job<R>> {
        self.views.get(&slot.whole).map(|(gather, _)| &gather.job)
    }

    /// Adds another store's request for a number of read indexes.
    pub(super) fn await_indexes(&mut self, number: u64, asker: Asker, count: usize) {
        self.indexes.insert(number, (asker, Places::new(count)));
    }

    /// Records a read index; `None` if it was refused. Returns the answer once all are known.
    pub(super) fn set_index(
        &mut self,
        slot: Slot,
        index: Option<ReadIndex>,
    ) -> Option<(StoreId, StoreMessage)> {
        let indexes = self.indexes.get_mut(&slot.whole)?.1.set(slot.place, index)?;
        let ((store, id), _) = self.indexes.remove(&slot.whole)?;
        Some((store, StoreMessage::ReadIndexes { id, indexes }))
    }
}
