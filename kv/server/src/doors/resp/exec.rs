//! The execution of the commands that `MULTI` has queued.
//!
//! Those on keys form one atomic chunk. If there is a script among them, or collections in several regions, they run in a
//! draft instead.

use std::sync::Arc;

use bytes::BytesMut;
use node::{Chunk, Command as NodeCommand, Failure, Op, Outcome, Read, Response};
use proto::resp::{Command, Writer};
use types::Call;

use super::attempts::{self, Item};
use super::batch::Batches;
use super::problem::{Problem, revoked};
use super::queued::Transaction;
use super::render::{Render, write_error};
use super::session::Session;
use super::spec::{CF, Group, KeyScan, Spec, Step};
use super::table::COMMANDS;
use super::{database, keyless, objects, permissions, random_key, script_cache};
use crate::acl::Scope;

/// Source of the answer to a queued command.
#[derive(Debug)]
enum Source {
    /// The last of the next responses, which are so many.
    Responses(usize, Render),
    /// The next response, for a list of keys.
    Keys(KeyScan),
    /// An answer that is known beforehand.
    Written(BytesMut),
    /// The error of its arguments.
    Refused(Problem),
    /// Executed when its turn to be answered comes, since it reads and writes no keys.
    Later(Command),
}

/// A transaction whose commands are parsed.
#[derive(Debug)]
pub(super) struct Planned {
    watched: Vec<NodeCommand>,
    items: Vec<Item>,
    answers: Answers,
    /// The database before the transaction.
    database: u8,
}

/// How the outcome of a transaction becomes its answer.
#[derive(Debug)]
pub(super) struct Answers {
    sources: Vec<(&'static Spec, Source)>,
    /// The numbers of the conditions of `WATCH`, and of the items.
    conditions: usize,
    items: usize,
}

impl Planned {
    pub(super) async fn new(session: &mut Session<'_>, transaction: Transaction) -> Planned {
        let (watched, database) = (std::mem::take(&mut session.watched), session.database);
        let (mut items, mut sources) = (Vec::new(), Vec::with_capacity(transaction.queued.len()));
        for (index, command) in transaction.queued {
            let spec = &COMMANDS[index];
            sources.push((
                spec,
                plan(session, spec, command, &mut items).await.unwrap_or_else(Source::Refused),
            ));
        }
        let answers = Answers { sources, conditions: watched.len(), items: items.len() };
        Planned { watched, items, answers, database }
    }

    /// Returns its commands, if it can be executed together with other transactions.
    pub(super) fn into_plain(self) -> Result<(Vec<NodeCommand>, Answers), Planned> {
        let is_plain = |it: &(_, Source)| matches!(it.1, Source::Responses(..));
        match commands_of(&self.items) {
            Some(commands)
                if self.watched.is_empty()
                    && !commands.is_empty()
                    && commands.iter().all(names_keys)
                    && self.answers.sources.iter().all(is_plain) =>
            {
                Ok((commands, self.answers))
            }
            _ => Err(self),
        }
    }

    /// Executes it, and appends its answer. Returns whether that is no error.
    pub(super) async fn run(
        self,
        session: &mut Session<'_>,
        batches: &Arc<Batches>,
        output: &mut BytesMut,
    ) -> bool {
        let outcome = execute(session, batches, self.watched, self.items).await;
        if !self.answers.is_executed(&outcome) {
            session.select(self.database);
        }
        self.answers.write(session, outcome, output).await
    }
}

impl Answers {
    fn is_aborted(&self, responses: &[Response]) -> bool {
        responses[..self.conditions.min(responses.len())].contains(&Response::Changed(false))
    }

    fn is_executed(&self, outcome: &Outcome) -> bool {
        outcome.as_ref().is_ok_and(|it| {
            abort_of(it, self.conditions + self.items).is_none() && !self.is_aborted(it)
        })
    }

