//! Reads ranges page by page, merged with the transaction's own writes: [`Cursor`].
//!
//! Ranges are cut at the bounds of regions into lanes. Once a scan has shown that it goes on, the first lanes are read in
//! parallel, each a little ahead of the consumer. Their requests belong to the cursor, so dropping it cancels them.
//! Those that it does not wait for go on in the background. If nobody polled one, it could keep its turn for a timestamp, which
//! all sessions share.
//! One request with a program also takes the following lanes of its region along, since lookups are mostly short.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::mem::replace;
use std::ops::Range;
use std::task::{Context, Poll};

use bytes::Bytes;
use client::{Page, Timestamp};
use expr::program::{Program, narrowed};

use super::Store;
use super::ahead::Ahead;
use super::buffer::ENTRY_BYTES;
use super::cache::Extent;
use super::txn::{BATCH_KEYS, Txn};
use crate::codec::key;
use crate::codec::range::KeyRange;
use crate::error::Result;

/// Maximum number of pairs of a page.
const PAGE_MAX: usize = 1024;

/// Maximum number of lanes that are read at the same time.
const LANES_MAX: usize = 16;

/// Limits of the further ranges of one request: their number, and the bytes of their keys.
const BUNDLED_MAX: usize = 255;
const BUNDLED_BYTES_MAX: usize = 64 << 10;

/// Maximum number of the transaction's own writes at which requests are cut.
const LEFT_OUT_MAX: usize = 32;

/// The same limit before the first page of a single range. If the range is short, one merged page is cheaper.
const LEFT_OUT_EARLY_MAX: usize = 3;

/// Bytes of unread pages from which a lane waits for the consumer.
const AHEAD_BYTES: usize = 64 << 10;

type Pairs = Vec<(Bytes, Bytes)>;

/// Position in some ranges.
pub(crate) struct Cursor {
    lanes: VecDeque<Lane>,
    is_reverse: bool,
    page_size: usize,
    /// Number of pages until it reads ahead.
    patience: u8,
    program: Option<Bytes>,
    /// Whether a request may cover several lanes.
    bundles: bool,
    leaves_out_writes: bool,
    /// Whether it has returned a page.
    has_read: bool,
    /// Number of requests so far.
    requests: u64,
}

/// The bounds and the program of a cursor's only range. Of two cursors of a scan, those with one start read the same pages.
pub(crate) type Start = (Bytes, Bytes, Option<Bytes>);

/// A range that is read by one request after the other.
#[derive(Default)]
struct Lane {
    /// The part that has not arrived.
    rest: Range<Bytes>,
    request: Option<Ahead<Page>>,
    /// The ranges of the following lanes that the request covers as well.
    bundled: Vec<Range<Bytes>>,
    has_begun: bool,
    /// Unread pages, each with the keys that it covers.
    pages: VecDeque<(Range<Bytes>, Pairs)>,
    bytes: usize,
}

impl Cursor {
    /// `expected` is the number of pairs that the caller probably needs.
    pub(crate) fn new(range: KeyRange, is_reverse: bool, expected: Option<usize>) -> Cursor {
        Cursor::over(vec![range], is_reverse, expected)
    }

    /// The same for ranges in the order in which they are read.
    pub(crate) fn over(ranges: Vec<KeyRange>, is_reverse: bool, expected: Option<usize>) -> Cursor {
        Cursor {
            patience: if expected.is_some() { 2 } else { (ranges.len() == 1).into() },
            lanes: ranges.into_iter().map(|it| Lane::new(it.start.into()..it.end.into())).collect(),
            is_reverse,
            page_size: expected.unwrap_or(BATCH_KEYS).clamp(1, PAGE_MAX),
            program: None,
            bundles: false,
            leaves_out_writes: false,
            has_read: false,
            requests: 0,
        }
    }

    /// Creates a cursor for an ascending pass over many pairs. Even a program that keeps everything makes the stores take their faster way.
    pub(crate) fn bulk(range: KeyRange, expected: Option<usize>) -> Cursor {
        let (mut cursor, mut program) = (Cursor::new(range, false, expected), Program::default());
        program.has_keys = true;
        cursor.push_down(program.encode());
        cursor
    }

