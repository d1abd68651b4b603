//! The reading of one table by one of its keys: [`Scan`].

use bytes::Bytes;
use expr::program::Fold;

use super::{Bounds, Expr, SortKey, TableRef};
use crate::codec::{entry, key};
use crate::error::{Error, Result};

/// The offset from which skipping keys is worth a further request.
const SKIPPED_MIN: usize = 200;

/// Reads at least the rows that satisfy some conditions. A filter above it checks those that its bounds do not enforce.
#[derive(Debug)]
pub(crate) struct Scan {
    pub(crate) source: TableRef,
    /// Position of the index; `None` means the primary key.
    pub(crate) index: Option<usize>,
    /// Conditions on the first columns of the key. All but the last select single values.
    pub(crate) bounds: Vec<Bounds>,
    /// Narrower bounds for each alternative of an `OR` over several columns. If there are any, it reads only their keys.
    pub(crate) branches: Vec<Vec<Bounds>>,
    pub(crate) leap: Option<Leap>,
    pub(crate) is_reverse: bool,
    /// The number of columns after which the others have the opposite direction, as for `ORDER BY priority DESC, id`.
    pub(crate) turn: Option<usize>,
    /// The number of rows that it leaves out at its start. Only a scan of constant ranges has one.
    pub(crate) offset: usize,
    /// The number of rows after which the consumer probably stops.
    pub(crate) expected: Option<usize>,
    /// The work of later operators that the stores can begin.
    pub(crate) pushed: Pushed,
}

/// The work that the stores [begin](super::pushed) for a scan.
#[derive(Debug, Default)]
pub(crate) struct Pushed {
    /// Conditions that all rows of the result satisfy.
    pub(crate) conditions: Vec<Expr>,
    /// Further ones, which they can check once the results of their subqueries are known.
    pub(crate) pending: Vec<Expr>,
    /// It applies only while the stores check all `pending` conditions.
    pub(crate) reduction: Option<Reduction>,
    /// Whether only the server can check some conditions, so that the stores cannot tell which rows count.
    pub(super) is_partial: bool,
}

impl Pushed {
    pub(crate) fn is_empty(&self) -> bool {
        self.conditions.is_empty() && self.reduction.is_none()
    }
}

#[derive(Debug)]
pub(crate) enum Reduction {
    Top(Vec<SortKey>, usize),
    /// The keys of groups, and each aggregate with its argument. Without aggregates, it only drops repeated rows.
    Groups(Vec<Expr>, Vec<(Fold, Expr)>),
}

/// Groups of keys of which a scan needs only the first row.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Leap {
    /// The number of columns that are equal within a group.
    pub(crate) columns: usize,
    /// Whether it also needs the first row in which the next column is not null.
    pub(crate) has_extreme: bool,
    pub(crate) needs_last: bool,
}

impl Scan {
    /// Returns a scan of all rows.
    pub(crate) fn full(source: &TableRef, index: Option<usize>) -> Scan {
        Scan {
            source: source.clone(),
            index,
            bounds: Vec::new(),
            branches: Vec::new(),
            leap: None,
            is_reverse: false,
            turn: None,
            offset: 0,
            expected: None,
            pushed: Pushed::default(),
        }
    }

    /// Returns the positions of the columns of its key.
    pub(crate) fn key_columns(&self) -> &[usize] {
        let table = &self.source.table;
        self.index.map_or(&table.primary_key, |at| &table.indexes[at].columns)
    }

    /// Returns the positions of the columns that can have bounds. The entries of an index that is not unique continue with
    /// the primary key.
    pub(crate) fn boundable_columns(&self) -> impl Iterator<Item = usize> {
        let (table, own) = (&self.source.table, self.key_columns());
        let has_handle = self.index.is_some_and(|at| !table.indexes[at].is_unique);
        let handle = table.primary_key.iter().take_while(move |it| has_handle && !own.contains(it));
        own.iter().chain(handle).copied()
    }

    /// Returns the lists of bounds whose keys it reads.
    pub(crate) fn alternatives(&self) -> &[Vec<Bounds>] {
        if self.branches.is_empty() { std::slice::from_ref(&self.bounds) } else { &self.branches }
    }

    /// Whether its bounds read no other row.
    pub(crate) fn is_constant(&self) -> bool {
        self.bounds.iter().all(Bounds::is_constant)
    }

    /// Whether it should pass over some rows by their keys alone, if no filter follows it.
    pub(crate) fn can_skip(&self, rows: usize) -> bool {
        let is_plain = self.leap.is_none() && self.turn.is_none() && !self.source.is_locking;
        rows >= SKIPPED_MIN && is_plain && self.is_constant() && !self.is_point_get()
    }

    /// Returns the bounds that hold even if the values of a subquery do not fit in memory.
    pub(crate) fn bounds_before_subquery(&self) -> &[Bounds] {
        &self.bounds[..self.bounds.iter().take_while(|it| !it.has_subquery()).count()]
    }

    /// Whether the bounds name one whole key.
    pub(crate) fn is_one_row(&self) -> bool {
        let is_one = |bounds: &[Bounds]| bounds.iter().all(|it| it.points() == Some(1));
        self.is_point_get() && matches!(self.alternatives(), [only] if is_one(only))
    }

    /// Whether it scans an index whose entries have the values of all wanted columns, by their positions.
    pub(crate) fn covers(&self, is_wanted: impl Fn(usize) -> bool) -> bool {
        let table = &self.source.table;
        let is_in = |key: &[usize], column: usize| {
            let mut found =
                key.iter().take_while(|at| entry::is_delimited(&table.columns[**at].ty));
            entry::is_readable(&table.columns[column].ty) && found.any(|at| *at == column)
        };
        let has = |column| is_in(self.key_columns(), column) || is_in(&table.primary_key, column);
        self.index.is_some() && (0..table.columns.len()).all(|at| !is_wanted(at) || has(at))
    }

    /// Whether it scans an index in whose keys the handles can be found, so that the stores need not read the values. Those lie
    /// scattered in the log of bitcask.
    pub(crate) fn has_handles_in_keys(&self) -> bool {
        let table = &self.source.table;
        self.index.is_some_and(|at| !table.indexes[at].is_unique)
            && self.key_columns().iter().all(|at| entry::is_delimited(&table.columns[*at].ty))
    }

    /// Returns the handle of the row of an index entry, whose value may have been left out.
    pub(crate) fn handle<'e>(&self, entry: &'e [u8], value: &'e [u8]) -> Result<&'e [u8]> {
        if !self.has_handles_in_keys() {
            return Ok(value);
        }
        let mut cells = entry.get(key::INDEX_PREFIX_BYTES..).unwrap_or_default();
        match self.key_columns().iter().all(|_| entry::take(&mut cells).is_some()) {
            true => Ok(cells),
            false => {
                Err(Error::corrupt(&format!("an index entry of '{}'", self.source.table.name)))
            }
        }
    }

    /// Returns the key of the row of an index entry.
    pub(crate) fn row_key(&self, (entry, value): &(Bytes, Bytes)) -> Result<Bytes> {
        Ok(key::row_key(self.source.table.id, self.handle(entry, value)?).into())
    }

    /// Whether the bounds name whole keys, which are fetched instead of scanned.
    pub(crate) fn is_point_get(&self) -> bool {
        let is_whole = |bounds: &Vec<Bounds>| {
            bounds.len() == self.key_columns().len().max(1)
                && bounds.iter().all(|it| it.points().is_some())
        };
        self.index.is_none_or(|at| self.source.table.indexes[at].is_unique)
            && self.alternatives().iter().all(is_whole)
    }
}
