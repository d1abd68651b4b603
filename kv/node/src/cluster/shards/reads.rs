//! Linearizable reads: each waits until its read index is confirmed and applied, and gets a view: [`Reads`].
//!
//! Read index: Raft thesis, section 6.4. The leader tells the time as well, by which the reader decides what has
//! expired: no other clock has a say in how long a key lives.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use engine::Range;
use mark::mark;
use proto::outcome::{RequestError, Time};
use proto::peer::{RegionError, RegionId};
use proto::store::ReadIndex;
use proto::txn::{Read as TxnRead, Target, Timestamp};
use raft::Term;
use raftstore::KeySpan;

use super::commit_ts::{CommitTimestamps, Leadership, leadership};
use super::confirmed::ConfirmedReads;
use super::hold_queue::Waiter;
use super::proofs::Claim;
use super::recent_writes::RecentWrites;
use super::{Core, Event, Regions};
use crate::cluster::job::{Job, Reader, ReaderOf};
use crate::raw::command::Chunk;
use crate::raw::hold::look::{Look, Seen};
use crate::read_task::{
    GappedView, Grant, LookTask, Settled, TimedView, only_snapshot, snapshot_of,
};

/// Ticks for which a follower waits for the entries up to a read index. A snapshot may take minutes to come.
const LAG_TICKS: u64 = 3;

/// The readers in the shards, except those that wait for a held key.
#[derive(Debug)]
pub(super) struct Reads<R> {
    /// Readers whose read index the raft store is to confirm, by tag.
    confirming: BTreeMap<u64, Confirming<R>>,
    /// Readers with a read index from another store that is not applied here yet.
    waiting: Vec<Waiting<R>>,
    /// Confirmed readers that wait for prewrites in flight, with their times.
    behind_prewrites: BTreeMap<RegionId, Vec<(Time, Reader<R>)>>,
    /// Readers that list locks, with the tags of the deferred locks that are not applied yet.
    behind_locks: Vec<(RegionId, BTreeSet<u64>, Reader<R>)>,
    confirmed: ConfirmedReads,
}

#[derive(Debug)]
struct Confirming<R> {
    region: RegionId,
    /// The term in which this store led when they asked.
    term: Option<Term>,
    claim: Option<Claim>,
    readers: Vec<Reader<R>>,
}

#[derive(Debug)]
struct Waiting<R> {
    region: RegionId,
    index: ReadIndex,
    /// Tick at which the wait began.
    since: u64,
    readers: Vec<Reader<R>>,
}

impl<R> Default for Reads<R> {
    fn default() -> Reads<R> {
        Reads {
            confirming: BTreeMap::new(),
            waiting: Vec::new(),
            behind_prewrites: BTreeMap::new(),
            behind_locks: Vec::new(),
            confirmed: ConfirmedReads::default(),
        }
    }
}

impl<R> Reads<R> {
    /// Requests a read index from the raft store, which confirms that this store leads.
    pub(super) fn confirm(
        &mut self,
        core: &mut Core<R>,
        region: RegionId,
        mut readers: Vec<Reader<R>>,
    ) {
        let known = core.regions.region(region).map(|it| (it.epoch, KeySpan::none_in(it)));
        let version = known.as_ref().map(|(epoch, _)| epoch.version);
        for reader in readers.extract_if(.., |it| Some(it.version) != version) {
            core.emit(Event::Moved(reader));
        }
        let deadline = readers.iter().map(|it| it.deadline).max();
        let (Some((epoch, keys)), Some(deadline)) = (known, deadline) else { return };
        readers.iter().for_each(|it| core.commit_ts.read_at(it.read_ts));
        let tag = core.tags.next();
        let term = core.regions.leading_term(region);
        let read_ts = readers.iter().map(|it| it.read_ts).max().unwrap_or_default();
        let claim = term.and_then(|term| core.proofs.claim((region, term, epoch.version), read_ts));
        self.confirming.insert(tag, Confirming { region, term, claim, readers });
        core.regions.read(tag, region, epoch, &keys, core.now.ticks_until(deadline));
    }

    /// Requests a read index once the proposals with these tags have ended.
    pub(super) fn confirm_after(
        &mut self,
        core: &mut Core<R>,
        region: RegionId,
        reader: Reader<R>,
        tags: BTreeSet<u64>,
    ) {
        match tags.is_empty() {
            true => self.confirm(core, region, vec![reader]),
            false => self.behind_locks.push((region, tags, reader)),
        }
    }

    /// Lets the readers go on that waited for this proposal last.
    pub(super) fn proposal_ended(&mut self, core: &mut Core<R>, tag: u64) {
        let due =
            self.behind_locks.extract_if(.., |(_, tags, _)| tags.remove(&tag) && tags.is_empty());
        for (region, _, reader) in due.collect::<Vec<_>>() {
            self.confirm(core, region, vec![reader]);
        }
    }

