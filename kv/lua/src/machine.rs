//! One Lua state: its globals, its cache of compiled scripts, and the steps of a run.

use std::rc::Rc;

use bytes::Bytes;
use proto::resp::{Value, Version};
use rilua::vm::state::{LuaState, MASK_COUNT};
use rilua::{LuaError, LuaResult, Val};

use crate::library::{Libraries, registration};
use crate::run::{Abort, Run};
use crate::script::Chunk;
use crate::values::{self, TableRef};
use crate::{Function, Host, Library, Script, Stop, compile, failure, memory, native, reply};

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
        libraries.reset(&mut state)?;
        memory::collect(&mut state, &run)?;
        Ok(Machine { state, run, libraries, cache, cache_bytes: 0 })
    }

    /// Returns the function of a script, or the text of the error reply.
    pub(crate) fn load(&mut self, script: &Script) -> Result<Val, String> {
        self.compiled(script.chunk(), "script (new function)")
    }

    /// Runs a script; `inputs` are its keys and its arguments.
    pub(crate) fn run(
        &mut self,
        script: &Script,
        inputs: [&[Bytes]; 2],
        version: Version,
        host: Box<dyn Host>,
    ) -> Result<Value, Stop> {
        let body = match self.load(script) {
            Ok(body) => body,
            Err(text) => return Ok(Value::Error(text.into())),
        };
        let run = |machine: &mut Machine| {
            let inputs = machine.arrays(inputs)?;
            machine.libraries.set_inputs(&mut machine.state, inputs)?;
            let result = native::call(&mut machine.state, body, &[])?;
            reply::from_lua(&mut machine.state, result, version)
        };
        self.hosted(host, body, run, |state, error| {
            failure::describe(state, error, script.digest())
        })
    }

    /// Runs the body of a library. Returns the functions that it registers, or the text of the error reply.
    pub(crate) fn register(
        &mut self,
        library: &Library,
        host: Box<dyn Host>,
    ) -> Result<Result<Vec<Function>, String>, Stop> {
        let body = match self.compiled(library.chunk(), "function") {
            Ok(body) => body,
            Err(text) => return Ok(Err(text)),
        };
        let register = |machine: &mut Machine| {
            let registered = machine.libraries.register(&mut machine.state, body)?;
            registration::functions(&machine.state, registered).map(Ok)
        };
        self.hosted(host, body, register, |state, error| {
            let text = reply::one_line(&failure::text(state, error));
            Err(format!("ERR Error registering functions: {}", String::from_utf8_lossy(&text)))
        })
    }

    /// Runs the body of a library, and then one of its functions; `inputs` are its keys and its arguments.
    pub(crate) fn call(
        &mut self,
        (library, name): (&Library, &str),
        inputs: [&[Bytes]; 2],
        version: Version,
        host: Box<dyn Host>,
    ) -> Result<Value, Stop> {
        let body = match self.compiled(library.chunk(), "function") {
            Ok(body) => body,
            Err(text) => return Ok(Value::Error(text.into())),
        };
        let call = |machine: &mut Machine| {
            let registered = machine.libraries.register(&mut machine.state, body)?;
            let callback = registration::callback(&mut machine.state, registered, name);
            machine.state.push(callback);
            let inputs = machine.arrays(inputs)?;
            let result = native::call(&mut machine.state, callback, &inputs)?;
            reply::from_lua(&mut machine.state, result, version)
        };
        self.hosted(host, body, call, |state, error| failure::describe(state, error, name))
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

    /// Returns the function of a chunk, from the cache if possible, or an error reply that calls the chunk `kind`.
    fn compiled(&mut self, chunk: Chunk<'_>, kind: &str) -> Result<Val, String> {
        match values::field(&mut self.state, self.cache, chunk.digest) {
            Val::Nil => self.compile(chunk).map_err(|error| {
                self.run.end();
                format!("ERR Error compiling {kind}: {error}").replace(['\r', '\n'], " ")
            }),
            function => Ok(function),
        }
    }

    fn compile(&mut self, chunk: Chunk<'_>) -> LuaResult<Val> {
        let (function, code_bytes) = compile::compile(&mut self.state, chunk.body, chunk.name)?;
        // The source stands in for the string constants.
        let bytes = code_bytes + chunk.body.len();
        let cache_bytes_max = CACHE_BYTES_MAX.min(self.run.memory_bytes_max / 4);
        if bytes > cache_bytes_max {
            return Ok(function);
        }
        if self.cache_bytes + bytes > cache_bytes_max {
            (self.cache, self.cache_bytes) = (new_cache(&mut self.state)?, 0);
        }
        self.cache_bytes += bytes;
        values::set_field(&mut self.state, self.cache, chunk.digest, function)?;
        Ok(function)
    }

    /// Performs `action` as one run, during which `body` is kept from the collector. `describe` converts its error.
    fn hosted<T>(
        &mut self,
        host: Box<dyn Host>,
        body: Val,
        action: impl FnOnce(&mut Machine) -> LuaResult<T>,
        describe: impl FnOnce(&mut LuaState, &LuaError) -> T,
    ) -> Result<T, Stop> {
        self.run.begin(host);
        self.state.push(body);
        self.state.hook.hook_count = i32::MAX;
        let result = memory::reserve(&mut self.state, &self.run, 0).and_then(|()| action(self));
        let result = match (self.run.end(), result) {
            (Some(Abort::Stopped), _) => Err(Stop),
            (Some(Abort::OutOfMemory), _) => {
                self.state.error_object = None;
                Ok(describe(&mut self.state, &LuaError::Memory))
            }
            (None, result) => Ok(result.unwrap_or_else(|error| describe(&mut self.state, &error))),
        };
        self.reset().expect("no script code runs, and the keys are valid");
        result
    }

    /// Converts keys and arguments to arrays. May collect garbage before that.
    fn arrays(&mut self, inputs: [&[Bytes]; 2]) -> LuaResult<[Val; 2]> {
        let state = &mut self.state;
        memory::reserve(state, &self.run, inputs.into_iter().flatten().map(Bytes::len).sum())?;
        Ok([values::strings(state, inputs[0])?, values::strings(state, inputs[1])?])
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
        self.libraries.reset(state)?;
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
