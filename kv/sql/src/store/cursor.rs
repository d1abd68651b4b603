//! Reads a range page by page, merged with the transaction's own writes: [`Cursor`].

use std::collections::BTreeMap;
use std::mem::replace;

use bytes::Bytes;
use client::Page;
use tokio::task::JoinHandle;

use super::buffer::ENTRY_BYTES;
use super::txn::{BATCH_KEYS, Txn};
use crate::codec::range::KeyRange;
use crate::error::Result;

/// Maximum number of pairs of a page.
const PAGE_MAX: usize = 1024;

/// Position in a range. Pages grow; from the largest size on, the next one is read ahead.
pub(crate) struct Cursor {
    /// The rest of the range.
    start: Bytes,
    end: Bytes,
    is_reverse: bool,
    page_size: usize,
    ahead: Option<JoinHandle<client::Result<Page>>>,
}

impl Cursor {
    /// `expected` is the number of pairs that the caller probably needs.
    pub(crate) fn new(range: KeyRange, is_reverse: bool, expected: Option<usize>) -> Cursor {
        let page_size = expected.unwrap_or(BATCH_KEYS).clamp(1, PAGE_MAX / 2);
        Cursor {
            start: range.start.into(),
            end: range.end.into(),
            is_reverse,
            page_size,
            ahead: None,
        }
    }

    /// Returns the part of the range that was not read yet.
    pub(crate) fn rest(&self) -> KeyRange {
        KeyRange { start: self.start.to_vec(), end: self.end.to_vec() }
    }

    /// Returns the next pairs, which may be none; `None` at the end.
    pub(crate) fn next_page(&mut self, txn: &mut Txn) -> Result<Option<Vec<(Bytes, Bytes)>>> {
        if self.start >= self.end {
            return Ok(None);
        }
        let Page { pairs, next } = self.fetch(txn)?;
        let next = next.map(|it| it.clamp(self.start.clone(), self.end.clone()));
        let covered = if self.is_reverse {
            let border = next.unwrap_or_else(|| self.start.clone());
            border.clone()..replace(&mut self.end, border)
        } else {
            let border = next.unwrap_or_else(|| self.end.clone());
            replace(&mut self.start, border.clone())..border
        };
        if self.page_size == PAGE_MAX && self.start < self.end && !txn.is_serializable() {
            self.ahead = Some(txn.store.runtime.spawn(self.request(txn)));
        }
        self.page_size = PAGE_MAX.min(self.page_size * 4);
        let mut own = txn.buffer.entries.range(covered).peekable();
        if own.peek().is_none() {
            return Ok(Some(pairs));
        }
        let mut merged: BTreeMap<_, _> =
            pairs.into_iter().map(|(key, value)| (key, Some(value))).collect();
        merged.extend(own.map(|(key, entry)| (key.clone(), entry.value.clone())));
        let pairs = merged.into_iter().filter_map(|(key, value)| Some((key, value?)));
        Ok(Some(if self.is_reverse { pairs.rev().collect() } else { pairs.collect() }))
    }

    fn fetch(&mut self, txn: &mut Txn) -> Result<Page> {
        if txn.is_serializable() {
            // The client records the range for the commit. The planner does not reverse such scans.
            let pairs = txn.wait(txn.inner().scan(
                self.start.clone(),
                Some(self.end.clone()),
                self.page_size,
            ))?;
            txn.record(
                ENTRY_BYTES
                    + pairs
                        .iter()
                        .map(|(key, value)| ENTRY_BYTES + key.len() + value.len())
                        .sum::<usize>(),
            )?;
            let next =
                pairs.get(self.page_size - 1).map(|(last, _)| [last, &[0][..]].concat().into());
            return Ok(Page { pairs, next });
        }
        txn.wait(async {
            if let Some(ahead) = self.ahead.take()
                && let Ok(page) = ahead.await
            {
                return page;
            }
            self.request(txn).await
        })
    }

    fn request(&self, txn: &Txn) -> impl Future<Output = client::Result<Page>> + use<> {
        let (snapshot, start, end) =
            (txn.store.txns.snapshot(txn.read_ts), self.start.clone(), self.end.clone());
        let (limit, is_reverse) = (self.page_size as u32, self.is_reverse);
        async move { snapshot.page(start, Some(end), limit, is_reverse).await }
    }
}
