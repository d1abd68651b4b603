//! Views: the engine as it was at one moment.

use std::sync::Arc;

use bytes::Bytes;

use super::scan::Scan;
use super::version::Wanted;
use super::{Shared, lookup};
use crate::{Cf, Direction, Entries, Lookup, Pairs, Range, Result, View};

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

    fn scan(&self, cf: Cf, range: Range, direction: Direction) -> Result<Walk<'_>> {
        let shared = &*self.shared;
        let scan =
            Scan::new(&shared.version.load(), &shared.cache, cf, range, direction, self.seq)?;
        Ok(Walk { scan, shared, cf })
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
        let scan = self.scan(cf, range, direction);
        walk(scan, |scan| scan.next(|merger| merger.value().unwrap_or_default()))
    }

    fn keys(&self, cf: Cf, range: Range, direction: Direction) -> Entries<'_> {
        let scan = self.scan(cf, range, direction);
        walk(scan, |scan| scan.next(|_| ()).map(|next| next.map(|(key, ())| key)))
    }
}

/// A scan that reports in the end how many deleted versions it has skipped.
struct Walk<'a> {
    scan: Scan,
    shared: &'a Shared,
    cf: Cf,
}

impl Walk<'_> {
    fn scan(&mut self) -> &mut Scan {
        &mut self.scan
    }
}

impl Drop for Walk<'_> {
    fn drop(&mut self) {
        if self.scan.dead > 0 {
            self.shared.count_skipped(self.cf, self.scan.dead);
        }
    }
}

/// The iterator of a walk, or of the error that there was instead.
fn walk<'a, T: Send + 'a>(
    walk: Result<Walk<'a>>,
    mut next: impl FnMut(&mut Scan) -> Option<Result<T>> + Send + 'a,
) -> Box<dyn Iterator<Item = Result<T>> + Send + 'a> {
    match walk {
        Ok(mut walk) => Box::new(std::iter::from_fn(move || next(walk.scan()))),
        Err(error) => Box::new(std::iter::once(Err(error))),
    }
}
