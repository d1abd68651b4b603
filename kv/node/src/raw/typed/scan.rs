//! Reads a span of a collection's elements from an engine, by the cheapest way that suits them.

use bytes::{Buf, Bytes, BytesMut};
use engine::{Next, Range, View, Visitor, Walk};
use proto::outcome::{Failure, Time};
use types::layout::{ELEMENTS, is_appended};
use types::{Element, Span};

use crate::raw::error::Result;
use crate::raw::format::EMPTY_VALUE;
use crate::raw::read::{ANSWER_BYTES_MAX, decode_alive};

/// Number of elements of a list or a stream after which the engine may read ahead, past its cache.
const SHORT_ELEMENTS: usize = 8;

/// Size in bytes of the allocations that the elements of a walk share.
const BUFFER_BYTES: usize = 8 << 10;

/// Returns the elements of a span. The engine's key of each is `prefix` and its subkey.
pub(super) fn scan(view: &dyn View, prefix: &[u8], span: &Span, now: Time) -> Result<Vec<Element>> {
    let mut scan = Scan { view, prefix, span, now, found: Vec::new(), bytes: 0 };
    if !scan.read_empty()? && !scan.read_singly()? {
        scan.read_ahead()?;
    }
    Ok(scan.found)
}

/// A scan in progress.
struct Scan<'a> {
    view: &'a dyn View,
    prefix: &'a [u8],
    span: &'a Span,
    now: Time,
    found: Vec<Element>,
    bytes: usize,
}

impl Scan<'_> {
    /// Returns the engine's keys beyond the last element found.
    fn rest(&self) -> Range {
        let rest = self.found.last().map(|(last, _)| self.span.divided(last).1);
        let Span { start, end, .. } = rest.as_ref().unwrap_or(self.span);
        Range::new([self.prefix, start].concat(), [self.prefix, end].concat())
    }

    /// Takes elements from the index alone while their values are empty, as in a set or the order of a sorted set.
    /// Returns whether the scan is complete.
    fn read_empty(&mut self) -> Result<bool> {
        let Some(sizes) = self.view.indexed_sizes(ELEMENTS, self.rest(), self.span.direction)
        else {
            return Ok(false);
        };
        for size in sizes.take(self.span.limit) {
            let (mut key, bytes) = size?;
            if bytes != EMPTY_VALUE.len() as u64 {
                return Ok(false);
            }
            key.advance(self.prefix.len());
            self.found.push((key, Bytes::new()));
        }
        Ok(true)
    }

    /// Reads each value by itself, unless many follow that were written together. Returns whether the scan is complete.
    fn read_singly(&mut self) -> Result<bool> {
        for pair in self.view.iter(ELEMENTS, self.rest(), self.span.direction) {
            let (mut key, value) = pair?;
            key.advance(self.prefix.len());
            let is_long = self.found.len() >= SHORT_ELEMENTS && is_appended(&key);
            let is_complete = self.push(key, value)?;
            if is_complete || is_long {
                return Ok(is_complete);
            }
        }
        Ok(true)
    }

    /// Completes the scan with a walk, in which the engine reads neighbours together.
    fn read_ahead(&mut self) -> Result<()> {
        let (view, walk) = (self.view, Walk::new(ELEMENTS, self.rest(), self.span.direction));
        let (mut pushed, mut buffer) = (Ok(false), BytesMut::new());
        let mut visit = |key: &[u8], value: &[u8]| {
            let subkey = &key[self.prefix.len()..];
            let bytes = subkey.len() + value.len();
            if buffer.capacity() < bytes {
                buffer = BytesMut::with_capacity(bytes.max(BUFFER_BYTES));
            }
            buffer.extend_from_slice(subkey);
            buffer.extend_from_slice(value);
            let mut value = buffer.split().freeze();
            pushed = self.push(value.split_to(subkey.len()), value);
            if matches!(pushed, Ok(false)) { Next::Pair } else { Next::Stop }
        };
        view.walk(walk, &mut Visitor::new(&mut visit))?;
        pushed.map(drop)
    }

    /// Adds an element, given the engine's value. Returns whether the span's limit is reached.
    fn push(&mut self, subkey: Bytes, value: Bytes) -> Result<bool> {
        self.bytes += value.len();
        if self.bytes > ANSWER_BYTES_MAX {
            return Err(Failure::TooMuch { limit: ANSWER_BYTES_MAX }.into());
        }
        // An element that is held may be an absent one.
        self.found.extend(decode_alive(Some(value), self.now)?.map(|it| (subkey, it.data)));
        Ok(self.found.len() >= self.span.limit)
    }
}
