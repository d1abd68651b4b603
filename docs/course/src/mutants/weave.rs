//! Weaving: puts bugs into a source text, each beside the code it replaces, behind a switch.
//!
//! A replacement becomes
//!
//! ```text
//! (if <the bug is on> { new } else { old })       an expression
//! if <the bug is on> { new } else { old }         statements, or what ends a block
//! ```
//!
//! so that one build holds all bugs and the environment variable [`VARIABLE`] chooses one at run
//! time. The variable is read once for each place; afterwards a switch costs one atomic load.
//!
//! - Several bugs may replace the same text: the branches form a chain.
//! - The text of one bug may contain that of another, which nests inside the `else` branch.
//! - Two texts that overlap otherwise are an error, and so is a text that does not occur exactly
//!   once, or that is only a part of an expression.
//!
//! Nothing here parses Rust. Which of the two forms fits is told by the ends of the text, as rustfmt
//! lays code out; the compiler checks the result.

use std::ops::Range;

/// The environment variable that holds the name of the bug that is on.
pub(crate) const VARIABLE: &str = "TINYKV_MUTANT";

/// The environment variable that names a folder, in which each switch that is reached creates a file named as its bug.
pub(crate) const REACHED: &str = "TINYKV_MUTANTS_REACHED";

/// A text of a file, and what a bug puts in its place.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Replacement<'a> {
    /// The name of the bug.
    pub(crate) bug: &'a str,
    /// Compared verbatim, apart from the white space at both ends.
    pub(crate) old: &'a str,
    /// Empty if the bug only removes something.
    pub(crate) new: &'a str,
}

/// Why a bug cannot be woven into a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fault {
    /// The name of the bug.
    pub(crate) bug: String,
    /// The problem and its remedy.
    pub(crate) what: String,
}

/// The replacements of one place.
struct Place<'a> {
    range: Range<usize>,
    /// Each bug's name and text.
    bugs: Vec<(&'a str, &'a str)>,
}

/// Weaves replacements into the text of a file.
///
/// # Errors
/// All replacements that do not fit the text, or each other.
pub(crate) fn weave(text: &str, replacements: &[Replacement<'_>]) -> Result<String, Vec<Fault>> {
    let places = places(text, replacements)?;
    Ok(woven(text, 0..text.len(), &places))
}

/// Finds the places of all replacements, each before those inside it.
fn places<'a>(text: &str, replacements: &[Replacement<'a>]) -> Result<Vec<Place<'a>>, Vec<Fault>> {
    let mut places: Vec<Place<'_>> = Vec::new();
    let mut faults = Vec::new();
    for Replacement { bug, old, new } in replacements {
        match find(text, old.trim()) {
            Ok(range) => match places.iter_mut().find(|place| place.range == range) {
                Some(place) => place.bugs.push((bug, new.trim())),
                None => places.push(Place { range, bugs: vec![(bug, new.trim())] }),
            },
            Err(what) => faults.push(Fault { bug: (*bug).to_owned(), what }),
        }
    }
    places.sort_by_key(|place| (place.range.start, usize::MAX - place.range.end));
    let mut around: Vec<&Place<'_>> = Vec::new();
    for place in &places {
        around.retain(|outer| outer.range.end > place.range.start);
        for outer in around.iter().filter(|outer| outer.range.end < place.range.end) {
            let what = format!(
                "its text and that of `{}` overlap; let one contain the other",
                outer.bugs[0].0
            );
            faults.push(Fault { bug: place.bugs[0].0.to_owned(), what });
        }
        around.push(place);
    }
    if faults.is_empty() { Ok(places) } else { Err(faults) }
}

/// Finds the one occurrence of a text.
fn find(text: &str, old: &str) -> Result<Range<usize>, String> {
    if old.is_empty() {
        return Err("its `old` text is empty; name the code that it replaces".to_owned());
    }
    if !is_balanced(old) || old.ends_with(',') || old.starts_with("&& ") || old.starts_with("|| ") {
        return Err(format!(
            "its `old` text is no expression or statement, so that no `if` can stand around it: {}",
            first_line(old)
        ));
    }
    let mut starts = text.match_indices(old).map(|(start, _)| start);
    match (starts.next(), starts.count()) {
        (Some(start), 0) => Ok(start..start + old.len()),
        (None, _) => Err(format!("its `old` text is not in the file: {}", first_line(old))),
        (Some(_), more) => Err(format!(
            "its `old` text is {} times in the file, add some of what stands around: {}",
            more + 1,
            first_line(old)
        )),
    }
}

