//! Checks the entries of a table's indexes against its rows.

use std::hash::{DefaultHasher, Hash, Hasher};

use super::batch::Pairs;
use crate::catalog::{Index, Table};
use crate::codec::key;
use crate::codec::range::KeyRange;
use crate::error::Result;
use crate::store::rows::Row;
use crate::store::{Cursor, Txn};

/// A digest of entries and their handles, in any order.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Digest {
    count: usize,
    sum: u64,
}

impl Digest {
    fn add(&mut self, entry: &[u8], handle: &[u8]) {
        let mut hasher = DefaultHasher::new();
        (entry, handle).hash(&mut hasher);
        (self.count, self.sum) = (self.count + 1, self.sum.wrapping_add(hasher.finish()));
    }
}

/// Compares each index with the rows, in one snapshot. Returns a description of each inconsistent index.
///
/// It scans the rows and each index once, and looks entries up only to describe a difference.
pub(crate) fn check_table(txn: &mut Txn, table: &Table) -> Result<Vec<String>> {
    let public = table.indexes.iter().filter(|it| it.is_public());
    let mut indexes = Vec::from_iter(public.map(|it| (it, Digest::default())));
    if indexes.is_empty() {
        return Ok(Vec::new());
    }
    each_page(txn, key::row_key(table.id, &[]), |_, pairs| {
        for row in decode(table, pairs)? {
            for (index, expected) in &mut indexes {
                expected.add(&row.index_key(table, index), &row.handle());
            }
        }
        Ok(())
    })?;
    let mut problems = Vec::new();
    for (index, expected) in indexes {
        let mut found = Digest::default();
        each_page(txn, key::index_prefix(table.id, index.id), |_, pairs| {
            pairs.iter().for_each(|(entry, handle)| found.add(entry, handle));
            Ok(())
        })?;
        if found != expected {
            let (name, matched) = (&index.name, count_matches(txn, table, index)?);
            let (entries, rows) = (found.count, expected.count);
            problems.push(format!(
                "Index '{name}' has {entries} entries for {rows} rows, and {matched} match"
            ));
        }
    }
    Ok(problems)
}

/// Returns the number of rows that have their entry.
fn count_matches(txn: &mut Txn, table: &Table, index: &Index) -> Result<usize> {
    let mut matched = 0;
    each_page(txn, key::row_key(table.id, &[]), |txn, pairs| {
        let rows = decode(table, pairs)?;
        let entries = Vec::from_iter(rows.iter().map(|it| it.index_key(table, index)));
        let found = rows.iter().zip(txn.get_many(&entries)?);
        matched += found.filter(|(row, handle)| *handle == Some(row.handle())).count();
        Ok(())
    })?;
    Ok(matched)
}

fn decode(table: &Table, pairs: Pairs) -> Result<Vec<Row>> {
    pairs.into_iter().map(|it| Row::decode(table, it)).collect()
}

fn each_page(
    txn: &mut Txn,
    prefix: Vec<u8>,
    mut visit: impl FnMut(&mut Txn, Pairs) -> Result<()>,
) -> Result<()> {
    let mut cursor = Cursor::bulk(KeyRange::with_prefix(prefix), None);
    while let Some(pairs) = cursor.next_page(txn)? {
        visit(txn, pairs)?;
    }
    Ok(())
}
