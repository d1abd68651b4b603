//! Functions of regular expressions.
//!
//! The engine knows the case and the classes of ASCII only. So other letters are brought to lower case before a search
//! that ignores case, and a class of letters is refused for text that has such letters.

use std::borrow::Cow;

use regex_lite::{Captures, Regex, RegexBuilder};

use super::Class::Characters;
use super::text::{check_size, collation};
use super::{Function, INT, STRING, ok};
use crate::datum::Value;
use crate::error::{Error, Result, error};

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

pub(super) static ALL: &[Function] = &[
    Characters
        .of("regexp_like", 2..=2, INT, |a| search(a, |regex, subject| ok(regex.is_match(subject)))),
    Characters.of("regexp_substr", 2..=2, STRING, |a| {
        search(a, |regex, subject| {
            ok(regex.find(subject).map(|it| a[0].to_text()[it.range()].to_owned()))
        })
    }),
    Characters.of("regexp_instr", 2..=2, INT, |a| {
        search(a, |regex, subject| {
            ok(regex.find(subject).map_or(0, |it| subject[..it.start()].chars().count() + 1))
        })
    }),
    Characters.of("regexp_replace", 3..=3, STRING, |a| {
        search(a, |regex, subject| replace(a, regex, subject))
    }),
];

/// Calls `find` with the pattern, and with a text whose positions are those of the first argument.
fn search(a: &[Value], find: impl Fn(&Regex, &str) -> Result<Value>) -> Result<Value> {
    let (text, pattern, ignores_case) =
        (a[0].to_text(), a[1].to_text(), collation(a).ignores_case());
    if text.contains(|it: char| !it.is_ascii() && it.is_alphabetic())
        && let Some(class) = LETTER_CLASSES.iter().find(|it| pattern.contains(**it))
    {
        return Err(Error::unsupported(&format!(
            "{class} in a regular expression for letters beyond ASCII"
        )));
    }
    let [text, pattern] = [text, pattern].map(|it| if ignores_case { lowered(it) } else { it });
    let built = RegexBuilder::new(&pattern).case_insensitive(ignores_case).build();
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

/// Replaces all matches.
fn replace(a: &[Value], regex: &Regex, subject: &str) -> Result<Value> {
    let (text, replacement) = (a[0].to_text(), a[2].to_text());
    let (mut result, mut end) = (String::new(), 0);
    for groups in regex.captures_iter(subject) {
        let whole = groups.get(0).expect("a match has group 0");
        result += &text[end..whole.start()];
        expand(&mut result, &replacement, &groups, &text)?;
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
