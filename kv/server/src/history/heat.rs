//! Requests by key and time: [`HeatMap`].

use bytes::Bytes;
use proto::region::readable_bound;
use serde::Serialize;

/// Number of keys that are kept of a period.
const KEYS: usize = 128;

/// Maximum bytes that are kept of a key.
const KEY_BYTES_MAX: usize = 64;

const ROWS_MAX: usize = 32;

/// A key in the order of the engine: whether it is transactional, and the beginning of its text.
type Key = (bool, Box<[u8]>);

/// The keys of one period, with the requests per second that each stands for.
#[derive(Debug, Default)]
pub(super) struct Column(Vec<(Key, f32)>);

impl Column {
    /// Reduces weighted keys of the engine to their quantiles.
    pub(super) fn new(mut keys: Vec<(Bytes, f64)>) -> Column {
        keys.sort_by(|one, other| one.0.cmp(&other.0));
        let step = keys.iter().map(|(_, weight)| weight).sum::<f64>() / KEYS as f64;
        let (mut kept, mut weight) = (Vec::new(), 0.0);
        for same in keys.chunk_by(|one, other| one.0 == other.0) {
            weight += same.iter().map(|(_, weight)| weight).sum::<f64>();
            if weight > 0.0 && weight >= step {
                let (key, text) = (&same[0].0, readable_bound(&same[0].0));
                let text = text[..text.len().min(KEY_BYTES_MAX)].into();
                kept.push((
                    (*key >= proto::keys::raw_end(), text),
                    std::mem::take(&mut weight) as f32,
                ));
            }
        }
        Column(kept)
    }
}

/// Requests per second in ranges of keys. The ranges hold equally many of the keys that were seen, so a hot key
/// stands out however small its region's share of the data is.
#[derive(Debug, Serialize)]
pub(crate) struct HeatMap {
    /// The first key of each range, escaped.
    rows: Vec<String>,
    /// For each period, the rate of each range.
    columns: Vec<Vec<f32>>,
}

impl HeatMap {
    pub(super) fn new(columns: &[&Column]) -> HeatMap {
        let mut keys: Vec<&Key> = columns.iter().flat_map(|it| &it.0).map(|(key, _)| key).collect();
        keys.sort();
        keys.dedup();
        let starts: Vec<&Key> =
            keys.iter().copied().step_by(keys.len().div_ceil(ROWS_MAX).max(1)).collect();
        let rates = |column: &&Column| {
            let mut rates = vec![0.0; starts.len()];
            for (key, rate) in &column.0 {
                rates[starts.partition_point(|start| *start <= key) - 1] += rate;
            }
            rates
        };
        HeatMap {
            rows: starts.iter().map(|(_, text)| text.escape_ascii().to_string()).collect(),
            columns: columns.iter().map(rates).collect(),
        }
    }
}
