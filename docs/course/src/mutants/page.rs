//! The page of the book that tells which test of which stage notices each bug.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;

use anyhow::{Context as _, Result};

use super::{Lists, Tried};
use crate::workspace::Metadata;

/// The page.
const PAGE: &str = "docs/book/src/known-bugs.md";

/// The text before the tables.
const HEAD: &str = "\
# What the suites catch

A suite that passes wrong solutions teaches wrong things. So each stage's suite is tried on bugs that
others have shipped: the solution is built with all of them in it, each behind a switch, and the suite of
the bug's own stage must fail when it is on. A learner can do the same with tests of his own:

```text
cargo course mutants 2ab
```

This page is written by `cargo course mutants --book`, which takes the tests anew.
";

/// The heading after the tables of the stages.
const BEYOND: &str = "\n## What no stage asks for\n";

/// Writes the page. With `keeps_others`, stages of which no bug was tried stay as they are.
pub(super) fn write(
    metadata: &Metadata,
    lists: &Lists,
    tried: &[Tried],
    keeps_others: bool,
) -> Result<()> {
    let file = metadata.workspace_root.join(PAGE);
    let old = if keeps_others { fs::read_to_string(&file).context(PAGE)? } else { String::new() };
    let old = old.split(BEYOND).next().unwrap_or_default();
    fs::write(&file, page(old, tried) + &beyond(lists)).context(PAGE)?;
    println!("{PAGE}: {} bugs", tried.len());
    Ok(())
}

/// Returns the page with the sections of `old`, and new ones for the stages that were tried.
fn page(old: &str, tried: &[Tried]) -> String {
    let sections = old.split("\n## ").skip(1);
    let named = sections.filter_map(|it| Some((it.split_once(':')?.0, it.to_owned())));
    let mut sections: BTreeMap<&str, String> = named.collect();
    for stage in tried.iter().filter_map(|it| it.bug.stage.as_deref()) {
        sections.insert(stage, section(stage, tried));
    }
    sections.values().fold(HEAD.to_owned(), |page, it| page + "\n## " + it.trim_end() + "\n")
}

/// Returns the heading and the table of a stage.
fn section(stage: &str, tried: &[Tried]) -> String {
    let of = || tried.iter().filter(|it| it.bug.stage.as_deref() == Some(stage));
    let caught = of().filter(|it| it.is_caught()).count();
    let mut section = format!(
        "{stage}: {caught} of {}\n\n| bug | what it does | noticed by |\n|---|---|---|\n",
        of().count()
    );
    for it in of() {
        let test = it.verdict.strip_prefix("caught by ").and_then(|it| it.split_once(' '));
        let test = test.map_or("nothing".to_owned(), |(_, test)| format!("`{test}`"));
        let _ = writeln!(section, "| {} `{}` | {} | {test} |", it.package, it.name, it.bug.story);
    }
    section
}

/// Returns the section of the bugs in a learner's code that are beyond the course.
fn beyond(lists: &Lists) -> String {
    let mut subjects: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (name, bug) in lists.all.iter().flat_map(|(_, list)| &list.bugs) {
        if let Some(subject) = &bug.beyond {
            subjects.entry(subject).or_default().push(format!("`{name}`"));
        }
    }
    let mut section = format!(
        "{BEYOND}\nThe solution does more in some functions than their stage demands. These are the known bugs there.\n\
         The suite of a stage need not notice them; `make mutants` tries them on the solution's other tests.\n\n\
         | subject | bugs |\n|---|---|\n"
    );
    for (subject, names) in subjects {
        let _ = writeln!(section, "| {subject} | {} |", names.join(", "));
    }
    section
}

#[cfg(test)]
mod tests {
    use super::super::list::List;
    use super::{HEAD, Tried, page};

    #[test]
    fn stages_that_were_not_tried_stay() {
        let list =
            "[bugs.b]\nstory = \"B.\"\nstage = \"2b\"\nfile = \"f\"\nold = \"o\"\nnew = \"n\"\n";
        let bug = List::parse(list).unwrap().bugs.remove("b").unwrap();
        let verdict = "caught by stage_2b basic".to_owned();
        let tried = Tried {
            package: "raft".into(),
            name: "b".into(),
            bug,
            verdict,
            is_caught_by_own: false,
        };
        let old = format!(
            "{HEAD}\n## 1a: 0 of 0\n\ntable\n\n## 2b: 0 of 1\n\nold\n\n## 3a: 1 of 1\n\nx\n"
        );
        let new = page(&old, &[tried]);
        let row = "| raft `b` | B. | `basic` |";
        assert!(new.contains("## 2b: 1 of 1\n") && new.contains(row), "{new}");
        assert!(new.contains("table\n\n## 2b") && new.ends_with("\n## 3a: 1 of 1\n\nx\n"), "{new}");
        assert!(!new.contains("old"));
        assert_eq!(page(&old, &[]), old);
    }
}
