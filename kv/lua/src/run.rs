//! The current run of a script: its host, its limits, and the reason to abort it.
//!
//! An abort travels as an ordinary Lua error, but it is sticky: every function that catches errors
//! calls [`Run::check`] afterwards, and the host is never called again.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use proto::resp::Version;
use rilua::vm::state::LuaState;
use rilua::vm::value::Userdata;
use rilua::{LuaError, LuaResult, Val, runtime_error};

use crate::{Host, values};

/// Index of the [`Run`] in the registry.
const REGISTRY_INDEX: i64 = 1;

/// Instructions between two polls of the host while the heap is small.
const POLL_INSTRUCTIONS_MAX: usize = 2000;

/// Steps of native loops that count as one instruction. A step handles a byte or an element.
pub(crate) const STEPS_PER_INSTRUCTION: usize = 16;

/// The reason why a script must end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Abort {
    Stopped,
    OutOfMemory,
}

/// State that native functions share. One instance serves all runs of a Lua state.
pub(crate) struct Run {
    pub(crate) memory_bytes_max: usize,
    /// Heap size at which the next collection starts.
    pub(crate) collect_at_bytes: Cell<usize>,
    /// RESP version of the replies to `redis.call`.
    pub(crate) version: Cell<Version>,
    host: RefCell<Option<Box<dyn Host>>>,
    abort: Cell<Option<Abort>>,
    poll_instructions: Cell<usize>,
    steps_since_poll: Cell<usize>,
    /// Total size of the buffers of native functions that are calling back into Lua.
    held_bytes: Cell<usize>,
}

/// A buffer that counts toward the memory limit until this value is dropped.
pub(crate) struct Held<'a> {
    run: &'a Run,
    bytes: usize,
}

impl Drop for Held<'_> {
    fn drop(&mut self) {
        self.run.held_bytes.set(self.run.held_bytes.get() - self.bytes);
    }
}

impl Run {
    /// Creates the instance for `state` and stores it in the registry.
    pub(crate) fn install(state: &mut LuaState, memory_bytes_max: usize) -> LuaResult<Rc<Run>> {
        let run = Rc::new(Run {
            memory_bytes_max,
            collect_at_bytes: Cell::new(0),
            version: Cell::default(),
            host: RefCell::default(),
            abort: Cell::default(),
            poll_instructions: Cell::new(POLL_INSTRUCTIONS_MAX),
            steps_since_poll: Cell::default(),
            held_bytes: Cell::default(),
        });
        let holder = state.gc.alloc_userdata(Userdata::new(Box::new(Rc::clone(&run))));
        values::set_index(state, state.registry, REGISTRY_INDEX, Val::Userdata(holder))?;
        Ok(run)
    }

    pub(crate) fn of(state: &LuaState) -> Rc<Run> {
        let run = match values::table(state, state.registry).get_int(REGISTRY_INDEX) {
            Val::Userdata(holder) => state.gc.userdata.get(holder).and_then(Userdata::downcast_ref),
            _ => None,
        };
        Rc::clone(run.expect("the run is installed before any function"))
    }

    pub(crate) fn begin(&self, host: Box<dyn Host>) {
        self.host.replace(Some(host));
        self.version.set(Version::V2);
        self.steps_since_poll.set(0);
    }

    /// Drops the host and returns the reason if the run was aborted.
    pub(crate) fn end(&self) -> Option<Abort> {
        self.host.take();
        self.abort.take()
    }

    /// Records the first reason to abort and returns the error that unwinds the script.
    pub(crate) fn abort(&self, reason: Abort) -> LuaError {
        self.abort.set(self.abort.get().or(Some(reason)));
        LuaError::Memory
    }

    /// Fails if the run was aborted.
    pub(crate) fn check(&self) -> LuaResult<()> {
        self.abort.get().map_or(Ok(()), |reason| Err(self.abort(reason)))
    }

    pub(crate) fn with_host<T>(&self, action: impl FnOnce(&mut dyn Host) -> T) -> LuaResult<T> {
        self.check()?;
        let mut host = self.host.borrow_mut();
        Ok(action(host.as_deref_mut().ok_or_else(|| runtime_error("no script is running"))?))
    }

    /// Asks the host, if a script is running, whether to stop.
    pub(crate) fn poll(&self) -> LuaResult<()> {
        self.steps_since_poll.set(0);
        self.check()?;
        let is_stopped = self.host.borrow_mut().as_mut().is_some_and(|host| host.is_stopped());
        if is_stopped { Err(self.abort(Abort::Stopped)) } else { Ok(()) }
    }

    /// Counts the steps of a native loop, and polls the host when it is due.
    pub(crate) fn charge(&self, steps: usize) -> LuaResult<()> {
        let steps = self.steps_since_poll.get().saturating_add(steps);
        self.steps_since_poll.set(steps);
        if steps >= self.poll_instructions.get() * STEPS_PER_INSTRUCTION {
            self.poll()
        } else {
            Ok(())
        }
    }

    /// Sets and returns the number of instructions between polls.
    ///
    /// One instruction, such as a comparison of strings, may take time in proportion to the heap.
    /// The interval therefore shrinks as the heap grows.
    pub(crate) fn pace(&self, heap_bytes: usize) -> i32 {
        let instructions = ((1 << 31) / heap_bytes.max(1)).clamp(16, POLL_INSTRUCTIONS_MAX);
        self.poll_instructions.set(instructions);
        instructions as i32
    }

    /// Aborts if a buffer outside the Lua heap would exceed the memory limit.
    pub(crate) fn admit(&self, buffer_bytes: usize) -> LuaResult<()> {
        let bytes = buffer_bytes.saturating_add(self.held_bytes.get());
        if bytes > self.memory_bytes_max { Err(self.abort(Abort::OutOfMemory)) } else { Ok(()) }
    }

    /// Admits a buffer that is kept during a call into Lua, where recursion could multiply it.
    pub(crate) fn hold(&self, bytes: usize) -> LuaResult<Held<'_>> {
        self.admit(bytes)?;
        self.held_bytes.set(self.held_bytes.get() + bytes);
        Ok(Held { run: self, bytes })
    }
}
