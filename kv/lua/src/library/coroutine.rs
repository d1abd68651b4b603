//! The `coroutine` library.
//!
//! Resuming is implemented here because a coroutine must inherit the hook and the native call depth
//! of its resumer. Otherwise it could run forever, or overflow the native stack by nesting.

use rilua::stdlib::coroutine;
use rilua::vm::callinfo::LUA_MULTRET;
use rilua::vm::execute::execute;
use rilua::vm::gc::arena::GcRef;
use rilua::vm::state::{LuaState, LuaThread};
use rilua::{LuaError, LuaResult, ThreadStatus, Val};

use super::base;
use crate::memory;
use crate::native::{self, results};
use crate::run::Run;
use crate::values::{self, TableRef};

/// Native call depth at which no further coroutine is resumed. The virtual machine allows 200.
const DEPTH_MAX: u16 = 190;

pub(super) fn open(state: &mut LuaState) -> LuaResult<TableRef> {
    native::library(
        state,
        &[
            ("create", coroutine::co_create),
            ("resume", resume),
            ("running", coroutine::co_running),
            ("status", coroutine::co_status),
            ("wrap", wrap),
            ("yield", coroutine::co_yield),
        ],
    )
}

fn resume(state: &mut LuaState) -> LuaResult<u32> {
    let Val::Thread(thread) = native::argument(state, 1) else {
        return Err(state.arg_error(1, "coroutine expected"));
    };
    let outcome = switch_to(state, thread, state.base + 1);
    Run::of(state).check()?;
    match outcome {
        Ok(yielded) => results(state, &[&[Val::Bool(true)], &yielded[..]].concat()),
        Err(error) => results(state, &[Val::Bool(false), error]),
    }
}

fn wrap(state: &mut LuaState) -> LuaResult<u32> {
    coroutine::co_create(state)?;
    let thread = state.pop();
    let function = native::function(state, resume_wrapped, &[thread]);
    results(state, &[function])
}

fn resume_wrapped(state: &mut LuaState) -> LuaResult<u32> {
    let Val::Thread(thread) = native::upvalues(state)[0] else {
        unreachable!("wrap stores a thread")
    };
    let error = match switch_to(state, thread, state.base) {
        Ok(yielded) => return results(state, &yielded),
        Err(error) => error,
    };
    // Like `error`, this puts the position of the caller before a text.
    state.top = state.base;
    state.push(error);
    base::error(state)
}

/// Runs a coroutine until it yields, returns or fails. Its arguments start at the slot `first`.
fn switch_to(
    state: &mut LuaState,
    thread: GcRef<LuaThread>,
    first: usize,
) -> Result<Vec<Val>, Val> {
    let (status, bytes_before) =
        state.gc.threads.get(thread).map_or((ThreadStatus::Dead, 0), |thread| {
            (thread.status, memory::thread_bytes(thread))
        });
    match status {
        ThreadStatus::Dead => return Err(values::string(state, "cannot resume dead coroutine")),
        ThreadStatus::Running => {
            return Err(values::string(state, "cannot resume running coroutine"));
        }
        ThreadStatus::Normal => {
            return Err(values::string(state, "cannot resume normal coroutine"));
        }
        _ if state.call_depth >= DEPTH_MAX => {
            return Err(values::string(state, "C stack overflow"));
        }
        ThreadStatus::Initial | ThreadStatus::Suspended => {}
    }
    let arguments = state.stack[first..state.top].to_vec();
    let resumer = suspend(state);
    let (hook, call_depth) = (resumer.hook.clone(), resumer.call_depth);
    let resumer_bytes = memory::thread_bytes(&resumer);
    state.gc.gc_state.track_alloc(resumer_bytes);
    state.saved_threads.push(resumer);
    state.load_thread_by_ref(thread, ThreadStatus::Running);
    let previous = state.current_thread.replace(thread);
    set_status(state, previous, ThreadStatus::Normal);
    (state.hook, state.call_depth) = (hook, call_depth + 1);

    let (status, outcome) = match proceed(state, status, &arguments) {
        Ok(()) => (ThreadStatus::Dead, Ok(state.stack[..state.top].to_vec())),
        Err(LuaError::Yield(count)) => (
            ThreadStatus::Suspended,
            Ok(state.stack[state.top - count as usize..state.top].to_vec()),
        ),
        Err(error) => (ThreadStatus::Dead, Err(native::caught(state, &error))),
    };

    let mut resumer = state.saved_threads.pop().expect("the resumer was saved above");
    resumer.hook = state.hook.clone();
    state.save_and_restore_by_ref(thread, status, resumer);
    state.current_thread = previous;
    set_status(state, previous, ThreadStatus::Running);
    let growth =
        state.gc.threads.get(thread).map_or(0, memory::thread_bytes).saturating_sub(bytes_before);
    state.gc.gc_state.total_bytes =
        (state.gc.gc_state.total_bytes + growth).saturating_sub(resumer_bytes);
    outcome
}

/// Takes the running thread out of the state. Its upvalues stay closed until it is restored, because
/// an open upvalue always refers to the running stack.
fn suspend(state: &mut LuaState) -> LuaThread {
    let mut suspended = Vec::new();
    for &reference in &state.open_upvalues {
        if let Some(upvalue) = state.gc.upvalues.get_mut(reference)
            && let Some(slot) = upvalue.stack_index()
        {
            suspended.push((reference, slot));
            upvalue.close(&state.stack);
        }
    }
    LuaThread { suspended_upvals: suspended, ..state.save_thread_state() }
}

fn set_status(state: &mut LuaState, thread: Option<GcRef<LuaThread>>, status: ThreadStatus) {
    if let Some(thread) = thread.and_then(|thread| state.gc.threads.get_mut(thread)) {
        thread.status = status;
    }
}

/// Starts the loaded coroutine, or returns from its `yield`, and executes its frames.
fn proceed(state: &mut LuaState, status: ThreadStatus, arguments: &[Val]) -> LuaResult<()> {
    state.top = state.base;
    results(state, arguments)?;
    let mut has_fixed_results = if status == ThreadStatus::Initial {
        state.precall(0, LUA_MULTRET)?;
        false
    } else {
        state.poscall(state.base)
    };
    while state.ci > 0 {
        // Hooks and metamethods use the slots above the top, so it must cover the frame's registers.
        if has_fixed_results {
            state.top = state.ci().top;
        }
        has_fixed_results = state.ci().num_results != LUA_MULTRET;
        execute(state)?;
    }
    Ok(())
}
