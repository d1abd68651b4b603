//! Lua on threads beside the workers: [`Program`]. A server that is built without the feature `scripts` refuses them.

use std::time::Duration;

use bytes::Bytes;
use proto::resp::{Value, Version};
use serde::{Deserialize, Serialize};

use crate::doors::hub::Run;
#[cfg(not(feature = "scripts"))]
pub(crate) use absent::{Program, STACK_BYTES};
#[cfg(feature = "scripts")]
pub(crate) use present::{Program, STACK_BYTES};

/// Executes the commands of a running script, and tells the interpreter when to stop it.
#[cfg_attr(not(feature = "scripts"), expect(dead_code, reason = "no script runs"))]
pub(crate) trait Server {
    /// `redis.call`. Returns `None` if the script must stop.
    fn call(&mut self, words: &[Bytes], version: Version) -> Option<Value>;

    /// `redis.acl_check_cmd`
    fn may_call(&self, words: &[Bytes]) -> Result<bool, String>;

    /// Notes for how long the script has run. Returns whether its reply is still awaited.
    fn poll(&self, run: &Run, age: Duration) -> bool;
}

/// A library whose body has run without an error.
#[derive(Debug)]
pub(crate) struct Registered {
    pub(crate) name: String,
    pub(crate) source: Bytes,
    pub(crate) digest: String,
    pub(crate) functions: Vec<Function>,
}

/// A function of a library. It is part of the stored format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Function {
    pub(crate) name: String,
    pub(crate) description: Option<Bytes>,
    pub(crate) flags: Vec<String>,
}

#[cfg(feature = "scripts")]
mod present {
    use std::cell::RefCell;
    use std::rc::Rc;
    use std::sync::Arc;
    use std::time::{Duration, Instant};

    pub(crate) use lua::STACK_BYTES;
    use lua::{Interpreter, Library, Script, Stop};
    use tokio::task::spawn_blocking;

    use super::{Bytes, Function, Registered, Server, Value, Version};
    use crate::doors::hub::Run;
    use crate::doors::resp::problem::Problem;

    /// Maximum memory of a script in bytes.
    const MEMORY_BYTES_MAX: usize = 256 << 20;

    /// Maximum time of a script, with the commands that it waits for.
    const TIME_MAX: Duration = Duration::from_secs(10);

    /// Maximum time of the body of a library that is being loaded.
    const LOAD_TIME_MAX: Duration = Duration::from_secs(1);

    thread_local! {
        static INTERPRETER: RefCell<Interpreter> = RefCell::new(Interpreter::new(MEMORY_BYTES_MAX));
    }

    /// A script, or a function with its library.
    #[derive(Clone, Debug)]
    pub(crate) enum Program {
        Script(Script),
        Function(Library, String),
    }

    /// The way from a script to the server.
    struct Line {
        server: Rc<RefCell<dyn Server>>,
        run: Arc<Run>,
    }

    /// The host of a library that is being loaded, which can execute no command.
    struct Loading {
        deadline: Instant,
    }

    impl Program {
        pub(crate) fn new(source: Bytes) -> Result<Program, Problem> {
            Script::new(source).map(Program::Script).map_err(Problem::Owned)
        }

        /// Returns a script that was loaded before, without hashing it again.
        pub(crate) fn known(source: Bytes, digest: &[u8]) -> Option<Program> {
            let digest = String::from_utf8(digest.to_vec()).ok()?;
            Script::with_digest(source, digest).ok().map(Program::Script)
        }

        /// Returns `None` if the source is not that of a library.
        pub(crate) fn of_function(source: Bytes, name: &str) -> Option<Program> {
            Some(Program::Function(Library::new(source).ok()?, name.to_owned()))
        }

        fn script(&self) -> Option<&Script> {
            match self {
                Program::Script(script) => Some(script),
                Program::Function(..) => None,
            }
        }

        pub(crate) fn digest(&self) -> &[u8] {
            match self {
                Program::Script(script) => script.digest().as_bytes(),
                Program::Function(library, _) => library.digest().as_bytes(),
            }
        }

        pub(crate) fn is_read_only(&self) -> bool {
            self.script().is_some_and(Script::is_read_only)
        }

        /// Whether it has the flag `allow-oom`; `None` if it has no line of flags.
        pub(crate) fn allows_oom(&self) -> Option<bool> {
            let line =
                self.script()?.source().strip_prefix(b"#!")?.split(|byte| *byte == b'\n').next()?;
            Some(line.split(|byte| b" ,=\r".contains(byte)).any(|flag| flag == b"allow-oom"))
        }

        /// Compiles it.
        pub(crate) async fn check(&self) -> Result<(), Problem> {
            let Some(script) = self.script().cloned() else { return Ok(()) };
            let checked =
                spawn_blocking(move || INTERPRETER.with_borrow_mut(|it| it.check(&script)));
            checked.await.map_err(Problem::of)?.map_err(Problem::Owned)
        }

