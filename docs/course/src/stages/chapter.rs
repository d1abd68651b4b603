//! The chapter of a stage, and its steps: the functions to write in each, and the tests that then pass.
//!
//! ```text
//! ## Step 2: roll to a new segment
//!
//! Write `Shared::roll` and `seal` in `log.rs`. ...
//!
//! **Turns green:** `a_write_is_appended` and the `roll_*` tests.
//! ```
//!
//! A stub belongs to the first step that names it in a sentence that begins with "Write", "Finish" or "Then write".
//! Such a sentence may also name "the methods of `Type`" or "the stubs in `file.rs`". A list of tests that begins with
//! "all but", "the rest" or "the whole" stands for all tests that no later step names. One that begins with "no" is empty.

use std::collections::BTreeSet;
use std::path::Path;

use crate::files::Files;

/// The start of the paragraph that lists a step's tests.
const GREEN: &str = "**Turns green:** ";

/// One section `## Step ..` of a chapter.
#[derive(Debug)]
pub(super) struct Step {
    /// Its paragraphs, each on one line.
    paragraphs: Vec<String>,
}

/// Returns the path of a stage's chapter. Its name begins with that of the stage, or of the stage's group.
pub(super) fn page<'a>(tree: &'a Files, stage: &str) -> Option<&'a Path> {
    let pages = || tree.keys().filter(|file| file.starts_with("docs/book/src"));
    (1..=stage.len()).rev().find_map(|length| {
        let names = [format!("{}.md", &stage[..length]), format!("{}-", &stage[..length])];
        pages().map(|file| &**file).find(|file| {
            let name = file.file_name().map(|name| name.to_string_lossy());
            name.is_some_and(|name| {
                name == names[0] || name.starts_with(&names[1]) && name.ends_with(".md")
            })
        })
    })
}

/// Returns the steps of a stage's chapter; none if there is no chapter.
pub(super) fn steps(tree: &Files, stage: &str) -> Vec<Step> {
    page(tree, stage).map_or(Vec::new(), |page| parse(&String::from_utf8_lossy(&tree[page])))
}

fn parse(text: &str) -> Vec<Step> {
    let sections = text.split("\n## ").filter(|section| section.starts_with("Step "));
    let step = |section: &str| {
        let paragraphs = section.split("```").step_by(2).flat_map(|prose| prose.split("\n\n"));
        Step { paragraphs: paragraphs.skip(1).map(|it| it.trim().replace('\n', " ")).collect() }
    };
    sections.map(step).collect()
}

/// Finds the step that asks for a stub. Returns its index, and the place of the stub among the names in that step.
pub(super) fn step_of(steps: &[Step], stub: &str, file: &Path) -> Option<(usize, usize)> {
    let owner = stub.split_once("::").map(|(owner, _)| owner);
    let find = |is_named: &dyn Fn(&str, &str) -> bool| {
        steps.iter().enumerate().find_map(|(index, step)| {
            let mut names = step.orders().flat_map(|order| spans(order).map(move |it| (order, it)));
            Some((index, names.position(|(order, name)| is_named(order, name))?))
        })
    };
    // Several types may have a method of one name, so the more exact forms go first.
    let is_method = |name: &str| stub.strip_suffix(name).is_some_and(|rest| rest.ends_with("::"));
    let has_owner = |order: &str| owner.is_some_and(|it| order.contains(&format!("`{it}::")));
    find(&|_, name| name == stub)
        .or_else(|| find(&|order, name| is_method(name) && has_owner(order)))
        .or_else(|| find(&|order, name| order.contains("methods of") && Some(name) == owner))
        .or_else(|| find(&|_, name| is_method(name)))
        .or_else(|| find(&|order, name| order.contains("stubs in") && file.ends_with(name)))
}

/// Returns the tests that the chapter says pass after the step at `index`.
pub(super) fn green<'a>(steps: &[Step], index: usize, tests: &'a [String]) -> BTreeSet<&'a str> {
    let is_green = |test: &&String| {
        let named = steps.iter().position(|step| step.tests().any(|name| is_test(name, test)));
        let is_covered = |step: &Step| step.tests().any(|pattern| matches(pattern, test));
        let turns = named
            .or_else(|| steps.iter().position(is_covered))
            .or_else(|| steps.iter().position(Step::has_the_rest));
        turns.is_some_and(|turns| turns <= index)
    };
    tests.iter().filter(is_green).map(String::as_str).collect()
}