    pub(crate) fn has_several_ranges(&self) -> bool {
        self.lanes.len() > 1
    }

    /// Cuts the keys that the transaction has written out of all further requests, so that no page of a store has
    /// to be merged with them. Returns `false` if they are too many, or if it has read ahead.
    pub(crate) fn leave_out_writes(&mut self, txn: &mut Txn) -> Result<bool> {
        let has_read_ahead = |it: &Lane| it.request.is_some() || !it.pages.is_empty();
        if self.leaves_out_writes || self.lanes.iter().any(has_read_ahead) {
            return Ok(self.leaves_out_writes);
        }
        let may_be_short = !self.has_several_ranges() && !self.has_read;
        let limit = if may_be_short { LEFT_OUT_EARLY_MAX } else { LEFT_OUT_MAX };
        let (mut lanes, mut count) = (VecDeque::new(), 0);
        for lane in &self.lanes {
            let (mut unread, Range { mut start, end }) = (lane.rest.clone(), lane.rest.clone());
            let own = txn.buffer.page(&mut unread, false, limit)?;
            count += own.len();
            if count > limit || !unread.is_empty() {
                return Ok(false);
            }
            let mut parts = Vec::new();
            for key in own.into_keys() {
                let after: Bytes = [&key, &[0][..]].concat().into();
                let mut written = Lane::new(key.clone()..after.clone());
                written.add(Page { pairs: Vec::new(), next: None }, self.is_reverse);
                parts.extend([Lane::new(replace(&mut start, after)..key), written]);
            }
            parts.push(Lane::new(start..end));
            if self.is_reverse {
                parts.reverse();
            }
            lanes.extend(parts);
        }
        (self.lanes, self.leaves_out_writes, self.patience) = (lanes, true, 0);
        Ok(true)
    }

    /// Sends a program with all further requests. If their pages are merged with the transaction's
    /// [own writes](Txn::has_written), it must return keys, and treat each row by itself.
    pub(crate) fn push_down(&mut self, program: Bytes) {
        self.program = Some(program);
    }

    /// Lets one request read several ranges, if the cursor ascends and has a program. Pages that are merged with the
    /// transaction's own writes must not allow that.
    pub(crate) fn share_requests(&mut self, is_allowed: bool) {
        self.bundles = is_allowed && self.program.is_some() && !self.is_reverse;
    }

    /// Returns the part of an ascending range that was not read yet.
    pub(crate) fn rest(&self) -> KeyRange {
        let start =
            self.lanes.front().map(|it| &it.pages.front().map_or(&it.rest, |page| &page.0).start);
        let bound = |key: Option<&Bytes>| key.map_or_else(Vec::new, |it| it.to_vec());
        KeyRange { start: bound(start), end: bound(self.lanes.back().map(|it| &it.rest.end)) }
    }

    /// Returns the next pairs, which may be none; `None` at the end.
    pub(crate) fn next_page(&mut self, txn: &mut Txn) -> Result<Option<Pairs>> {
        if !self.has_more() {
            return Ok(None);
        }
        if let Some(local) =
            txn.options.local.as_ref().filter(|_| key::is_temporary(&self.lanes[0].rest.end))
        {
            let lane = &mut self.lanes[0];
            if lane.pages.is_empty() {
                lane.add(
                    local.page(lane.rest.clone(), self.is_reverse, self.page_size),
                    self.is_reverse,
                );
            }
        } else if txn.is_serializable() {
            self.fetch_recorded(txn)?;
        } else if !self.take_cached(txn, &mut true)? {
            let ts = txn.snapshot()?;
            let fetched = txn.wait(poll_fn(|context| self.poll(&txn.store, ts, context)));
            txn.requests += std::mem::take(&mut self.requests);
            let first = &mut self.lanes[0].request;
            *first = first.take().map(|it| it.detached(&txn.store));
            fetched?;
        }
        (self.page_size, self.patience) =
            (PAGE_MAX.min(self.page_size * 4), self.patience.saturating_sub(1));
        self.has_read = true;
        // Small pages that are there already are joined, so that an index's rows are fetched together.
        let mut pairs = self.take_page(txn)?;
        while pairs.len() < BATCH_KEYS && self.has_page() {
            txn.options.interrupt.check()?;
            pairs.extend(self.take_page(txn)?);
        }
        Ok(Some(pairs))
    }

