//! Merges: live records of old segments are written to a new one, which replaces them.
//!
//! A merge goes through these phases, in slices; readers and writers go on meanwhile:
//!
//! 1. *Copy*: reads the old segments from their first frame to their last, and writes what is
//!    still needed to a new segment, with its old sequence numbers. No lock is taken.
//! 2. *Seal*: the new segment and its hint become durable.
//! 3. *Relocate*: the index is changed to point into the new segment, wherever it still points to the record that was
//!    copied; a later write wins. The write lock is held for one slice.
//! 4. *Commit*: the manifest names the new segment instead of the old ones, and is made durable.
//! 5. *Remove*: the old files go. Readers that hold one open go on reading it; others find the
//!    segment gone, and ask the index again.
//!
//! A crash before phase 4 leaves the old segments, one after it the new one.
//!
//! # Which records are kept
//!
//! A put is kept if it is visible to a view, or to a reader now or later, where "now" is a point up to which everything
//! is durable. (If a batch that is not yet durable were trusted to overwrite a record, a crash could lose both.)
//!
//! A removal is kept while an older put of the same key may be in some segment, the new one included: a view may need
//! it there. No put overwritten or removed by batches up to `clean_seq` is in a segment, and none of batches before
//! `first_seq`: so a removal at `seq` may go if each other segment has a `first_seq` above it, or a `clean_seq` that is
//! not below it.

mod damage;

use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::Shared;
use super::frame::{Copy, FRAME_HEAD, Kind, Record, record_len};
use super::hint;
use super::location::Location;
use super::recover::seal;
use super::run::Run;
use super::scan::Scanner;
use super::segment::Segment;
use super::segment_head::{Listed, Origin, SEGMENT_HEAD, SegmentHead};
use crate::index::{Horizon, Move};
use crate::{Cf, Error, Result};
use damage::Damaged;

/// Maximum number of versions that are relocated while the write lock is held.
const RELOCATIONS_MAX: usize = 512;

/// Bytes after which the new segment is synced, so that no sync takes long.
const SYNC_BYTES: u64 = 8 << 20;

/// Segments below this part of the full size are merged when there are [`SMALL_SEGMENTS`].
const SMALL_PART: u64 = 4;

const SMALL_SEGMENTS: usize = 8;

/// Part of a segment that must be dead for a merge on a disk that is short of space.
const SHORT_RATIO: f64 = 1.0 / 32.0;

/// Maximum number of dead segments that are removed at once.
const DROPPED_MAX: usize = 12;

/// A merge that is under way.
#[derive(Debug)]
pub(super) struct Merge {
    inputs: Vec<Arc<Segment>>,
    horizon: Horizon,
    output: Arc<Segment>,
    /// Where the next frame goes.
    end: u64,
    synced: u64,
    phase: Phase,
}

#[derive(Debug)]
enum Phase {
    Copy { input: usize, scanner: Option<Scanner>, moved: Moved },
    Seal { moved: Moved },
    Relocate { moved: Moved, next: usize },
    Commit,
}

/// The copied records: the items of the new segment, and the old location of each put.
#[derive(Debug, Default)]
struct Moved {
    run: Run,
    /// Ascending by `to`.
    puts: Vec<MovedPut>,
}

impl Moved {
    /// Notes a record of a batch `seq` of a segment that was copied to the place `to`.
    fn copied(&mut self, record: &Record<'_>, to: u64, (from, seq): (&Segment, u64)) {
        self.run.add(record, to, seq);
        if record.kind == Kind::Put {
            let (to, offset) = (to as u32, record.offset);
            self.puts.push(MovedPut { to, segment: from.id, offset });
        }
    }
}

/// Where a copied record was, and where it is.
#[derive(Debug)]
struct MovedPut {
    to: u32,
    segment: NonZeroU32,
    offset: u32,
}

