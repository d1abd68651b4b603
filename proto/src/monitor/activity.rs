//! The activity of stores and SQL servers, which the console shows.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::admin::Event;

/// A store's counters since its start, and its latest activity.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Sample {
    /// Identifies the process. The counters of two processes are unrelated.
    pub run: String,
    /// Number of failed requests.
    pub errors: u64,
    /// Number of requests by latency: element `n` counts those from 2^(n-1) to below 2^n microseconds.
    pub latencies: Vec<u64>,
    /// A uniform sample of the keys of the last seconds' commands, as the engine has them.
    pub keys: Vec<Bytes>,
    /// The newest slow requests.
    pub slow: Vec<SlowRequest>,
    /// The newest events.
    pub events: Vec<Event>,
    /// The newest backups that it was told of.
    pub backups: Vec<BackupNote>,
}

/// An entry of the slow log, without values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct SlowRequest {
    /// Its end, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// Its duration in microseconds.
    pub duration_us: u64,
    /// The command.
    pub command: String,
    /// The `HOST:PORT` of the client.
    pub client: String,
}

/// A finished backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct BackupNote {
    /// Its start, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// Its folder, on the machine that made it.
    pub folder: String,
    /// Its number in that folder.
    pub number: u64,
    /// Whether it builds on an earlier one.
    pub is_incremental: bool,
    /// Number of its keys.
    pub keys: u64,
    /// Size of its file.
    pub bytes: u64,
}

/// The executions of SQL statements that differ only in their literals.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Statement {
    /// The text, with `?` for each literal.
    pub text: String,
    /// Number of executions.
    pub count: u64,
    /// Their total duration in microseconds.
    pub total_us: u64,
    /// The longest duration in microseconds.
    pub longest_us: u64,
}
