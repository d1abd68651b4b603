//! Functions of dates and times. An invalid date results in null, and in a warning.

use std::fmt::Write;

use bigdecimal::BigDecimal;
use chrono::format::{Parsed, StrftimeItems, parse_and_remainder};
use chrono::{Datelike, Days, Months, NaiveDate, NaiveDateTime, Weekday};

use super::Class::Strict;
use super::text::check_size;
use super::{Argument, Function, INT, IS_NULL, Returns, TEXT, ok};
use crate::datum::time::{self, DAY, HOUR, MINUTE, SECOND, from_micros, to_micros};
use crate::datum::{Type, Value, Zone, notation};
use crate::error::{Error, Result};

const DATE: Returns = |_| Type::Date;
const TIME: Returns = |a| Type::Time(a.iter().map(digits).max().unwrap_or(0));
const DATETIME: Returns = |a| Type::DateTime(digits(&a[0]));

/// A date stays a date if whole days are added. Only its value tells whether a string is one.
const SHIFTED: Returns = |a| {
    if a[0].1.is_none() && !a[0].0.is_moment() && !a[0].0.is_time() {
        return Type::TEXT;
    }
    let is_date = a[0].0 == Type::Date
        || a[0].1.and_then(Value::read_datetime).is_some_and(|it| !it.has_time);
    let digits = match a[2].1.map(Unit::named) {
        Some(Unit::Micros(1)) => 6,
        Some(Unit::Micros(SECOND)) => digits(&a[0]).max(digits(&a[1])),
        Some(Unit::Months(_) | Unit::Micros(DAY..)) if is_date => return Type::Date,
        _ => digits(&a[0]),
    };
    if a[0].0.is_time() { Type::Time(digits) } else { Type::DateTime(digits) }
};

/// A time stays a time if a duration is added.
const MOVED: Returns = |a| {
    let is_time =
        matches!(a[0].0, Type::Time(_)) || a[0].1.is_some_and(|it| moment_of(it).is_none());
    let digits = digits(&a[0]).max(digits(&a[1]));
    if is_time { Type::Time(digits) } else { Type::DateTime(digits) }
};

const SECONDS: Returns = |a| match digits(&a[0]) {
    0 => Type::INT,
    digits => Type::decimal(digits),
};

/// A constant pattern of `STR_TO_DATE` tells which parts the result has.
const PARSED: Returns = |a| {
    let Some(pattern) = a[1].1.map(Value::to_text) else { return Type::DateTime(6) };
    let digits = if has_any(&pattern, "f") { 6 } else { 0 };
    match (has_any(&pattern, OF_DATES), has_any(&pattern, "fHhIiklprSsT")) {
        (true, true) => Type::DateTime(digits),
        (false, true) => Type::Time(digits),
        (_, false) => Type::Date,
    }
};

/// The specifiers for parts of a date.
const OF_DATES: &str = "abcDdejMmUvWwxYy";

/// The bit of a mode of `WEEK` with which there is no week 0: those days belong to the year before.
const WEEK_FROM_ONE: i64 = 2;