    /// Returns the start of a new cursor, if it has one range with keys.
    pub(crate) fn start(&self) -> Option<Start> {
        let Range { start, end } = &self.lanes.front().filter(|_| !self.has_several_ranges())?.rest;
        (start < end).then(|| (start.clone(), end.clone(), self.program.clone()))
    }

    /// Reads the first page of some new cursors with one range each, all at the same time. No request is left in flight.
    pub(crate) fn read_first_pages(cursors: &mut [&mut Cursor], txn: &mut Txn) -> Result<()> {
        let (ts, mut may_wait) = (txn.snapshot()?, true);
        for cursor in cursors.iter_mut() {
            cursor.take_cached(txn, &mut may_wait)?;
        }
        let fetched = txn.wait(poll_fn(|context| {
            let mut is_pending = false;
            for cursor in cursors.iter_mut() {
                is_pending |= cursor.poll(&txn.store, ts, context)?.is_pending();
            }
            if is_pending { Poll::Pending } else { Poll::Ready(Ok(())) }
        }));
        txn.requests += cursors.iter_mut().map(|it| std::mem::take(&mut it.requests)).sum::<u64>();
        fetched
    }

    /// Returns a copy of a cursor that has no request in flight.
    pub(crate) fn copy(&self) -> Cursor {
        let lane = |it: &Lane| {
            assert!(it.request.is_none(), "a request cannot be copied");
            let (rest, pages) = (it.rest.clone(), it.pages.clone());
            Lane { rest, request: None, bundled: Vec::new(), pages, ..*it }
        };
        Cursor {
            lanes: self.lanes.iter().map(lane).collect(),
            program: self.program.clone(),
            ..*self
        }
    }

    /// Returns the pairs that have arrived and were not taken yet, without the transaction's own writes.
    pub(crate) fn arrived(&self) -> impl Iterator<Item = &(Bytes, Bytes)> {
        self.lanes.iter().flat_map(|it| &it.pages).flat_map(|it| &it.1)
    }

    /// Returns the approximate memory of its pages and its program.
    pub(crate) fn bytes(&self) -> usize {
        let lanes = self.lanes.iter().map(|it| size_of::<Lane>() + it.bytes);
        lanes.sum::<usize>() + self.program.as_ref().map_or(0, Bytes::len)
    }

    /// Whether the next page has arrived.
    pub(crate) fn has_page(&mut self) -> bool {
        self.has_more() && !self.lanes[0].pages.is_empty()
    }

    /// Drops the first lanes if they are finished. Returns whether one is left.
    pub(crate) fn has_more(&mut self) -> bool {
        while self.lanes.pop_front_if(|it| it.rest.is_empty() && it.pages.is_empty()).is_some() {}
        !self.lanes.is_empty()
    }

    /// Reads the first lanes from the row cache, and stops at a lane that the cache cannot finish. Returns whether any got a page.
    fn take_cached(&mut self, txn: &mut Txn, may_wait: &mut bool) -> Result<bool> {
        let (is_reverse, limit, mut count) = (self.is_reverse, self.page_size, 0);
        // Long scans are faster in the stores, which read in parallel and run their programs.
        let may_go_on = limit < BATCH_KEYS;
        let is_new = |it: &&mut Lane| !it.has_begun && it.pages.is_empty();
        for lane in self.lanes.iter_mut().take_while(is_new).take(1 + BUNDLED_MAX) {
            let extent = Extent { range: &lane.rest, is_reverse, limit, may_go_on };
            let Some(page) = txn.cached_page(extent, may_wait)? else { break };
            count += 1 + page.pairs.len();
            lane.add(page, is_reverse);
            if !lane.rest.is_empty() || count > limit.max(BATCH_KEYS) {
                break;
            }
        }
        Ok(count > 0)
    }

