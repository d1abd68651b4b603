//! Conversions of numbers with the results that C gives.

/// Formats like `%.{digits}g`; `digits` is at least 1.
pub(crate) fn format(number: f64, digits: usize) -> String {
    if !number.is_finite() {
        let sign = if number.is_sign_negative() { "-" } else { "" };
        return format!("{sign}{}", if number.is_nan() { "nan" } else { "inf" });
    }
    if number != 0.0 && number.fract() == 0.0 && number.abs() < 10f64.powi(digits.min(18) as i32) {
        return (number as i64).to_string();
    }
    let text = format_with_zeros(number, digits);
    let (mantissa, exponent) = text.split_at(text.find('e').unwrap_or(text.len()));
    [trim_zeros(mantissa), exponent].concat()
}

/// The same for a finite number, with the trailing zeros of its fraction.
pub(crate) fn format_with_zeros(number: f64, digits: usize) -> String {
    let (mantissa, exponent) = scientific(number, digits - 1);
    if (-4..digits as i32).contains(&exponent) {
        format!("{number:.*}", (digits as i32 - 1 - exponent) as usize)
    } else {
        format!("{mantissa}e{exponent:+03}")
    }
}

/// Returns the mantissa and the decimal exponent of a finite number.
pub(crate) fn scientific(number: f64, decimals: usize) -> (String, i32) {
    let text = format!("{number:.decimals$e}");
    let (mantissa, exponent) = text.split_once('e').expect("the format has an exponent");
    (mantissa.to_owned(), exponent.parse().expect("an exponent is an integer"))
}

/// Truncates like a cast on x86-64, where NaN and numbers out of range become the minimum.
pub(crate) fn truncate(number: f64) -> i64 {
    if number < i64::MAX as f64 { number as i64 } else { i64::MIN }
}

/// Parses a whole text like `strtoul`: a negative number wraps around, and one that is too large becomes the maximum.
pub(crate) fn parse_unsigned(text: &[u8], radix: u32) -> Option<u64> {
    let (is_negative, text) = match text.trim_ascii() {
        [sign @ (b'-' | b'+'), rest @ ..] => (*sign == b'-', rest),
        text => (false, text),
    };
    let digits = match text {
        [b'0', b'x' | b'X', digits @ ..] if radix == 16 => digits,
        _ => text,
    };
    let mut number = Some(0_u64);
    for &byte in digits {
        let digit = char::from(byte).to_digit(radix)?;
        number = number.and_then(|it| it.checked_mul(radix.into())?.checked_add(digit.into()));
    }
    let signed = |it: u64| if is_negative { it.wrapping_neg() } else { it };
    (!digits.is_empty()).then(|| number.map_or(u64::MAX, signed))
}

fn trim_zeros(digits: &str) -> &str {
    if digits.contains('.') { digits.trim_end_matches('0').trim_end_matches('.') } else { digits }
}
