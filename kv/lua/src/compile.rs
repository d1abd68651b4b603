//! Compilation of source text into a function. Bytecode is never loaded.

mod code;
mod generator;
mod guards;
mod nesting;
mod scopes;

use std::collections::HashSet;

use rilua::compiler::parser;
use rilua::error::chunkid;
use rilua::vm::closure::{Closure, LuaClosure};
use rilua::vm::state::LuaState;
use rilua::{LuaResult, ProtoRef, Val, runtime_error};

use crate::memory;
use crate::run::Run;
use generator::Generator;

/// Approximate size of the syntax tree and the code for one token.
const TOKEN_BYTES: usize = 128;

/// Compiles a chunk, and returns its function and the size of its code. May collect garbage.
pub(crate) fn compile(state: &mut LuaState, source: &[u8], name: &str) -> LuaResult<(Val, usize)> {
    let run = Run::of(state);
    run.admit(source.len())?;
    // The space keeps the lexer from skipping a first line that begins with `#`.
    let source = [b" ", source].concat();
    let tokens = nesting::check(&source, name)?;
    memory::reserve(state, &run, source.len() + tokens * TOKEN_BYTES)?;

    let proto = Generator::chunk(state, &parser::parse(&source, name)?, name)
        .map_err(|(line, problem)| runtime_error(format!("{}:{line}: {problem}", chunkid(name))))?;
    let bytes = memory::code_bytes(&proto, &mut HashSet::new());
    state.gc.gc_state.track_alloc(bytes);
    let closure = Closure::Lua(LuaClosure::new(ProtoRef::new(proto), state.global));
    Ok((Val::Function(state.gc.alloc_closure(closure)), bytes))
}
