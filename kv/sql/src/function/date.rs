//! Functions of dates and times. An invalid date results in null.

use std::fmt::Write;

use chrono::format::{Parsed, StrftimeItems, parse_and_remainder};
use chrono::{Datelike, Months, NaiveDateTime};

use super::Class::Strict;
use super::text::check_size;
use super::{Argument, Function, INT, Returns, TEXT, ok};
use crate::error::{Error, Result};
use crate::value::time::{self, DAY, HOUR, MINUTE, SECOND, from_micros, to_micros};
use crate::value::{Type, Value};

const DATE: Returns = |_| Type::Date;
const TIME: Returns = |a| Type::Time(a.iter().map(digits).max().unwrap_or(0));
const DATETIME: Returns = |a| Type::DateTime(digits(&a[0]));

/// A date stays a date if whole days are added.
const SHIFTED: Returns = |a| {
    let is_date =
        a[0].0 == Type::Date || a[0].1.is_some_and(|it| it.to_text().len() <= "YYYY-MM-DD".len());
    match a[2].1.map(Unit::named) {
        Some(Unit::Micros(1)) => Type::DateTime(6),
        Some(Unit::Months(_) | Unit::Micros(DAY..)) if is_date => Type::Date,
        _ => DATETIME(a),
    }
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

pub(super) static ALL: &[Function] = &[
    Strict.of("date", 1..=1, DATE, |a| ok(a[0].clone())),
    Strict.of("time", 1..=1, TIME, |a| ok(a[0].clone())),
    Strict.of("timestamp", 1..=1, DATETIME, |a| ok(a[0].clone())),
    Strict.of("year", 1..=1, INT, |a| part(a, |it| it.year())),
    Strict.of("quarter", 1..=1, INT, |a| part(a, |it| it.month0() / 3 + 1)),
    Strict.of("month", 1..=1, INT, |a| part(a, |it| it.month())),
    Strict.of("day dayofmonth", 1..=1, INT, |a| part(a, |it| it.day())),
    Strict.of("dayofyear", 1..=1, INT, |a| part(a, |it| it.ordinal())),
    Strict.of("dayofweek", 1..=1, INT, |a| part(a, |it| it.weekday().number_from_sunday())),
    Strict.of("weekday", 1..=1, INT, |a| part(a, |it| it.weekday().num_days_from_monday())),
    Strict.of("weekofyear", 1..=1, INT, |a| part(a, |it| it.iso_week().week())),
    Strict.of("to_days", 1..=1, INT, |a| part(a, |it| it.num_days_from_ce() + 365)),
    Strict.of("last_day", 1..=1, DATE, |a| {
        part(a, |it| it.date().with_day(it.num_days_in_month().into()).map(Value::Date))
    }),
    Strict.of("week", 1..=1, INT, |a| format(&a[0], "%U")),
    Strict.of("dayname", 1..=1, TEXT, |a| format(&a[0], "%W")),
    Strict.of("monthname", 1..=1, TEXT, |a| format(&a[0], "%M")),
    Strict.of("date_format", 2..=2, TEXT, |a| format(&a[0], &a[1].to_text())),
    Strict.of("str_to_date", 2..=2, PARSED, |a| parse(&a[0].to_text(), &a[1].to_text())),
    Strict.of("hour", 1..=1, INT, |a| ok(a[0].to_time().map(|it| it.abs() / HOUR))),
    Strict.of("minute", 1..=1, INT, |a| ok(a[0].to_time().map(|it| it.abs() / MINUTE % 60))),
    Strict.of("second", 1..=1, INT, |a| ok(a[0].to_time().map(|it| it.abs() / SECOND % 60))),
    Strict.of("microsecond", 1..=1, INT, |a| ok(a[0].to_time().map(|it| it.abs() % SECOND))),
    Strict.of("time_to_sec", 1..=1, INT, |a| ok(a[0].to_time().map(|it| it / SECOND))),
    Strict.of("sec_to_time", 1..=1, TIME, |a| ok(duration(seconds(&a[0])))),
    Strict.of("unix_timestamp", 1..=1, INT, |a| part(a, |it| to_micros(it).max(0) / SECOND)),
    Strict.of("from_unixtime", 1..=1, DATETIME, |a| {
        ok(from_micros(seconds(&a[0])).map(|it| Value::DateTime(it, 6)))
    }),
    Strict.of("date_add adddate timestampadd", 3..=3, SHIFTED, |a| ok(shift(a, a[1].to_i64()))),
    Strict.of("date_sub subdate", 3..=3, SHIFTED, |a| ok(shift(a, a[1].to_i64().saturating_neg()))),
    Strict.of("datediff", 2..=2, INT, |a| {
        ok(both(a).map(|(end, start)| (end.date() - start.date()).num_days()))
    }),
    Strict.of("timestampdiff", 3..=3, INT, |a| {
        ok(both(a).map(|(end, start)| Unit::named(&a[2]).between(start, end)))
    }),
    Strict.of("timediff", 2..=2, TIME, |a| {
        let moments = both(a).map(|(end, start)| (to_micros(end), to_micros(start)));
        ok(moments.or(a[0].to_time().zip(a[1].to_time())).map(|(end, start)| duration(end - start)))
    }),
    Strict.of("convert_tz", 3..=3, DATETIME, |a| {
        // Named zones give null, as in a MySQL without time zone tables.
        let offsets = a[1].to_time().zip(a[2].to_time());
        part(a, |it| {
            offsets
                .and_then(|(from, to)| from_micros(to_micros(it) - from + to))
                .map(|it| Value::DateTime(it, 6))
        })
    }),
];

#[derive(Clone, Copy)]
enum Unit {
    Micros(i64),
    Months(i64),
}

impl Unit {
    fn named(name: &Value) -> Unit {
        match &*name.to_text() {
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
        (_, Some(Value::Text(text, _))) => {
            text.split_once('.').map_or(0, |(_, it)| it.len().min(6) as u8)
        }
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
    Value::Time(micros.clamp(-time::TIME_MAX, time::TIME_MAX), 6)
}

fn shift(a: &[Value], amount: i64) -> Option<Value> {
    let start = a[0].to_datetime()?;
    let end = match Unit::named(&a[2]) {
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
    Some(Value::DateTime(from_micros(end)?, 6))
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
    let Some(moment) = value.to_datetime() else { return ok(Value::Null) };
    let mut text = String::new();
    for piece in pieces(pattern) {
        write!(text, "{}", moment.format(&piece.to_strftime()?)).expect("the specifier is valid");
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

/// Parses a moment or a time of day. Text after the pattern is ignored, and missing parts of the time are zero.
fn parse(mut text: &str, pattern: &str) -> Result<Value> {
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
        match parse_and_remainder(&mut parsed, text, StrftimeItems::new(&piece.to_strftime()?)) {
            Ok(rest) if piece == Piece::Specifier('D') => text = rest.get(2..).unwrap_or_default(),
            Ok(rest) => text = rest,
            Err(_) => return ok(Value::Null),
        }
    }
    let [half, hour, minute, second] =
        [parsed.hour_div_12(), parsed.hour_mod_12(), parsed.minute(), parsed.second()]
            .map(|it| i64::from(it.unwrap_or(0)));
    let time = (12 * half + hour) * HOUR + minute * MINUTE + second * SECOND + micros;
    let moment = || from_micros(to_micros(parsed.to_naive_date().ok()?.into()) + time);
    match has_any(pattern, OF_DATES) {
        _ if second > 59 => ok(Value::Null),
        true => ok(moment().map(|it| Value::DateTime(it, 6))),
        false => ok(duration(time)),
    }
}
