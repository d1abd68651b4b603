//! A backtracking matcher for Lua's patterns (Lua 5.1 Reference Manual, section 5.4.1).
//!
//! Backtracking can take exponential time, so every step is charged to the run, which polls the host.

use std::ops::Range;

use rilua::{LuaResult, runtime_error};

use crate::run::Run;

const CAPTURES_MAX: usize = 32;

/// Maximum number of pending alternatives, each of which is a native frame.
const DEPTH_MAX: usize = 1000;

#[derive(Clone, Debug)]
pub(super) enum Capture {
    /// A capture whose closing parenthesis was not reached yet, with its start.
    Open(usize),
    Text(Range<usize>),
    /// The offset that `()` captured.
    Position(usize),
}

pub(super) struct Match {
    pub(super) range: Range<usize>,
    pub(super) captures: Vec<Capture>,
}

/// Finds the first match that starts in `starts`. The pattern has no leading anchor.
pub(super) fn find(
    run: &Run,
    subject: &[u8],
    pattern: &[u8],
    starts: Range<usize>,
) -> LuaResult<Option<Match>> {
    let mut matcher = Matcher { run, subject, captures: Vec::new() };
    for start in starts {
        if let Some(end) = matcher.rest(start, pattern, 0)? {
            return Ok(Some(Match { range: start..end, captures: matcher.captures }));
        }
    }
    Ok(None)
}

struct Matcher<'a> {
    run: &'a Run,
    subject: &'a [u8],
    /// A failed attempt leaves these as it found them.
    captures: Vec<Capture>,
}

impl Matcher<'_> {
    /// Matches all of `pattern` at the offset `at`, and returns the end of the match.
    fn rest(
        &mut self,
        mut at: usize,
        mut pattern: &[u8],
        depth: usize,
    ) -> LuaResult<Option<usize>> {
        if depth > DEPTH_MAX {
            return Err(runtime_error("pattern too complex"));
        }
        loop {
            self.run.charge(1)?;
            let (end, rest) = match pattern {
                [] => return Ok(Some(at)),
                [b'$'] => return Ok((at == self.subject.len()).then_some(at)),
                [b'(', b')', rest @ ..] => {
                    return self.open(Capture::Position(at), at, rest, depth);
                }
                [b'(', rest @ ..] => return self.open(Capture::Open(at), at, rest, depth),
                [b')', rest @ ..] => return self.close(at, rest, depth),
                [b'%', b'b', open, close, rest @ ..] => (self.balanced(at, *open, *close)?, rest),
                [b'%', b'b', ..] => return Err(runtime_error("unbalanced pattern")),
                [b'%', b'f', rest @ ..] => self.frontier(at, rest)?,
                [b'%', digit @ b'0'..=b'9', rest @ ..] => (self.back_reference(at, *digit)?, rest),
                _ => match split_class(pattern)? {
                    (class, [b'*', rest @ ..]) => return self.greedy(at, class, 0, rest, depth),
                    (class, [b'+', rest @ ..]) => return self.greedy(at, class, 1, rest, depth),
                    (class, [b'-', rest @ ..]) => return self.lazy(at, class, rest, depth),
                    (class, [b'?', rest @ ..]) => {
                        if self.accepts(at, class)?
                            && let Some(end) = self.rest(at + 1, rest, depth + 1)?
                        {
                            return Ok(Some(end));
                        }
                        (Some(at), rest)
                    }
                    (class, rest) => (self.accepts(at, class)?.then_some(at + 1), rest),
                },
            };
            let Some(end) = end else { return Ok(None) };
            (at, pattern) = (end, rest);
        }
    }

    fn accepts(&self, at: usize, class: &[u8]) -> LuaResult<bool> {
        self.run.charge(class.len())?;
        Ok(self.subject.get(at).is_some_and(|&byte| class_contains(class, byte)))
    }

    fn greedy(
        &mut self,
        at: usize,
        class: &[u8],
        min: usize,
        rest: &[u8],
        depth: usize,
    ) -> LuaResult<Option<usize>> {
        let mut longest = at;
        while self.accepts(longest, class)? {
            longest += 1;
        }
        for next in (at + min..=longest).rev() {
            if let Some(end) = self.rest(next, rest, depth + 1)? {
                return Ok(Some(end));
            }
        }
        Ok(None)
    }

    fn lazy(
        &mut self,
        mut at: usize,
        class: &[u8],
        rest: &[u8],
        depth: usize,
    ) -> LuaResult<Option<usize>> {
        loop {
            let end = self.rest(at, rest, depth + 1)?;
            if end.is_some() || !self.accepts(at, class)? {
                return Ok(end);
            }
            at += 1;
        }
    }

    fn open(
        &mut self,
        capture: Capture,
        at: usize,
        rest: &[u8],
        depth: usize,
    ) -> LuaResult<Option<usize>> {
        if self.captures.len() == CAPTURES_MAX {
            return Err(runtime_error("too many captures"));
        }
        self.captures.push(capture);
        let end = self.rest(at, rest, depth + 1)?;
        if end.is_none() {
            self.captures.pop();
        }
        Ok(end)
    }

    fn close(&mut self, at: usize, rest: &[u8], depth: usize) -> LuaResult<Option<usize>> {
        let innermost =
            self.captures.iter().enumerate().rev().find_map(|(index, capture)| match capture {
                Capture::Open(start) => Some((index, *start)),
                _ => None,
            });
        let (index, start) = innermost.ok_or_else(|| runtime_error("invalid pattern capture"))?;
        self.captures[index] = Capture::Text(start..at);
        let end = self.rest(at, rest, depth + 1)?;
        if end.is_none() {
            self.captures[index] = Capture::Open(start);
        }
        Ok(end)
    }

    fn balanced(&self, at: usize, open: u8, close: u8) -> LuaResult<Option<usize>> {
        if self.subject.get(at) != Some(&open) {
            return Ok(None);
        }
        let mut unclosed = 1usize;
        for (offset, &byte) in self.subject.iter().enumerate().skip(at + 1) {
            self.run.charge(1)?;
            if byte == close {
                unclosed -= 1;
            } else if byte == open {
                unclosed += 1;
            }
            if unclosed == 0 {
                return Ok(Some(offset + 1));
            }
        }
        Ok(None)
    }

    fn frontier<'p>(&self, at: usize, pattern: &'p [u8]) -> LuaResult<(Option<usize>, &'p [u8])> {
        if !pattern.starts_with(b"[") {
            return Err(runtime_error("missing '[' after '%f' in pattern"));
        }
        let (set, rest) = split_class(pattern)?;
        self.run.charge(set.len())?;
        let contains =
            |offset: usize| class_contains(set, self.subject.get(offset).copied().unwrap_or(0));
        Ok(((!contains(at.wrapping_sub(1)) && contains(at)).then_some(at), rest))
    }

    fn back_reference(&self, at: usize, digit: u8) -> LuaResult<Option<usize>> {
        match self.captures.get(usize::from(digit.wrapping_sub(b'1'))) {
            Some(Capture::Text(range)) => {
                self.run.charge(range.len())?;
                Ok(self.subject[at..]
                    .starts_with(&self.subject[range.clone()])
                    .then_some(at + range.len()))
            }
            Some(Capture::Position(_)) => Ok(None),
            _ => Err(runtime_error("invalid capture index")),
        }
    }
}

