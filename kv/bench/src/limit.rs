//! Behaviour when the keys no longer fit in memory.
//!
//! For each backend a process with a limit of memory sets keys in random order, in synced batches. A second one opens
//! the store under the same limit, reads and scans. Then acknowledged keys are checked without the limit.
//!
//! The limit is the system's `RLIMIT_DATA`: bytes that a process has for itself, whether it touched
//! them or not. It needs no rights, and counts neither files nor the system's cache of them.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write, stdout};
use std::path::PathBuf;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use benchkit::sample::Sample;
use benchkit::unit::Unit;
use clap::Args;
use engine::{Batch, Cf, Direction, Durability, Engine, Range};

use crate::backend::{self, Backend, Settings};
use crate::level::Level;
use crate::{keys, process};

/// Keys of one batch.
const BATCH_KEYS: u64 = 10_000;

/// Bytes of the engines' caches, and of their memtables.
const CACHE_BYTES: usize = 8 << 20;

/// Seed of the order in which keys are set.
const SEED: u64 = 1;

/// Numbers of point reads and of scans, and the keys of a scan.
const GETS: usize = 100_000;
const SCANS: usize = 10_000;
const SCAN_KEYS: usize = 100;

/// Time without a write after which a backend is taken to have finished its merges.
const QUIET: Duration = Duration::from_millis(500);

/// The figures that the processes print, with their decimal places. Amplifications are multiples of the user's bytes.
const COLUMNS: [(&str, usize); 11] = [
    ("keys", 0),
    ("puts/s", 0),
    ("fill MiB", 0),
    ("write amp", 2),
    ("space amp", 2),
    ("open ms", 0),
    ("merge ms", 0),
    ("gets/s", 0),
    ("read amp", 1),
    ("scans/s", 0),
    ("read MiB", 0),
];

type Figures = BTreeMap<String, f64>;

/// How much of what.
#[derive(Debug, Args)]
pub struct Options {
    /// Only these backends, with commas between them.
    #[arg(long, value_delimiter = ',', value_parser = backend::parse)]
    backends: Vec<Backend>,
    /// The limit of memory in MiB.
    #[arg(long, default_value_t = 128)]
    memory_mib: u64,
    /// How many keys are set at most.
    #[arg(long, default_value_t = 5_000_000)]
    keys: u64,
    /// How often each backend runs.
    #[arg(long, default_value_t = 1)]
    rounds: u32,
    /// Bytes of a value.
    #[arg(long, default_value_t = 100)]
    value_bytes: usize,
    /// Where the stores are made (on the disk under test).
    #[arg(long, default_value = "target/bench-data")]
    data: PathBuf,
}

/// One store under the limit.
#[derive(Clone, Debug, Args)]
pub struct Limited {
    #[arg(long, value_parser = backend::parse)]
    backend: Backend,
    #[arg(long)]
    keys: u64,
    #[arg(long)]
    value_bytes: usize,
    #[arg(long)]
    path: PathBuf,
}

/// Tries all backends, and prints a table.
///
/// # Errors
/// If a backend lost an acknowledged key, or processes cannot be started.
pub fn run(options: &Options) -> Result<()> {
    std::fs::create_dir_all(&options.data)
        .with_context(|| format!("cannot make {}", options.data.display()))?;
    let mut out = stdout().lock();
    writeln!(
        out,
        "{} MiB of memory, at most {} keys of 16 bytes with {} B values",
        options.memory_mib, options.keys, options.value_bytes
    )?;
    writeln!(out, "{:8}{}", "", COLUMNS.map(|(name, _)| format!("{name:>10}")).concat())?;
    let chosen =
        if options.backends.is_empty() { backend::all() } else { options.backends.clone() };
    let chosen = chosen.iter().copied().filter(|backend| backend.persistent);
    for (round, backend) in
        (0..options.rounds).flat_map(|round| chosen.clone().map(move |it| (round, it)))
    {
        let folder = tempfile::tempdir_in(&options.data)?;
        let limited = Limited {
            backend,
            keys: options.keys,
            value_bytes: options.value_bytes,
            path: folder.path().join("store"),
        };
        let (mut figures, status) = limited.under_limit(options.memory_mib, "set")?;
        let keys = figures.get("keys").map_or(0, |keys| *keys as usize);
        let mut end = end(status);
        if status.success() {
            let (more, status) = limited.under_limit(options.memory_mib, "open")?;
            figures.extend(more);
            end += if status.success() { "" } else { ", but cannot be read under the limit" };
        }
        limited.check(keys)?;
        let cells = COLUMNS.map(|(name, places)| match figures.get(name) {
            Some(figure) => format!("{figure:>10.places$}"),
            None => format!("{:>10}", "-"),
        });
        writeln!(out, "{:8}{}  {end}", backend.name, cells.concat())?;
        record(backend.name, round, &figures)?;
    }
    Ok(())
}

