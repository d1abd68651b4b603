//! The bytecode of one function while it is generated: [`Code`].

use std::collections::HashMap;

use rilua::Val;
use rilua::vm::instructions::{Instruction, MAXARG_BX, MAXARG_SBX, MAXSTACK, OpCode};
use rilua::vm::proto::Proto;

/// Number of a register in the function's frame.
pub(super) type Register = u32;

/// Position of an instruction.
pub(super) type Position = usize;

/// A reason why a function cannot be compiled, with its line.
pub(super) type Problem = (u32, &'static str);

/// A value in the function's table of constants.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) enum Constant {
    Nil,
    Boolean(bool),
    /// The bits of a number.
    Number(u64),
    String(Vec<u8>),
    /// The function of the [guards](super::guards).
    Guard,
}

/// Instructions, constants and registers.
///
/// Registers form a stack. Exceeding a limit does not interrupt the generator: [`Code::finish`] reports the first problem.
pub(super) struct Code {
    pub(super) proto: Proto,
    constants: HashMap<Constant, u32>,
    free: Register,
    line: u32,
    problem: Option<Problem>,
}

impl Code {
    pub(super) fn new(source: &str, line: u32) -> Code {
        let proto = Proto { line_defined: line, ..Proto::new(source) };
        Code { proto, constants: HashMap::new(), free: 0, line, problem: None }
    }

    /// Ends the function.
    pub(super) fn finish(mut self) -> Result<Proto, Problem> {
        self.emit(OpCode::Return, 0, 1, 0);
        self.problem.map_or(Ok(self.proto), Err)
    }

    pub(super) fn fail(&mut self, problem: Problem) {
        self.problem.get_or_insert(problem);
    }

    /// Returns the source line of the next instruction.
    pub(super) fn line(&self) -> u32 {
        self.line
    }

    /// Advances the current source line; it never moves backwards.
    pub(super) fn reach_line(&mut self, line: u32) {
        self.line = self.line.max(line);
    }

    /// Attributes the last instruction to an earlier line.
    pub(super) fn set_last_line(&mut self, line: u32) {
        *self.proto.line_info.last_mut().expect("an instruction was emitted") = line;
    }

    /// Returns the first free register.
    pub(super) fn free(&self) -> Register {
        self.free
    }

    /// Takes or releases registers, so that `free` is the first free one.
    pub(super) fn set_free(&mut self, free: Register) {
        self.free = free;
        self.make_room(0);
    }

    /// Makes the frame large enough for `count` free registers.
    pub(super) fn make_room(&mut self, count: u32) {
        match self.free + count {
            size @ ..MAXSTACK => {
                self.proto.max_stack_size = self.proto.max_stack_size.max(size as u8);
            }
            _ => self.fail((self.line, "function or expression too complex")),
        }
    }

    /// Returns the index of a constant. A new one gets its value from `create`.
    pub(super) fn constant(
        &mut self,
        constant: Constant,
        create: impl FnOnce(&Constant) -> Val,
    ) -> u32 {
        let values = &mut self.proto.constants;
        *self.constants.entry(constant).or_insert_with_key(|constant| {
            values.push(create(constant));
            values.len() as u32 - 1
        })
    }

    /// Returns the position of the next instruction.
    pub(super) fn here(&self) -> Position {
        self.proto.code.len()
    }

    pub(super) fn emit(&mut self, op: OpCode, a: u32, b: u32, c: u32) {
        self.emit_word(Instruction::abc(op, a, b, c).raw());
    }

    /// Emits an instruction whose second operand is the index of a constant or a function.
    pub(super) fn emit_indexed(&mut self, op: OpCode, a: Register, index: u32) {
        if index > MAXARG_BX {
            self.fail((self.line, "constant table overflow"));
        }
        self.emit_word(Instruction::a_bx(op, a, index).raw());
    }

    pub(super) fn emit_word(&mut self, word: u32) {
        self.proto.code.push(word);
        self.proto.line_info.push(self.line);
    }

    pub(super) fn copy(&mut self, to: Register, from: Register) {
        if to != from {
            self.emit(OpCode::Move, to, from, 0);
        }
    }

    /// Emits a jump, or an instruction of a numeric loop, which still needs its [target](Code::aim).
    pub(super) fn jump(&mut self, op: OpCode, a: Register) -> Position {
        self.emit(op, a, 0, 0);
        self.here() - 1
    }

    /// Sets the target of some jumps.
    pub(super) fn aim(&mut self, jumps: impl IntoIterator<Item = Position>, target: Position) {
        for jump in jumps {
            let offset = target as i32 - jump as i32 - 1;
            if offset.abs() > MAXARG_SBX {
                return self.fail((self.line, "control structure too long"));
            }
            let mut instruction = Instruction::from_raw(self.proto.code[jump]);
            instruction.set_sbx(offset);
            self.proto.code[jump] = instruction.raw();
        }
    }

    /// Makes some jumps lead to the next instruction.
    pub(super) fn land(&mut self, jumps: impl IntoIterator<Item = Position>) {
        self.aim(jumps, self.here());
    }
}
