//! The last hour of a store or a cluster, in memory, for the console: [`History`].

mod heat;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use proto::monitor::{BackupNote, Sample, Statement};
use serde::Serialize;

pub(crate) use heat::HeatMap;

/// Interval between two points.
pub(crate) const PERIOD: Duration = Duration::from_secs(5);

/// Number of points in an hour.
const POINTS_MAX: usize = 720;

const BACKUPS_MAX: usize = 20;

/// Maximum numbers of SQL servers and of the statements of each, and maximum bytes of a client's text.
const SERVERS_MAX: usize = 256;
const STATEMENTS_MAX: usize = 50;
const TEXT_BYTES_MAX: usize = 1024;

/// Silence after which the statements of an SQL server are dropped.
const SERVER_SILENCE: Duration = Duration::from_secs(60);

/// The recorded activity.
#[derive(Debug, Default)]
pub(crate) struct History {
    points: VecDeque<Point>,
    /// The last sample of each store, and when it was taken.
    latest: BTreeMap<u64, (Instant, Sample)>,
    backups: BTreeSet<BackupNote>,
    statements: BTreeMap<u64, (Instant, Vec<Statement>)>,
}

/// The requests of one period, at all stores that answered.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Point {
    time_ms: u64,
    /// Requests and errors per second; `None` if no store answered.
    requests: Option<f64>,
    errors: Option<f64>,
    /// The percentiles 50, 99 and 99.9 of the latency in microseconds; `None` without requests.
    latency_us: [Option<f64>; 3],
    #[serde(skip)]
    keys: heat::Column,
}

impl History {
    /// Adds a point from the samples of the stores that answered.
    pub(crate) fn record(&mut self, time_ms: u64, now: Instant, samples: Vec<(u64, Sample)>) {
        let mut point = Point { time_ms, ..Point::default() };
        let (mut latencies, mut keys) = (Vec::new(), Vec::new());
        for (store, mut sample) in samples {
            std::mem::take(&mut sample.backups).into_iter().for_each(|it| self.note_backup(it));
            let sampled = std::mem::take(&mut sample.keys);
            if let Some((then, before)) =
                self.latest.get(&store).filter(|it| it.1.run == sample.run)
            {
                let seconds = now.duration_since(*then).as_secs_f64().max(0.001);
                let counts = sample.latencies.iter().zip(&before.latencies);
                let counts: Vec<u64> =
                    counts.map(|(now, before)| now.saturating_sub(*before)).collect();
                let rate = counts.iter().sum::<u64>() as f64 / seconds;
                *point.requests.get_or_insert(0.0) += rate;
                *point.errors.get_or_insert(0.0) +=
                    sample.errors.saturating_sub(before.errors) as f64 / seconds;
                latencies.resize(latencies.len().max(counts.len()), 0);
                latencies.iter_mut().zip(counts).for_each(|(sum, count)| *sum += count);
                let weight = rate / sampled.len().max(1) as f64;
                keys.extend(sampled.into_iter().map(|key| (key, weight)));
            }
            self.latest.insert(store, (now, sample));
        }
        self.latest.retain(|_, (then, _)| now.duration_since(*then) < PERIOD * POINTS_MAX as u32);
        point.latency_us = [0.5, 0.99, 0.999].map(|part| percentile(&latencies, part));
        point.keys = heat::Column::new(keys);
        if self.points.len() == POINTS_MAX {
            self.points.pop_front();
        }
        self.points.push_back(point);
    }

    pub(crate) fn note_backup(&mut self, mut note: BackupNote) {
        note.folder = shorten(&note.folder);
        self.backups.insert(note);
        if self.backups.len() > BACKUPS_MAX {
            self.backups.pop_first();
        }
    }

