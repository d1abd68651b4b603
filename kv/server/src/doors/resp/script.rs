//! `EVAL`, `FCALL` and their kin.
//!
//! A script runs on a thread beside the worker, and executes its commands there, on the draft of an
//! [attempt](super::attempts). So nothing is written unless the script ends, and others are served meanwhile.

mod calls;
mod host;
pub(super) mod interpreter;
pub(super) mod runner;

use std::sync::OnceLock;

use bytes::Bytes;
use proto::doors::Question;
use proto::resp::{Command, parse_integer};
use types::layout::{self, Key};

use super::args::{NOT_INTEGER, is, kept, rest};
use super::attempt::{Attempt, Halt};
use super::collections::check_releases;
use super::function;
use super::problem::{OUT_OF_MEMORY, Problem};
use super::session::{Caller, Session};
use crate::doors::hub::Hub;
use interpreter::Program;

/// A script or a function, with its arguments.
#[derive(Debug)]
pub(super) struct Eval {
    target: Target,
    names: Vec<Bytes>,
    arguments: Vec<Bytes>,
    pub(super) caller: Caller,
    /// Why an earlier run was stopped. It does not run again then.
    halted: OnceLock<Halt>,
}

#[derive(Debug)]
enum Target {
    Script((Program, Rights)),
    /// The words of an `FCALL`. The function is looked up when it runs, since the same transaction may load it.
    Function(Vec<Bytes>),
    /// Commands that need a draft. They take their turn as a script does, and so share its batches.
    Commands(Vec<node::Command>),
}

/// The commands that a script may call, beside the permissions of its user.
#[derive(Clone, Copy, Debug, Default)]
struct Rights {
    is_read_only: bool,
    allows_oom: bool,
}

impl Eval {
    /// Parses `EVAL script numkeys key ... argument ...`, or a form with a digest or the name of a function.
    pub(super) async fn parse(session: &Session<'_>, command: &Command) -> Result<Eval, Problem> {
        let is_function = is(command, 0, "fcall") || is(command, 0, "fcall_ro");
        let invalid = if is_function {
            Problem::Text("ERR Bad number of keys provided")
        } else {
            NOT_INTEGER
        };
        let count = usize::try_from(parse_integer(&command[2]).ok_or(invalid)?);
        let count = count.map_err(|_| Problem::Text("ERR Number of keys can't be negative"))?;
        let mut names = rest(command, 3);
        if count > names.len() {
            return Err(Problem::Text("ERR Number of keys can't be greater than number of args"));
        }
        check_releases(session)?;
        let target = match is_function {
            true => Target::Function(rest(command, 0)),
            false => script_of(session, command).await?,
        };
        let arguments = names.split_off(count);
        Ok(Eval { target, arguments, names, caller: session.caller(), halted: OnceLock::new() })
    }

    /// Creates the script that consists of these commands.
    pub(super) fn of_commands(session: &Session<'_>, commands: Vec<node::Command>) -> Eval {
        let (target, (names, arguments, halted)) = (Target::Commands(commands), Default::default());
        Eval { target, names, arguments, caller: session.caller(), halted }
    }

    /// Returns the keys that it declares.
    pub(super) fn keys(&self) -> Vec<Key> {
        match &self.target {
            Target::Commands(commands) => commands.iter().flat_map(node::Command::keys).collect(),
            _ => self.names.iter().map(|name| layout::key(self.caller.database, name)).collect(),
        }
    }
}

/// Returns the script that `EVAL` or one of its kin names.
async fn script_of(session: &Session<'_>, command: &Command) -> Result<Target, Problem> {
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
    Ok(Target::Script((program, Rights { is_read_only, allows_oom: allows_oom == Some(true) })))
}

/// Returns the function that `FCALL` names, or the error reply.
async fn function_of(
    session: &mut Session<'_>,
    attempt: &mut Attempt,
    words: &[Bytes],
) -> Result<Result<(Program, Rights), &'static str>, Halt> {
    let Some((program, flags)) = function::find(session, attempt, &words[1]).await? else {
        return Ok(Err("ERR Function not found"));
    };
    let has = |flag: &str| flags.iter().any(|it| it == flag);
    let rights = Rights { is_read_only: has("no-writes"), allows_oom: has("allow-oom") };
    Ok(if rights.is_read_only {
        Ok((program, rights))
    } else if words[0].eq_ignore_ascii_case(b"fcall_ro") {
        Err("ERR Can not execute a script with write flag using *_ro command.")
    } else if !rights.allows_oom && session.context.is_out_of_memory() {
        Err(OUT_OF_MEMORY)
    } else {
        Ok((program, rights))
    })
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
        Some(source) => return Program::known(source, &digest),
        None if digest.len() == 40 => hub.ask(Question::Script(digest.clone())).await.pop()?.0,
        None => return None,
    };
    let program = Program::new(source.clone()).ok()?;
    hub.scripts.insert(program.digest(), &source);
    Some(program)
}