pub(super) static ALL: &[Function] = &[
    Strict.of("date", 1..=1, DATE, |a| ok(a[0].clone())),
    Strict.of("time", 1..=1, TIME, |a| ok(a[0].clone())),
    Strict.of("timestamp", 1..=1, DATETIME, |a| ok(a[0].clone())),
    Strict.of("year", 1..=1, INT, |a| field(a, |it| it.year())),
    Strict.of("quarter", 1..=1, INT, |a| field(a, |it| it.month0() / 3 + 1)),
    Strict.of("month", 1..=1, INT, |a| field(a, |it| it.month())),
    Strict.of("day dayofmonth", 1..=1, INT, |a| field(a, |it| it.day())),
    Strict.of("dayofyear", 1..=1, INT, |a| part(a, |it| it.ordinal())),
    Strict.of("dayofweek", 1..=1, INT, |a| part(a, |it| it.weekday().number_from_sunday())),
    Strict.of("weekday", 1..=1, INT, |a| part(a, |it| it.weekday().num_days_from_monday())),
    Strict.of("weekofyear", 1..=1, INT, |a| part(a, |it| it.iso_week().week())),
    Strict.of("to_days", 1..=1, INT, |a| part(a, |it| it.num_days_from_ce() + 365)),
    Strict.of("last_day", 1..=1, DATE, |a| {
        part(a, |it| it.date().with_day(it.num_days_in_month().into()).map(Value::Date))
    }),
    Strict.of("year_month", 1..=1, INT, |a| field(a, |it| it.year() * 100 + it.month() as i32)),
    Strict.of("week", 1..=2, INT, |a| {
        part(a, |it| week(it.date(), a.get(1).map_or(0, Value::to_i64)).1)
    }),
    Strict.of("yearweek", 1..=2, INT, |a| {
        let weeks =
            |it: NaiveDateTime| week(it.date(), a.get(1).map_or(0, Value::to_i64) | WEEK_FROM_ONE);
        ok(a[0].to_datetime().map(weeks).map(|(year, week)| i64::from(year) * 100 + week))
    }),
    Strict.of("from_days", 1..=1, DATE, |a| ok(day_of_year(1, a[0].to_i64().saturating_sub(365)))),
    Strict.of("makedate", 2..=2, DATE, |a| {
        ok(day_of_year(notation::full_year(a[0].to_i64()), a[1].to_i64()))
    }),
    Strict.of("maketime", 3..=3, TIME, |a| {
        let (hours, minutes, micros) =
            (a[0].to_i64().clamp(-999, 999), a[1].to_i64(), seconds(&a[2]));
        let is_valid = (0..60).contains(&minutes) && (0..MINUTE).contains(&micros);
        let sign = if hours < 0 { -1 } else { 1 };
        ok(is_valid.then(|| duration(hours * HOUR + sign * (minutes * MINUTE + micros))))
    }),
    Strict
        .of("addtime", 2..=2, MOVED, |a| ok(a[1].to_time().and_then(|it| add_time(&a[0], it))))
        .warning_if(IS_NULL),
    Strict
        .of("subtime", 2..=2, MOVED, |a| ok(a[1].to_time().and_then(|it| add_time(&a[0], -it))))
        .warning_if(IS_NULL),
    Strict.of("time_format", 2..=2, TEXT, |a| match a[0].to_time() {
        Some(micros) if !has_any(&a[1].to_text(), OF_DATES) => {
            format_duration(micros, &a[1].to_text())
        }
        _ => ok(Value::Null),
    }),
    Strict.of("dayname", 1..=1, TEXT, |a| format(&a[0], "%W")),
    Strict.of("monthname", 1..=1, TEXT, |a| format(&a[0], "%M")),
    Strict.of("date_format", 2..=2, TEXT, |a| format(&a[0], &a[1].to_text())),
    Strict
        .of("str_to_date", 2..=2, PARSED, |a| Ok(parse(&a[0].to_text(), &a[1].to_text())?.0))
        .warning_if(|a, _| !matches!(parse(&a[0].to_text(), &a[1].to_text()), Ok((_, true)))),
    Strict.of("hour", 1..=1, INT, |a| ok(a[0].to_time().map(|it| it.abs() / HOUR))),
    Strict.of("minute", 1..=1, INT, |a| ok(a[0].to_time().map(|it| it.abs() / MINUTE % 60))),
    Strict.of("second", 1..=1, INT, |a| ok(a[0].to_time().map(|it| it.abs() / SECOND % 60))),
    Strict.of("microsecond", 1..=1, INT, |a| ok(a[0].to_time().map(|it| it.abs() % SECOND))),
    Strict.of("time_to_sec", 1..=1, INT, |a| ok(a[0].to_time().map(|it| it / SECOND))),
    Strict.of("sec_to_time", 1..=1, TIME, |a| ok(duration(seconds(&a[0])))),
    Strict.of("unix_timestamp", 1..=1, SECONDS, |a| {
        field(a, |it| {
            BigDecimal::new(
                Some(to_micros(it)).filter(|it| UNIX_TIMES.contains(it)).unwrap_or(0).into(),
                6,
            )
        })
    }),
    Strict.of("from_unixtime", 1..=1, DATETIME, |a| {
        ok(from_micros(seconds(&a[0]))
            .filter(|it| UNIX_TIMES.contains(&to_micros(*it)))
            .map(|it| Value::DateTime(it, 6)))
    }),
    Strict
        .of("date_add adddate timestampadd", 3..=3, SHIFTED, |a| ok(shift(a, 1)))
        .warning_if(IS_NULL),
    Strict.of("date_sub subdate", 3..=3, SHIFTED, |a| ok(shift(a, -1))).warning_if(IS_NULL),
    Strict.of("datediff", 2..=2, INT, |a| {
        ok(both(a).map(|(end, start)| (end.date() - start.date()).num_days()))
    }),
    Strict.of("timestampdiff", 3..=3, INT, |a| {
        ok(both(a).map(|(end, start)| Unit::named(&a[2]).between(start, end)))
    }),
    Strict.of("timediff", 2..=2, TIME, |a| {
        ok(match (moment_of(&a[0]), moment_of(&a[1])) {
            (Some(_), Some(_)) if has_time(&a[0]) != has_time(&a[1]) => None,
            (Some(end), Some(start)) => Some(duration(to_micros(end) - to_micros(start))),
            (None, None) => {
                a[0].to_time().zip(a[1].to_time()).map(|(end, start)| duration(end - start))
            }
            _ => None,
        })
    }),
    Strict.of("convert_tz", 3..=3, DATETIME, |a| {
        let (Some(from), Some(to)) = (zone(&a[1]), zone(&a[2])) else { return ok(Value::Null) };
        // Outside of the range of Unix times, MySQL converts nothing.
        let converted =
            |it| from.utc(it).filter(|it| (SECOND..UNIX_TIMES.end).contains(&to_micros(*it)));
        part(a, |it| Value::DateTime(converted(it).and_then(|it| to.local(it)).unwrap_or(it), 6))
    }),
    // The planner converts between the zone of the session and UTC with these two.
    Strict.of("from_utc", 2..=2, DATETIME, |a| in_zone(a, Zone::local)),
    Strict.of("to_utc", 2..=2, DATETIME, |a| in_zone(a, Zone::utc)),
];

