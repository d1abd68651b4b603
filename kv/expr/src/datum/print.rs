//! Values as text: [`Value::print`].
//!
//! A result in MySQL's text protocol prints every number and date. `std::fmt` takes over a thousand instructions for a moment, so
//! the digits are written here.

use core::fmt::NumBuffer;
use std::fmt;

use chrono::{Datelike, NaiveDate, Timelike};

use super::time::{self, HOUR, MINUTE, SECOND};
use super::{Value, double};

impl Value {
    /// Appends its bytes, with text in UTF-8.
    pub fn print(&self, out: &mut Vec<u8>) {
        match self {
            Value::Null => out.extend_from_slice(b"NULL"),
            Value::Int(int) => fixed_point(out, *int, 0),
            Value::Decimal(decimal) => decimal.print(out),
            Value::Double(double) => out.extend_from_slice(double::shortest(*double).as_bytes()),
            Value::Text(..) | Value::Bytes(_) | Value::Json(_) => {
                out.extend_from_slice(&self.to_bytes());
            }
            Value::Date(day) => date(out, *day),
            Value::DateTime(moment, digits) => {
                date(out, moment.date());
                out.push(b' ');
                let seconds = i64::from(moment.num_seconds_from_midnight());
                duration(out, seconds * SECOND + i64::from(moment.nanosecond() / 1000), *digits);
            }
            Value::Time(micros, digits) => duration(out, *micros, *digits),
        }
    }

    /// Returns the text of a value that is no string.
    pub(super) fn printed(&self) -> String {
        // The longest moment has 26 characters.
        let mut bytes = Vec::with_capacity(32);
        self.print(&mut bytes);
        String::from_utf8(bytes).expect("numbers and times are ASCII")
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.to_text())
    }
}

/// Appends a number of which the last `scale` digits follow the point.
pub(super) fn fixed_point(out: &mut Vec<u8>, digits: i128, scale: usize) {
    let (mut short, mut long) = (NumBuffer::new(), NumBuffer::new());
    let text = match u64::try_from(digits.unsigned_abs()) {
        Ok(size) => size.format_into(&mut short).as_bytes(),
        Err(_) => digits.unsigned_abs().format_into(&mut long).as_bytes(),
    };
    if digits < 0 {
        out.push(b'-');
    }
    let (whole, fraction) = text.split_at(text.len().saturating_sub(scale));
    out.extend_from_slice(if whole.is_empty() { b"0" } else { whole });
    if scale > 0 {
        out.push(b'.');
        out.resize(out.len() + scale - fraction.len(), b'0');
        out.extend_from_slice(fraction);
    }
}

fn date(out: &mut Vec<u8>, date: NaiveDate) {
    match u32::try_from(date.year()) {
        Ok(year @ ..=9999) => {
            let ([a, b], [c, d]) = (pair(year / 100), pair(year));
            let ([e, f], [g, h]) = (pair(date.month()), pair(date.day()));
            out.extend_from_slice(&[a, b, c, d, b'-', e, f, b'-', g, h]);
        }
        _ if date == time::ZERO.date() => out.extend_from_slice(b"0000-00-00"),
        _ => out.extend_from_slice(date.to_string().as_bytes()),
    }
}

/// Appends a duration or a time of day, with a number of fractional digits.
fn duration(out: &mut Vec<u8>, micros: i64, digits: u8) {
    if micros < 0 {
        out.push(b'-');
    }
    let micros = micros.saturating_abs();
    if micros >= 100 * HOUR {
        fixed_point(out, (micros / (100 * HOUR)).into(), 0);
    }
    let part = |unit: i64, count: i64| pair((micros / unit % count) as u32);
    let ([a, b], [c, d], [e, f]) = (part(HOUR, 100), part(MINUTE, 60), part(SECOND, 60));
    out.extend_from_slice(&[a, b, b':', c, d, b':', e, f]);
    if digits > 0 {
        let ([a, b], [c, d], [e, f]) = (part(10_000, 100), part(100, 100), part(1, 100));
        out.extend_from_slice(&[b'.', a, b, c, d, e, f]);
        out.truncate(out.len() - 6_usize.saturating_sub(digits.into()));
    }
}

/// Returns the last two digits of a number.
fn pair(number: u32) -> [u8; 2] {
    [b'0' + (number / 10 % 10) as u8, b'0' + (number % 10) as u8]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::datum::Decimal;

    #[test]
    fn numbers_keep_their_sign_and_all_their_places() {
        let long = "-123456789012345678901234567890.123";
        let longer = "1234567890123456789012345678901234567890.10";
        for text in ["0", "0.00", "-0.05", "0.50", "-7", "1234.50", "-0.000000001", long, longer] {
            assert_eq!(Value::from(Decimal::parse(text)).to_string(), text);
        }
        for int in [0, -1, i64::MIN.into(), u64::MAX.into()] {
            assert_eq!(Value::Int(int).to_string(), format!("{int}"));
        }
    }

    #[test]
    fn times_have_two_digits_in_each_part_and_their_fractional_digits() {
        let moment = |year, micros| {
            NaiveDate::from_ymd_opt(year, 2, 9)
                .unwrap()
                .and_hms_micro_opt(3, 4, 59, micros)
                .unwrap()
        };
        for (value, text) in [
            (Value::Date(moment(7, 0).date()), "0007-02-09"),
            (Value::DateTime(moment(2024, 12_345), 6), "2024-02-09 03:04:59.012345"),
            (Value::DateTime(moment(9999, 999_999), 2), "9999-02-09 03:04:59.99"),
            (Value::DateTime(moment(1970, 500_000), 0), "1970-02-09 03:04:59"),
            (Value::Date(time::ZERO.date()), "0000-00-00"),
            (Value::DateTime(time::ZERO, 1), "0000-00-00 00:00:00.0"),
            (Value::Time(-time::TIME_MAX, 0), "-838:59:59"),
            (Value::Time(100 * HOUR + 1000, 3), "100:00:00.001"),
            (Value::Time(-1, 6), "-00:00:00.000001"),
        ] {
            assert_eq!(value.to_string(), text);
        }
    }
}
