//! The core workloads A to F of YCSB (Cooper et al., "Benchmarking Cloud Serving Systems with YCSB", 2010).
//!
//! Mixes and distributions are YCSB's. A record is one value, which an update replaces whole. Keys are inserted in
//! hashed order, and every answer is checked.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use clap::ValueEnum;
use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use rand_distr::{Distribution, Zipf};

use crate::keys::{self, KEY_BYTES, Picker, Popularity};

/// Maximum number of records in a scan.
const SCAN_MAX: usize = 100;

/// Ids are below this, since a key has twelve digits.
const IDS: u128 = 1_000_000_000_000;

/// The golden section of [`IDS`], with which it shares no divisor: its multiples spread evenly and never repeat.
const STRIDE: u128 = 618_033_988_749;

/// A core workload, in the order in which YCSB runs them on one data set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[non_exhaustive]
pub enum Workload {
    /// 50% reads, 50% updates
    A,
    /// 95% reads, 5% updates
    B,
    /// Only reads
    C,
    /// 50% reads, 50% reads followed by an update
    F,
    /// 95% reads of the latest records, 5% inserts
    D,
    /// 95% scans of 1 to 100 records, 5% inserts
    E,
}

impl Workload {
    /// The workload's letter and mix.
    pub fn title(self) -> &'static str {
        match self {
            Workload::A => "A: 50% updates",
            Workload::B => "B: 5% updates",
            Workload::C => "C: only reads",
            Workload::D => "D: latest records",
            Workload::E => "E: short scans",
            Workload::F => "F: read-modify-write",
        }
    }
}

/// An operation on the record of a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "a harness must execute every kind")]
pub enum Operation {
    /// Reads it.
    Read(u64),
    /// Replaces it.
    Update(u64),
    /// Writes it, and then calls [`Records::inserted`].
    Insert(u64),
    /// Reads it and those after it, up to a count.
    Scan(u64, usize),
    /// Reads it and replaces it, not atomically.
    ReadModifyWrite(u64),
}

/// The data set, shared by all clients.
#[derive(Debug)]
pub struct Records {
    loaded: u64,
    value_bytes: usize,
    /// The greatest key among the loaded records.
    last_key: [u8; KEY_BYTES],
    next: AtomicU64,
    /// All records below this number are stored.
    stored: AtomicU64,
    /// Stored records above a gap.
    ahead: Mutex<BTreeSet<u64>>,
}

fn id(number: u64) -> u64 {
    (u128::from(number) * STRIDE % IDS) as u64
}

impl Records {
    /// Describes a data set in which the harness has stored the records `0..loaded`; one at least.
    pub fn new(loaded: u64, value_bytes: usize) -> Records {
        let last_key = keys::key((0..loaded).map(id).max().unwrap_or(0));
        let (next, stored) = (AtomicU64::new(loaded), AtomicU64::new(loaded));
        Records { loaded, value_bytes, last_key, next, stored, ahead: Mutex::default() }
    }

    /// The key of a record.
    pub fn key(&self, number: u64) -> [u8; KEY_BYTES] {
        keys::key(id(number))
    }

    /// A value for a record.
    pub fn value(&self, number: u64, version: u64) -> Bytes {
        keys::value(id(number), version, self.value_bytes)
    }

    /// Reports that an insert was acknowledged, so that its record may be read.
    pub fn inserted(&self, number: u64) {
        let mut ahead = self.ahead.lock();
        ahead.insert(number);
        while ahead.remove(&self.stored.load(Ordering::Acquire)) {
            self.stored.fetch_add(1, Ordering::Release);
        }
    }

    /// Checks the answer to a read.
    ///
    /// # Errors
    /// If the record is missing or wrong.
    pub fn check_read(&self, number: u64, value: Option<&[u8]>) -> Result<()> {
        let value = value.with_context(|| format!("record {number} is lost"))?;
        ensure!(keys::is_value_of(id(number), value, self.value_bytes), "record {number} is wrong");
        Ok(())
    }

