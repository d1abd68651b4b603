//! Gathers the statistics of tables, and shares them with the other servers.
//!
//! A table is analyzed on request, or when the planner has asked for its statistics and they are missing, old, or lack a
//! column.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use expr::program::{Program, is_sampled};
use parking_lot::Mutex;
use proto::txn::keys::encode_key;

use super::{Cursor, Store, Txn, TxnOptions};
use crate::catalog::{AllStatistics, Distribution, Statistics, Table};
use crate::codec::key;
use crate::codec::range::KeyRange;
use crate::error::Result;

const PREFIX: &str = "m_stats/";
const VERSION_KEY: Bytes = Bytes::from_static(b"m_stats");

/// Maximum numbers of rows and of cells in a sample. It has at least half as many, or the whole table.
const SAMPLE_ROWS_MAX: usize = 8192;
const SAMPLE_CELLS_MAX: usize = 256 << 10;

/// Statistics are old once this server has written half as many rows as the table had, and at least this many.
const CHANGES_MIN: u64 = 500;

/// The statistics that a server knows.
#[derive(Default)]
pub(crate) struct Known {
    /// With the value of [`VERSION_KEY`] at which they were read.
    all: Mutex<(Arc<AllStatistics>, Option<Bytes>)>,
    /// Rows that this server has written since it knows the statistics of their table.
    changes: Mutex<BTreeMap<u64, u64>>,
    /// Tables that this server has analyzed.
    analyzed: Mutex<BTreeSet<u64>>,
    /// Tables for which the planner has had a choice.
    wanted: Mutex<BTreeSet<u64>>,
}

impl Known {
    pub(crate) fn all(&self) -> Arc<AllStatistics> {
        self.all.lock().0.clone()
    }

    /// Keeps the statistics of a table up to date from now on.
    pub(crate) fn want(&self, table: u64) {
        self.wanted.lock().insert(table);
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
        self.write_statistics(options, table.id, Some(stored.into()))?;
        self.statistics
            .changes
            .lock()
            .entry(table.id)
            .and_modify(|it| *it = it.saturating_sub(changes));
        self.statistics.analyzed.lock().insert(table.id);
        Arc::make_mut(&mut self.statistics.all.lock().0).insert(table.id, Arc::new(statistics));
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
        for dropped in all.keys().filter(|id| !exists.contains(id)) {
            self.write_statistics(options, *dropped, None)?;
        }
        let due = catalog.tables.values().filter(|it| self.statistics.is_due(it));
        options.interrupt.for_each(due, |table| self.analyze(options, table))
    }

    fn write_statistics(
        self: &Arc<Store>,
        options: &TxnOptions,
        table: u64,
        stored: Option<Bytes>,
    ) -> Result<()> {
        self.transact(options, |txn| {
            txn.set(VERSION_KEY, Some(txn.read_ts.0.to_string().into()))?;
            txn.set(format!("{PREFIX}{table}").into(), stored.clone())
        })
    }

    /// Reads the stored statistics, unless they are those that it knows.
    pub(crate) fn load_statistics(&self) -> Result<()> {
        let snapshot = self.txns.snapshot(self.timestamp()?);
        let version = self.block_on(snapshot.get(VERSION_KEY))?;
        if version == self.statistics.all.lock().1 {
            return Ok(());
        }
        let KeyRange { start, end } = KeyRange::with_prefix(PREFIX.into());
        let decode = |(key, stored): (Bytes, Bytes)| {
            let table = str::from_utf8(&key[PREFIX.len()..]).ok()?.parse().ok()?;
            Some((table, rmp_serde::from_slice(&stored).ok()?))
        };
        let pairs = self.block_on(snapshot.scan(start, Some(end.into()), usize::MAX))?;
        *self.statistics.all.lock() =
            (Arc::new(pairs.into_iter().filter_map(decode).collect()), version);
        Ok(())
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
            let key = encode_key(&key);
            if is_sampled(&key, program.sampling) {
                let cells: Vec<_> =
                    table.decode_row(&stored)?.iter().map(Distribution::sampled).collect();
                rows.push((key, cells));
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
        let values = rows.iter().filter_map(|(_, cells)| cells[at].as_deref()).collect();
        (column.id, Distribution::new(values, rows.len(), count))
    });
    Ok(Statistics { rows: count, columns: columns.collect() })
}
