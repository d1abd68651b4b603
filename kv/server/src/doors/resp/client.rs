//! `CLIENT`: connections and their names.

use std::net::SocketAddr;

use node::Time;
use proto::resp::{Command, Version, Writer, parse_integer};

use super::args::{NOT_INTEGER, SYNTAX, is, text};
use super::problem::Problem;
use super::session::{Replies, Session};
use super::spec::{Answer, Step};
use super::subcommands::help;
use crate::doors::connection::{Connection, Door};
use crate::doors::hub::Unblocked;

/// Error of redis for an invalid name.
pub(super) const INVALID_NAME: Problem =
    Problem::Text("ERR Client names cannot contain spaces, newlines or special characters.");

/// Maximum length of a name in bytes: every connection may keep some.
const NAME_BYTES_MAX: usize = 1024;

/// Whether a name is valid: printable, without spaces, and not long.
pub(super) fn is_name(name: &[u8]) -> bool {
    name.len() <= NAME_BYTES_MAX && name.iter().all(|byte| (b'!'..=b'~').contains(byte))
}

/// `CLIENT subcommand ...`, whose subcommand and number of arguments the table has checked.
pub(super) fn client(session: &mut Session<'_>, command: &Command, out: &mut Writer<'_>) -> Answer {
    let subcommand = command[1].to_ascii_lowercase();
    match &subcommand[..] {
        b"id" => out.integer(i64::try_from(session.connection.id).unwrap_or(i64::MAX)),
        b"getname" => {
            let name = session.connection.names.lock().name.clone();
            out.bulk_or_null(Some(name.as_bytes()).filter(|name| !name.is_empty()));
        }
        b"setname" if !is_name(&command[2]) => return Err(INVALID_NAME),
        b"setname" => {
            session.connection.names.lock().name = text(command, 2);
            out.ok();
        }
        b"setinfo" => return set_info(session, command, out),
        b"info" => out.verbatim(*b"txt", line(&session.connection, session, command).as_bytes()),
        b"list" => return list(session, command, out),
        b"kill" => return kill(session, command, out),
        b"reply" => return reply(session, command, out),
        b"no-evict" | b"no-touch" => match is(command, 2, "on") || is(command, 2, "off") {
            true => out.ok(),
            false => return Err(SYNTAX),
        },
        b"unblock" => return unblock(session, command, out),
        b"tracking" if is(command, 2, "off") => out.ok(),
        b"tracking" | b"caching" => {
            return Err(Problem::Text("ERR tracking of keys by clients is not supported"));
        }
        b"getredir" => out.integer(-1),
        b"trackinginfo" => {
            out.map(3);
            out.bulk(b"flags");
            out.set(1);
            out.bulk(b"off");
            out.bulk(b"redirect");
            out.integer(-1);
            out.bulk(b"prefixes");
            out.array(0);
        }
        _ => help("client", out),
    }
    Ok(Step::Replied)
}

/// `CLIENT UNBLOCK id [TIMEOUT | ERROR]`
fn unblock(session: &Session<'_>, command: &Command, out: &mut Writer<'_>) -> Answer {
    let how = match command.len() {
        3 => Unblocked::Timeout,
        4 if is(command, 3, "timeout") => Unblocked::Timeout,
        4 if is(command, 3, "error") => Unblocked::Error,
        4 => return Err(Problem::Text("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")),
        _ => return Err(SYNTAX),
    };
    let id = parse_integer(&command[2]).ok_or(NOT_INTEGER)?;
    out.integer(session.context.hub.waiters.unblock(id.cast_unsigned(), how).into());
    Ok(Step::Replied)
}

/// `CLIENT REPLY ON | OFF | SKIP`
fn reply(session: &mut Session<'_>, command: &Command, out: &mut Writer<'_>) -> Answer {
    if is(command, 2, "on") {
        session.replies = Replies::All;
        out.ok();
    } else if is(command, 2, "off") {
        session.replies = Replies::None;
    } else if is(command, 2, "skip") {
        session.replies = Replies::SkipNext;
    } else {
        return Err(SYNTAX);
    }
    Ok(Step::Replied)
}

/// A selection of connections, as `CLIENT LIST` and `CLIENT KILL` name them.
#[derive(Debug, Default)]
struct Filter {
    ids: Vec<u64>,
    address: Option<String>,
    local_address: Option<String>,
    /// Name of a user, whose connections at all doors are selected.
    user: Option<String>,
    /// Whether it names a kind of connection that does not exist here, such as replicas.
    is_other_type: bool,
    is_subscribed: Option<bool>,
    min_age_secs: u64,
}

impl Filter {
    /// Whether it selects a connection.
    fn selects(&self, connection: &Connection, now: Time) -> bool {
        let is = |address: &Option<String>, of: SocketAddr| {
            address.as_ref().is_none_or(|address| *address == of.to_string())
        };
        let has_user = |user: &String| *user == connection.names.lock().user;
        self.user.as_ref().map_or(connection.door == Door::Resp, has_user)
            && !self.is_other_type
            && self.is_subscribed.is_none_or(|it| it == connection.is_subscribed())
            && (self.ids.is_empty() || self.ids.contains(&connection.id))
            && is(&self.address, connection.peer)
            && is(&self.local_address, connection.local)
            && now.since_ms(connection.since) / 1000 >= self.min_age_secs
    }

