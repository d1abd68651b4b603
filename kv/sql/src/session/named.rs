//! The statements `PREPARE` and `EXECUTE`, with which scripts build SQL. Drivers prepare through the protocol.

use std::sync::Arc;

use super::Session;
use super::data::Request;
use crate::datum::PACKET_BYTES_MAX;
use crate::error::{Error, Result, bail, error};
use crate::output::Output;
use crate::result::Done;
use crate::syntax::ast::{Definition, Expr, Statement};
use crate::syntax::{Dialect, Parsed, Script};
use crate::value::Value;

/// Maximum number of named statements of a session.
const NAMED_MAX: usize = 1024;

/// A statement of `PREPARE`.
pub(super) struct Named {
    text: Vec<u8>,
    dialect: Dialect,
    database: Option<Arc<str>>,
}

impl Session {
    /// Executes a statement in the database that was selected when it was prepared.
    pub(crate) fn execute_prepared(
        &mut self,
        parsed: &Parsed,
        database: Option<&str>,
        parameters: &[Value],
        output: &mut dyn Output,
    ) -> Result<Done> {
        if self.database.as_deref() == database || matches!(parsed.statement, Statement::Use(_)) {
            return self.execute_as(parsed, &parsed.summary, parameters, output);
        }
        let selected = std::mem::replace(&mut self.database, database.map(str::to_owned));
        let result = self.execute_as(parsed, &parsed.summary, parameters, output);
        let is_dropped = |selected: &String| {
            matches!(&parsed.statement, Statement::Define(it)
                if matches!(&**it, Definition::DropDatabase { name, .. } if name == selected))
        };
        self.database = selected.filter(|it| result.is_err() || !is_dropped(it));
        self.publish(None);
        result
    }

    /// Checks a text and keeps it under a name; without a text, forgets the name.
    pub(super) fn prepare_named(
        &mut self,
        name: &str,
        text: Option<&Expr>,
        request: Request<'_>,
    ) -> Result<()> {
        let old = self.named.remove(name);
        let Some(text) = text else { return old.map(drop).ok_or_else(|| unknown(name)) };
        let text = self.evaluate(text, request)?.to_bytes().to_vec();
        let kept: usize = self.named.iter().map(|(name, it)| name.len() + it.text.len()).sum();
        if self.named.len() == NAMED_MAX || kept + name.len() + text.len() > PACKET_BYTES_MAX {
            bail!(TooManyStatements, "Too many prepared statements, or too large ones; close some");
        }
        let dialect = self.settings().dialect;
        let parsed = Script::in_dialect(&text, dialect)?.only()?;
        if matches!(parsed.statement, Statement::Prepare(..) | Statement::Execute(..)) {
            return Err(Error::unsupported("PREPARE or EXECUTE in a prepared statement"));
        }
        self.describe(&parsed)?;
        self.named.insert(name.to_owned(), Named { text, dialect, database: self.database() });
        Ok(())
    }

    pub(super) fn execute_named(
        &mut self,
        name: &str,
        values: &[Expr],
        request: Request<'_>,
        output: &mut dyn Output,
    ) -> Result<Done> {
        let Named { text, dialect, database } =
            self.named.get(name).ok_or_else(|| unknown(name))?;
        let (parsed, database) = (Script::in_dialect(text, *dialect)?.only()?, database.clone());
        let values =
            values.iter().map(|value| self.evaluate(value, request).map(|it| it.to_public()));
        let values = values.collect::<Result<Vec<_>>>()?;
        self.execute_prepared(&parsed, database.as_deref(), &values, output)
    }
}

fn unknown(name: &str) -> Error {
    error!(UnknownStatement, "Unknown prepared statement handler ({name:.64})")
}