impl Shared {
    /// Does one slice of the work that is due: a hint, or a part of a merge. Returns whether there
    /// may be more. `postpone` chooses sealed segments that can wait, unless space is short or they are damaged.
    pub(super) fn merge_step(
        &self,
        postpone: impl FnOnce(&[Arc<Segment>]) -> Vec<NonZeroU32>,
    ) -> Result<bool> {
        let mut merge = self.merge.lock();
        self.check_poison()?;
        if merge.is_none() {
            self.seal_if_damaged()?;
            let is_short = self.is_short();
            let is_wanted = is_short || self.folder.free_bytes() < self.options.merge_below_bytes;
            let mut sealed = self.sealed();
            sealed.retain(|segment| !is_wanted && !segment.is_unreadable.load(Ordering::Relaxed));
            let postponed = postpone(&sealed);
            // A hint takes space, and is not needed.
            if self.drop_dead()? || !is_short && self.hint_step(&postponed)? {
                return Ok(true);
            }
            let ratio = if is_wanted { SHORT_RATIO } else { self.options.merge_ratio };
            let inputs = self.pick(ratio.min(self.options.merge_ratio), &postponed);
            if inputs.is_empty() {
                return Ok(false);
            }
            *merge = Some(self.begin(inputs)?);
        }
        self.slice(&mut merge)?;
        Ok(true)
    }

    /// Whether merges must free what they can: puts find no room, or will not soon.
    fn is_short(&self) -> bool {
        self.folder.free_bytes()
            < self.options.free_bytes.saturating_add(self.options.segment_bytes)
    }

    /// Frees space for a write that finds none, by one merge; a write that only removes is worth more
    /// work. Returns `false` if no merge frees any.
    pub(super) fn free_space(&self, only_removes: bool) -> bool {
        let mut merge = self.merge.lock();
        let ratio = if only_removes { f64::MIN_POSITIVE } else { SHORT_RATIO };
        let freed = || -> Result<bool> {
            if merge.is_none() {
                if self.drop_dead()? {
                    return Ok(true);
                }
                let mut inputs = self.pick(ratio, &[]);
                if inputs.is_empty() && self.roll_dead(ratio)? {
                    inputs = self.pick(ratio, &[]);
                }
                if inputs.is_empty() {
                    return Ok(false);
                }
                *merge = Some(self.begin(inputs)?);
            }
            while merge.is_some() {
                self.slice(&mut merge)?;
            }
            Ok(true)
        };
        match { freed }() {
            Ok(is_freed) => is_freed,
            // The segment is left out from now on.
            Err(Error::Corrupt { .. }) => true,
            Err(_) => false,
        }
    }

    /// Seals the newest segment if at least this part of it is dead, so that it can be merged.
    fn roll_dead(&self, ratio: f64) -> Result<bool> {
        let mut log = self.log.lock();
        let is_worth = log.segment.dead() as f64 >= ratio * log.end as f64;
        if is_worth {
            self.roll(&mut log)?;
        }
        Ok(is_worth)
    }

    /// Removes sealed segments that hold no needed records, without reading them. Returns whether there were any.
    fn drop_dead(&self) -> Result<bool> {
        let is_dead = |s: &Arc<Segment>| s.live() == 0 && !s.is_left_alone();
        let sealed = self.sealed();
        let dead: Vec<_> = sealed.iter().filter(|s| is_dead(s)).cloned().collect();
        if dead.is_empty() {
            return Ok(false);
        }
        // Superseding writes are counted before they are visible and durable; after this sync they are both.
        self.sync_all()?;
        let visible = self.index.visible();
        if self.index.horizon().oldest() < visible {
            return Ok(false);
        }
        let all = self.droppable(dead);
        // Some at a time, unless they can only go together.
        let some = self.droppable(all.iter().take(DROPPED_MAX).cloned().collect());
        let gone = if some.is_empty() { all } else { some };
        let gone: Vec<NonZeroU32> = gone.iter().map(|segment| segment.id).collect();
        if !gone.is_empty() {
            self.replace(&gone, None)?;
        }
        Ok(!gone.is_empty())
    }