    /// Parses the type of a connection.
    fn set_type(&mut self, command: &Command, index: usize) -> Result<(), Problem> {
        let others = ["master", "slave", "replica"];
        self.is_other_type = others.iter().any(|name| is(command, index, name));
        self.is_subscribed = Some(is(command, index, "pubsub"));
        if self.is_other_type || is(command, index, "normal") || is(command, index, "pubsub") {
            return Ok(());
        }
        Err(Problem::Owned(format!("ERR Unknown client type '{}'", text(command, index))))
    }
}

/// Parses the number of a connection.
fn id_of(command: &Command, index: usize) -> Option<u64> {
    parse_integer(&command[index]).and_then(|id| u64::try_from(id).ok()).filter(|id| *id > 0)
}

/// `CLIENT LIST [TYPE type] | [ID id ...]`
fn list(session: &Session<'_>, command: &Command, out: &mut Writer<'_>) -> Answer {
    let mut filter = Filter::default();
    if is(command, 2, "type") && command.len() == 4 {
        filter.set_type(command, 3)?;
    } else if is(command, 2, "id") && command.len() > 3 {
        let ids = (3..command.len()).map(|index| id_of(command, index));
        filter.ids = ids.collect::<Option<_>>().ok_or(Problem::Text("ERR Invalid client ID"))?;
    } else if command.len() > 2 {
        return Err(SYNTAX);
    }
    let clients = session.context.connections.list();
    let selected = clients.iter().filter(|it| filter.selects(it, session.now));
    let lines: String = selected.map(|it| line(it, session, command)).collect();
    out.verbatim(*b"txt", lines.as_bytes());
    Ok(Step::Replied)
}

/// `CLIENT SETINFO LIB-NAME | LIB-VER value`
fn set_info(session: &Session<'_>, command: &Command, out: &mut Writer<'_>) -> Answer {
    let option = text(command, 2);
    if !is_name(&command[3]) {
        let text = format!("ERR {option} cannot contain spaces, newlines or special characters.");
        return Err(Problem::Owned(text));
    }
    let mut names = session.connection.names.lock();
    if is(command, 2, "lib-name") {
        names.library = text(command, 3);
    } else if is(command, 2, "lib-ver") {
        names.library_version = text(command, 3);
    } else {
        return Err(Problem::Owned(format!("ERR Unrecognized option '{option}'")));
    }
    out.ok();
    Ok(Step::Replied)
}

/// `CLIENT KILL address`, which answers `OK`, and `CLIENT KILL option value ...`, which counts.
fn kill(session: &mut Session<'_>, command: &Command, out: &mut Writer<'_>) -> Answer {
    let (mut filter, mut skips_me) = (Filter::default(), true);
    if command.len() == 3 {
        (filter.address, skips_me) = (Some(text(command, 2)), false);
    } else if command.len() % 2 == 1 {
        return Err(SYNTAX);
    }
    for index in (2..command.len() - 1).step_by(2) {
        let value = index + 1;
        if is(command, index, "id") {
            let id = id_of(command, value);
            filter.ids = vec![id.ok_or(Problem::Text("ERR client-id should be greater than 0"))?];
        } else if is(command, index, "addr") {
            filter.address = Some(text(command, value));
        } else if is(command, index, "laddr") {
            filter.local_address = Some(text(command, value));
        } else if is(command, index, "type") {
            filter.set_type(command, value)?;
        } else if is(command, index, "user") {
            let user = filter.user.insert(text(command, value));
            if session.context.users.get(user).is_none() {
                return Err(Problem::Owned(format!("ERR No such user '{user}'")));
            }
        } else if is(command, index, "maxage") {
            let age = parse_integer(&command[value]).and_then(|age| u64::try_from(age).ok());
            filter.min_age_secs = age.filter(|age| *age > 0).ok_or(NOT_INTEGER)?;
        } else if is(command, index, "skipme") {
            skips_me = is(command, value, "yes");
            if !skips_me && !is(command, value, "no") {
                return Err(SYNTAX);
            }
        } else {
            return Err(SYNTAX);
        }
    }
    let mut killed = 0;
    for connection in session.context.connections.list() {
        let is_me = connection.id == session.connection.id;
        if is_me && skips_me || !filter.selects(&connection, session.now) {
            continue;
        }
        killed += 1;
        session.close(&connection);
    }
    match command.len() {
        3 if killed == 0 => return Err(Problem::Text("ERR No such client")),
        3 => out.ok(),
        _ => out.integer(killed),
    }
    Ok(Step::Replied)
}

/// Formats a connection as a line of `CLIENT LIST`. `command` is the current command.
fn line(connection: &Connection, session: &Session<'_>, command: &Command) -> String {
    let running = (connection.id == session.connection.id).then(|| {
        let name = [command.name(), b"|", &command[1]].concat().to_ascii_lowercase();
        (name.escape_ascii().to_string(), request_bytes(command))
    });
    connection.describe(session.now, running) + "\n"
}

/// Returns the size of a command in bytes as an array of strings.
fn request_bytes(command: &Command) -> usize {
    let word = |len: usize| len.to_string().len() + 3;
    word(command.len()) + command.iter().map(|arg| word(arg.len()) + arg.len() + 2).sum::<usize>()
}

impl Session<'_> {
    /// Sets the version of RESP.
    pub(super) fn set_version(&mut self, version: Version) {
        self.version = version;
        self.connection.names.lock().resp = if version == Version::V3 { 3 } else { 2 };
    }
}
