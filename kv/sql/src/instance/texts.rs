//! The parsed forms of the statements that a server has lately received: [`Texts`].
//!
//! Many programs open a connection for each request, or prepare a statement for each execution. A text that any session has sent
//! is not parsed again, and its [plans](super::plans) are found by its id.

use std::sync::Arc;

use super::shared::Shared;
use crate::error::Result;
use crate::syntax::ast::{Origin, Statement};
use crate::syntax::{self, Dialect, Parsed, TEXT_BYTES_MAX};

/// Maximum bytes of all texts. Their trees take ten to fifty times as much.
const BYTES_MAX: u64 = 2 << 20;

/// Overhead that is added to the weight of each text, in bytes.
const ENTRY_BYTES: usize = 64;

/// Cache of parsed statements, keyed by text, dialect and the origin of the placeholders.
pub(crate) struct Texts(Shared<(Vec<u8>, Dialect, Origin), Arc<Parsed>>);

impl Texts {
    pub(super) fn new() -> Texts {
        Texts(Shared::new(BYTES_MAX))
    }

    /// Parses a single statement: a [template](syntax::Template), or one that a client prepares.
    pub(crate) fn parse(
        &self,
        text: Vec<u8>,
        dialect: Dialect,
        origin: Origin,
    ) -> Result<Arc<Parsed>> {
        let key = (text, dialect, origin);
        if let Some(parsed) = self.0.get(&key) {
            return Ok(parsed);
        }
        let (mut parsed, bytes) = (syntax::single(&key.0, dialect, origin)?, key.0.len());
        // Other statements are rare, and may contain passwords.
        parsed.is_shared = bytes <= TEXT_BYTES_MAX
            && matches!(parsed.statement, Statement::Data(_) | Statement::Control(_));
        let parsed = Arc::new(parsed);
        if parsed.is_shared {
            self.0.insert(key, parsed.clone(), ENTRY_BYTES + bytes);
        }
        Ok(parsed)
    }
}
