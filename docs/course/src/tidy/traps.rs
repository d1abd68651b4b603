//! Every trap of a chapter names a known bug, so that a test is known to catch it.

use std::collections::BTreeSet;
use std::path::Path;

use crate::Finding;
use crate::files::Files;
use crate::mutants::Lists;

/// Checks the section "Traps" of each page of the book.
pub(super) fn check(tree: &Files, lists: &Lists) -> Vec<Finding> {
    let bugs = lists.all.iter().flat_map(|(_, list)| list.bugs.keys());
    let bugs: BTreeSet<&str> = bugs.map(String::as_str).collect();
    let pages = tree.iter().filter(|(file, _)| file.starts_with("docs/book/src"));
    pages
        .flat_map(|(file, text)| without_bug(file, &String::from_utf8_lossy(text), &bugs))
        .collect()
}

/// Returns the traps of a page that name none of `bugs`. A trap begins with a line that begins in bold.
fn without_bug(file: &Path, page: &str, bugs: &BTreeSet<&str>) -> Vec<Finding> {
    let section = (1..).zip(page.lines()).skip_while(|(_, line)| *line != "## Traps").skip(1);
    let lines: Vec<(usize, &str)> = section.take_while(|(_, it)| !it.starts_with("## ")).collect();
    let begins_trap = |line: &str| line.trim_start_matches("- ").starts_with("**");
    let names_bug = |(_, line): &(usize, &str)| line.split('`').any(|it| bugs.contains(it));
    let what =
        "this trap names no known bug: add one to a `mutants.toml`, and name it in backquotes";
    lines
        .chunk_by(|_, (_, next)| !begins_trap(next))
        .filter(|trap| begins_trap(trap[0].1) && !trap.iter().any(names_bug))
        .map(|trap| Finding::new(file, trap[0].0, what))
        .collect()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    #[test]
    fn a_trap_without_a_known_bug_is_found() {
        let page = "**Before.**\n## Traps\n\nTwo of them.\n\n- **One.** It is\n  (`known`).\n\
                    - **Two** (`unknown`).\n\n## Next\n\n**After** `known`.\n";
        let found = super::without_bug(Path::new("1a.md"), page, &["known"].into());
        assert_eq!(found.iter().map(|it| it.line).collect::<Vec<_>>(), [8]);
    }
}
