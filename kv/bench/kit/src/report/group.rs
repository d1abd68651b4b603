//! A comparison reduced to medians and ratios.

use std::collections::BTreeMap;

use crate::latency::Latency;
use crate::sample::Sample;
use crate::section::{Comparison, Section};
use crate::unit::Unit;

/// A comparison by variant and system.
#[derive(Debug)]
pub(super) struct Group<'a> {
    pub(super) of: &'a Comparison,
    pub(super) question: &'a str,
    pub(super) unit: Unit,
    /// In the order in which they were measured.
    pub(super) variants: Vec<&'a str>,
    pub(super) systems: Vec<&'a str>,
    pub(super) cells: BTreeMap<(&'a str, &'a str), Cell>,
}

/// The median of the rounds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cell {
    pub(super) figure: f64,
    pub(super) latency: Option<Latency>,
    /// Our lead: the median of the per-round ratios, since noise in a round affects both systems.
    pub(super) ratio: Option<f64>,
    /// The same for the median call, which other loads of the machine disturb least.
    pub(super) call_ratio: Option<f64>,
}

impl<'a> Group<'a> {
    /// Reduces the comparisons of a section that have samples.
    pub(super) fn all(section: &'a Section) -> Vec<Group<'a>> {
        section.comparisons.iter().filter_map(|it| Group::new(section, it)).collect()
    }

    fn new(section: &'a Section, of: &'a Comparison) -> Option<Group<'a>> {
        let first = of.samples.first()?;
        let mut variants = Vec::new();
        let mut rounds: BTreeMap<(&str, &str), Vec<&Sample>> = BTreeMap::new();
        for sample in &of.samples {
            if !variants.contains(&sample.variant.as_str()) {
                variants.push(sample.variant.as_str());
            }
            rounds.entry((&sample.variant, &sample.system)).or_default().push(sample);
        }
        let cells = rounds.iter().map(|(&(variant, system), theirs)| {
            let ours = rounds.get(&(variant, section.ours.as_str()));
            let ours = ours.filter(|_| system != section.ours).map_or(&[][..], Vec::as_slice);
            ((variant, system), Cell::new(ours, theirs))
        });
        let systems = section.systems.iter().map(String::as_str);
        let systems = systems.filter(|name| rounds.keys().any(|(_, it)| it == name)).collect();
        let (question, unit) = (first.question.as_str(), first.unit);
        Some(Group { of, question, unit, variants, systems, cells: cells.collect() })
    }

    pub(super) fn cell(&self, variant: &str, system: &str) -> Option<Cell> {
        self.cells.get(&(variant, system)).copied()
    }
}

impl Cell {
    fn new(ours: &[&Sample], theirs: &[&Sample]) -> Cell {
        let mut sorted = theirs.to_vec();
        sorted.sort_by(|a, b| a.figure.total_cmp(&b.figure));
        let middle = sorted[(sorted.len() - 1) / 2];
        Cell {
            figure: middle.figure,
            latency: middle.latency,
            ratio: median_ratio(ours, theirs, middle.unit.more_is_better(), |it| Some(it.figure)),
            call_ratio: median_ratio(ours, theirs, false, |it| Some(it.latency?.p50)),
        }
    }
}

/// Returns the median ratio by which ours leads theirs, if neither figure is zero.
fn median_ratio(
    ours: &[&Sample],
    theirs: &[&Sample],
    more_is_better: bool,
    figure: impl Fn(&Sample) -> Option<f64>,
) -> Option<f64> {
    let mut ratios: Vec<f64> = ours
        .iter()
        .filter_map(|ours| {
            let theirs = theirs.iter().find(|theirs| theirs.round == ours.round)?;
            let ratio = figure(ours)? / figure(theirs)?;
            Some(if more_is_better { ratio } else { ratio.recip() })
        })
        .filter(|ratio| ratio.is_finite() && *ratio > 0.0)
        .collect();
    ratios.sort_by(f64::total_cmp);
    // Of an even number there are two in the middle: neither side gets the better one.
    let last = ratios.len().checked_sub(1)?;
    Some((ratios[last / 2] * ratios[last.div_ceil(2)]).sqrt())
}
