//! The execution of the commands that `MULTI` has queued.
//!
//! Those on keys form one atomic chunk. If there is a script among them, or collections in several regions, they run in a
//! draft instead.

use std::sync::Arc;

use bytes::BytesMut;
use node::{Chunk, Command as NodeCommand, Failure, Outcome, Read, Response};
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

/// Executes the commands of a transaction, and appends their answers. Returns whether the transaction was executed.
pub(super) async fn run(
    session: &mut Session<'_>,
    batches: &Arc<Batches>,
    transaction: Transaction,
    output: &mut BytesMut,
) -> bool {
    let (watched, database) = (std::mem::take(&mut session.watched), session.database);
    let (mut items, mut sources) = (Vec::new(), Vec::with_capacity(transaction.queued.len()));
    for (index, command) in transaction.queued {
        let spec = &COMMANDS[index];
        sources.push((
            spec,
            plan(session, spec, command, &mut items).await.unwrap_or_else(Source::Refused),
        ));
    }
    let (conditions, len) = (watched.len(), items.len());
    let outcome = execute(session, batches, watched, items).await;
    let mut writer = Writer::new(output, session.version);
    let mut is_ok = false;
    match outcome {
        Err(error) => write_error(&error, &mut writer),
        Ok(responses) if let Some(reason) = abort_of(&responses, conditions + len) => {
            writer.error(&format!("EXECABORT Transaction discarded because {reason}"));
        }
        Ok(responses)
            if responses[..conditions.min(responses.len())].contains(&Response::Changed(false)) =>
        {
            writer.null_array();
            is_ok = true;
        }
        Ok(responses) => {
            answer(session, sources, &responses[conditions..], output).await;
            return true;
        }
    }
    session.select(database);
    is_ok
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
fn abort_of(responses: &[Response], len: usize) -> Option<String> {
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
        Step::Call(call) => (vec![call.into()], Render::Called),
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

/// Executes items atomically, after the conditions of `WATCH`.
async fn execute(
    session: &mut Session<'_>,
    batches: &Arc<Batches>,
    watched: Vec<NodeCommand>,
    items: Vec<Item>,
) -> Outcome {
    let command = |item: &Item| match item {
        Item::Command(command) if !command.call().is_some_and(Call::needs_draft) => {
            Some(command.clone())
        }
        _ => None,
    };
    let Some(commands) = items.iter().map(command).collect::<Option<Vec<_>>>() else {
        return attempts::run(session, watched, &items).await;
    };
    // A draft does not make ranges atomic.
    let names_keys = commands.iter().all(|it| it.call().is_some() || !it.keys().is_empty());
    let chunk = Chunk { commands: [&watched[..], &commands].concat(), is_atomic: true };
    if chunk.commands.is_empty() {
        return Ok(Vec::new());
    }
    match session.execute(chunk.into()).await? {
        responses
            if names_keys && responses.contains(&Response::Failed(Failure::SeveralRegions)) =>
        {
            match watched.is_empty() {
                true => batches.execute(session, commands).await,
                false => attempts::run(session, watched, &items).await,
            }
        }
        responses => Ok(responses),
    }
}