/// The moments that have a Unix time in MySQL, in microseconds: up to 3001-01-18.
const UNIX_TIMES: std::ops::Range<i64> = 0..32_536_771_200 * SECOND;

fn zone(name: &Value) -> Option<Zone> {
    Zone::named(&name.to_text())
}

fn in_zone(
    a: &[Value],
    convert: fn(Zone, NaiveDateTime) -> Option<NaiveDateTime>,
) -> Result<Value> {
    let converted = zone(&a[1]).zip(a[0].to_datetime()).and_then(|(zone, it)| convert(zone, it));
    ok(converted.map_or_else(|| a[0].clone(), |it| Value::DateTime(it, 6)))
}

/// Like [`part`], for a part that is 0 in the zero date.
fn field<T: Into<Value>>(a: &[Value], extract: impl Fn(NaiveDateTime) -> T) -> Result<Value> {
    if a[0].is_zero_date() { ok(0) } else { part(a, extract) }
}

#[derive(Clone, Copy)]
enum Unit {
    Micros(i64),
    Months(i64),
}

impl Unit {
    /// Of a compound unit, it is the last part.
    fn named(name: &Value) -> Unit {
        match name.to_text().rsplit('_').next().unwrap_or_default() {
            "year" => Unit::Months(12),
            "quarter" => Unit::Months(3),
            "month" => Unit::Months(1),
            "week" => Unit::Micros(7 * DAY),
            "day" => Unit::Micros(DAY),
            "hour" => Unit::Micros(HOUR),
            "minute" => Unit::Micros(MINUTE),
            "second" => Unit::Micros(SECOND),
            _ => Unit::Micros(1),
        }
    }

