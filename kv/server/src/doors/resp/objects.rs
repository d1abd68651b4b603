//! The sets and hashes of a leaderless cluster: each command is a request of its own.

use bytes::BytesMut;
use node::{Op, Response};
use proto::resp::{Command, Writer};
use proto::ring::{Level, Request, Response as RingResponse, Seen, Update};

use super::args::{bytes, integer, pairs, rest};
use super::object_render::ObjectRender;
use super::problem::{Problem, wrong_arity};
use super::render::{write_error, write_failure};
use super::session::Session;
use super::spec::{Answer, Run, Step};

/// Returns the function of a command, if a leaderless cluster has it.
pub(super) fn by_name(name: &str) -> Option<Run> {
    Some(match name {
        "hdel" => hdel,
        "hget" => hget,
        "hgetall" => hgetall,
        "hincrby" => hincrby,
        "hset" => hset,
        "sadd" => sadd,
        "scard" => scard,
        "sismember" => sismember,
        "smembers" => smembers,
        "srem" => srem,
        _ => return None,
    })
}

pub(super) fn read(command: &Command, render: ObjectRender) -> Answer {
    let request = Request::Get { key: bytes(command, 1), level: Level::Quorum };
    Ok(Step::Object(request, render))
}

fn update(command: &Command, update: Update, render: ObjectRender) -> Answer {
    let (key, seen, level) = (bytes(command, 1), Seen::Latest, Level::Quorum);
    Ok(Step::Object(Request::Update { key, update, seen, level }, render))
}

fn sadd(_: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    update(command, Update::AddMembers(rest(command, 2)), ObjectRender::Changed)
}

fn srem(_: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    update(command, Update::RemoveMembers(rest(command, 2)), ObjectRender::Changed)
}

fn smembers(_: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    read(command, ObjectRender::Members)
}

fn scard(_: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    read(command, ObjectRender::Size)
}

fn sismember(_: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    read(command, ObjectRender::Contains(bytes(command, 2)))
}

fn hset(_: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    let fields = pairs(command, 2).ok_or_else(|| wrong_arity("hset"))?;
    update(command, Update::SetFields(fields), ObjectRender::Changed)
}

fn hget(_: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    read(command, ObjectRender::Field(bytes(command, 2)))
}

fn hgetall(_: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    read(command, ObjectRender::Fields)
}

fn hdel(_: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    update(command, Update::RemoveFields(rest(command, 2)), ObjectRender::Changed)
}

fn hincrby(_: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    let (field, by) = (bytes(command, 2), integer(command, 3)?);
    let add = Update::Increment { field: Some(field.clone()), by };
    update(command, add, ObjectRender::Number(field))
}

/// Executes a request for an object, and appends its answer. Returns whether that is no error.
pub(super) async fn run(
    session: &mut Session<'_>,
    request: Request,
    render: ObjectRender,
    output: &mut BytesMut,
) -> bool {
    let outcome = session.execute(Op::Ring(request)).await;
    let mut writer = Writer::new(output, session.version);
    match outcome.map(|mut responses| responses.pop()) {
        Ok(Some(Response::Ring(response))) => {
            if let RingResponse::Object(object) = *response {
                return render.write(&object, &mut writer);
            }
            writer.error("ERR the store answered what was not asked");
        }
        Ok(Some(Response::Failed(failure))) => write_failure(&failure, &mut writer),
        Ok(_) => writer.error("ERR the store answered what was not asked"),
        Err(error) => write_error(&error, &mut writer),
    }
    false
}

/// Error for a command on an object between `MULTI` and `EXEC`.
pub(super) const IN_TRANSACTION: Problem =
    Problem::Text("ERR sets and hashes are not changed in transactions");
