//! The first screen of the page: engines by questions, as ratios to the best, and the findings in words.

use std::fmt::Write;

use super::Group;
use super::chart::escape;
use crate::backend;
use crate::measurement::Unit;

/// Ratio from which an engine counts as level with the best.
const LEVEL: f64 = 0.9;

/// A question, with the ratio of each engine to the best one.
struct Row<'a> {
    /// Its first comparison.
    group: &'a Group,
    ratios: Vec<f64>,
}

/// Returns the matrix and the findings; nothing unless several engines with a disk ran.
pub(super) fn html(groups: &[Group]) -> String {
    let has_run = |name: &&str| groups.iter().any(|group| group.backends.contains(name));
    let on_disk = backend::all().into_iter().filter(|it| it.persistent);
    let engines: Vec<&str> = on_disk.map(|it| it.name).filter(has_run).collect();
    let rows = rows(groups, &engines);
    if engines.len() < 2 || rows.is_empty() {
        return String::new();
    }
    let mut out = format!("<table><tr><td></td><th>{}</th></tr>\n", engines.join("</th><th>"));
    for Row { group, ratios } in &rows {
        let _ = write!(
            out,
            r##"<tr><td><a href="#{}">{}</a></td>"##,
            group.slug(),
            escape(&group.question)
        );
        for ratio in ratios {
            let _ = write!(
                out,
                r#"<td style="background:rgba(60,160,110,{:.2})">{ratio:.2}</td>"#,
                0.6 * ratio * ratio
            );
        }
        out.push_str("</tr>\n");
    }
    out.push_str(
        "</table><p>1.00 is the best engine at a question, 0.50 is half as fast or twice as large: the \
         geometric mean over its charts, where the caveats are.</p><ul>",
    );
    for (place, engine) in engines.iter().enumerate() {
        let _ = writeln!(out, "<li><b>{engine}</b> {}.</li>", finding(&rows, place));
    }
    out + "</ul>"
}

fn rows<'a>(groups: &'a [Group], engines: &[&'static str]) -> Vec<Row<'a>> {
    let mut rows: Vec<Row<'_>> = Vec::new();
    // Lost writes are counted, and are 0 at best: they have no ratio.
    for group in groups.iter().filter(|group| group.unit != Unit::Count) {
        if rows.iter().any(|row| row.group.question == group.question) {
            continue;
        }
        let same = groups.iter().filter(|it| it.question == group.question);
        let scores: Vec<Vec<f64>> = same
            .flat_map(|it| it.variants.iter().filter_map(|variant| scores(it, variant, engines)))
            .collect();
        if !scores.is_empty() {
            let mean =
                |place: usize| scores.iter().map(|it| it[place]).sum::<f64>() / scores.len() as f64;
            let means = (0..engines.len()).map(mean);
            let best = means.clone().fold(f64::MIN, f64::max);
            rows.push(Row { group, ratios: means.map(|mean| (mean - best).exp()).collect() });
        }
    }
    rows
}

/// Returns the logarithms of the figures, negated where less is better; `None` unless all engines have one above 0.
fn scores(group: &Group, variant: &str, engines: &[&'static str]) -> Option<Vec<f64>> {
    let sign = if group.unit.more_is_better() { 1.0 } else { -1.0 };
    let cells =
        engines.iter().map(|engine| group.cell(variant, engine).filter(|it| it.figure > 0.0));
    cells.map(|cell| Some(sign * cell?.figure.ln())).collect()
}

/// Describes how often an engine leads, and where it is weakest.
fn finding(rows: &[Row<'_>], place: usize) -> String {
    let behind = rows.iter().filter(|row| row.ratios[place] < LEVEL);
    let level = rows.len() - behind.clone().count();
    let weakest = behind.min_by(|a, b| a.ratios[place].total_cmp(&b.ratios[place]));
    let weakest = weakest.map(|row| format!(", and weakest at {}", escape(&row.group.question)));
    format!(
        "is within a tenth of the best at {level} of {} questions{}",
        rows.len(),
        weakest.unwrap_or_default()
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Cell;

    fn group(question: &str, unit: Unit, figures: [f64; 2]) -> Group {
        let backends = vec!["bitcask", "lsm"];
        let cell = |figure| Cell { figure, latency: None, ratio: None, call_ratio: None };
        let cells =
            backends.iter().map(|name| (String::new(), *name)).zip(figures.map(cell)).collect();
        let (question, variants) = (question.to_owned(), vec![String::new()]);
        Group { question, level: None, value_bytes: 1, unit, variants, backends, cells }
    }

    #[test]
    fn ratios_are_geometric_means_and_less_time_is_better() {
        let groups = [
            group("fill", Unit::OpsPerSecond, [1.0, 8.0]),
            group("reopen", Unit::Seconds, [1.0, 4.0]),
            group("fill", Unit::OpsPerSecond, [200.0, 100.0]),
        ];
        let ratios: Vec<_> =
            rows(&groups, &["bitcask", "lsm"]).into_iter().map(|it| it.ratios).collect();
        assert_eq!(format!("{ratios:.2?}"), "[[0.50, 1.00], [1.00, 0.25]]");
        assert!(html(&groups).contains("at 1 of 2 questions, and weakest at reopen"));
    }
}
