//! `ACL`: users and their permissions.

use proto::DEFAULT_USER;
use proto::resp::{Command, Writer};

use super::args::{integer, is, text};
use super::problem::{Problem, subcommand_syntax};
use super::session::Session;
use super::spec::{Answer, Spec, Step};
use super::subcommands::help;
use crate::acl::{CATEGORIES, Scope, Selector, Users};

/// `ACL subcommand ...`, whose subcommand and least number of arguments the table has checked.
pub(super) fn acl(session: &mut Session<'_>, command: &Command, out: &mut Writer<'_>) -> Answer {
    let users = &session.context.users;
    match &command[1].to_ascii_lowercase()[..] {
        b"cat" | b"genpass" | b"log" if command.len() > 3 => {
            return Err(subcommand_syntax(command));
        }
        b"cat" => list_category(users, command, out)?,
        b"deluser" => delete_users(session, command, out)?,
        b"dryrun" => return Ok(Step::Describe),
        b"genpass" => generate_password(command, out)?,
        b"getuser" => describe_user(users, &text(command, 2), out),
        b"list" => write_texts(&users.lines(), out),
        b"load" => {
            users.load().map_err(Problem::of)?;
            disconnect(session, |user| user != DEFAULT_USER);
            disconnect_if_off(session, DEFAULT_USER);
            out.ok();
        }
        b"log" => list_denials(session, command, out)?,
        b"save" => {
            users.save().map_err(Problem::of)?;
            out.ok();
        }
        b"setuser" => {
            let invalid = Problem::Text("ERR Usernames can't contain spaces or null characters");
            let name = Users::parse_name(&command[2]).ok_or(invalid)?;
            users.set(name, &command.iter().skip(3).collect::<Vec<_>>()).map_err(Problem::of)?;
            disconnect_if_off(session, name);
            out.ok();
        }
        b"users" => write_texts(&users.names(), out),
        b"whoami" => out.bulk(session.connection.names.lock().user.as_bytes()),
        _ => help("acl", out),
    }
    Ok(Step::Replied)
}

/// Whether executing a command now may change users that the cluster shares.
pub(super) fn may_change_users(session: &Session<'_>, spec: &Spec, command: &Command) -> bool {
    let changes = |command: &Command| {
        let has = |words: &[&str]| words.iter().any(|word| is(command, 1, word));
        is(command, 0, "acl") && has(&["setuser", "deluser", "load", "save"])
            || is(command, 0, "config")
                && (2..command.len()).any(|at| is(command, at, "requirepass"))
                && has(&["set"])
    };
    !spec.joins_chunk(command)
        && session.context.user_sync.get().is_some()
        && match &session.transaction {
            Some(transaction) => {
                spec.name == "exec" && transaction.queued.iter().any(|it| changes(&it.1))
            }
            None => changes(command),
        }
}

/// `ACL CAT [category]`
fn list_category(users: &Users, command: &Command, out: &mut Writer<'_>) -> Result<(), Problem> {
    if command.len() == 2 {
        write_texts(&CATEGORIES, out);
        return Ok(());
    }
    let unknown = || Problem::Owned(format!("ERR Unknown category '{:.128}'", text(command, 2)));
    let category = CATEGORIES.iter().find(|name| is(command, 2, name)).ok_or_else(unknown)?;
    let members = users.catalog.iter().filter(|it| it.categories.contains(category));
    write_texts(&members.map(ToString::to_string).collect::<Vec<_>>(), out);
    Ok(())
}

/// `ACL DELUSER user ...`
fn delete_users(
    session: &mut Session<'_>,
    command: &Command,
    out: &mut Writer<'_>,
) -> Result<(), Problem> {
    let mut names: Vec<&str> = command.iter().skip(2).filter_map(Users::parse_name).collect();
    if names.contains(&DEFAULT_USER) {
        return Err(Problem::Text("ERR The 'default' user cannot be removed"));
    }
    names.retain(|name| session.context.users.remove(name));
    disconnect(session, |user| names.contains(&user));
    out.integer(i64::try_from(names.len()).unwrap_or(i64::MAX));
    Ok(())
}

