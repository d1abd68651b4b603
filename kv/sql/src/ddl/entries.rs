//! Checks the entries of a table's indexes against its rows.

use crate::catalog::Table;
use crate::codec::key;
use crate::codec::range::KeyRange;
use crate::error::Result;
use crate::store::rows::Row;
use crate::store::{Cursor, Txn};

/// Compares each index with the rows, in one snapshot. Returns a description of each inconsistent index.
pub(crate) fn check_table(txn: &mut Txn, table: &Table) -> Result<Vec<String>> {
    let scan = |prefix| Cursor::new(KeyRange::with_prefix(prefix), false, None);
    let mut problems = Vec::new();
    for index in table.indexes.iter().filter(|it| it.is_public()) {
        let (mut rows, mut matched, mut entries) = (0, 0, 0);
        let mut cursor = scan(key::row_key(table.id, &[]));
        while let Some(pairs) = cursor.next_page(txn)? {
            let page: Vec<Row> =
                pairs.into_iter().map(|it| Row::decode(table, it)).collect::<Result<_>>()?;
            let handles = txn
                .get_many(&page.iter().map(|it| it.index_key(table, index)).collect::<Vec<_>>())?;
            matched += page
                .iter()
                .zip(handles)
                .filter(|(row, handle)| *handle == Some(row.handle()))
                .count();
            rows += page.len();
        }
        let mut cursor = scan(key::index_prefix(table.id, index.id));
        while let Some(pairs) = cursor.next_page(txn)? {
            entries += pairs.len();
        }
        if matched != rows || matched != entries {
            problems.push(format!(
                "Index '{}' has {entries} entries for {rows} rows, and {matched} match",
                index.name
            ));
        }
    }
    Ok(problems)
}
