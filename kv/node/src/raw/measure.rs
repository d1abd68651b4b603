//! Size of a region, and the keys at which a large one is split: [`MeasureTask`].

use std::sync::Arc;

use bytes::Bytes;
use engine::{Cf, Range, Sizes, View};
use proto::peer::{Epoch, RegionId};
use proto::txn;
use types::layout::find_separator;

use super::format::RAW_CFS;

/// Maximum number of samples of a column family, which is even.
const SAMPLES_MAX: usize = 2048;

/// Maximum number of regions that result from one split.
const PARTS_MAX: u64 = 16;

/// Maximum size of a region; a larger one is split.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RegionLimits {
    /// Bytes of its keys and values.
    pub bytes: u64,
    /// Number of its keys.
    pub keys: u64,
    /// Whether all keys count towards `keys`, or as in TiKV only the versions that transactions have committed.
    pub counts_all: bool,
}

/// A search through the keys of a region, which may wait for the disk.
#[derive(Debug)]
pub struct MeasureTask {
    pub(crate) region: RegionId,
    pub(crate) epoch: Epoch,
    pub(crate) range: Range,
    pub(crate) view: Arc<dyn View>,
    pub(crate) limits: RegionLimits,
    /// Whether the region is split in any case.
    pub(crate) must_split: bool,
}

/// Result of a [`MeasureTask`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Measured {
    pub(crate) region: RegionId,
    pub(crate) epoch: Epoch,
    /// Bytes of its keys and values.
    pub(crate) bytes: u64,
    /// Number of its keys.
    pub(crate) keys: u64,
    /// Keys at which it should be split, ascending; empty if it is small enough.
    pub(crate) cuts: Vec<Bytes>,
}

/// Some keys that follow each other.
#[derive(Debug)]
struct Sample {
    first: Bytes,
    bytes: u64,
    keys: u64,
}

impl MeasureTask {
    /// Measures the region.
    ///
    /// # Errors
    /// If the engine cannot be read.
    pub fn run(self) -> engine::Result<Measured> {
        let mut samples: Vec<Sample> = Vec::new();
        for cf in RAW_CFS {
            let counts = self.limits.counts_all || cf == Cf::Write;
            let own = sample(self.view.sizes(cf, self.range.clone()))?.into_iter();
            samples.extend(own.map(|it| if counts { it } else { Sample { keys: 0, ..it } }));
        }
        // Those of several column families are in the same range of keys.
        samples.sort_by(|one, other| one.first.cmp(&other.first));
        let bytes = samples.iter().map(|sample| sample.bytes).sum();
        let keys = samples.iter().map(|sample| sample.keys).sum();
        let cuts = self.cuts(&samples, RegionLimits { bytes, keys, ..self.limits });
        Ok(Measured { region: self.region, epoch: self.epoch, bytes, keys, cuts })
    }

    /// Chooses the keys that divide the region into parts of the same size. New parts are at two thirds of
    /// the limit, so that they are not split again soon.
    fn cuts(&self, samples: &[Sample], size: RegionLimits) -> Vec<Bytes> {
        let limits = self.limits;
        let is_large = size.bytes > limits.bytes || size.keys > limits.keys;
        if !is_large && !self.must_split {
            return Vec::new();
        }
        let of =
            |size: u64, limit: u64| size.saturating_mul(3).div_ceil(limit.max(1).saturating_mul(2));
        let parts = of(size.bytes, limits.bytes).max(of(size.keys, limits.keys));
        let parts = u128::from(parts.clamp(2, PARTS_MAX));
        let weight = |bytes: u64, keys: u64| {
            u128::from(bytes) * u128::from(limits.keys)
                + u128::from(keys) * u128::from(limits.bytes)
        };
        let total = weight(size.bytes, size.keys);
        let (mut cuts, mut before) = (Vec::new(), 0);
        for sample in samples {
            let own = weight(sample.bytes, sample.keys);
            // More than half of it is behind the place of the next cut. So a large value at the end is cut off.
            let is_due = (2 * before + own) * parts >= 2 * total * (cuts.len() as u128 + 1);
            let cut = cut_before(&sample.first);
            if is_due && cut > self.range.start && cuts.last() != Some(&cut) {
                cuts.push(cut.clone());
            }
            before += own;
        }
        cuts.truncate(parts as usize - 1);
        cuts
    }
}