/// Hands the figures of a backend to the report.
fn record(backend: &str, round: u32, figures: &Figures) -> Result<()> {
    let mib = f64::from(1 << 20);
    for (name, question, variant, unit, factor) in [
        ("puts/s", "rates", "puts, in synced batches", Unit::OpsPerSecond, 1.0),
        ("gets/s", "rates", "gets", Unit::OpsPerSecond, 1.0),
        ("scans/s", "rates", "scans of 100 keys", Unit::OpsPerSecond, 1.0),
        ("fill MiB", "peak memory", "writing", Unit::Bytes, mib),
        ("read MiB", "peak memory", "reading", Unit::Bytes, mib),
        ("write amp", "amplification", "writes", Unit::Times, 1.0),
        ("space amp", "amplification", "space", Unit::Times, 1.0),
        ("open ms", "start", "after a clean stop", Unit::Seconds, 1e-3),
    ] {
        if let Some(figure) = figures.get(name) {
            let mut sample = Sample::new(question, variant, backend, unit, figure * factor);
            sample.round = round;
            sample.record()?;
        }
    }
    Ok(())
}

/// How a process ended, in words.
fn end(status: ExitStatus) -> String {
    use std::os::unix::process::ExitStatusExt;
    match (status.success(), status.signal()) {
        (true, _) => "all keys are set".to_owned(),
        (_, Some(6)) => "the process aborts: no memory".to_owned(),
        (_, Some(signal)) => format!("the process dies of signal {signal}"),
        (..) => "the engine returns an error".to_owned(),
    }
}

/// Passes a figure to the parent process, which keeps the last one of each name.
fn print(name: &str, figure: f64) -> Result<()> {
    Ok(writeln!(stdout(), "{name}={figure}")?)
}

/// Waits until the process has stopped writing. A quick fill leaves merges undone, which would slow the reads.
/// Not every backend reports that it is idle, so the process's counter is sampled.
fn await_merges() {
    let mut written = None;
    while written.replace(process::written_bytes()) != written {
        std::thread::park_timeout(QUIET);
    }
}

impl Limited {
    fn open(&self) -> Result<Arc<dyn Engine>> {
        (self.backend.open)(
            &self.path,
            Settings {
                level: Level::PerBatch,
                cache_bytes: CACHE_BYTES,
                memtable_bytes: Some(CACHE_BYTES),
            },
        )
    }

    /// Sets all keys, and prints their number after each batch.
    ///
    /// # Errors
    /// If the store fails.
    pub fn set(&self) -> Result<()> {
        let (engine, started) = (self.open()?, Instant::now());
        let mut numbers = keys::shuffled(self.keys, SEED);
        for start in (0..self.keys).step_by(BATCH_KEYS as usize) {
            let mut batch = Batch::new();
            for number in numbers.by_ref().take(BATCH_KEYS as usize) {
                let value = keys::value(number, 0, self.value_bytes);
                batch.put(Cf::Default, keys::key(number).to_vec(), value);
            }
            engine.write(batch, Durability::Always)?;
            print("keys", (start + BATCH_KEYS).min(self.keys) as f64)?;
        }
        print("puts/s", self.keys as f64 / started.elapsed().as_secs_f64())?;
        drop(engine);
        let user_bytes = self.keys as f64 * self.pair_bytes();
        print("fill MiB", (process::peak_memory_bytes() >> 20) as f64)?;
        print("write amp", process::written_bytes() as f64 / user_bytes)?;
        print("space amp", process::disk_bytes(&self.path)? as f64 / user_bytes)
    }