/// Whether all brackets of a text are closed in it.
fn is_balanced(text: &str) -> bool {
    let mut open = Vec::new();
    for c in text.chars() {
        match c {
            '(' => open.push(')'),
            '[' => open.push(']'),
            '{' => open.push('}'),
            ')' | ']' | '}' if open.pop() != Some(c) => return false,
            _ => {}
        }
    }
    open.is_empty()
}

fn first_line(text: &str) -> &str {
    text.lines().next().unwrap_or_default()
}

/// Returns a part of the text with the places that are in it woven in.
fn woven(text: &str, part: Range<usize>, places: &[Place<'_>]) -> String {
    let mut out = String::new();
    let (mut at, mut rest) = (part.start, places);
    while let Some((place, after)) = rest.split_first() {
        let inside = after.iter().take_while(|it| it.range.start < place.range.end).count();
        let (inner, after) = after.split_at(inside);
        out.push_str(&text[at..place.range.start]);
        let old = woven(text, place.range.clone(), inner);
        out.push_str(&switched(place, &old, is_expression(text, &place.range)));
        (at, rest) = (place.range.end, after);
    }
    out.push_str(&text[at..part.end]);
    out
}

/// Writes a place's switch. The line breaks are for texts that end with a comment.
fn switched(place: &Place<'_>, old: &str, is_expression: bool) -> String {
    let mut out = String::new();
    for (bug, new) in &place.bugs {
        out.push_str(&format!("if {} {{\n{new}\n}} else ", switch(bug)));
    }
    out.push_str(&format!("{{\n{old}\n}}"));
    if is_expression { format!("({out})") } else { out }
}

/// Returns an expression that tells whether a bug is on. It needs nothing around it, so that it fits
/// into every crate and target. The function pointer lets all switches share one instance of `get_or_init`.
pub(super) fn switch(bug: &str) -> String {
    format!(
        "{{ static ON: ::std::sync::OnceLock<bool> = ::std::sync::OnceLock::new(); \
         *ON.get_or_init::<fn() -> bool>(|| {{ \
         if let Some(folder) = ::std::env::var_os(\"{REACHED}\") {{ \
         let _ = ::std::fs::File::create(::std::path::Path::new(&folder).join(\"{bug}\")); }} \
         ::std::env::var_os(\"{VARIABLE}\").is_some_and(|it| it == \"{bug}\") }}) }}"
    )
}

/// Whether a text is a part of a statement, and not one, or several, or the end of a block.
fn is_expression(text: &str, range: &Range<usize>) -> bool {
    let old = &text[range.clone()];
    if old.ends_with(';') {
        return false;
    }
    let after = &text[range.end..];
    let (line, following) = after.split_once('\n').unwrap_or((after, ""));
    let line = line.trim_start();
    if !old.ends_with('}') || !(line.is_empty() || line.starts_with("//")) {
        return true;
    }
    // An operator at the start of a line goes on with the expression above it.
    let next = following.trim_start();
    let operator = next.split_whitespace().next().unwrap_or_default();
    let is_operator = |c: char| "+-*/%&|^<>=".contains(c);
    next.starts_with(['.', '?']) || !operator.is_empty() && operator.chars().all(is_operator)
}

#[cfg(test)]
mod tests {
    use super::{Fault, Replacement, switch, weave};

    /// Weaves, and shortens the switches.
    fn short(text: &str, replacements: &[(&'static str, &str, &str)]) -> String {
        let all: Vec<Replacement<'_>> =
            replacements.iter().map(|(bug, old, new)| Replacement { bug, old, new }).collect();
        let mut woven = weave(text, &all).unwrap();
        for (bug, ..) in replacements {
            woven = woven.replace(&switch(bug), bug);
        }
        woven.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    fn faults(text: &str, replacements: &[(&'static str, &str, &str)]) -> Vec<Fault> {
        let all: Vec<Replacement<'_>> =
            replacements.iter().map(|(bug, old, new)| Replacement { bug, old, new }).collect();
        weave(text, &all).unwrap_err()
    }

    #[test]
    fn an_expression_is_put_into_parentheses() {
        let text = "if a < b {\n    c();\n}\n";
        assert_eq!(
            short(text, &[("x", "a < b", "true")]),
            "if (if x { true } else { a < b }) { c(); }"
        );
    }

    #[test]
    fn statements_stay_statements() {
        let text = "a();\nb();\nc()\n";
        assert_eq!(short(text, &[("x", "a();\nb();", "")]), "if x { } else { a(); b(); } c()");
        let text = "if a {\n    b();\n}\n*c = d;\n";
        assert_eq!(
            short(text, &[("x", "if a {\n    b();\n}", "b();")]),
            "if x { b(); } else { if a { b(); } } *c = d;"
        );
    }

    #[test]
    fn what_ends_with_a_brace_may_be_an_expression() {
        let text = "let a = match b {\n    _ => c,\n};\n";
        assert_eq!(
            short(text, &[("x", "match b {\n    _ => c,\n}", "d")]),
            "let a = (if x { d } else { match b { _ => c, } });"
        );
        let text = "A { b }\n    .c()\n";
        assert_eq!(short(text, &[("x", "A { b }", "d")]), "(if x { d } else { A { b } }) .c()");
        let text = "A { b }\n    && c\n";
        assert_eq!(short(text, &[("x", "A { b }", "d")]), "(if x { d } else { A { b } }) && c");
    }

    #[test]
    fn bugs_of_one_text_form_a_chain() {
        assert_eq!(
            short("f(a);", &[("x", "a", "b"), ("y", "a", "c")]),
            "f((if x { b } else if y { c } else { a }));"
        );
    }

    #[test]
    fn a_text_inside_another_nests() {
        let bugs = [("inner", "a", "b"), ("outer", "f(a);", ""), ("inner_too", "a", "c")];
        assert_eq!(
            short("f(a);", &bugs),
            "if outer { } else { f((if inner { b } else if inner_too { c } else { a })); }"
        );
        let bugs = [("w", "d", "()"), ("x", "a(b); c(d);", ""), ("y", "b", "z")];
        assert_eq!(
            short("a(b); c(d); e(f);", &bugs),
            "if x { } else { a((if y { z } else { b })); c((if w { () } else { d })); } e(f);"
        );
    }

    #[test]
    fn a_text_must_be_there_exactly_once() {
        let none = faults("a", &[("x", "b", "c")]);
        assert_eq!(none[0].bug, "x");
        assert!(none[0].what.contains("not in the file: b"), "{none:?}");
        let twice = faults("a a", &[("x", "a", "c")]);
        assert!(twice[0].what.contains("2 times"), "{twice:?}");
        let empty = faults("a", &[("x", " \n", "c")]);
        assert!(empty[0].what.contains("empty"), "{empty:?}");
    }

    #[test]
    fn a_part_of_an_expression_is_refused() {
        for old in ["match a {", "a: b,", "f(a", "a)", "&& a"] {
            let found = weave(
                "match a { S { a: b, c: f(a) && a } }",
                &[Replacement { bug: "x", old, new: "b" }],
            );
            assert!(found.is_err(), "{old}");
        }
    }

    #[test]
    fn texts_that_overlap_are_refused() {
        let found = faults("a b c", &[("x", "a b", ""), ("y", "b c", "")]);
        assert_eq!(found.len(), 1);
        assert_eq!(found[0].bug, "y");
        assert!(found[0].what.contains("that of `x` overlap"), "{found:?}");
    }

    #[test]
    fn white_space_at_the_ends_does_not_count() {
        assert_eq!(
            short("a();\n", &[("x", "\n    a();\n", "\n  b();\n")]),
            "if x { b(); } else { a(); }"
        );
    }
}
