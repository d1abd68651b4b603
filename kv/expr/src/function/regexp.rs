//! Functions of regular expressions.

mod dialect;
mod pattern;

use std::ops::Range;

use super::Class::Characters;
use super::text::{check_size, collation};
use super::{Function, INT, STRING, ok};
use crate::datum::Value;
use crate::error::{Result, bail, error};
use pattern::{Groups, Mode, Pattern};

/// More states than the engine accepts.
const STATES_MAX: usize = 1 << 20;

pub(super) static ALL: &[Function] = &[
    Characters.of("regexp_like", 2..=3, INT, |a| {
        search(a, 2, |pattern, text| ok(pattern.is_match(text)))
    }),
    Characters.of("regexp_substr", 2..=5, STRING, |a| {
        search(a, 4, |pattern, text| {
            ok(nth(pattern, text, start(text, a.get(2))?, a.get(3)).map(|it| text[it].to_owned()))
        })
    }),
    Characters.of("regexp_instr", 2..=6, INT, |a| {
        search(a, 5, |pattern, text| {
            // Unlike the other functions, it does not see what precedes the position.
            let start = start(text, a.get(2))?;
            let found = nth(pattern, &text[start..], 0, a.get(3));
            let offset = match a.get(4).map_or(0, Value::to_i64) {
                0 => found.map(|it| it.start),
                1 => found.map(|it| it.end),
                _ => bail!(
                    WrongArguments,
                    "Incorrect arguments to regexp_instr: return_option must be 1 or 0"
                ),
            };
            ok(offset.map_or(0, |it| text[..start + it].chars().count() + 1))
        })
    }),
    Characters.of("regexp_replace", 3..=6, STRING, |a| {
        search(a, 5, |pattern, text| replace(a, pattern, text))
    }),
];

/// Returns an upper estimate of the steps of a search. Each counted repetition copies a part of the pattern.
pub(super) fn steps(a: &[Value]) -> usize {
    let pattern = a[1].to_text();
    let mut states = pattern.len();
    for (at, _) in pattern.match_indices('{') {
        let bounds = pattern[at + 1..].split(['{', '}']).next().unwrap_or_default().split(',');
        let count = bounds.filter_map(|it| it.trim().parse::<usize>().ok()).fold(1, usize::max);
        states = match pattern[..at].trim_end().ends_with([')', '}', '?', '*', '+']) {
            true => states.saturating_mul(count),
            false => states.saturating_add(count),
        };
    }
    states.min(STATES_MAX).saturating_mul(a[0].memory_bytes())
}

/// Returns the offset of a position in characters from 1.
fn start(subject: &str, position: Option<&Value>) -> Result<usize> {
    let mut offsets = subject.char_indices().map(|it| it.0).chain([subject.len()]);
    let skipped = usize::try_from(position.map_or(1, Value::to_i64).saturating_sub(1)).ok();
    skipped
        .and_then(|it| offsets.nth(it))
        .ok_or_else(|| error!(WrongArguments, "Index out of bounds in regular expression search"))
}

/// Finds an occurrence, which is counted from 1.
fn nth(
    pattern: &Pattern,
    text: &str,
    start: usize,
    number: Option<&Value>,
) -> Option<Range<usize>> {
    let number = number.map_or(1, Value::to_i64).max(1);
    pattern.matches(text, start).nth(number as usize - 1).map(|(whole, _)| whole)
}

/// Calls `find` with the pattern and the text. The argument at `flags` is the optional match type.
fn search(
    a: &[Value],
    flags: usize,
    find: impl Fn(&Pattern, &str) -> Result<Value>,
) -> Result<Value> {
    let (text, flags) = (a[0].to_text(), a.get(flags).map(Value::to_text).unwrap_or_default());
    if !flags.chars().all(|it| "cimnu".contains(it)) {
        bail!(WrongArguments, "Invalid match mode flag in regular expression");
    }
    let mode = Mode {
        ignores_case: flags
            .rmatches(['c', 'i'])
            .next()
            .map_or(collation(a).ignores_case(), |it| it == "i"),
        is_multiline: flags.contains('m'),
        dot_matches_lines: flags.contains('n'),
        has_unix_lines: flags.contains('u'),
    };
    find(&*Pattern::for_text(&a[1].to_text(), mode, &text)?, &text)
}

/// Replaces the matches from a position on: all of them, or one occurrence.
fn replace(a: &[Value], pattern: &Pattern, text: &str) -> Result<Value> {
    let (replacement, start) = (a[2].to_text(), start(text, a.get(3))?);
    let (mut result, mut end) = (String::new(), 0);
    let (skipped, count) = match a.get(4).map_or(0, Value::to_i64) {
        _ if text.is_empty() => (0, 0),
        0 => (0, usize::MAX),
        number => (number.max(1) as usize - 1, 1),
    };
    for (whole, groups) in pattern.matches(text, start).skip(skipped).take(count) {
        result += &text[end..whole.start];
        expand(&mut result, &replacement, &groups, text)?;
        end = whole.end;
    }
    ok(result + &text[end..])
}

/// Appends a replacement, in which `$1` is the first group, and a backslash quotes the next character.
fn expand(result: &mut String, replacement: &str, groups: &Groups, text: &str) -> Result<()> {
    let mut letters = replacement.chars();
    while let Some(letter) = letters.next() {
        match letter {
            '\\' => result.extend(letters.next()),
            '$' => {
                let number = letters.next().and_then(|it| it.to_digit(10)).map(|it| it as usize);
                let number = number.filter(|it| *it < groups.len()).ok_or_else(|| {
                    error!(WrongArguments, "A $ in the replacement names no group")
                })?;
                *result += groups[number].clone().map_or("", |it| &text[it]);
            }
            other => result.push(other),
        }
        check_size(result.len())?;
    }
    Ok(())
}
