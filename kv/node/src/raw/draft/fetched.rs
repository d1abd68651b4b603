//! What a draft has read: [`Fetched`].

use std::cell::RefCell;
use std::collections::BTreeMap;

use bytes::Bytes;
use engine::Direction;
use proto::outcome::{Failure, Response, Time};
use types::layout::{Key, generation};
use types::{Element, Span, Stored, Unavailable, View};

use super::RegionView;
use crate::clock::conversion_ms;
use crate::raw::format::{Value, decode_value};
use crate::raw::typed::step::digest_of;

/// Number of elements that a fetch asks for at least, in a range.
const READ_AHEAD: usize = 16;

/// The keys and elements that were fetched. A read of anything else is noted, and finds nothing: so one run of a command
/// collects many misses.
#[derive(Debug, Default)]
pub(super) struct Fetched {
    /// The time of the region that answered first.
    now: Option<Time>,
    pub(super) keys: BTreeMap<Key, Known>,
    pub(super) bytes: usize,
    pub(super) misses: RefCell<BTreeMap<Key, Vec<Span>>>,
}

#[derive(Debug)]
pub(super) struct Known {
    pub(super) digest: Bytes,
    /// The value, with its expiry in the time of the draft.
    pub(super) value: Option<Stored>,
    elements: BTreeMap<Bytes, Bytes>,
    /// The ends of the ranges in which all elements are known, by their starts. They do not touch.
    covered: BTreeMap<Bytes, Bytes>,
    /// The position of the view from which the key was read, and which has its elements too.
    view: Option<usize>,
}

/// Reads keys from a [`Fetched`], and the elements of a key from the view in which that key was found.
pub(super) struct Viewed<'a> {
    pub(super) fetched: &'a Fetched,
    pub(super) views: &'a [RegionView],
}

impl Known {
    fn generation(&self) -> Option<u64> {
        generation(&self.value.as_ref()?.data)
    }

    fn cover(&mut self, mut start: Bytes, mut end: Bytes) {
        while let Some((from, to)) =
            self.covered.range(..=end.clone()).next_back().filter(|(_, to)| **to >= start)
        {
            let from = from.clone();
            (start, end) = (start.min(from.clone()), end.max(to.clone()));
            self.covered.remove(&from);
        }
        self.covered.insert(start, end);
    }

    fn covers(&self, span: &Span) -> bool {
        self.covered
            .range(..=span.start.clone())
            .next_back()
            .is_some_and(|(_, end)| *end >= span.end)
    }
}

/// Returns the part of a span that the elements found in it account for.
fn examined(span: &Span, found: &[Element]) -> Span {
    found
        .last()
        .filter(|_| found.len() == span.limit)
        .map_or(span.clone(), |(last, _)| span.divided(last).0)
}

impl Fetched {
    /// Takes the response to a fetch.
    pub(super) fn absorb(
        &mut self,
        key: &Key,
        spans: &[Span],
        response: Response,
    ) -> Result<(), Failure> {
        let mut parts = match response {
            Response::Values(parts) => parts.into_iter(),
            Response::Failed(failure) => return Err(failure),
            _ => return Err(Failure::Conflict),
        };
        let time = parts
            .next()
            .flatten()
            .and_then(|it| it.first_chunk().copied())
            .ok_or(Failure::Conflict)?;
        let value = parts.next().flatten().and_then(|it| decode_value(&it).ok());
        let known = self.insert(key, value, Time(u64::from_be_bytes(time)))?;
        let mut bytes = 0;
        for span in spans {
            let found: Vec<Element> =
                std::iter::from_fn(|| Some((parts.next()??, parts.next()??))).collect();
            let Span { start, end, .. } = examined(span, &found);
            known.cover(start, end);
            bytes += found.iter().map(|(subkey, value)| subkey.len() + value.len()).sum::<usize>();
            known.elements.extend(found);
        }
        self.bytes += bytes;
        Ok(())
    }

    /// Reads a key that it lacks from a view, if one can tell.
    pub(super) fn look(&mut self, key: &Key, views: &[RegionView]) {
        if !self.keys.contains_key(key)
            && let Some(at) = views.iter().position(|view| view.covers(key))
            && let Some(value) = views[at].value(key)
            && let Ok(known) = self.insert(key, value, views[at].time)
        {
            known.view = Some(at);
        }
    }

