//! Commit timestamps that a region chooses without the scheduler: for asynchronous and one-phase commits.
//!
//! Such a commit must be later than every read that has not seen it. [`txn`] states the rules; here the leader keeps
//! them:
//!
//! ```text
//!   read at 90      max_read_ts = 90, read index, view
//!   prewrite        proposed with 90, so committed at 91 or later ─────────> applied
//!   read at 95           max_read_ts = 95, read index, held until it is ────────┘ view
//!   read at 80           goes past it
//!   prewrite                 proposed with 95
//! ```
//!
//! A read is held only by prewrites that were proposed before it: all later ones know its timestamp. It costs little,
//! since the question whether this store still leads takes about as long as a commit.
//!
//! One timestamp serves all regions of the store, so both parts of a split region have it. But a leader does not know
//! the reads of other stores before its term, nor those of a region that was merged into its own. So it requests a
//! timestamp from the scheduler in each term, and after each change of the region's range. It counts as a read.
//! Until it has come, commits have two phases.

use std::collections::BTreeMap;
use std::sync::Arc;

use mark::mark;
use proto::outcome::Time;
use proto::peer::RegionId;
use proto::txn::{CommitMode, Timestamp, Write as Step};
use raft::{Index, Term};

use super::Raft;
use super::jobs::Waiter;
use crate::raw::command::{Chunk, Command, Read, Write};

/// A time during which this store leads a region with the same range: region, term, and version of the epoch.
pub(super) type Leadership = (RegionId, Term, u64);

/// Read timestamps of a store, and the prewrites for whose commits they matter.
#[derive(Debug, Default)]
pub(super) struct CommitTimestamps {
    /// The largest timestamp at which this store, as a leader, has permitted a read.
    max_read_ts: Timestamp,
    /// Leaderships for which `max_read_ts` covers all earlier reads, by region.
    known: BTreeMap<RegionId, Leadership>,
    /// Leaderships for which a timestamp is to be requested.
    wanted: BTreeMap<RegionId, Leadership>,
    /// Regions of the prewrites in flight whose commit timestamp is chosen, by tag.
    proposed: BTreeMap<u64, RegionId>,
    /// The `max_read_ts` with which each was proposed.
    in_flight: BTreeMap<(RegionId, u64), Timestamp>,
    /// Prewrites whose outcome is unknown, and the index that decides it.
    unknown: Vec<(Leadership, u64, Index)>,
    /// Permitted reads that wait for prewrites in flight.
    held: BTreeMap<RegionId, Vec<(Time, Waiter)>>,
}

impl CommitTimestamps {
    /// Records a read.
    pub(super) fn read_at(&mut self, ts: Timestamp) {
        self.max_read_ts = self.max_read_ts.max(ts);
    }

    pub(super) fn take_wanted(&mut self) -> Vec<Leadership> {
        std::mem::take(&mut self.wanted).into_values().collect()
    }

    /// Takes a timestamp that was requested during these leaderships.
    pub(super) fn learn(&mut self, ts: Timestamp, during: Vec<Leadership>) {
        self.read_at(ts);
        self.known.extend(during.into_iter().map(|it| (it.0, it)));
    }

    /// Whether the reads before a leadership are known. If not, a timestamp is requested.
    fn ensure_known(&mut self, leadership: Leadership) -> bool {
        let is_known = self.known.get(&leadership.0).is_some_and(|known| *known == leadership);
        if !is_known {
            self.wanted.insert(leadership.0, leadership);
        }
        is_known
    }

    /// Returns the earliest `max_read_ts` of the prewrites in flight in a region.
    fn earliest(&self, region: RegionId) -> Option<Timestamp> {
        let of_region = self.in_flight.range((region, 0)..=(region, u64::MAX));
        of_region.map(|(_, max_read_ts)| *max_read_ts).min()
    }
}

impl<R> Raft<R> {
    /// Returns the present leadership of a region; `None` if this store does not lead it.
    pub(super) fn leadership(&self, region: RegionId) -> Option<Leadership> {
        let term = self.store.leading_term(region)?;
        Some((region, term, self.store.region(region)?.epoch.version))
    }

    /// Requests a timestamp for a new leadership, so that the first commits need not wait for one.
    pub(super) fn leadership_changed(&mut self, region: RegionId) {
        if let Some(leadership) = self.leadership(region) {
            self.commit_ts.ensure_known(leadership);
        }
    }

