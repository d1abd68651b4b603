//! `(a, b) IN (SELECT ...)` for rows with nulls: [`PartialKeys`].
//!
//! Without an equal row, the result is null if some row agrees in all columns where neither side has a null, and false
//! otherwise. A hash of whole rows cannot tell those apart.

use foldhash::{HashMap, HashSet};

use super::{HashTable, Row, hash_key};
use crate::codec::key;
use crate::datum::Value;
use crate::error::Result;
use crate::executor::Executor;
use crate::executor::memory::Reservation;

/// A table with fewer rows is compared row by row.
const ROWS_MIN: usize = 16;

/// Maximum number of indexes of a table, and the part of a statement's memory that each may take.
const INDEXES_MAX: usize = 8;
const MEMORY_SHARE: usize = 16;

/// A set of columns, with one bit for each.
type Columns = u64;

/// Indexes of a subquery's rows, by the columns in which an operand has values; `None` for one that does not fit in memory.
#[derive(Default)]
pub(super) struct PartialKeys(HashMap<Columns, Option<Index>>);

/// The keys of rows over some columns, by those of the columns in which they have values.
struct Index {
    keys: HashMap<Columns, HashSet<Vec<u8>>>,
    memory: Reservation,
}

impl Executor<'_> {
    /// Returns the value of `IN` for a table whose keys are its whole rows; `None` if the rows have to be compared.
    pub(in crate::executor) fn test_by_partial_keys(
        &mut self,
        table: &HashTable,
        row: &[Value],
    ) -> Result<Option<Value>> {
        if table.len < ROWS_MIN || !(2..=Columns::BITS as usize).contains(&row.len()) {
            return Ok(None);
        }
        let whole = hash_key(row, row.len());
        if whole.is_some() && table.get(whole.as_deref()).next().transpose()?.is_some() {
            return Ok(Some(true.into()));
        }
        let (given, indexes) = (with_values(row), &mut table.partial.borrow_mut().0);
        if !indexes.contains_key(&given) {
            if indexes.len() == INDEXES_MAX {
                return Ok(None);
            }
            let index = match whole {
                Some(_) => self.partial_index(table.get(None), given)?,
                None => self.partial_index(table.all(), given)?,
            };
            indexes.entry(given).or_insert(index);
        }
        let Some(Index { keys, .. }) = &indexes[&given] else { return Ok(None) };
        let may_be_equal = keys.iter().any(|(columns, keys)| keys.contains(&key_of(row, *columns)));
        Ok(Some((!may_be_equal).then_some(false).into()))
    }

    fn partial_index<'t>(
        &mut self,
        rows: impl Iterator<Item = Result<Row<'t>>>,
        given: Columns,
    ) -> Result<Option<Index>> {
        let mut index = Index { keys: HashMap::default(), memory: self.memory.sibling() };
        for row in rows {
            let row = self.step().and(row)?;
            let columns = with_values(&row) & given;
            let key = key_of(&row, columns);
            let bytes = key.capacity();
            // A busy server does not take it away: without it, each row is compared with all others.
            if index.keys.entry(columns).or_default().insert(key)
                && (index.memory.add(bytes).is_err() || index.memory.fills(MEMORY_SHARE))
            {
                return Ok(None);
            }
        }
        Ok(Some(index))
    }
}

fn with_values(row: &[Value]) -> Columns {
    row.iter().enumerate().map(|(at, it)| Columns::from(!it.is_null()) << at).sum()
}

fn key_of(row: &[Value], columns: Columns) -> Vec<u8> {
    key::transient(row.iter().enumerate().filter(|(at, _)| columns >> at & 1 == 1).map(|it| it.1))
}
