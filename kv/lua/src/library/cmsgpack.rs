//! The `cmsgpack` library, with the interface and the error texts of lua-cmsgpack 0.4.0.
//!
//! Like the original, it knows neither the binary nor the extension types of MessagePack.

use rilua::vm::state::LuaState;
use rilua::{LuaResult, Val, runtime_error};
use rmp::Marker;
use rmp::encode::{self, ByteBuf};

use crate::native::{self, argument, results};
use crate::run::Run;
use crate::values::{self, TableRef};
use crate::{memory, number, read_only};

/// Nesting at which a table is packed as nil, which ends cycles.
const PACK_DEPTH_MAX: usize = 16;

const UNPACK_DEPTH_MAX: usize = 1000;

pub(super) fn open(state: &mut LuaState) -> LuaResult<TableRef> {
    native::library(
        state,
        &[
            ("pack", pack),
            ("unpack", |state| unpack(state, 0, 0)),
            ("unpack_one", |state| unpack(state, 1, state.opt_integer(2, 0)?)),
            ("unpack_limit", |state| {
                unpack(state, state.check_integer(2)?, state.opt_integer(3, 0)?)
            }),
        ],
    )
}

fn pack(state: &mut LuaState) -> LuaResult<u32> {
    if native::count(state) == 0 {
        return Err(state.arg_error(0, "MessagePack pack needs input."));
    }
    let mut packer = Packer { state, run: &Run::of(state), output: ByteBuf::new() };
    for position in 1..=native::count(state) {
        packer.value(argument(state, position), 0)?;
    }
    let output = packer.output.into_vec();
    native::string_result(state, output)
}

/// Unpacks up to `limit` values, preceded by the next offset or -1. Without a limit and an offset, it
/// returns just the values.
fn unpack(state: &mut LuaState, limit: i64, offset: i64) -> LuaResult<u32> {
    let input = state.check_string(1)?;
    let length = input.len();
    if limit < 0 || offset < 0 {
        return Err(runtime_error(format!(
            "Invalid request to unpack with offset of {offset} and limit of {length}."
        )));
    }
    let Some(rest) = input.get(offset as usize..) else {
        return Err(runtime_error(format!(
            "Start offset {offset} greater than input length {length}."
        )));
    };
    let wants_all = limit == 0 && offset == 0;
    let mut unpacker = Unpacker { run: &Run::of(state), state, rest };
    let mut unpacked = Vec::new();
    while !unpacker.rest.is_empty() && (wants_all || (unpacked.len() as i64) < limit) {
        if unpacked.len() == native::RESULTS_MAX {
            return Err(runtime_error(
                "stack overflow (too many return values at once; use unpack_one or unpack_limit instead.)",
            ));
        }
        unpacked.push(unpacker.value(0)?);
    }
    if !wants_all {
        unpacked.insert(
            0,
            Val::Num(if unpacker.rest.is_empty() {
                -1.0
            } else {
                (length - unpacker.rest.len()) as f64
            }),
        );
    }
    results(state, &unpacked)
}

struct Packer<'a> {
    state: &'a LuaState,
    run: &'a Run,
    output: ByteBuf,
}

impl Packer<'_> {
    fn value(&mut self, value: Val, depth: usize) -> LuaResult<()> {
        self.run.charge(1)?;
        self.run.admit(self.output.as_slice().len())?;
        let output = &mut self.output;
        let is_written = match value {
            Val::Bool(boolean) => encode::write_bool(output, boolean).is_ok(),
            Val::Num(n) if number::truncate(n) as f64 == n => {
                encode::write_sint(output, n as i64).is_ok()
            }
            Val::Num(n) if f64::from(n as f32) == n => encode::write_f32(output, n as f32).is_ok(),
            Val::Num(n) => encode::write_f64(output, n).is_ok(),
            Val::Str(_) => {
                let bytes = values::bytes(self.state, value).unwrap_or_default();
                let is_written = encode::write_str_len(output, bytes.len() as u32).is_ok();
                output.as_mut_vec().extend_from_slice(bytes);
                is_written
            }
            Val::Table(table) if depth < PACK_DEPTH_MAX => {
                return self.table(read_only::contents(self.state, table), depth + 1);
            }
            _ => encode::write_nil(output).is_ok(),
        };
        assert!(is_written, "a buffer in memory accepts every write");
        Ok(())
    }

    /// Packs a table with the keys 1 to n as an array, and any other as a map.
    fn table(&mut self, table: TableRef, depth: usize) -> LuaResult<()> {
        let contents = values::table(self.state, table);
        self.run.charge(contents.estimated_memory() / size_of::<Val>())?;
        let (mut count, mut previous) = (0u32, Val::Nil);
        while let Some((key, _)) = values::next(self.state, table, previous)? {
            (count, previous) = (count + 1, key);
        }
        if (1..=count).all(|index| !contents.get_int(index.into()).is_nil()) {
            encode::write_array_len(&mut self.output, count)
                .expect("a buffer in memory accepts every write");
            return (1..=count)
                .try_for_each(|index| self.value(contents.get_int(index.into()), depth));
        }
        encode::write_map_len(&mut self.output, count)
            .expect("a buffer in memory accepts every write");
        previous = Val::Nil;
        while let Some((key, value)) = values::next(self.state, table, previous)? {
            self.value(key, depth)?;
            self.value(value, depth)?;
            previous = key;
        }
        Ok(())
    }
}

