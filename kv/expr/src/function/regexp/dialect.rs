//! Translation of MySQL's patterns, which are those of ICU, for the `regex` crate. That refuses look-around and backreferences.

use std::iter::Peekable;
use std::str::Chars;

/// The beginning of the names of groups that take the line break after a `$`, which is no part of the match.
pub(super) const LINE_END: &str = "tinykv_end";

/// The named classes, and their members.
const CLASSES: [(&str, &str); 13] = [
    ("alpha", r"\p{Alphabetic}"),
    ("alnum", r"\p{Alphabetic}\p{Nd}"),
    ("upper", r"\p{Uppercase}"),
    ("lower", r"\p{Lowercase}"),
    ("digit", r"\p{Nd}"),
    ("xdigit", r"\p{Nd}\p{Hex_Digit}"),
    ("space", r"\s"),
    ("blank", r"\p{Zs}\t"),
    ("punct", r"\p{P}"),
    ("cntrl", r"\p{Cc}"),
    ("graph", r"[^\s\p{Cc}\p{Cn}]"),
    ("print", r"[^\p{Cc}\p{Cn}\p{Zl}\p{Zp}]"),
    ("word", r"\w"),
];

/// The properties of a text on which the translation depends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Subject {
    /// Then the classes need no other members, and compile a hundred times faster.
    pub(super) is_ascii: bool,
    /// Whether it ends with a line break, before which `$` also matches.
    pub(super) has_line_end: bool,
}

struct Translation<'a> {
    rest: Peekable<Chars<'a>>,
    subject: Subject,
    translated: String,
    /// The number of open brackets.
    depth: usize,
    line_ends: usize,
}

/// Returns a pattern with the same matches in a text.
pub(super) fn translate(pattern: &str, subject: Subject) -> String {
    let (rest, translated) = (pattern.chars().peekable(), String::new());
    let mut translation = Translation { rest, subject, translated, depth: 0, line_ends: 0 };
    while let Some(letter) = translation.rest.next() {
        translation.take(letter);
    }
    translation.translated
}

impl Translation<'_> {
    fn take(&mut self, letter: char) {
        match letter {
            '\\' => self.escape(),
            '[' if self.named_class() => {}
            '[' => {
                self.depth += 1;
                self.translated.push('[');
                self.translated.extend(self.rest.next_if_eq(&'^'));
                self.translated.extend(self.rest.next_if_eq(&']'));
            }
            ']' if self.depth > 0 => {
                self.depth -= 1;
                self.translated.push(']');
            }
            '~' => self.literal('~'),
            '$' if self.depth == 0 && self.subject.has_line_end => self.line_end(),
            other => self.translated.push(other),
        }
    }

    fn escape(&mut self) {
        match self.rest.next() {
            Some('w') => self.class(false, r"\w"),
            Some('W') => self.class(true, r"\w"),
            Some('h') => self.class(false, r"\p{Zs}\t"),
            Some('v') => self.class(false, r"\n-\r\x{85}\p{Zl}\p{Zp}"),
            Some(letter @ ('d' | 's')) => self.class(false, &format!(r"\{letter}")),
            Some(letter @ ('D' | 'S')) => {
                self.class(true, &format!(r"\{}", letter.to_ascii_lowercase()))
            }
            Some('Z') if self.subject.has_line_end => self.line_end(),
            Some('Z') => self.translated += r"\z",
            Some('Q') => {
                while let Some(letter) = self.rest.next() {
                    if letter == '\\' && self.rest.next_if_eq(&'E').is_some() {
                        break;
                    }
                    self.literal(letter);
                }
            }
            Some(letter) if letter.is_ascii_alphanumeric() => {
                self.translated.extend(['\\', letter])
            }
            Some(letter) => self.literal(letter),
            None => self.translated.push('\\'),
        }
    }

    /// Takes the rest of a class such as `[:alpha:]`, if one follows. It needs no brackets around it.
    fn named_class(&mut self) -> bool {
        let mut ahead = self.rest.clone();
        if ahead.next() != Some(':') {
            return false;
        }
        let is_negated = ahead.next_if_eq(&'^').is_some();
        let name: String =
            std::iter::from_fn(|| ahead.next_if(char::is_ascii_alphabetic)).collect();
        let is_closed = [ahead.next(), ahead.next()] == [Some(':'), Some(']')];
        let class = CLASSES.iter().find(|it| is_closed && it.0.eq_ignore_ascii_case(&name));
        let Some((_, members)) = class else { return false };
        self.rest = ahead;
        self.class(is_negated, members);
        true
    }

    fn class(&mut self, is_negated: bool, members: &str) {
        let members = match members {
            r"\w" if self.subject.is_ascii => "[:word:]",
            r"\p{Alphabetic}" if self.subject.is_ascii => "[:alpha:]",
            r"\p{Alphabetic}\p{Nd}" if self.subject.is_ascii => "[:alnum:]",
            other => other,
        };
        self.translated.extend(["[", if is_negated { "^" } else { "" }, members, "]"]);
        // A class begins no range.
        if self.depth > 0
            && self.rest.clone().nth(1) != Some('-')
            && self.rest.next_if_eq(&'-').is_some()
        {
            self.literal('-');
        }
    }

    fn literal(&mut self, letter: char) {
        self.translated += &format!(r"\x{{{:x}}}", u32::from(letter));
    }

    fn line_end(&mut self) {
        self.line_ends += 1;
        self.translated += &format!(r"(?:(?m:$)(?<{LINE_END}{}>\r\n|[\r\n]|)\z)", self.line_ends);
    }
}
