//! Patterns of `DATE_FORMAT`, `TIME_FORMAT` and `STR_TO_DATE`.

use std::fmt::Write;

use chrono::format::{Parsed, StrftimeItems, parse_and_remainder};
use chrono::{Datelike, Timelike};

use super::ok;
use super::text::check_size;
use super::week::{WEEK_FROM_ONE, week};
use crate::datum::Value;
use crate::datum::time::{self, DAY, HOUR, MINUTE, SECOND, from_micros, to_micros};
use crate::error::{Error, Result};

/// The specifiers for parts of a date.
pub(super) const OF_DATES: &str = "abcDdejMmUvWwxYy";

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

pub(super) fn has_any(pattern: &str, specifiers: &str) -> bool {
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

pub(super) fn format(value: &Value, pattern: &str) -> Result<Value> {
    let is_zero = value.is_zero_date() && !has_any(pattern, "abDjMUuVvWwXx");
    let Some(moment) =
        value.to_datetime().or(is_zero.then_some(time::ZERO)).filter(|_| !pattern.is_empty())
    else {
        return ok(Value::Null);
    };
    let mut text = String::with_capacity(32);
    for piece in pieces(pattern) {
        match piece {
            Piece::Specifier('Y') if is_zero => write!(text, "0000"),
            Piece::Specifier('y' | 'm' | 'd') if is_zero => write!(text, "00"),
            Piece::Specifier('c' | 'e') if is_zero => write!(text, "0"),
            Piece::Specifier('u') => write!(text, "{:02}", week(moment.date(), 1).1),
            Piece::Specifier('V') => write!(text, "{:02}", week(moment.date(), WEEK_FROM_ONE).1),
            Piece::Specifier('X') => write!(text, "{:04}", week(moment.date(), WEEK_FROM_ONE).0),
            // Reports group by these, and `strftime` would parse a pattern for each.
            Piece::Literal(letter) => text.write_char(letter),
            Piece::Specifier('Y') => write!(text, "{:04}", moment.year()),
            Piece::Specifier('m') => write!(text, "{:02}", moment.month()),
            Piece::Specifier('d') => write!(text, "{:02}", moment.day()),
            Piece::Specifier('H') => write!(text, "{:02}", moment.hour()),
            Piece::Specifier('i') => write!(text, "{:02}", moment.minute()),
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
pub(super) fn format_duration(micros: i64, pattern: &str) -> Result<Value> {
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
pub(super) fn parse(mut text: &str, pattern: &str) -> Result<(Value, bool)> {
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
        false => Some(Value::Time(time, 6)),
    };
    let is_valid = value.is_some() && text.trim().is_empty();
    Ok((value.into(), is_valid))
}
