//! Numbers in text. MySQL reads as much of a string as is a number, and 0 if nothing is.

use bigdecimal::BigDecimal;

/// Maximum number of digits of a decimal.
pub const PRECISION_MAX: u8 = 65;

/// Maximum number of digits after the point.
pub const SCALE_MAX: u8 = 30;

/// Returns the length of the number with which `bytes` begin.
pub fn prefix_len(bytes: &[u8]) -> usize {
    let digits = |at: usize| bytes[at..].iter().take_while(|it| it.is_ascii_digit()).count();
    let sign = |at: usize| usize::from(matches!(bytes.get(at), Some(b'+' | b'-')));
    let mut end = sign(0) + digits(sign(0));
    if bytes.get(end) == Some(&b'.') {
        end += 1 + digits(end + 1);
    }
    if !bytes[..end].iter().any(u8::is_ascii_digit) {
        return 0;
    }
    if matches!(bytes.get(end), Some(b'e' | b'E')) {
        let exponent = end + 1 + sign(end + 1);
        if digits(exponent) > 0 {
            return exponent + digits(exponent);
        }
    }
    end
}

/// Returns the number with which `text` begins.
pub(super) fn prefix(text: &str) -> &str {
    let text = text.trim_start();
    &text[..prefix_len(text.as_bytes())]
}

pub fn parse_double(text: &str) -> f64 {
    prefix(text).parse().unwrap_or(0.0_f64).clamp(f64::MIN, f64::MAX)
}

/// Whether all of a text is a finite double. As in MySQL, an empty text is.
pub(super) fn is_double(text: &str) -> bool {
    let number = prefix(text);
    number == text.trim() && number.parse().ok().is_none_or(f64::is_finite)
}

/// Returns the integer of 64 bits with which a text begins, and whether that is all of the text.
pub(super) fn parse_integer(text: &str) -> (i128, bool) {
    let text = text.trim();
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let digits = unsigned.bytes().take_while(u8::is_ascii_digit);
    let size = digits
        .clone()
        .fold(0_i128, |sum, digit| sum.saturating_mul(10).saturating_add((digit - b'0').into()));
    let int = if text.starts_with('-') { -size } else { size };
    let clamped = int.clamp(i64::MIN.into(), u64::MAX.into());
    (clamped, clamped == int && !unsigned.is_empty() && digits.count() == unsigned.len())
}

pub(super) fn parse_decimal(text: &str) -> BigDecimal {
    let text = prefix(text);
    // Going through a double bounds the digits, and with them the cost of arithmetic.
    let is_exact = text.len() <= 2 * usize::from(PRECISION_MAX) && !text.contains(['e', 'E']);
    if is_exact { text.parse() } else { parse_double(text).to_string().parse() }.unwrap_or_default()
}

/// Returns the double with the shortest notation that is the same `FLOAT`: 0.1 for 0.10000000149.
pub fn shortest_float(float: f64) -> f64 {
    parse_double(&(float as f32).to_string())
}

/// Returns a `FLOAT` with the six digits that MySQL prints.
pub fn printed_float(float: f64) -> f64 {
    parse_double(&format!("{:.5e}", f64::from(float as f32)))
}
