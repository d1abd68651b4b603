//! The statements `PREPARE` and `EXECUTE`, with which scripts build SQL. Drivers prepare through the protocol.

use super::Session;
use super::data::Request;
use crate::datum::PACKET_BYTES_MAX;
use crate::error::{Error, Result, bail, error};
use crate::result::{Done, Sink};
use crate::syntax::Script;
use crate::syntax::ast::{Expr, Statement};

/// Maximum number of named statements of a session.
const NAMED_MAX: usize = 1024;

impl Session {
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
        let kept: usize = self.named.iter().map(|(name, (text, _))| name.len() + text.len()).sum();
        if self.named.len() == NAMED_MAX || kept + name.len() + text.len() > PACKET_BYTES_MAX {
            bail!(TooManyStatements, "Too many prepared statements, or too large ones; close some");
        }
        let dialect = self.variables.dialect();
        let parsed = Script::in_dialect(&text, dialect)?.only()?;
        if matches!(parsed.statement, Statement::Prepare(..) | Statement::Execute(..)) {
            return Err(Error::unsupported("PREPARE or EXECUTE in a prepared statement"));
        }
        self.describe(&parsed)?;
        self.named.insert(name.to_owned(), (text, dialect));
        Ok(())
    }

    pub(super) fn execute_named(
        &mut self,
        name: &str,
        values: &[Expr],
        request: Request<'_>,
        sink: &mut dyn Sink,
    ) -> Result<Done> {
        let (text, dialect) = self.named.get(name).ok_or_else(|| unknown(name))?;
        let parsed = Script::in_dialect(text, *dialect)?.only()?;
        let values =
            values.iter().map(|value| self.evaluate(value, request).map(|it| it.to_public()));
        let values = values.collect::<Result<Vec<_>>>()?;
        self.execute_as(&parsed, &parsed.summary, &values, sink)
    }
}

fn unknown(name: &str) -> Error {
    error!(UnknownStatement, "Unknown prepared statement handler ({name:.64})")
}