    /// Advances the lanes. It is ready when the first one has a page.
    fn poll(
        &mut self,
        store: &Store,
        ts: Timestamp,
        context: &mut Context<'_>,
    ) -> Poll<client::Result<()>> {
        let (width, mut at) = (if self.patience == 0 { LANES_MAX } else { 1 }, 0);
        while let Some(lane) = self.lanes.get_mut(at).filter(|_| at < width) {
            let has_room =
                lane.pages.is_empty() || (self.patience == 0 && lane.bytes < AHEAD_BYTES);
            match lane.request.as_mut().map(|it| it.poll(context)) {
                None if has_room && !lane.rest.is_empty() => self.request(at, store, ts),
                Some(Poll::Ready(page)) => {
                    lane.request = None;
                    self.receive(at, page?);
                }
                _ => at += 1,
            }
        }
        if self.lanes[0].pages.is_empty() { Poll::Pending } else { Poll::Ready(Ok(())) }
    }

    /// Begins the next request of a lane. The part beyond the region becomes another lane.
    fn request(&mut self, at: usize, store: &Store, ts: Timestamp) {
        let (rest, is_reverse) = (&mut self.lanes[at].rest, self.is_reverse);
        let bound = store.cluster.region_bounds((&rest.start, &rest.end), is_reverse, 1);
        let beyond = bound.and_then(|mut it| it.pop()).map(|bound| match is_reverse {
            true => replace(&mut rest.start, bound.clone())..bound,
            false => bound.clone()..replace(&mut rest.end, bound),
        });
        let (mut range, mut program) =
            ((rest.start.clone(), Some(rest.end.clone())), self.program.clone());
        if !replace(&mut self.lanes[at].has_begun, true) && self.bundles && beyond.is_none() {
            let bundled = self.take_followers(at, store);
            if let Some(last) = bundled.last() {
                let all = [std::slice::from_ref(&self.lanes[at].rest), &bundled].concat();
                (range.1, program) =
                    (Some(last.end.clone()), program.map(|it| narrowed(&it, &all)));
            }
            self.lanes[at].bundled = bundled;
        }
        let (snapshot, limit) = (store.txns.snapshot(ts), self.page_size as u32);
        let request =
            async move { snapshot.page_with(range, limit, is_reverse, program.as_ref()).await };
        let request = Ahead::Polled(Box::pin(request));
        self.lanes[at].request = Some(if at == 0 { request } else { request.detached(store) });
        self.requests += 1;
        if let Some(beyond) = beyond {
            self.lanes.insert(at + 1, Lane::new(beyond));
        }
    }

    /// Removes the lanes after one that can share its request, and returns their ranges.
    fn take_followers(&mut self, at: usize, store: &Store) -> Vec<Range<Bytes>> {
        let mut bytes = 0;
        let fits = |lane: &&Lane| {
            bytes += lane.rest.start.len() + lane.rest.end.len();
            !lane.has_begun && !lane.rest.is_empty() && bytes <= BUNDLED_BYTES_MAX
        };
        let followers = self.lanes.range(at + 1..).take(BUNDLED_MAX).take_while(fits);
        let ends: Vec<&Bytes> = followers.map(|it| &it.rest.end).collect();
        let Some(end) = ends.last() else { return Vec::new() };
        let bounds = store.cluster.region_bounds((&self.lanes[at].rest.start, end), false, 1);
        let bound = bounds.and_then(|mut it| it.pop());
        let count = ends.partition_point(|end| bound.as_ref().is_none_or(|bound| *end <= bound));
        self.lanes.drain(at + 1..=at + count).map(|it| it.rest).collect()
    }