/// Splits off the first character class: a byte, an escape, or a set in brackets.
fn split_class(pattern: &[u8]) -> LuaResult<(&[u8], &[u8])> {
    let length = match pattern {
        [b'%'] => return Err(runtime_error("malformed pattern (ends with '%')")),
        [b'%', ..] => 2,
        [b'[', set @ ..] => {
            // The first member of a set may be `]`.
            let mut end = if set.starts_with(b"^") { 2 } else { 1 };
            loop {
                let member = pattern
                    .get(end)
                    .ok_or_else(|| runtime_error("malformed pattern (missing ']')"))?;
                end += if *member == b'%' { 2 } else { 1 };
                if pattern.get(end) == Some(&b']') {
                    break end + 1;
                }
            }
        }
        _ => 1,
    };
    Ok(pattern.split_at(length))
}

fn class_contains(class: &[u8], byte: u8) -> bool {
    match class {
        [b'.'] => true,
        [b'%', letter] => escape_contains(*letter, byte),
        [b'[', b'^', members @ .., b']'] => !set_contains(members, byte),
        [b'[', members @ .., b']'] => set_contains(members, byte),
        _ => class == [byte],
    }
}

fn set_contains(mut members: &[u8], byte: u8) -> bool {
    loop {
        let (is_member, rest) = match members {
            [] => return false,
            [b'%', letter, rest @ ..] => (escape_contains(*letter, byte), rest),
            [low, b'-', high, rest @ ..] => ((*low..=*high).contains(&byte), rest),
            [member, rest @ ..] => (*member == byte, rest),
        };
        if is_member {
            return true;
        }
        members = rest;
    }
}

fn escape_contains(letter: u8, byte: u8) -> bool {
    let is_member = match letter.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => matches!(byte, b' ' | b'\t'..=b'\r'),
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return letter == byte,
    };
    is_member != letter.is_ascii_uppercase()
}
