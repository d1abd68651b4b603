//! Functions of dates and times. An invalid date results in null, and in a warning.

use bigdecimal::BigDecimal;

use chrono::{Datelike, Days, Months, NaiveDate, NaiveDateTime};

use super::Class::Strict;
use super::date_pattern::{OF_DATES, format, format_duration, has_any, parse};
use super::week::{WEEK_FROM_ONE, week};
use super::{Argument, Function, INT, IS_NULL, Returns, TEXT, ok};
use crate::datum::time::{self, DAY, HOUR, MINUTE, SECOND, from_micros, to_micros};
use crate::datum::{Context, Type, Value, Zone, notation};
use crate::error::{Result, bail};

const DATE: Returns = |_| Type::Date;
const TIME: Returns = |a| Type::Time(a.iter().map(digits).max().unwrap_or(0));
const DATETIME: Returns = |a| Type::DateTime(moment_digits(&a[0]));

/// A date stays a date if whole days are added. Only its value tells whether a string is one.
const SHIFTED: Returns = |a| {
    if !a[0].0.is_temporal() {
        return Type::TEXT;
    }
    let is_date = a[0].0 == Type::Date;
    let digits = match a[2].1.map(Unit::named) {
        Some(Unit::Micros(1)) => 6,
        Some(Unit::Micros(SECOND)) if a[2].1.is_some_and(|it| it.to_text() == "second") => {
            digits(&a[0]).max(type_digits(&a[1].0))
        }
        Some(Unit::Months(_) | Unit::Micros(DAY..)) if is_date => return Type::Date,
        _ => digits(&a[0]),
    };
    if a[0].0.is_time() { Type::Time(digits) } else { Type::DateTime(digits) }
};

/// A time stays a time if a duration is added. Only its value tells whether a string is one.
const MOVED: Returns = |a| {
    if !a[0].0.is_temporal() {
        return Type::TEXT;
    }
    let digits = digits(&a[0]).max(digits(&a[1]));
    if a[0].0.is_time() { Type::Time(digits) } else { Type::DateTime(digits) }
};

/// A time whose seconds are the last argument.
const OF_SECONDS: Returns = |a| Type::Time(type_digits(&a[a.len() - 1].0));
const SINCE_EPOCH: Returns = |a| Type::DateTime(type_digits(&a[0].0));