    /// Returns the dead segments that can be dropped together without resurrecting a key in a remaining segment.
    fn droppable(&self, mut dead: Vec<Arc<Segment>>) -> Vec<Arc<Segment>> {
        let all = self.segments.load();
        loop {
            let stays = |s: &&Arc<Segment>| dead.iter().all(|gone| gone.id != s.id);
            let others: Vec<_> = all.iter().filter(stays).collect();
            let is_needed = |s: &Arc<Segment>| {
                let last = s.last_seq.load(Ordering::Relaxed);
                s.removals.load(Ordering::Relaxed) > 0
                    && !others.iter().all(|other| other.holds_nothing_before(last))
            };
            let before = dead.len();
            let free = dead.iter().filter(|s| !is_needed(s)).cloned().collect();
            dead = free;
            if dead.len() == before {
                return dead;
            }
        }
    }

    /// Merges everything that has something to free.
    pub(super) fn merge_all(&self) -> Result<()> {
        let mut merge = self.merge.lock();
        self.check_poison()?;
        while merge.is_some() {
            self.slice(&mut merge)?;
        }
        {
            let mut log = self.log.lock();
            if log.end > SEGMENT_HEAD as u64 && self.is_worth(&log.segment) {
                self.roll(&mut log)?;
            }
        }
        // First everything that was overwritten goes, then the removals that nothing needs now.
        for removals in [false, true] {
            let mut ids: Vec<NonZeroU32> = self.sealed().iter().map(|s| s.id).collect();
            while !ids.is_empty() {
                let worth = |segment: &Segment| {
                    if removals { self.is_worth(segment) } else { segment.dead() > 0 }
                };
                let segments = self.sealed();
                let may = |s: &Segment| ids.contains(&s.id) && worth(s) && !s.is_left_alone();
                let inputs = segments.iter().filter(|s| may(s)).cloned();
                let inputs = self.fit(inputs);
                if inputs.is_empty() {
                    break;
                }
                ids.retain(|id| inputs.iter().all(|input| input.id != *id));
                *merge = Some(self.begin(inputs)?);
                while merge.is_some() {
                    self.slice(&mut merge)?;
                }
            }
        }
        while self.hint_step(&[])? {}
        Ok(())
    }

    /// Ends the newest segment if a read found damage in it. A start refuses damage in a segment without
    /// a hint, and only a sealed one gets a hint.
    fn seal_if_damaged(&self) -> Result<()> {
        let mut log = self.log.lock();
        match log.segment.is_unreadable.load(Ordering::Relaxed) {
            true => self.roll(&mut log),
            false => Ok(()),
        }
    }

    fn is_worth(&self, segment: &Segment) -> bool {
        segment.dead() > 0 || segment.removals.load(Ordering::Relaxed) > 0
    }

    /// All segments but the newest.
    fn sealed(&self) -> Vec<Arc<Segment>> {
        // Under the lock, or a roll in between would add an empty segment that looks sealed and dead.
        let log = self.log.lock();
        let (newest, visible) = (log.segment.id, self.index.visible());
        let segments = self.segments.load();
        drop(log);
        let sealed: Vec<_> = segments.iter().filter(|s| s.id != newest).cloned().collect();
        // Dead bytes are counted before a write is visible, so zero means that nothing was overwritten.
        for segment in sealed.iter().filter(|segment| segment.dead() == 0) {
            segment.clean_seq.fetch_max(visible, Ordering::Relaxed);
        }
        sealed
    }

    /// Writes the hint of one sealed segment that lacks it.
    fn hint_step(&self, postponed: &[NonZeroU32]) -> Result<bool> {
        let mut sealed = self.sealed();
        sealed.retain(|segment| !postponed.contains(&segment.id));
        let Some(segment) = sealed.iter().find(|s| !s.hinted.load(Ordering::Relaxed)) else {
            return Ok(false);
        };
        match hint::make(&self.folder, segment, &self.index, || self.sync_all()) {
            Err(Error::Corrupt { file, offset, reason }) => {
                // Reads of what is damaged fail; the rest is served. A hint would hide it.
                log::error!(
                    "a sealed segment is damaged";
                    "file" => file.display().to_string(), "offset" => offset, "reason" => reason,
                );
                segment.hinted.store(true, Ordering::Relaxed);
                segment.damaged.store(u64::MAX, Ordering::Relaxed);
                Ok(true)
            }
            done => done.map(|()| true),
        }
    }

