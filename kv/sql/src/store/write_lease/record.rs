//! The stored state of the write lease: [`Record`].

use bytes::Bytes;
use client::Timestamp;
use serde::{Deserialize, Serialize};

/// Milliseconds from a claim to the start of the lease. A server that objects meanwhile waits for nothing.
const NOTICE_MS: u64 = 500;

/// Milliseconds for which a claim or a renewal lasts.
const TERM_MS: u64 = 10_000;

/// Bounds of the milliseconds between the end of a lease and the next claim.
const PAUSE_MS_MIN: u64 = 1000;
const PAUSE_MS_MAX: u64 = 60_000;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(in crate::store) enum Record {
    /// The key has no value.
    #[default]
    Absent,
    Held(Term),
    /// Another writer has ended the lease, and no claim may follow for a while.
    Ended {
        at: Timestamp,
        pause_ms: u64,
    },
}

/// The time of one holder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::store) struct Term {
    /// No other server commits from this timestamp on, until the record is replaced. No two terms have the same.
    pub(super) from: Timestamp,
    /// The holder does not rely on it beyond this timestamp.
    pub(super) until: Timestamp,
    /// Whether another server wants to write.
    pub(super) is_contested: bool,
    /// The pause that preceded its claim.
    pub(super) pause_ms: u64,
}

impl Record {
    /// Decodes the value of the key. An unknown one counts as the lease of another server, which a writer can end.
    pub(super) fn decode(stored: Option<Bytes>) -> Record {
        let (from, until) = (Timestamp(0), Timestamp(u64::MAX));
        let unknown = Record::Held(Term { from, until, is_contested: false, pause_ms: 0 });
        stored.map_or(Record::Absent, |it| serde_json::from_slice(&it).unwrap_or(unknown))
    }

    pub(super) fn encode(self) -> Option<Vec<u8>> {
        (self != Record::Absent).then(|| serde_json::to_vec(&self).expect("it contains no maps"))
    }

    /// Returns the term that a server may claim now. The one that has ended the last lease goes first, since it writes.
    pub(super) fn claimed(self, now: Timestamp, has_ended_it: bool) -> Option<Term> {
        let pauses = if has_ended_it { 1 } else { 2 };
        let pause_ms = match self {
            Record::Absent => 0,
            Record::Held(term) if term.until < now => term.pause_ms,
            Record::Ended { at, pause_ms } if at.ms_until(now) / pauses >= pause_ms => pause_ms,
            Record::Held(_) | Record::Ended { .. } => return None,
        };
        let (from, until) = (now.after_ms(NOTICE_MS), now.after_ms(TERM_MS));
        Some(Term { from, until, is_contested: false, pause_ms })
    }
}

impl Term {
    /// Returns it with a later end, if half of its time is over.
    pub(super) fn renewed(self, now: Timestamp) -> Option<Term> {
        let is_due = now.ms_until(self.until) < TERM_MS / 2;
        is_due.then(|| Term { until: now.after_ms(TERM_MS), ..self })
    }

    /// Returns the record with which another writer ends it. The pause grows while terms are short.
    pub(super) fn ended(self, at: Timestamp) -> Record {
        let is_short = self.from.ms_until(at) < PAUSE_MS_MAX;
        let pause_ms = if is_short { self.pause_ms.saturating_mul(4) } else { 0 };
        Record::Ended { at, pause_ms: pause_ms.clamp(PAUSE_MS_MIN, PAUSE_MS_MAX) }
    }

    /// Whether a server whose last commit was at this timestamp is likely to commit again during the term.
    pub(super) fn would_delay(self, last_commit: Timestamp) -> bool {
        last_commit.ms_until(self.from) < NOTICE_MS + self.pause_ms.max(PAUSE_MS_MIN)
    }
}
