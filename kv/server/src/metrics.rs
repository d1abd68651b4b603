//! Counters of a server: [`Metrics`]. They are fields, so that no request looks one up by name.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use node::{Outcome, Response};
use prometheus_client::metrics::counter::Counter;
use proto::outcome::{EngineFailureKind, Failure};

use crate::events::Events;
use crate::histogram::Histogram;
use crate::key_sample::KeySample;

/// All counters of a server.
#[derive(Debug)]
pub(crate) struct Metrics {
    /// Accepted connections, by door.
    pub(crate) connections_native: Counter,
    pub(crate) connections_resp: Counter,
    /// Commands of the Redis protocol.
    pub(crate) resp: RespMetrics,
    /// Requests of the native protocol that were answered, and refused.
    pub(crate) native_ok: Counter,
    pub(crate) native_failed: Counter,
    /// Bytes read from and written to clients.
    pub(crate) bytes_in: Counter,
    pub(crate) bytes_out: Counter,
    /// Executed groups of chunks, and the number of chunks in each.
    pub(crate) groups: Counter,
    pub(crate) group_chunks: Histogram,
    /// Writes that removed expired keys.
    pub(crate) swept: Counter,
    /// Refusals because of a limit.
    pub(crate) rejected: Rejected,
    /// Checks of the engine's data.
    pub(crate) data: DataMetrics,
    pub(crate) events: Arc<Events>,
    /// Microseconds from the arrival of a native or gRPC request for keys to its answer.
    pub(crate) keyed_latency_us: Histogram,
    pub(crate) keys: KeySample,
}

/// Checks of the engine's data, and what they found.
#[derive(Debug, Default)]
pub(crate) struct DataMetrics {
    /// Bytes that were checked, and complete passes.
    pub(crate) scrubbed_bytes: Counter,
    pub(crate) scrub_rounds: Counter,
    /// Keys that were found unreadable, each time that they were.
    pub(crate) scrub_damaged: Counter,
    /// Requests of clients that failed since data cannot be read.
    pub(crate) failed: Counter,
    /// Unreadable keys of the present pass, and of the last complete one.
    found: AtomicU64,
    found_before: AtomicU64,
}

impl DataMetrics {
    /// Counts a piece of a pass, which ends with it if `is_last`. Returns whether a pass ended that found
    /// no damage.
    pub(crate) fn scrubbed(&self, bytes: u64, damaged: u64, is_last: bool) -> bool {
        self.scrubbed_bytes.inc_by(bytes);
        self.scrub_damaged.inc_by(damaged);
        let found = self.found.fetch_add(damaged, Ordering::Relaxed) + damaged;
        if is_last {
            self.scrub_rounds.inc();
            self.found_before.store(found, Ordering::Relaxed);
            self.found.store(0, Ordering::Relaxed);
        }
        is_last && found == 0
    }

    /// Returns the number of keys that are known to be unreadable.
    pub(crate) fn damaged_keys(&self) -> u64 {
        self.found.load(Ordering::Relaxed).max(self.found_before.load(Ordering::Relaxed))
    }

    /// Counts an outcome that is an error for want of readable data. The first such errors are logged,
    /// and then fewer and fewer.
    pub(crate) fn note(&self, outcome: &Outcome) {
        let Ok(responses) = outcome else { return };
        let failure = responses.iter().find_map(|response| match response {
            Response::Failed(Failure::Engine(failure))
                if failure.kind == EngineFailureKind::Corrupt =>
            {
                Some(failure)
            }
            _ => None,
        });
        if let Some(failure) = failure
            && (self.failed.inc() + 1).is_power_of_two()
        {
            log::error!("a request failed since data is damaged, of which this store has no copy";
                "error" => failure.to_string());
        }
    }
}

