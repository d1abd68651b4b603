//! The size of a table and the distribution of its values, estimated from a sample: [`Statistics`].

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::codec::key;
use crate::codec::range::KeyRange;
use crate::datum::Value;

/// Maximum number of quantiles of a column.
const QUANTILES_MAX: usize = 128;

/// Maximum bytes of a quantile; the rest of a value is cut off.
const QUANTILE_BYTES_MAX: usize = 64;

/// Number of equally frequent values up to which a scan of all rows may be cheaper than an index.
const FEW_VALUES: f64 = 16.0;

/// Statistics by the id of their table.
pub(crate) type AllStatistics = BTreeMap<u64, Arc<Statistics>>;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Statistics {
    pub(crate) rows: u64,
    /// `None` if a server of an older version has gathered them.
    pub(crate) bytes: Option<Sizes>,
    /// By the id of the column.
    pub(crate) columns: BTreeMap<u32, Distribution>,
}

/// The bytes of the keys and values of a table, in one version and one copy.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Sizes {
    pub(crate) of_rows: u64,
    pub(crate) of_indexes: u64,
}

/// The values of a column.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Distribution {
    /// The share of rows in which it is null.
    pub(crate) nulls: f64,
    /// The number of different values, at least 1.
    pub(crate) distinct: f64,
    /// The keys of values that divide the others into equal parts, ascending.
    quantiles: Vec<Bytes>,
}

impl Distribution {
    /// Returns what a sample keeps of a value: the start of its key, and a checksum of the rest. `None` for a null.
    pub(crate) fn sampled(value: &Value) -> Option<Vec<u8>> {
        let mut key = (!value.is_null()).then(|| key::of([value]))?;
        if key.len() > QUANTILE_BYTES_MAX {
            let add = |sum: u64, byte: u8| (sum ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
            let sum = key.drain(QUANTILE_BYTES_MAX..).fold(0, add);
            key.extend(sum.to_be_bytes());
            key.shrink_to_fit();
        }
        Some(key)
    }

    /// Estimates it from the [sampled](Distribution::sampled) values of `sampled` among `rows` rows.
    pub(crate) fn new(mut values: Vec<&[u8]>, sampled: usize, rows: u64) -> Distribution {
        values.sort_unstable();
        let (len, runs) = (values.len(), values.chunk_by(|a, b| a == b));
        let (seen, once) =
            (runs.clone().count() as f64, runs.filter(|it| it.len() == 1).count() as f64);
        // The estimator Duj1 of Haas and Stokes.
        let unsampled = 1.0 - sampled as f64 / rows.max(1) as f64;
        let distinct = seen / (1.0 - unsampled * once / len.max(1) as f64);
        let count = len.min(QUANTILES_MAX);
        let quantile = |at: usize| values[(2 * at + 1) * len / (2 * count)];
        let cut = |key: &[u8]| Bytes::copy_from_slice(&key[..key.len().min(QUANTILE_BYTES_MAX)]);
        Distribution {
            nulls: (sampled - len) as f64 / sampled.max(1) as f64,
            distinct: distinct.max(1.0),
            quantiles: (0..count).map(quantile).map(cut).collect(),
        }
    }

    /// Returns the share of rows that have some value.
    pub(crate) fn share_of_value(&self) -> f64 {
        (1.0 - self.nulls) / self.distinct
    }

    /// Returns the share of rows that have the most frequent value.
    pub(crate) fn share_of_most_frequent(&self) -> f64 {
        let longest = self.runs().max().unwrap_or(1);
        self.share_of_value().max(self.share_of_quantiles((longest - 1) as f64))
    }

    /// Whether the sample has few values, each many times.
    pub(crate) fn has_few_values(&self) -> bool {
        self.distinct <= FEW_VALUES && self.has_quantiles_to_spare()
    }

    /// Whether each value of ordinary frequency is a quantile.
    fn has_quantiles_to_spare(&self) -> bool {
        4.0 * self.distinct <= self.quantiles.len() as f64
    }

    /// Whether some values are far more frequent, or far rarer, than others.
    pub(crate) fn is_skewed(&self) -> bool {
        let runs = self.runs();
        let longest = runs.clone().max().unwrap_or(0);
        let has_rare = self.has_quantiles_to_spare()
            && (runs.clone().any(|it| 4 * it < longest)
                || (runs.count() as f64) < self.distinct.round());
        has_rare
            || longest > 1 && self.share_of_quantiles(longest as f64) > 4.0 * self.share_of_value()
    }

    /// Returns the share of rows whose keys are in some ranges, which may be those of single values.
    pub(crate) fn share_of(&self, ranges: &[KeyRange], are_points: bool) -> f64 {
        let below = |key: &[u8]| self.quantiles.partition_point(|it| it[..] < *key);
        // Of many narrow ranges, enough contain a quantile to stand for the others. So those share one guess.
        let missed = self.share_of_quantiles(0.25);
        let missed = (missed / ranges.len() as f64).max(self.share_of_value().min(missed));
        let share = |range: &KeyRange| match below(&range.end).saturating_sub(below(&range.start)) {
            0 | 1 if are_points => self.share_of_value().min(self.share_of_quantiles(0.5)),
            0 => missed,
            count => self.share_of_quantiles(count as f64),
        };
        ranges.iter().map(share).sum()
    }

    /// Returns how many quantiles each value has.
    fn runs(&self) -> impl Iterator<Item = usize> + Clone {
        self.quantiles.chunk_by(|a, b| a == b).map(<[Bytes]>::len)
    }

    fn share_of_quantiles(&self, count: f64) -> f64 {
        (1.0 - self.nulls) * count / self.quantiles.len().max(1) as f64
    }
}