    /// Replaces the statements of an SQL server.
    pub(crate) fn note_statements(&mut self, server: u64, mut statements: Vec<Statement>) {
        statements.truncate(STATEMENTS_MAX);
        statements.shrink_to_fit();
        statements.iter_mut().for_each(|it| it.text = shorten(&it.text));
        self.statements.retain(|id, (at, _)| *id != server && at.elapsed() < SERVER_SILENCE);
        if self.statements.len() < SERVERS_MAX {
            self.statements.insert(server, (Instant::now(), statements));
        }
    }

    /// Returns the points of the last `time`, the oldest first.
    pub(crate) fn points(&self, time: Duration) -> Vec<&Point> {
        let count = time.div_duration_f64(PERIOD) as usize;
        self.points.iter().skip(self.points.len().saturating_sub(count)).collect()
    }

    /// Returns the heat map of the same points.
    pub(crate) fn heat_map(&self, time: Duration) -> HeatMap {
        HeatMap::new(&self.points(time).iter().map(|point| &point.keys).collect::<Vec<_>>())
    }

    /// Returns the last sample of each store.
    pub(crate) fn samples(&self) -> impl Iterator<Item = (u64, &Sample)> {
        self.latest.iter().map(|(store, (_, sample))| (*store, sample))
    }

    /// Returns the backups, the newest first.
    pub(crate) fn backups(&self) -> impl Iterator<Item = &BackupNote> {
        self.backups.iter().rev()
    }

    /// Returns the statements of all SQL servers, by descending total time.
    pub(crate) fn statements(&self) -> Vec<Statement> {
        let mut by_text: BTreeMap<&str, Statement> = BTreeMap::new();
        let recent = self.statements.values().filter(|(at, _)| at.elapsed() < SERVER_SILENCE);
        for statement in recent.flat_map(|(_, statements)| statements) {
            let sum = by_text.entry(&statement.text).or_default();
            sum.text.clone_from(&statement.text);
            sum.count = sum.count.saturating_add(statement.count);
            sum.total_us = sum.total_us.saturating_add(statement.total_us);
            sum.longest_us = sum.longest_us.max(statement.longest_us);
        }
        let mut all: Vec<Statement> = by_text.into_values().collect();
        all.sort_by_key(|it| std::cmp::Reverse(it.total_us));
        all.truncate(STATEMENTS_MAX);
        all
    }
}

fn shorten(text: &str) -> String {
    text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned()
}

/// Interpolates a percentile within its bucket of [`Sample::latencies`].
fn percentile(counts: &[u64], part: f64) -> Option<f64> {
    let mut rank = counts.iter().sum::<u64>() as f64 * part;
    for (bits, count) in (0..).zip(counts).filter(|(_, count)| **count > 0) {
        if rank <= *count as f64 {
            return Some(2_f64.powi(bits - 1) * (1.0 + rank / *count as f64));
        }
        rank -= *count as f64;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(run: &str, latencies: &[u64], keys: &[&str]) -> Vec<(u64, Sample)> {
        let mut sample = Sample::default();
        (sample.run, sample.latencies) = (run.to_owned(), latencies.to_vec());
        sample.keys = keys.iter().map(|key| proto::keys::encode_key(key.as_bytes())).collect();
        vec![(1, sample)]
    }

    #[test]
    fn a_point_holds_the_difference_of_two_samples_of_one_process() {
        let (mut history, start) = (History::default(), Instant::now());
        history.record(0, start, sample("a", &[0, 900, 0, 0], &[]));
        history.record(1, start + PERIOD, sample("a", &[0, 900, 0, 100], &["b", "a", "b", "b"]));
        history.record(2, start + 2 * PERIOD, sample("restarted", &[0, 0, 0, 500], &[]));
        let points = history.points(3 * PERIOD);
        assert_eq!(
            points.iter().map(|it| it.requests).collect::<Vec<_>>(),
            [None, Some(20.0), None]
        );
        assert_eq!(points[1].latency_us[0], Some(6.0));
        let heat = serde_json::json!(history.heat_map(3 * PERIOD));
        assert_eq!(heat["rows"], serde_json::json!(["a", "b"]));
        assert_eq!(heat["columns"][1], serde_json::json!([5.0, 15.0]));
    }
}
