//! The character sets in which a client sends and receives text.
//!
//! Statements are parsed as UTF-8. In `latin1`, which some clients choose from their locale, they must be ASCII.

use super::Session;
use crate::datum::charset::to_latin1;
use crate::datum::{Charset, Collation, Value};
use crate::error::{Error, Result, public};
use crate::output::{Heading, Output};
use crate::syntax::Parsed;

/// Converts the text of rows to `character_set_results`.
pub(super) struct Encoder<'a> {
    output: &'a mut dyn Output,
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

    pub(super) fn encoder<'a>(&self, output: &'a mut dyn Output) -> Encoder<'a> {
        Encoder { output, charset: self.settings().results_charset }
    }
}

impl Output for Encoder<'_> {
    fn heading(&mut self, heading: &Heading) -> Result<()> {
        self.output.heading(heading)
    }

    fn row(&mut self, heading: &Heading, row: &[Value]) -> Result<()> {
        let may_change = |value: &Value| {
            matches!(value, Value::Text(..) | Value::Json(_)) && !value.to_bytes().is_ascii()
        };
        if self.charset == Charset::Utf8mb4 || !row.iter().any(may_change) {
            return self.output.row(heading, row);
        }
        let encode = |value: &Value| match self.charset {
            _ if !may_change(value) => value.clone(),
            Charset::Latin1 => to_latin1(&value.to_text()).into(),
            charset => {
                let collation =
                    if let Value::Text(_, it) = value { *it } else { Collation::Binary };
                Value::Text(charset.restrict(&value.to_text()).into(), collation)
            }
        };
        self.output.row(heading, &row.iter().map(encode).collect::<Vec<_>>())
    }
}
