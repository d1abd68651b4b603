//! Scans as a transaction makes them: each key has several versions, of which the reader wants one.

use anyhow::{Result, ensure};
use engine::{Batch, Cf, Direction, Durability, Range, View};

use super::Bench;
use crate::keys::{self, KEY_BYTES, Picker, Popularity};

/// Number of versions per key, and the version to read.
const VERSIONS: u64 = 8;
const VISIBLE: u64 = 5;

/// Keys of one scan.
const SCAN_KEYS: u64 = 100;

pub(super) fn run(bench: &mut Bench) -> Result<()> {
    let engine = bench.open()?;
    let scans = (bench.scale.keys / VERSIONS).div_ceil(SCAN_KEYS);
    // Version by version, so that those of a key are written far apart.
    for version in 0..VERSIONS {
        let numbers: Vec<u64> = keys::shuffled(scans * SCAN_KEYS, bench.seed).collect();
        for numbers in numbers.chunks(1_000) {
            let mut batch = Batch::new();
            for number in numbers {
                let key = [&keys::key(*number)[..], &(!version).to_be_bytes()].concat();
                batch.put(Cf::Default, key, bench.value(*number, version));
            }
            engine.write(batch, Durability::Never)?;
        }
    }
    engine.flush()?;

    let mut picker = Picker::new(scans, Popularity::Uniform, bench.seed);
    let done = bench.repeat(|recorder| {
        let first = picker.pick() * SCAN_KEYS;
        recorder.time(SCAN_KEYS, || scan(bench, &*engine.view()?, first))
    })?;
    bench.found("scans over versions", "100 keys of 8 versions", None, done);
    Ok(())
}

/// Reads the visible version of the keys from a number on.
fn scan(bench: &Bench, view: &dyn View, first: u64) -> Result<()> {
    let range = Range::new(keys::key(first).to_vec(), keys::key(first + SCAN_KEYS).to_vec());
    let mut next = first;
    for pair in view.iter(Cf::Default, range, Direction::Forward) {
        let (key, value) = pair?;
        if key[KEY_BYTES..] == (!VISIBLE).to_be_bytes() {
            bench.check(next, Some(&value))?;
            next += 1;
        }
    }
    ensure!(next == first + SCAN_KEYS, "{}: a scan lacks keys", bench.backend.name);
    Ok(())
}
