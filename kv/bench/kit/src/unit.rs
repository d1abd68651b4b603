//! The units of figures, and how a figure is shown.

use serde::{Deserialize, Serialize};

/// The unit of a figure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Unit {
    /// Operations a second: more is better.
    OpsPerSecond,
    /// Seconds: less is better.
    Seconds,
    /// Microseconds: less is better.
    Micros,
    /// Bytes: less is better.
    Bytes,
    /// Times the bytes of the user's keys and values: less is better.
    Times,
    /// Things that were lost: less is better.
    Count,
}

impl Unit {
    /// Whether a larger figure is a better one.
    pub fn more_is_better(self) -> bool {
        self == Unit::OpsPerSecond
    }
}

/// A whole number with its thousands apart.
fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let (first, rest) = digits.split_at((digits.len() - 1) % 3 + 1);
    let rest: String = rest
        .char_indices()
        .flat_map(|(at, digit)| (at % 3 == 0).then_some(',').into_iter().chain([digit]))
        .collect();
    format!("{first}{rest}")
}

/// A figure as a person reads it.
pub(crate) fn human(figure: f64, unit: Unit) -> String {
    match unit {
        Unit::OpsPerSecond if figure >= 1e6 => format!("{:.2} M/s", figure / 1e6),
        Unit::OpsPerSecond if figure >= 1e4 => format!("{:.0} k/s", figure / 1e3),
        Unit::OpsPerSecond if figure >= 1e3 => format!("{:.1} k/s", figure / 1e3),
        Unit::OpsPerSecond => format!("{figure:.0} /s"),
        Unit::Seconds if figure < 1.0 => format!("{:.1} ms", figure * 1e3),
        Unit::Seconds => format!("{figure:.2} s"),
        Unit::Micros if figure >= 1e4 => format!("{:.1} ms", figure / 1e3),
        Unit::Micros if figure < 1.0 => format!("{:.0} ns", figure * 1e3),
        Unit::Micros => format!("{figure:.1} us"),
        Unit::Bytes if figure < f64::from(1 << 20) => format!("{} B", grouped(figure as u64)),
        Unit::Bytes => format!("{:.0} MiB", figure / f64::from(1 << 20)),
        Unit::Times => format!("{figure:.2} x"),
        Unit::Count => grouped(figure as u64),
    }
}