    /// Appends the answer of the transaction. Returns whether that is no error.
    pub(super) async fn write(
        self,
        session: &mut Session<'_>,
        outcome: Outcome,
        output: &mut BytesMut,
    ) -> bool {
        let mut writer = Writer::new(output, session.version);
        match outcome {
            Err(error) => write_error(&error, &mut writer),
            Ok(responses)
                if let Some(reason) = abort_of(&responses, self.conditions + self.items) =>
            {
                writer.error(&format!("EXECABORT Transaction discarded because {reason}"));
            }
            Ok(responses) if self.is_aborted(&responses) => {
                writer.null_array();
                return true;
            }
            Ok(responses) => {
                answer(session, self.sources, &responses[self.conditions..], output).await;
                return true;
            }
        }
        false
    }
}

async fn answer(
    session: &mut Session<'_>,
    sources: Vec<(&Spec, Source)>,
    responses: &[Response],
    output: &mut BytesMut,
) {
    Writer::new(output, session.version).array(sources.len());
    let mut responses = responses.iter();
    for (spec, source) in sources {
        let mut nth = |skipped| responses.nth(skipped).expect("one response per item");
        let is_ok = match source {
            Source::Responses(count, render) => session.answer(render, nth(count - 1), output),
            Source::Keys(scan) => scan.write(nth(0), session, output).await,
            Source::Written(answer) => {
                output.extend_from_slice(&answer);
                true
            }
            Source::Refused(problem) => {
                problem.write(&mut Writer::new(output, session.version));
                false
            }
            Source::Later(command) => run_later(session, spec, &command, output).await,
        };
        session.count_one(spec.index, is_ok, output);
    }
}

/// Returns the reason if none of `len` commands was executed because of a failure.
pub(super) fn abort_of(responses: &[Response], len: usize) -> Option<String> {
    responses.iter().find_map(|response| match response {
        Response::Failed(it @ Failure::SeveralRegions) => Some(it.to_string()),
        Response::Failed(it @ Failure::OutOfMemory) => Some(format!("of: OOM {it}")),
        Response::Failed(it) if responses.len() < len => Some(format!("of: {it}")),
        _ => None,
    })
}

/// Executes a queued command that does not need the node. Returns whether that succeeded.
async fn run_later(
    session: &mut Session<'_>,
    spec: &Spec,
    command: &Command,
    output: &mut BytesMut,
) -> bool {
    // `HELLO` changes the version for the answers after its own.
    let mut writer = Writer::new(output, session.version);
    match (spec.run)(session, command, &mut writer) {
        Ok(step) => keyless::run(session, step, command, output).await,
        Err(problem) => {
            problem.write(&mut writer);
            false
        }
    }
}

/// Parses the arguments of a queued command, and adds what it needs of the node to the items.
async fn plan(
    session: &mut Session<'_>,
    spec: &'static Spec,
    command: Command,
    items: &mut Vec<Item>,
) -> Result<Source, Problem> {
    permissions::check(session, spec, &command, Scope::Multi).map_err(|denial| revoked(&denial))?;
    let (mut answer, version) = (BytesMut::new(), session.version);
    // Later commands depend on the database, and on the scripts that are loaded.
    if !(spec.touches_keys() || spec.group == Group::Scripting || spec.name == "select") {
        return Ok(Source::Later(command));
    }
    let step = database::step(session, spec, &command, &mut Writer::new(&mut answer, version))?;
    let (commands, render) = match step {
        Step::Node(command, render) => (vec![command], render),
        Step::Call(call) => (vec![(*call).into()], Render::Called),
        Step::Flush(commands) => (commands, Render::Ok),
        Step::Size => (vec![Read::Size { cf: CF }.into()], Render::Plain),
        Step::RandomKey => {
            let (read, render) = random_key::in_one_request(session).await;
            (vec![read], render)
        }
        Step::Scan(mut scan) => {
            items.push(Item::Command(scan.begin(session).await));
            return Ok(Source::Keys(scan));
        }
        Step::Script => {
            items.push(Item::of_scripting(session, &command).await?);
            return Ok(Source::Responses(1, Render::Called));
        }
        Step::Swap(databases) => {
            items.push(Item::Swap(databases));
            return Ok(Source::Responses(1, Render::Ok));
        }
        Step::Ask => {
            return script_cache::run(session, &command, &mut answer)
                .await
                .map(|()| Source::Written(answer));
        }
        Step::Object(..) => return Err(objects::IN_TRANSACTION),
        _ => return Ok(Source::Written(answer)),
    };
    let source = Source::Responses(commands.len(), render);
    items.extend(commands.into_iter().map(Item::Command));
    Ok(source)
}

/// Returns the commands of items, if a node can execute them all.
fn commands_of(items: &[Item]) -> Option<Vec<NodeCommand>> {
    let command = |item: &Item| match item {
        Item::Command(command) if !command.call().is_some_and(Call::needs_draft) => {
            Some(command.clone())
        }
        _ => None,
    };
    items.iter().map(command).collect()
}

/// Whether a draft can execute a command atomically, as it cannot one on a range.
fn names_keys(command: &NodeCommand) -> bool {
    command.call().is_some() || !command.keys().is_empty()
}

/// Whether the node has refused a chunk because its collections are in several regions.
pub(super) fn is_divided(outcome: &Outcome) -> bool {
    outcome.as_ref().is_ok_and(|it| it.contains(&Response::Failed(Failure::SeveralRegions)))
}

/// Executes an atomic chunk, or a single command, that names its keys: in a draft if it has collections in several regions.
pub(super) async fn in_any_regions(
    session: &mut Session<'_>,
    batches: &Arc<Batches>,
    chunk: Chunk,
) -> Outcome {
    let chunk = Arc::new(chunk);
    match session.execute(Op::Commands(Arc::clone(&chunk))).await {
        outcome if is_divided(&outcome) => batches.execute(session, chunk.commands.clone()).await,
        outcome => outcome,
    }
}

/// Executes items atomically, after the conditions of `WATCH`.
async fn execute(
    session: &mut Session<'_>,
    batches: &Arc<Batches>,
    watched: Vec<NodeCommand>,
    items: Vec<Item>,
) -> Outcome {
    let Some(commands) = commands_of(&items) else {
        return attempts::run(session, watched, &items).await;
    };
    let fits_draft = commands.iter().all(names_keys);
    let chunk = Chunk { commands: [watched.clone(), commands].concat(), is_atomic: true };
    if chunk.commands.is_empty() {
        return Ok(Vec::new());
    }
    if fits_draft && watched.is_empty() {
        return in_any_regions(session, batches, chunk).await;
    }
    match session.execute(chunk.into()).await {
        outcome if fits_draft && is_divided(&outcome) => {
            attempts::run(session, watched, &items).await
        }
        outcome => outcome,
    }
}
