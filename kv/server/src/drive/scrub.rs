//! Checks of the log and of the engine's data at run time: [`Scrubber`].
//!
//! They find damage in parts that are not read otherwise, one bounded piece at a time, on the pool. The
//! log records damaged entries, and after the next start they are fetched from another store. Damaged
//! data of the engine is reported to the node, which repairs its region.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use engine::{Engine, Unreadable};
use parking_lot::Mutex;
use proto::admin::EventKind;
use proto::peer::RegionId;
use raftstore::LogEntry;
use wal::{FaultyEntry, WalReader};

use super::metrics::ClusterMetrics;
use crate::events::Events;
use crate::metrics::DataMetrics;
use crate::pool::ThreadPool;

/// Bytes that are checked in an interval.
const INTERVAL_BYTES: u64 = 1 << 20;

/// Maximum number of checks in an interval. In a single one, the reads of small values would take a core for longer than
/// clients should wait.
const INTERVAL_CHECKS: u32 = 8;

/// Runs checks periodically, one at a time.
#[derive(Debug)]
pub(super) struct Scrubber {
    /// The interval; zero switches the checks off.
    every: Duration,
    /// When the last check began.
    last: Instant,
    is_busy: Arc<AtomicBool>,
}

impl Scrubber {
    /// Creates a scrubber with an interval; zero switches it off.
    pub(super) fn new(every: Duration) -> Scrubber {
        Scrubber { every, last: Instant::now(), is_busy: Arc::default() }
    }

    /// Starts the next check if it is due and the last one is finished. The check gets the number of bytes to read.
    pub(super) fn step<C: FnOnce(u64) + Send + 'static>(
        &mut self,
        now: Instant,
        pool: &dyn ThreadPool,
        check: impl FnOnce() -> C,
    ) {
        let passed = now.saturating_duration_since(self.last).min(self.every);
        let is_due = !passed.is_zero() && passed >= self.every / INTERVAL_CHECKS;
        if !is_due || self.is_busy.swap(true, Ordering::AcqRel) {
            return;
        }
        self.last = now;
        let bytes = (INTERVAL_BYTES as f64 * passed.div_duration_f64(self.every)) as u64;
        let (check, is_busy) = (check(), Arc::clone(&self.is_busy));
        let job = move || {
            check(bytes);
            is_busy.store(false, Ordering::Release);
        };
        if pool.spawn(Box::new(job)).is_err() {
            // A full pool delays it.
            self.is_busy.store(false, Ordering::Release);
        }
    }
}

/// Position of the checks of a log.
#[derive(Debug, Default)]
pub(super) struct LogScrub(Mutex<wal::ScrubPosition>);

impl LogScrub {
    /// Checks the next piece.
    pub(super) fn check(
        &self,
        log: &WalReader<LogEntry>,
        bytes: u64,
        metrics: &ClusterMetrics,
        events: &Events,
    ) {
        let mut next = self.0.lock();
        let found = log.scrub(*next, bytes);
        // Start over after the last group.
        *next = found.next.unwrap_or_default();
        drop(next);
        metrics.scrubbed_bytes.inc_by(found.bytes);
        metrics.scrub_rounds.inc_by(u64::from(found.next.is_none()));
        metrics.scrub_damaged.inc_by((found.faulty.len() + found.unreadable.len()) as u64);
        tell("an entry of the log is damaged", &found.faulty, events);
        tell("the disk refuses to read an entry of the log", &found.unreadable, events);
    }
}

fn tell(what: &str, entries: &[FaultyEntry], events: &Events) {
    for entry in entries {
        let message = format!("{what}: index {}", entry.index);
        events.record(EventKind::Damage, Some(RegionId(entry.group.0)), message);
        log::error!("{}", what; "group" => entry.group.0, "index" => entry.index,
            "term" => entry.term);
    }
}

/// Position of the checks of an engine.
#[derive(Debug, Default)]
pub(super) struct DataScrub(Mutex<engine::ScrubPosition>);

