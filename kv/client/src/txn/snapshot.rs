//! Reads at one timestamp.

use std::fmt;

use bytes::Bytes;
use proto::txn::{Read, ReadPoint, Response, Timestamp};

use super::locks::Patience;
use super::requests::{Transactions, unexpected};
use crate::error::Result;

/// Maximum number of pairs of one request.
const PAGE: u32 = 1024;

/// The keys as they were at a timestamp.
#[derive(Clone)]
pub struct Snapshot {
    txns: Transactions,
    ts: Timestamp,
    /// A transaction whose locks are ignored.
    ignored: Option<Timestamp>,
}

/// A part of a range.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Page {
    /// Keys and values, in the requested order.
    pub pairs: Vec<(Bytes, Bytes)>,
    /// Start of the rest of the range, or its end if the order is descending; `None` if nothing is left.
    pub next: Option<Bytes>,
}

impl Transactions {
    /// See [`Client::snapshot`](crate::Client::snapshot).
    #[must_use]
    pub fn snapshot(&self, ts: Timestamp) -> Snapshot {
        Snapshot { txns: self.clone(), ts, ignored: None }
    }
}

/// The keys of a scan: the first or the last ones from `start` to before `end`, at most `limit` of them.
#[derive(Clone, Debug)]
pub(super) struct Extent {
    pub(super) start: Bytes,
    pub(super) end: Option<Bytes>,
    pub(super) limit: usize,
    pub(super) is_reverse: bool,
}

impl Snapshot {
    /// Returns its timestamp.
    #[must_use]
    pub fn ts(&self) -> Timestamp {
        self.ts
    }

    /// Returns the snapshot without the locks of a transaction.
    pub(super) fn ignoring(self, start_ts: Timestamp) -> Snapshot {
        Snapshot { ignored: Some(start_ts), ..self }
    }

    pub(super) fn txns(&self) -> &Transactions {
        &self.txns
    }

    /// Reads a key; `None` if it is absent.
    ///
    /// # Errors
    /// See [`Error`](crate::Error).
    pub async fn get(&self, key: impl Into<Bytes>) -> Result<Option<Bytes>> {
        let key = key.into();
        match self.read(|point| Read::Get { key: key.clone(), point }).await? {
            Response::Value(value) => Ok(value),
            _ => Err(unexpected()),
        }
    }

    /// Reads many keys. Returns one entry per key, in order.
    ///
    /// # Errors
    /// See [`Error`](crate::Error).
    pub async fn batch_get(
        &self,
        keys: impl IntoIterator<Item = impl Into<Bytes>>,
    ) -> Result<Vec<Option<Bytes>>> {
        let keys: Vec<Bytes> = keys.into_iter().map(Into::into).collect();
        match self.read(|point| Read::BatchGet { keys: keys.clone(), point }).await? {
            Response::Values(values) if values.len() == keys.len() => Ok(values),
            _ => Err(unexpected()),
        }
    }

    /// Reads the keys from `start` to before `end`, ascending, at most `limit` of them.
    ///
    /// # Errors
    /// See [`Error`](crate::Error).
    pub async fn scan(
        &self,
        start: impl Into<Bytes>,
        end: Option<Bytes>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>> {
        self.scan_extent(Extent { start: start.into(), end, limit, is_reverse: false }).await
    }

    pub(super) async fn scan_extent(&self, extent: Extent) -> Result<Vec<(Bytes, Bytes)>> {
        let (Extent { mut start, mut end, limit, is_reverse }, mut all) = (extent, Vec::new());
        while all.len() < limit {
            let limit = u32::try_from(limit - all.len()).unwrap_or(u32::MAX).min(PAGE);
            let page = self.page(start.clone(), end.clone(), limit, is_reverse).await?;
            all.extend(page.pairs);
            match page.next {
                Some(next) if is_reverse => end = Some(next),
                Some(next) => start = next,
                None => break,
            }
        }
        Ok(all)
    }

    /// Reads as many of the keys from `start` to before `end` as one response holds, at most `limit`: the first ones,
    /// or with `reverse` the last ones in descending order.
    ///
    /// # Errors
    /// See [`Error`](crate::Error).
    pub async fn page(
        &self,
        start: Bytes,
        end: Option<Bytes>,
        limit: u32,
        reverse: bool,
    ) -> Result<Page> {
        self.page_with((start, end), limit, reverse, None).await
    }

    /// The same through a [program](proto::txn::pushdown), which a store may ignore.
    ///
    /// # Errors
    /// See [`Error`](crate::Error).
    pub async fn page_with(
        &self,
        (start, end): (Bytes, Option<Bytes>),
        limit: u32,
        reverse: bool,
        program: Option<&Bytes>,
    ) -> Result<Page> {
        let read = |point| {
            let (start, end) = (start.clone(), end.clone());
            Read::Scan { start, end, limit, reverse, keys_only: false, point }
        };
        let from = if reverse { end.as_ref() } else { Some(&start) };
        match self.read_with(read, program).await? {
            Response::Pairs { pairs, next } if next.is_none() || next.as_ref() != from => {
                Ok(Page { pairs, next })
            }
            _ => Err(unexpected()),
        }
    }

    pub(super) async fn read(&self, read: impl Fn(ReadPoint) -> Read) -> Result<Response> {
        self.read_with(read, None).await
    }

    /// Sends a read, retrying until no lock blocks it.
    async fn read_with(
        &self,
        read: impl Fn(ReadPoint) -> Read,
        program: Option<&Bytes>,
    ) -> Result<Response> {
        let mut point = ReadPoint { ts: self.ts, ..ReadPoint::default() };
        point.ignored.extend(self.ignored);
        // Two commits that validate their reads must not wait for each other.
        let mut patience = self.ignored.map_or_else(Patience::of_reader, |_| Patience::new(None));
        loop {
            match self.txns.read_with(read(point.clone()), program).await? {
                Response::Failed(mut errors) => {
                    let met = errors.len();
                    self.txns.finishing.explain(&mut errors, &mut point);
                    if errors.len() == met {
                        Box::pin(self.txns.resolve_for(&mut point, errors, &mut patience)).await?;
                    }
                }
                response => return Ok(response),
            }
        }
    }
}

impl fmt::Debug for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Snapshot").field(&self.ts).finish()
    }
}
