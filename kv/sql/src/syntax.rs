//! MySQL's dialect: from the bytes of a statement to its tree, by recursive descent.
//!
//! The parser accepts only what is executed, so no clause is silently ignored, except for most hints and for storage options.
//! It bounds the depth of trees, which later passes walk recursively.

pub(crate) mod ast;
mod dialect;
mod lexer;
mod parser;

mod account;
mod admin;
mod call;
mod charset;
mod data_type;
mod definition;
mod expression;
mod hint;
mod key;
mod load;
mod normal;
mod query;
mod statement;
mod template;

use crate::error::{Result, public};
pub(crate) use charset::old_collation;
pub(crate) use dialect::Dialect;
pub(crate) use normal::{is_enclosed, normal_form, requoted};
use parser::Parser;
pub(crate) use template::{TEXT_BYTES_MAX, Template};

/// A parsed statement.
#[derive(Debug)]
pub struct Parsed {
    /// No other statement of the process has it.
    pub(crate) id: u64,
    /// Whether the server keeps it for all sessions that send its text.
    pub(crate) is_shared: bool,
    pub(crate) statement: ast::Statement,
    /// The number of its `?`.
    pub(crate) parameters: usize,
    /// Whether it names a table. If not, a query needs no cluster.
    pub(crate) has_tables: bool,
    /// Whether its text means the same in all character sets.
    pub(crate) is_ascii: bool,
    /// Whether it has `FOR UPDATE` or the like.
    pub(crate) locking: Option<ast::Locking>,
    /// The limit of its hint `MAX_EXECUTION_TIME`.
    pub(crate) time_limit: Option<std::time::Duration>,
    /// The beginning of its text, for logs and the process list. It contains no password.
    pub(crate) summary: String,
    /// The beginning of its text without literals, by which statements are grouped.
    pub(crate) shape: String,
}

impl Parsed {
    /// Returns the name of the file of `LOAD DATA LOCAL`. Its content is the statement's only parameter.
    #[must_use]
    pub fn local_file(&self) -> Option<&str> {
        match &self.statement {
            ast::Statement::Data(data) if let ast::Data::Load(load) = &**data => Some(&load.file),
            _ => None,
        }
    }
}

/// The statements of a text, which are separated by semicolons.
#[derive(Debug)]
pub struct Script<'a>(Parser<'a>);

impl<'a> Script<'a> {
    /// Splits a text into tokens. It need not be UTF-8 within string literals.
    ///
    /// # Errors
    /// A string or a comment does not end.
    pub fn new(text: &'a [u8]) -> public::Result<Script<'a>> {
        Ok(Script::in_dialect(text, Dialect::default())?)
    }

    pub(crate) fn in_dialect(text: &'a [u8], dialect: Dialect) -> Result<Script<'a>> {
        Ok(Script(Parser::new(text, dialect)?))
    }

    /// Parses the next statement, regardless of any `sql_mode`: see [`Session::parse_next`](crate::Session::parse_next).
    ///
    /// # Errors
    /// It is not valid, or not supported.
    pub fn next_statement(&mut self) -> public::Result<Parsed> {
        Ok(self.next()?)
    }

    /// Parses the only statement.
    ///
    /// # Errors
    /// As [`Script::next_statement`]; or more statements follow.
    pub fn only_statement(self) -> public::Result<Parsed> {
        Ok(self.only()?)
    }

    pub(crate) fn next(&mut self) -> Result<Parsed> {
        self.0.parsed()
    }

    pub(crate) fn next_in(&mut self, dialect: Dialect) -> Result<Parsed> {
        self.0.switch_to(dialect)?;
        self.next()
    }

    pub(crate) fn only(self) -> Result<Parsed> {
        self.0.whole(Parser::parsed)
    }

    /// Whether all statements were parsed.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        self.0.is_finished()
    }
}

/// Parses a single statement, whose `?` are those of a client or of a [`Template`].
pub(crate) fn single(text: &[u8], dialect: Dialect, origin: ast::Origin) -> Result<Parsed> {
    let mut parser = Parser::new(text, dialect)?;
    parser.parameter_origin = origin;
    parser.whole(Parser::parsed)
}

/// Parses an expression of the catalog.
pub(crate) fn expression(text: &str) -> Result<ast::Expr> {
    Parser::of_stored(text)?.whole(Parser::expr)
}

/// Parses the query of a view.
pub(crate) fn query(text: &str) -> Result<ast::Query> {
    Parser::of_stored(text)?.whole(Parser::query)
}
