//! Conversions between RESP replies and Lua values.
//!
//! | RESP | Lua |
//! |---|---|
//! | integer, bulk string, array | number, string, sequence |
//! | simple string, error | `{ok = text}`, `{err = text}` |
//! | null | `false` in RESP2, `nil` in RESP3 |
//! | boolean, double, big number | boolean, `{double = number}`, `{big_number = digits}` |
//! | map, set | `{map = {key = value}}`, `{set = {member = true}}` |
//! | verbatim string | `{verbatim_string = {format = "txt", string = text}}` |

use std::rc::Rc;

use bytes::Bytes;
use proto::resp::{Value, Version};
use rilua::vm::state::LuaState;
use rilua::{LuaResult, Val};

use crate::run::Run;
use crate::values::{self, TableRef};
use crate::{memory, number, read_only};

/// Maximum nesting of a script's result. A deeper table is replaced by an error.
const DEPTH_MAX: usize = 200;

/// Converts the reply to a command, in the version that the script chose.
pub(crate) fn to_lua(state: &mut LuaState, run: &Run, reply: &Value) -> LuaResult<Val> {
    memory::step(state, run)?;
    let (name, value) = match reply {
        Value::Integer(integer) => return Ok(Val::Num(*integer as f64)),
        Value::Bulk(bytes) => return Ok(values::string(state, bytes)),
        Value::Boolean(boolean) => return Ok(Val::Bool(*boolean)),
        Value::Null => {
            return Ok(if run.version.get() == Version::V2 { Val::Bool(false) } else { Val::Nil });
        }
        Value::Attributed { value, .. } => return to_lua(state, run, value),
        Value::Array(elements) | Value::Push(elements) => {
            let table =
                state.gc.alloc_table(rilua::vm::table::Table::with_sizes(elements.len(), 0));
            for (index, element) in (1..).zip(elements) {
                let element = to_lua(state, run, element)?;
                values::set_index(state, table, index, element)?;
            }
            return Ok(Val::Table(table));
        }
        Value::Simple(text) => ("ok", values::string(state, text)),
        Value::Error(text) | Value::BulkError(text) => ("err", values::string(state, text)),
        Value::Double(double) => ("double", Val::Num(*double)),
        Value::BigNumber(digits) => ("big_number", values::string(state, digits)),
        Value::Map(entries) => {
            ("map", entries_to_lua(state, run, entries.iter().map(|(key, value)| (key, value)))?)
        }
        Value::Set(members) => (
            "set",
            entries_to_lua(
                state,
                run,
                members.iter().map(|member| (member, &Value::Boolean(true))),
            )?,
        ),
        Value::Verbatim { format, text } => {
            let table = values::new_table(state);
            for (name, bytes) in [("string", &text[..]), ("format", &format[..])] {
                let string = values::string(state, bytes);
                values::set_field(state, table, name, string)?;
            }
            ("verbatim_string", Val::Table(table))
        }
    };
    values::record(state, name, value)
}

/// Converts the result of a script. The reply has only types that exist in the client's `version`.
pub(crate) fn from_lua(state: &mut LuaState, value: Val, version: Version) -> LuaResult<Value> {
    Builder { run: Run::of(state), state, is_resp3: version == Version::V3, bytes: 0 }
        .value(value, 0)
}

/// Replaces line breaks, which would end a simple string or an error.
pub(crate) fn one_line(text: &[u8]) -> Bytes {
    text.iter().map(|&byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { byte }).collect()
}

fn entries_to_lua<'a>(
    state: &mut LuaState,
    run: &Run,
    entries: impl Iterator<Item = (&'a Value, &'a Value)>,
) -> LuaResult<Val> {
    let table = values::new_table(state);
    for (key, value) in entries {
        let (key, value) = (to_lua(state, run, key)?, to_lua(state, run, value)?);
        values::set(state, table, key, value)?;
    }
    Ok(Val::Table(table))
}

struct Builder<'a> {
    state: &'a mut LuaState,
    run: Rc<Run>,
    is_resp3: bool,
    /// Size of the reply so far. Shared tables and strings can make it far larger than the heap.
    bytes: usize,
}

