//! The variables that are visible at a point of the source: [`Scopes`].

use rilua::vm::instructions::{LUAI_MAXUPVALUES, OpCode};
use rilua::vm::proto::LocalVar;

use super::code::{Code, Register};

/// A variable of the running function or of an enclosing one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Variable {
    Local(Register),
    Upvalue(u32),
}

/// The variables of each open function, from the main chunk inwards.
#[derive(Default)]
pub(super) struct Scopes(Vec<Frame>);

#[derive(Default)]
struct Frame {
    /// The active locals. The index of each is its register.
    locals: Vec<Local>,
    /// The name of each upvalue, and its variable in the enclosing function.
    upvalues: Vec<(String, Variable)>,
}

struct Local {
    name: String,
    /// Its index in the debug information, from which error messages take the name.
    entry: usize,
    is_captured: bool,
}

impl Scopes {
    pub(super) fn enter_function(&mut self) {
        self.0.push(Frame::default());
    }

    /// Ends the innermost function, and returns the variables that its closure captures.
    pub(super) fn leave_function(&mut self, code: &mut Code) -> Vec<Variable> {
        self.forget(code, 0);
        let upvalues = self.0.pop().expect("a function is open").upvalues;
        if upvalues.len() > LUAI_MAXUPVALUES as usize {
            code.fail((code.line(), "too many upvalues"));
        }
        code.proto.num_upvalues = upvalues.len() as u8;
        let captured;
        (code.proto.upvalue_names, captured) = upvalues.into_iter().unzip();
        captured
    }

    /// Returns the number of active locals.
    pub(super) fn level(&self) -> Register {
        self.frame().locals.len() as Register
    }

    /// Declares a local variable in the first register after the active locals.
    pub(super) fn declare(&mut self, code: &mut Code, name: &str) {
        let (entry, start_pc) = (code.proto.local_vars.len(), code.here() as u32);
        code.proto.local_vars.push(LocalVar { name: name.to_owned(), start_pc, end_pc: start_pc });
        self.frame_mut().locals.push(Local { name: name.to_owned(), entry, is_captured: false });
        code.set_free(self.level());
    }

    /// Whether a closure refers to one of the locals from a level on.
    pub(super) fn is_captured(&self, level: Register) -> bool {
        self.frame().locals[level as usize..].iter().any(|it| it.is_captured)
    }

    /// Emits `CLOSE` if a closure has captured a local at or above `level`, so that the upvalue outlives its register.
    pub(super) fn close(&self, code: &mut Code, level: Register) {
        if self.is_captured(level) {
            code.emit(OpCode::Close, level, 0, 0);
        }
    }

    /// Ends the scope of the locals from a level on.
    pub(super) fn forget(&mut self, code: &mut Code, level: Register) {
        for local in self.frame_mut().locals.drain(level as usize..) {
            code.proto.local_vars[local.entry].end_pc = code.here() as u32;
        }
        code.set_free(level);
    }

    /// Finds a variable; `None` if it is global.
    pub(super) fn resolve(&mut self, name: &str) -> Option<Variable> {
        resolve(&mut self.0, name)
    }

    fn frame(&self) -> &Frame {
        self.0.last().expect("a function is open")
    }

    fn frame_mut(&mut self) -> &mut Frame {
        self.0.last_mut().expect("a function is open")
    }
}

/// Finds a variable for the last of some functions. Those between it and the owner get an upvalue as well.
fn resolve(frames: &mut [Frame], name: &str) -> Option<Variable> {
    let (frame, outer) = frames.split_last_mut()?;
    if let Some(register) = frame.locals.iter().rposition(|it| it.name == name) {
        return Some(Variable::Local(register as Register));
    }
    if let Some(index) = frame.upvalues.iter().position(|it| it.0 == name) {
        return Some(Variable::Upvalue(index as u32));
    }
    // The function is going to be refused, and a longer list would make each search slower.
    if frame.upvalues.len() > LUAI_MAXUPVALUES as usize {
        return None;
    }
    let captured = resolve(outer, name)?;
    if let Variable::Local(register) = captured {
        outer.last_mut()?.locals[register as usize].is_captured = true;
    }
    frame.upvalues.push((name.to_owned(), captured));
    Some(Variable::Upvalue(frame.upvalues.len() as u32 - 1))
}
