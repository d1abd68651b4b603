//! Stalls writers when background work falls behind.
//!
//! Writers stop while the newest memtable is full and too many wait to be written, or while level 0 has too many
//! tables. Long before that, each group of writes waits a little, the longer the more tables there are in level 0: a
//! stop that is spread over many writes is not noticed.

use std::time::Duration;

use super::Shared;
use super::pick::is_stuck;
use crate::{Cf, Error, Result};

/// Delay of a group per level 0 table at or beyond the slowdown threshold.
const SLOW_STEP: Duration = Duration::from_micros(250);

/// The longest wait before a writer looks again.
pub(super) const WAIT: Duration = Duration::from_secs(1);

/// The throttling state for writers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Pace {
    Free,
    Slow(Duration),
    /// There are too many memtables.
    StopMemory,
    /// Too many tables are in level 0.
    StopLevel0,
}

impl Shared {
    fn pace(&self) -> Pace {
        let version = self.version.load();
        let options = &self.options;
        if version.mems.len() >= options.memtables_max && self.is_full(&version.mems[0]) {
            return Pace::StopMemory;
        }
        let level0 = Cf::ALL.iter().filter_map(|&cf| {
            let tree = version.tree(cf);
            let tables = tree.level(0).len();
            // Waiting would not make it smaller. More tables cost reads time, and that is all.
            (tables >= options.level0_slow && !is_stuck(tree, options)).then_some(tables)
        });
        match level0.max().unwrap_or(0) {
            tables if tables >= options.level0_stop => Pace::StopLevel0,
            tables if tables >= options.level0_slow => {
                Pace::Slow(SLOW_STEP * (tables - options.level0_slow + 1) as u32)
            }
            _ => Pace::Free,
        }
    }

    /// Waits until a group may be written; without background threads, does the pending work itself.
    pub(super) fn throttle(&self) -> Result<()> {
        while self.pace() != Pace::Free {
            let known = self.signal.count_ended();
            let pace = self.pace();
            match pace {
                Pace::Free => return Ok(()),
                Pace::Slow(time) => {
                    if self.options.background {
                        self.signal.wait_ended(known, time);
                    }
                    return Ok(());
                }
                Pace::StopMemory | Pace::StopLevel0 => {}
            }
            self.check_poison()?;
            if self.signal.is_stopped() {
                return Ok(());
            }
            // No merge begins before the log has, which a start on a full disk leaves to the writers.
            self.log()?;
            let failure = match self.options.background {
                true => self.failure(pace),
                false => match self.work_for(pace) {
                    Ok(true) => continue,
                    Ok(false) => return Ok(()),
                    Err(error) => Some(error),
                },
            };
            match failure {
                Some(error @ Error::DiskFull { .. }) => return Err(error),
                Some(_) if pace == Pace::StopLevel0 => return Ok(()),
                Some(error) => return Err(error),
                None => self.signal.wait_ended(known, WAIT),
            }
        }
        Ok(())
    }

    /// Returns the error of the job that would end a stall, if it failed. Flushes and merges fail independently: a
    /// damaged table need not stop writes as long as flushes succeed.
    fn failure(&self, pace: Pace) -> Option<Error> {
        let failures = self.failures.lock();
        let failure = if pace == Pace::StopMemory { &failures.flush } else { &failures.merge };
        failure.as_ref().map(Error::copy)
    }

    /// Does a piece of the work that ends a stop. Returns whether there may be more.
    fn work_for(&self, pace: Pace) -> Result<bool> {
        let needed = if pace == Pace::StopMemory { self.begin_flush() } else { None };
        match needed {
            Some(job) => self.run_job(job).map(|()| true),
            None => self.step(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use wal::{Damage, MemFs};

    use super::*;
    use crate::lsm::{Lsm, Options, open};
    use crate::{Batch, Durability, Engine};

    /// Writes a table of level 0.
    fn add_table(engine: &Lsm) {
        let mut batch = Batch::new();
        batch.put(Cf::Default, "key", vec![7; 300]);
        engine.write(batch, Durability::Never).unwrap();
        engine.rotate().unwrap();
        let job = engine.shared.begin_flush().expect("a table in memory is full");
        engine.shared.run_job(job).unwrap();
    }

    /// The merge that would make level 0 smaller never comes: flushes that succeed, and merges
    /// elsewhere, do not change that.
    #[test]
    fn a_level_0_that_cannot_be_merged_stops_nobody() {
        let fs = MemFs::new();
        let options = Options {
            memtable_bytes: 4 << 10,
            level0_tables: 2,
            level0_slow: 4,
            level0_stop: 6,
            cache_bytes: 0,
            background: false,
            ..Options::default()
        };
        let engine = open(Arc::new(fs.clone()), "data", options).unwrap();
        add_table(&engine);
        add_table(&engine);
        let table = engine.shared.version.load().tree(Cf::Default).level(0)[0].path.clone();
        assert!(Damage::FlipBit { offset: 30, bit: 1 }.apply(&fs, Path::new(&table)).unwrap());
        let job = engine.shared.begin_merge().expect("level 0 is large enough");
        assert!(matches!(engine.shared.run_job(job), Err(Error::Corrupt { .. })));
        assert!(engine.shared.failure(Pace::StopLevel0).is_some());
        assert!(engine.shared.failure(Pace::StopMemory).is_none(), "no flush failed");
        for _ in 0..10 {
            add_table(&engine);
            assert_eq!(engine.shared.pace(), Pace::Free);
        }
        assert!(engine.shared.begin_merge().is_none());
    }

    #[test]
    fn a_level_0_that_can_be_merged_stops_writers() {
        let options = Options { level0_stop: 12, background: false, ..Options::default() };
        let engine = open(Arc::new(MemFs::new()), "data", options).unwrap();
        (0..12).for_each(|_| add_table(&engine));
        assert_eq!(engine.shared.pace(), Pace::StopLevel0);
    }

    /// Merges wait for the log, so a writer that waits for them must begin it.
    #[test]
    fn a_stop_after_a_start_on_a_full_disk_ends() {
        let fs = MemFs::new();
        let options = Options { level0_stop: 12, background: false, ..Options::default() };
        let engine = open(Arc::new(fs.clone()), "data", options.clone()).unwrap();
        (0..12).for_each(|_| add_table(&engine));
        drop(engine);
        fs.set_capacity(Some(0));
        let options = Options { background: true, ..options };
        let engine = open(Arc::new(fs.clone()), "data", options).unwrap();
        fs.set_capacity(None);
        let (done, written) = std::sync::mpsc::channel();
        std::thread::spawn(move || {
            let mut batch = Batch::new();
            batch.put(Cf::Default, "key", "value");
            done.send(engine.write(batch, Durability::Never))
        });
        written.recv_timeout(Duration::from_secs(20)).expect("the write ends").unwrap();
    }
}