    /// Handles readers whose read index is confirmed and applied here, at this time of the region. Jobs whose queries
    /// can be answered are added to `askers`.
    pub(super) fn confirmed(
        &mut self,
        core: &mut Core<R>,
        tag: u64,
        time: u64,
        askers: &mut Vec<(Leadership, Job<R>)>,
    ) {
        let Some(Confirming { region, term, claim, readers }) = self.confirming.remove(&tag) else {
            return;
        };
        claim.into_iter().for_each(|claim| core.proofs.prove(claim));
        // Prewrites in flight are forgotten with the leadership, and the next leader may commit them before a timestamp.
        let knows_prewrites = core.regions.leading_term(region) == term;
        for reader in readers {
            let led = reader.has_query().then(|| leadership(&core.regions, region)).flatten();
            if let Some(led) = led.filter(|it| knows_prewrites && it.2 == reader.version)
                && let ReaderOf::Commands(job, _) = reader.of
            {
                askers.push((led, *job));
                continue;
            }
            match knows_prewrites || reader.read_ts == Timestamp::default() {
                true => self.pass_prewrites(core, region, Time(time), reader),
                false => core.emit(Event::Unconfirmed(region, reader)),
            }
        }
    }

    /// Hands back readers that the raft store refused. Returns whether the tag is theirs.
    pub(super) fn refused(&mut self, core: &mut Core<R>, tag: u64, error: &RegionError) -> bool {
        let Some(Confirming { region, readers, .. }) = self.confirming.remove(&tag) else {
            return false;
        };
        for reader in readers {
            core.emit(Event::ReadRefused(region, reader, error.clone()));
        }
        true
    }

    /// Hands back the readers that still wait for this store as the leader of some regions.
    pub(super) fn hand_back(&mut self, core: &mut Core<R>, regions: &BTreeSet<RegionId>) {
        let late = self.confirming.iter().filter(|(_, it)| regions.contains(&it.region));
        for (tag, region) in late.map(|(tag, it)| (*tag, it.region)).collect::<Vec<_>>() {
            let error = RegionError::NotLeader { region, leader: core.regions.leader(region) };
            self.refused(core, tag, &error);
        }
    }

    /// Permits a confirmed reader, unless a prewrite in flight may change its keys before its timestamp.
    fn pass_prewrites(
        &mut self,
        core: &mut Core<R>,
        region: RegionId,
        time: Time,
        reader: Reader<R>,
    ) {
        if must_wait(&core.commit_ts, region, &reader) {
            mark!("a read waits for a prewrite that does not know of it");
            return self.behind_prewrites.entry(region).or_default().push((time, reader));
        }
        self.permit(core, region, reader, time);
    }

    /// Lets the readers of a region go on that waited for prewrites. If its permission may have ended, a reader needs
    /// another one.
    pub(super) fn release(&mut self, core: &mut Core<R>, region: RegionId, is_permitted: bool) {
        for (time, reader) in self.behind_prewrites.remove(&region).unwrap_or_default() {
            let is_same =
                leadership(&core.regions, region).is_some_and(|it| it.2 == reader.version);
            if is_permitted && is_same {
                let time = time.max(Time(core.regions.executed_time(region)));
                self.pass_prewrites(core, region, time, reader);
            } else {
                core.emit(Event::Unconfirmed(region, reader));
            }
        }
    }

    /// Permits a first look, and a reader for whose timestamp an earlier read index serves; returns any other.
    pub(super) fn permit_if_confirmed(
        &mut self,
        core: &mut Core<R>,
        region: RegionId,
        reader: Reader<R>,
    ) -> Option<Reader<R>> {
        if let ReaderOf::Commands(_, step) = &reader.of
            && step.look().is_some_and(|look| look.since.is_none())
        {
            // The hold may have ended in an entry that is not applied here yet.
            if core.view.held_key(step).is_some() {
                return Some(reader);
            }
            self.permit(core, region, reader, Time(core.regions.executed_time(region)));
            return None;
        }
        let (regions, version) = (&core.regions, reader.version);
        let (applied, led) = (regions.readable_index(region), regions.leading_term(region));
        let is_proved = |chunk: &Chunk| {
            chunk.commands.iter().all(|it| snapshot_of(it).is_some())
                && led.is_some_and(|it| core.proofs.covers((region, it, version), reader.read_ts))
        };
        // A query also serves reads of the newest state, for which an earlier read index proves nothing.
        let is_confirmed = reader.read_ts != Timestamp::default()
            && !reader.has_query()
            && matches!(&reader.of, ReaderOf::Commands(_, chunk)
                if is_proved(chunk) || self.confirmed.permits(chunk, region, version, applied, led))
            && regions.region(region).is_some_and(|it| it.epoch.version == version);
        if !is_confirmed || must_wait(&core.commit_ts, region, &reader) {
            return Some(reader);
        }
        let time = Time(regions.executed_time(region));
        self.permit(core, region, Reader { read_ts: Timestamp::default(), ..reader }, time);
        None
    }

