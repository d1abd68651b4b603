//! Dispatch of commands: looks each up in the table, and executes its next step.

use bytes::BytesMut;
use node::{Chunk, Command as NodeCommand, Failure, Op, Outcome as NodeOutcome, Read, Response};
use proto::resp::{Command, Writer};

use super::problem::{Problem, revoked};
use super::queued::Transaction;
use super::render::{Render, write_error};
use super::session::{Replies, Session};
use super::spec::{CF, KeyScan, Spec, Step};
use super::table::{self, COMMANDS};
use super::transaction::run_watch;
use super::{acl, command_info, keys, objects, permissions, random_key, slowlog};
use crate::acl::Scope;

/// Executes a command of a connection, or appends it to the chunk.
pub(super) async fn run(session: &mut Session<'_>, command: Command, output: &mut BytesMut) {
    let replies = session.replies;
    if replies == Replies::All {
        return run_one(session, command, output).await;
    }
    session.complete(output).await;
    let answered = output.len();
    if replies == Replies::SkipNext {
        session.replies = Replies::SkipThis;
    }
    run_one(session, command, output).await;
    session.complete(output).await;
    // `CLIENT REPLY ON` is answered itself.
    if session.replies != Replies::All {
        output.truncate(answered);
    }
    if session.replies == Replies::SkipThis {
        session.replies = Replies::All;
    }
}

async fn run_one(session: &mut Session<'_>, command: Command, output: &mut BytesMut) {
    let spec = match table::find(&command) {
        Ok(spec) => spec,
        Err(problem) => {
            session.complete(output).await;
            session.context.metrics.resp.unknown.inc();
            let problem = refused(session, &command, problem);
            if is_web_request(command.name()) {
                session.is_over = true;
                return;
            }
            return problem.write(&mut Writer::new(output, session.version));
        }
    };
    session.last = spec.name;
    if let Err(denial) = permissions::admit(session, spec, &command) {
        session.complete(output).await;
        session.count_one(spec.index, false);
        let problem = refused(session, &command, denial.into());
        return problem.write(&mut Writer::new(output, session.version));
    }
    if !spec.joins_chunk() {
        session.complete(output).await;
        slowlog::lap(session);
    }
    match acl::may_change_users(session, spec, &command) {
        true => Box::pin(execute_and_share(session, spec, &command, output)).await,
        false => execute(session, spec, &command, output).await,
    }
    session.timed.push(command);
    if !spec.joins_chunk() {
        session.complete(output).await;
        slowlog::lap(session);
    }
}

/// Executes a command that may change users, and answers once the cluster has the change.
async fn execute_and_share(
    session: &mut Session<'_>,
    spec: &Spec,
    command: &Command,
    output: &mut BytesMut,
) {
    let (context, before, answered) =
        (session.context, session.context.users.lines(), output.len());
    execute(session, spec, command, output).await;
    let Some((sync, local)) = context.user_sync() else { return };
    let has_changed = context.users.lines() != before;
    // The answers of a transaction stand, and its changes are sent again later.
    if let Err(reason) = sync.push(local).await
        && has_changed
        && spec.name != "exec"
    {
        output.truncate(answered);
        let text = format!("ERR the change holds {reason}");
        Problem::Owned(text).write(&mut Writer::new(output, session.version));
    }
}

/// Executes an admitted command, queues it, or appends it to the chunk.
async fn execute(session: &mut Session<'_>, spec: &Spec, command: &Command, output: &mut BytesMut) {
    if let Some(transaction) = &mut session.transaction
        && !runs_at_once(spec)
    {
        let mut writer = Writer::new(output, session.version);
        return match transaction.queue(spec.index, command) {
            Ok(()) => writer.simple("QUEUED"),
            Err(problem) => problem.write(&mut writer),
        };
    }
    let mut writer = Writer::new(output, session.version);
    let is_ok = match (spec.run)(session, command, &mut writer) {
        Ok(Step::Replied) => true,
        Ok(Step::Describe) => describe(session, command, output),
        Ok(Step::Node(command, render)) => match session.read_now(&command, render, output) {
            Some(is_ok) => is_ok,
            None => {
                session.join(spec.index, command, render, output).await;
                return;
            }
        },
        Ok(Step::Object(request, render)) => {
            session.complete(output).await;
            objects::run(session, request, render, output).await
        }
        Ok(Step::Transaction(it)) => run_queued(session, it, output).await,
        Ok(Step::Watch(keys)) => run_watch(session, keys, output).await,
        Ok(Step::RandomKey) => random_key::run(session, output).await,
        Ok(Step::Size) => keys::run_size(session, output).await,
        Ok(Step::Scan(scan)) => keys::run_scan(session, scan, output).await,
        Err(problem) => {
            session.complete(output).await;
            problem.write(&mut Writer::new(output, session.version));
            false
        }
    };
    session.count_one(spec.index, is_ok);
}

/// Whether a word begins a line of an HTTP request. A web page can make a browser send one with commands
/// in its body: as in redis, the connection is closed before they are read.
fn is_web_request(name: &[u8]) -> bool {
    name.eq_ignore_ascii_case(b"post") || name.eq_ignore_ascii_case(b"host:")
}

/// Answers from the command table. Returns whether that succeeded.
fn describe(session: &Session<'_>, command: &Command, output: &mut BytesMut) -> bool {
    let mut writer = Writer::new(output, session.version);
    let described = match command.name().eq_ignore_ascii_case(b"acl") {
        true => permissions::dry_run(&session.context.users, command, &mut writer),
        false => command_info::describe(command, &mut writer),
    };
    described.map_err(|problem| problem.write(&mut writer)).is_ok()
}