impl DataScrub {
    /// Checks the next piece. Returns the keys that cannot be read, and whether a pass over all keys ended
    /// without any.
    pub(super) fn check(
        &self,
        engine: &dyn Engine,
        bytes: u64,
        metrics: &DataMetrics,
    ) -> (Vec<Unreadable>, bool) {
        let mut next = self.0.lock();
        let found = match engine::scrub(engine, &next, bytes) {
            Ok(found) => found,
            Err(error) => {
                log::warn!("the data cannot be checked"; "error" => error.to_string());
                return (Vec::new(), false);
            }
        };
        let count = found.unreadable.len() as u64;
        let is_sound = metrics.scrubbed(found.bytes, count, found.next.is_none());
        *next = found.next.unwrap_or_default();
        (found.unreadable, is_sound)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::pool::{Job, PoolFull};
    use wal::{Damage, Durability, Fs, GroupId, LogBatch, MemFs, Options, RawEntry, Wal};

    /// Runs each job at once.
    #[derive(Debug)]
    struct Here;

    impl ThreadPool for Here {
        fn spawn(&self, job: Job) -> Result<(), PoolFull> {
            job();
            Ok(())
        }

        fn jobs(&self) -> usize {
            0
        }
    }

    /// A log of one entry that has rotted since.
    fn rotten() -> Wal<LogEntry> {
        let (fs, dir) = (Arc::new(MemFs::new()), Path::new("wal"));
        let options = Options {
            segment_bytes: 1 << 20,
            compress_bytes_min: None,
            verify_all: false,
            ..Options::default()
        };
        let mut wal = Wal::<RawEntry>::open(fs.clone(), dir, options.clone()).unwrap().0;
        let mut batch = LogBatch::new();
        let data = vec![7; 9000];
        batch.append(GroupId(3), &[RawEntry { index: 1, term: 2, data }]).unwrap();
        wal.write(batch, Durability::Synced).unwrap();
        wal.mark().unwrap();
        drop(wal);
        let names = fs.list(dir).unwrap();
        let segment = names.iter().find(|name| name.to_str().unwrap().ends_with(".wal")).unwrap();
        assert!(Damage::ZeroSector(16).apply(&*fs, &dir.join(segment)).unwrap());
        Wal::open(fs, dir, options).unwrap().0
    }

    #[test]
    fn damage_is_found_at_its_time_and_counted() {
        let (wal, metrics) = (rotten(), Arc::new(ClusterMetrics::default()));
        let start = Instant::now();
        let place = Arc::new(LogScrub::default());
        let check = || {
            let (place, log, metrics) = (Arc::clone(&place), wal.reader(), Arc::clone(&metrics));
            move |bytes| place.check(&log, bytes, &metrics, &Events::default())
        };
        let mut scrubber = Scrubber::new(Duration::from_secs(60));
        scrubber.step(start, &Here, check);
        assert_eq!(metrics.scrubbed_bytes.get(), 0, "not yet");
        let later = start + Duration::from_secs(120);
        for _ in 0..2 {
            scrubber.step(later, &Here, check);
            assert_eq!((metrics.scrub_rounds.get(), metrics.scrub_damaged.get()), (1, 1));
        }
        let mut never = Scrubber::new(Duration::ZERO);
        never.step(later, &Here, check);
        assert_eq!(metrics.scrub_rounds.get(), 1);
    }

    #[test]
    fn the_bytes_of_an_interval_are_spread_over_it() {
        let mut scrubber = Scrubber::new(Duration::from_secs(16));
        let (start, pieces) = (scrubber.last, Arc::new(Mutex::new(Vec::new())));
        for second in (1..=16).chain([1000]) {
            let pieces = Arc::clone(&pieces);
            let check = move |bytes: u64| pieces.lock().push(bytes >> 10);
            scrubber.step(start + Duration::from_secs(second), &Here, || check);
        }
        assert_eq!(*pieces.lock(), [128, 128, 128, 128, 128, 128, 128, 128, 1024]);
    }
}
