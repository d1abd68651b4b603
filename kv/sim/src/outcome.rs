//! How a run ended.

use std::collections::BTreeSet;
use std::fmt;

use crate::history::History;
use crate::invariants::Broken;
use crate::linear::Violation;
use crate::queue::{Micros, millis};
use crate::trace::Trace;

/// All that is known of a run.
#[derive(Debug)]
pub struct Report {
    /// The failure, or `None` if the run passed.
    pub failure: Option<Failure>,
    /// Identical for every run of the same scenario.
    pub trace_hash: u64,
    /// The run's counters.
    pub stats: Stats,
    /// The client history.
    pub history: History,
    /// The event trace, if it was recorded.
    pub trace: Trace,
    /// The coverage marks hit.
    pub marks: BTreeSet<&'static str>,
}

/// Counters for one or more runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Events.
    pub steps: u64,
    /// Faults that struck.
    pub faults: u64,
    /// Programs that lost power or were stopped.
    pub crashes: u64,
    /// Programs that stopped by themselves.
    pub stops: u64,
    /// Starts that failed and were tried again.
    pub failed_starts: u64,
    /// Messages between stores.
    pub messages: u64,
    /// Calls of clients.
    pub calls: u64,
    /// Runs that could not converge because of unrecoverable damage.
    pub beyond_repair: u64,
    /// Calls that were answered.
    pub answered: u64,
    /// Transactions that were committed.
    pub transactions: u64,
    /// Calls that timed out.
    pub timeouts: u64,
    /// Terms with a leader, over all groups.
    pub elections: u64,
    /// The highest entry that was applied.
    pub entries: u64,
    /// Applied entries in the longest log at the end.
    pub log_entries: u64,
    /// Virtual time.
    pub virtual_micros: Micros,
}

impl Stats {
    /// Adds those of another run.
    pub fn add(&mut self, other: &Stats) {
        let Stats { steps, faults, crashes, stops, failed_starts, messages, .. } = other;
        let Stats { calls, answered, timeouts, elections, entries, virtual_micros, .. } = other;
        self.steps += steps;
        self.faults += faults;
        self.crashes += crashes;
        self.stops += stops;
        self.failed_starts += failed_starts;
        self.messages += messages;
        self.calls += calls;
        self.answered += answered;
        self.transactions += other.transactions;
        self.timeouts += timeouts;
        self.elections += elections;
        self.entries += entries;
        self.log_entries = self.log_entries.max(other.log_entries);
        self.beyond_repair += other.beyond_repair;
        self.virtual_micros += virtual_micros;
    }
}

/// The reason that a run failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// A guarantee does not hold.
    Invariant(Broken),
    /// The client history is not linearizable.
    NotLinearizable(Box<Violation>),
    /// The linearizability check was inconclusive, which is not a pass.
    TooHard {
        /// The keys.
        keys: Vec<String>,
    },
    /// A liveness condition was not met in time after faults ended.
    NotLive {
        /// The unmet condition.
        what: String,
    },
    /// The run exceeded its event limit, for example in a message storm.
    Endless {
        /// Events until then.
        steps: u64,
    },
    /// Unrecoverable damage kept the run from converging. Counted, but never reported as a failure.
    BeyondRepair {
        /// A description of the damage.
        what: String,
    },
    /// A program panicked, or failed where it may not.
    Panic {
        /// The panic or error message.
        message: String,
    },
    /// The same scenario gave two different runs.
    NotRepeatable,
}

impl Failure {
    /// The kind of failure in one word or two: what a shrunk scenario must share.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Failure::Invariant(broken) => broken.name,
            Failure::NotLinearizable(_) => "not linearizable",
            Failure::TooHard { .. } => "too hard to judge",
            Failure::NotLive { .. } => "no progress",
            Failure::Endless { .. } => "endless",
            Failure::BeyondRepair { .. } => "beyond repair",
            Failure::Panic { .. } => "panic",
            Failure::NotRepeatable => "not repeatable",
        }
    }
}

impl Failure {
    /// The rule that was broken, in a sentence, with where to read about it.
    #[must_use]
    pub fn rule(&self) -> &'static str {
        match self {
            Failure::Invariant(Broken { name, .. }) => match *name {
                "election safety" => "At most one leader is elected in a term (Raft, 5.2).",
                "log matching" => {
                    "Two logs that hold an entry of the same index and term are the same up to it \
                     (Raft, 5.3)."
                }
                "state machine safety" => {
                    "No two members apply different entries at one index (Raft, 5.4.3)."
                }
                "commit index goes forward" => {
                    "What is committed stays committed: the index only grows (Raft, figure 2)."
                }
                "snapshot isolation" => {
                    "A transaction sees all that was committed before it began, and nothing else; of two \
                     that change the same key at the same time, one fails (Berenson et al., 1995)."
                }
                _ => "What a store holds is whole.",
            },
            Failure::NotLinearizable(_) => {
                "Each call takes effect at one moment between its begin and its end, and sees all \
                 before it (Herlihy and Wing, 1990)."
            }
            Failure::TooHard { .. } => "Whether the answers can be explained was not found out.",
            Failure::NotLive { .. } | Failure::Endless { .. } => {
                "Once faults have ended, a leader is elected, and every request is answered."
            }
            Failure::BeyondRepair { .. } => "Damage may take what no store has a copy of.",
            Failure::Panic { .. } => "Nothing that happens may make a store panic.",
            Failure::NotRepeatable => "The same inputs must always lead to the same run.",
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::Invariant(Broken { name, detail }) => write!(f, "{name}: {detail}"),
            Failure::NotLinearizable(violation) => {
                let keys = violation.keys.join(" ");
                write!(
                    f,
                    "not linearizable: key {keys}, at the end of call {}",
                    violation.culprit
                )?;
                for call in &violation.calls {
                    let answer = match &call.answer {
                        Some(answer) => answer.short(),
                        None => "?".to_owned(),
                    };
                    let (begin, end) = call.times;
                    let begin = millis(begin);
                    let end = end.map_or("?".to_owned(), millis);
                    let (client, op) = (call.process, call.op.short());
                    write!(
                        f,
                        "\n  {begin:>10} to {end:>10} ms  client {client}  call {}: ",
                        call.id
                    )?;
                    write!(f, "{op} -> {answer}")?;
                }
                Ok(())
            }
            Failure::TooHard { keys } => {
                write!(f, "too hard to judge: the calls on {} have too many orders", keys.join(" "))
            }
            Failure::NotLive { what } => write!(f, "no progress: {what}"),
            Failure::Endless { steps } => {
                write!(f, "endless: {steps} events, and no end; what happens makes more happen")
            }
            Failure::BeyondRepair { what } => write!(f, "beyond repair: {what}"),
            Failure::Panic { message } => write!(f, "panic: {message}"),
            Failure::NotRepeatable => {
                write!(f, "not repeatable: the same scenario gave two different traces")
            }
        }
    }
}
