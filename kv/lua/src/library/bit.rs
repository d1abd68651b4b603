//! The `bit` library: operations on signed 32-bit integers, with the interface of Lua BitOp.

use rilua::vm::state::LuaState;
use rilua::{LuaResult, Val};

use crate::native;
use crate::values::TableRef;

pub(super) fn open(state: &mut LuaState) -> LuaResult<TableRef> {
    native::library(
        state,
        &[
            ("tobit", |state| unary(state, |bits| bits)),
            ("bnot", |state| unary(state, |bits| !bits)),
            ("bswap", |state| unary(state, u32::swap_bytes)),
            ("band", |state| fold(state, |left, right| left & right)),
            ("bor", |state| fold(state, |left, right| left | right)),
            ("bxor", |state| fold(state, |left, right| left ^ right)),
            ("lshift", |state| shift(state, u32::wrapping_shl)),
            ("rshift", |state| shift(state, u32::wrapping_shr)),
            ("arshift", |state| shift(state, |bits, by| (bits as i32).wrapping_shr(by) as u32)),
            ("rol", |state| shift(state, u32::rotate_left)),
            ("ror", |state| shift(state, u32::rotate_right)),
            ("tohex", to_hex),
        ],
    )
}

/// Rounds an argument to an integer, modulo 2^32.
fn bits(state: &LuaState, position: usize) -> LuaResult<u32> {
    // Adding 2^52 + 2^51 moves the integer part into the low bits of the mantissa.
    Ok((state.check_number(position)? + 6_755_399_441_055_744.0).to_bits() as u32)
}

fn result(state: &mut LuaState, bits: u32) -> LuaResult<u32> {
    native::results(state, &[Val::Num(f64::from(bits as i32))])
}

fn unary(state: &mut LuaState, operation: fn(u32) -> u32) -> LuaResult<u32> {
    result(state, operation(bits(state, 1)?))
}

fn shift(state: &mut LuaState, operation: fn(u32, u32) -> u32) -> LuaResult<u32> {
    result(state, operation(bits(state, 1)?, bits(state, 2)?))
}

fn fold(state: &mut LuaState, operation: fn(u32, u32) -> u32) -> LuaResult<u32> {
    let mut folded = bits(state, 1)?;
    for position in 2..=native::count(state) {
        folded = operation(folded, bits(state, position)?);
    }
    result(state, folded)
}

fn to_hex(state: &mut LuaState) -> LuaResult<u32> {
    let value = bits(state, 1)?;
    let digits = if native::count(state) < 2 { 8 } else { bits(state, 2)? as i32 };
    let text = if digits < 0 { format!("{value:08X}") } else { format!("{value:08x}") };
    native::string_result(state, &text[8 - digits.unsigned_abs().min(8) as usize..])
}
