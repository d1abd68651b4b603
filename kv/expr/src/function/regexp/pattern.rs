//! A compiled regular expression, and the order of its matches: [`Pattern`].

use std::cell::RefCell;
use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;

use regex::{Regex, RegexBuilder};

use super::dialect::{LINE_END, Subject, translate};
use crate::awaited::is_abandoned;
use crate::error::{Result, error};

/// The number of patterns that a thread keeps, since a statement applies the same ones to each row.
const KEPT: usize = 64;

/// Maximum bytes of an ordinary compiled pattern, and of its cache of states.
const SMALL_BYTES: usize = 256 << 10;

/// The number of larger patterns among those that are kept.
const LARGE_KEPT: usize = 4;

/// Maximum bytes of a compiled pattern: enough for `\w{255}` of all letters.
const BYTES_MAX: usize = 16 << 20;

thread_local! {
    static COMPILED: RefCell<VecDeque<Rc<Pattern>>> = const { RefCell::new(VecDeque::new()) };
}

/// The match type of a function.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Mode {
    pub(super) ignores_case: bool,
    pub(super) is_multiline: bool,
    pub(super) dot_matches_lines: bool,
    pub(super) has_unix_lines: bool,
}

/// A pattern, compiled for texts of one kind.
pub(super) struct Pattern {
    source: (String, Mode, Subject),
    regex: Regex,
    is_large: bool,
}

/// Whether a pattern turns on the flag `m`.
fn sets_multiline(pattern: &str) -> bool {
    let has_flag =
        |rest: &str| rest.chars().take_while(char::is_ascii_lowercase).any(|it| it == 'm');
    pattern.split("(?").skip(1).any(has_flag)
}

/// The places of a match and of its groups.
pub(super) type Groups = Vec<Option<Range<usize>>>;

impl Pattern {
    pub(super) fn for_text(pattern: &str, mode: Mode, text: &str) -> Result<Rc<Pattern>> {
        let ends_line = text.ends_with('\n') || text.ends_with('\r') && !mode.has_unix_lines;
        let has_line_end = ends_line && !mode.is_multiline && !sets_multiline(pattern);
        let subject = Subject { is_ascii: text.is_ascii(), has_line_end };
        COMPILED.with_borrow_mut(|kept| {
            let is_same = |it: &&Rc<Pattern>| {
                (&*it.source.0, it.source.1, it.source.2) == (pattern, mode, subject)
            };
            if let Some(known) = kept.iter().find(is_same) {
                return Ok(Rc::clone(known));
            }
            let compiled = Rc::new(Pattern::compile(pattern, mode, subject)?);
            kept.truncate(KEPT - 1);
            kept.push_front(Rc::clone(&compiled));
            let mut large = 0;
            kept.retain(|it| {
                large += usize::from(it.is_large);
                !it.is_large || large <= LARGE_KEPT
            });
            Ok(compiled)
        })
    }

    fn compile(pattern: &str, mode: Mode, subject: Subject) -> Result<Pattern> {
        let mut builder = RegexBuilder::new(&translate(pattern, subject));
        builder
            .case_insensitive(mode.ignores_case)
            .multi_line(mode.is_multiline)
            .dot_matches_new_line(mode.dot_matches_lines)
            .crlf(!mode.has_unix_lines);
        let small = builder.clone().size_limit(SMALL_BYTES).dfa_size_limit(SMALL_BYTES).build();
        let is_large = matches!(small, Err(regex::Error::CompiledTooBig(_)));
        let built = if is_large { builder.size_limit(BYTES_MAX).build() } else { small };
        let regex = built.map_err(|reason| {
            // The lines before the last show the translation.
            let reason = reason.to_string();
            let reason = reason.lines().last().unwrap_or_default().trim_start_matches("error: ");
            error!(WrongArguments, "Invalid regular expression: {reason}")
        })?;
        Ok(Pattern { source: (pattern.to_owned(), mode, subject), regex, is_large })
    }

    pub(super) fn is_match(&self, text: &str) -> bool {
        self.regex.is_match(text)
    }

    /// Returns the matches from an offset on. As in ICU, an empty one may follow another match directly.
    pub(super) fn matches(
        &self,
        text: &str,
        start: usize,
    ) -> impl Iterator<Item = (Range<usize>, Groups)> {
        let mut next = Some(start);
        std::iter::from_fn(move || {
            let groups = self.groups_at(text, next.filter(|_| !is_abandoned())?)?;
            let whole = groups[0].clone()?;
            next = match whole.is_empty() {
                true => text[whole.end..].chars().next().map(|it| whole.end + it.len_utf8()),
                false => Some(whole.end),
            };
            Some((whole, groups))
        })
    }

    fn groups_at(&self, text: &str, start: usize) -> Option<Groups> {
        let found = self.regex.captures_at(text, start)?;
        let (mut groups, mut end) = (Groups::new(), text.len());
        for (group, name) in found.iter().zip(self.regex.capture_names()) {
            match name.is_some_and(|it| it.starts_with(LINE_END)) {
                true => end = group.map_or(end, |it| it.start().min(end)),
                false => groups.push(group.map(|it| it.range())),
            }
        }
        groups.iter_mut().flatten().for_each(|it| *it = it.start.min(end)..it.end.min(end));
        Some(groups)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_patterns_of_a_long_case_are_compiled_once() {
        let mode = Mode {
            ignores_case: true,
            is_multiline: false,
            dot_matches_lines: false,
            has_unix_lines: false,
        };
        let row = || {
            (0..20)
                .map(|it| Pattern::for_text(&format!("^a{it}"), mode, "a1").unwrap())
                .collect::<Vec<_>>()
        };
        assert!(row().iter().zip(&row()).all(|(first, second)| Rc::ptr_eq(first, second)));
    }
}
