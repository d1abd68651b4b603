//! Lua on threads beside the workers: [`Program`]. A server that is built without the feature `scripts` refuses them.

use bytes::Bytes;
use proto::resp::{Value, Version};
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

#[cfg(feature = "scripts")]
mod present {
    use std::cell::RefCell;
    use std::sync::Arc;
    use std::sync::atomic::Ordering::Relaxed;
    use std::time::{Duration, Instant};

    pub(crate) use lua::STACK_BYTES;
    use lua::{Host, Interpreter, Script, Stop};
    use tokio::sync::mpsc;
    use tokio::task::spawn_blocking;

    use super::{Ask, Bytes, Value, Version, oneshot};
    use crate::doors::context::Context;
    use crate::doors::resp::problem::Problem;

    /// Maximum memory of a script in bytes.
    const MEMORY_BYTES_MAX: usize = 256 << 20;

    /// Maximum time of a script, with the commands that it waits for.
    const TIME_MAX: Duration = Duration::from_secs(10);

    thread_local! {
        static INTERPRETER: RefCell<Interpreter> = RefCell::new(Interpreter::new(MEMORY_BYTES_MAX));
    }

    /// A script.
    #[derive(Debug)]
    pub(crate) struct Program(Script);

    /// The way from a script to its connection.
    #[derive(Clone)]
    struct Line {
        asks: mpsc::UnboundedSender<Ask>,
        context: Arc<Context>,
        kills: u64,
        deadline: Instant,
    }

    impl Program {
        pub(crate) fn new(source: Bytes) -> Result<Program, Problem> {
            Script::new(source).map(Program).map_err(Problem::Owned)
        }

        pub(crate) fn digest(&self) -> &[u8] {
            self.0.digest().as_bytes()
        }

        pub(crate) fn is_read_only(&self) -> bool {
            self.0.is_read_only()
        }

        /// Whether it has the flag `allow-oom`; `None` if it has no line of flags.
        pub(crate) fn allows_oom(&self) -> Option<bool> {
            let line = self.0.source().strip_prefix(b"#!")?.split(|byte| *byte == b'\n').next()?;
            Some(line.split(|byte| b" ,=\r".contains(byte)).any(|flag| flag == b"allow-oom"))
        }

        /// Compiles it.
        pub(crate) async fn check(&self) -> Result<(), Problem> {
            let script = self.0.clone();
            let checked =
                spawn_blocking(move || INTERPRETER.with_borrow_mut(|it| it.check(&script)));
            checked.await.map_err(Problem::of)?.map_err(Problem::Owned)
        }

        /// Starts it. It stops if the receiver is dropped.
        pub(crate) fn start(
            &self,
            context: &Arc<Context>,
            keys: Vec<Bytes>,
            arguments: Vec<Bytes>,
            version: Version,
        ) -> mpsc::UnboundedReceiver<Ask> {
            let ((asks, receiver), script, context) =
                (mpsc::unbounded_channel(), self.0.clone(), Arc::clone(context));
            let kills = context.hub.scripts.kills.load(Relaxed);
            spawn_blocking(move || {
                let line = Line { asks, context, kills, deadline: Instant::now() + TIME_MAX };
                let result = INTERPRETER.with_borrow_mut(|it| {
                    it.run(&script, &keys, &arguments, version, Box::new(line.clone()))
                });
                drop(line.asks.send(Ask::End(result.map_err(|Stop| match line.is_killed() {
                    true => "Script killed by user with SCRIPT KILL...",
                    false => "the script ran for more than 10 seconds, and wrote nothing",
                }))));
            });
            receiver
        }
    }

    impl Line {
        fn is_killed(&self) -> bool {
            self.context.hub.scripts.kills.load(Relaxed) != self.kills
        }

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
            self.asks.is_closed() || self.is_killed() || Instant::now() >= self.deadline
        }
    }
}

#[cfg(not(feature = "scripts"))]
mod absent {
    use std::sync::Arc;

    use tokio::sync::mpsc;

    use super::{Ask, Bytes, Version};
    use crate::doors::context::Context;
    use crate::doors::resp::problem::Problem;

    pub(crate) const STACK_BYTES: usize = 2 << 20;

    /// A script, of which there is none.
    #[derive(Debug)]
    pub(crate) enum Program {}

    impl Program {
        pub(crate) fn new(_: Bytes) -> Result<Program, Problem> {
            Err(Problem::Text("ERR this server was built without the feature `scripts`"))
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
            &self,
            _: &Arc<Context>,
            _: Vec<Bytes>,
            _: Vec<Bytes>,
            _: Version,
        ) -> mpsc::UnboundedReceiver<Ask> {
            match *self {}
        }
    }
}
