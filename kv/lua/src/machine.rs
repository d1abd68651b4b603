//! One Lua state: its globals, its cache of compiled scripts, and the steps of a run.

use std::rc::Rc;

use bytes::Bytes;
use proto::resp::{Value, Version};
use rilua::vm::state::{LuaState, MASK_COUNT};
use rilua::{LuaError, LuaResult, Val};

use crate::library::Libraries;
use crate::run::{Abort, Run};
use crate::values::{self, TableRef};
use crate::{Host, Script, Stop, compile, failure, memory, native, reply};

/// Maximum size of the cached scripts, and at most a quarter of the memory limit. A full cache is emptied.
const CACHE_BYTES_MAX: usize = 8 << 20;

/// Slots of the Lua stack that are kept between runs.
const IDLE_STACK_SLOTS: usize = 256;

/// Number of object slots above which the state is replaced. Arenas never shrink, and each collection
/// visits all their slots.
const IDLE_OBJECTS_MAX: u32 = 100_000;

pub(crate) struct Machine {
    state: LuaState,
    run: Rc<Run>,
    libraries: Libraries,
    /// Compiled scripts by digest.
    cache: TableRef,
    cache_bytes: usize,
}

impl Machine {
    pub(crate) fn new(memory_bytes_max: usize) -> LuaResult<Machine> {
        let mut state = LuaState::new();
        let run = Run::install(&mut state, memory_bytes_max)?;
        let libraries = Libraries::open(&mut state)?;
        state.hook.hook_func = native::bare(&mut state, hook, Vec::new());
        state.hook.hook_mask = MASK_COUNT;
        let cache = new_cache(&mut state)?;
        memory::collect(&mut state, &run)?;
        Ok(Machine { state, run, libraries, cache, cache_bytes: 0 })
    }

    /// Returns the function of a script, from the cache if possible, or the text of the error reply.
    pub(crate) fn load(&mut self, script: &Script) -> Result<Val, String> {
        match values::field(&mut self.state, self.cache, script.digest()) {
            Val::Nil => self.compile(script).map_err(|error| {
                self.run.end();
                format!("ERR Error compiling script (new function): {error}")
                    .replace(['\r', '\n'], " ")
            }),
            function => Ok(function),
        }
    }

    /// Runs a script; `inputs` are its keys and its arguments.
    pub(crate) fn run(
        &mut self,
        script: &Script,
        inputs: [&[Bytes]; 2],
        version: Version,
        host: Box<dyn Host>,
    ) -> Result<Value, Stop> {
        let function = match self.load(script) {
            Ok(function) => function,
            Err(text) => return Ok(Value::Error(text.into())),
        };
        self.run.begin(host);
        let result = self.call(function, inputs, version);
        let reply = match (self.run.end(), result) {
            (Some(Abort::Stopped), _) => Err(Stop),
            (Some(Abort::OutOfMemory), _) => {
                self.state.error_object = None;
                Ok(failure::describe(&mut self.state, &LuaError::Memory, script))
            }
            (None, Err(error)) => Ok(failure::describe(&mut self.state, &error, script)),
            (None, Ok(reply)) => Ok(reply),
        };
        self.reset().expect("no script code runs, and the keys are valid");
        reply
    }

    /// Returns whether a run left the state half collected, or so large that a new one is cheaper.
    pub(crate) fn is_spent(&self) -> bool {
        let gc = &self.state.gc;
        let slots = [
            gc.string_arena.capacity(),
            gc.tables.capacity(),
            gc.closures.capacity(),
            gc.threads.capacity(),
        ];
        memory::is_collecting(&self.state)
            || slots.into_iter().any(|slots| slots > IDLE_OBJECTS_MAX)
    }

    fn compile(&mut self, script: &Script) -> LuaResult<Val> {
        let (function, code_bytes) =
            compile::compile(&mut self.state, script.body(), "@user_script")?;
        // The source stands in for the string constants.
        let bytes = code_bytes + script.source().len();
        let cache_bytes_max = CACHE_BYTES_MAX.min(self.run.memory_bytes_max / 4);
        if bytes > cache_bytes_max {
            return Ok(function);
        }
        if self.cache_bytes + bytes > cache_bytes_max {
            (self.cache, self.cache_bytes) = (new_cache(&mut self.state)?, 0);
        }
        self.cache_bytes += bytes;
        values::set_field(&mut self.state, self.cache, script.digest(), function)?;
        Ok(function)
    }

    fn call(&mut self, function: Val, inputs: [&[Bytes]; 2], version: Version) -> LuaResult<Value> {
        let state = &mut self.state;
        state.push(function);
        state.hook.hook_count = i32::MAX;
        memory::reserve(state, &self.run, inputs.into_iter().flatten().map(Bytes::len).sum())?;
        self.libraries.reset(state, inputs)?;
        let result = native::call(state, function, &[])?;
        reply::from_lua(state, result, version)
    }

    /// Unwinds the frames that an error left, and releases the data of the run.
    fn reset(&mut self) -> LuaResult<()> {
        let state = &mut self.state;
        state.close_upvalues(0);
        (state.ci, state.base, state.top) = (0, 1, 1);
        (state.n_ccalls, state.call_depth, state.ci_overflow) = (0, 0, false);
        state.error_object = None;
        state.stack.truncate(IDLE_STACK_SLOTS);
        state.stack.shrink_to(IDLE_STACK_SLOTS);
        state.call_stack.truncate(1);
        state.call_stack.shrink_to(IDLE_STACK_SLOTS);
        self.libraries.reset(state, [&[], &[]])?;
        let idle_bytes_max = self.cache_bytes + CACHE_BYTES_MAX.min(self.run.memory_bytes_max / 4);
        if memory::used(state) > idle_bytes_max && !memory::is_collecting(state) {
            memory::collect(state, &self.run)?;
        }
        Ok(())
    }
}

fn new_cache(state: &mut LuaState) -> LuaResult<TableRef> {
    let cache = values::new_table(state);
    values::set_field(state, state.registry, "scripts", Val::Table(cache))?;
    Ok(cache)
}

/// Enforces the limits between instructions.
fn hook(state: &mut LuaState) -> LuaResult<u32> {
    let run = Run::of(state);
    run.poll()?;
    memory::reserve(state, &run, 0)?;
    Ok(0)
}
