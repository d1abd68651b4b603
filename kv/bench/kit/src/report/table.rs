//! The comparisons as text tables.

use std::fmt::Write;

use super::group::Group;
use super::summary;
use crate::section::Section;
use crate::unit::human;

/// The tables of a section, below a heading that says what they were taken on.
pub(super) fn section(section: &Section) -> String {
    let Section { title, setting, machine, ours, .. } = section;
    let mut out = format!("{title}: {setting}\n{machine}\n");
    let groups = Group::all(section);
    if groups.is_empty() {
        return out + &section.output;
    }
    let cells = || groups.iter().flat_map(|group| group.cells.values());
    if cells().any(|cell| cell.ratio.is_some()) {
        let _ = writeln!(
            out,
            "In brackets: {ours} against it, the median of the rounds' ratios; above 1 {ours} is ahead."
        );
    }
    if cells().any(|cell| cell.latency.is_some()) {
        out.push_str(
            "Percentiles are of one call, which may be a batch or a scan; the ratio behind them is that\n\
             of the median calls, which other loads of the machine disturb least.\n",
        );
    }
    for group in &groups {
        out.push('\n');
        out.push_str(&one(group));
    }
    for standing in summary::standings(section, &groups) {
        let _ = writeln!(out, "\n{}", standing.sentence);
        for row in standing.behind {
            let _ = writeln!(out, "  {row}");
        }
    }
    out
}

fn one(group: &Group<'_>) -> String {
    let mut rows = vec![
        std::iter::once(String::new())
            .chain(group.systems.iter().map(|&name| name.to_owned()))
            .collect::<Vec<_>>(),
    ];
    for variant in &group.variants {
        let mut row = vec![(*variant).to_owned()];
        row.extend(group.systems.iter().map(|system| cell(group, variant, system)));
        rows.push(row);
        if group.systems.iter().any(|b| group.cell(variant, b).is_some_and(|c| c.latency.is_some()))
        {
            let mut row = vec!["  p50 / p99 / p99.9 / max us".to_owned()];
            row.extend(group.systems.iter().map(|system| latency(group, variant, system)));
            rows.push(row);
        }
    }
    let widths: Vec<usize> = (0..rows[0].len())
        .map(|column| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0))
        .collect();
    let mut out = format!("{}\n", group.of.title);
    for row in &rows {
        for (place, (text, width)) in row.iter().zip(&widths).enumerate() {
            let gap = if place == 0 { "" } else { "  " };
            let _ = if place == 0 {
                write!(out, "{text:width$}")
            } else {
                write!(out, "{gap}{text:>width$}")
            };
        }
        out.push('\n');
    }
    for (name, caveat) in &group.of.caveats {
        let _ = writeln!(out, "  {name}: {caveat}");
    }
    out
}

fn cell(group: &Group<'_>, variant: &str, system: &str) -> String {
    let Some(cell) = group.cell(variant, system) else { return "-".to_owned() };
    let text = human(cell.figure, group.unit);
    match cell.ratio {
        Some(ratio) => format!("{text} [{ratio:.2}]"),
        None => text,
    }
}

fn latency(group: &Group<'_>, variant: &str, system: &str) -> String {
    let short = |micros: f64| {
        if micros < 10.0 { format!("{micros:.1}") } else { format!("{micros:.0}") }
    };
    let cell = group.cell(variant, system);
    let ratio = cell.and_then(|cell| cell.call_ratio);
    let ratio = ratio.map_or_else(String::new, |ratio| format!(" [{ratio:.2}]"));
    cell.and_then(|cell| cell.latency).map_or_else(
        || "-".to_owned(),
        |l| {
            let [p50, p99, p999, max] = [l.p50, l.p99, l.p999, l.max].map(short);
            format!("{p50} / {p99} / {p999} / {max}{ratio}")
        },
    )
}