    /// Chooses what to merge: segments of which at least this part is dead, or many small ones.
    fn pick(&self, ratio_min: f64, postponed: &[NonZeroU32]) -> Vec<Arc<Segment>> {
        let sealed = self.sealed();
        let oldest = self.index.horizon().oldest();
        let is_due = |s: &Segment| !s.is_left_alone() && !postponed.contains(&s.id);
        // Records that a view pinned in the last merge are not retried until the view is dropped.
        let fresh = |s: &&Arc<Segment>| {
            let again = s.head.listed.origin == Origin::Merged && s.head.clean_seq >= oldest;
            is_due(s) && !again
        };
        let removals = |s: &Arc<Segment>| s.removals.load(Ordering::Relaxed);
        let removable = |s: &Arc<Segment>| {
            let last = s.last_seq.load(Ordering::Relaxed);
            sealed.iter().all(|other| other.id == s.id || other.holds_nothing_before(last))
        };
        // Where space is short, removals that cannot go yet count for the segments that keep them.
        let kept: u64 = match ratio_min < self.options.merge_ratio {
            true => sealed.iter().filter(|s| !removable(s)).map(removals).sum(),
            false => 0,
        };
        let keepers = sealed.iter().filter(|s| s.dead() > 0).count() as u64;
        let ratio = |s: &Arc<Segment>| {
            let removals = if removable(s) { removals(s) } else { 0 };
            let kept = if s.dead() > 0 { kept / keepers.max(1) } else { 0 };
            (s.dead() + removals + kept) as f64 / s.len() as f64
        };
        let mut full: Vec<_> = sealed
            .iter()
            .filter(fresh)
            .map(|s| (ratio(s), s))
            .filter(|(ratio, _)| *ratio >= ratio_min)
            .collect();
        full.sort_by(|a, b| b.0.total_cmp(&a.0));
        if !full.is_empty() {
            return self.fit(full.into_iter().map(|(_, segment)| Arc::clone(segment)));
        }
        let small = sealed
            .iter()
            .filter(|s| is_due(s) && s.len() < self.options.segment_bytes / SMALL_PART);
        let small: Vec<_> = small.cloned().collect();
        if small.len() >= SMALL_SEGMENTS { self.fit(small.into_iter()) } else { Vec::new() }
    }

    /// As many segments as fit into a new one, or one that is larger; none for which the disk has no
    /// room.
    fn fit(&self, segments: impl Iterator<Item = Arc<Segment>>) -> Vec<Arc<Segment>> {
        let room = self.folder.free_bytes();
        let mut sum = 0;
        let mut inputs: Vec<Arc<Segment>> = Vec::new();
        for segment in segments.filter(|segment| segment.needed() <= room) {
            sum += segment.needed();
            if !inputs.is_empty() && sum > self.options.segment_bytes.min(room) {
                break;
            }
            inputs.push(segment);
        }
        inputs
    }

    pub(super) fn begin(&self, inputs: Vec<Arc<Segment>>) -> Result<Merge> {
        let horizon = self.index.horizon();
        let head = SegmentHead {
            uid: self.uid,
            listed: Listed { id: self.next_id()?, origin: Origin::Merged },
            first_seq: inputs.iter().map(|s| s.head.first_seq).min().unwrap_or(0),
            clean_seq: horizon.oldest(),
            durable: 0,
        };
        let output = Arc::new(Segment::create(&self.folder, head, SEGMENT_HEAD as u64)?);
        let end = SEGMENT_HEAD as u64;
        let phase = Phase::Copy { input: 0, scanner: None, moved: Moved::default() };
        Ok(Merge { inputs, horizon, output, end, synced: end, phase })
    }

