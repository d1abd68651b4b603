//! The view of a series, which reads elements before the calls ask for them: [`ReadAhead`].

use std::cell::{Cell, RefCell};

use bytes::Bytes;
use engine::{Direction, Peek};
use proto::outcome::Time;

use crate::layout::Key;
use crate::view::{Element, Span, Stored, Unavailable, View, after};

/// Number of pops from which a scan is cheaper than a lookup for each.
const POPS_MIN: usize = 16;

/// Maximum bytes of a scan, if all elements are as large as the one before it.
const SCAN_BYTES_MAX: usize = 256 << 10;

/// A view of one key. The first of many pops fetches the elements of the others with one scan.
pub(super) struct ReadAhead<'a> {
    below: &'a dyn View,
    /// The direction and the number of the pops that follow the running call.
    pops: Cell<Option<(Direction, usize)>>,
    /// The fetched elements with their generation. The next one to be popped comes first.
    fetched: RefCell<(u64, std::vec::IntoIter<Element>)>,
}

impl<'a> ReadAhead<'a> {
    pub(super) fn new(below: &'a dyn View) -> ReadAhead<'a> {
        ReadAhead { below, pops: Cell::new(None), fetched: RefCell::default() }
    }

    /// Announces the next call, of `command`, after which `count` more of it follow.
    pub(super) fn announce(&self, command: &str, count: usize) {
        self.pops.set(match command {
            "lpop" => Some((Direction::Forward, count)),
            "rpop" => Some((Direction::Backward, count)),
            _ => None,
        });
    }

    /// Returns the elements beyond a popped one that are worth a scan.
    fn span_beyond(&self, subkey: &[u8], value: &Bytes) -> Option<Span> {
        let (direction, count) = self.pops.get()?;
        let limit = count.min(SCAN_BYTES_MAX / value.len().max(1));
        (limit >= POPS_MIN).then(|| match direction {
            Direction::Forward => Span { start: after(subkey), limit, ..Span::all() },
            Direction::Backward => {
                Span { end: Bytes::copy_from_slice(subkey), limit, direction, ..Span::all() }
            }
        })
    }
}

impl View for ReadAhead<'_> {
    fn now(&self) -> Time {
        self.below.now()
    }

    fn value(&self, key: &Key) -> Result<Option<Stored>, Unavailable> {
        self.below.value(key)
    }

    fn element(
        &self,
        key: &Key,
        generation: u64,
        subkey: &[u8],
    ) -> Result<Option<Bytes>, Unavailable> {
        let (of, fetched) = &mut *self.fetched.borrow_mut();
        if *of == generation
            && let Some(at) = fetched.as_slice().iter().position(|(it, _)| it == subkey)
        {
            return Ok(fetched.nth(at).map(|(_, value)| value));
        }
        let value = self.below.element(key, generation, subkey)?;
        let span = value.as_ref().and_then(|it| self.span_beyond(subkey, it));
        let found = span.map(|it| self.below.elements(key, generation, &it)).transpose()?;
        (*of, *fetched) = (generation, found.unwrap_or_default().into_iter());
        Ok(value)
    }

    fn peek(&self, key: &Key, generation: u64, subkeys: &[&[u8]], found: &mut [Peek]) {
        self.below.peek(key, generation, subkeys, found);
    }

    fn elements(
        &self,
        key: &Key,
        generation: u64,
        span: &Span,
    ) -> Result<Vec<Element>, Unavailable> {
        self.below.elements(key, generation, span)
    }
}
