//! Compilation of source text into a function. Bytecode is never loaded.

mod corrections;
mod guards;
mod nesting;

use std::collections::HashSet;

use rilua::compiler::codegen;
use rilua::vm::closure::{Closure, LuaClosure};
use rilua::vm::proto::Proto;
use rilua::vm::state::LuaState;
use rilua::{LuaResult, ProtoRef, Val};

use crate::run::Run;
use crate::{memory, values};
use guards::Guards;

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

    // The first pass reports syntax errors in terms of the original text.
    let corrected = corrections::apply(&source, &*codegen::compile(&source, name)?)?;
    let mut proto = codegen::compile(&corrected, name)?;
    let guards = Guards::new(state);
    link(state, ProtoRef::make_mut(&mut proto), &guards)?;
    let bytes = memory::code_bytes(&proto, &mut HashSet::new());
    state.gc.gc_state.track_alloc(bytes);
    let closure = Closure::Lua(LuaClosure::new(proto, state.global));
    Ok((Val::Function(state.gc.alloc_closure(closure)), bytes))
}

/// Interns the string constants of a function and of those in it, and inserts the guards.
fn link(state: &mut LuaState, proto: &mut Proto, guards: &Guards) -> LuaResult<()> {
    for (index, bytes) in std::mem::take(&mut proto.string_pool) {
        proto.constants[index as usize] = values::string(state, bytes);
    }
    guards.insert(proto)?;
    proto.protos.iter_mut().try_for_each(|child| link(state, ProtoRef::make_mut(child), guards))
}
