//! Damaged places in a data folder, as `check` and `salvage` of each engine report them.

use std::path::PathBuf;

/// The severity of the damage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// Data was lost that had been acknowledged as durable, or it cannot be told that it was not.
    /// The folder is refused, or the damaged part of it.
    Data,
    /// A crash left a write unfinished that was never acknowledged as durable. The next start
    /// leaves it out.
    Tail,
    /// A copy is damaged that the next start does without.
    Hint,
}

/// A damaged place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// The damaged file.
    pub file: PathBuf,
    /// Where in the file the damage starts, in bytes.
    pub offset: u64,
    /// A description of the damage.
    pub reason: String,
    /// The severity of the damage.
    pub severity: Severity,
}