    /// Stores a response in its lane, and turns the bundled ranges that it has not finished back into lanes.
    fn receive(&mut self, at: usize, mut page: Page) {
        let lane = &mut self.lanes[at];
        let (bundled, count) = (std::mem::take(&mut lane.bundled), page.pairs.len());
        if !bundled.is_empty() {
            let is_bundled = |key: &Bytes| {
                bundled
                    .get(bundled.partition_point(|it| it.end <= key))
                    .is_some_and(|it| it.contains(key))
            };
            // A program may leave keys out. A store that has ignored it returns the pairs between the ranges, too.
            page.pairs
                .retain(|(key, _)| key.is_empty() || lane.rest.contains(key) || is_bundled(key));
            self.bundles &= page.pairs.len() == count;
        }
        let next = page.next.clone();
        lane.add(page, self.is_reverse);
        let Some(next) = next else { return };
        for Range { start, end } in bundled.into_iter().rev().take_while(|it| it.end > next) {
            self.lanes.insert(at + 1, Lane::new(start.max(next.clone())..end));
        }
    }

    /// Reads a page through the client's transaction, which checks its range at the commit.
    fn fetch_recorded(&mut self, txn: &mut Txn) -> Result<()> {
        let Some(lane) = self.lanes.front_mut().filter(|it| it.pages.is_empty()) else {
            return Ok(());
        };
        let (Range { start, end }, inner) = (lane.rest.clone(), txn.inner());
        let pairs = match self.is_reverse {
            true => txn.wait(inner.scan_reverse(start, Some(end), self.page_size))?,
            false => txn.wait(inner.scan(start, Some(end), self.page_size))?,
        };
        txn.requests += 1;
        txn.record(bytes_of(&pairs))?;
        let next = pairs.get(self.page_size - 1).map(|(last, _)| match self.is_reverse {
            true => last.clone(),
            false => [last, &[0][..]].concat().into(),
        });
        lane.add(Page { pairs, next }, self.is_reverse);
        Ok(())
    }

    /// Takes the first page with the transaction's own writes in it, or a part of it if those are many.
    fn take_page(&mut self, txn: &mut Txn) -> Result<Pairs> {
        let lane = &mut self.lanes[0];
        let (mut rest, mut pairs) = lane.pages.pop_front().unwrap_or_default();
        lane.bytes -= bytes_of(&pairs);
        let own = txn.buffer.page(&mut rest, self.is_reverse, PAGE_MAX)?;
        if !rest.is_empty() {
            let later = pairs.split_off(pairs.partition_point(|(key, _)| !rest.contains(key)));
            lane.bytes += bytes_of(&later);
            lane.pages.push_front((rest, later));
        }
        if own.is_empty() {
            return Ok(pairs);
        }
        pairs.retain(|(key, value)| {
            own.get(key).is_none_or(|it| txn.reads_beneath(key) && it.value.as_ref() != Some(value))
        });
        pairs.extend(own.into_iter().filter_map(|(key, entry)| Some((key, entry.value?))));
        pairs.sort();
        if self.is_reverse {
            pairs.reverse();
        }
        Ok(pairs)
    }
}

impl Lane {
    fn new(rest: Range<Bytes>) -> Lane {
        Lane { rest, ..Lane::default() }
    }

    fn add(&mut self, Page { pairs, next }: Page, is_reverse: bool) {
        let Range { start, end } = &mut self.rest;
        let next = next.map(|it| it.clamp(start.clone(), end.clone()));
        let covered = if is_reverse {
            let border = next.unwrap_or_else(|| start.clone());
            border.clone()..replace(end, border)
        } else {
            let border = next.unwrap_or_else(|| end.clone());
            replace(start, border.clone())..border
        };
        self.bytes += bytes_of(&pairs);
        self.pages.push_back((covered, pairs));
    }
}

/// Returns the approximate memory of a page.
fn bytes_of(pairs: &[(Bytes, Bytes)]) -> usize {
    ENTRY_BYTES
        + pairs.iter().map(|(key, value)| ENTRY_BYTES + key.len() + value.len()).sum::<usize>()
}
