//! Lua on threads beside the workers: [`Program`]. A server that is built without the feature `scripts` refuses them.

use bytes::Bytes;
use proto::resp::{Value, Version};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

#[cfg(not(feature = "scripts"))]
pub(crate) use absent::{Program, STACK_BYTES};
#[cfg(feature = "scripts")]
pub(crate) use present::{Program, STACK_BYTES};

/// What a running script asks of the task of its connection.
#[derive(Debug)]
#[cfg_attr(not(feature = "scripts"), expect(dead_code, reason = "no script runs"))]
pub(crate) enum Ask {
    Call(Vec<Bytes>, Version, oneshot::Sender<Value>),
    MayCall(Vec<Bytes>, oneshot::Sender<Result<bool, String>>),
    /// Its result, or why it was stopped.
    End(Result<Value, &'static str>),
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
    use std::sync::Arc;
    use std::time::{Duration, Instant};

    pub(crate) use lua::STACK_BYTES;
    use lua::{Host, Interpreter, Library, Script, Stop};
    use tokio::sync::mpsc;
    use tokio::task::spawn_blocking;

    use super::{Ask, Bytes, Function, Registered, Value, Version, oneshot};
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

    /// The way from a script to its connection.
    #[derive(Clone)]
    struct Line {
        asks: mpsc::UnboundedSender<Ask>,
        run: Arc<Run>,
        deadline: Instant,
    }

    impl Program {
        pub(crate) fn new(source: Bytes) -> Result<Program, Problem> {
            Script::new(source).map(Program::Script).map_err(Problem::Owned)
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

        /// Starts it. It stops if the receiver is dropped.
        pub(crate) fn start(
            self,
            run: Arc<Run>,
            keys: Vec<Bytes>,
            arguments: Vec<Bytes>,
            version: Version,
        ) -> mpsc::UnboundedReceiver<Ask> {
            let (asks, receiver) = mpsc::unbounded_channel();
            spawn_blocking(move || {
                let line = Line { asks, run, deadline: Instant::now() + TIME_MAX };
                let host = Box::new(line.clone());
                let result = INTERPRETER.with_borrow_mut(|it| match &self {
                    Program::Script(script) => it.run(script, &keys, &arguments, version, host),
                    Program::Function(library, name) => {
                        it.call((library, name), &keys, &arguments, version, host)
                    }
                });
                drop(line.asks.send(Ask::End(result.map_err(|Stop| match line.run.is_killed() {
                    true => "Script killed by user with SCRIPT KILL...",
                    false => "the script ran for more than 10 seconds, and wrote nothing",
                }))));
            });
            receiver
        }
    }

    impl Registered {
        /// Runs the body of a library.
        pub(crate) async fn new(source: Bytes) -> Result<Registered, Problem> {
            let library = Library::new(source.clone()).map_err(Problem::Owned)?;
            let (name, digest) = (library.name().to_owned(), library.digest().to_owned());
            // The body can ask nothing, but it stops if the receiver is dropped.
            let ((asks, _receiver), run) = (mpsc::unbounded_channel(), Arc::new(Run::new(None)));
            let registered = spawn_blocking(move || {
                let line = Line { asks, run, deadline: Instant::now() + LOAD_TIME_MAX };
                INTERPRETER.with_borrow_mut(|it| it.register(&library, Box::new(line)))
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

    impl Line {
        fn ask<T>(&self, ask: impl FnOnce(oneshot::Sender<T>) -> Ask) -> Option<T> {
            let (sender, answer) = oneshot::channel();
            self.asks.send(ask(sender)).ok()?;
            answer.blocking_recv().ok()
        }
    }

    impl Host for Line {
        fn call(&mut self, words: Vec<Bytes>, version: Version) -> Result<Value, Stop> {
            (!self.is_stopped())
                .then(|| self.ask(|reply| Ask::Call(words, version, reply)))
                .flatten()
                .ok_or(Stop)
        }

        fn may_call(&mut self, words: Vec<Bytes>) -> Result<bool, String> {
            self.ask(|reply| Ask::MayCall(words, reply)).unwrap_or(Ok(false))
        }

        fn log(&mut self, level: u8, message: &[u8]) {
            let message = message[..message.len().min(1024)].escape_ascii().to_string();
            match level {
                0 | 1 => log::debug!("a script logs"; "message" => message),
                _ => log::info!("a script logs"; "message" => message),
            }
        }

        fn is_stopped(&mut self) -> bool {
            self.asks.is_closed() || self.run.is_killed() || Instant::now() >= self.deadline
        }
    }
}

#[cfg(not(feature = "scripts"))]
mod absent {
    use std::sync::Arc;

    use tokio::sync::mpsc;

    use super::{Ask, Bytes, Registered, Version};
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

        pub(crate) fn start(
            self,
            _: Arc<Run>,
            _: Vec<Bytes>,
            _: Vec<Bytes>,
            _: Version,
        ) -> mpsc::UnboundedReceiver<Ask> {
            match self {}
        }
    }
}
