//! The load: who appends what, for how long.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use anyhow::Result;
use benchkit::latency::Recorder;

use crate::disk::{CountingFs, Counts};
use crate::log::{Log, Sizes};
use crate::{ours, rival};

/// Which log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Kind {
    Ours,
    Rival,
}

impl Kind {
    pub(crate) fn open(self, dir: &Path, sizes: Sizes) -> Result<Box<dyn Log>> {
        match self {
            Kind::Ours => ours::open(wal::RealFs::shared(), dir, sizes),
            Kind::Rival => rival::open(raft_engine::env::DefaultFileSystem, dir, sizes),
        }
    }

    /// The same on files that count.
    pub(crate) fn open_on(self, fs: &CountingFs, dir: &Path, sizes: Sizes) -> Result<Box<dyn Log>> {
        match self {
            Kind::Ours => ours::open(Arc::new(fs.clone()), dir, sizes),
            Kind::Rival => rival::open(fs.clone(), dir, sizes),
        }
    }
}

/// One cell of the table.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cell {
    pub(crate) writers: usize,
    pub(crate) bytes: usize,
    /// Number of groups divided among the writers; 1 means one group per writer.
    pub(crate) groups: u64,
}

impl Cell {
    pub(crate) fn groups_text(self) -> String {
        if self.groups == 1 { "1 a writer".to_owned() } else { self.groups.to_string() }
    }

    /// The groups of a writer.
    fn groups_of(self, writer: usize) -> Vec<u64> {
        let (writer, writers) = (writer as u64, self.writers as u64);
        match self.groups {
            1 => vec![writer + 1],
            groups => (1..=groups).filter(|group| group % writers == writer).collect(),
        }
    }
}

/// The measured results.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Outcome {
    pub(crate) per_second: f64,
    pub(crate) p99_us: f64,
    /// CPU time of the whole process, including system time.
    pub(crate) cpu_us: f64,
}

/// Number of entries that a group keeps.
const KEPT: u64 = 128;

/// Appends one entry at a time with every writer until the time is over.
pub(crate) fn run(log: &dyn Log, cell: Cell, millis: u64) -> Result<Outcome> {
    let stop = AtomicBool::new(false);
    let cpu = cpu_seconds();
    let start = Instant::now();
    let deadline = Duration::from_millis(millis);
    let histogram = std::thread::scope(|scope| -> Result<Recorder> {
        let purger = scope.spawn(|| -> Result<()> {
            while !stop.load(Relaxed) {
                log.purge()?;
                std::thread::park_timeout(Duration::from_millis(200));
            }
            Ok(())
        });
        let writers: Vec<_> = (0..cell.writers)
            .map(|writer| scope.spawn(move || write(log, cell, writer, start, deadline)))
            .collect();
        let mut all = Recorder::start();
        for writer in writers {
            all.add(&writer.join().expect("a writer does not panic")?);
        }
        stop.store(true, Relaxed);
        purger.thread().unpark();
        purger.join().expect("the purger does not panic")?;
        Ok(all)
    })?;
    let seconds = start.elapsed().as_secs_f64();
    Ok(Outcome {
        per_second: histogram.count() as f64 / seconds,
        p99_us: histogram.finish().1.p99,
        cpu_us: (cpu_seconds() - cpu) * 1e6 / histogram.count() as f64,
    })
}

/// CPU time that this process has taken.
fn cpu_seconds() -> f64 {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

/// One writer: its groups in turn.
fn write(
    log: &dyn Log,
    cell: Cell,
    writer: usize,
    start: Instant,
    deadline: Duration,
) -> Result<Recorder> {
    let mut histogram = Recorder::start();
    let data = noise(writer as u64 + 1, cell.bytes);
    let groups = cell.groups_of(writer);
    for index in 1.. {
        for group in &groups {
            if start.elapsed() >= deadline {
                return Ok(histogram);
            }
            histogram.time(1, || log.append(*group, index, 1, &data, true))?;
            if index % KEPT == 0 && index > KEPT {
                log.compact(*group, index - KEPT)?;
            }
        }
    }
    unreachable!("the deadline ends the loop")
}

/// Bytes of an entry for the recovery.
pub(crate) const RECOVERY_ENTRY: u64 = 1024;

/// Fills a log with `bytes` of entries, spread over 1000 groups.
pub(crate) fn fill(log: &dyn Log, bytes: u64) -> Result<()> {
    let data = noise(1, RECOVERY_ENTRY as usize);
    let per_group = bytes / RECOVERY_ENTRY / 1000;
    let count = 16;
    for index in (1..=per_group).step_by(count) {
        for group in 1..=1000 {
            log.append(group, index, count as u64, &data, false)?;
        }
    }
    log.append(1001, 1, 1, &data, true)
}

/// Returns the bytes of the pages that reached the disk, and the bytes that were passed to write,
/// for each byte of entries.
pub(crate) fn amplification(log: &dyn Log, counts: &Counts) -> Result<(f64, f64)> {
    let data = noise(1, 128);
    for group in 1..=1000 {
        log.append(group, 1, 20, &data, false)?;
    }
    let read = || (counts.synced.load(Relaxed), counts.passed.load(Relaxed));
    let before = read();
    let (writers, per_writer) = (10_u64, 30_000_u64);
    std::thread::scope(|scope| -> Result<()> {
        let workers: Vec<_> = (0..writers)
            .map(|writer| {
                let data = &data;
                scope.spawn(move || -> Result<()> {
                    for index in 1..=per_writer {
                        log.append(2000 + writer, index, 1, data, true)?;
                        if index % KEPT == 0 && index > KEPT {
                            log.compact(2000 + writer, index - KEPT)?;
                            if writer == 0 {
                                log.purge()?;
                            }
                        }
                    }
                    Ok(())
                })
            })
            .collect();
        workers.into_iter().try_for_each(|worker| worker.join().expect("no panic"))
    })?;
    let after = read();
    let user = (writers * per_writer * 128) as f64;
    Ok(((after.0 - before.0) as f64 / user, (after.1 - before.1) as f64 / user))
}

/// Bytes that do not compress.
fn noise(seed: u64, len: usize) -> Vec<u8> {
    let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    let mut next = || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        state as u8
    };
    (0..len).map(|_| next()).collect()
}
