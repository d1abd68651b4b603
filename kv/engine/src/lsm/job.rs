//! Background jobs: flushing memtables, and merging tables into deeper levels.
//!
//! ```text
//!   begin     takes a version, a horizon of readers, and marks what it rewrites
//!   step      writes some of the new tables; nothing refers to them
//!   end       syncs the folder, replaces the manifest, shows the new version, removes old files
//! ```
//!
//! A job that fails has changed nothing; its tables are removed, unless the manifest that names them
//! may be on disk. Old files stay readable for those who have them open.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::logfile::LogFile;
use super::manifest::Listed;
use super::memtable::Memtable;
use super::mend::pick_patched;
use super::pick::{Pick, fit, pick, reclaim, whole_range};
use super::ranges::Ranges;
use super::rewrite::{Below, Inputs, Rewrite, Target};
use super::table::{Layout, Table};
use super::throttle::WAIT;
use super::version::{LEVELS, Tree, Version};
use super::{Options, Shared};
use crate::{Cf, Error, Range, Result};

/// The work of a job.
#[derive(Debug)]
enum Task {
    /// Writes a memtable to level 0.
    Flush(Arc<Memtable>),
    /// Merges tables of a column family into a level.
    Merge { cf: Cf, pick: Pick },
}

/// A job that is under way.
#[derive(Debug)]
pub(super) struct Job {
    task: Task,
    /// The rewrite in progress.
    rewrite: Option<Rewrite>,
    /// The column families that a flush still has to write.
    cfs: Vec<Cf>,
    /// Whether readers had searched the memtable when its flush began.
    was_searched: bool,
    outputs: Vec<(usize, Arc<Table>)>,
}

/// Which jobs are under way.
#[derive(Debug, Default)]
pub(super) struct Running {
    flushing: bool,
    merging: usize,
    /// Whether a manual merge is running, which excludes all other merges.
    exclusive: bool,
}

/// The error of the last job of each kind, if it failed.
#[derive(Debug, Default)]
pub(super) struct Failures {
    pub(super) flush: Option<Error>,
    pub(super) merge: Option<Error>,
}

impl Shared {
    /// A number for a new file.
    pub(super) fn next_number(&self) -> u64 {
        self.next_number.fetch_add(1, Ordering::Relaxed)
    }

    /// Starts flushing the oldest immutable memtable, if there is one.
    pub(super) fn begin_flush(&self) -> Option<Job> {
        let mut running = self.running.lock();
        if running.flushing || self.poison.get().is_some() {
            return None;
        }
        let job = self.flush_job()?;
        running.flushing = true;
        Some(job)
    }

    fn flush_job(&self) -> Option<Job> {
        let version = self.version.load();
        let mem = version.mems[1..].last()?;
        let is_empty = |cf: &Cf| {
            let counts = mem.counts(*cf);
            counts.puts + counts.deletes == 0 && mem.ranges(*cf).is_empty()
        };
        let cfs = Cf::ALL.into_iter().rev().filter(|cf| !is_empty(cf)).collect();
        let (task, was_searched) = (Task::Flush(Arc::clone(mem)), mem.was_searched());
        Some(Job { task, rewrite: None, cfs, was_searched, outputs: Vec::new() })
    }

    /// Begins the most urgent merge, if there is one.
    pub(super) fn begin_merge(&self) -> Option<Job> {
        self.begin_merge_for(self.is_short())
    }

