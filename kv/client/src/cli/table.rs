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
        lines(rows, columns).iter().try_for_each(|line| out.line(line))?;
    }
    out.flush()
}

/// Returns the lines of a table, or just `done` if it has no columns.
fn lines(rows: &[Value], columns: &[&str]) -> Vec<String> {
    if columns.is_empty() {
        return vec!["done".to_owned()];
    }
    let mut cells: Vec<Vec<String>> = vec![columns.iter().map(|it| (*it).to_owned()).collect()];
    cells.extend(rows.iter().map(|row| columns.iter().map(|it| cell(&row[*it])).collect()));
    let width = |column: usize| cells.iter().map(|row| row[column].len()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..columns.len()).map(width).collect();
    let line = |row: &Vec<String>| {
        let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}"));
        cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
    };
    cells.iter().map(line).collect()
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
