//! The `string` library.

mod format;
mod pattern;
mod search;

use std::ops::Range;

use rilua::stdlib::string;
use rilua::vm::state::LuaState;
use rilua::{LuaResult, Val, runtime_error};

use crate::memory;
use crate::native::{self, results, text_argument};
use crate::run::Run;
use crate::values::TableRef;

pub(super) fn open(state: &mut LuaState) -> LuaResult<TableRef> {
    native::library(
        state,
        &[
            ("byte", byte),
            ("char", from_bytes),
            ("dump", string::str_dump),
            ("find", search::find),
            ("format", format::format),
            ("gfind", search::global_match),
            ("gmatch", search::global_match),
            ("gsub", search::substitute),
            ("len", |state| results(state, &[Val::Num(text_argument(state, 1)?.len() as f64)])),
            ("lower", string::str_lower),
            ("match", search::first_match),
            ("rep", repeat),
            ("reverse", string::str_reverse),
            ("sub", substring),
            ("upper", string::str_upper),
        ],
    )
}

/// Converts inclusive positions, which count from 1 or back from the end, into offsets.
fn range(first: i64, last: i64, length: usize) -> Range<usize> {
    let length = length as i64;
    let absolute = |position: i64| if position < 0 { position + length + 1 } else { position };
    let start = (absolute(first).max(1) - 1).min(length);
    start as usize..absolute(last).clamp(start, length) as usize
}

fn byte(state: &mut LuaState) -> LuaResult<u32> {
    let text = text_argument(state, 1)?;
    let first = state.opt_integer(2, 1)?;
    let slice = &text[range(first, state.opt_integer(3, first)?, text.len())];
    if slice.len() > native::RESULTS_MAX {
        return Err(runtime_error("stack overflow (string slice too long)"));
    }
    let codes: Vec<Val> = slice.iter().map(|&byte| Val::Num(byte.into())).collect();
    results(state, &codes)
}

fn from_bytes(state: &mut LuaState) -> LuaResult<u32> {
    let byte = |position| {
        u8::try_from(state.check_integer(position)?)
            .map_err(|_| state.arg_error(position, "invalid value"))
    };
    let bytes: Vec<u8> = (1..=native::count(state)).map(byte).collect::<LuaResult<_>>()?;
    native::string_result(state, bytes)
}

fn substring(state: &mut LuaState) -> LuaResult<u32> {
    let text = text_argument(state, 1)?;
    let slice =
        text[range(state.check_integer(2)?, state.opt_integer(3, -1)?, text.len())].to_vec();
    native::string_result(state, slice)
}

fn repeat(state: &mut LuaState) -> LuaResult<u32> {
    let (length, times) = (text_argument(state, 1)?.len(), state.check_integer(2)?.max(0) as usize);
    memory::reserve(state, &Run::of(state), length.saturating_mul(times))?;
    let repeated = text_argument(state, 1)?.repeat(times);
    native::string_result(state, repeated)
}
