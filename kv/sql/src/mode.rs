//! The variable `sql_mode`, and the behaviour that it selects: [`SqlMode`].

use std::ops::Range;

use crate::error::{Error, Result, bail};

/// Value in a new session.
pub(crate) const DEFAULT: &str =
    "STRICT_TRANS_TABLES,NO_ZERO_IN_DATE,NO_ZERO_DATE,ERROR_FOR_DIVISION_BY_ZERO";

/// The modes that can be set, in MySQL's order. Those that neither [`SqlMode`] nor the parser reads are always in effect, or
/// concern only statements and values that are refused.
const SUPPORTED: [&str; 15] = [
    "REAL_AS_FLOAT",
    "PIPES_AS_CONCAT",
    "ANSI_QUOTES",
    "IGNORE_SPACE",
    "ONLY_FULL_GROUP_BY",
    "NO_DIR_IN_CREATE",
    "ANSI",
    "NO_AUTO_VALUE_ON_ZERO",
    "STRICT_TRANS_TABLES",
    "STRICT_ALL_TABLES",
    "NO_ZERO_IN_DATE",
    "NO_ZERO_DATE",
    "ERROR_FOR_DIVISION_BY_ZERO",
    "TRADITIONAL",
    "NO_ENGINE_SUBSTITUTION",
];

/// The modes that imply others, with the positions of those in [`SUPPORTED`].
const COMBINED: [(&str, Range<usize>); 2] = [("ANSI", 0..5), ("TRADITIONAL", 8..15)];

const UNSUPPORTED: [&str; 6] = [
    "ALLOW_INVALID_DATES",
    "HIGH_NOT_PRECEDENCE",
    "NO_BACKSLASH_ESCAPES",
    "NO_UNSIGNED_SUBTRACTION",
    "PAD_CHAR_TO_FULL_LENGTH",
    "TIME_TRUNCATE_FRACTIONAL",
];

/// The modes that change what a statement does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SqlMode {
    /// Whether a write that loses data fails.
    pub(crate) is_strict: bool,
    /// Whether a division by zero counts as a loss of data.
    pub(crate) reports_division_by_zero: bool,
    /// Whether 0 is stored in an `AUTO_INCREMENT` column as it is.
    pub(crate) keeps_zero_ids: bool,
    /// Whether the date `0000-00-00` counts as invalid.
    pub(crate) rejects_zero_dates: bool,
    /// Whether a date such as `2024-00-00` counts as invalid. Otherwise it is refused.
    pub(crate) rejects_zero_parts: bool,
    /// Whether a query fails if it shows a column that has several values in a group.
    pub(crate) checks_grouping: bool,
}

impl SqlMode {
    /// Reads a value that [`normalize`] has returned.
    pub(crate) fn new(modes: &str) -> SqlMode {
        SqlMode {
            is_strict: modes.contains("STRICT_"),
            reports_division_by_zero: modes.contains("ERROR_FOR_DIVISION_BY_ZERO"),
            rejects_zero_dates: modes.contains("NO_ZERO_DATE"),
            rejects_zero_parts: modes.contains("NO_ZERO_IN_DATE"),
            checks_grouping: modes.contains("ONLY_FULL_GROUP_BY"),
            keeps_zero_ids: modes.contains("NO_AUTO_VALUE_ON_ZERO"),
        }
    }
}

/// Checks a list of modes in upper case, and returns it as MySQL shows it.
pub(crate) fn normalize(modes: &str) -> Result<String> {
    let named: Vec<&str> = modes.split(',').map(str::trim).filter(|it| !it.is_empty()).collect();
    match named.iter().find(|it| !SUPPORTED.contains(it)) {
        Some(mode) if UNSUPPORTED.contains(mode) => {
            return Err(Error::unsupported(&format!("the sql_mode '{mode}'")));
        }
        Some(mode) => {
            bail!(InvalidSetting, "Variable 'sql_mode' can't be set to the value of '{mode:.64}'")
        }
        None => {}
    }
    let combined = COMBINED.into_iter().filter(|it| named.contains(&it.0));
    let implied: Vec<&str> = combined.flat_map(|it| &SUPPORTED[it.1]).copied().collect();
    let set = SUPPORTED.into_iter().filter(|it| named.contains(it) || implied.contains(it));
    Ok(set.collect::<Vec<_>>().join(","))
}