    /// Records the value of a key at a time of its region. Fails with `Conflict` if it had another before.
    fn insert(
        &mut self,
        key: &Key,
        value: Option<Value>,
        time: Time,
    ) -> Result<&mut Known, Failure> {
        let (digest, now) = (digest_of(value.as_ref()), *self.now.get_or_insert(time));
        self.bytes += key.1.len() + value.as_ref().map_or(0, |it| it.data.len());
        let converted = |Value { data, expiry }| {
            let shift = conversion_ms(now.0.checked_signed_diff(time.0).unwrap_or(0));
            // A key that lives by its region's time lives here.
            Stored::new(
                data,
                expiry.map(|it| Time(it.0.saturating_add_signed(shift)).max(now.after_ms(1))),
            )
        };
        let known = self.keys.entry(key.clone()).or_insert_with(|| Known {
            digest: digest.clone(),
            value: value.map(converted),
            elements: BTreeMap::new(),
            covered: BTreeMap::new(),
            view: None,
        });
        if known.digest == digest { Ok(known) } else { Err(Failure::Conflict) }
    }
}

impl View for Fetched {
    fn now(&self) -> Time {
        self.now.unwrap_or_default()
    }

    fn value(&self, key: &Key) -> Result<Option<Stored>, Unavailable> {
        if !self.keys.contains_key(key) {
            self.misses.borrow_mut().entry(key.clone()).or_default();
        }
        Ok(self.keys.get(key).and_then(|known| known.value.clone()))
    }

    fn element(
        &self,
        key: &Key,
        generation: u64,
        subkey: &[u8],
    ) -> Result<Option<Bytes>, Unavailable> {
        Ok(self.elements(key, generation, &Span::of(subkey))?.pop().map(|(_, value)| value))
    }

    fn elements(&self, key: &Key, wanted: u64, span: &Span) -> Result<Vec<Element>, Unavailable> {
        let known = self.keys.get(key).ok_or(Unavailable)?;
        if span.is_empty() || known.generation() != Some(wanted) {
            return Ok(Vec::new());
        }
        let range = known.elements.range(span.start.clone()..span.end.clone());
        let range = range.map(|(subkey, value)| (subkey.clone(), value.clone()));
        let found: Vec<Element> = match span.direction {
            Direction::Forward => range.take(span.limit).collect(),
            Direction::Backward => range.rev().take(span.limit).collect(),
        };
        if known.covers(&examined(span, &found)) {
            return Ok(found);
        }
        let missing = span.clone().take(span.limit.max(READ_AHEAD));
        self.misses.borrow_mut().entry(key.clone()).or_default().push(missing);
        Ok(Vec::new())
    }
}

impl Viewed<'_> {
    /// Returns the view that has the elements of a stored collection.
    fn view_of(&self, key: &Key, wanted: u64) -> Option<&RegionView> {
        let known = self.fetched.keys.get(key)?;
        self.views.get(known.view?).filter(|_| known.generation() == Some(wanted))
    }
}

/// Where a view fails, the read becomes a miss: the node then reports the error, or asks another replica.
impl View for Viewed<'_> {
    fn now(&self) -> Time {
        self.fetched.now()
    }

    fn value(&self, key: &Key) -> Result<Option<Stored>, Unavailable> {
        self.fetched.value(key)
    }

    fn element(
        &self,
        key: &Key,
        generation: u64,
        subkey: &[u8],
    ) -> Result<Option<Bytes>, Unavailable> {
        let found =
            self.view_of(key, generation).and_then(|it| it.element(key, generation, subkey));
        found.map_or_else(|| self.fetched.element(key, generation, subkey), Ok)
    }

    fn elements(
        &self,
        key: &Key,
        generation: u64,
        span: &Span,
    ) -> Result<Vec<Element>, Unavailable> {
        let found = self.view_of(key, generation).and_then(|it| it.elements(key, generation, span));
        found.map_or_else(|| self.fetched.elements(key, generation, span), Ok)
    }
}
