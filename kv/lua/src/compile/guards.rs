//! Checks in front of the two instructions that can multiply a script's memory.
//!
//! `s .. s .. s` is one instruction with up to 200 operands, and `...` copies any number of values.
//! The virtual machine allocates for both without asking, so each gets a call inserted before it:
//!
//! ```text
//!  LOADK   r  guard      r is the first free register
//!  CALL    r  1 1        the guard reads the next instruction and its operands
//!  CONCAT  a  b c
//! ```

use rilua::error::chunkid;
use rilua::vm::instructions::{Instruction, MAXARG_BX, OpCode};
use rilua::vm::proto::Proto;
use rilua::vm::state::LuaState;
use rilua::{LuaResult, Val, runtime_error};

use crate::run::Run;
use crate::{memory, native, values};

/// Upper bound of the length of a number as text.
const NUMBER_BYTES: usize = 24;

/// Maximum number of values in `...`: the results of a native function, and some fixed arguments.
const VARARGS_MAX: usize = 2 * native::RESULTS_MAX;

/// The function that the inserted calls invoke.
pub(super) struct Guards {
    function: Val,
}

impl Guards {
    pub(super) fn new(state: &mut LuaState) -> Guards {
        Guards { function: native::bare(state, guard, Vec::new()) }
    }

    /// Inserts the calls, and relocates jumps, line numbers and the ranges of local variables.
    pub(super) fn insert(&self, proto: &mut Proto) -> LuaResult<()> {
        let constant = proto.constants.len() as u32;
        let (mut code, mut lines, mut jumps) = (Vec::new(), Vec::new(), Vec::new());
        // The new position of each instruction, or of its guard.
        let mut moved = Vec::with_capacity(proto.code.len() + 1);
        let mut is_operand = false;
        for (position, (&word, &line)) in proto.code.iter().zip(&proto.line_info).enumerate() {
            moved.push(code.len());
            if !std::mem::take(&mut is_operand) {
                let instruction = Instruction::from_raw(word);
                match instruction.opcode() {
                    OpCode::Jmp | OpCode::ForLoop | OpCode::ForPrep => {
                        jumps.push((position, instruction))
                    }
                    OpCode::SetList => is_operand = instruction.c() == 0,
                    _ => {}
                }
                if let Some(register) = guard_register(instruction) {
                    code.push(
                        Instruction::a_bx(OpCode::LoadK, register, constant & MAXARG_BX).raw(),
                    );
                    code.push(Instruction::abc(OpCode::Call, register, 1, 1).raw());
                    lines.extend([line, line]);
                    proto.max_stack_size = proto.max_stack_size.max(register as u8 + 1);
                }
            }
            code.push(word);
            lines.push(line);
        }
        moved.push(code.len());
        if constant > MAXARG_BX || (!jumps.is_empty() && code.len() > MAXARG_BX as usize / 2) {
            let source = chunkid(&proto.source);
            return Err(runtime_error(format!(
                "{source}:{}: control structure too long",
                proto.line_defined
            )));
        }
        for (position, mut jump) in jumps {
            let target = moved[(position + 1).wrapping_add_signed(jump.sbx() as isize)];
            jump.set_sbx(target as i32 - moved[position] as i32 - 1);
            code[moved[position]] = jump.raw();
        }
        let relocate =
            |position: u32| moved.get(position as usize).map_or(position, |&new| new as u32);
        for local in &mut proto.local_vars {
            (local.start_pc, local.end_pc) = (relocate(local.start_pc), relocate(local.end_pc));
        }
        proto.constants.push(self.function);
        (proto.code, proto.line_info) = (code, lines);
        Ok(())
    }
}

/// Returns the first free register before an instruction that needs a guard.
fn guard_register(instruction: Instruction) -> Option<u32> {
    match instruction.opcode() {
        OpCode::Concat => Some(instruction.c() + 1),
        OpCode::VarArg if instruction.b() == 0 => Some(instruction.a()),
        _ => None,
    }
}

fn guard(state: &mut LuaState) -> LuaResult<u32> {
    let caller = &state.call_stack[state.ci - 1];
    let Val::Function(function) = state.stack_get(caller.func) else { return Ok(0) };
    let Some(function) = state.gc.closures.get(function).and_then(|closure| closure.as_lua())
    else {
        return Ok(0);
    };
    let instruction = Instruction::from_raw(function.proto.code[caller.saved_pc]);
    let bytes = if instruction.opcode() == OpCode::Concat {
        let operands = (instruction.b()..=instruction.c())
            .map(|register| state.stack[caller.base + register as usize]);
        operands
            .map(|operand| values::bytes(state, operand).map_or(NUMBER_BYTES, <[u8]>::len))
            .sum()
    } else if caller.base - caller.func > VARARGS_MAX {
        return Err(runtime_error("stack overflow"));
    } else {
        (caller.base - caller.func) * size_of::<Val>()
    };
    memory::reserve(state, &Run::of(state), bytes)?;
    Ok(0)
}