    /// Passes the view of this round to a reader, with the time that decides what has expired.
    fn permit(&mut self, core: &mut Core<R>, region: RegionId, reader: Reader<R>, time: Time) {
        let index = core.regions.readable_index(region);
        let is_local = !matches!(reader.of, ReaderOf::Index(_));
        if is_local && reader.read_ts != Timestamp::default() {
            let key = (reader.read_ts, region, reader.version);
            if !core.commit_ts.may_commit_before(region, reader.read_ts) {
                self.confirmed.insert(key, index, None);
            } else if let Some(term) = core.regions.leading_term(region) {
                mark!("a read goes past prewrites of other keys");
                self.confirmed.insert(key, index, Some(term));
            }
        }
        if let ReaderOf::Commands(_, chunk) = &reader.of
            && let Some(key) = core.view.held_key(chunk)
        {
            return match reader.of {
                // Only the leader can let it have its turn between two holds.
                ReaderOf::Commands(mut job, _) if !core.regions.is_leader(region) => {
                    job.met_hold = true;
                    core.emit(Event::Reroute(*job));
                }
                _ => core.holds.wait(key, Waiter::Read(region, reader)),
            };
        }
        let event = match core.view.gapped() {
            Ok(gapped) => {
                let view = match &reader.of {
                    ReaderOf::Commands(_, chunk) => gapped.for_chunk(chunk),
                    ReaderOf::Part(_) | ReaderOf::Index(_) => Arc::clone(&gapped.whole),
                };
                let view = TimedView { view, time };
                let grant = grant(core, region, &reader, (gapped, time));
                match reader.of {
                    ReaderOf::Commands(job, chunk) if chunk.look().is_some() => {
                        look(&core.recent, region, (*job, &chunk), view)
                    }
                    _ => Event::Permitted(reader, view, ReadIndex { index, time }, grant),
                }
            }
            Err(error) => {
                Event::ReadFailed(reader, RequestError::Engine(crate::engine_failure(&error)))
            }
        };
        core.emit(event);
    }

    pub(super) fn await_index(
        &mut self,
        core: &mut Core<R>,
        region: RegionId,
        index: ReadIndex,
        readers: Vec<Reader<R>>,
    ) {
        if index.index > core.regions.readable_index(region) {
            mark!("a read waits until a read index of another store is applied");
            core.regions.hurry_applier();
        }
        self.waiting.push(Waiting { region, index, since: core.now.ticks, readers });
    }

    /// Whether [`Reads::wake`] has work.
    pub(super) fn is_due(&self, regions: &Regions) -> bool {
        self.waiting.iter().any(|waiting| waiting.is_due(regions))
    }

    /// Permits readers whose read index is applied here. Those of a region that has changed since they asked
    /// are routed again: a region that has left never reaches the index, and a snapshot from after a split
    /// lacks the keys of the new regions, which may not be here yet.
    pub(super) fn wake(&mut self, core: &mut Core<R>) {
        let due: Vec<_> = self.waiting.extract_if(.., |it| it.is_due(&core.regions)).collect();
        for Waiting { region, index, readers, .. } in due {
            let version = core.regions.region(region).map(|it| it.epoch.version);
            // Writes in the view were executed by then.
            let time = index.time.max(Time(core.regions.executed_time(region)));
            for reader in readers {
                match version {
                    Some(version) if version == reader.version => {
                        self.permit(core, region, reader, time)
                    }
                    Some(_) => {
                        mark!("a read waits for a region that has split meanwhile");
                        core.emit(Event::Moved(reader));
                    }
                    None => {
                        mark!("a read goes elsewhere with its region");
                        core.emit(Event::Moved(reader));
                    }
                }
            }
        }
    }

    /// Fails the readers past their deadline, and doubts the leader of each region whose entries are overdue. If they
    /// still do not come, its readers are handed back.
    pub(super) fn tick(&mut self, core: &mut Core<R>) {
        let now = core.now.ticks;
        self.confirmed.expire(now);
        self.fail(core, |reader| reader.deadline <= now, &RequestError::NoLeader);
        for waiting in self.waiting.iter().filter(|it| it.since + 1 < now) {
            core.regions.doubt_leader(waiting.region);
        }
        for late in self.waiting.extract_if(.., |it| it.since + LAG_TICKS <= now) {
            for reader in late.readers {
                mark!("a follower lags, and leaves a read to its leader");
                core.emit(Event::Lagging(late.region, late.index.index, reader));
            }
        }
    }

