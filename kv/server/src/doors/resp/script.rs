//! `EVAL` and its kin.
//!
//! The script runs on a thread of its own, and sends each of its commands to the task of its connection, which executes it
//! on the draft of the [attempt](super::attempts). So nothing is written unless the script ends, and others are served
//! meanwhile.

mod calls;
pub(super) mod interpreter;

use std::future::pending;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use proto::doors::Question;
use proto::resp::{Command, Value, Version, Writer, parse_integer};
use types::layout::{self, Key};

use super::args::{NOT_INTEGER, is, kept, rest};
use super::attempt::{Attempt, Halt};
use super::collections::check_releases;
use super::problem::{OUT_OF_MEMORY, Problem};
use super::session::Session;
use crate::doors::hub::{Hub, Scripts};
use interpreter::{Ask, Program};

/// A script with its arguments.
#[derive(Debug)]
pub(super) struct Eval {
    program: Program,
    names: Vec<Bytes>,
    arguments: Vec<Bytes>,
    database: u8,
    is_read_only: bool,
    allows_oom: bool,
}

/// Counts a script until it is dropped.
struct Counted<'a>(&'a AtomicUsize);

impl<'a> Counted<'a> {
    fn new(counter: &'a AtomicUsize) -> Counted<'a> {
        counter.fetch_add(1, Relaxed);
        Counted(counter)
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

impl Eval {
    /// Parses `EVAL script numkeys key ... argument ...`, or a form with a digest.
    pub(super) async fn parse(session: &Session<'_>, command: &Command) -> Result<Eval, Problem> {
        let count = usize::try_from(parse_integer(&command[2]).ok_or(NOT_INTEGER)?);
        let count = count.map_err(|_| Problem::Text("ERR Number of keys can't be negative"))?;
        let mut names = rest(command, 3);
        if count > names.len() {
            return Err(Problem::Text("ERR Number of keys can't be greater than number of args"));
        }
        check_releases(session)?;
        let hub = &session.context.hub;
        let program = match is(command, 0, "eval") || is(command, 0, "eval_ro") {
            true => load(hub, kept(command, 1)).await?,
            false => find(hub, &command[1])
                .await
                .ok_or(Problem::Text("NOSCRIPT No matching script. Please use EVAL."))?,
        };
        let is_read_only =
            is(command, 0, "eval_ro") || is(command, 0, "evalsha_ro") || program.is_read_only();
        let allows_oom = program.allows_oom();
        if allows_oom == Some(false) && !is_read_only && session.context.is_out_of_memory() {
            return Err(Problem::Text(OUT_OF_MEMORY));
        }
        let (arguments, allows_oom) = (names.split_off(count), allows_oom == Some(true));
        Ok(Eval { program, arguments, names, database: session.database, is_read_only, allows_oom })
    }

    /// Returns the keys that it declares.
    pub(super) fn keys(&self) -> Vec<Key> {
        self.names.iter().map(|name| layout::key(self.database, name)).collect()
    }
}

/// Checks a script, and keeps it.
pub(super) async fn load(hub: &Hub, source: Bytes) -> Result<Program, Problem> {
    let program = Program::new(source.clone())?;
    if hub.scripts.get(program.digest()).is_none() {
        program.check().await?;
        hub.scripts.insert(program.digest(), &source);
    }
    Ok(program)
}

/// Returns the script with a digest, which may have been loaded at another store.
pub(super) async fn find(hub: &Hub, digest: &[u8]) -> Option<Program> {
    let digest = Bytes::from(digest.to_ascii_lowercase());
    let source = match hub.scripts.get(&digest) {
        Some(source) => source,
        None if digest.len() == 40 => hub.ask(Question::Script(digest.clone())).await.pop()?.0,
        None => return None,
    };
    hub.scripts.insert(&digest, &source);
    Program::new(source).ok()
}

/// Runs a script on a draft, and returns its reply in RESP.
pub(super) async fn run(
    session: &mut Session<'_>,
    attempt: &mut Attempt,
    eval: &Eval,
) -> Result<Bytes, Halt> {
    let (database, version) = (session.database, session.version);
    session.select(eval.database);
    let scripts = &session.context.hub.scripts;
    let _running = Counted::new(&scripts.running);
    let value = tokio::select! {
        value = serve(session, attempt, eval, version) => value,
        never = become_overdue(scripts) => never,
    };
    session.select(database);
    session.version = version;
    let mut reply = BytesMut::new();
    Writer::new(&mut reply, version).value(&value?);
    Ok(reply.freeze())
}

/// Counts a script as overdue from `busy-reply-threshold` on. It never returns.
async fn become_overdue<T>(scripts: &Scripts) -> T {
    if let ms @ 1.. = scripts.busy_after_ms.load(Relaxed) {
        tokio::time::sleep(Duration::from_millis(ms)).await;
        let _overdue = Counted::new(&scripts.overdue);
        return pending().await;
    }
    pending().await
}

/// Starts a script, and answers it until it ends.
async fn serve(
    session: &mut Session<'_>,
    attempt: &mut Attempt,
    eval: &Eval,
    version: Version,
) -> Result<Value, Halt> {
    let context = session.context;
    let mut asks = eval.program.start(context, eval.names.clone(), eval.arguments.clone(), version);
    loop {
        match asks.recv().await {
            Some(Ask::Call(words, version, reply)) => {
                session.version = version;
                drop(reply.send(calls::call(session, attempt, &words, eval).await?));
            }
            Some(Ask::MayCall(words, reply)) => drop(reply.send(calls::may_call(session, &words))),
            Some(Ask::End(result)) => return result.map_err(Halt::refused),
            None => {
                return Err(Halt::refused(
                    "the script ended by a defect of the server, and wrote nothing",
                ));
            }
        }
    }
}
