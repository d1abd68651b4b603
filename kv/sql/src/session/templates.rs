//! Statements that arrive as text, and the parsed [templates](Template) of recent ones: [`Templates`].

use std::sync::Arc;

use foldhash::HashMap;

use super::Session;
use crate::error::{Result, public};
use crate::result::{Done, Sink};
use crate::syntax::{self, Dialect, Parsed, Script, Template};

/// Maximum number of templates of a session. When it is reached, those that were not used twice are dropped.
const TEMPLATES_MAX: usize = 128;

/// Maximum bytes of a text in the process list and the log.
const SUMMARY_BYTES_MAX: usize = 1024;

/// Parsed statements by their templates and dialects, each with whether it was used again.
#[derive(Default)]
pub(super) struct Templates(HashMap<(Vec<u8>, Dialect), (Arc<Parsed>, bool)>);

impl Templates {
    fn parse(&mut self, key: (Vec<u8>, Dialect)) -> Option<Arc<Parsed>> {
        if let Some((parsed, is_reused)) = self.0.get_mut(&key) {
            *is_reused = true;
            return Some(parsed.clone());
        }
        let parsed = Arc::new(syntax::template(&key.0, key.1).ok()?);
        while self.0.len() >= TEMPLATES_MAX {
            self.0.retain(|_, (_, is_reused)| std::mem::take(is_reused));
        }
        self.0.insert(key, (parsed.clone(), false));
        Some(parsed)
    }
}

impl Session {
    /// Parses and executes a single statement. Statements that differ only in the values that they compare or store share
    /// their plan, as the executions of a prepared one do.
    ///
    /// # Errors
    /// As [`Script::only_statement`] and [`Session::execute`].
    pub fn execute_text(&mut self, text: &[u8], sink: &mut dyn Sink) -> public::Result<Done> {
        match self.execute_by_template(text, sink) {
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
        sink: &mut dyn Sink,
    ) -> Option<Result<Done>> {
        let dialect = self.settings().dialect;
        let template = Template::of(text, dialect)?;
        let parsed = self.templates.parse((template.text, dialect))?;
        let summary = String::from_utf8_lossy(text.trim_ascii());
        let summary = &summary[..summary.floor_char_boundary(SUMMARY_BYTES_MAX)];
        Some(self.execute_as(&parsed, summary, &template.parameters, sink))
    }
}