impl Builder<'_> {
    fn value(&mut self, value: Val, depth: usize) -> LuaResult<Value> {
        self.bytes += size_of::<Value>();
        self.run.admit(self.bytes)?;
        self.run.charge(1)?;
        Ok(match value {
            Val::Num(number) => Value::Integer(number::truncate(number)),
            Val::Str(_) => self.string(value)?.map_or(Value::Null, Value::Bulk),
            // Booleans follow the version that the script chose, and then that of the client.
            Val::Bool(false) if self.run.version.get() == Version::V2 => Value::Null,
            Val::Bool(boolean) if self.run.version.get() == Version::V3 && self.is_resp3 => {
                Value::Boolean(boolean)
            }
            Val::Bool(boolean) => Value::Integer(boolean.into()),
            Val::Table(_) if depth >= DEPTH_MAX => {
                Value::Error("ERR reached lua stack limit".into())
            }
            Val::Table(table) => self.table(read_only::contents(self.state, table), depth + 1)?,
            _ => Value::Null,
        })
    }

    fn table(&mut self, table: TableRef, depth: usize) -> LuaResult<Value> {
        if values::table(self.state, table).hash_size() > 0 {
            if let Some(scalar) = self.scalar(table)? {
                return Ok(scalar);
            }
            if let Val::Table(map) = values::field(self.state, table, "map") {
                return self.map(map, depth);
            }
            if let Val::Table(set) = values::field(self.state, table, "set") {
                let members = self.entries(set, false, depth)?;
                return Ok(if self.is_resp3 { Value::Set(members) } else { Value::Array(members) });
            }
        }
        let mut elements = Vec::new();
        loop {
            match values::table(self.state, table).get_int(elements.len() as i64 + 1) {
                Val::Nil => return Ok(Value::Array(elements)),
                element => elements.push(self.value(element, depth)?),
            }
        }
    }

    /// Converts a table that stands for a single value, such as `{ok = "OK"}`.
    fn scalar(&mut self, table: TableRef) -> LuaResult<Option<Value>> {
        if let Some(text) = self.string_field(table, "err")? {
            return Ok(Some(Value::Error(one_line(&text))));
        }
        if let Some(text) = self.string_field(table, "ok")? {
            return Ok(Some(Value::Simple(one_line(&text))));
        }
        if let Val::Num(double) = values::field(self.state, table, "double") {
            let text = || Value::Bulk(number::format(double, 17).into());
            return Ok(Some(if self.is_resp3 { Value::Double(double) } else { text() }));
        }
        if let Some(digits) = self.string_field(table, "big_number")? {
            let digits = one_line(&digits);
            return Ok(Some(if self.is_resp3 {
                Value::BigNumber(digits)
            } else {
                Value::Bulk(digits)
            }));
        }
        if let Val::Table(verbatim) = values::field(self.state, table, "verbatim_string")
            && let Some(name) = self.string_field(verbatim, "format")?
            && let Some(text) = self.string_field(verbatim, "string")?
        {
            let format = std::array::from_fn(|index| name.get(index).copied().unwrap_or(b' '));
            return Ok(Some(if self.is_resp3 {
                Value::Verbatim { format, text }
            } else {
                Value::Bulk(text)
            }));
        }
        Ok(None)
    }

    fn map(&mut self, table: TableRef, depth: usize) -> LuaResult<Value> {
        let flat = self.entries(table, true, depth)?;
        if !self.is_resp3 {
            return Ok(Value::Array(flat));
        }
        let mut flat = flat.into_iter();
        Ok(Value::Map(std::iter::from_fn(|| flat.next().zip(flat.next())).collect()))
    }

    /// Returns the keys of a table, each followed by its value if `with_values`.
    fn entries(
        &mut self,
        table: TableRef,
        with_values: bool,
        depth: usize,
    ) -> LuaResult<Vec<Value>> {
        let table = read_only::contents(self.state, table);
        self.run.charge(values::table(self.state, table).estimated_memory() / size_of::<Val>())?;
        let (mut flat, mut previous) = (Vec::new(), Val::Nil);
        while let Some((key, value)) = values::next(self.state, table, previous)? {
            flat.push(self.value(key, depth)?);
            if with_values {
                flat.push(self.value(value, depth)?);
            }
            previous = key;
        }
        Ok(flat)
    }

    fn string_field(&mut self, table: TableRef, name: &str) -> LuaResult<Option<Bytes>> {
        let value = values::field(self.state, table, name);
        self.string(value)
    }

    fn string(&mut self, value: Val) -> LuaResult<Option<Bytes>> {
        let Some(bytes) = values::bytes(self.state, value) else { return Ok(None) };
        self.bytes += bytes.len();
        self.run.admit(self.bytes)?;
        Ok(Some(Bytes::copy_from_slice(bytes)))
    }
}