    /// The same; with `needs_space`, also a merge that only frees space.
    pub(super) fn begin_merge_for(&self, needs_space: bool) -> Option<Job> {
        self.patch_tables();
        let room = self.merge_room();
        let mut running = self.running.lock();
        // Before the log has begun, recovered batches are not known to be durable.
        if running.exclusive || self.poison.get().is_some() || self.log.get().is_none() {
            return None;
        }
        let version = self.version.load();
        if let Some((cf, pick)) = self.pick_removed(&version) {
            for table in &pick.inputs {
                let claimed = table.claim();
                debug_assert!(claimed, "a table is rewritten by one job at a time");
            }
            running.merging += 1;
            let (task, cfs, outputs) = (Task::Merge { cf, pick }, Vec::new(), Vec::new());
            return Some(Job { task, rewrite: None, cfs, was_searched: false, outputs });
        }
        let picks = Cf::ALL.into_iter().filter_map(|cf| {
            let tree = version.tree(cf);
            let reclaiming = || reclaim(tree, &self.options, self.horizon().oldest());
            let reclaiming = needs_space.then(reclaiming).flatten();
            let urgent = reclaiming.or_else(|| pick_patched(tree, &self.options));
            let due = urgent.or_else(|| pick(tree, &self.options));
            Some((cf, due.or_else(|| self.pick_for_scans(&version, cf))?))
        });
        let (cf, pick) = picks.max_by(|a, b| a.1.score.total_cmp(&b.1.score))?;
        if pick
            .inputs
            .iter()
            .any(|input| version.tree(cf).level(0).iter().any(|it| it.id == input.id))
        {
            self.skipped.reset(cf);
        }
        let job = self.merge_job(&version, cf, fit(pick, version.tree(cf), room));
        running.merging += 1;
        Some(job)
    }

    /// Whether a merge is under way.
    pub(super) fn is_merging(&self) -> bool {
        self.running.lock().merging > 0
    }

    /// Finds the tables that newer removed ranges cover. They go without being read, so even if they are damaged,
    /// and without taking space first.
    fn pick_removed(&self, version: &Version) -> Option<(Cf, Pick)> {
        Cf::ALL.into_iter().find_map(|cf| {
            let tables = || version.tree(cf).tables().map(|(_, table)| table);
            let ranges = version.removed_ranges(cf);
            // Every reader must see the removal.
            let oldest = self.horizon().oldest();
            let is_removed = |table: &&Arc<Table>| {
                let (low, high) = (&table.facts.low, table.facts.high.as_deref());
                !table.busy.load(Ordering::Acquire)
                    && ranges.cover(low, high, &(table.facts.newest + 1..=oldest))
            };
            let inputs: Vec<_> = tables().filter(is_removed).map(Arc::clone).collect();
            (!inputs.is_empty()).then_some((cf, Pick::new(inputs, LEVELS - 1)))
        })
    }

    fn merge_job(&self, version: &Version, cf: Cf, pick: Pick) -> Job {
        for table in &pick.inputs {
            let claimed = table.claim();
            debug_assert!(claimed, "a table is rewritten by one job at a time");
        }
        let rewrite = (!pick.moves).then(|| self.merge_rewrite(version, cf, &pick));
        let outputs = Vec::new();
        Job {
            task: Task::Merge { cf, pick },
            rewrite,
            cfs: Vec::new(),
            was_searched: false,
            outputs,
        }
    }

    fn target(&self, cf: Cf, table_bytes: u64, is_read: bool) -> Target {
        let Options { block_bytes, compress, .. } = self.options;
        let layout = Layout { block_bytes, compress };
        let (folder, cache) = (self.folder.clone(), is_read.then(|| Arc::clone(&self.cache)));
        Target { folder, uid: self.uid, cf, layout, table_bytes, cut: None, cache }
    }

    fn merge_rewrite(&self, version: &Version, cf: Cf, pick: &Pick) -> Rewrite {
        let tree = &version.trees[cf.index()];
        let is_input = |table: &&Arc<Table>| pick.inputs.iter().any(|input| input.id == table.id);
        let ranges = Ranges::merged(pick.inputs.iter().map(|table| &*table.facts.ranges));
        let below = Below { tree: Arc::clone(tree), level: pick.to + 1 };
        let mut series: Vec<Vec<Arc<Table>>> = Vec::new();
        for level in 0..LEVELS {
            let inputs = tree.level(level).iter().filter(is_input).map(Arc::clone);
            match level {
                0 => series.extend(inputs.map(|table| vec![table])),
                _ => series.push(inputs.collect()),
            }
        }
        let is_read = pick.inputs.iter().any(|table| table.was_cached());
        let target = self.target(cf, self.options.table_bytes, is_read);
        let target = Target { cut: pick.cut.clone(), ..target };
        Rewrite::new(target, Inputs::Tables(series), ranges, self.horizon(), below)
    }

    /// Returns the current horizon of readers.
    pub(super) fn horizon(&self) -> crate::index::Horizon {
        self.registry.horizon(self.visible.load(Ordering::SeqCst))
    }

