//! The prepared statements of a connection: [`Statements`].

use std::collections::BTreeMap;
use std::sync::Arc;

use foldhash::HashMap;

use super::request;
use crate::error::{Result, bail, error};
use crate::syntax::Parsed;
use crate::value::{PACKET_BYTES_MAX, Value};

/// Limits of the statements: their number, and the bytes of their texts.
const STATEMENTS_MAX: usize = 16_382;
const STATEMENT_BYTES_MAX: usize = 8 << 20;

#[derive(Default)]
pub(super) struct Statements {
    by_id: HashMap<u64, Prepared>,
    last_id: u32,
    /// Parameters that were sent in advance, by statement and position.
    long_data: HashMap<u64, BTreeMap<usize, Vec<u8>>>,
}

struct Prepared {
    parsed: Arc<Parsed>,
    database: Option<Arc<str>>,
    text_bytes: usize,
    types: Vec<[u8; 2]>,
}

/// A statement with the parameters of one execution.
pub(super) struct Bound {
    pub(super) parsed: Arc<Parsed>,
    /// The database in which it was prepared.
    pub(super) database: Option<Arc<str>>,
    pub(super) values: Vec<Value>,
}

impl Statements {
    /// Fails unless there is room for one more statement of this size.
    pub(super) fn check_room(&self, text_bytes: usize) -> Result<()> {
        let bytes = text_bytes + self.by_id.values().map(|it| it.text_bytes).sum::<usize>();
        if self.by_id.len() == STATEMENTS_MAX || bytes > STATEMENT_BYTES_MAX {
            bail!(TooManyStatements, "Too many prepared statements, or too large ones; close some");
        }
        Ok(())
    }

    /// Adds a statement, and returns its id.
    pub(super) fn add(
        &mut self,
        parsed: Arc<Parsed>,
        database: Option<Arc<str>>,
        text_bytes: usize,
    ) -> u32 {
        self.last_id = self.last_id.wrapping_add(1);
        let prepared = Prepared { parsed, database, text_bytes, types: Vec::new() };
        self.by_id.insert(self.last_id.into(), prepared);
        self.last_id
    }

    /// Decodes the parameters of an execution. Those that were sent in advance are used up, even if this fails.
    pub(super) fn bind(&mut self, id: u64, parameters: &[u8]) -> Result<Bound> {
        let long_data = self.long_data.remove(&id).unwrap_or_default();
        let Prepared { parsed, database, types, .. } = self.get(id)?;
        let values = request::parameters(parameters, parsed.parameters, types, &long_data)?;
        Ok(Bound { parsed: parsed.clone(), database: database.clone(), values })
    }

    /// Takes a part of a parameter in advance. One of an unknown statement or parameter is ignored.
    pub(super) fn append(&mut self, id: u64, parameter: usize, data: &[u8]) -> Result<()> {
        let held: usize = self.long_data.values().flat_map(BTreeMap::values).map(Vec::len).sum();
        if held + data.len() > PACKET_BYTES_MAX {
            bail!(PacketTooLarge, "Parameters are bigger than 'max_allowed_packet' bytes");
        }
        if self.get(id).is_ok_and(|it| parameter < it.parsed.parameters) {
            self.long_data.entry(id).or_default().entry(parameter).or_default().extend(data);
        }
        Ok(())
    }

    /// Drops the parameters of a statement that were sent in advance.
    pub(super) fn reset(&mut self, id: u64) -> Result<()> {
        self.long_data.remove(&id);
        self.get(id).map(drop)
    }

    pub(super) fn close(&mut self, id: u64) {
        self.by_id.remove(&id);
        self.long_data.remove(&id);
    }

    /// Closes all statements. Their ids are not used again.
    pub(super) fn clear(&mut self) {
        self.by_id.clear();
        self.long_data.clear();
    }

    fn get(&mut self, id: u64) -> Result<&mut Prepared> {
        self.by_id
            .get_mut(&id)
            .ok_or_else(|| error!(UnknownStatement, "Unknown prepared statement handler ({id})"))
    }
}
