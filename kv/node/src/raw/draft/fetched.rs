//! What a draft has read: [`Fetched`].

use std::cell::RefCell;
use std::collections::BTreeMap;

use bytes::Bytes;
use engine::Direction;
use proto::outcome::{Failure, Response, Time};
use types::layout::{Key, generation};
use types::{Element, Span, Stored, Unavailable, View};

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
}

impl Known {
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
        let (time, digest) = (Time(u64::from_be_bytes(time)), digest_of(value.as_ref()));
        let now = *self.now.get_or_insert(time);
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
        });
        if known.digest != digest {
            return Err(Failure::Conflict);
        }
        for span in spans {
            let found: Vec<Element> =
                std::iter::from_fn(|| Some((parts.next()??, parts.next()??))).collect();
            let Span { start, end, .. } = examined(span, &found);
            known.cover(start, end);
            self.bytes +=
                found.iter().map(|(subkey, value)| subkey.len() + value.len()).sum::<usize>();
            known.elements.extend(found);
        }
        Ok(())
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
        if span.is_empty()
            || known.value.as_ref().and_then(|it| generation(&it.data)) != Some(wanted)
        {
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
