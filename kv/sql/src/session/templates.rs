//! Statements that arrive as text, and the parsed [templates](Template) of recent ones: [`Templates`].

use std::collections::HashMap;
use std::sync::Arc;

use super::Session;
use crate::error::{Result, public};
use crate::result::{Done, Sink};
use crate::syntax::{Parsed, Script, Template};

/// Maximum number of templates of a session. When it is reached, those that were not used twice are dropped.
const TEMPLATES_MAX: usize = 128;

/// Maximum bytes of a text in the process list and the log.
const SUMMARY_BYTES_MAX: usize = 1024;

/// Parsed statements by their templates, each with whether it was used again.
#[derive(Default)]
pub(super) struct Templates(HashMap<Vec<u8>, (Arc<Parsed>, bool)>);

impl Templates {
    fn parse(&mut self, text: Vec<u8>) -> Option<Arc<Parsed>> {
        if let Some((parsed, is_reused)) = self.0.get_mut(&text) {
            *is_reused = true;
            return Some(parsed.clone());
        }
        let parsed = Arc::new(Script::new(&text).ok()?.only_statement().ok()?);
        while self.0.len() >= TEMPLATES_MAX {
            self.0.retain(|_, (_, is_reused)| std::mem::take(is_reused));
        }
        self.0.insert(text, (parsed.clone(), false));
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
                let parsed = Script::new(text)?.only().inspect_err(|it| self.note_failure(it))?;
                self.execute(&parsed, &[], sink)
            }
        }
    }

    /// Returns `None`, and does nothing, if the text has no valid template.
    pub(crate) fn execute_by_template(
        &mut self,
        text: &[u8],
        sink: &mut dyn Sink,
    ) -> Option<Result<Done>> {
        let template = Template::of(text)?;
        let parsed = self.templates.parse(template.text)?;
        let summary = String::from_utf8_lossy(text.trim_ascii());
        let summary = &summary[..summary.floor_char_boundary(SUMMARY_BYTES_MAX)];
        Some(self.execute_as(&parsed, summary, &template.parameters, sink))
    }
}