    /// Does a bounded piece of a job. Returns whether there is more.
    pub(super) fn step_job(&self, job: &mut Job) -> Result<bool> {
        if job.rewrite.is_none()
            && let (Task::Flush(mem), Some(cf)) = (&job.task, job.cfs.pop())
        {
            let version = self.version.load();
            let below = Below { tree: Arc::clone(&version.trees[cf.index()]), level: 0 };
            let ranges = Ranges::clone(&mem.ranges(cf));
            let target = self.target(cf, u64::MAX, job.was_searched);
            let inputs = Inputs::Mem(Arc::clone(mem), cf);
            job.rewrite = Some(Rewrite::new(target, inputs, ranges, self.horizon(), below));
        }
        let Some(rewrite) = &mut job.rewrite else {
            if matches!(&job.task, Task::Merge { pick, .. } if !pick.moves) {
                // The deletes that cover the table must be durable before it is dropped.
                self.sync_all()?;
            }
            return Ok(false);
        };
        if !rewrite.step(self.options.slice_bytes, &|| self.next_number())? {
            let level = match &job.task {
                Task::Flush(_) => 0,
                Task::Merge { pick, .. } => pick.to,
            };
            let tables = job.rewrite.take().map(Rewrite::finish).unwrap_or_default();
            job.outputs.extend(tables.into_iter().map(|table| (level, table)));
        }
        Ok(job.rewrite.is_some() || !job.cfs.is_empty())
    }

    /// Ends a job with the result `done`.
    pub(super) fn end_job(&self, mut job: Job, done: Result<()>) -> Result<()> {
        let mut unsure = false;
        let mut result = done.and_then(|()| self.install(&mut job, &mut unsure));
        if unsure {
            result = result.map_err(|error| self.unsure(error));
        }
        if let Err(error) = &result {
            let written = job.rewrite.iter().flat_map(Rewrite::written);
            let mine = job.outputs.iter().map(|(_, table)| table).chain(written);
            if !unsure && !matches!(&job.task, Task::Merge { pick, .. } if pick.moves) {
                mine.for_each(|table| self.discard(table));
            }
            self.blame(&job, error);
        }
        {
            let mut running = self.running.lock();
            match &job.task {
                Task::Flush(_) => running.flushing = false,
                Task::Merge { pick, .. } => {
                    pick.inputs.iter().for_each(|table| table.release());
                    running.merging -= 1;
                }
            }
        }
        {
            let mut failures = self.failures.lock();
            let failure = match &job.task {
                Task::Flush(_) => &mut failures.flush,
                Task::Merge { .. } => &mut failures.merge,
            };
            *failure = result.as_ref().err().map(Error::copy);
        }
        self.signal.ended(result.is_ok());
        result
    }

    /// Removes a file that nothing refers to.
    fn discard(&self, table: &Table) {
        if let Err(error) = self.folder.remove(&table.path) {
            // The next start removes it.
            log::warn!("a table could not be removed"; "error" => error.to_string());
        }
    }

    /// Marks a table that cannot be read, so that no merge is begun with it again.
    fn blame(&self, job: &Job, error: &Error) {
        if let (Task::Merge { pick, .. }, Error::Corrupt { file, .. } | Error::Io { file, .. }) =
            (&job.task, error)
        {
            let damaged = pick.inputs.iter().filter(|table| table.path == *file);
            damaged.for_each(|table| table.damaged.store(true, Ordering::Relaxed));
        }
    }

