//! The first screen of a section: systems by questions, as ratios to the best, and the rows in which ours is behind.

use std::fmt::Write;

use super::chart::escape;
use super::group::Group;
use crate::section::Section;
use crate::unit::Unit;

/// Ratio from which a system counts as level with the best.
const LEVEL: f64 = 0.9;

/// A question, with the ratio of each system to the best one.
struct Row<'a> {
    /// Its first comparison.
    group: &'a Group<'a>,
    ratios: Vec<f64>,
}

/// How ours stands against one other system.
pub(super) struct Standing {
    pub(super) sentence: String,
    /// The rows in which ours is behind, worst first.
    pub(super) behind: Vec<String>,
}

/// Counts the rows in which ours is level or ahead, for each other system.
pub(super) fn standings(section: &Section, groups: &[Group<'_>]) -> Vec<Standing> {
    let standing = |rival: &str| {
        let mut rows = Vec::new();
        for group in groups {
            let ratio =
                |variant| Some((group.cell(variant, rival)?.ratio?, &group.of.title, variant));
            rows.extend(group.variants.iter().copied().filter_map(ratio));
        }
        rows.sort_by(|a, b| a.0.total_cmp(&b.0));
        // What is printed as 1.00 is level.
        let behind = rows.iter().filter(|row| row.0 < 0.995);
        let behind: Vec<String> = behind
            .map(|(ratio, title, variant)| format!("{ratio:.2}  {title}: {variant}"))
            .collect();
        let (ours, all) = (&section.ours, rows.len());
        let sentence = format!(
            "{ours} is level with {rival} or ahead in {} of {all} rows.",
            all - behind.len()
        );
        (all > 0).then_some(Standing { sentence, behind })
    };
    contenders(section).into_iter().filter_map(standing).collect()
}

fn contenders(section: &Section) -> Vec<&str> {
    section.systems.iter().filter(|it| !section.bounds.contains(it)).map(String::as_str).collect()
}

/// Returns the matrix and the findings; nothing unless several systems ran.
pub(super) fn html(section: &Section, groups: &[Group<'_>]) -> String {
    let systems = contenders(section);
    let rows = rows(groups, &systems);
    if systems.len() < 2 || rows.is_empty() {
        return String::new();
    }
    let systems: Vec<String> = systems.into_iter().map(escape).collect();
    let mut out = format!("<table><tr><td></td><th>{}</th></tr>\n", systems.join("</th><th>"));
    for Row { group, ratios } in &rows {
        let _ = write!(
            out,
            r##"<tr><td><a href="#{}">{}</a></td>"##,
            group.of.slug,
            escape(group.question)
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
        "</table><p>1.00 is the best system at a question, 0.50 is half as fast or twice as large: the \
         geometric mean over its charts, where the caveats are.</p><ul>",
    );
    for (place, system) in systems.iter().enumerate() {
        let _ = writeln!(out, "<li><b>{system}</b> {}.</li>", finding(&rows, place));
    }
    out + "</ul>"
}

fn rows<'a>(groups: &'a [Group<'a>], systems: &[&str]) -> Vec<Row<'a>> {
    let mut rows: Vec<Row<'_>> = Vec::new();
    // Lost writes are counted, and are 0 at best: they have no ratio.
    for group in groups.iter().filter(|group| group.unit != Unit::Count) {
        if rows.iter().any(|row| row.group.question == group.question) {
            continue;
        }
        let same = groups.iter().filter(|it| it.question == group.question);
        let scores: Vec<Vec<f64>> = same
            .flat_map(|it| it.variants.iter().filter_map(|variant| scores(it, variant, systems)))
            .collect();
        if !scores.is_empty() {
            let mean =
                |place: usize| scores.iter().map(|it| it[place]).sum::<f64>() / scores.len() as f64;
            let means = (0..systems.len()).map(mean);
            let best = means.clone().fold(f64::MIN, f64::max);
            rows.push(Row { group, ratios: means.map(|mean| (mean - best).exp()).collect() });
        }
    }
    rows
}

/// Returns the logarithms of the figures, negated where less is better; `None` unless all systems have one above 0.
fn scores(group: &Group<'_>, variant: &str, systems: &[&str]) -> Option<Vec<f64>> {
    let sign = if group.unit.more_is_better() { 1.0 } else { -1.0 };
    let cells =
        systems.iter().map(|system| group.cell(variant, system).filter(|it| it.figure > 0.0));
    cells.map(|cell| Some(sign * cell?.figure.ln())).collect()
}

/// Describes how often a system leads, and where it is weakest.
fn finding(rows: &[Row<'_>], place: usize) -> String {
    let behind = rows.iter().filter(|row| row.ratios[place] < LEVEL);
    let level = rows.len() - behind.clone().count();
    let weakest = behind.min_by(|a, b| a.ratios[place].total_cmp(&b.ratios[place]));
    let weakest = weakest.map(|row| format!(", and weakest at {}", escape(row.group.question)));
    format!(
        "is within a tenth of the best at {level} of {} questions{}",
        rows.len(),
        weakest.unwrap_or_default()
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::Sample;

    fn section() -> Section {
        let mut section = Section::new("engines", "Engines");
        for (question, variant, unit, figures) in [
            ("fill", "small", Unit::OpsPerSecond, [1.0, 8.0]),
            ("reopen", "clean", Unit::Seconds, [1.0, 4.0]),
            ("fill", "large", Unit::OpsPerSecond, [200.0, 100.0]),
        ] {
            for (system, figure) in ["bitcask", "lsm"].into_iter().zip(figures) {
                section.add(Sample::new(question, variant, system, unit, figure));
            }
        }
        section
    }

    #[test]
    fn ratios_are_geometric_means_and_less_time_is_better() {
        let section = section();
        let groups = Group::all(&section);
        let ratios: Vec<_> =
            rows(&groups, &["bitcask", "lsm"]).into_iter().map(|it| it.ratios).collect();
        assert_eq!(format!("{ratios:.2?}"), "[[0.50, 1.00], [1.00, 0.25]]");
        assert!(html(&section, &groups).contains("at 1 of 2 questions, and weakest at reopen"));
    }

    #[test]
    fn the_rows_in_which_ours_is_behind_are_named() {
        let section = section();
        let [standing] = &standings(&section, &Group::all(&section))[..] else {
            panic!("one rival")
        };
        assert_eq!(standing.sentence, "bitcask is level with lsm or ahead in 2 of 3 rows.");
        assert_eq!(standing.behind, ["0.12  fill: small"]);
    }
}
