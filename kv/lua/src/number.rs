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
    let (mantissa, exponent) = scientific(number, digits - 1);
    if (-4..digits as i32).contains(&exponent) {
        trim_zeros(&format!("{number:.*}", (digits as i32 - 1 - exponent) as usize)).to_owned()
    } else {
        format!("{}e{exponent:+03}", trim_zeros(&mantissa))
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

fn trim_zeros(digits: &str) -> &str {
    if digits.contains('.') { digits.trim_end_matches('0').trim_end_matches('.') } else { digits }
}
