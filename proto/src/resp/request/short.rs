//! Recognises a whole, valid command of a few short words in one pass. It keeps no state and reports no errors.

use crate::resp::Limits;
use crate::resp::command::{INLINE_SPANS, Span};

/// Maximum length of a word, which has three digits.
pub(super) const WORD_BYTES_MAX: usize = 999;

/// Length of the longest line, with its end.
const LINE_BYTES_MAX: usize = b"$999\r\n".len();

/// The sizes of a short command.
pub(super) struct Short {
    pub(super) words: usize,
    pub(super) bytes: usize,
    /// Bytes of its lines, without their line feeds.
    pub(super) line_bytes: usize,
}

/// Whether every short command is within the limits.
pub(super) fn is_allowed(limits: &Limits) -> bool {
    limits.elements_max >= INLINE_SPANS
        && limits.bulk_bytes_max >= WORD_BYTES_MAX
        && limits.line_bytes_max >= LINE_BYTES_MAX
        && limits.total_bytes_max >= (INLINE_SPANS + 1) * (WORD_BYTES_MAX + 2 * LINE_BYTES_MAX)
}

/// Finds the spans of the command at the front of `buffer`; `None` if there is anything else.
#[inline]
pub(super) fn parse(buffer: &[u8], spans: &mut [Span; INLINE_SPANS]) -> Option<Short> {
    let digit = |byte: u8| usize::from(byte - b'0');
    let [b'*', count @ b'1'..=b'9', b'\r', b'\n', ..] = *buffer else { return None };
    let mut short = Short { words: digit(count), bytes: 4, line_bytes: 3 };
    for span in spans.get_mut(..short.words)? {
        let (line, length) = match buffer[short.bytes..] {
            [b'$', a @ b'0'..=b'9', b'\r', b'\n', ..] => (4, digit(a)),
            [b'$', a @ b'1'..=b'9', b @ b'0'..=b'9', b'\r', b'\n', ..] => {
                (5, digit(a) * 10 + digit(b))
            }
            [b'$', a @ b'1'..=b'9', b @ b'0'..=b'9', c @ b'0'..=b'9', b'\r', b'\n', ..] => {
                (6, digit(a) * 100 + digit(b) * 10 + digit(c))
            }
            _ => return None,
        };
        let (start, end) = (short.bytes + line, short.bytes + line + length);
        let [b'\r', b'\n', ..] = buffer.get(end..)? else { return None };
        *span = Span { start: start as u32, end: end as u32 };
        (short.bytes, short.line_bytes) = (end + 2, short.line_bytes + line - 1);
    }
    Some(short)
}
