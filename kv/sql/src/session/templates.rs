//! Statements that arrive as text. Those with the same [`Template`] are parsed and planned once.

use std::borrow::Cow;

use super::Session;
use crate::error::{Result, public};
use crate::output::{Output, ToSink};
use crate::result::{Done, Sink};
use crate::syntax::ast::Origin;
use crate::syntax::{Parsed, Script, Template};

/// Maximum bytes of a text in the process list and the log.
const SUMMARY_BYTES_MAX: usize = 1024;

impl Session {
    /// Parses and executes a single statement. Statements that differ only in the values that they compare or store share
    /// their plan, as the executions of a prepared one do.
    ///
    /// # Errors
    /// As [`Script::only_statement`] and [`Session::execute`].
    pub fn execute_text(&mut self, text: &[u8], sink: &mut dyn Sink) -> public::Result<Done> {
        match self.execute_by_template(text, &mut ToSink::new(sink)) {
            Some(result) => Ok(result?),
            None => {
                let script = Script::in_dialect(text, self.settings().dialect)?;
                let parsed = script.only().inspect_err(|it| self.note_failure(it))?;
                self.execute(&parsed, &[], sink)
            }
        }
    }

    /// Parses the next statement of a script under the session's `sql_mode`.
    ///
    /// # Errors
    /// As [`Script::next_statement`].
    pub fn parse_next(&self, script: &mut Script<'_>) -> public::Result<Parsed> {
        Ok(script.next_in(self.settings().dialect)?)
    }

    /// Returns `None`, and does nothing, if the text has no valid template.
    pub(crate) fn execute_by_template(
        &mut self,
        text: &[u8],
        output: &mut dyn Output,
    ) -> Option<Result<Done>> {
        let dialect = self.settings().dialect;
        let template = Template::of(text, dialect)?;
        let parsed = self.instance.texts.parse(template.text, dialect, Origin::Template).ok()?;
        let summary = &summary(text.trim_ascii());
        Some(self.execute_as(&parsed, summary, &template.parameters, output))
    }
}

/// Returns the beginning of a text, for the process list and the log.
fn summary(text: &[u8]) -> Cow<'_, str> {
    let is_start = |at: &usize| text.get(*at).is_none_or(|byte| !matches!(byte, 0x80..0xc0));
    let start = &text[..(0..=SUMMARY_BYTES_MAX.min(text.len())).rfind(is_start).unwrap_or(0)];
    // The lossy conversion alone would check byte by byte.
    str::from_utf8(start).map_or_else(|_| String::from_utf8_lossy(start), Cow::Borrowed)
}
