//! Commit timestamps that a region chooses without the scheduler: for asynchronous and one-phase commits.
//!
//! Such a commit must be later than every read that has not seen it. [`txn`] states the rules; here the leader keeps
//! them:
//!
//! ```text
//!   read at 90      max_read_ts = 90, read index, view
//!   prewrite        proposed with 90, so committed at 91 or later ─────────> applied
//!   read at 95           max_read_ts = 95, read index, held until it is ────────┘ view
//!   read at 80           goes past it, and so does a read of other keys at 95
//!   prewrite                 proposed with 95
//! ```
//!
//! A read is held only by prewrites of its own keys that were proposed before it: all later ones know its timestamp. A
//! follower does not tell the keys for which it requests a read index, so it waits for the prewrites of all keys.
//!
//! One timestamp serves all regions of the store, so both parts of a split region have it. But a leader does not know
//! the reads of other stores before its term, nor those of a region that was merged into its own. So it requests a
//! timestamp from the scheduler in each term, and after each change of the region's range. It counts as a read.
//! Until it has come, commits have two phases.

use std::collections::BTreeMap;
use std::sync::Arc;

use mark::mark;
use proto::peer::RegionId;
use proto::txn::{CommitMode, ReadPoint, Timestamp, Write as Step};
use raft::{Index, Term};

use super::Regions;
use super::key_index::{KeyIndex, steps};
use crate::raw::command::{Chunk, Command, Read, Write};

/// A time during which this store leads a region with the same range: region, term, and version of the epoch.
pub(in crate::cluster) type Leadership = (RegionId, Term, u64);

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
    /// The keys of those in `in_flight`.
    keys: KeyIndex,
    /// Prewrites whose outcome is unknown, and the index that decides it.
    unknown: Vec<(Leadership, u64, Index)>,
}

impl CommitTimestamps {
    /// Records a read.
    pub(super) fn read_at(&mut self, ts: Timestamp) {
        self.max_read_ts = self.max_read_ts.max(ts);
    }

    pub(super) fn take_wanted(&mut self) -> Vec<Leadership> {
        std::mem::take(&mut self.wanted).into_values().collect()
    }

    /// Takes back the leaderships of a request that has failed, unless they are outdated by later ones.
    pub(super) fn want_again(&mut self, leaderships: impl Iterator<Item = Leadership>) {
        for leadership in leaderships {
            if self.known.get(&leadership.0).is_none_or(|known| *known < leadership) {
                self.wanted.entry(leadership.0).or_insert(leadership);
            }
        }
    }

    /// Takes a timestamp that was requested during these leaderships.
    pub(super) fn learn(&mut self, ts: Timestamp, during: Vec<Leadership>) {
        self.read_at(ts);
        self.known.extend(during.into_iter().map(|it| (it.0, it)));
    }

    /// Returns a timestamp after all reads so far, and after the commits of earlier leaders, if it knows one.
    pub(super) fn after_reads(&self, leadership: Leadership) -> Option<Timestamp> {
        (self.known.get(&leadership.0) == Some(&leadership)).then(|| self.max_read_ts.next())
    }

    /// Whether the reads before a leadership are known. If not, a timestamp is requested.
    fn ensure_known(&mut self, leadership: Leadership) -> bool {
        let is_known = self.known.get(&leadership.0).is_some_and(|known| *known == leadership);
        if !is_known {
            self.wanted.insert(leadership.0, leadership);
        }
        is_known
    }

    /// Requests a timestamp for a new leadership, so that the first commits need not wait for one.
    pub(super) fn leadership_changed(&mut self, regions: &Regions, region: RegionId) {
        if let Some(leadership) = leadership(regions, region) {
            self.ensure_known(leadership);
        }
    }

    /// Forgets a region that has left this store.
    pub(super) fn forget(&mut self, region: RegionId) {
        self.known.remove(&region);
    }

    /// Whether a chunk has a prewrite whose commit timestamp the region cannot choose yet.
    pub(super) fn lacks_timestamp(
        &mut self,
        regions: &Regions,
        chunk: &Chunk,
        region: RegionId,
    ) -> bool {
        chunk.commands.iter().any(chooses_commit_ts)
            && leadership(regions, region).is_some_and(|it| !self.ensure_known(it))
    }

    /// Returns a chunk that is about to be proposed as [`CommitTimestamps::stamped`] does, and holds reads behind it.
    pub(super) fn stamp(
        &mut self,
        regions: &Regions,
        tag: u64,
        chunk: &Chunk,
        region: RegionId,
    ) -> Option<Arc<Chunk>> {
        self.read_at(read_ts(chunk));
        let stamped = self.stamped(regions, chunk, region)?;
        self.proposed.insert(tag, region);
        self.in_flight.insert((region, tag), self.max_read_ts);
        steps(chunk).for_each(|step| self.keys.insert(tag, &step.target()));
        Some(stamped)
    }

