//! Arithmetic of dates and times. Durations are in microseconds.

use std::ops::Range;

use chrono::{DateTime, Datelike, NaiveDate, NaiveDateTime, NaiveTime};

pub const SECOND: i64 = 1_000_000;
pub const MINUTE: i64 = 60 * SECOND;
pub const HOUR: i64 = 60 * MINUTE;
pub const DAY: i64 = 24 * HOUR;

/// The greatest `TIME`: 838:59:59.
pub const TIME_MAX: i64 = 839 * HOUR - SECOND;

/// The values of `TIMESTAMP`, in microseconds since 1970.
pub(super) const TIMESTAMPS: Range<i64> = SECOND..(1 << 31) * SECOND;

/// The moment that stands for the zero date `0000-00-00`, in values, rows and keys. It sorts before all others.
pub const ZERO: NaiveDateTime =
    NaiveDate::from_ymd_opt(-1, 1, 1).expect("it is a date").and_time(NaiveTime::MIN);

/// Like [`from_micros`], but also returns [`ZERO`].
pub fn from_stored(micros: i64) -> Option<NaiveDateTime> {
    from_micros(micros).or_else(|| (micros == to_micros(ZERO)).then_some(ZERO))
}

/// Returns the microseconds since 1970.
pub fn to_micros(moment: NaiveDateTime) -> i64 {
    moment.and_utc().timestamp_micros()
}

/// Inverse of [`to_micros`]; `None` outside of the years 0 to 9999.
pub fn from_micros(micros: i64) -> Option<NaiveDateTime> {
    Some(DateTime::from_timestamp_micros(micros)?.naive_utc())
        .filter(|it| (0..=9999).contains(&it.year()))
}

/// Returns the time since midnight.
pub fn of_day(moment: NaiveDateTime) -> i64 {
    to_micros(moment).rem_euclid(DAY)
}

/// Returns the resolution in microseconds of a time with `digits` fractional digits.
pub fn resolution(digits: u8) -> i64 {
    10_i64.pow(6 - u32::from(digits.min(6)))
}

pub(super) fn round(micros: i64, digits: u8) -> i64 {
    let step = resolution(digits);
    (micros + step / 2).div_euclid(step) * step
}