        /// Runs it on this thread, with its keys and its arguments. The error says why it was stopped.
        pub(crate) fn run(
            &self,
            server: Rc<RefCell<dyn Server>>,
            run: Arc<Run>,
            [keys, arguments]: [&[Bytes]; 2],
            version: Version,
        ) -> Result<Value, &'static str> {
            let line = Box::new(Line { server, run: Arc::clone(&run) });
            let result = INTERPRETER.with_borrow_mut(|it| match self {
                Program::Script(script) => it.run(script, keys, arguments, version, line),
                Program::Function(library, name) => {
                    it.call((library, name), keys, arguments, version, line)
                }
            });
            result.map_err(|Stop| match run.is_killed() {
                true => "Script killed by user with SCRIPT KILL...",
                false => "the script ran for more than 10 seconds, and wrote nothing",
            })
        }
    }

    impl Registered {
        /// Runs the body of a library.
        pub(crate) async fn new(source: Bytes) -> Result<Registered, Problem> {
            let library = Library::new(source.clone()).map_err(Problem::Owned)?;
            let (name, digest) = (library.name().to_owned(), library.digest().to_owned());
            let registered = spawn_blocking(move || {
                let host = Box::new(Loading { deadline: Instant::now() + LOAD_TIME_MAX });
                INTERPRETER.with_borrow_mut(|it| it.register(&library, host))
            });
            let timeout =
                Problem::Text("ERR Error registering functions: ERR FUNCTION LOAD timeout");
            let functions = registered.await.map_err(Problem::of)?.map_err(|Stop| timeout)?;
            let function = |it: lua::Function| Function {
                flags: it.flags.into_iter().map(str::to_owned).collect(),
                name: it.name,
                description: it.description,
            };
            let functions =
                Vec::from_iter(functions.map_err(Problem::Owned)?.into_iter().map(function));
            if functions.is_empty() {
                return Err(Problem::Text("ERR No functions registered"));
            }
            Ok(Registered { name, source, digest, functions })
        }
    }

    impl lua::Host for Line {
        fn call(&mut self, words: Vec<Bytes>, version: Version) -> Result<Value, Stop> {
            if self.is_stopped() {
                return Err(Stop);
            }
            self.server.borrow_mut().call(&words, version).ok_or(Stop)
        }

        fn may_call(&mut self, words: Vec<Bytes>) -> Result<bool, String> {
            self.server.borrow().may_call(&words)
        }

        fn log(&mut self, level: u8, message: &[u8]) {
            write_log(level, message);
        }

        fn is_stopped(&mut self) -> bool {
            let age = self.run.begun.elapsed();
            !self.server.borrow().poll(&self.run, age) || self.run.is_killed() || age >= TIME_MAX
        }
    }

    impl lua::Host for Loading {
        fn call(&mut self, _: Vec<Bytes>, _: Version) -> Result<Value, Stop> {
            Err(Stop)
        }

        fn may_call(&mut self, _: Vec<Bytes>) -> Result<bool, String> {
            Ok(false)
        }

        fn log(&mut self, level: u8, message: &[u8]) {
            write_log(level, message);
        }

        fn is_stopped(&mut self) -> bool {
            Instant::now() >= self.deadline
        }
    }

    fn write_log(level: u8, message: &[u8]) {
        let message = message[..message.len().min(1024)].escape_ascii().to_string();
        match level {
            0 | 1 => log::debug!("a script logs"; "message" => message),
            _ => log::info!("a script logs"; "message" => message),
        }
    }
}

#[cfg(not(feature = "scripts"))]
mod absent {
    use std::cell::RefCell;
    use std::rc::Rc;
    use std::sync::Arc;

    use super::{Bytes, Registered, Server, Value, Version};
    use crate::doors::hub::Run;
    use crate::doors::resp::problem::Problem;

    pub(crate) const STACK_BYTES: usize = 2 << 20;

    /// A script, of which there is none.
    #[derive(Clone, Debug)]
    pub(crate) enum Program {}

    const ABSENT: Problem =
        Problem::Text("ERR this server was built without the feature `scripts`");

    impl Registered {
        pub(crate) async fn new(_: Bytes) -> Result<Registered, Problem> {
            Err(ABSENT)
        }
    }

    impl Program {
        pub(crate) fn new(_: Bytes) -> Result<Program, Problem> {
            Err(ABSENT)
        }

        pub(crate) fn known(_: Bytes, _: &[u8]) -> Option<Program> {
            None
        }

        pub(crate) fn of_function(_: Bytes, _: &str) -> Option<Program> {
            None
        }

        pub(crate) fn digest(&self) -> &[u8] {
            match *self {}
        }

        pub(crate) fn is_read_only(&self) -> bool {
            match *self {}
        }

        pub(crate) fn allows_oom(&self) -> Option<bool> {
            match *self {}
        }

        pub(crate) async fn check(&self) -> Result<(), Problem> {
            match *self {}
        }

        pub(crate) fn run(
            &self,
            _: Rc<RefCell<dyn Server>>,
            _: Arc<Run>,
            _: [&[Bytes]; 2],
            _: Version,
        ) -> Result<Value, &'static str> {
            match *self {}
        }
    }
}