/// Returns the nearest key, up to this one, at which a region may be split. All versions of a key stay in one region,
/// and so do all elements of a collection.
pub(crate) fn cut_before(key: &Bytes) -> Bytes {
    let mut key = txn::keys::split_key(key);
    if proto::keys::is_raw(&key) {
        key.truncate(find_separator(&key).unwrap_or(key.len()));
        key.truncate(key.iter().rposition(|byte| *byte != 0).map_or(0, |at| at + 1));
    }
    key
}

/// Divides keys into samples of the same number of keys.
fn sample(sizes: Sizes<'_>) -> engine::Result<Vec<Sample>> {
    let (mut samples, mut step) = (Vec::<Sample>::new(), 1);
    for size in sizes {
        let (key, value_bytes) = size?;
        let bytes = key.len() as u64 + value_bytes;
        match samples.last_mut() {
            Some(last) if last.keys < step => {
                last.bytes += bytes;
                last.keys += 1;
            }
            _ => {
                if samples.len() == SAMPLES_MAX {
                    samples = joined(samples);
                    step *= 2;
                }
                samples.push(Sample { first: key, bytes, keys: 1 });
            }
        }
    }
    Ok(samples)
}

/// Joins each two samples.
fn joined(samples: Vec<Sample>) -> Vec<Sample> {
    let mut samples = samples.into_iter();
    let next = || {
        let (one, other) = (samples.next()?, samples.next()?);
        let (bytes, keys) = (one.bytes + other.bytes, one.keys + other.keys);
        Some(Sample { first: one.first, bytes, keys })
    };
    std::iter::from_fn(next).collect()
}

#[cfg(test)]
mod tests {
    use engine::{Batch, Durability, Engine, Memory};

    use super::*;

    fn measure(values: &[usize], limits: RegionLimits, must_split: bool) -> Measured {
        let engine = Memory::new();
        let mut batch = Batch::new();
        for (key, len) in values.iter().enumerate() {
            batch.put(Cf::Default, format!("{key:03}"), vec![0; *len]);
        }
        engine.write(batch, Durability::Never).unwrap();
        let (region, epoch, range) = (RegionId(1), Epoch::FIRST, Range::new("000", "999"));
        let view = engine.view().unwrap();
        MeasureTask { region, epoch, range, view, limits, must_split }.run().unwrap()
    }

    #[test]
    fn a_region_is_split_by_its_bytes_or_by_its_keys() {
        let limits = RegionLimits { bytes: 1 << 20, keys: 10, counts_all: true };
        let small = measure(&[1; 10], limits, false);
        assert_eq!((small.keys, small.bytes, small.cuts.len()), (10, 40, 0));
        assert_eq!(measure(&[1; 12], limits, false).cuts, ["006"]);
        assert_eq!(measure(&[1; 20], limits, false).cuts, ["007", "013"]);
        let versions = RegionLimits { counts_all: false, ..limits };
        assert_eq!(measure(&[1; 20], versions, false).cuts, [""; 0]);
        let limits = RegionLimits { bytes: 1000, keys: 1000, counts_all: true };
        assert_eq!(measure(&[200; 6], limits, false).cuts, ["003"]);
    }

    #[test]
    fn a_large_value_counts_as_what_it_is() {
        let limits = RegionLimits { bytes: 1000, keys: 1_000_000, counts_all: true };
        assert_eq!(measure(&[1, 1, 1, 1, 1, 1200], limits, false).cuts, ["005"]);
        assert_eq!(measure(&[1200, 1, 1, 1], limits, false).cuts, ["001"]);
    }

    #[test]
    fn a_split_that_is_asked_for_needs_two_keys() {
        let limits = RegionLimits { bytes: 1 << 20, keys: 1 << 20, counts_all: true };
        assert_eq!(measure(&[1; 4], limits, true).cuts, ["002"]);
        assert_eq!(measure(&[1], limits, true).cuts, [""; 0]);
        assert_eq!(measure(&[], limits, true).cuts, [""; 0]);
    }

    #[test]
    fn many_keys_need_few_samples() {
        let limits = RegionLimits { bytes: 1 << 40, keys: 900, counts_all: true };
        assert_eq!(measure(&[1; 999], limits, false).cuts, ["499"]);
        let sizes = (0..100_000u64).map(|key| Ok((Bytes::from(format!("{key:06}")), 4)));
        let samples = sample(Box::new(sizes)).unwrap();
        assert!((SAMPLES_MAX / 2..=SAMPLES_MAX).contains(&samples.len()));
        assert_eq!(samples.iter().map(|sample| sample.keys).sum::<u64>(), 100_000);
        assert_eq!(samples[1].first, "000064");
    }
}
