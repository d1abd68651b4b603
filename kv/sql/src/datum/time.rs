//! Dates and times in MySQL's notations. Durations are in microseconds.

use std::fmt;

use chrono::{DateTime, Datelike, NaiveDate, NaiveDateTime};

pub(crate) const SECOND: i64 = 1_000_000;
pub(crate) const MINUTE: i64 = 60 * SECOND;
pub(crate) const HOUR: i64 = 60 * MINUTE;
pub(crate) const DAY: i64 = 24 * HOUR;

/// The greatest `TIME`: 838:59:59.
pub(crate) const TIME_MAX: i64 = 839 * HOUR - SECOND;

/// Returns the microseconds since 1970.
pub(crate) fn to_micros(moment: NaiveDateTime) -> i64 {
    moment.and_utc().timestamp_micros()
}

/// Inverse of [`to_micros`]; `None` outside of the years 0 to 9999.
pub(crate) fn from_micros(micros: i64) -> Option<NaiveDateTime> {
    Some(DateTime::from_timestamp_micros(micros)?.naive_utc())
        .filter(|it| (0..=9999).contains(&it.year()))
}

/// Returns the time since midnight.
pub(crate) fn of_day(moment: NaiveDateTime) -> i64 {
    to_micros(moment).rem_euclid(DAY)
}

/// Returns the resolution in microseconds of a time with `digits` fractional digits.
pub(crate) fn resolution(digits: u8) -> i64 {
    10_i64.pow(6 - u32::from(digits.min(6)))
}

pub(super) fn round(micros: i64, digits: u8) -> i64 {
    let step = resolution(digits);
    (micros + step / 2).div_euclid(step) * step
}

/// Parses `YYYY-MM-DD[ hh:mm[:ss[.ffffff]][+hh:mm]]` or `YYYYMMDD[hhmmss]`.
pub(super) fn parse_datetime(text: &str) -> Option<NaiveDateTime> {
    let text = text.trim().trim_end_matches('Z');
    let (date, time) = match text.bytes().take_while(u8::is_ascii_digit).count() {
        8 | 14 => (vec![&text[..4], &text[4..6], &text[6..8]], &text[8..]),
        _ => {
            let (date, time) = text.split_once([' ', 'T']).unwrap_or((text, ""));
            (date.splitn(3, ['-', '/', '.']).collect(), time)
        }
    };
    let [year, month, day] = date[..] else { return None };
    let year = match (year.len(), year.parse::<i32>().ok()?) {
        (2, year @ ..70) => year + 2000,
        (2, year) => year + 1900,
        (_, year) => year,
    };
    let date = NaiveDate::from_ymd_opt(year, month.parse().ok()?, day.parse().ok()?)?;
    let (time, offset) = time.split_at(time.find(['+', '-']).unwrap_or(time.len()));
    let parse = |text: &str| {
        if text.is_empty() { Some(0) } else { parse_time(text).filter(|it| it.abs() < DAY) }
    };
    from_micros(to_micros(date.into()) + parse(time)? - parse(offset)?)
}

/// Parses `[-][D ]hh:mm[:ss][.ffffff]` or `[-]hhmmss[.ffffff]`.
pub(super) fn parse_time(text: &str) -> Option<i64> {
    let number = |text: &str| text.parse::<u32>().ok().filter(|it| *it < 10_000_000).map(i64::from);
    let text = text.trim();
    let (sign, text) = text.strip_prefix('-').map_or((1, text), |rest| (-1, rest));
    let (days, text) = text.split_once(' ').unwrap_or(("0", text));
    let (text, fraction) = text.split_once('.').unwrap_or((text, ""));
    let (hours, minutes, seconds) =
        match text.splitn(3, ':').map(number).collect::<Option<Vec<_>>>()?[..] {
            [packed] => (packed / 10_000, packed / 100 % 100, packed % 100),
            [hours, minutes] => (hours, minutes, 0),
            [hours, minutes, seconds] => (hours, minutes, seconds),
            _ => return None,
        };
    let micros = number(days)? * DAY
        + hours * HOUR
        + minutes * MINUTE
        + seconds * SECOND
        + number(&format!("{fraction:0<6.6}"))?;
    (minutes < 60 && seconds < 60 && micros <= TIME_MAX).then_some(sign * micros)
}

pub(super) fn write(f: &mut fmt::Formatter<'_>, micros: i64, digits: u8) -> fmt::Result {
    let (sign, micros) = (if micros < 0 { "-" } else { "" }, micros.saturating_abs());
    write!(
        f,
        "{sign}{:02}:{:02}:{:02}",
        micros / HOUR,
        micros / MINUTE % 60,
        micros / SECOND % 60
    )?;
    match usize::from(digits) {
        0 => Ok(()),
        width => write!(f, ".{:0width$}", micros % SECOND / resolution(digits)),
    }
}
