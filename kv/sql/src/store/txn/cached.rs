//! Reads of a [`Txn`] from the server's [cache](crate::store::cache).

use std::mem::take;

use bytes::Bytes;
use client::Page;
use proto::txn::ReadPoint;

use super::Txn;
use crate::error::Result;
use crate::store::cache::{CachedRead, Extent, Lookup, Moment};

impl Txn {
    /// Returns the values of keys if the cache has them all.
    pub(super) fn cached_values(&mut self, keys: &[Bytes]) -> Result<Option<Vec<Option<Bytes>>>> {
        self.read_cached(&keys, &mut true)
    }

    /// Returns the next page of a range if the cache has it. A caller that tries many ranges waits for one refresh at most, since
    /// it could read them all from the stores in that time.
    pub(in crate::store) fn cached_page(
        &mut self,
        extent: Extent<'_>,
        may_wait: &mut bool,
    ) -> Result<Option<Page>> {
        self.read_cached(&extent, may_wait)
    }

    fn read_cached<R: CachedRead>(
        &mut self,
        read: &R,
        may_wait: &mut bool,
    ) -> Result<Option<R::Output>> {
        // A serializable transaction repeats its reads.
        if self.is_serializable() || !self.store.cache.is_enabled() {
            return Ok(None);
        }
        let mut moment = match self.snapshot()? {
            ReadPoint::LATEST => *self.first_read.get_or_insert_with(|| self.store.cache.now()),
            ts => Moment::At(ts),
        };
        if self.wanted.is_some() && !self.store.cache.may_serve_writer(read, moment) {
            return Ok(None);
        }
        let mut found = self.store.cache.read(read, moment);
        if let Lookup::Unconfirmed = found {
            moment = Moment::At(self.wait(self.store.txns.timestamp())?);
            self.first_read = Some(moment);
            found = self.store.cache.read(read, moment);
        }
        if let Lookup::Stale(mirror) = &found
            && take(may_wait)
        {
            self.requests += 1;
            self.wait(self.store.cache.refresh(mirror, moment))?;
            found = self.store.cache.read(read, moment);
        }
        match found {
            Lookup::Hit(output) => return Ok(Some(output)),
            Lookup::Load(load) => self.store.spawn(load.run()),
            Lookup::Unconfirmed | Lookup::Stale(_) | Lookup::Miss => {}
        }
        Ok(None)
    }
}
