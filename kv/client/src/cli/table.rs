//! Answers as a table for people, or as JSON for programs.

use std::io;
use std::time::Duration;

use serde_json::Value;

use crate::cli::output::Output;

/// Clears a terminal.
const CLEAR: &str = "\x1b[H\x1b[2J";

/// Time between two answers of `--watch`.
pub(crate) const WATCH: Duration = Duration::from_secs(1);

/// Prints one row or an array of rows. With `replace`, a table takes the place of the one before.
pub(crate) fn print(
    out: &mut Output,
    answer: &Value,
    columns: &[&str],
    replace: bool,
) -> io::Result<()> {
    if out.json {
        out.json(answer)?;
    } else {
        if replace {
            out.line(CLEAR)?;
        }
        let rows = match answer {
            Value::Array(rows) => rows.as_slice(),
            one => std::slice::from_ref(one),
        };
        lines(rows, columns, out.terminal).iter().try_for_each(|line| out.line(line))?;
    }
    out.flush()
}

/// Returns the lines of a table, or just `done` if it has no columns. Scripts get plain numbers, people `units`.
fn lines(rows: &[Value], columns: &[&str], units: bool) -> Vec<String> {
    if columns.is_empty() {
        return vec!["done".to_owned()];
    }
    let mut cells: Vec<Vec<String>> = vec![columns.iter().map(|it| (*it).to_owned()).collect()];
    let show = |column: &str, value: &Value| {
        value
            .as_u64()
            .filter(|_| units)
            .and_then(|it| with_unit(column, it))
            .unwrap_or_else(|| cell(value))
    };
    cells.extend(rows.iter().map(|row| columns.iter().map(|it| show(it, &row[*it])).collect()));
    let width = |column: usize| cells.iter().map(|row| row[column].len()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..columns.len()).map(width).collect();
    let line = |row: &Vec<String>| {
        let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}"));
        cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
    };
    cells.iter().map(line).collect()
}

/// Formats a size or a duration, by the name of its column.
fn with_unit(column: &str, number: u64) -> Option<String> {
    if column.ends_with("bytes") {
        return Some(indicatif::HumanBytes(number).to_string());
    }
    // `time_ms` is a point in time.
    let is_duration = column.ends_with("_ms") && column != "time_ms";
    let ms = if number >= 60_000 { number / 1000 * 1000 } else { number };
    is_duration.then(|| humantime::format_duration(Duration::from_millis(ms)).to_string())
}

/// A value in a table.
fn cell(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        // An unbounded start or end key.
        Value::String(text) if text.is_empty() => "-".to_owned(),
        Value::String(text) => text.clone(),
        // The stores that have a peer, a learner in brackets.
        Value::Array(peers) => {
            let name = |peer: &Value| match (peer.as_str(), peer["learner"] == true) {
                (Some(text), _) => text.to_owned(),
                (None, true) => format!("({})", peer["store"]),
                (None, false) => peer["store"].to_string(),
            };
            peers.iter().map(name).collect::<Vec<_>>().join(",")
        }
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::lines;

    #[test]
    fn people_get_units_and_scripts_numbers() {
        let rows = [serde_json::json!({ "free_bytes": 3 << 20, "age_ms": 1_800_000 })];
        assert_eq!(lines(&rows, &["free_bytes", "age_ms"], true)[1], "3.00 MiB    30m");
        assert_eq!(lines(&rows, &["free_bytes", "age_ms"], false)[1], "3145728     1800000");
    }
}