    /// Returns the number of whole units between two moments.
    fn between(self, start: NaiveDateTime, end: NaiveDateTime) -> i64 {
        let month = |it: NaiveDateTime| i64::from(it.year()) * 12 + i64::from(it.month());
        let is_partial = (end.day(), end.time()) < (start.day(), start.time());
        match self {
            Unit::Micros(micros) => (to_micros(end) - to_micros(start)) / micros,
            Unit::Months(_) if end < start => -self.between(end, start),
            Unit::Months(months) => (month(end) - month(start) - i64::from(is_partial)) / months,
        }
    }
}

/// Returns the number of fractional digits of an argument.
fn digits(argument: &Argument<'_>) -> u8 {
    match argument {
        (_, Some(text @ Value::Text(..))) => {
            let of_moment = moment_of(text).and(text.read_datetime()).map(|it| it.digits);
            of_moment.or_else(|| Some(text.read_time()?.digits)).unwrap_or(0)
        }
        (ty, _) if ty.numeric() == Type::Double => 6,
        (ty, _) => ty.scale().min(6),
    }
}

fn part<T: Into<Value>>(a: &[Value], extract: impl Fn(NaiveDateTime) -> T) -> Result<Value> {
    ok(a[0].to_datetime().map(extract))
}

fn both(a: &[Value]) -> Option<(NaiveDateTime, NaiveDateTime)> {
    a[0].to_datetime().zip(a[1].to_datetime())
}

/// Converts seconds to microseconds.
fn seconds(value: &Value) -> i64 {
    (value.to_double() * SECOND as f64).round() as i64
}

fn duration(micros: i64) -> Value {
    // The conversion of the result clamps it to the range of the type, and reports that.
    Value::Time(micros.clamp(-2 * time::TIME_MAX, 2 * time::TIME_MAX), 6)
}

/// Returns the moment of a value, unless it is written as a time alone.
fn moment_of(value: &Value) -> Option<NaiveDateTime> {
    let text = value.to_text();
    value.to_datetime().filter(|_| {
        text.trim_start_matches('-').contains('-') || notation::moment_with_time(&text).is_some()
    })
}

fn has_time(value: &Value) -> bool {
    value.read_datetime().is_some_and(|it| it.has_time)
}

fn add_time(start: &Value, micros: i64) -> Option<Value> {
    match moment_of(start) {
        Some(moment) => Some(Value::DateTime(from_micros(to_micros(moment) + micros)?, 6)),
        None => Some(duration(start.to_time()? + micros)),
    }
}

/// Returns a day by its number from 1, which may lie in a later year.
fn day_of_year(year: i64, day: i64) -> Option<Value> {
    let first = NaiveDate::from_yo_opt(year.try_into().ok()?, 1)?;
    let date = first.checked_add_days(Days::new(u64::try_from(day).ok()?.checked_sub(1)?))?;
    (0..=9999).contains(&date.year()).then_some(Value::Date(date))
}

