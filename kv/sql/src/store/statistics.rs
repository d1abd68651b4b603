//! Gathers the statistics of tables, and shares them with the other servers.
//!
//! A table is analyzed on request, or when the planner or a user has asked for its statistics and they are missing, old, or
//! lack a column.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use expr::program::{Program, is_sampled};
use parking_lot::Mutex;
use proto::txn::keys::encode_key;

use super::{Cursor, Store, Txn, TxnOptions};
use crate::catalog::{
    AllStatistics, Distribution, History, Sizes, Statistics, Table, decode_counter,
};
use crate::codec::key;
use crate::codec::range::KeyRange;
use crate::error::Result;

const PREFIX: &str = "m_stats/";
const VERSION_KEY: Bytes = Bytes::from_static(b"m_stats");
const HISTORY_KEY: Bytes = Bytes::from_static(b"m_stats_history");

/// Maximum number of dropped tables whose statistics one transaction removes.
const REMOVED_MAX: usize = 1024;

/// Maximum numbers of rows and of cells in a sample. It has at least half as many, or the whole table.
const SAMPLE_ROWS_MAX: usize = 8192;
const SAMPLE_CELLS_MAX: usize = 256 << 10;

/// Statistics are old once this server has written half as many rows as the table had, and at least this many.
const CHANGES_MIN: u64 = 500;

/// The statistics that a server knows.
#[derive(Default)]
pub(crate) struct Known {
    all: Mutex<Arc<AllStatistics>>,
    /// The version and the history at which they were read.
    loaded: Mutex<(u64, History)>,
    /// Rows that this server has written since it knows the statistics of their table.
    changes: Mutex<BTreeMap<u64, u64>>,
    /// Tables that this server has analyzed.
    analyzed: Mutex<BTreeSet<u64>>,
    /// Tables for which the planner has had a choice, or whose size was shown.
    wanted: Mutex<BTreeSet<u64>>,
}

/// A row of a sample.
struct Sampled {
    cells: Vec<Option<Vec<u8>>>,
    bytes: Sizes,
}

impl Known {
    pub(crate) fn all(&self) -> Arc<AllStatistics> {
        self.all.lock().clone()
    }

    /// Keeps the statistics of a table up to date from now on.
    pub(crate) fn want(&self, table: u64) {
        self.wanted.lock().insert(table);
    }

    /// Keeps them up to date for a user, who would also notice the few changes of a small table.
    pub(crate) fn show(&self, table: u64) {
        self.want(table);
        if self.changes.lock().get(&table).is_some_and(|it| *it > 0) {
            self.analyzed.lock().remove(&table);
        }
    }

    pub(super) fn note_changes(&self, written: &BTreeMap<u64, u64>) {
        for (table, rows) in written {
            *self.changes.lock().entry(*table).or_default() += rows;
        }
    }

    pub(super) fn changed_tables(&self) -> BTreeSet<u64> {
        self.changes.lock().keys().copied().collect()
    }

    pub(super) fn forget_changes(&self, tables: &BTreeSet<u64>) {
        self.changes.lock().retain(|id, _| !tables.contains(id));
    }

    fn is_due(&self, table: &Table) -> bool {
        let changes = self.changes.lock().get(&table.id).copied().unwrap_or(0);
        let is_old = |it: &Arc<Statistics>| {
            changes >= CHANGES_MIN.max(it.rows / 2)
                || it.bytes.is_none()
                || table.columns.iter().any(|column| !it.columns.contains_key(&column.id))
                // Writes before a restart are not counted. A table that is still small is cheap to read.
                || it.rows < CHANGES_MIN && !self.analyzed.lock().contains(&table.id)
        };
        let is_wanted = self.wanted.lock().contains(&table.id);
        is_wanted && self.all().get(&table.id).is_none_or(is_old)
    }
}

impl Store {
    /// Gathers and stores the statistics of a table.
    pub(crate) fn analyze(self: &Arc<Store>, options: &TxnOptions, table: &Table) -> Result<()> {
        let changes = self.statistics.changes.lock().get(&table.id).copied().unwrap_or(0);
        let statistics = sample(&mut Txn::begin(self, options.clone())?, table)?;
        let stored = rmp_serde::to_vec_named(&statistics).expect("memory takes all bytes");
        self.write_statistics(options, &[table.id], Some(stored.into()))?;
        self.statistics
            .changes
            .lock()
            .entry(table.id)
            .and_modify(|it| *it = it.saturating_sub(changes));
        self.statistics.analyzed.lock().insert(table.id);
        Arc::make_mut(&mut self.statistics.all.lock()).insert(table.id, Arc::new(statistics));
        Ok(())
    }

    /// Reads what other servers have gathered, removes the statistics of dropped tables, and renews those that are due.
    pub(crate) fn refresh_statistics(self: &Arc<Store>, options: &TxnOptions) -> Result<()> {
        if self.statistics.wanted.lock().is_empty() && self.statistics.all().is_empty() {
            return Ok(());
        }
        self.load_statistics()?;
        // It is read afterwards, so it has each of their tables that still exists.
        let (all, catalog) = (self.statistics.all(), self.current_catalog()?);
        let exists: BTreeSet<u64> = catalog.tables.values().map(|it| it.id).collect();
        self.statistics.wanted.lock().retain(|id| exists.contains(id));
        self.statistics.analyzed.lock().retain(|id| exists.contains(id));
        let dropped = Vec::from_iter(all.keys().copied().filter(|id| !exists.contains(id)));
        dropped.chunks(REMOVED_MAX).try_for_each(|it| self.write_statistics(options, it, None))?;
        let due = catalog.tables.values().filter(|it| self.statistics.is_due(it));
        options.interrupt.for_each(due, |table| self.analyze(options, table))
    }

