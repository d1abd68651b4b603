//! Functions of regular expressions.
//!
//! The engine knows the case and the classes of ASCII only. So other letters are brought to lower case before a search
//! that ignores case, and a class of letters is refused for text that has such letters.

use std::borrow::Cow;
use std::ops::Range;

use regex_lite::{Captures, Regex, RegexBuilder};

use super::Class::Characters;
use super::text::{check_size, collation};
use super::{Function, INT, STRING, ok};
use crate::datum::Value;
use crate::error::{Error, Result, bail, error};

/// Parts of a pattern whose meaning depends on which characters are letters.
const LETTER_CLASSES: [&str; 10] = [
    "\\w",
    "\\W",
    "\\b",
    "\\B",
    "[:alpha:]",
    "[:alnum:]",
    "[:upper:]",
    "[:lower:]",
    "[:print:]",
    "[:graph:]",
];

/// More states than the engine accepts.
const STATES_MAX: usize = 1 << 20;

pub(super) static ALL: &[Function] = &[
    Characters.of("regexp_like", 2..=3, INT, |a| {
        search(a, 2, |regex, subject| ok(regex.is_match(subject)))
    }),
    Characters.of("regexp_substr", 2..=5, STRING, |a| {
        search(a, 4, |regex, subject| {
            ok(nth(&a[2..], regex, subject)?.map(|it| a[0].to_text()[it].to_owned()))
        })
    }),
    Characters.of("regexp_instr", 2..=6, INT, |a| {
        search(a, 5, |regex, subject| {
            let found = nth(&a[2..], regex, subject)?;
            let offset = match a.get(4).map_or(0, Value::to_i64) {
                0 => found.map(|it| it.start),
                1 => found.map(|it| it.end),
                _ => bail!(
                    WrongArguments,
                    "Incorrect arguments to regexp_instr: return_option must be 1 or 0"
                ),
            };
            ok(offset.map_or(0, |it| subject[..it].chars().count() + 1))
        })
    }),
    Characters.of("regexp_replace", 3..=6, STRING, |a| {
        search(a, 5, |regex, subject| replace(a, regex, subject))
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

/// Finds the match that the optional arguments name: a position, and an occurrence.
fn nth(options: &[Value], regex: &Regex, subject: &str) -> Result<Option<Range<usize>>> {
    let (start, number) =
        (start(subject, options.first())?, options.get(1).map_or(1, Value::to_i64).max(1));
    let found = regex.find_iter(&subject[start..]).nth(number as usize - 1);
    Ok(found.map(|it| start + it.start()..start + it.end()))
}

/// Calls `find` with the pattern, and with a text whose positions are those of the first argument. The argument at
/// `flags` is the optional match type.
fn search(
    a: &[Value],
    flags: usize,
    find: impl Fn(&Regex, &str) -> Result<Value>,
) -> Result<Value> {
    let (text, pattern, flags) =
        (a[0].to_text(), a[1].to_text(), a.get(flags).map(Value::to_text).unwrap_or_default());
    if !flags.chars().all(|it| "cimnu".contains(it)) {
        bail!(WrongArguments, "Invalid match mode flag in regular expression");
    }
    let ignores_case =
        flags.rmatches(['c', 'i']).next().map_or(collation(a).ignores_case(), |it| it == "i");
    if text.contains(|it: char| !it.is_ascii() && it.is_alphabetic())
        && let Some(class) = LETTER_CLASSES.iter().find(|it| pattern.contains(**it))
    {
        return Err(Error::unsupported(&format!(
            "{class} in a regular expression for letters beyond ASCII"
        )));
    }
    let [text, pattern] = [text, pattern].map(|it| if ignores_case { lowered(it) } else { it });
    let built = RegexBuilder::new(&pattern)
        .case_insensitive(ignores_case)
        .multi_line(flags.contains('m'))
        .dot_matches_new_line(flags.contains('n'))
        .crlf(!flags.contains('u'))
        .build();
    find(
        &built.map_err(|reason| error!(WrongArguments, "Invalid regular expression: {reason}"))?,
        &text,
    )
}

/// Brings the letters beyond ASCII to lower case, where that keeps their length.
fn lowered(text: Cow<'_, str>) -> Cow<'_, str> {
    let lower = |letter: char| {
        let lower = letter.to_lowercase().next();
        lower.filter(|it| !it.is_ascii() && it.len_utf8() == letter.len_utf8()).unwrap_or(letter)
    };
    if text.is_ascii() { text } else { text.chars().map(lower).collect() }
}

/// Replaces the matches from a position on: all of them, or one occurrence.
fn replace(a: &[Value], regex: &Regex, subject: &str) -> Result<Value> {
    let (text, replacement, start) = (a[0].to_text(), a[2].to_text(), start(subject, a.get(3))?);
    let (mut result, text, mut end) = (text[..start].to_owned(), &text[start..], 0);
    let (skipped, count) = match a.get(4).map_or(0, Value::to_i64) {
        _ if subject.is_empty() => (0, 0),
        0 => (0, usize::MAX),
        number => (number.max(1) as usize - 1, 1),
    };
    for groups in regex.captures_iter(&subject[start..]).skip(skipped).take(count) {
        let whole = groups.get(0).expect("a match has group 0");
        result += &text[end..whole.start()];
        expand(&mut result, &replacement, &groups, text)?;
        end = whole.end();
    }
    ok(result + &text[end..])
}

/// Appends a replacement, in which `$1` is the first group, and a backslash quotes the next character.
fn expand(result: &mut String, replacement: &str, groups: &Captures<'_>, text: &str) -> Result<()> {
    let mut letters = replacement.chars();
    while let Some(letter) = letters.next() {
        match letter {
            '\\' => result.extend(letters.next()),
            '$' => {
                let number = letters.next().and_then(|it| it.to_digit(10)).map(|it| it as usize);
                let number = number.filter(|it| *it < groups.len()).ok_or_else(|| {
                    error!(WrongArguments, "A $ in the replacement names no group")
                })?;
                *result += groups.get(number).map_or("", |it| &text[it.range()]);
            }
            other => result.push(other),
        }
        check_size(result.len())?;
    }
    Ok(())
}