/// Returns the year and the number of a date's week, in one of the eight modes of `WEEK`.
fn week(date: NaiveDate, mode: i64) -> (i32, i64) {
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

/// Returns the length of an interval as a number of one unit.
fn interval(amount: &Value, unit: &Value) -> Option<(i64, Unit)> {
    let (name, last) = (unit.to_text(), Unit::named(unit));
    let Some((first, _)) = name.split_once('_') else {
        return Some(match last {
            Unit::Micros(SECOND) => (seconds(amount), Unit::Micros(1)),
            _ => (amount.to_i64(), last),
        });
    };
    let parts = [
        ("year", 12),
        ("month", 1),
        ("day", DAY),
        ("hour", HOUR),
        ("minute", MINUTE),
        ("second", SECOND),
    ];
    let (from, to) = (
        parts.iter().position(|it| it.0 == first)?,
        parts.iter().position(|it| name.ends_with(it.0))?,
    );
    // Missing numbers are those on the left.
    let (text, mut sizes) = (amount.to_text(), parts[from..=to].iter().rev());
    let mut numbers = text.rsplit(|it: char| !it.is_ascii_digit()).filter(|it| !it.is_empty());
    let sum = numbers.try_fold(0_i64, |sum, number| {
        sum.checked_add(number.parse::<i64>().ok()?.checked_mul(sizes.next()?.1)?)
    })?;
    let unit = if first == "year" { Unit::Months(1) } else { Unit::Micros(1) };
    Some((if text.trim_start().starts_with('-') { -sum } else { sum }, unit))
}

fn shift(a: &[Value], sign: i64) -> Option<Value> {
    let (amount, unit) = interval(&a[1], &a[2])?;
    let amount = amount.checked_mul(sign)?;
    if let (Value::Time(start, _), Unit::Micros(micros)) = (&a[0], unit) {
        let end = start.checked_add(amount.checked_mul(micros)?)?;
        return (-time::TIME_MAX..=time::TIME_MAX).contains(&end).then_some(Value::Time(end, 6));
    }
    let start = a[0].to_datetime()?;
    let end = match unit {
        Unit::Micros(micros) => to_micros(start).checked_add(amount.checked_mul(micros)?)?,
        Unit::Months(months) => {
            let months = Months::new(amount.checked_mul(months)?.unsigned_abs().try_into().ok()?);
            to_micros(if amount < 0 {
                start.checked_sub_months(months)
            } else {
                start.checked_add_months(months)
            }?)
        }
    };
    let (moment, has_fraction) = (from_micros(end)?, end % SECOND != 0);
    Some(match a[0] {
        Value::Date(_) if matches!(Unit::named(&a[2]), Unit::Months(_) | Unit::Micros(DAY..)) => {
            Value::Date(moment.date())
        }
        _ => Value::DateTime(moment, if has_fraction { 6 } else { 0 }),
    })
}

/// A piece of a pattern of `DATE_FORMAT` or `STR_TO_DATE`.
#[derive(Clone, Copy, PartialEq)]
enum Piece {
    Literal(char),
    /// The letter after a percent sign.
    Specifier(char),
}

fn pieces(pattern: &str) -> impl Iterator<Item = Piece> {
    let mut letters = pattern.chars();
    std::iter::from_fn(move || match letters.next()? {
        '%' => Some(letters.next().map_or(Piece::Literal('%'), Piece::Specifier)),
        other => Some(Piece::Literal(other)),
    })
}

fn has_any(pattern: &str, specifiers: &str) -> bool {
    pieces(pattern).any(|it| matches!(it, Piece::Specifier(letter) if specifiers.contains(letter)))
}

impl Piece {
    /// Translates it for `strftime`, which has no ordinal suffix for `%D`.
    fn to_strftime(self) -> Result<String> {
        let specifier = match self {
            Piece::Specifier(same) if "abdHIjmprSTUwYy".contains(same) => &format!("%{same}"),
            Piece::Specifier('c') => "%-m",
            Piece::Specifier('e' | 'D') => "%-d",
            Piece::Specifier('f') => "%6f",
            Piece::Specifier('h') => "%I",
            Piece::Specifier('i') => "%M",
            Piece::Specifier('k') => "%-H",
            Piece::Specifier('l') => "%-I",
            Piece::Specifier('M') => "%B",
            Piece::Specifier('s') => "%S",
            Piece::Specifier('v') => "%V",
            Piece::Specifier('W') => "%A",
            Piece::Specifier('x') => "%G",
            Piece::Specifier(other @ ('u' | 'V' | 'X')) => {
                return Err(Error::unsupported(&format!("%{other} in the pattern of a date")));
            }
            Piece::Specifier('%') | Piece::Literal('%') => "%%",
            Piece::Specifier(other) | Piece::Literal(other) => &other.to_string(),
        };
        Ok(specifier.to_owned())
    }
}

fn format(value: &Value, pattern: &str) -> Result<Value> {
    let is_zero = value.is_zero_date() && !has_any(pattern, "abDjMUuVvWwXx");
    let Some(moment) = value.to_datetime().or(is_zero.then_some(time::ZERO)) else {
        return ok(Value::Null);
    };
    let mut text = String::new();
    for piece in pieces(pattern) {
        match piece {
            Piece::Specifier('Y') if is_zero => write!(text, "0000"),
            Piece::Specifier('y' | 'm' | 'd') if is_zero => write!(text, "00"),
            Piece::Specifier('c' | 'e') if is_zero => write!(text, "0"),
            Piece::Specifier('u') => write!(text, "{:02}", week(moment.date(), 1).1),
            Piece::Specifier('V') => write!(text, "{:02}", week(moment.date(), WEEK_FROM_ONE).1),
            Piece::Specifier('X') => write!(text, "{:04}", week(moment.date(), WEEK_FROM_ONE).0),
            _ => write!(text, "{}", moment.format(&piece.to_strftime()?)),
        }
        .expect("the specifier is valid");
        if piece == Piece::Specifier('D') {
            text += match moment.day() {
                1 | 21 | 31 => "st",
                2 | 22 => "nd",
                3 | 23 => "rd",
                _ => "th",
            };
        }
        check_size(text.len())?;
    }
    ok(text)
}

/// Formats a time, whose hours may exceed a day.
fn format_duration(micros: i64, pattern: &str) -> Result<Value> {
    let (hours, mut clock) = (micros.abs() / HOUR, String::from(if micros < 0 { "-" } else { "" }));
    for piece in pieces(pattern) {
        clock += &match piece {
            Piece::Specifier('H') => format!("{hours:02}"),
            Piece::Specifier('k') => hours.to_string(),
            Piece::Specifier('T') => format!("{hours:02}:%i:%s"),
            Piece::Specifier(letter) | Piece::Literal(letter @ '%') => format!("%{letter}"),
            Piece::Literal(letter) => letter.to_string(),
        };
    }
    format(&from_micros(micros.abs() % DAY).map(|it| Value::DateTime(it, 6)).into(), &clock)
}

/// Parses a moment or a time of day. Missing parts of the time are zero.
/// Also returns whether all of the text was valid.
fn parse(mut text: &str, pattern: &str) -> Result<(Value, bool)> {
    let (mut parsed, mut micros) = (Parsed::new(), 0);
    for piece in pieces(pattern) {
        text = text.trim_start();
        if text.is_empty() {
            break;
        }
        if piece == Piece::Specifier('f') {
            let digits = text.bytes().take(6).take_while(u8::is_ascii_digit).count();
            micros = format!("{:0<6}", &text[..digits]).parse().unwrap_or(0);
            text = &text[digits..];
            continue;
        }
        let is_short_year = piece == Piece::Specifier('Y')
            && text.bytes().take_while(u8::is_ascii_digit).count() <= 2;
        let piece = if is_short_year { Piece::Specifier('y') } else { piece };
        match parse_and_remainder(&mut parsed, text, StrftimeItems::new(&piece.to_strftime()?)) {
            Ok(rest) if piece == Piece::Specifier('D') => text = rest.get(2..).unwrap_or_default(),
            Ok(rest) => text = rest,
            Err(_) => return Ok((Value::Null, false)),
        }
    }
    let [half, hour, minute, second] =
        [parsed.hour_div_12(), parsed.hour_mod_12(), parsed.minute(), parsed.second()]
            .map(|it| i64::from(it.unwrap_or(0)));
    let time = (12 * half + hour) * HOUR + minute * MINUTE + second * SECOND + micros;
    let moment = || from_micros(to_micros(parsed.to_naive_date().ok()?.into()) + time);
    let value = match has_any(pattern, OF_DATES) {
        _ if second > 59 => None,
        true => moment().map(|it| Value::DateTime(it, 6)),
        false => Some(duration(time)),
    };
    let is_valid = value.is_some() && text.trim().is_empty();
    Ok((value.into(), is_valid))
}
