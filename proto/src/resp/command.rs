//! One command of a client: its words, as slices of the read buffer.

use std::fmt;
use std::ops::Index;

use bytes::Bytes;
use smallvec::SmallVec;

/// Span of an argument in a command's bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Span {
    /// Its first byte.
    pub(super) start: u32,
    /// End, after its last byte.
    pub(super) end: u32,
}

/// Number of spans that need no allocation, which is room for a `SET` with all its options.
pub(super) const INLINE_SPANS: usize = 8;

/// The spans of a command.
pub(super) type Spans = SmallVec<Span, INLINE_SPANS>;

/// A command and its arguments: never empty, the name is argument 0.
///
/// The arguments are slices of the connection's read buffer and keep it alive: copy what is
/// kept for longer than the command runs.
#[derive(Clone)]
pub struct Command {
    /// The request as it came, or the words of an inline command.
    data: Bytes,
    /// The arguments; every span lies within `data`.
    spans: Spans,
}

impl Command {
    /// Creates a command from `data` and the spans of its arguments.
    #[inline]
    pub(super) fn new(data: Bytes, spans: Spans) -> Command {
        Command { data, spans }
    }

    /// Creates a command from its words; `None` if there are none, or they take 4 GiB.
    #[must_use]
    pub fn from_words(words: &[Bytes]) -> Option<Command> {
        let (mut spans, mut end) = (Spans::new(), 0_u32);
        for word in words {
            let start = end;
            end = start.checked_add(u32::try_from(word.len()).ok()?)?;
            spans.push(Span { start, end });
        }
        (!words.is_empty()).then(|| Command { data: words.concat().into(), spans })
    }

    /// Returns the number of words with the name: at least 1.
    #[expect(clippy::len_without_is_empty, reason = "a command is never empty")]
    #[must_use]
    pub fn len(&self) -> usize {
        self.spans.len()
    }

    /// Returns the name as it was sent, in any case.
    #[must_use]
    pub fn name(&self) -> &[u8] {
        &self[0]
    }

    /// Returns argument `index`, if there is one. 0 is the name.
    #[must_use]
    pub fn get(&self, index: usize) -> Option<&[u8]> {
        self.spans.get(index).map(|span| &self.data[span.start as usize..span.end as usize])
    }

    /// Returns argument `index` as a slice of the read buffer, without copying.
    #[must_use]
    pub fn bytes(&self, index: usize) -> Option<Bytes> {
        self.spans.get(index).map(|span| self.data.slice(span.start as usize..span.end as usize))
    }

    /// Returns a copy that is independent of the read buffer.
    #[must_use]
    pub fn detach(&self) -> Command {
        Command { data: Bytes::copy_from_slice(&self.data), spans: self.spans.clone() }
    }

    /// Returns the size of the request in bytes, as received.
    #[must_use]
    pub fn bytes_len(&self) -> usize {
        self.data.len()
    }

    /// Returns the arguments in order, the name first.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &[u8]> + '_ {
        self.spans.iter().map(|span| &self.data[span.start as usize..span.end as usize])
    }
}

impl Index<usize> for Command {
    type Output = [u8];

    /// Returns argument `index`.
    ///
    /// # Panics
    /// If there is no such argument; [`Command::get`] does not panic.
    fn index(&self, index: usize) -> &[u8] {
        self.get(index).expect("the caller checked the number of arguments")
    }
}

impl PartialEq for Command {
    /// Whether the words are the same, however they were sent.
    fn eq(&self, other: &Command) -> bool {
        self.len() == other.len() && self.iter().eq(other.iter())
    }
}

impl Eq for Command {}

impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter().map(|word| word.escape_ascii().to_string())).finish()
    }
}