    /// Whether a chunk has a prewrite whose commit timestamp the region cannot choose yet.
    pub(super) fn lacks_timestamp(&mut self, chunk: &Chunk, region: RegionId) -> bool {
        chunk.commands.iter().any(chooses_commit_ts)
            && self.leadership(region).is_some_and(|it| !self.commit_ts.ensure_known(it))
    }

    /// Returns a chunk that is about to be proposed with the timestamp that its prewrites need; `None` if it needs
    /// none, or the timestamp is not known.
    pub(super) fn with_max_read_ts(
        &mut self,
        tag: u64,
        chunk: &Chunk,
        region: RegionId,
    ) -> Option<Arc<Chunk>> {
        self.commit_ts.read_at(read_ts(chunk));
        if !chunk.commands.iter().any(chooses_commit_ts) {
            return None;
        }
        let leadership = self.leadership(region)?;
        if !self.commit_ts.ensure_known(leadership) {
            mark!("a leader does not know who has read, and a commit has two phases");
            return None;
        }
        let max_read_ts = self.commit_ts.max_read_ts;
        let mut chunk = chunk.clone();
        for command in &mut chunk.commands {
            if let Command::Write(Write::Txn(step)) = command {
                step.max_read_ts = Some(max_read_ts);
            }
        }
        self.commit_ts.proposed.insert(tag, region);
        self.commit_ts.in_flight.insert((region, tag), max_read_ts);
        Some(Arc::new(chunk))
    }

    /// Handles the end of a proposal, which may be such a prewrite.
    pub(super) fn prewrite_ended(&mut self, tag: u64, is_known: bool) {
        let Some(region) = self.commit_ts.proposed.remove(&tag) else { return };
        // Unless this store has lost its leadership, it may still be in the log, and be committed.
        let leadership = self.leadership(region).filter(|_| !is_known);
        let decides = |it| Some((it, tag, self.store.status(region)?.last.index));
        if let Some(unknown) = leadership.and_then(decides) {
            return self.commit_ts.unknown.push(unknown);
        }
        self.commit_ts.in_flight.remove(&(region, tag));
        self.release_reads(region, is_known);
    }

    /// Ends the wait for prewrites whose outcome was unknown.
    pub(super) fn check_commits(&mut self) {
        for (leadership, tag, index) in std::mem::take(&mut self.commit_ts.unknown) {
            let region = leadership.0;
            let is_same = self.leadership(region).is_some_and(|it| it.1 == leadership.1);
            if is_same && self.store.readable_index(region) < index {
                self.commit_ts.unknown.push((leadership, tag, index));
                continue;
            }
            self.commit_ts.in_flight.remove(&(region, tag));
            self.release_reads(region, is_same);
        }
    }

    /// Holds a permitted read if a prewrite in flight may be committed before its timestamp. Returns whether it does.
    pub(super) fn holds_read(&mut self, region: RegionId, time: Time, waiter: Waiter) -> bool {
        let earliest = self.commit_ts.earliest(region);
        let is_held = earliest.is_some_and(|max_read_ts| max_read_ts < waiter.read_ts);
        if is_held {
            mark!("a read waits for a prewrite that does not know of it");
            self.commit_ts.held.entry(region).or_default().push((time, waiter));
        }
        is_held
    }

    /// Lets the held reads of a region go on. If its permission may have ended, a read needs another one.
    pub(super) fn release_reads(&mut self, region: RegionId, is_permitted: bool) {
        let held = self.commit_ts.held.remove(&region).unwrap_or_default();
        for (time, waiter) in held {
            let is_same = self.leadership(region).is_some_and(|it| it.2 == waiter.version);
            if is_permitted && is_same {
                let time = time.max(Time(self.store.executed_time(region)));
                self.read_confirmed(region, time, vec![waiter]);
            } else {
                self.waiters.entry(region).or_default().push(waiter);
            }
        }
    }
}

/// Returns the largest timestamp at which a chunk reads; zero if it needs no snapshot.
pub(super) fn read_ts(chunk: &Chunk) -> Timestamp {
    let read_ts = |command: &Command| match command {
        Command::Read(Read::Txn(read)) => read.read_ts(),
        Command::Write(Write::Txn(step)) => step.write.read_ts(),
        _ => Timestamp::default(),
    };
    chunk.commands.iter().map(read_ts).max().unwrap_or_default()
}

/// Whether a command is a prewrite whose region may choose the commit timestamp.
fn chooses_commit_ts(command: &Command) -> bool {
    let Command::Write(Write::Txn(step)) = command else { return false };
    matches!(&step.write, Step::Prewrite(it) if it.mode != CommitMode::TwoPhase)
}
