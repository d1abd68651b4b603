//! Functions written in Rust: their registration, arguments and results.
//!
//! Arguments are numbered from 1, as in Lua's error messages.

use std::borrow::Cow;

use rilua::vm::closure::{Closure, RustClosure};
use rilua::vm::state::LuaState;
use rilua::{LuaError, LuaResult, RustFn, Val, runtime_error};

use crate::memory;
use crate::run::{Run, STEPS_PER_INSTRUCTION};
use crate::values::{self, TableRef};

/// Maximum number of results of a native function, as in the reference implementation.
pub(crate) const RESULTS_MAX: usize = 8000;

/// Creates a function that is not metered.
pub(crate) fn bare(state: &mut LuaState, func: RustFn, upvalues: Vec<Val>) -> Val {
    let closure = RustClosure { func, upvalues, name: String::new(), env: None };
    Val::Function(state.gc.alloc_closure(Closure::Rust(closure)))
}

/// Creates a function that checks the limits of the run before each call of `func`.
pub(crate) fn function(state: &mut LuaState, func: RustFn, upvalues: &[Val]) -> Val {
    let inner = bare(state, func, Vec::new());
    bare(state, metered, [upvalues, &[inner]].concat())
}

/// Adds functions to a table.
pub(crate) fn define(
    state: &mut LuaState,
    table: TableRef,
    functions: &[(&str, RustFn)],
) -> LuaResult<()> {
    for &(name, func) in functions {
        let function = function(state, func, &[]);
        values::set_field(state, table, name, function)?;
    }
    Ok(())
}

/// Creates a table of functions.
pub(crate) fn library(state: &mut LuaState, functions: &[(&str, RustFn)]) -> LuaResult<TableRef> {
    let table = values::new_table(state);
    define(state, table, functions)?;
    Ok(table)
}

/// Returns the upvalues of the running native function.
pub(crate) fn upvalues(state: &mut LuaState) -> &mut [Val] {
    let function = state.stack_get(state.ci().func);
    &mut closure(state, function).upvalues
}

pub(crate) fn count(state: &LuaState) -> usize {
    state.top - state.base
}

/// Returns an argument, or nil if it is missing.
pub(crate) fn argument(state: &LuaState, position: usize) -> Val {
    if position <= count(state) { state.stack_get(state.base + position - 1) } else { Val::Nil }
}

pub(crate) fn table_argument(state: &LuaState, position: usize) -> LuaResult<TableRef> {
    match argument(state, position) {
        Val::Table(table) => Ok(table),
        _ => Err(state.type_error(position, "table")),
    }
}

/// Borrows a string argument; a number is converted.
pub(crate) fn text_argument(state: &LuaState, position: usize) -> LuaResult<Cow<'_, [u8]>> {
    values::text(state, argument(state, position))
        .ok_or_else(|| state.type_error(position, "string"))
}

/// Pushes the results of a native function and returns their number.
pub(crate) fn results(state: &mut LuaState, results: &[Val]) -> LuaResult<u32> {
    for &result in results {
        state.push(result);
    }
    Ok(results.len() as u32)
}

pub(crate) fn string_result(state: &mut LuaState, bytes: impl AsRef<[u8]>) -> LuaResult<u32> {
    let string = values::string(state, bytes);
    results(state, &[string])
}

/// Calls a function and returns its first result. May collect garbage.
pub(crate) fn call(state: &mut LuaState, function: Val, arguments: &[Val]) -> LuaResult<Val> {
    let slot = state.top;
    state.push(function);
    results(state, arguments)?;
    state.call_function(slot, 1)?;
    state.top = slot;
    Ok(state.stack_get(slot))
}

/// Returns an error that raises `value` as it is, without a position.
pub(crate) fn raise(state: &mut LuaState, value: Val) -> LuaError {
    state.error_object = Some(value);
    runtime_error("")
}

/// Returns the value that a script catches for `error`.
pub(crate) fn caught(state: &mut LuaState, error: &LuaError) -> Val {
    state.error_object.take().unwrap_or_else(|| values::string(state, error.to_string()))
}

fn metered(state: &mut LuaState) -> LuaResult<u32> {
    let run = Run::of(state);
    run.check()?;
    run.charge(STEPS_PER_INSTRUCTION)?;
    memory::reserve(state, &run, 0)?;
    let inner = *upvalues(state).last().expect("the last upvalue is the function");
    (closure(state, inner).func)(state)
}

fn closure(state: &mut LuaState, function: Val) -> &mut RustClosure {
    let closure = match function {
        Val::Function(function) => {
            state.gc.closures.get_mut(function).and_then(Closure::as_rust_mut)
        }
        _ => None,
    };
    closure.expect("the function is native")
}
