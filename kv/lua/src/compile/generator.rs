//! Bytecode from a syntax tree: [`Generator`].
//!
//! The code generator of `rilua` miscompiles several constructs, so this one takes its place. It walks the tree once and
//! never changes an emitted instruction, except to aim a jump. It evaluates in the order of the reference implementation, which
//! scripts can observe: an operand that is a local variable is read when its operator runs, not before the other operand.

mod expression;
mod statement;

use rilua::compiler::ast::{Block, FuncBody};
use rilua::vm::instructions::{MAXINDEXRK, OpCode, rk_as_k};
use rilua::vm::proto::{Proto, VARARG_HASARG, VARARG_ISVARARG, VARARG_NEEDSARG};
use rilua::vm::state::LuaState;
use rilua::{ProtoRef, Val};

use super::code::{Code, Constant, Position, Problem, Register};
use super::guards;
use super::scopes::{Scopes, Variable};
use crate::values;

/// The state of a walk over the tree. It must not collect garbage, since nothing else refers to its constants.
pub(super) struct Generator<'a> {
    state: &'a mut LuaState,
    guard: Val,
    /// The code of the innermost function.
    code: Code,
    scopes: Scopes,
    /// The open loops, from the outermost on.
    loops: Vec<Loop>,
}

struct Loop {
    /// The number of locals outside of it.
    level: Register,
    /// The jumps that leave it.
    exits: Vec<Position>,
}

impl Generator<'_> {
    /// Compiles a main chunk.
    pub(super) fn chunk(state: &mut LuaState, block: &Block, name: &str) -> Result<Proto, Problem> {
        let (guard, code) = (guards::create(state), Code::new(name, 0));
        let mut it = Generator { state, guard, code, scopes: Scopes::default(), loops: Vec::new() };
        it.code.proto.is_vararg = VARARG_ISVARARG;
        it.code.reach_line(1);
        it.scopes.enter_function();
        it.statements(block);
        it.scopes.leave_function(&mut it.code);
        it.code.finish()
    }

    /// Compiles a function, and creates its closure in `target`.
    fn closure(&mut self, function: &FuncBody, is_method: bool, target: Register) {
        let inner = Code::new(&self.code.proto.source, function.span.line);
        let outer = std::mem::replace(&mut self.code, inner);
        self.scopes.enter_function();
        self.parameters(function, is_method);
        self.statements(&function.body);
        self.code.reach_line(function.end_line);
        self.code.proto.last_line_defined = function.end_line;
        let captured = self.scopes.leave_function(&mut self.code);

        let index = outer.proto.protos.len() as u32;
        match std::mem::replace(&mut self.code, outer).finish() {
            Ok(proto) => self.code.proto.protos.push(ProtoRef::new(proto)),
            Err(problem) => self.code.fail(problem),
        }
        self.code.reach_line(function.end_line);
        self.code.emit_indexed(OpCode::Closure, target, index);
        for variable in captured {
            match variable {
                Variable::Local(register) => self.code.emit(OpCode::Move, 0, register, 0),
                Variable::Upvalue(index) => self.code.emit(OpCode::GetUpval, 0, index, 0),
            }
        }
    }

    fn parameters(&mut self, function: &FuncBody, is_method: bool) {
        let names = function.params.iter().map(String::as_str);
        for name in is_method.then_some("self").into_iter().chain(names) {
            self.scopes.declare(&mut self.code, name);
        }
        self.code.proto.num_params = self.scopes.level() as u8;
        if function.has_varargs {
            // As in Lua 5.0, `arg` holds the further arguments, unless the body uses `...`.
            self.code.proto.is_vararg = VARARG_HASARG | VARARG_ISVARARG | VARARG_NEEDSARG;
            self.scopes.declare(&mut self.code, "arg");
        }
    }

    fn constant(&mut self, constant: Constant) -> u32 {
        self.code.constant(constant, |constant| match constant {
            Constant::Nil => Val::Nil,
            Constant::Boolean(value) => Val::Bool(*value),
            Constant::Number(bits) => Val::Num(f64::from_bits(*bits)),
            Constant::String(bytes) => values::string(self.state, bytes),
            Constant::Guard => self.guard,
        })
    }

    fn load_constant(&mut self, constant: Constant, target: Register) {
        let index = self.constant(constant);
        self.code.emit_indexed(OpCode::LoadK, target, index);
    }

    /// Returns the operand for a constant. One whose index does not fit is pushed.
    fn constant_operand(&mut self, constant: Constant) -> u32 {
        let (index, register) = (self.constant(constant), self.code.free());
        if index <= MAXINDEXRK {
            return rk_as_k(index);
        }
        self.code.emit_indexed(OpCode::LoadK, register, index);
        self.code.set_free(register + 1);
        register
    }

    /// Emits the call of the [guard](guards) for the next instruction.
    fn guard(&mut self) {
        let register = self.code.free();
        self.code.make_room(1);
        self.load_constant(Constant::Guard, register);
        self.code.emit(OpCode::Call, register, 1, 1);
    }
}
