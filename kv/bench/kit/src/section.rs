//! The results of one suite, with all that a reader needs to judge them.

use serde::{Deserialize, Serialize};

use crate::sample::Sample;

/// One suite's part of the report.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Section {
    /// The suite's name. A new section replaces an earlier one of its name.
    pub name: String,
    /// The heading.
    pub title: String,
    /// The command or the scale of the run.
    pub setting: String,
    /// The processor, cores and kernel.
    pub machine: String,
    /// Paragraphs on the method.
    pub method: Vec<String>,
    /// The systems, in the order of the columns.
    pub systems: Vec<String>,
    /// The system that the others are compared with.
    pub ours: String,
    /// Systems that are shown as a bound, and left out of the summary.
    pub bounds: Vec<String>,
    /// The comparisons.
    pub comparisons: Vec<Comparison>,
    /// The harness's standard output.
    pub output: String,
}

/// Figures that belong in one chart.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Comparison {
    /// The heading: the question and its conditions.
    pub title: String,
    /// The name of the chart's file, without an extension.
    pub slug: String,
    /// A paragraph that explains the figures.
    pub explanation: String,
    /// Systems, each with a guarantee that it lacks here.
    pub caveats: Vec<(String, String)>,
    /// The figures, of one question and one unit.
    pub samples: Vec<Sample>,
}

impl Section {
    /// Creates an empty section, labelled with this machine.
    pub fn new(name: &str, title: &str) -> Section {
        let (name, title) = (name.to_owned(), title.to_owned());
        Section { name, title, machine: machine(), ..Section::default() }
    }

    /// Adds a sample to the comparison of its question. The first system to appear is ours.
    pub fn add(&mut self, sample: Sample) {
        if self.ours.is_empty() {
            self.ours.clone_from(&sample.system);
        }
        if !self.systems.contains(&sample.system) {
            self.systems.push(sample.system.clone());
        }
        let (title, slug) = (sample.question.clone(), format!("{} {}", self.name, sample.question));
        self.comparison(&title, &slug).samples.push(sample);
    }

    /// Returns the comparison of a title, which is added if it is new.
    pub fn comparison(&mut self, title: &str, slug: &str) -> &mut Comparison {
        let place = self.comparisons.iter().position(|it| it.title == title).unwrap_or_else(|| {
            let slug = slug.replace(|c: char| !c.is_ascii_alphanumeric(), "-");
            self.comparisons.push(Comparison {
                title: title.to_owned(),
                slug,
                ..Comparison::default()
            });
            self.comparisons.len() - 1
        });
        &mut self.comparisons[place]
    }
}

/// Describes this machine.
pub fn machine() -> String {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let read = |file| std::fs::read_to_string(file).unwrap_or_default();
    let cpu = read("/proc/cpuinfo")
        .lines()
        .find_map(|line| line.strip_prefix("model name")?.split(": ").nth(1).map(str::to_owned))
        .unwrap_or_else(|| "unknown processor".to_owned());
    format!("{cpu}, {cores} cores, Linux {}", read("/proc/sys/kernel/osrelease").trim())
}