    pub(super) fn stop(&mut self, core: &mut Core<R>) {
        self.fail(core, |_| true, &RequestError::Stopped);
    }

    fn fail(
        &mut self,
        core: &mut Core<R>,
        is_over: impl Fn(&Reader<R>) -> bool,
        error: &RequestError,
    ) {
        let mut over = Vec::new();
        let confirming = self.confirming.values_mut().map(|it| &mut it.readers);
        for readers in confirming.chain(self.waiting.iter_mut().map(|it| &mut it.readers)) {
            over.extend(readers.extract_if(.., |reader| is_over(reader)));
        }
        for held in self.behind_prewrites.values_mut() {
            over.extend(held.extract_if(.., |(_, reader)| is_over(reader)).map(|it| it.1));
        }
        over.extend(self.behind_locks.extract_if(.., |it| is_over(&it.2)).map(|it| it.2));
        self.confirming.retain(|_, it| !it.readers.is_empty());
        self.waiting.retain(|it| !it.readers.is_empty());
        self.behind_prewrites.retain(|_, held| !held.is_empty());
        over.into_iter().for_each(|reader| core.emit(Event::ReadFailed(reader, error.clone())));
    }

    /// Returns the number of groups of readers.
    pub(super) fn len(&self) -> usize {
        self.confirming.len()
            + self.waiting.len()
            + self.behind_prewrites.len()
            + self.behind_locks.len()
    }

    pub(super) fn waiting_groups(&self) -> usize {
        self.waiting.len()
    }
}

/// Answers a look whose keys are unwritten, or has them read from the view of this round.
fn look<R>(
    recent: &RecentWrites,
    region: RegionId,
    (job, chunk): (Job<R>, &Chunk),
    TimedView { view, time }: TimedView,
) -> Event<R> {
    let Look { keys, since, .. } = chunk.look().expect("the caller has checked");
    match since.is_some_and(|since| recent.are_unwritten(region, keys, since)) {
        true => Event::Done(job, Ok(vec![Seen { time, copy: None }.encode()])),
        false => {
            Event::Look(job, LookTask { keys: keys.clone(), view, stamp: recent.stamp(), time })
        }
    }
}

/// Returns the keys whose locks a reader reports, pessimistic ones included.
pub(super) fn listed_keys<R>(reader: &Reader<R>) -> impl Iterator<Item = Target<'_>> {
    let commands = match &reader.of {
        ReaderOf::Commands(_, chunk) => &chunk.commands[..],
        ReaderOf::Part(_) | ReaderOf::Index(_) => &[],
    };
    commands.iter().filter_map(|command| match command.txn_read()? {
        read @ (TxnRead::ScanLocks { .. } | TxnRead::Versions { .. }) => Some(read.target()),
        _ => None,
    })
}

/// Returns the further reads that the view of a permitted reader may serve, unless the region has split or merged since
/// it asked.
fn grant<R>(
    core: &Core<R>,
    id: RegionId,
    reader: &Reader<R>,
    (view, time): (GappedView, Time),
) -> Option<Grant> {
    let ReaderOf::Commands(job, chunk) = &reader.of else { return None };
    let region = || core.regions.region(id).filter(|it| it.epoch.version == reader.version);
    if chunk.is_fetch() {
        let region = region()?;
        let end = (!region.end.is_empty()).then(|| region.end.clone());
        return Some(Grant::Range(Box::new(Range { start: region.start.clone(), end })));
    }
    // A read that needs no read index is not the first of its transaction, so more are likely to follow.
    let is_repeated = reader.read_ts == Timestamp::default() && job.named.is_none();
    let ts = only_snapshot(chunk).filter(|_| is_repeated)?;
    if core.commit_ts.may_commit_before(id, ts) {
        return None;
    }
    let (region, applied) = (region()?.clone(), core.regions.readable_index(id));
    Some(Grant::Settled(Box::new(Settled { ts, region, applied, view, time })))
}

/// Whether a reader must see a prewrite in flight. One whose keys are not known must see all.
fn must_wait<R>(commit_ts: &CommitTimestamps, region: RegionId, reader: &Reader<R>) -> bool {
    commit_ts.may_commit_before(region, reader.read_ts)
        && match &reader.of {
            ReaderOf::Commands(_, chunk) => commit_ts.may_change(region, reader.read_ts, chunk),
            ReaderOf::Part(_) | ReaderOf::Index(_) => true,
        }
}

impl<R> Waiting<R> {
    fn is_due(&self, regions: &Regions) -> bool {
        self.index.index <= regions.readable_index(self.region)
            || regions.region(self.region).is_none()
    }
}
