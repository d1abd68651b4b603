//! Commands on keys of any type, and on the whole key space.

use bytes::{Bytes, BytesMut};
use engine::Cf;
use node::{Chunk, Command as NodeCommand, Op, Read, RequestError, Response, Write};
use proto::outcome::each;
use proto::resp::{Command, Writer};
use types::layout;

use super::args::{SYNTAX, bytes, is, rest};
use super::render::Render;
use super::session::Session;
use super::spec::{Answer, CF, Step, read, write};

pub(super) fn del(_: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    write(Write::Delete { cf: CF, keys: rest(command, 1) }, Render::Plain)
}

pub(super) fn exists(_: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    read(Read::Exists { cf: CF, keys: rest(command, 1) }, Render::Plain)
}

/// Returns the step of `RENAME`, `RENAMENX` or `COPY` for a cluster in which some store knows only strings.
pub(super) fn of_strings(name: &str, command: &Command) -> Option<Answer> {
    let (replaces, moves, render) = match (name, command.len()) {
        ("rename", _) => (true, true, Render::Ok),
        ("renamenx", _) => (false, true, Render::Plain),
        ("copy", 3) => (false, false, Render::Plain),
        ("copy", 4) if is(command, 3, "replace") => (true, false, Render::Plain),
        _ => return None,
    };
    let (from, to) = (bytes(command, 1), bytes(command, 2));
    Some(write(Write::CopyKey { cf: CF, from, to, replaces, moves }, render))
}

pub(super) fn type_(session: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    if session.context.config.is_leaderless() {
        return super::objects::read(command, super::object_render::ObjectRender::Type);
    }
    read(Read::Get { cf: CF, key: bytes(command, 1) }, Render::Type)
}

pub(super) fn dbsize(session: &mut Session<'_>, _: &Command, _: &mut Writer<'_>) -> Answer {
    match layout::bounds(session.database) {
        (CF, ..) => Ok(Step::Size),
        (cf, start, end) => read(Read::CountRange { cf, start, end }, Render::Plain),
    }
}

/// Counts the keys of database 0, and appends the answer. Returns whether that succeeded.
pub(super) async fn run_size(session: &mut Session<'_>, output: &mut BytesMut) -> bool {
    let outcome = session.execute(Op::Count(CF)).await;
    session.answer_all(Render::Plain, &outcome, output)
}

/// `FLUSHDB [ASYNC | SYNC]`
pub(super) fn flushdb(session: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    flush(command, [layout::bounds(session.database)])
}

/// `FLUSHALL [ASYNC | SYNC]`
pub(super) fn flushall(_: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    let ((cf, start, _), (.., end)) = (layout::bounds(1), layout::bounds(layout::DATABASES - 1));
    flush(command, [layout::bounds(0), (cf, start, end)])
}

fn flush(
    command: &Command,
    ranges: impl IntoIterator<Item = (Cf, Bytes, Option<Bytes>)>,
) -> Answer {
    match command.len() {
        1 => {}
        2 if is(command, 1, "async") || is(command, 1, "sync") => {}
        _ => return Err(SYNTAX),
    }
    Ok(Step::Flush(
        ranges
            .into_iter()
            .map(|(cf, start, end)| Write::DeleteRange { cf, start, end }.into())
            .collect(),
    ))
}

/// Removes ranges, and appends the answer. Returns whether that succeeded.
pub(super) async fn run_flush(
    session: &mut Session<'_>,
    commands: Vec<NodeCommand>,
    output: &mut BytesMut,
) -> bool {
    let len = commands.len();
    let results = each(session.execute(Chunk::from(commands).into()).await, len);
    let is_begun = results.contains(&Ok(Response::Done));
    let outcome = match results.into_iter().find(|it| *it != Ok(Response::Done)) {
        Some(Err(error)) if is_begun => {
            Err(RequestError::Undetermined(format!("not in all databases: {error}")))
        }
        failed => failed.unwrap_or(Ok(Response::Done)).map(|response| vec![response]),
    };
    session.answer_all(Render::Ok, &outcome, output)
}