    /// Durably installs the output of a job.
    fn install(&self, job: &mut Job, unsure: &mut bool) -> Result<()> {
        if let Task::Merge { pick, .. } = &job.task
            && pick.moves
        {
            job.outputs = pick.inputs.iter().map(|table| (pick.to, Arc::clone(table))).collect();
        }
        let inputs: &[Arc<Table>] = match &job.task {
            Task::Flush(_) => &[],
            Task::Merge { pick, .. } => &pick.inputs,
        };
        let gone: Vec<u64> = inputs.iter().map(|table| table.id).collect();
        // A manifest never names a file whose name is not durable.
        self.folder.sync().map_err(|error| self.unsure(error))?;
        let mut files = self.files.lock();
        let mut new = files.clone();
        new.next = self.next_number.load(Ordering::Relaxed);
        new.tables.retain(|table| !gone.contains(&table.id));
        let list = |(level, table): &(usize, Arc<Table>)| Listed {
            id: table.id,
            level: *level,
            cf: table.facts.cf,
        };
        new.tables.extend(job.outputs.iter().map(list));
        if let Task::Flush(mem) = &job.task {
            new.flushed = mem.last_seq();
            new.logs.retain(|&log| log != mem.log);
        }
        self.folder.write_files(&new, unsure)?;
        *files = new;
        self.version.rcu(|version| self.edited(version, job, &gone));
        drop(files);
        let bytes: u64 = job.outputs.iter().map(|(_, table)| table.len).sum();
        match &job.task {
            Task::Flush(mem) => {
                self.forget_log(mem);
                self.counters.flushes.fetch_add(1, Ordering::Relaxed);
                self.counters.written_bytes.fetch_add(bytes, Ordering::Relaxed);
            }
            Task::Merge { pick, .. } if !pick.moves => {
                inputs.iter().for_each(|table| self.discard(table));
                if inputs.iter().any(|table| table.was_cached()) {
                    self.cache.forget(&gone);
                }
                self.counters.merges.fetch_add(1, Ordering::Relaxed);
                self.counters.written_bytes.fetch_add(bytes, Ordering::Relaxed);
            }
            Task::Merge { .. } => {
                self.counters.moves.fetch_add(1, Ordering::Relaxed);
            }
        }
        Ok(())
    }

    /// A version as a job leaves it.
    fn edited(&self, version: &Version, job: &Job, gone: &[u64]) -> Version {
        let mut version = version.clone();
        if let Task::Flush(mem) = &job.task {
            version.mems.retain(|other| !Arc::ptr_eq(other, mem));
        }
        for cf in Cf::ALL {
            let of_cf = |table: &Table| table.facts.cf == cf;
            let add: Vec<_> =
                job.outputs.iter().filter(|(_, table)| of_cf(table)).cloned().collect();
            let is_changed = match &job.task {
                Task::Flush(_) => !add.is_empty(),
                Task::Merge { cf: other, .. } => *other == cf,
            };
            if is_changed {
                let tree: Tree = version.tree(cf).edited(gone, &add);
                debug_assert!(tree.is_ordered(), "the tables of a level do not overlap");
                version.trees[cf.index()] = Arc::new(tree);
            }
        }
        version
    }

    /// Runs a job to its end.
    pub(super) fn run_job(&self, mut job: Job) -> Result<()> {
        loop {
            match self.step_job(&mut job) {
                Ok(true) => {}
                done => return self.end_job(job, done.map(|_| ())),
            }
        }
    }

    /// Does a bounded piece of the work that is due, by hand. Returns whether there may be more.
    pub(super) fn step(&self) -> Result<bool> {
        self.check_poison()?;
        self.flush_removals_if_short();
        self.flush_for_scans();
        let mut hand = self.hand.lock();
        if hand.is_none() {
            *hand = self.begin_flush().or_else(|| self.begin_merge());
        }
        let Some(job) = hand.as_mut() else { return self.prepare_log() };
        match self.step_job(job) {
            Ok(true) => Ok(true),
            done => {
                let job = hand.take().expect("a job is under way");
                self.end_job(job, done.map(|_| ()))?;
                Ok(true)
            }
        }
    }

    /// Makes the log that the next memtable will need, ahead of time. Returns whether it did.
    pub(super) fn prepare_log(&self) -> Result<bool> {
        let is_soon = self.needs_log(&self.version.load().mems[0]);
        let mut spare = self.spare.lock();
        if !is_soon || spare.is_some() {
            return Ok(false);
        }
        *spare = Some(Arc::new(self.new_log(self.next_number(), self.options.allocate_bytes)?));
        Ok(true)
    }

    /// Creates a log with space for `bytes`, and names it in the manifest.
    pub(super) fn new_log(&self, id: u64, bytes: u64) -> Result<LogFile> {
        let log = LogFile::create(&self.folder, self.uid, id, bytes)?;
        let mut unsure = false;
        let listed = self.list_log(id, &mut unsure);
        if listed.is_err() && !unsure {
            // Nothing refers to the file; if it stays, the next start removes it.
            let _ = self.folder.remove(&log.path);
        }
        listed.map(|()| log).map_err(|error| if unsure { self.unsure(error) } else { error })
    }

