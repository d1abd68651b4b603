//! A generated mutant, and how it is woven into its file.
//!
//! Every mutant is a pair of insertions around a node of the syntax tree, so mutants nest as the nodes do:
//!
//! ```text
//! (if <on> { new } else { old })      a replaced expression
//! if !<on> { old }                    a deleted statement
//! pattern if !<on> => old             a deleted match arm
//! if <on> { return value; } old       a replaced body
//! ```
//!
//! No insertion holds a line break of its own, but a replacement may repeat those of its operands.

use std::cmp::Reverse;
use std::ops::Range;
use std::path::PathBuf;

use crate::mutants::weave::switch;

/// The change that a mutant makes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// Evaluates this expression instead.
    Replace(String),
    /// Skips a statement.
    DeleteStatement,
    /// Skips a match arm; the mutant's range is the arm's pattern.
    DeleteArm,
    /// Returns this value before the first statement of a stub; the mutant's range is empty.
    Return(String),
}

/// One small change to the solution of a stub.
#[derive(Clone, Debug)]
pub(super) struct Mutant {
    /// The function and the change, without a line number, so that it outlives edits elsewhere. Unique in its stage.
    pub(super) name: String,
    pub(super) stage: String,
    /// Relative to the root of the workspace.
    pub(super) file: PathBuf,
    pub(super) line: usize,
    /// The bytes of the file that it changes.
    pub(super) range: Range<usize>,
    pub(super) change: Change,
}

/// A file with mutants in it.
#[derive(Debug)]
pub(super) struct WovenFile {
    pub(super) text: String,
    /// The id of each mutant, and the bytes of `text` that open its switch; in the order of the text.
    pub(super) openings: Vec<(String, Range<usize>)>,
}

impl Mutant {
    /// Returns the name of its switch, which is also a valid file name.
    pub(super) fn id(&self) -> String {
        format!("{}-{:016x}", self.stage, hash(0, self.name.as_bytes()))
    }

    /// Returns the texts that go before and after its range.
    fn insertions(&self) -> (String, String) {
        let on = switch(&self.id());
        match &self.change {
            Change::Replace(new) => (format!("(if {on} {{ {new} }} else {{ "), " })".to_owned()),
            Change::DeleteStatement => (format!("if !{on} {{ "), " }".to_owned()),
            Change::DeleteArm => (format!(" if !{on}"), String::new()),
            Change::Return(value) => (format!("if {on} {{ return {value}; }} "), String::new()),
        }
    }
}

/// Weaves mutants into the text that they were generated from.
pub(super) fn weave(text: &str, mutants: &[&Mutant]) -> WovenFile {
    let range = |mutant: &Mutant| match mutant.change {
        Change::DeleteArm => mutant.range.end..mutant.range.end,
        _ => mutant.range.clone(),
    };
    // Outer nodes open first. A deleted statement encloses an expression of the same extent.
    let mut mutants = mutants.to_vec();
    mutants.sort_by_key(|it| {
        let Range { start, end } = range(it);
        (start, start != end, Reverse(end), it.change != Change::DeleteStatement)
    });
    let mut woven = WovenFile { text: String::new(), openings: Vec::new() };
    let (mut copied, mut open) = (0, Vec::<(usize, String)>::new());
    for mutant in mutants.into_iter().map(Some).chain([None]) {
        let start = mutant.map_or(text.len(), |it| range(it).start);
        while let Some((end, closing)) = open.pop_if(|(end, _)| *end <= start) {
            woven.text.extend([&text[copied..end], &closing]);
            copied = end;
        }
        woven.text.push_str(&text[copied..start]);
        copied = start;
        if let Some(mutant) = mutant {
            let ((opening, closing), at) = (mutant.insertions(), woven.text.len());
            woven.text.push_str(&opening);
            woven.openings.push((mutant.id(), at..woven.text.len()));
            open.push((range(mutant).end, closing));
        }
    }
    woven
}

/// Hashes bytes the same way on every machine and with every compiler: FNV-1a, then a multiply-shift mix.
pub(super) fn hash(seed: u64, bytes: &[u8]) -> u64 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    let hash = seed.to_le_bytes().iter().chain(bytes).fold(0xcbf2_9ce4_8422_2325, step);
    (hash ^ (hash >> 32)).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}