/// Closes the connections of some users, at all doors.
fn disconnect(session: &mut Session<'_>, selects: impl Fn(&str) -> bool) {
    for connection in session.context.connections.list() {
        if selects(&connection.names.lock().user) {
            session.close(&connection);
        }
    }
}

/// Closes the connections of a user who is off. That of this session stays, so that it can undo a mistake.
fn disconnect_if_off(session: &mut Session<'_>, name: &str) {
    if session.context.users.get(name).is_some_and(|user| user.is_enabled()) {
        return;
    }
    for connection in session.context.connections.list() {
        let is_own = std::ptr::eq(&*connection, &*session.connection);
        if !is_own && connection.names.lock().user == name {
            session.close(&connection);
        }
    }
}

/// `ACL GENPASS [bits]`
fn generate_password(command: &Command, out: &mut Writer<'_>) -> Result<(), Problem> {
    let bits = if command.len() == 3 { integer(command, 2)? } else { 256 };
    let Ok(bits @ 1..=4096) = usize::try_from(bits) else {
        return Err(Problem::Text(
            "ERR ACL GENPASS argument must be the number of bits for the output password, a positive \
             number up to 4096",
        ));
    };
    // The thread's generator is cryptographically secure, and seeded by the system.
    out.bulk(&hex::encode(rand::random::<[u8; 512]>()).as_bytes()[..bits.div_ceil(4)]);
    Ok(())
}

/// `ACL GETUSER user`
fn describe_user(users: &Users, name: &str, out: &mut Writer<'_>) {
    let Some(user) = users.get(name) else { return out.null() };
    let flags = user.flags();
    out.map(6);
    out.bulk(b"flags");
    out.set(flags.len());
    flags.iter().for_each(|flag| out.bulk(flag.as_bytes()));
    out.bulk(b"passwords");
    write_texts(&user.password_hashes(), out);
    write_selector(&user.root, out);
    out.bulk(b"selectors");
    out.array(user.selectors.len());
    for selector in &user.selectors {
        out.map(3);
        write_selector(selector, out);
    }
}

/// `ACL LOG [count | RESET]`
fn list_denials(
    session: &Session<'_>,
    command: &Command,
    out: &mut Writer<'_>,
) -> Result<(), Problem> {
    let mut log = session.context.users.denials.lock();
    if is(command, 2, "reset") {
        log.entries.clear();
        out.ok();
        return Ok(());
    }
    let count = if command.len() == 3 { integer(command, 2)? } else { 10 };
    let entries = log.entries.iter().take(usize::try_from(count).unwrap_or(0));
    out.array(entries.len());
    for entry in entries {
        let attempt = &entry.attempt;
        out.map(7);
        out.bulk(b"count");
        out.integer(entry.count);
        write_field("reason", attempt.reason, out);
        write_field(
            "context",
            match attempt.scope {
                Scope::TopLevel => "toplevel",
                Scope::Multi => "multi",
                Scope::Script => "lua",
            },
            out,
        );
        write_field("object", &attempt.object, out);
        write_field("username", &attempt.user, out);
        out.bulk(b"age-seconds");
        out.double(session.now.since_ms(entry.time) as f64 / 1000.0);
        write_field("client-info", &entry.client, out);
    }
    Ok(())
}

fn write_selector(selector: &Selector, out: &mut Writer<'_>) {
    write_field("commands", selector.command_rules(), out);
    write_field("keys", selector.key_rules(), out);
    write_field("channels", selector.channel_rules(), out);
}

fn write_field(name: &str, value: impl AsRef<[u8]>, out: &mut Writer<'_>) {
    out.bulk(name.as_bytes());
    out.bulk(value.as_ref());
}

fn write_texts(texts: &[impl AsRef<[u8]>], out: &mut Writer<'_>) {
    out.array(texts.len());
    texts.iter().for_each(|text| out.bulk(text.as_ref()));
}