    /// Opens a store that has all keys, and measures reads and scans.
    ///
    /// # Errors
    /// If the store fails, or lacks a key.
    pub fn open_and_read(&self) -> Result<()> {
        let started = Instant::now();
        let engine = self.open()?;
        print("open ms", started.elapsed().as_secs_f64() * 1e3)?;
        await_merges();
        print("merge ms", started.elapsed().saturating_sub(QUIET).as_secs_f64() * 1e3)?;
        let mut picker = keys::Picker::new(self.keys, keys::Popularity::Uniform, SEED);
        let (started, read_before) = (Instant::now(), process::thread_read_bytes());
        (0..GETS).try_for_each(|_| self.read(&*engine, picker.pick()))?;
        print("gets/s", GETS as f64 / started.elapsed().as_secs_f64())?;
        let read_bytes = (process::thread_read_bytes() - read_before) as f64;
        print("read amp", read_bytes / GETS as f64 / self.pair_bytes())?;
        let started = Instant::now();
        for _ in 0..SCANS {
            let range = Range { start: keys::key(picker.pick()).to_vec().into(), end: None };
            let view = engine.view()?;
            let pairs = view.iter(Cf::Default, range, Direction::Forward);
            pairs.take(SCAN_KEYS).try_for_each(|pair| pair.map(drop))?;
        }
        print("scans/s", SCANS as f64 / started.elapsed().as_secs_f64())?;
        print("read MiB", (process::peak_memory_bytes() >> 20) as f64)
    }

    fn pair_bytes(&self) -> f64 {
        (keys::KEY_BYTES + self.value_bytes) as f64
    }

    fn read(&self, engine: &dyn Engine, number: u64) -> Result<()> {
        let value = engine.get(Cf::Default, &keys::key(number))?;
        let whole = value.is_some_and(|it| keys::is_value_of(number, &it, self.value_bytes));
        ensure!(whole, "{}: the synced key {number} is lost", self.backend.name);
        Ok(())
    }

    /// Reads a sample of the acknowledged keys, without a limit.
    fn check(&self, acknowledged: usize) -> Result<()> {
        let engine = self.open()?;
        let numbers = keys::shuffled(self.keys, SEED).take(acknowledged);
        numbers.step_by((acknowledged / 10_000).max(1)).try_for_each(|it| self.read(&*engine, it))
    }

    /// Runs this program under the limit. Returns the figures that it printed, and how it ended.
    fn under_limit(&self, memory_mib: u64, action: &str) -> Result<(Figures, ExitStatus)> {
        let program = std::env::current_exe()?;
        let mut process = Command::new("sh")
            // Stacks count as data, and RocksDB starts many threads.
            .args(["-c", "ulimit -s 1024; ulimit -d $1; shift; exec \"$@\"", "sh"])
            .arg((memory_mib << 10).to_string())
            .arg(&program)
            .args(["limited", "--action", action, "--backend", self.backend.name])
            .args(["--keys", &self.keys.to_string()])
            .args(["--value-bytes", &self.value_bytes.to_string()])
            .arg("--path")
            .arg(&self.path)
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .context("cannot start sh")?;
        let mut figures = Figures::new();
        for line in BufReader::new(process.stdout.take().expect("its output is piped")).lines() {
            let line = line?;
            let (name, figure) = line.split_once('=').context("the process printed no figure")?;
            figures.insert(name.to_owned(), figure.parse()?);
        }
        Ok((figures, process.wait()?))
    }
}
