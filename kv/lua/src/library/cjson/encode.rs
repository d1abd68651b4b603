//! `cjson.encode`.

use rilua::vm::state::LuaState;
use rilua::{LuaError, LuaResult, Val, runtime_error};

use super::{DEPTH_MAX, InvalidNumbers, Settings};
use crate::run::Run;
use crate::values::{self, TableRef};
use crate::{native, number, read_only};

/// Encodes the first argument.
pub(super) fn encode(state: &mut LuaState, settings: Settings) -> LuaResult<Val> {
    let mut encoder = Encoder { state, run: &Run::of(state), settings, output: Vec::new() };
    encoder.value(native::argument(state, 1), 0)?;
    let output = encoder.output;
    Ok(values::string(state, output))
}

struct Encoder<'a> {
    state: &'a LuaState,
    run: &'a Run,
    settings: Settings,
    output: Vec<u8>,
}

impl Encoder<'_> {
    fn value(&mut self, value: Val, depth: i64) -> LuaResult<()> {
        self.run.charge(1)?;
        self.run.admit(self.output.len())?;
        match value {
            Val::Nil | Val::LightUserdata(_) => self.output.extend(b"null"),
            Val::Bool(boolean) => {
                self.output.extend(if boolean { "true" } else { "false" }.bytes())
            }
            Val::Num(number) => self.number(number)?,
            Val::Str(_) => self.string(value)?,
            Val::Table(table) => self.table(read_only::contents(self.state, table), depth + 1)?,
            _ => return Err(refusal(value.type_name(), "type not supported")),
        }
        Ok(())
    }

    fn number(&mut self, number: f64) -> LuaResult<()> {
        match self.settings.encode_invalid_numbers {
            InvalidNumbers::Refused if !number.is_finite() => {
                return Err(refusal("number", "must not be NaN or Inf"));
            }
            InvalidNumbers::Null if !number.is_finite() => self.output.extend(b"null"),
            _ if number.is_nan() => self.output.extend(b"nan"),
            _ => {
                self.output.extend(number::format(number, self.settings.precision as usize).bytes())
            }
        }
        Ok(())
    }

    fn string(&mut self, string: Val) -> LuaResult<()> {
        let bytes = values::bytes(self.state, string).unwrap_or_default();
        self.run.charge(bytes.len())?;
        self.output.push(b'"');
        for &byte in bytes {
            match byte {
                b'"' | b'\\' | b'/' => self.output.extend([b'\\', byte]),
                0x08 => self.output.extend(b"\\b"),
                b'\t' => self.output.extend(b"\\t"),
                b'\n' => self.output.extend(b"\\n"),
                0x0C => self.output.extend(b"\\f"),
                b'\r' => self.output.extend(b"\\r"),
                0..0x20 | 0x7F => {
                    self.run.admit(self.output.len())?;
                    self.output.extend(format!("\\u{byte:04x}").bytes());
                }
                _ => self.output.push(byte),
            }
        }
        self.output.push(b'"');
        Ok(())
    }

    fn table(&mut self, table: TableRef, depth: i64) -> LuaResult<()> {
        if depth > self.settings.encode_depth_max.min(DEPTH_MAX) {
            return Err(runtime_error(format!("Cannot serialise, excessive nesting ({depth})")));
        }
        self.run.charge(values::table(self.state, table).estimated_memory() / size_of::<Val>())?;
        let Some(length) = self.array_length(table)? else { return self.object(table, depth) };
        for index in 1..=length {
            self.output.push(if index == 1 { b'[' } else { b',' });
            self.value(values::table(self.state, table).get_int(index), depth)?;
        }
        self.output.push(b']');
        Ok(())
    }

    fn object(&mut self, table: TableRef, depth: i64) -> LuaResult<()> {
        self.output.push(b'{');
        let mut previous = Val::Nil;
        while let Some((key, value)) = values::next(self.state, table, previous)? {
            if !previous.is_nil() {
                self.output.push(b',');
            }
            match key {
                Val::Str(_) => self.string(key)?,
                Val::Num(number) => {
                    self.output.push(b'"');
                    self.number(number)?;
                    self.output.push(b'"');
                }
                _ => return Err(refusal(key.type_name(), "table key must be a number or string")),
            }
            self.output.push(b':');
            self.value(value, depth)?;
            previous = key;
        }
        self.output.push(b'}');
        Ok(())
    }

    /// Returns the highest index of an array, and `None` for an object. An empty table is an object.
    fn array_length(&self, table: TableRef) -> LuaResult<Option<i64>> {
        let (mut highest, mut count, mut previous) = (0, 0, Val::Nil);
        while let Some((key, _)) = values::next(self.state, table, previous)? {
            match key {
                Val::Num(index) if index >= 1.0 && index.fract() == 0.0 => {
                    highest = highest.max(index as i64)
                }
                _ => return Ok(None),
            }
            (count, previous) = (count + 1, key);
        }
        let Settings { convert_sparse, sparse_ratio, sparse_safe, .. } = self.settings;
        if sparse_ratio > 0 && highest > count * sparse_ratio && highest > sparse_safe {
            return if convert_sparse {
                Ok(None)
            } else {
                Err(refusal("table", "excessively sparse array"))
            };
        }
        Ok((highest > 0).then_some(highest))
    }
}

fn refusal(kind: &str, reason: &str) -> LuaError {
    runtime_error(format!("Cannot serialise {kind}: {reason}"))
}
