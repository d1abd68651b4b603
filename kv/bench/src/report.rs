//! Turns the results of a run into sections of the shared report.

mod prose;

use std::path::Path;

use anyhow::{Result, ensure};
use benchkit::sample::Sample;
use benchkit::section::{self, Section};
use serde::{Deserialize, Serialize};

use crate::backend;
use crate::level::Level;
use crate::measurement::Measurement;
use crate::scale::Scale;
use crate::script::YCSB;

/// All results of a run, and its environment.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Results {
    /// The scale of the run.
    pub scale: Scale,
    /// The processor, cores and kernel.
    pub machine: String,
    /// Each figure of each round.
    pub found: Vec<Measurement>,
}

impl Results {
    /// Creates results labelled with this machine.
    pub fn new(scale: Scale, found: Vec<Measurement>) -> Results {
        Results { scale, machine: section::machine(), found }
    }
}

/// Writes `results.json` into a folder, adds the results to the report there, and prints their tables. Ratios are those
/// of the first backend.
///
/// # Errors
/// If a file cannot be written.
pub fn write(results: &Results, out: &Path) -> Result<()> {
    write_against(results, results.found.first().map_or("", |first| &first.backend), out)
}

/// Like [`write()`], with the ratios of the backend `ours`.
///
/// # Errors
/// If a file cannot be written, or that backend has no results.
pub fn write_against(results: &Results, ours: &str, out: &Path) -> Result<()> {
    let has_run = results.found.iter().any(|found| found.backend == ours);
    ensure!(has_run || results.found.is_empty(), "there are no results of {ours}");
    benchkit::report::save(out, "results.json", &serde_json::to_string_pretty(results)?)?;
    let (ycsb, others): (Vec<_>, Vec<_>) =
        results.found.iter().partition(|found| found.question.starts_with(YCSB));
    for (name, found) in [("engines", others), ("ycsb", ycsb)] {
        if !found.is_empty() {
            let mut section = empty_section(name, results, ours);
            found.into_iter().for_each(|found| add(&mut section, found));
            benchkit::report::add(&section, out)?;
        }
    }
    Ok(())
}

fn empty_section(name: &str, results: &Results, ours: &str) -> Section {
    let suite = benchkit::suite::parse(name).expect("the suite exists");
    let Scale { keys, synced_keys, duration, rounds, .. } = results.scale;
    let mut section = Section::new(name, suite.title);
    section.setting = format!(
        "{keys} keys of 16 bytes ({synced_keys} in fills at per-write), {duration:?} for each rate, median of {rounds} round(s)"
    );
    section.machine.clone_from(&results.machine);
    section.method = prose::METHOD.map(str::to_owned).into();
    ours.clone_into(&mut section.ours);
    section
}

/// Adds a figure to its comparison: that of its question, durability level and value size.
fn add(section: &mut Section, found: &Measurement) {
    let Measurement { question, variant, backend: name, level, value_bytes, .. } = found;
    let backend = backend::named(name);
    if !section.systems.contains(name) {
        section.systems.push(name.clone());
        section.bounds.extend(backend.filter(|it| !it.persistent).map(|_| name.clone()));
    }
    let durability = level.map(|level| format!(", durability {}", level.name()));
    let title = format!("{question}, {value_bytes} B values{}", durability.unwrap_or_default());
    let slug = format!("{question} {value_bytes} {}", level.map_or("reads", Level::name));
    let comparison = section.comparison(&title, &slug);
    if comparison.samples.iter().all(|sample| sample.system != *name) {
        prose::explain(question).clone_into(&mut comparison.explanation);
        let caveats = backend.iter().flat_map(|it| it.caveats_at(question, *level));
        comparison.caveats.extend(caveats.map(|text| (name.clone(), text.to_owned())));
    }
    let mut sample = Sample::new(question, variant, name, found.unit, found.figure);
    (sample.round, sample.latency) = (found.round, found.latency);
    comparison.samples.push(sample);
}