    /// Checks the answer to a scan.
    ///
    /// # Errors
    /// If it starts elsewhere, is out of order, has a wrong value, or ends early.
    pub fn check_scan(&self, number: u64, count: usize, pairs: &[(Bytes, Bytes)]) -> Result<()> {
        let (first, last) = pairs.first().zip(pairs.last()).context("a scan found nothing")?;
        ensure!(first.0[..] == self.key(number), "a scan lacks record {number}");
        ensure!(pairs.is_sorted_by(|a, b| a.0 < b.0), "a scan is out of order");
        let is_at_end = pairs.len() < count && last.0[..] >= self.last_key[..];
        ensure!(pairs.len() == count || is_at_end, "a scan found {} of {count}", pairs.len());
        for (key, value) in pairs {
            let id = value.first_chunk().map(|id| u64::from_be_bytes(*id));
            let is_right = id.is_some_and(|id| key[..] == keys::key(id));
            ensure!(is_right && value.len() == self.value_bytes, "a scan found a wrong value");
        }
        Ok(())
    }
}

/// Draws the operations of one client.
#[derive(Debug)]
pub struct Generator {
    workload: Workload,
    popular: Picker,
    age: Zipf<f64>,
    rng: SmallRng,
}

impl Generator {
    /// Creates a generator that draws the same for the same seed.
    pub fn new(workload: Workload, records: &Records, seed: u64) -> Generator {
        Generator {
            workload,
            popular: Picker::new(records.loaded, Popularity::Zipfian, seed),
            age: Zipf::new(records.loaded as f64, 0.99).expect("there is at least one record"),
            rng: SmallRng::seed_from_u64(!seed),
        }
    }

    /// Draws the next operation.
    pub fn draw(&mut self, records: &Records) -> Operation {
        match (self.workload, self.rng.random_range(0..100)) {
            (Workload::A, ..50) | (Workload::B, ..5) => Operation::Update(self.popular.pick()),
            (Workload::F, ..50) => Operation::ReadModifyWrite(self.popular.pick()),
            (Workload::D | Workload::E, ..5) => {
                Operation::Insert(records.next.fetch_add(1, Ordering::Relaxed))
            }
            (Workload::D, _) => {
                let age = self.age.sample(&mut self.rng) as u64;
                Operation::Read(records.stored.load(Ordering::Acquire).saturating_sub(age))
            }
            (Workload::E, _) => {
                Operation::Scan(self.popular.pick(), self.rng.random_range(1..=SCAN_MAX))
            }
            _ => Operation::Read(self.popular.pick()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mixes_are_those_of_ycsb() {
        // Percent of reads, updates, inserts, scans and read-modify-writes.
        for (workload, wanted) in [
            (Workload::A, [50, 50, 0, 0, 0]),
            (Workload::B, [95, 5, 0, 0, 0]),
            (Workload::C, [100, 0, 0, 0, 0]),
            (Workload::D, [95, 0, 5, 0, 0]),
            (Workload::E, [0, 0, 5, 95, 0]),
            (Workload::F, [50, 0, 0, 0, 50]),
        ] {
            let records = Records::new(1_000, 100);
            let mut generator = Generator::new(workload, &records, 1);
            let mut counts = [0; 5];
            for _ in 0..100_000 {
                counts[match generator.draw(&records) {
                    Operation::Read(_) => 0,
                    Operation::Update(_) => 1,
                    Operation::Insert(_) => 2,
                    Operation::Scan(..) => 3,
                    Operation::ReadModifyWrite(_) => 4,
                }] += 1;
            }
            assert_eq!(counts.map(|count| (count + 500) / 1_000), wanted, "{workload:?}");
        }
    }

    #[test]
    fn the_latest_record_is_the_last_one_before_a_gap() {
        let records = Records::new(1_000, 100);
        let mut generator = Generator::new(Workload::D, &records, 1);
        let mut newest = || {
            let reads = (0..1_000).filter_map(|_| match generator.draw(&records) {
                Operation::Read(number) => Some(number),
                _ => None,
            });
            reads.max().unwrap()
        };
        records.inserted(1_001);
        assert_eq!(newest(), 999);
        records.inserted(1_000);
        assert_eq!(newest(), 1_001);
    }

    #[test]
    fn a_wrong_scan_is_noticed() {
        let records = Records::new(10, 100);
        let pair = |number| (Bytes::from(records.key(number).to_vec()), records.value(number, 0));
        let mut pairs: Vec<_> = (0..10).map(pair).collect();
        pairs.sort();
        records.check_scan(0, 3, &pairs[..3]).unwrap();
        records.check_scan(0, 50, &pairs).unwrap();
        records.check_scan(0, 50, &pairs[..9]).unwrap_err();
        records.check_scan(0, 3, &pairs[1..4]).unwrap_err();
        pairs[1].1 = pairs[2].1.clone();
        records.check_scan(0, 3, &pairs[..3]).unwrap_err();
    }
}
