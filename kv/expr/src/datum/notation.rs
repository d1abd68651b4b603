//! Reads dates and times from strings and numbers, by MySQL's rules.
//!
//! Any punctuation separates the parts of a date, parts may be left out from the right, and digits without
//! separators are split by their number. Text after a valid value is reported, and otherwise ignored.

use chrono::{NaiveDate, NaiveDateTime};

use super::time::{DAY, HOUR, MINUTE, SECOND, from_micros, of_day, to_micros};

/// A date or a time, and how it was written.
#[derive(Clone, Copy)]
pub struct Reading<T> {
    pub value: T,
    /// Whether hours were given.
    pub has_time: bool,
    /// The number of fractional digits, at most 6.
    pub digits: u8,
    /// Whether other text follows.
    pub is_truncated: bool,
    /// Whether an offset from UTC was given, which makes the value UTC.
    pub has_offset: bool,
}

impl<T> Reading<T> {
    pub(super) fn map<U>(self, convert: impl FnOnce(T) -> U) -> Reading<U> {
        let Reading { value, has_time, digits, is_truncated, has_offset } = self;
        Reading { value: convert(value), has_time, digits, is_truncated, has_offset }
    }
}

/// The text that is still to be read.
struct Scanner<'a>(&'a [u8]);

impl Scanner<'_> {
    fn is_at_digit(&self) -> bool {
        self.0.first().is_some_and(u8::is_ascii_digit)
    }

    /// Consumes up to `width` digits. Returns their value, which saturates far above any valid part, and their number.
    fn number(&mut self, width: usize) -> (i64, usize) {
        let len = self.0.iter().take(width).take_while(|it| it.is_ascii_digit()).count();
        let digits = self.0.split_off(..len).unwrap_or_default();
        (digits.iter().fold(0, |sum, digit| (sum * 10 + i64::from(digit - b'0')).min(1 << 32)), len)
    }

    fn eat(&mut self, byte: u8) -> bool {
        self.0.strip_prefix(&[byte]).map(|rest| self.0 = rest).is_some()
    }

    /// Consumes a colon if a digit follows it.
    fn eat_colon(&mut self) -> bool {
        matches!(self.0, [b':', b'0'..=b'9', ..]) && self.eat(b':')
    }

    /// Consumes a fraction, if there is one. Returns it in rounded microseconds, and the number of its digits.
    fn fraction(&mut self) -> (i64, u8) {
        if !self.eat(b'.') {
            return (0, 0);
        }
        let ((micros, digits), (next, _)) = (self.number(6), self.number(1));
        self.number(usize::MAX);
        (micros * 10_i64.pow(6 - digits as u32) + i64::from(next >= 5), digits as u8)
    }

    fn has_more(&self) -> bool {
        !self.0.trim_ascii().is_empty()
    }
}

pub fn datetime(text: &str) -> Option<Reading<NaiveDateTime>> {
    let mut rest = Scanner(text.as_bytes().trim_ascii_start());
    let run = rest.0.iter().take_while(|it| matches!(it, b'0'..=b'9' | b'T')).count();
    let is_packed = matches!(rest.0.get(run), None | Some(b'.'));
    let year_width = if matches!(run, 4 | 8 | 14..) { 4 } else { 2 };
    let (mut parts, mut count, mut year_digits) = ([0; 6], 0, 0);
    while count < parts.len() && rest.is_at_digit() {
        let width = if count == 0 { year_width } else { 2 };
        let (part, digits) = rest.number(if is_packed { width } else { usize::MAX });
        year_digits = if count == 0 { digits } else { year_digits };
        parts[count] = part;
        count += 1;
        if count == parts.len() || (count == 3 && rest.eat(b'T')) {
            continue;
        }
        while let Some(byte) =
            rest.0.first().filter(|it| it.is_ascii_punctuation() || it.is_ascii_whitespace())
        {
            // Spaces may only stand between the date and the time.
            if byte.is_ascii_whitespace() && count != 3 {
                return None;
            }
            rest.0 = &rest.0[1..];
        }
    }
    let (micros, digits) = rest.fraction();
    let has_offset = matches!(rest.0, [b'+' | b'-', ..]);
    let offset = match rest.0 {
        [b'+' | b'-', ..] => {
            zone_offset(str::from_utf8(std::mem::take(&mut rest.0)).ok()?.trim_end())?
        }
        _ => 0,
    };
    let [year, month, day, hour, minute, second] =
        parts.map(|it| u32::try_from(it).unwrap_or(u32::MAX));
    let year = if year_digits == 2 { full_year(year.into()) } else { year.into() };
    let date = NaiveDate::from_ymd_opt(year.try_into().ok()?, month, day)?;
    // MySQL has no leap day in the year 0.
    let moment =
        date.and_hms_opt(hour, minute, second).filter(|_| (year, month, day) != (0, 2, 29))?;
    let value = from_micros(to_micros(moment) + micros - offset)?;
    Some(Reading { value, has_time: count > 3, digits, is_truncated: rest.has_more(), has_offset })
}