impl Step {
    /// Whether the step mentions a function anywhere, with or without its type.
    pub(super) fn mentions(&self, function: &str) -> bool {
        let short = function.rsplit("::").next().unwrap_or(function);
        self.paragraphs.iter().flat_map(|it| spans(it)).any(|it| it == function || it == short)
    }

    /// Returns the names in its list of tests that match none of `tests`.
    pub(super) fn unknown_tests(&self, tests: &[String]) -> Vec<&str> {
        self.tests().filter(|name| !tests.iter().any(|test| matches(name, test))).collect()
    }

    /// Returns the parts of its sentences that tell the reader to write something.
    fn orders(&self) -> impl Iterator<Item = &str> {
        self.paragraphs.iter().flat_map(|it| it.split(". ")).filter_map(|sentence| {
            let verbs = ["Write ", "Finish ", " write ", " finish "];
            let is_order = |at: &usize| *at == 0 || sentence.starts_with("Then");
            let start = verbs.iter().filter_map(|verb| sentence.find(verb)).min();
            start.filter(is_order).map(|start| &sentence[start..])
        })
    }

    fn list(&self) -> &str {
        let list = self.paragraphs.iter().find_map(|it| it.strip_prefix(GREEN));
        list.filter(|list| !list.starts_with("no")).unwrap_or_default()
    }

    fn tests(&self) -> impl Iterator<Item = &str> {
        let is_name = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "_*:".contains(c);
        spans(self.list()).filter(move |name| name.chars().all(is_name))
    }

    fn has_the_rest(&self) -> bool {
        ["all but", "the rest", "the whole"].iter().any(|start| self.list().starts_with(start))
    }
}

/// Returns the texts between backquotes.
fn spans(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

/// Whether `name` is the test's, with or without its modules.
fn is_test(name: &str, test: &str) -> bool {
    test.strip_suffix(name).is_some_and(|modules| modules.is_empty() || modules.ends_with("::"))
}

/// Like [`is_test`], but a final `*` stands for any text.
pub(super) fn matches(pattern: &str, test: &str) -> bool {
    let short = test.rsplit("::").next().unwrap_or(test);
    let begins = |start: &str| test.starts_with(start) || short.starts_with(start);
    pattern.strip_suffix('*').map_or_else(|| is_test(pattern, test), begins)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{green, parse, step_of};

    const CHAPTER: &str = "\
# 1a

## Step 1: one

Write `Map::get` and
`set` in `map.rs`. It calls `sync`. You can write `roll` later.

```rust,ignore
Write `Log::sync`.
```

**Turns green:** `get_*` and `gone`.

## Step 2: two

Finish `Log::open`, and write `set` and `sync`. Then write the methods of `View` and the stubs in `io.rs`.

**Turns green:** all but the test of step 4.

## Step 3: three

**Turns green:** nothing yet, not even `get_old`.

## Step 4: four

**Turns green:** `get_old`.

## Traps

Write `roll`.
";

    #[test]
    fn a_stub_belongs_to_the_step_that_asks_for_it() {
        let steps = parse(CHAPTER);
        let step = |stub, file| step_of(&steps, stub, Path::new(file)).map(|(index, _)| index);
        assert_eq!(step_of(&steps, "Map::set", Path::new("map.rs")), Some((0, 1)));
        for stub in ["Log::set", "Log::sync", "View::get"] {
            assert_eq!(step(stub, "src/log.rs"), Some(1), "{stub}");
        }
        assert_eq!(step("flush", "src/io.rs"), Some(1));
        assert_eq!(step("roll", "src/map.rs"), None);
    }

    #[test]
    fn a_name_beats_a_pattern_and_a_pattern_beats_the_rest() {
        let steps = parse(CHAPTER);
        let tests = ["get_new", "get_old", "other"].map(String::from);
        let after = |index| Vec::from_iter(green(&steps, index, &tests));
        assert_eq!(after(0), ["get_new"]);
        assert_eq!(after(2), ["get_new", "other"]);
        assert_eq!(after(3), ["get_new", "get_old", "other"]);
        assert_eq!(steps[0].unknown_tests(&tests), ["gone"]);
    }
}
