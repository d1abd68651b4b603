//! The cells of `information_schema` that come from the statistics of tables. They are null while those are missing.

use super::row;
use crate::catalog::{AllStatistics, Table};
use crate::datum::Value;

/// Returns the cells from `TABLE_ROWS` to `DATA_FREE`.
pub(super) fn of_table(all: &AllStatistics, table: &Table) -> Vec<Value> {
    let statistics = all.get(&table.id);
    let (rows, bytes) = (statistics.map(|it| it.rows), statistics.and_then(|it| it.bytes));
    let average = bytes.zip(rows).map(|(bytes, rows)| bytes.of_rows / rows.max(1));
    row![rows, average, bytes.map(|it| it.of_rows), 0, bytes.map(|it| it.of_indexes), 0]
}

/// Estimates the number of different values in some columns, which are taken to be independent. Null counts as one value,
/// except in a whole unique key.
pub(super) fn cardinality(
    all: &AllStatistics,
    table: &Table,
    columns: &[usize],
    is_unique: bool,
) -> Option<u64> {
    let statistics = all.get(&table.id)?;
    if is_unique {
        return Some(statistics.rows);
    }
    let values = |at: &usize| {
        let column = statistics.columns.get(&table.columns[*at].id)?;
        Some(column.distinct + f64::from(0.0 < column.nulls && column.nulls < 1.0))
    };
    let combinations: f64 = columns.iter().map(values).product::<Option<f64>>()?;
    Some(statistics.rows.min(combinations.round() as u64))
}