    /// Names a log in the manifest.
    fn list_log(&self, id: u64, unsure: &mut bool) -> Result<()> {
        self.folder.sync().map_err(|error| self.unsure(error))?;
        let mut files = self.files.lock();
        let mut listed = files.clone();
        listed.next = self.next_number.load(Ordering::Relaxed);
        listed.logs.push(id);
        listed.logs.sort_unstable();
        self.folder.write_files(&listed, unsure)?;
        *files = listed;
        Ok(())
    }

    /// Writes all memtables, and merges a range of each column family into the last level.
    pub(super) fn merge_range(&self, range: &Range) -> Result<()> {
        self.check_poison()?;
        self.rotate_now()?;
        self.exclude()?;
        let result = self.flush_full().and_then(|()| self.merge_excluded(range));
        self.running.lock().exclusive = false;
        self.signal.ended(true);
        result
    }

    /// Waits until no merge is under way, and lets none begin. Flushes go on, so that writers do.
    fn exclude(&self) -> Result<()> {
        let mut waited = false;
        loop {
            let known = self.signal.count_ended();
            {
                let mut running = self.running.lock();
                let is_mine = waited || !running.exclusive;
                if is_mine {
                    running.exclusive = true;
                    waited = true;
                    if running.merging == 0 {
                        return Ok(());
                    }
                }
            }
            if waited && let Some(job) = self.hand.lock().take() {
                // This merge supersedes the job.
                let reason = "everything is merged now".to_owned();
                let _ = self.end_job(job, Err(Error::Invalid(reason)));
                continue;
            }
            self.signal.wait_ended(known, WAIT);
            if self.signal.is_stopped() {
                self.running.lock().exclusive = false;
                return Err(Error::Poisoned("the engine is being closed".to_owned()));
            }
        }
    }

    /// Flushes the memtables that are immutable at the time of the call.
    pub(super) fn flush_full(&self) -> Result<()> {
        let newest = self.version.load().mems[0].log;
        let is_done = || self.version.load().mems.last().is_none_or(|mem| mem.log >= newest);
        loop {
            let known = self.signal.count_ended();
            if is_done() {
                return Ok(());
            }
            self.check_poison()?;
            // A manually started job would otherwise never finish.
            match self.begin_flush().or_else(|| self.hand.lock().take()) {
                Some(job) => self.run_job(job)?,
                None if self.signal.is_stopped() => {
                    return Err(Error::Poisoned("the engine is being closed".to_owned()));
                }
                None => self.signal.wait_ended(known, WAIT),
            }
        }
    }

    fn merge_excluded(&self, range: &Range) -> Result<()> {
        for cf in Cf::ALL {
            while let Some((job, is_whole)) = self.begin_excluded(cf, range) {
                self.run_job(job)?;
                if is_whole {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Begins the merge of a range, or one that frees space if the disk has no room for it. Tells which.
    fn begin_excluded(&self, cf: Cf, range: &Range) -> Option<(Job, bool)> {
        let (version, room) = (self.version.load(), self.merge_room());
        let tree = version.tree(cf);
        let mut pick = whole_range(tree, range)?;
        let is_whole = pick.bytes() <= room;
        if !is_whole {
            pick = fit(reclaim(tree, &self.options, self.horizon().oldest())?, tree, room);
        }
        self.running.lock().merging += 1;
        Some((self.merge_job(&version, cf, pick), is_whole))
    }
}

#[cfg(test)]
mod tests {
    use wal::MemFs;

    use super::*;
    use crate::lsm::open;
    use crate::{Batch, Durability, Engine};

    /// Writers would wait for as long as everything is merged.
    #[test]
    fn tables_in_memory_are_written_while_everything_is_merged() {
        let options = Options { background: false, level0_tables: 1, ..Options::default() };
        let engine = open(Arc::new(MemFs::new()), "data", options).unwrap();
        engine.shared.exclude().unwrap();
        let mut batch = Batch::new();
        batch.put(Cf::Default, "key", "value");
        engine.write(batch, Durability::Never).unwrap();
        engine.rotate().unwrap();
        let job = engine.shared.begin_flush().expect("a flush may begin");
        engine.shared.run_job(job).unwrap();
        assert!(engine.shared.begin_merge().is_none(), "another merge may not");
    }
}
