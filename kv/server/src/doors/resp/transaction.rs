//! `MULTI` and `EXEC`: commands that are executed atomically.
//!
//! The commands are queued in the session, and executed as one chunk, which the node executes
//! atomically and makes durable as a whole, those on all keys included. Commands on the connection or
//! the server are executed when their turn to be answered comes. As in redis, a command that fails does
//! not prevent the execution of the others.
//!
//! After `WATCH`, `EXEC` executes nothing if a watched key was written, removed or has expired: see [`Watch`].

use bytes::{Bytes, BytesMut};
use engine::Cf;
use node::{
    Chunk, Command as NodeCommand, Condition, Op, Read, RequestError, Response, Watch, Write,
};
use proto::resp::{Command, Writer};
use types::layout;

use super::args::rest;
use super::problem::Problem;
use super::queued::Transaction;
use super::render::{Render, write_error};
use super::session::Session;
use super::spec::{Answer, Step};

/// Maximum number of keys in one request to watch.
const WATCH_KEYS_MAX: usize = 64;

pub(super) fn multi(session: &mut Session<'_>, _: &Command, out: &mut Writer<'_>) -> Answer {
    if session.transaction.is_some() {
        return Err(Problem::Text("ERR MULTI calls can not be nested"));
    }
    session.transaction = Some(Transaction::default());
    out.ok();
    Ok(Step::Replied)
}

pub(super) fn discard(session: &mut Session<'_>, _: &Command, out: &mut Writer<'_>) -> Answer {
    let none = Problem::Text("ERR DISCARD without MULTI");
    session.transaction.take().ok_or(none)?;
    session.watched.clear();
    out.ok();
    Ok(Step::Replied)
}

pub(super) fn exec(session: &mut Session<'_>, _: &Command, _: &mut Writer<'_>) -> Answer {
    let none = Problem::Text("ERR EXEC without MULTI");
    let transaction = session.transaction.take().ok_or(none)?;
    if transaction.is_refused {
        session.watched.clear();
        let text = "EXECABORT Transaction discarded because of previous errors.";
        return Err(Problem::Text(text));
    }
    Ok(Step::Transaction(transaction))
}

pub(super) fn watch(session: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    match session.transaction {
        Some(_) => Err(Problem::Text("ERR WATCH inside MULTI is not allowed")),
        None => Ok(Step::Watch(rest(command, 1))),
    }
}

pub(super) fn unwatch(session: &mut Session<'_>, _: &Command, out: &mut Writer<'_>) -> Answer {
    session.watched.clear();
    out.ok();
    Ok(Step::Replied)
}

/// Begins to watch keys. Returns whether that succeeded.
pub(super) async fn run_watch(
    session: &mut Session<'_>,
    keys: Vec<Bytes>,
    output: &mut BytesMut,
) -> bool {
    session.complete(output).await;
    let cf = layout::bounds(session.database).0;
    let keys: Vec<Bytes> = keys.iter().map(|name| layout::key(session.database, name).1).collect();
    let conditions = match watch_writes(session, cf, &keys).await {
        Err(error) if is_refused(&error) => watch_values(session, cf, keys.clone()).await,
        conditions => conditions,
    };
    if !matches!(conditions, Ok(Ok(_))) {
        // A client that has sent its transaction already must not commit it unguarded. These two cannot both hold.
        let expect = |condition| Write::Expect { cf, key: keys[0].clone(), condition }.into();
        session.watched.extend([Condition::Present, Condition::Absent].map(expect));
    }
    match conditions {
        Ok(Ok(conditions)) => {
            // Those with a stamp come first.
            session.watched.extend(conditions);
            session
                .watched
                .sort_by_key(|it| matches!(it, NodeCommand::Write(Write::Expect { .. })));
            Writer::new(output, session.version).ok();
            true
        }
        Ok(Err(failure)) => session.answer(Render::Plain, &failure, output),
        Err(error) => {
            write_error(&error, &mut Writer::new(output, session.version));
            false
        }
    }
}

/// The conditions for `EXEC`, or the response that tells of a failure.
type Conditions = Result<Result<Vec<NodeCommand>, Response>, RequestError>;

async fn watch_writes(session: &mut Session<'_>, cf: Cf, keys: &[Bytes]) -> Conditions {
    let mut conditions = Vec::with_capacity(2 * keys.len());
    while let keys @ [_, ..] = &keys[conditions.len() / 2..] {
        let commands =
            keys.iter().take(WATCH_KEYS_MAX).flat_map(|key| Watch::begin(cf, key.clone()));
        let responses =
            session.execute(Op::from(Chunk::from(commands.collect::<Vec<_>>()))).await?;
        // Only the first commands may have been executed.
        for (key, responses) in keys.iter().zip(responses.chunks(2)) {
            match Watch::begun(cf, key.clone(), responses) {
                Some(watch) => conditions.extend(watch.conditions()),
                None if matches!(responses, [Response::Value(_)]) => {}
                None => return Ok(Err(responses[responses.len() - 1].clone())),
            }
        }
    }
    Ok(Ok(conditions))
}

/// Whether a leader does not know how to watch a key, as one of release d10279d during an upgrade.
fn is_refused(error: &RequestError) -> bool {
    match error {
        RequestError::Partial(each) => each.iter().any(|it| it.as_ref().is_err_and(is_refused)),
        error => matches!(error, RequestError::Refused(_)),
    }
}

/// Watches keys as such a leader does: by their values.
async fn watch_values(session: &mut Session<'_>, cf: Cf, keys: Vec<Bytes>) -> Conditions {
    let read = Read::GetMany { cf, keys: keys.clone() };
    let values = match session.execute(Op::from(Chunk::from(vec![read.into()]))).await?.pop() {
        Some(Response::Values(values)) => values,
        other => return Ok(Err(other.unwrap_or(Response::Done))),
    };
    let expect = |(key, value): (Bytes, Option<Bytes>)| {
        let condition = value.map_or(Condition::Absent, Condition::Equals);
        Write::Expect { cf, key, condition }.into()
    };
    Ok(Ok(keys.into_iter().zip(values).map(expect).collect()))
}
