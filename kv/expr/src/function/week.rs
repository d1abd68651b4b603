//! The numbering of weeks.

use chrono::{Datelike, NaiveDate, Weekday};

/// The bit of a mode of `WEEK` with which there is no week 0: those days belong to the year before.
pub(super) const WEEK_FROM_ONE: i64 = 2;

/// Returns the year and the number of a date's week, in one of the eight modes of `WEEK`.
pub(super) fn week(date: NaiveDate, mode: i64) -> (i32, i64) {
    let first_day = if mode & 1 == 0 { Weekday::Sun } else { Weekday::Mon };
    // Week 1 is the first with four days in its year, or the first whole one.
    let day_in_first = if matches!(mode & 7, 1 | 3 | 4 | 6) { 4 } else { 7 };
    let number = |year| {
        let day = NaiveDate::from_yo_opt(year, day_in_first).expect("years have four digits");
        (year, (date - day.week(first_day).first_day()).num_days().div_euclid(7) + 1)
    };
    let mut neighbours = [1, 0, -1].into_iter().map(|shift| number(date.year() + shift));
    let from_one = neighbours.find(|(_, week)| mode & WEEK_FROM_ONE != 0 && *week > 0);
    from_one.unwrap_or_else(|| number(date.year()))
}