/// Records the refusal of a command, after which a transaction is discarded. A refused `EXEC` ends the
/// transaction itself, with the error of redis.
fn refused(session: &mut Session<'_>, command: &Command, problem: Problem) -> Problem {
    if !command.name().eq_ignore_ascii_case(b"exec") {
        session.transaction.as_mut().map(Transaction::refuse);
        return problem;
    }
    session.transaction = None;
    session.watched.clear();
    match problem {
        Problem::Owned(text) => {
            let why = text.trim_start_matches("ERR ");
            Problem::Owned(format!("EXECABORT Transaction discarded because of: {why}"))
        }
        problem => problem,
    }
}

/// Whether a command is executed within a transaction instead of being queued.
fn runs_at_once(spec: &Spec) -> bool {
    matches!(spec.name, "multi" | "exec" | "discard" | "watch" | "quit" | "reset")
}

/// Source of the answer to a queued command.
enum Outcome {
    /// The response of the next command of the chunk.
    InChunk(Render),
    /// The same, for a list of keys.
    Keys(KeyScan),
    /// The error of its arguments.
    Refused(Problem),
    /// Executed when its turn to be answered comes, since it reads and writes no keys.
    Later(Command),
}

/// Executes the commands of a transaction, and appends their answers. Returns whether the transaction
/// was executed.
async fn run_queued(
    session: &mut Session<'_>,
    transaction: Transaction,
    output: &mut BytesMut,
) -> bool {
    let mut commands = std::mem::take(&mut session.watched);
    let watched = commands.len();
    let mut outcomes = Vec::with_capacity(transaction.queued.len());
    for (index, command) in transaction.queued {
        let spec = &COMMANDS[index];
        outcomes.push((spec, read(session, spec, command, &mut commands).await));
    }
    let responses = match execute_atomically(session, commands).await {
        Ok(responses) => responses,
        Err(error) => {
            write_error(&error, &mut Writer::new(output, session.version));
            return false;
        }
    };
    // After these failures none of the commands was executed.
    let abort = responses.iter().find_map(|response| match response {
        Response::Failed(it @ Failure::SeveralRegions) => Some(it.to_string()),
        Response::Failed(it @ Failure::OutOfMemory) => Some(format!("of: OOM {it}")),
        _ => None,
    });
    if let Some(reason) = abort {
        let text = format!("EXECABORT Transaction discarded because {reason}");
        Writer::new(output, session.version).error(&text);
        return false;
    }
    if responses[..watched.min(responses.len())].contains(&Response::Changed(false)) {
        Writer::new(output, session.version).null_array();
        return true;
    }
    let mut responses = responses[watched..].iter();
    let mut next = || responses.next().expect("one answer per command");
    Writer::new(output, session.version).array(outcomes.len());
    for (spec, outcome) in outcomes {
        let is_ok = match outcome {
            Outcome::InChunk(render) => session.answer(render, next(), output),
            Outcome::Keys(scan) => scan.write(next(), session, output),
            Outcome::Refused(problem) => {
                problem.write(&mut Writer::new(output, session.version));
                false
            }
            Outcome::Later(command) => run_later(session, spec, &command, output),
        };
        session.count_one(spec.index, is_ok);
    }
    true
}

/// Executes a queued command that does not need the node. Returns whether that succeeded.
fn run_later(
    session: &mut Session<'_>,
    spec: &Spec,
    command: &Command,
    output: &mut BytesMut,
) -> bool {
    // `HELLO` changes the version for the answers after its own.
    let mut writer = Writer::new(output, session.version);
    match (spec.run)(session, command, &mut writer) {
        Ok(Step::Describe) => describe(session, command, output),
        Ok(_) => true,
        Err(problem) => {
            problem.write(&mut writer);
            false
        }
    }
}

/// Parses the arguments of a queued command, and appends it to the chunk if it needs the node.
async fn read(
    session: &mut Session<'_>,
    spec: &'static Spec,
    command: Command,
    chunk: &mut Vec<NodeCommand>,
) -> Outcome {
    if let Err(denial) = permissions::check(session, spec, &command, Scope::Multi) {
        return Outcome::Refused(revoked(&denial));
    }
    if !spec.needs_node() {
        return Outcome::Later(command);
    }
    let mut nothing = BytesMut::new();
    let version = session.version;
    match (spec.run)(session, &command, &mut Writer::new(&mut nothing, version)) {
        Ok(Step::Node(command, render)) => {
            chunk.push(command);
            Outcome::InChunk(render)
        }
        Ok(Step::Size) => {
            chunk.push(Read::Size { cf: CF }.into());
            Outcome::InChunk(Render::Plain)
        }
        Ok(Step::Scan(mut scan)) => {
            chunk.push(scan.begin(session).await);
            Outcome::Keys(scan)
        }
        Ok(Step::RandomKey) => {
            // A descent takes several requests, and a transaction is one.
            let count = Some(random_key::PAGE_KEYS);
            let mut scan = KeyScan { cursor: None, pattern: None, count, strings: true };
            chunk.push(scan.begin(session).await);
            Outcome::InChunk(Render::RandomKey)
        }
        Ok(Step::Object(..)) => Outcome::Refused(objects::IN_TRANSACTION),
        Ok(_) => unreachable!("a command on keys is a step of the node"),
        Err(problem) => Outcome::Refused(problem),
    }
}

/// Executes commands atomically.
async fn execute_atomically(session: &mut Session<'_>, commands: Vec<NodeCommand>) -> NodeOutcome {
    if commands.is_empty() {
        return Ok(Vec::new());
    }
    session.execute(Op::from(Chunk { commands, is_atomic: true })).await
}
