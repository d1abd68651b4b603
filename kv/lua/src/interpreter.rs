//! The entry point: runs scripts, and replaces the Lua state after a panic or a large run.

use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::Bytes;
use proto::resp::{Value, Version};

use crate::machine::Machine;
use crate::{Function, Host, Library, Script, Stop};

/// Native stack that the thread of an [`Interpreter`] needs. Only deeply nested scripts touch much of it.
pub const STACK_BYTES: usize = 64 << 20;

const PANICKED: &str = "ERR Error running script: internal error in the Lua interpreter";

/// A Lua state with a cache of compiled scripts. No run can observe the data of another.
pub struct Interpreter {
    memory_bytes_max: usize,
    /// `None` until the first use, and after the state was discarded.
    machine: Option<Machine>,
}

impl Interpreter {
    /// Creates an interpreter whose live data, including libraries and cached scripts, stays within
    /// `memory_bytes_max`. The limit should be at least 1 MiB.
    pub fn new(memory_bytes_max: usize) -> Interpreter {
        Interpreter { memory_bytes_max, machine: None }
    }

    /// Compiles a script without running it, for `SCRIPT LOAD`.
    ///
    /// # Errors
    ///
    /// The whole text of the error reply.
    pub fn check(&mut self, script: &Script) -> Result<(), String> {
        self.with_machine(|machine| machine.load(script).map(drop))
            .unwrap_or_else(|| Err(PANICKED.into()))
    }

    /// Runs a script and converts its result for a client that speaks `version`.
    ///
    /// Compile errors, runtime errors and the memory limit result in `Ok(Value::Error)`.
    ///
    /// # Errors
    ///
    /// [`Stop`] if the host ended the script. The interpreter remains usable.
    pub fn run(
        &mut self,
        script: &Script,
        keys: &[Bytes],
        arguments: &[Bytes],
        version: Version,
        host: Box<dyn Host>,
    ) -> Result<Value, Stop> {
        self.with_machine(|machine| machine.run(script, [keys, arguments], version, host))
            .unwrap_or_else(|| Ok(Value::Error(PANICKED.into())))
    }

    /// Runs the body of a library, for `FUNCTION LOAD`. It cannot execute commands. Returns the functions that it
    /// registers, or the whole text of the error reply.
    ///
    /// # Errors
    ///
    /// [`Stop`] if the host ended it.
    pub fn register(
        &mut self,
        library: &Library,
        host: Box<dyn Host>,
    ) -> Result<Result<Vec<Function>, String>, Stop> {
        self.with_machine(|machine| machine.register(library, host))
            .unwrap_or_else(|| Ok(Err(PANICKED.into())))
    }

    /// Calls a function that a library registers, as [`Interpreter::run`] runs a script.
    ///
    /// The body of the library runs before each call, so its local variables keep nothing between calls.
    ///
    /// # Errors
    ///
    /// [`Stop`] if the host ended the function.
    pub fn call(
        &mut self,
        function: (&Library, &str),
        keys: &[Bytes],
        arguments: &[Bytes],
        version: Version,
        host: Box<dyn Host>,
    ) -> Result<Value, Stop> {
        self.with_machine(|machine| machine.call(function, [keys, arguments], version, host))
            .unwrap_or_else(|| Ok(Value::Error(PANICKED.into())))
    }

    /// Returns `None` if `action` panicked.
    fn with_machine<T>(&mut self, action: impl FnOnce(&mut Machine) -> T) -> Option<T> {
        // A panic drops the machine with the closure, so no broken state is seen again.
        let (machine, memory_bytes_max) = (self.machine.take(), self.memory_bytes_max);
        let (machine, result) = catch_unwind(AssertUnwindSafe(|| {
            let mut machine = machine.unwrap_or_else(|| {
                Machine::new(memory_bytes_max).expect("the libraries have only valid keys")
            });
            let result = action(&mut machine);
            (machine, result)
        }))
        .ok()?;
        self.machine = Some(machine).filter(|machine| !machine.is_spent());
        Some(result)
    }
}