const SECONDS: Returns = |a| match moment_digits(&a[0]) {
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
    Strict.of("to_seconds", 1..=1, INT, |a| {
        part(a, |it| (i64::from(it.num_days_from_ce() + 365) * DAY + time::of_day(it)) / SECOND)
    }),
    Strict.of("period_add", 2..=2, INT, |a| {
        let months = months_of_period(&a[0])? + i128::from(a[1].to_i64());
        ok(Value::Int(months / 12 * 100 + months % 12 + 1))
    }),
    Strict.of("period_diff", 2..=2, INT, |a| {
        ok(Value::Int(months_of_period(&a[0])? - months_of_period(&a[1])?))
    }),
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
    Strict.of("from_days", 1..=1, DATE, |a| match a[0].to_i64() {
        ..366 => ok(Type::Date.zero()),
        days => ok(day_of_year(1, days - 365)),
    }),
    Strict.of("makedate", 2..=2, DATE, |a| {
        ok(day_of_year(notation::full_year(a[0].to_i64()), a[1].to_i64()))
    }),
    Strict.of("maketime", 3..=3, OF_SECONDS, |a| {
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
    // Unlike the four above, EXTRACT keeps the sign.
    Strict.of("extract_time", 2..=2, INT, |a| {
        ok(a[0].to_time().map(|it| {
            let (hour, minute, second) = (it / HOUR, it / MINUTE % 60, it / SECOND % 60);
            match &*a[1].to_text() {
                "hour" => hour,
                "minute" => minute,
                "second" => second,
                "hour_minute" => hour * 100 + minute,
                "hour_second" => (hour * 100 + minute) * 100 + second,
                "minute_second" => minute * 100 + second,
                _ => it % SECOND,
            }
        }))
    }),
    Strict.of("time_to_sec", 1..=1, INT, |a| ok(a[0].to_time().map(|it| it / SECOND))),
    Strict.of("sec_to_time", 1..=1, OF_SECONDS, |a| ok(duration(seconds(&a[0])))),
    Strict
        .of("unix_timestamp", 1..=1, SECONDS, |a| {
            let micros = a[0].to_datetime().map(to_micros).filter(|it| UNIX_TIMES.contains(it));
            ok(BigDecimal::new(micros.unwrap_or(0).into(), 6))
        })
        .warning_if(|a, _| Context::DateParts.read(a[0].clone()).1.is_some()),
    Strict.of("from_unixtime", 1..=1, SINCE_EPOCH, |a| {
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
    Strict
        .of("timediff", 2..=2, TIME, |a| {
            let read = if has_date(a) { Value::to_datetime } else { moment_of };
            ok(match (read(&a[0]), read(&a[1])) {
                (Some(_), Some(_)) if has_time(&a[0]) != has_time(&a[1]) => None,
                (Some(end), Some(start)) => Some(duration(to_micros(end) - to_micros(start))),
                (None, None) => {
                    a[0].to_time().zip(a[1].to_time()).map(|(end, start)| duration(end - start))
                }
                _ => None,
            })
        })
        .warning_if(|a, result| {
            let is_valid = |it: &Value| {
                if has_date(a) { it.to_datetime().is_some() } else { it.to_time().is_some() }
            };
            result.is_null() && a.iter().any(|it| it.is_string() && !is_valid(it))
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

/// Returns the months since the year 0 of a number of the form `YYMM` or `YYYYMM`.
fn months_of_period(period: &Value) -> Result<i128> {
    let (year, month) = (period.to_i64() / 100, period.to_i64() % 100);
    if !(1..=12).contains(&month) {
        bail!(WrongArguments, "Incorrect period: '{period}'");
    }
    Ok(i128::from(notation::full_year(year)) * 12 + i128::from(month - 1))
}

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

/// Returns the number of fractional digits of an argument that is read as a time.
fn digits((ty, constant): &Argument<'_>) -> u8 {
    let read = constant.filter(|it| it.is_string()).and_then(Value::read_time);
    read.map_or_else(|| type_digits(ty), |it| it.digits)
}

/// Returns the number of fractional digits of an argument that is read as a date.
fn moment_digits((ty, constant): &Argument<'_>) -> u8 {
    match constant.filter(|it| it.is_string()) {
        Some(text) if text.means_zero_date() => 0,
        Some(text) if let Some(read) = text.read_datetime() => read.digits,
        _ => type_digits(ty),
    }
}

fn type_digits(ty: &Type) -> u8 {
    if ty.numeric() == Type::Double { 6 } else { ty.scale().min(6) }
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

/// Returns the moment of a value where a time could stand as well. Text is one only if it has a day and a time.
fn moment_of(value: &Value) -> Option<NaiveDateTime> {
    value.to_datetime().filter(|_| {
        Type::of(value).is_moment() || notation::moment_with_time(&value.to_text()).is_some()
    })
}

fn has_time(value: &Value) -> bool {
    value.read_datetime().is_some_and(|it| it.has_time)
}

fn add_time(start: &Value, micros: i64) -> Option<Value> {
    let digits = |end: i64| if end % SECOND == 0 { 0 } else { 6 };
    if let Some(end) = moment_of(start).map(|it| to_micros(it) + micros) {
        return Some(Value::DateTime(from_micros(end)?, digits(end)));
    }
    let end = start.to_time()? + micros;
    Some(match start {
        Value::Time(..) => duration(end),
        _ => Type::Time(digits(end)).cast(duration(end)),
    })
}

/// Returns a day by its number from 1, which may lie in a later year.
fn day_of_year(year: i64, day: i64) -> Option<Value> {
    let first = NaiveDate::from_yo_opt(year.try_into().ok()?, 1)?;
    let date = first.checked_add_days(Days::new(u64::try_from(day).ok()?.checked_sub(1)?))?;
    (0..=9999).contains(&date.year()).then_some(Value::Date(date))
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

/// Whether an amount is valid for the unit of an `INTERVAL`.
pub fn is_interval(amount: &Value, unit: &str) -> bool {
    interval(amount, &unit.into()).is_some()
}

fn has_date(arguments: &[Value]) -> bool {
    arguments.iter().any(|it| Type::of(it).is_moment())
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
