//! Commands on the connection itself.

use proto::resp::{Command, Version, Writer, parse_integer};
use proto::{Credentials, DEFAULT_USER};

use super::args::{SYNTAX, bytes, is, text};
use super::client::{INVALID_NAME, is_name};
use super::problem::{Problem, wrong_arity};
use super::session::Session;
use super::spec::{Answer, Step};
use crate::acl::Denial;
use crate::doors::gate::Gate;

/// The version of redis whose behaviour the commands follow; clients look at it.
pub(super) const REDIS_VERSION: &str = "7.0.15";

const HELLO_WITHOUT_AUTH: Problem = Problem::Text(
    "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO AUTH <user> \
     <pass> option can be used to authenticate the client and select the RESP protocol version at the \
     same time",
);

/// `PING [message]`
pub(super) fn ping(session: &mut Session<'_>, command: &Command, out: &mut Writer<'_>) -> Answer {
    match command.len() {
        1 | 2 if session.only_listens() => {
            out.array(2);
            out.bulk(b"pong");
            out.bulk(command.get(1).unwrap_or_default());
        }
        1 => out.simple("PONG"),
        2 => out.bulk(&command[1]),
        _ => return Err(wrong_arity("ping")),
    }
    Ok(Step::Replied)
}

pub(super) fn echo(_: &mut Session<'_>, command: &Command, out: &mut Writer<'_>) -> Answer {
    out.bulk(&command[1]);
    Ok(Step::Replied)
}

/// `COMMAND [COUNT | LIST | INFO [name ...] | DOCS [name ...]]`
pub(super) fn command(_: &mut Session<'_>, _: &Command, _: &mut Writer<'_>) -> Answer {
    Ok(Step::Describe)
}

pub(super) fn quit(session: &mut Session<'_>, _: &Command, out: &mut Writer<'_>) -> Answer {
    session.is_over = true;
    out.ok();
    Ok(Step::Replied)
}

pub(super) fn reset(session: &mut Session<'_>, _: &Command, out: &mut Writer<'_>) -> Answer {
    session.set_version(Version::V2);
    session.transaction = None;
    (session.subscriber, session.monitor) = (None, None);
    session.select(0);
    session.watched.clear();
    session.connection.names.lock().name.clear();
    session.gate = Gate::new(session.context, &session.connection);
    out.simple("RESET");
    Ok(Step::Replied)
}

/// `AUTH [user] password`
pub(super) fn auth(session: &mut Session<'_>, command: &Command, out: &mut Writer<'_>) -> Answer {
    let credentials = match command.len() {
        2 if session.context.users.is_open() => {
            return Err(Problem::Text(
                "ERR AUTH <password> called without any password configured for the default user. \
                 Are you sure your configuration is correct?",
            ));
        }
        2 => Credentials::new(DEFAULT_USER, bytes(command, 1)),
        3 => Credentials::new(text(command, 1), bytes(command, 2)),
        _ => return Err(SYNTAX),
    };
    session.gate.authenticate(Some(&credentials))?;
    out.ok();
    Ok(Step::Replied)
}

/// `HELLO [version [AUTH user password] [SETNAME name]]`
pub(super) fn hello(session: &mut Session<'_>, command: &Command, out: &mut Writer<'_>) -> Answer {
    let mut version = session.version;
    if let Some(number) = command.get(1) {
        version = match parse_integer(number) {
            Some(2) => Version::V2,
            Some(3) => Version::V3,
            Some(_) => return Err(Problem::Text("NOPROTO unsupported protocol version")),
            None => {
                let text = "ERR Protocol version is not an integer or out of range";
                return Err(Problem::Text(text));
            }
        };
    }
    let (mut name, mut credentials) = (None, None);
    let mut index = 2;
    while index < command.len() {
        if is(command, index, "auth") && index + 2 < command.len() {
            credentials =
                Some(Credentials::new(text(command, index + 1), bytes(command, index + 2)));
            index += 3;
        } else if is(command, index, "setname") && index + 1 < command.len() {
            if !is_name(&command[index + 1]) {
                return Err(INVALID_NAME);
            }
            name = Some(text(command, index + 1));
            index += 2;
        } else {
            let option = text(command, index);
            return Err(Problem::Owned(format!("ERR Syntax error in HELLO option '{option}'")));
        }
    }
    session.gate.authenticate(credentials.as_ref()).map_err(|denial| match denial {
        Denial::Unauthenticated => HELLO_WITHOUT_AUTH,
        denial => denial.into(),
    })?;
    session.set_version(version);
    if let Some(name) = name {
        session.connection.names.lock().name = name;
    }
    // In the requested version.
    out.set_version(version);
    describe(session, out);
    Ok(Step::Replied)
}

/// Writes the answer to `HELLO`.
fn describe(session: &Session<'_>, out: &mut Writer<'_>) {
    out.map(7);
    let facts = [("server", "redis"), ("version", REDIS_VERSION)];
    for (key, value) in facts {
        out.bulk(key.as_bytes());
        out.bulk(value.as_bytes());
    }
    out.bulk(b"proto");
    out.integer(if session.version == Version::V3 { 3 } else { 2 });
    out.bulk(b"id");
    out.integer(i64::try_from(session.connection.id).unwrap_or(i64::MAX));
    for (key, value) in [("mode", "standalone"), ("role", "master")] {
        out.bulk(key.as_bytes());
        out.bulk(value.as_bytes());
    }
    out.bulk(b"modules");
    out.array(0);
}