    fn write_statistics(
        self: &Arc<Store>,
        options: &TxnOptions,
        tables: &[u64],
        stored: Option<Bytes>,
    ) -> Result<()> {
        let keys = BTreeSet::from_iter(tables.iter().map(|id| format!("{PREFIX}{id}").into()));
        self.transact(options, |txn| {
            let (_, history) = decode_head(txn.get_many(&[VERSION_KEY, HISTORY_KEY])?);
            let ts = txn.read_ts;
            txn.set(VERSION_KEY, Some(ts.0.to_string().into()))?;
            txn.set(HISTORY_KEY, Some(history.extended(ts.0, ts, keys.clone())))?;
            keys.iter().try_for_each(|key| txn.set(key.clone(), stored.clone()))
        })
    }

    /// Reads the stored statistics: only those that have changed, if the history names them.
    pub(crate) fn load_statistics(&self) -> Result<()> {
        let snapshot = self.txns.snapshot(self.timestamp()?);
        let head = decode_head(self.block_on(snapshot.batch_get([VERSION_KEY, HISTORY_KEY]))?);
        let (version, history) = self.statistics.loaded.lock().clone();
        if head.0 == version {
            return Ok(());
        }
        let (mut all, pairs): (_, Vec<_>) = match head.1.keys_since(&history) {
            Some(keys) => {
                let values = self.block_on(snapshot.batch_get(keys.iter().cloned()))?;
                (
                    AllStatistics::clone(&self.statistics.all()),
                    keys.into_iter().zip(values).collect(),
                )
            }
            None => {
                let KeyRange { start, end } = KeyRange::with_prefix(PREFIX.into());
                let pairs = self.block_on(snapshot.scan(start, Some(end.into()), usize::MAX))?;
                (AllStatistics::new(), pairs.into_iter().map(|it| (it.0, Some(it.1))).collect())
            }
        };
        for (key, stored) in pairs {
            let Some(table) = table_of(&key) else { continue };
            match stored.and_then(|it| rmp_serde::from_slice(&it).ok()) {
                Some(statistics) => all.insert(table, statistics),
                None => all.remove(&table),
            };
        }
        let mut loaded = self.statistics.loaded.lock();
        (*self.statistics.all.lock(), *loaded) = (Arc::new(all), head);
        Ok(())
    }
}

/// Decodes the values of [`VERSION_KEY`] and [`HISTORY_KEY`].
fn decode_head(values: Vec<Option<Bytes>>) -> (u64, History) {
    let mut values = values.into_iter();
    let version = decode_counter(values.next().flatten()).unwrap_or(u64::MAX);
    (version, History::decode(values.next().flatten(), version))
}

fn table_of(key: &[u8]) -> Option<u64> {
    str::from_utf8(key).ok()?.strip_prefix(PREFIX)?.parse().ok()
}

impl Sampled {
    fn new(table: &Table, key: &[u8], stored: &[u8]) -> Result<Sampled> {
        let row = table.decode_row(stored)?;
        let handle_bytes = key.len() - key::ROW_PREFIX_BYTES;
        let entries = table.indexes.iter().map(|it| table.index_key(it, &row, key).len());
        let bytes = Sizes {
            of_rows: (key.len() + stored.len()) as u64,
            of_indexes: entries.map(|it| (it + handle_bytes) as u64).sum(),
        };
        Ok(Sampled { cells: row.iter().map(Distribution::sampled).collect(), bytes })
    }
}

/// Reads a table once. Whenever the sample is full it is halved, and the stores send half as many rows from then on.
fn sample(txn: &mut Txn, table: &Table) -> Result<Statistics> {
    let mut cursor = Cursor::new(KeyRange::with_prefix(key::row_key(table.id, &[])), false, None);
    let (mut program, mut rows) = (Program::default(), Vec::new());
    program.has_keys = true;
    let rows_max = SAMPLE_ROWS_MAX.min(SAMPLE_CELLS_MAX / table.columns.len().max(1));
    while let Some(pairs) = cursor.next_page(txn)? {
        for (key, stored) in pairs {
            txn.options.interrupt.check()?;
            let encoded = encode_key(&key);
            if is_sampled(&encoded, program.sampling) {
                rows.push((encoded, Sampled::new(table, &key, &stored)?));
            }
            if rows.len() > rows_max {
                program.sampling += 1;
                rows.retain(|(key, _)| is_sampled(key, program.sampling));
                cursor.push_down(program.encode());
            }
        }
    }
    let count = (rows.len() as u64) << program.sampling;
    let columns = table.columns.iter().enumerate().map(|(at, column)| {
        let values = rows.iter().filter_map(|(_, row)| row.cells[at].as_deref()).collect();
        (column.id, Distribution::new(values, rows.len(), count))
    });
    let total = |part: fn(Sizes) -> u64| {
        rows.iter().map(|(_, row)| part(row.bytes)).sum::<u64>() << program.sampling
    };
    let bytes = Sizes { of_rows: total(|it| it.of_rows), of_indexes: total(|it| it.of_indexes) };
    Ok(Statistics { rows: count, bytes: Some(bytes), columns: columns.collect() })
}
