//! The memory limit, and the schedule of garbage collection.
//!
//! After a collection, `rilua` estimates the heap from the number of objects and ignores their sizes.
//! Its own schedule is therefore off: only [`collect`] runs the collector, always for a full cycle, and
//! then measures the survivors. No run continues during a cycle, so writes need no barrier.
//!
//! The limit applies to live data. Garbage and the buffers of a native function come on top, so the
//! peak is a small multiple of it.

use std::collections::HashSet;

use rilua::vm::callinfo::CallInfo;
use rilua::vm::closure::Closure;
use rilua::vm::gc::collector::GcPhase;
use rilua::vm::proto::Proto;
use rilua::vm::state::{LuaState, LuaThread};
use rilua::{LuaResult, Val};

use crate::run::{Abort, Run};

/// Approximate size of an object without its contents.
const OBJECT_BYTES: usize = 64;

/// Heap size below which a collection is not worth its time.
const COLLECT_BYTES_MIN: usize = 512 << 10;

/// Makes room for `bytes` more, or aborts the run.
///
/// May collect garbage: every value that the caller still needs must be on the Lua stack.
pub(crate) fn reserve(state: &mut LuaState, run: &Run, bytes: usize) -> LuaResult<()> {
    if used(state).saturating_add(bytes) > run.collect_at_bytes.get() {
        collect(state, run)?;
        run.admit(used(state).saturating_add(bytes))?;
    }
    let instructions = run.pace(used(state).saturating_add(bytes));
    state.hook.base_hook_count = instructions;
    state.hook.hook_count = state.hook.hook_count.clamp(1, instructions);
    Ok(())
}

/// Accounts for one step of a native function that builds values and so cannot collect.
pub(crate) fn step(state: &LuaState, run: &Run) -> LuaResult<()> {
    if used(state) > state.gc.gc_state.alloc_limit {
        return Err(run.abort(Abort::OutOfMemory));
    }
    run.charge(crate::run::STEPS_PER_INSTRUCTION)
}

/// Collects all garbage and schedules the next collection.
pub(crate) fn collect(state: &mut LuaState, run: &Run) -> LuaResult<()> {
    run.check()?;
    loop {
        state.gc_singlestep()?;
        if !is_collecting(state) {
            break;
        }
        // Marking visits the constants of a function once for each closure, which can take long.
        run.charge(1)?;
    }
    state.gc.gc_state.total_bytes = measure(state);
    state.gc.gc_state.gc_threshold = usize::MAX;
    let (live, limit) = (used(state), run.memory_bytes_max);
    // The virtual machine checks this backstop itself whenever a table grows.
    state.gc.gc_state.alloc_limit = limit.saturating_mul(2);
    // The slack keeps a script near the limit from collecting at every allocation.
    let ceiling = limit.max(live + limit / 8);
    run.collect_at_bytes.set((live * 2).max(COLLECT_BYTES_MIN).min(ceiling));
    Ok(())
}

/// Returns whether a collection is under way. An abort can leave one unfinished; the state must then
/// be discarded.
pub(crate) fn is_collecting(state: &LuaState) -> bool {
    state.gc.gc_state.phase != GcPhase::Pause
}

/// Returns the size of the heap, including garbage, and of the running thread's stack.
pub(crate) fn used(state: &LuaState) -> usize {
    state.gc.gc_state.total_bytes
        + size_of_val(&state.stack[..])
        + size_of_val(&state.call_stack[..])
}

pub(crate) fn thread_bytes(thread: &LuaThread) -> usize {
    size_of::<LuaThread>()
        + size_of_val(&thread.stack[..])
        + thread.call_stack.capacity() * size_of::<CallInfo>()
}

/// Returns the size of a function's code and of the functions in it, except those in `seen`.
pub(crate) fn code_bytes(proto: &Proto, seen: &mut HashSet<*const Proto>) -> usize {
    if !seen.insert(proto) {
        return 0;
    }
    let locals = proto.local_vars.iter().map(|local| &local.name);
    let names: usize =
        locals.chain(&proto.upvalue_names).map(|name| OBJECT_BYTES + name.len()).sum();
    let children: usize = proto.protos.iter().map(|child| code_bytes(child, seen)).sum();
    let code = size_of_val(&proto.code[..]) + size_of_val(&proto.line_info[..]);
    size_of::<Proto>()
        + proto.source.len()
        + code
        + proto.constants.len() * size_of::<Val>()
        + names
        + children
}

fn measure(state: &LuaState) -> usize {
    let gc = &state.gc;
    let mut seen = HashSet::new();
    let strings: usize = gc.string_arena.iter().map(|(_, string, _)| string.len()).sum();
    let tables: usize = gc.tables.iter().map(|(_, table, _)| table.estimated_memory()).sum();
    let threads = gc.threads.iter().map(|(_, thread, _)| thread).chain(&state.saved_threads);
    let functions = gc.closures.iter().map(|(_, closure, _)| match closure {
        Closure::Lua(closure) => {
            size_of_val(&closure.upvalues[..]) + code_bytes(&closure.proto, &mut seen)
        }
        Closure::Rust(closure) => size_of_val(&closure.upvalues[..]),
    });
    gc.count_blocks() * OBJECT_BYTES
        + strings
        + tables
        + threads.map(thread_bytes).sum::<usize>()
        + functions.sum::<usize>()
}
