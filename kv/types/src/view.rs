//! What a command reads: [`View`].

use bytes::Bytes;
use engine::{Direction, Peek};
use proto::outcome::Time;

use crate::layout::Key;

/// The keys at one moment.
pub trait View {
    /// Returns the time of the keys.
    fn now(&self) -> Time;

    /// Reads a key; `None` if it is absent or has expired.
    ///
    /// # Errors
    /// The view cannot tell.
    fn value(&self, key: &Key) -> Result<Option<Stored>, Unavailable>;

    /// Reads an element of a collection.
    ///
    /// # Errors
    /// The view cannot tell.
    fn element(
        &self,
        key: &Key,
        generation: u64,
        subkey: &[u8],
    ) -> Result<Option<Bytes>, Unavailable>;

    /// Looks elements up as [`engine::Engine::peek`] does. A prefix has eight bytes or more, unless its value is shorter.
    fn peek(&self, key: &Key, generation: u64, subkeys: &[&[u8]], found: &mut [Peek]) {
        let _ = (key, generation, subkeys, found);
    }

    /// Reads elements of a collection: fewer than the span's limit only if it has no more.
    ///
    /// # Errors
    /// The view cannot tell.
    fn elements(
        &self,
        key: &Key,
        generation: u64,
        span: &Span,
    ) -> Result<Vec<Element>, Unavailable>;
}

/// A view could not be read. It knows why.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unavailable;

/// A subkey with its value.
pub type Element = (Bytes, Bytes);

/// The value of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Stored {
    /// A string, or the header of a collection.
    pub data: Bytes,
    /// When it expires.
    pub expiry: Option<Time>,
}

/// A range of subkeys, none of which begins with the byte 255.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Span {
    /// The first subkey.
    pub start: Bytes,
    /// The subkey after the last.
    pub end: Bytes,
    /// The order in which they are read.
    pub direction: Direction,
    /// Maximum number of elements.
    pub limit: usize,
}

impl Stored {
    /// Creates a value.
    #[must_use]
    pub fn new(data: Bytes, expiry: Option<Time>) -> Stored {
        Stored { data, expiry }
    }
}

impl Span {
    /// Creates the ascending span from `start` to before `end`, without a limit.
    pub fn new(start: impl Into<Bytes>, end: impl Into<Bytes>) -> Span {
        Span {
            start: start.into(),
            end: end.into(),
            direction: Direction::Forward,
            limit: usize::MAX,
        }
    }

    /// Returns the span of all elements.
    #[must_use]
    pub fn all() -> Span {
        Span::new(Bytes::new(), &b"\xff"[..])
    }

    /// Returns the span of one subkey.
    #[must_use]
    pub fn of(subkey: &[u8]) -> Span {
        Span::new(subkey.to_vec(), after(subkey))
    }

    /// Returns it with a limit.
    #[must_use]
    pub fn take(self, limit: usize) -> Span {
        Span { limit, ..self }
    }

    /// Returns it in descending order, or in ascending.
    #[must_use]
    pub fn reversed(self, is_reversed: bool) -> Span {
        Span {
            direction: if is_reversed { Direction::Backward } else { Direction::Forward },
            ..self
        }
    }

    /// Whether it can have no element.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.limit == 0 || self.start >= self.end
    }

    /// Returns the part that is read up to a subkey and with it, and the part that is left.
    #[must_use]
    pub fn divided(&self, subkey: &Bytes) -> (Span, Span) {
        let below = |end| Span { end, ..self.clone() };
        let above = |start| Span { start, ..self.clone() };
        match self.direction {
            Direction::Forward => (below(after(subkey)), above(after(subkey))),
            Direction::Backward => (above(subkey.clone()), below(subkey.clone())),
        }
    }
}

/// Returns the subkey that follows another one.
pub(crate) fn after(subkey: &[u8]) -> Bytes {
    [subkey, &[0]].concat().into()
}