struct Unpacker<'a> {
    state: &'a mut LuaState,
    run: &'a Run,
    rest: &'a [u8],
}

impl<'a> Unpacker<'a> {
    fn value(&mut self, depth: usize) -> LuaResult<Val> {
        memory::step(self.state, self.run)?;
        if depth > UNPACK_DEPTH_MAX {
            return Err(runtime_error("stack overflow (too many nested data structures)"));
        }
        let marker = Marker::from_u8(self.take(1)?[0]);
        // The number that follows the marker or is part of it: a value or a length.
        let operand = match marker {
            Marker::FixPos(small)
            | Marker::FixStr(small)
            | Marker::FixArray(small)
            | Marker::FixMap(small) => small.into(),
            Marker::FixNeg(small) => small as u64,
            Marker::U8 | Marker::I8 | Marker::Str8 => self.big_endian(1)?,
            Marker::U16 | Marker::I16 | Marker::Str16 | Marker::Array16 | Marker::Map16 => {
                self.big_endian(2)?
            }
            Marker::U32
            | Marker::I32
            | Marker::F32
            | Marker::Str32
            | Marker::Array32
            | Marker::Map32 => self.big_endian(4)?,
            Marker::U64 | Marker::I64 | Marker::F64 => self.big_endian(8)?,
            _ => 0,
        };
        Ok(match marker {
            Marker::Null => Val::Nil,
            Marker::True | Marker::False => Val::Bool(marker == Marker::True),
            Marker::FixPos(_) | Marker::U8 | Marker::U16 | Marker::U32 | Marker::U64 => {
                Val::Num(operand as f64)
            }
            Marker::FixNeg(_) | Marker::I8 => Val::Num((operand as i8).into()),
            Marker::I16 => Val::Num((operand as i16).into()),
            Marker::I32 => Val::Num((operand as i32).into()),
            Marker::I64 => Val::Num(operand as i64 as f64),
            Marker::F32 => Val::Num(f32::from_bits(operand as u32).into()),
            Marker::F64 => Val::Num(f64::from_bits(operand)),
            Marker::FixStr(_) | Marker::Str8 | Marker::Str16 | Marker::Str32 => {
                let bytes = self.take(operand as usize)?;
                values::string(self.state, bytes)
            }
            Marker::FixArray(_) | Marker::Array16 | Marker::Array32 => {
                self.table(operand, false, depth + 1)?
            }
            Marker::FixMap(_) | Marker::Map16 | Marker::Map32 => {
                self.table(operand, true, depth + 1)?
            }
            _ => return Err(runtime_error("Bad data format in input.")),
        })
    }

    fn table(&mut self, count: u64, has_keys: bool, depth: usize) -> LuaResult<Val> {
        let table = values::new_table(self.state);
        for index in 1..=count {
            let key = if has_keys { self.value(depth)? } else { Val::Num(index as f64) };
            let value = self.value(depth)?;
            values::set(self.state, table, key, value)?;
        }
        Ok(Val::Table(table))
    }

    fn big_endian(&mut self, length: usize) -> LuaResult<u64> {
        Ok(self.take(length)?.iter().fold(0, |number, &byte| number << 8 | u64::from(byte)))
    }

    fn take(&mut self, length: usize) -> LuaResult<&'a [u8]> {
        self.rest.split_off(..length).ok_or_else(|| runtime_error("Missing bytes in input."))
    }
}
