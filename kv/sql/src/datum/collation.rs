//! The order of text: [`Collation`].

use std::borrow::Cow;
use std::cmp::Ordering;

use serde::{Deserialize, Serialize};
use unicode_normalization::UnicodeNormalization;

/// Rule by which text is compared. Where two meet, the greater one applies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Collation {
    /// By code points, ignoring case and accents. It approximates `utf8mb4_0900_ai_ci`.
    #[default]
    Insensitive,
    /// By code points.
    Binary,
}

impl Collation {
    /// Returns the collation that is closest to one of MySQL's.
    pub(crate) fn named(name: &str) -> Collation {
        if name.to_ascii_lowercase().ends_with("_ci") {
            Collation::Insensitive
        } else {
            Collation::Binary
        }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Collation::Insensitive => "utf8mb4_0900_ai_ci",
            Collation::Binary => "utf8mb4_bin",
        }
    }

    /// Returns text whose bytes compare as `text` does under this collation. It has as many characters.
    ///
    /// Keys on disk contain it, so it must never change.
    pub(crate) fn sort_key(self, text: &str) -> Cow<'_, str> {
        match self {
            Collation::Binary => text.into(),
            Collation::Insensitive if text.is_ascii() => text.to_ascii_lowercase().into(),
            Collation::Insensitive => text.chars().map(fold).collect(),
        }
    }

    pub(crate) fn compare(self, a: &str, b: &str) -> Ordering {
        match self {
            Collation::Binary => a.cmp(b),
            Collation::Insensitive => a.chars().map(fold).cmp(b.chars().map(fold)),
        }
    }
}

/// Removes case and accents from Latin, Greek and Cyrillic letters. These blocks are full, so that a new version of
/// Unicode does not change the result.
fn fold(letter: char) -> char {
    match letter {
        '\u{c0}'..='\u{17f}'
        | '\u{1a0}'..='\u{21f}'
        | '\u{386}'..='\u{52f}'
        | '\u{1e00}'..='\u{1eff}' => letter.to_lowercase().nfd().next().unwrap_or(letter),
        _ => letter.to_ascii_lowercase(),
    }
}
