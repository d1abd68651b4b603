//! Native checks that run before three instructions of the virtual machine.
//!
//! | instruction | reason |
//! |---|---|
//! | `CONCAT` | `s .. s .. s` has up to 200 operands, and allocates without asking |
//! | `VARARG` | `...` copies any number of values, likewise |
//! | `MOD` | `rilua` fuses its multiplication and subtraction, which rounds differently from Redis on x86-64 |
//!
//! ```text
//!  LOADK   r  guard      r is the first free register
//!  CALL    r  1 1        the guard reads the next instruction and its operands
//!  CONCAT  a  b c
//! ```

use rilua::vm::instructions::{Instruction, OpCode, index_k, is_k};
use rilua::vm::state::LuaState;
use rilua::{LuaResult, Val, runtime_error};

use crate::run::Run;
use crate::{memory, native, values};

/// Upper bound of the length of a number as text.
const NUMBER_BYTES: usize = 24;

/// Maximum number of values in `...`: the results of a native function, and some fixed arguments.
const VARARGS_MAX: usize = 2 * native::RESULTS_MAX;

pub(super) fn create(state: &mut LuaState) -> Val {
    native::bare(state, guard, Vec::new())
}

/// Whether `%` needs no guard with this divisor: a product with a power of two is not rounded.
pub(super) fn is_exact_divisor(divisor: f64) -> bool {
    divisor >= 1.0 && divisor.to_bits().trailing_zeros() >= f64::MANTISSA_DIGITS - 1
}

fn guard(state: &mut LuaState) -> LuaResult<u32> {
    let caller = &state.call_stack[state.ci - 1];
    let Val::Function(function) = state.stack_get(caller.func) else { return Ok(0) };
    let Some(function) = state.gc.closures.get(function).and_then(|closure| closure.as_lua())
    else {
        return Ok(0);
    };
    let instruction = Instruction::from_raw(function.proto.code[caller.saved_pc]);
    let operand = |field: u32| match is_k(field) {
        true => function.proto.constants[index_k(field) as usize],
        false => state.stack[caller.base + field as usize],
    };
    let bytes = match instruction.opcode() {
        OpCode::Mod => {
            let result = caller.base + instruction.a() as usize;
            return modulo(state, [instruction.b(), instruction.c()].map(operand), result);
        }
        OpCode::Concat => (instruction.b()..=instruction.c())
            .map(|it| values::bytes(state, operand(it)).map_or(NUMBER_BYTES, <[u8]>::len))
            .sum(),
        _ if caller.base - caller.func > VARARGS_MAX => {
            return Err(runtime_error("stack overflow"));
        }
        _ => (caller.base - caller.func) * size_of::<Val>(),
    };
    memory::reserve(state, &Run::of(state), bytes)?;
    Ok(0)
}

/// Computes `%` of numbers into a slot of the stack, and skips the instruction. Other operands are left to the
/// instruction, for its metamethod or its error.
fn modulo(state: &mut LuaState, operands: [Val; 2], result: usize) -> LuaResult<u32> {
    // As arguments, strings are converted.
    native::results(state, &operands)?;
    if let (Ok(left), Ok(right)) = (state.check_number(1), state.check_number(2)) {
        state.stack[result] = Val::Num(left - (left / right).floor() * right);
        state.call_stack[state.ci - 1].saved_pc += 1;
    }
    Ok(0)
}