/// Refusals and closed connections because of a limit.
#[derive(Debug, Default)]
pub(crate) struct Rejected {
    /// Connections beyond the number allowed.
    pub(crate) connections: Counter,
    /// Requests beyond those in flight.
    pub(crate) inflight: Counter,
    /// Reads beyond those that wait for the disk.
    pub(crate) read_pool: Counter,
    /// Frames and requests that are too large or no protocol.
    pub(crate) protocol: Counter,
    /// Failed handshakes, and requests for which the certificate does not suffice.
    pub(crate) tls: Counter,
    /// Connections that were idle for too long.
    pub(crate) idle: Counter,
    /// Connections that did not take their answers.
    pub(crate) slow: Counter,
    /// Connections that did not take their answers while too many waited.
    pub(crate) answers: Counter,
    /// Failed logins, and requests of clients that have not logged in.
    pub(crate) auth: Counter,
    /// Requests that their user may not make.
    pub(crate) permission: Counter,
    /// Connections and requests beyond the quota of their user.
    pub(crate) quota: Counter,
}

/// Commands of the Redis protocol.
#[derive(Debug)]
pub(crate) struct RespMetrics {
    /// By their index in the table.
    pub(crate) commands: Vec<CommandMetrics>,
    /// Unknown commands, and those with a wrong number of arguments.
    pub(crate) unknown: Counter,
    /// Keys whose values were asked for, and found or not.
    pub(crate) hits: Counter,
    pub(crate) misses: Counter,
}

/// One command.
#[derive(Debug, Default)]
pub(crate) struct CommandMetrics {
    pub(crate) name: &'static str,
    /// Answered.
    pub(crate) ok: Counter,
    /// Answered with an error.
    pub(crate) failed: Counter,
    /// Microseconds from its arrival to its answer.
    pub(crate) latency_us: Histogram,
}

impl Metrics {
    /// Creates counters for the commands of the Redis protocol with these names.
    pub(crate) fn new(commands: impl Iterator<Item = &'static str>) -> Metrics {
        let commands = commands.map(|name| CommandMetrics { name, ..CommandMetrics::default() });
        let commands = commands.collect();
        Metrics {
            connections_native: Counter::default(),
            connections_resp: Counter::default(),
            resp: RespMetrics {
                commands,
                unknown: Counter::default(),
                hits: Counter::default(),
                misses: Counter::default(),
            },
            native_ok: Counter::default(),
            native_failed: Counter::default(),
            bytes_in: Counter::default(),
            bytes_out: Counter::default(),
            groups: Counter::default(),
            group_chunks: Histogram::default(),
            swept: Counter::default(),
            rejected: Rejected::default(),
            data: DataMetrics::default(),
            events: Arc::default(),
            keyed_latency_us: Histogram::default(),
            keys: KeySample::default(),
        }
    }
}

impl RespMetrics {
    /// Counts a command.
    pub(crate) fn count(&self, index: usize, is_ok: bool, took: Duration) {
        self.count_many((index, is_ok), took, 1);
    }

    /// Counts `times` executions of a command with the same result and latency.
    pub(crate) fn count_many(&self, (index, is_ok): (usize, bool), took: Duration, times: u64) {
        let metrics = &self.commands[index];
        let results = if is_ok { &metrics.ok } else { &metrics.failed };
        results.inc_by(times);
        metrics.latency_us.observe_many(u64::try_from(took.as_micros()).unwrap_or(u64::MAX), times);
    }

    /// All commands.
    pub(crate) fn total(&self) -> u64 {
        self.commands.iter().map(|it| it.ok.get() + it.failed.get()).sum::<u64>()
            + self.unknown.get()
    }
}

/// Returns the memory of this process in bytes: now, and the most it had.
pub(crate) fn process_memory() -> (u64, u64) {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let kib = |key: &str| -> Option<u64> {
        let line = status.lines().find_map(|line| line.strip_prefix(key))?;
        line.split_whitespace().next()?.parse().ok()
    };
    let bytes = |key| kib(key).unwrap_or(0) * 1024;
    (bytes("VmRSS:"), bytes("VmHWM:"))
}