/// Whether a text is a date of nothing but zeros.
pub(super) fn is_zero_date(text: &str) -> bool {
    text.matches('0').count() >= 3 && text.chars().all(|it| "0-/:. T".contains(it))
}

/// Whether a text is a date whose month or day is zero, such as `2024-00-00`.
pub fn has_zero_part(text: &str) -> bool {
    let parts: Vec<_> =
        text.trim().split(|it: char| !it.is_ascii_digit()).map(str::parse::<u16>).collect();
    matches!(parts[..], [Ok(..=9999), Ok(month @ ..=12), Ok(day @ ..=31), ..] if month == 0 || day == 0)
}

/// Reads the digits of a number as `[YY]YYMMDD[hhmmss]`, whose leading zeros are missing.
pub(super) fn datetime_of_number(text: &str) -> Option<Reading<NaiveDateTime>> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let number: u64 = whole.parse().ok()?;
    datetime(&match whole.len() {
        ..=6 => format!("{number:06}"),
        7 | 8 => format!("{number:08}"),
        9..=12 => format!("{number:012}.{fraction}"),
        13 | 14 => format!("{number:014}.{fraction}"),
        _ => return None,
    })
}

/// Reads `[-][D ]hh[:mm[:ss]][.f]`, `[-][[hh]mm]ss[.f]`, or the time of a whole moment. The result is in
/// microseconds, and may exceed the range of `TIME`.
pub fn time(text: &str) -> Option<Reading<i64>> {
    if let Some(moment) = moment_with_time(text) {
        return Some(moment.map(of_day));
    }
    // A date with an invalid time is not read as the digits of its year.
    if text
        .trim()
        .split_once(' ')
        .is_some_and(|(day, _)| day.contains('-') && datetime(day).is_some())
        && datetime(text).is_none()
    {
        return None;
    }
    let mut rest = Scanner(text.as_bytes().trim_ascii_start());
    let sign = if rest.eat(b'-') { -1 } else { 1 };
    let (first, len) = rest.number(usize::MAX);
    if (len == 0 && !rest.0.starts_with(b".")) || first > u32::MAX.into() {
        return None;
    }
    let after_spaces = rest.0.trim_ascii_start();
    let has_days =
        after_spaces.len() < rest.0.len() && matches!(after_spaces, [b'0'..=b'9', _, ..]);
    rest.0 = after_spaces;
    let (days, hours) = if has_days { (first, rest.number(usize::MAX).0) } else { (0, first) };
    let mut part = || rest.eat_colon().then(|| rest.number(usize::MAX).0);
    let (hours, minutes, seconds) = match (part(), part()) {
        (None, _) if !has_days => (first / 10_000, first / 100 % 100, first % 100),
        (minutes, seconds) => (hours, minutes.unwrap_or(0), seconds.unwrap_or(0)),
    };
    let (micros, digits) = rest.fraction();
    let has_exponent = matches!(
        rest.0,
        [b'e' | b'E', b'0'..=b'9', ..] | [b'e' | b'E', b'+' | b'-', b'0'..=b'9', ..]
    );
    if minutes > 59 || seconds > 59 || has_exponent {
        return None;
    }
    let value =
        days.min(999) * DAY + hours.min(9999) * HOUR + minutes * MINUTE + seconds * SECOND + micros;
    Some(Reading {
        value: sign * value,
        has_time: true,
        digits,
        is_truncated: rest.has_more(),
        has_offset: false,
    })
}

/// Reads a moment where a time alone could stand as well: `10:11:12` is no date there.
pub fn moment_with_time(text: &str) -> Option<Reading<NaiveDateTime>> {
    let is_packed = text.bytes().take_while(u8::is_ascii_digit).count() >= 12;
    let is_long = text.trim().len() >= 12 && (is_packed || text.trim().contains(' '));
    is_long.then(|| datetime(text)).flatten().filter(|it| it.has_time)
}

/// Reads an offset from UTC, from `-13:59` to `+14:00`, in microseconds.
pub fn zone_offset(text: &str) -> Option<i64> {
    let mut rest = Scanner(text.as_bytes());
    let sign = if rest.eat(b'-') { -1 } else { rest.eat(b'+').then_some(1)? };
    let ((hours, _), (minutes, _)) = (rest.number(2), rest.eat_colon().then(|| rest.number(2))?);
    let offset = sign * (hours * HOUR + minutes * MINUTE);
    (minutes < 60 && !rest.has_more() && offset > -14 * HOUR && offset <= 14 * HOUR)
        .then_some(offset)
}

/// Completes a year of two digits.
pub fn full_year(year: i64) -> i64 {
    match year {
        0..70 => year + 2000,
        70..100 => year + 1900,
        _ => year,
    }
}
