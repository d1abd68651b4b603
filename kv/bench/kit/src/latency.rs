//! Histograms of the time that operations take.

use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

/// Percentiles in microseconds.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Latency {
    /// The median.
    pub p50: f64,
    /// The 99th percentile.
    pub p99: f64,
    /// The 99.9th percentile.
    pub p999: f64,
    /// The slowest.
    pub max: f64,
}

/// Times operations one by one.
#[derive(Debug)]
pub struct Recorder {
    histogram: Histogram<u64>,
    started: Instant,
    ops: u64,
}

impl Recorder {
    /// Starts the clock.
    pub fn start() -> Recorder {
        Recorder {
            // Nanoseconds up to a minute, to three digits.
            histogram: Histogram::new_with_bounds(1, 60_000_000_000, 3)
                .expect("the bounds are in range"),
            started: Instant::now(),
            ops: 0,
        }
    }

    /// Runs one operation that does `count` things.
    pub fn time<T>(&mut self, count: u64, operation: impl FnOnce() -> T) -> T {
        let before = Instant::now();
        let out = operation();
        self.record(count, before.elapsed());
        out
    }

    /// Records an operation that did `count` things, and that the caller has timed.
    pub fn record(&mut self, count: u64, took: Duration) {
        self.histogram.saturating_record(u64::try_from(took.as_nanos()).unwrap_or(u64::MAX));
        self.ops += count;
    }

    /// The number of things done.
    pub fn count(&self) -> u64 {
        self.ops
    }

    /// Time since the start.
    pub fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    /// Adds what another thread recorded meanwhile.
    pub fn add(&mut self, other: &Recorder) {
        self.histogram.add(&other.histogram).expect("both have the same bounds");
        self.ops += other.ops;
    }

    /// Operations a second until now, and the percentiles.
    pub fn finish(&self) -> (f64, Latency) {
        let seconds = self.started.elapsed().as_secs_f64();
        let micros = |nanos: u64| nanos as f64 / 1_000.0;
        let latency = Latency {
            p50: micros(self.histogram.value_at_quantile(0.50)),
            p99: micros(self.histogram.value_at_quantile(0.99)),
            p999: micros(self.histogram.value_at_quantile(0.999)),
            max: micros(self.histogram.max()),
        };
        (self.ops as f64 / seconds, latency)
    }
}
