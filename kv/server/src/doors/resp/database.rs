//! The numbered databases: where their keys are.

use bytes::Bytes;
use engine::Cf;
use node::{Command as NodeCommand, Read, Write};
use proto::resp::{Command, Writer, parse_integer};
use types::layout::{self, DATABASES, Header};

use super::args::NOT_INTEGER;
use super::problem::Problem;
use super::session::Session;
use super::spec::{Answer, Spec, Step};

/// `SELECT number`
pub(super) fn select(session: &mut Session<'_>, command: &Command, out: &mut Writer<'_>) -> Answer {
    let number = parse_integer(&command[1]).ok_or(NOT_INTEGER)?;
    let databases = if session.context.config.is_leaderless() { 1 } else { DATABASES };
    let number = u8::try_from(number).ok().filter(|it| *it < databases);
    session.select(number.ok_or(Problem::Text("ERR DB index is out of range"))?);
    out.ok();
    Ok(Step::Replied)
}

/// Runs the function of a command, and moves the keys of its step to the database of the connection.
#[inline]
pub(super) fn step(
    session: &mut Session<'_>,
    spec: &Spec,
    command: &Command,
    out: &mut Writer<'_>,
) -> Answer {
    let mut step = (spec.run)(session, command, out);
    if let Ok(Step::Node(command, _)) = &mut step {
        if sets_header(command) {
            return Err(Problem::Text(
                "ERR this value is the header of a collection, and cannot be a string",
            ));
        }
        if session.database > 0
            && let Some((cf, keys)) = keys_mut(command)
        {
            keys.into_iter().for_each(|key| (*cf, *key) = layout::key(session.database, key));
        }
    }
    step
}

fn sets_header(command: &NodeCommand) -> bool {
    match command {
        NodeCommand::Write(Write::Put { value, .. } | Write::PutIf { value, .. }) => {
            Header::decode(value).is_some()
        }
        NodeCommand::Write(Write::PutMany { pairs, .. } | Write::PutManyIfAbsent { pairs, .. }) => {
            pairs.iter().any(|(_, value)| Header::decode(value).is_some())
        }
        _ => false,
    }
}

/// Returns the keys of a command on strings. Other commands are made for their database.
fn keys_mut(command: &mut NodeCommand) -> Option<(&mut Cf, Vec<&mut Bytes>)> {
    Some(match command {
        NodeCommand::Read(Read::Get { cf, key } | Read::Ttl { cf, key })
        | NodeCommand::Write(
            Write::Put { cf, key, .. }
            | Write::PutIf { cf, key, .. }
            | Write::GetDelete { cf, key }
            | Write::Add { cf, key, .. }
            | Write::AddFloat { cf, key, .. }
            | Write::Append { cf, key, .. }
            | Write::SetRange { cf, key, .. }
            | Write::SetBit { cf, key, .. }
            | Write::SetExpiry { cf, key, .. }
            | Write::GetSetExpiry { cf, key, .. },
        ) => (cf, vec![key]),
        NodeCommand::Read(Read::GetMany { cf, keys } | Read::Exists { cf, keys })
        | NodeCommand::Write(Write::Delete { cf, keys }) => (cf, keys.iter_mut().collect()),
        NodeCommand::Write(
            Write::PutMany { cf, pairs, .. } | Write::PutManyIfAbsent { cf, pairs },
        ) => (cf, pairs.iter_mut().map(|(key, _)| key).collect()),
        NodeCommand::Write(Write::CopyKey { cf, from, to, .. }) => (cf, vec![from, to]),
        _ => return None,
    })
}