    /// Returns a chunk with the timestamp that its prewrites need; `None` if it needs none, or the timestamp is not known.
    pub(super) fn stamped(
        &mut self,
        regions: &Regions,
        chunk: &Chunk,
        region: RegionId,
    ) -> Option<Arc<Chunk>> {
        if !chunk.commands.iter().any(chooses_commit_ts) {
            return None;
        }
        let leadership = leadership(regions, region)?;
        if !self.ensure_known(leadership) {
            mark!("a leader does not know who has read, and a commit has two phases");
            return None;
        }
        let mut chunk = chunk.clone();
        for command in &mut chunk.commands {
            if let Command::Write(Write::Txn(step)) = command {
                step.max_read_ts = Some(self.max_read_ts);
            }
        }
        Some(Arc::new(chunk))
    }

    /// Handles the end of a proposal, which may be such a prewrite. Returns its region if reads no longer wait for it.
    pub(super) fn ended(
        &mut self,
        regions: &Regions,
        tag: u64,
        is_known: bool,
    ) -> Option<RegionId> {
        let region = self.proposed.remove(&tag)?;
        // Unless this store has lost its leadership, it may still be in the log, and be committed.
        let leadership = leadership(regions, region).filter(|_| !is_known);
        let decides = |it| Some((it, tag, regions.status(region)?.last.index));
        if let Some(unknown) = leadership.and_then(decides) {
            self.unknown.push(unknown);
            return None;
        }
        self.in_flight.remove(&(region, tag));
        self.keys.remove(tag);
        Some(region)
    }

    /// Ends the wait for prewrites whose outcome was unknown. Returns their regions, each with whether this store has
    /// led it all the time.
    pub(super) fn check(&mut self, regions: &Regions) -> Vec<(RegionId, bool)> {
        let mut ended = Vec::new();
        self.unknown.retain(|((region, term, _), tag, index)| {
            let is_same = regions.leading_term(*region) == Some(*term);
            let waits = is_same && regions.readable_index(*region) < *index;
            if !waits {
                self.in_flight.remove(&(*region, *tag));
                self.keys.remove(*tag);
                ended.push((*region, is_same));
            }
            waits
        });
        ended
    }

    /// Whether a prewrite in flight in a region may be committed at a timestamp or before.
    pub(super) fn may_commit_before(&self, region: RegionId, read_ts: Timestamp) -> bool {
        let mut of_region = self.in_flight.range((region, 0)..=(region, u64::MAX));
        of_region.any(|(_, max_read_ts)| *max_read_ts < read_ts)
    }

    /// Whether such a prewrite has a key that a chunk reads.
    pub(super) fn may_change(&self, region: RegionId, read_ts: Timestamp, chunk: &Chunk) -> bool {
        let reads = chunk.commands.iter().filter_map(Command::txn_read);
        let mut tags = reads.flat_map(|read| self.keys.touching(&read.target()));
        tags.any(|tag| self.in_flight.get(&(region, tag)).is_some_and(|known| *known < read_ts))
    }
}

/// Returns the present leadership of a region; `None` if this store does not lead it.
pub(super) fn leadership(regions: &Regions, region: RegionId) -> Option<Leadership> {
    let term = regions.leading_term(region)?;
    Some((region, term, regions.region(region)?.epoch.version))
}

/// Returns the largest timestamp at which a chunk reads; zero if it needs no snapshot.
pub(in crate::cluster) fn read_ts(chunk: &Chunk) -> Timestamp {
    let read_ts = |command: &Command| match command {
        Command::Read(Read::Txn(read)) => read.read_ts(),
        Command::Write(Write::Txn(step)) => step.write.read_ts(),
        _ => Timestamp::default(),
    };
    chunk.commands.iter().map(read_ts).max().unwrap_or_default()
}

/// Returns the latest timestamp of a command that it stores, or that moves later commits.
pub(in crate::cluster) fn latest_timestamp(command: &Command) -> Timestamp {
    let step = match command {
        Command::Read(Read::Txn(read)) => return read.read_ts(),
        Command::Write(Write::Txn(command)) => &command.write,
        _ => return Timestamp::default(),
    };
    // Clients ask for a commit just after a timestamp that they have.
    let before = |ts: Timestamp| Timestamp(ts.0.saturating_sub(1));
    match step {
        Step::Prewrite(it) => it.start_ts.max(it.for_update_ts).max(before(it.min_commit_ts)),
        Step::PessimisticLock(it) => it.start_ts.max(it.for_update_ts),
        Step::CheckTxnStatus(it) if it.caller_ts == ReadPoint::LATEST => it.start_ts,
        Step::CheckTxnStatus(it) => it.start_ts.max(it.caller_ts),
        Step::Commit { start_ts, commit_ts, .. } => *start_ts.max(commit_ts),
        Step::ResolveLocks { txns, .. } => {
            txns.iter().filter_map(|it| it.1).max().unwrap_or_default()
        }
        Step::Rollback { start_ts, .. }
        | Step::Cleanup { start_ts, .. }
        | Step::CheckSecondaryLocks { start_ts, .. } => *start_ts,
        Step::CollectGarbage { safe_point, .. } => *safe_point,
        Step::Heartbeat { .. } | Step::PessimisticRollback { .. } | Step::DestroyRange { .. } => {
            Timestamp::default()
        }
    }
}

/// Whether a command is a prewrite whose region may choose the commit timestamp.
fn chooses_commit_ts(command: &Command) -> bool {
    let Command::Write(Write::Txn(step)) = command else { return false };
    matches!(&step.write, Step::Prewrite(it) if it.mode != CommitMode::TwoPhase)
}
