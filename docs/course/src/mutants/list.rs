//! The list of a crate's bugs on purpose: its file `mutants.toml`.
//!
//! ```toml
//! [bugs.no-sync-before-ack]
//! story = "A write that asked for `always` is answered before it is synced."
//! stage = "1b"
//! file = "src/bitcask/log.rs"
//! old = "durability == Durability::Always"
//! new = "false"
//! ```
//!
//! A bug in code that a learner writes has a `stage`, or names a subject that no stage asks for: `beyond = "leases"`.
//!
//! `[designs.NAME]` is the same for a change that is no bug.
//!
//! `[survivors.STAGE]` maps the names of generated mutants that the stage's suite lets pass to the reason.
//!
//! A bug that takes several edits has `edits = [{ file = .., old = .., new = .. }]`, or a table
//! `[[bugs.NAME.edits]]` for each. Texts of several lines stand between `'''`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::{Result, bail, ensure};
use serde::Deserialize;

/// The name of the file.
pub(crate) const FILE: &str = "mutants.toml";

/// The contents of a `mutants.toml`.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct List {
    /// The bugs by name.
    pub(crate) bugs: BTreeMap<String, Bug>,
    /// Other designs that are right: the suites of the stages must pass with each.
    #[serde(default)]
    pub(crate) designs: BTreeMap<String, Bug>,
    /// Generated mutants that their stage's suite lets pass: by stage and name, each with the reason.
    #[serde(default)]
    pub(crate) survivors: BTreeMap<String, BTreeMap<String, String>>,
}

/// A deliberate bug.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "Table")]
pub(crate) struct Bug {
    /// A one-sentence description of the bug.
    pub(crate) story: String,
    /// The stage of the course whose suite must notice; `None` if any test may.
    pub(crate) stage: Option<String>,
    /// Its subject, if it is in code that a learner writes, but no stage asks for that subject.
    pub(crate) beyond: Option<String>,
    /// The packages whose tests must notice; empty for the crate's own.
    pub(crate) suites: Vec<String>,
    /// The feature without which the code is not built; the suites are built with it too.
    pub(crate) with: Option<String>,
    /// Its edits; empty for a bug that is still a switch in the source.
    pub(crate) edits: Vec<Edit>,
}

/// A text that a bug replaces.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Edit {
    /// Relative to the crate's folder.
    pub(crate) file: PathBuf,
    /// A text that occurs exactly once in the file.
    pub(crate) old: String,
    /// The replacement text when the bug is enabled.
    pub(crate) new: String,
}

/// A bug as it is written.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Table {
    story: String,
    stage: Option<String>,
    beyond: Option<String>,
    #[serde(default)]
    suites: Vec<String>,
    with: Option<String>,
    file: Option<PathBuf>,
    old: Option<String>,
    new: Option<String>,
    #[serde(default)]
    edits: Vec<Edit>,
}

impl TryFrom<Table> for Bug {
    type Error = anyhow::Error;

    fn try_from(table: Table) -> Result<Bug> {
        let Table { story, stage, beyond, suites, with, file, old, new, mut edits } = table;
        match (file, old, new) {
            (Some(file), Some(old), Some(new)) => edits.push(Edit { file, old, new }),
            (None, None, None) => {}
            _ => bail!("`file`, `old` and `new` belong together"),
        }
        ensure!(!edits.is_empty(), "it changes nothing: give `file`, `old` and `new`");
        ensure!(stage.is_none() || beyond.is_none(), "give `stage` or `beyond`, not both");
        Ok(Bug { story, stage, beyond, suites, with, edits })
    }
}

impl List {
    pub(crate) fn parse(text: &str) -> Result<List> {
        Ok(toml::from_str(text)?)
    }
}

#[cfg(test)]
mod tests {
    use super::List;

    #[test]
    fn one_edit_and_several() {
        let list = List::parse(
            "[bugs.a]\nstory = \"A.\"\nstage = \"1a\"\nfile = \"src/x.rs\"\nold = \"o\"\nnew = ''\n\
             [bugs.b]\nstory = \"B.\"\n\
             [[bugs.b.edits]]\nfile = \"src/x.rs\"\nold = '''\no\n'''\nnew = \"n\"\n\
             [[bugs.b.edits]]\nfile = \"src/y.rs\"\nold = \"o\"\nnew = \"n\"\n",
        );
        let list = list.unwrap();
        assert_eq!(list.bugs["a"].stage.as_deref(), Some("1a"));
        assert_eq!(list.bugs["a"].edits[0].old, "o");
        assert_eq!(list.bugs["b"].edits.len(), 2);
        assert_eq!(list.bugs["b"].edits[0].old, "o\n");
    }

    #[test]
    fn what_is_left_out_or_unknown_is_refused() {
        let error = |text: &str| List::parse(text).unwrap_err().to_string();
        assert!(error("[bugs.a]\nstory = \"A.\"\nfile = \"f\"\n").contains("belong together"));
        error("[bugs.a]\nfile = \"f\"\nold = \"o\"\nnew = \"n\"\n");
        error("[bugs.a]\nstory = \"A.\"\nstages = \"1a\"\n");
    }
}