    /// Does one slice of a merge; takes it away when it is done or has failed.
    fn slice(&self, merge: &mut Option<Merge>) -> Result<()> {
        let Some(current) = merge else { return Ok(()) };
        match self.advance(current) {
            Ok(true) => *merge = None,
            Ok(false) => {}
            Err(error) => {
                self.give_up(merge, &error);
                return Err(error);
            }
        }
        Ok(())
    }

    /// Ends a merge that failed. Until the index was changed, nothing refers to the new segment.
    fn give_up(&self, merge: &mut Option<Merge>, error: &Error) {
        let Some(current) = merge else { return };
        if let Phase::Copy { input, .. } = current.phase {
            if matches!(error, Error::Corrupt { .. }) {
                let segment = &current.inputs[input];
                segment.damaged.store(segment.live().max(1), Ordering::Relaxed);
            }
            let _ = self.folder.remove(&current.output.path);
            *merge = None;
        } else if let Phase::Seal { .. } = current.phase {
            let _ = self.folder.remove(&current.output.path);
            let _ = self.folder.remove(&self.folder.hint(current.output.id));
            *merge = None;
        }
    }

    /// Runs one slice of the merge's current phase. Returns whether the merge is done.
    ///
    /// - `Copy`: call `copy_slice`.
    /// - `Seal`: call `sync_all` first, because a dropped record must not be lost together with the
    ///   unsynced write that replaced it. If nothing was copied, go straight to `Commit`. Otherwise
    ///   `seal` the output at `merge.end`, and set its `end`, `puts` and `removals`. Only then sort
    ///   `moved.run` and call `hint_output`, which looks for the seal at `end`. Add the output to
    ///   `self.segments` with `ArcSwap::rcu`, and go to `Relocate`.
    /// - `Relocate`: call `relocate`; go to `Commit` after the last item.
    /// - `Commit`: call `commit_merge`, which switches the manifest and removes the inputs.
    ///
    /// The output must be in `self.segments` before the index points into it.
    fn advance(&self, merge: &mut Merge) -> Result<bool> {
        // stage 1a
        match &mut merge.phase {
            Phase::Copy { .. } => self.copy_slice(merge)?,
            Phase::Seal { moved } => {
                // Dropped records must neither reappear nor be lost along with a later, unsynced write in a crash.
                self.sync_all()?;
                if moved.run.items.is_empty() && moved.run.ranges.is_empty() {
                    merge.phase = Phase::Commit;
                    return Ok(false);
                }
                let last_seq = merge.output.last_seq.load(Ordering::Relaxed);
                seal(&merge.output, merge.end, last_seq, last_seq)?;
                merge.output.end.store(merge.end, Ordering::Relaxed);
                moved.run.sort();
                self.hint_output(&merge.output, moved)?;
                merge.output.removals.store(moved.run.removals, Ordering::Relaxed);
                merge.output.puts.store(moved.run.puts, Ordering::Relaxed);
                self.segments.rcu(|segments| {
                    let mut segments = (**segments).clone();
                    segments.insert(Arc::clone(&merge.output));
                    segments
                });
                merge.phase = Phase::Relocate { moved: std::mem::take(moved), next: 0 };
            }
            Phase::Relocate { moved, next } => {
                self.relocate(&merge.output, moved, next);
                if *next == moved.run.items.len() {
                    merge.phase = Phase::Commit;
                }
            }
            Phase::Commit => {
                self.commit_merge(merge)?;
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Writes the hint of a sealed output, unless the disk is short of space.
    fn hint_output(&self, output: &Segment, moved: &Moved) -> Result<()> {
        if !self.is_short() {
            hint::write(&self.folder, output, &moved.run)?;
        }
        Ok(())
    }

    /// Returns whether a tombstone with sequence number `seq` must be copied to the output.
    ///
    /// It must while an older put of its key may survive, or that put would come back at the next
    /// start. The put may be in any segment that is not an input: ask
    /// `Segment::holds_nothing_before`. From stage 1b on it may also be in the output, kept for a
    /// view, if `seq` is above `output.head.clean_seq`.
    fn keeps_removal(&self, inputs: &[Arc<Segment>], output: &Segment, seq: u64) -> bool {
        // stage 1a
        // since 1b: a tombstone above a put that is kept for a view stays too
        if seq > output.head.clean_seq {
            return true;
        }
        let others = self.segments.load();
        let mut others = others.iter().filter(|s| inputs.iter().all(|input| input.id != s.id));
        !others.all(|s| s.holds_nothing_before(seq))
    }

    /// Copies the needed records from about `merge_slice_bytes` of the current input to the output.
    ///
    /// `Scanner::next` reads one frame. Keep a put if `is_put_needed`, and a tombstone if
    /// `keeps_removal`. Collect a frame's survivors with `Copy::push`, and close the frame with
    /// `finish_copy` under its original sequence number. Report each survivor to `Moved::copied`,
    /// with `record.offset` changed from its offset in the frame to its offset in the old file.
    ///
    /// When the scanner yields no frame, either the input is finished (`Scanner::is_sealed`), so go
    /// on to the next one, or it is damaged, so call `copy_damaged`. After the last input, the
    /// phase becomes `Seal`. Write with `write_output`, and advance `merge.end`. Do not change the
    /// index here.
    fn copy_slice(&self, merge: &mut Merge) -> Result<()> {
        // stage 1a
        let Merge { inputs, horizon, output, end, synced, phase } = merge;
        let Phase::Copy { input, scanner, moved } = phase else { return Ok(()) };
        let Some(segment) = inputs.get(*input) else {
            *phase = Phase::Seal { moved: std::mem::take(moved) };
            return Ok(());
        };
        let scanner = match scanner {
            Some(scanner) => scanner,
            None => scanner.insert(Scanner::new(Arc::clone(segment))?),
        };
        let stop = scanner.at + self.options.merge_slice_bytes as u64;
        let mut out = Vec::new();
        let mut copy = Copy::default();
        let mut ended = false;
        while scanner.at < stop && !ended {
            copy.clear();
            let start = *end + out.len() as u64;
            let head = scanner.next(|at, head, record| {
                let offset = at + u64::from(record.offset);
                let keep = match record.kind {
                    Kind::Put => self.is_put_needed(segment, offset, head.seq, &record, horizon),
                    Kind::Delete | Kind::DeleteRange => {
                        self.keeps_removal(inputs, output, head.seq)
                    }
                };
                if keep {
                    let to = start + u64::from(copy.push(&record));
                    let record = Record { offset: offset as u32, ..record };
                    moved.copied(&record, to, (&**segment, head.seq));
                }
            })?;
            match head {
                Some(head) => self.finish_copy(output, &mut copy, (start, head.seq), &mut out),
                None if scanner.is_sealed()? => ended = true,
                None => {
                    let of = Damaged { inputs, segment, horizon, output };
                    self.copy_damaged(&of, scanner, moved, (*end, &mut out))?;
                }
            }
        }
        if ended {
            *input += 1;
            if let Phase::Copy { scanner, .. } = phase {
                *scanner = None;
            }
        }
        self.write_output(output, *end, synced, &out)?;
        *end += out.len() as u64;
        Ok(())
    }

    fn is_put_needed(
        &self,
        segment: &Segment,
        offset: u64,
        seq: u64,
        record: &Record<'_>,
        horizon: &Horizon,
    ) -> bool {
        let here = |l: &Location| l.segment == segment.id && u64::from(l.offset) == offset;
        self.index.is_needed(record.cf, record.key, seq, horizon, here)
    }

    /// Writes to the output at `end`, and syncs it once more than `SYNC_BYTES` lie past `synced`.
    fn write_output(
        &self,
        output: &Segment,
        end: u64,
        synced: &mut u64,
        bytes: &[u8],
    ) -> Result<()> {
        if end + bytes.len() as u64 + FRAME_HEAD as u64 > u64::from(u32::MAX) {
            return Err(Error::Invalid("a merged segment would pass 4 GiB".to_owned()));
        }
        let written = output.file.write_all_at(bytes, end);
        written.map_err(|e| output.failed("write to the segment", e))?;
        self.counters.written_bytes.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        let end = end + bytes.len() as u64;
        if end - *synced > SYNC_BYTES {
            output.file.sync_data().map_err(|e| output.failed("sync the segment", e))?;
            *synced = end;
        }
        Ok(())
    }

    /// Points the index at the copies of up to `RELOCATIONS_MAX` items from `next` on, and advances
    /// `next`.
    ///
    /// Only puts move. An item of `moved.run` has its new offset, which `moved.puts` maps to the
    /// old location; `Run::location` gives the new one. Pass the `Move`s of one column family at a time to the index writer's
    /// `relocate`, which skips versions that are gone, so a later write wins.
    ///
    /// Its callback says whether the moved version is the key's newest. If so, move the record's
    /// bytes from the old segment's `live` to the output's.
    fn relocate(&self, output: &Segment, moved: &Moved, next: &mut usize) {
        // stage 1a
        let end = (*next + RELOCATIONS_MAX).min(moved.run.items.len());
        let mut writer = self.index.write();
        let segments = self.segments.load();
        for items in moved.run.items[*next..end].chunk_by(|a, b| a.cf == b.cf) {
            let cf: Cf = items[0].cf;
            let puts = items.iter().filter(|item| item.kind == Kind::Put);
            let moves: Vec<Move<'_, Location>> = puts
                .map(|item| {
                    let at = moved.puts.binary_search_by_key(&item.offset, |put| put.to);
                    let put = &moved.puts[at.expect("each put that was copied is in the list")];
                    let (segment, offset) = (put.segment, put.offset);
                    let from = Location::new(segment, offset, item.value_len);
                    let to = moved.run.location(output.id, item);
                    Move { key: moved.run.key(item), seq: item.seq, from, to }
                })
                .collect();
            writer.relocate(cf, &moves, |step, newest| {
                let bytes = record_len(step.key.len(), step.to.value_len);
                if newest {
                    output.live.fetch_add(bytes, Ordering::Relaxed);
                    if let Some(from) = segments.get(step.from.segment) {
                        from.live.fetch_sub(bytes, Ordering::Relaxed);
                    }
                }
            });
        }
        *next = end;
    }

    /// Puts the new segment in the place of the old ones, and removes these.
    fn commit_merge(&self, merge: &Merge) -> Result<()> {
        let gone: Vec<NonZeroU32> = merge.inputs.iter().map(|segment| segment.id).collect();
        let made = self.segments.load().get(merge.output.id).is_some();
        self.replace(&gone, made.then_some(merge.output.head.listed))?;
        if !made {
            let _ = self.folder.remove(&merge.output.path);
        }
        self.counters.merges.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    /// Removes segments, and lists another one in their place. The batches that overwrote their records must be durable.
    fn replace(&self, gone: &[NonZeroU32], by: Option<Listed>) -> Result<()> {
        let durable = self.log.lock().durable;
        self.folder.write_durable(durable).map_err(|error| self.poison(error))?;
        {
            let mut listed = self.listed.lock();
            let mut lines: Vec<Listed> = listed.clone();
            let place = lines.iter().position(|line| gone.contains(&line.id)).unwrap_or(0);
            if let Some(by) = by {
                lines.insert(place, by);
            }
            lines.retain(|line| !gone.contains(&line.id));
            if let Err(error) = self.folder.write_manifest(&lines) {
                let full = matches!(error, Error::DiskFull { .. });
                return Err(if full { error } else { self.poison(error) });
            }
            *listed = lines;
        }
        self.segments.rcu(|segments| {
            let mut segments = (**segments).clone();
            segments.remove(gone);
            segments
        });
        // If a file stays because of an error, the next start removes it.
        for id in gone {
            let _ = self.folder.remove(&self.folder.segment(*id));
            let _ = self.folder.remove(&self.folder.hint(*id));
        }
        Ok(())
    }
}
