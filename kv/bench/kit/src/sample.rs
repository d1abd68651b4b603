//! One figure of one system, as a harness hands it to the runner.
//!
//! A harness in any language appends lines to the file that `BENCH_SAMPLES` names. A line has six fields with tabs
//! between them: question, variant, system, unit, figure, and the round from 0. The unit is written as in the JSON
//! report, such as `ops-per-second` or `micros`.

use std::fs::OpenOptions;
use std::io::Write;

use anyhow::{Context, Result, bail, ensure};
use serde::{Deserialize, Serialize};

use crate::latency::Latency;
use crate::unit::Unit;

/// The environment variable that names the file of samples.
pub const FILE_VARIABLE: &str = "BENCH_SAMPLES";

/// One figure of one system in one round.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Sample {
    /// The measured quantity, which becomes the title of a chart.
    pub question: String,
    /// The row of that chart, such as a number of clients.
    pub variant: String,
    /// The system under test.
    pub system: String,
    /// The figure's unit.
    pub unit: Unit,
    /// The figure.
    pub figure: f64,
    /// The round, from 0. Ratios are taken within a round.
    pub round: u32,
    /// Percentiles of single operations, if they were measured.
    pub latency: Option<Latency>,
}

impl Sample {
    /// Creates a sample of round 0.
    pub fn new(question: &str, variant: &str, system: &str, unit: Unit, figure: f64) -> Sample {
        let [question, variant, system] = [question, variant, system].map(str::to_owned);
        Sample { question, variant, system, unit, figure, round: 0, latency: None }
    }

    /// Hands the sample to the runner. Does nothing in a harness that runs by itself.
    ///
    /// # Errors
    /// If the runner's file cannot be written.
    pub fn record(&self) -> Result<()> {
        let Some(path) = std::env::var_os(FILE_VARIABLE) else { return Ok(()) };
        let mut file = OpenOptions::new().create(true).append(true).open(path)?;
        Ok(file.write_all(self.line()?.as_bytes())?)
    }

    fn line(&self) -> Result<String> {
        let Sample { question, variant, system, figure, round, .. } = self;
        let unit = serde_json::to_string(&self.unit)?.replace('"', "");
        Ok(format!("{question}\t{variant}\t{system}\t{unit}\t{figure}\t{round}\n"))
    }

    /// Parses a line of the file.
    ///
    /// # Errors
    /// If the line is malformed. An empty figure usually means that a measurement failed unnoticed.
    pub fn parse(line: &str) -> Result<Sample> {
        let fields: Vec<&str> = line.split('\t').collect();
        let [question, variant, system, unit, figure, round] = fields[..] else {
            bail!("a sample has six fields, not {}", fields.len());
        };
        let unit = serde_json::from_value(unit.into())?;
        let figure: f64 = figure.parse().context("the figure is not a number")?;
        ensure!(figure.is_finite() && figure >= 0.0, "the figure is negative or not finite");
        let round = round.parse().context("the round is not a number")?;
        Ok(Sample { round, ..Sample::new(question, variant, system, unit, figure) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_comes_back() {
        let sample = Sample::new("puts", "64 clients", "etcd", Unit::OpsPerSecond, 12.5);
        let line = sample.line().unwrap();
        assert_eq!(line, "puts\t64 clients\tetcd\tops-per-second\t12.5\t0\n");
        assert_eq!(Sample::parse(line.trim_end()).unwrap().line().unwrap(), line);
    }

    #[test]
    fn a_failed_measurement_is_no_figure() {
        for figure in ["", "nan", "inf", "-1"] {
            Sample::parse(&format!("q\tv\ts\tmicros\t{figure}\t0")).unwrap_err();
        }
        Sample::parse("q\tv\ts\tfurlongs\t1\t0").unwrap_err();
    }
}
