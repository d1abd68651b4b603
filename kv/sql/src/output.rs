//! Delivers the rows of a statement to its client: [`Output`].
//!
//! A [`Sink`] takes the public forms of values, which cost an allocation for each decimal, and a copy of all columns. The server's
//! own connections need neither.

use std::sync::OnceLock;

use crate::datum::{Type, Value};
use crate::error::Result;
use crate::result::{ResultColumn, Rows, Sink};
use crate::value;

/// Takes the rows of a statement.
pub(crate) trait Output {
    /// Takes the columns, once before all rows.
    fn heading(&mut self, heading: &Heading) -> Result<()>;

    /// Takes a row under that heading.
    fn row(&mut self, heading: &Heading, row: &[Value]) -> Result<()>;

    /// Takes a whole result.
    fn rows(&mut self, Rows { columns, rows }: Rows) -> Result<()> {
        let heading = Heading::new(columns);
        self.heading(&heading)?;
        rows.iter()
            .try_for_each(|row| self.row(&heading, &Vec::from_iter(row.iter().map(Value::from))))
    }
}

/// The columns of a result, which all executions of a plan share.
#[derive(Debug, Default)]
pub(crate) struct Heading {
    pub(crate) columns: Vec<ResultColumn>,
    pub(crate) types: Vec<Type>,
    /// The encoded column definitions for UTF-8 clients. The first execution fills them in.
    pub(crate) encoded: OnceLock<Vec<Vec<u8>>>,
}

/// Passes a result on to a user of the library.
pub(crate) struct ToSink<'a> {
    sink: &'a mut dyn Sink,
    row: Vec<value::Value>,
}

impl Heading {
    pub(crate) fn new(columns: Vec<ResultColumn>) -> Heading {
        let types = columns.iter().map(|it| Type::from(&it.ty)).collect();
        Heading { columns, types, encoded: OnceLock::new() }
    }
}

impl ToSink<'_> {
    pub(crate) fn new(sink: &mut dyn Sink) -> ToSink<'_> {
        ToSink { sink, row: Vec::new() }
    }
}

impl Output for ToSink<'_> {
    fn heading(&mut self, heading: &Heading) -> Result<()> {
        Ok(self.sink.columns(heading.columns.clone())?)
    }

    fn row(&mut self, heading: &Heading, row: &[Value]) -> Result<()> {
        self.row.clear();
        self.row.extend(row.iter().zip(&heading.columns).map(|(it, of)| it.to_public_as(&of.ty)));
        Ok(self.sink.row(&self.row)?)
    }
}
