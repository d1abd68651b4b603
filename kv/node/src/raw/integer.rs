//! Numbers as values: decimal, as redis reads and writes them.

use core::fmt::NumBuffer;

use bytes::Bytes;

/// Parses a value: decimal digits with an optional minus, without leading zeros, a plus or spaces.
pub(crate) fn parse(value: &[u8]) -> Option<i64> {
    let number: i64 = std::str::from_utf8(value).ok()?.parse().ok()?;
    // A number in any other than its canonical form is a text.
    (number.format_into(&mut NumBuffer::new()).as_bytes() == value).then_some(number)
}

/// Formats a number as a value.
pub(crate) fn format(number: i64) -> Bytes {
    Bytes::copy_from_slice(number.format_into(&mut NumBuffer::new()).as_bytes())
}

#[cfg(test)]
mod tests {
    use super::{format, parse};

    #[test]
    fn numbers_are_canonical() {
        for number in [0, 1, -1, 42, i64::MAX, i64::MIN] {
            assert_eq!(parse(&format(number)), Some(number));
        }
        let texts = ["", "-", "+1", "01", "-0", " 1", "1 ", "1.0", "9223372036854775808", "x"];
        for text in texts {
            assert_eq!(parse(text.as_bytes()), None, "{text:?}");
        }
    }
}
