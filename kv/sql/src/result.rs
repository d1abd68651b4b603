//! Results of statements: rows go to a [`Sink`] as they are found, and [`Done`] follows.

use crate::datum;
use crate::error::public::Result;
use crate::plan::Field;
use crate::value::{Type, Value};

/// Takes the rows of a statement.
pub trait Sink {
    /// Takes the columns, once before all rows.
    ///
    /// # Errors
    /// The client is gone, and the statement is given up.
    fn columns(&mut self, columns: Vec<ResultColumn>) -> Result<()>;

    /// Takes a row, with a value for each column.
    ///
    /// # Errors
    /// As [`Sink::columns`].
    fn row(&mut self, row: &[Value]) -> Result<()>;
}

/// A column of a result.
#[derive(Clone, Debug, Default)]
pub struct ResultColumn {
    /// Its name or alias.
    pub name: String,
    /// Its type.
    pub ty: Type,
    /// The name or alias of its table; empty if it is computed.
    pub table: String,
    /// The names of the database, the table and the column where it is stored; empty if it is computed.
    pub origin: [String; 3],
    /// Whether it is declared `NOT NULL`, and not in an outer join.
    pub is_not_null: bool,
    /// Whether it belongs to a primary key.
    pub is_primary_key: bool,
    /// Whether it is an `AUTO_INCREMENT` column.
    pub is_auto_increment: bool,
}

/// A result in memory.
#[derive(Clone, Debug, Default)]
pub struct Rows {
    /// Its columns; none if the statement has no result.
    pub columns: Vec<ResultColumn>,
    /// Its rows.
    pub rows: Vec<Vec<Value>>,
}

/// Summary of a completed statement.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Done {
    /// The number of rows that were changed, as MySQL counts them.
    pub affected_rows: u64,
    /// The number of rows that were set to the values that they had.
    pub unchanged_rows: u64,
    /// The first value that `AUTO_INCREMENT` generated, or else the last explicit value, or 0.
    pub last_insert_id: u64,
    /// A summary for people, such as `Rows matched: 1  Changed: 1  Warnings: 0`.
    pub info: String,
}

impl Sink for Rows {
    fn columns(&mut self, columns: Vec<ResultColumn>) -> Result<()> {
        self.columns = columns;
        Ok(())
    }

    fn row(&mut self, row: &[Value]) -> Result<()> {
        self.rows.push(row.to_vec());
        Ok(())
    }
}

impl Rows {
    /// Returns a result whose types are those of its first row.
    pub(crate) fn new(names: &[&str], rows: Vec<Vec<datum::Value>>) -> Rows {
        let ty = |at: usize| {
            rows.first().map_or(Type::TEXT, |row| datum::Type::of(&row[at]).to_public())
        };
        let columns = names.iter().enumerate().map(|(at, name)| ResultColumn {
            name: (*name).to_owned(),
            ty: ty(at),
            ..ResultColumn::default()
        });
        Rows { columns: columns.collect(), rows: rows.iter().map(|it| public_row(it)).collect() }
    }
}

impl ResultColumn {
    pub(crate) fn of(field: &Field) -> ResultColumn {
        let Field { name, ty, qualifier: table, is_not_null, origin, .. } = field.clone();
        let mut column = ResultColumn {
            name,
            ty: ty.to_public(),
            table,
            is_not_null,
            ..ResultColumn::default()
        };
        if let Some((table, at)) = origin {
            column.origin = [&table.name.database, &table.name.table, &table.columns[at].name]
                .map(String::clone);
            column.is_primary_key = table.primary_key.contains(&at);
            column.is_auto_increment = table.columns[at].is_auto_increment;
        }
        column
    }
}

/// Returns a row as a [`Sink`] takes it.
fn public_row(row: &[datum::Value]) -> Vec<Value> {
    row.iter().map(datum::Value::to_public).collect()
}
