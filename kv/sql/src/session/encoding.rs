//! The character sets in which a client sends and receives text.
//!
//! Statements are parsed as UTF-8. In `latin1`, which some clients choose from their locale, they must be ASCII.

use std::borrow::Cow;

use super::Session;
use crate::datum::charset::to_latin1;
use crate::datum::{Charset, Collation};
use crate::error::{Error, Result, public};
use crate::result::{ResultColumn, Sink};
use crate::syntax::Parsed;
use crate::value::Value;

/// Converts the text of rows to `character_set_results`.
pub(super) struct Encoder<'a> {
    sink: &'a mut dyn Sink,
    charset: Charset,
}

impl Session {
    /// Applies the collation that a client has named by its id in the handshake, as `SET NAMES` does. Call it after
    /// [`Session::log_in`], which resets all variables.
    ///
    /// # Errors
    /// The collation is not implemented.
    pub fn set_client_collation(&mut self, id: u16) -> public::Result<()> {
        // Some clients send no choice at all.
        let id = if id == 0 { Collation::NAMED[0].2 } else { id };
        let found = Collation::NAMED.iter().find(|it| it.2 == id);
        let (collation, name, _) = found.ok_or_else(|| {
            Error::unsupported(&format!("the collation with id {id}; connect with utf8mb4"))
        })?;
        self.variables.set("collation_connection", Some((*name).into()))?;
        self.variables.set("character_set_client", Some(collation.charset().name().into()))?;
        Ok(self.variables.set("character_set_results", Some(collation.charset().name().into()))?)
    }

    /// Fails if a statement would mean something else in the character set of the client.
    pub(super) fn check_encoding(&self, parsed: &Parsed, parameters: &[Value]) -> Result<()> {
        let is_ascii = |value: &Value| match value {
            Value::Text(text, _) => text.is_ascii(),
            Value::Bytes(bytes) => bytes.is_ascii(),
            _ => true,
        };
        if self.settings().client_charset == Charset::Latin1
            && !(parsed.is_ascii && parameters.iter().all(is_ascii))
        {
            return Err(Error::unsupported(
                "characters beyond ASCII from a client in latin1; use SET NAMES utf8mb4",
            ));
        }
        Ok(())
    }

    pub(super) fn encoder<'a>(&self, sink: &'a mut dyn Sink) -> Encoder<'a> {
        Encoder { sink, charset: self.settings().results_charset }
    }
}

impl Sink for Encoder<'_> {
    fn columns(&mut self, columns: Vec<ResultColumn>) -> public::Result<()> {
        self.sink.columns(columns)
    }

    fn row(&mut self, row: &[Value]) -> public::Result<()> {
        let is_ascii = |value: &Value| !matches!(value, Value::Text(text, _) if !text.is_ascii());
        if self.charset == Charset::Utf8mb4 || row.iter().all(is_ascii) {
            return self.sink.row(row);
        }
        let encode = |value: &Value| match (value, self.charset) {
            (Value::Text(text, _), Charset::Latin1) if !text.is_ascii() => to_latin1(text).into(),
            (Value::Text(text, collation), charset)
                if let Cow::Owned(text) = charset.restrict(text) =>
            {
                Value::Text(text.into(), *collation)
            }
            _ => value.clone(),
        };
        self.sink.row(&row.iter().map(encode).collect::<Vec<_>>())
    }
}
