//! Views: the engine as it was at one moment.

use std::sync::Arc;

use bytes::Bytes;

use super::scan::Scan;
use super::version::Wanted;
use super::{Shared, lookup};
use crate::{Cf, Direction, Entries, Lookup, Pairs, Range, Result, View, Visitor, Walk};

/// A view of an [`Lsm`](super::Lsm): until it is dropped, versions that it sees stay.
#[derive(Debug)]
pub(super) struct LsmView {
    shared: Arc<Shared>,
    place: usize,
    /// The newest batch that the view sees.
    seq: u64,
}

impl Drop for LsmView {
    fn drop(&mut self) {
        self.shared.registry.release(self.place);
    }
}

impl LsmView {
    /// Opens a view of all that is published.
    pub(super) fn new(shared: &Arc<Shared>) -> LsmView {
        let (place, seq) = shared.registry.register(&shared.visible);
        LsmView { shared: Arc::clone(shared), place, seq }
    }

    fn read(&self, cf: Cf, key: &[u8], may_wait: bool) -> Result<Option<Bytes>> {
        let version = self.shared.version.load();
        version.get(Wanted { cf, key, seq: self.seq }, self.shared.access(may_wait))
    }

    fn scan(&self, walk: Walk) -> Result<Scan<'_>> {
        Scan::new(&self.shared, walk, self.seq)
    }
}

impl View for LsmView {
    fn get(&self, cf: Cf, key: &[u8]) -> Result<Option<Bytes>> {
        self.read(cf, key, true)
    }

    fn get_nowait(&self, cf: Cf, key: &[u8]) -> Result<Lookup> {
        lookup(self.read(cf, key, false))
    }

    fn iter(&self, cf: Cf, range: Range, direction: Direction) -> Pairs<'_> {
        walk(self.scan(Walk::new(cf, range, direction)), Scan::next_pair)
    }

    fn iter_nowait(&self, cf: Cf, range: Range, direction: Direction) -> Pairs<'_> {
        walk(
            self.scan(Walk { may_block: false, ..Walk::new(cf, range, direction) }),
            Scan::next_pair,
        )
    }

    fn keys(&self, cf: Cf, range: Range, direction: Direction) -> Entries<'_> {
        let scan = self.scan(Walk::new(cf, range, direction));
        walk(scan, |scan| scan.next(|_| ()).map(|next| next.map(|(key, ())| key)))
    }

    fn starts_reads(&self) -> bool {
        true
    }

    fn walk(&self, walk: Walk, visitor: &mut Visitor<'_>) -> Result<bool> {
        let may_block = walk.may_block;
        let walked = self.scan(walk).and_then(|scan| scan.walk(visitor));
        if may_block { walked.map(|()| true) } else { Ok(walked.is_ok()) }
    }
}

/// The iterator of a walk, or of the error that there was instead.
fn walk<'a, T: Send + 'a>(
    scan: Result<Scan<'a>>,
    mut next: impl FnMut(&mut Scan<'a>) -> Option<Result<T>> + Send + 'a,
) -> Box<dyn Iterator<Item = Result<T>> + Send + 'a> {
    match scan {
        Ok(mut scan) => Box::new(std::iter::from_fn(move || next(&mut scan))),
        Err(error) => Box::new(std::iter::once(Err(error))),
    }
}
