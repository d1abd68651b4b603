//! The permissions that commands need, as Redis 7.0 defines them: categories, and kinds of access to keys.

use std::iter;
use std::sync::LazyLock;

use proto::resp::{Command, Writer};

use super::args::text;
use super::problem::{Problem, wrong_arity};
use super::session::Session;
use super::spec::{Group, Spec};
use super::subcommands::{subcommands, takes};
use super::table::{COMMANDS, by_name};
use crate::acl::{CATEGORIES, Demand, Denial, KeyAccess, Operation, Scope, Target, Users};
use crate::doors::demands::admin_operations;

/// All operations that rules can name, sorted; a command comes before its subcommands.
pub(crate) static OPERATIONS: LazyLock<Vec<Operation>> = LazyLock::new(|| {
    let commands = COMMANDS.iter().flat_map(|spec| {
        let subcommands = subcommands(spec.name).iter().map(|(name, _)| Some(*name));
        iter::once(None).chain(subcommands).map(|subcommand| operation(spec, subcommand))
    });
    let mut operations: Vec<Operation> = commands.chain(admin_operations()).collect();
    operations.sort_by_key(|it| (it.command, it.subcommand));
    operations
});

/// Describes a command or one of its subcommands.
pub(super) fn operation(spec: &Spec, subcommand: Option<&'static str>) -> Operation {
    let is_admin = match (spec.name, subcommand) {
        ("monitor" | "role" | "shutdown", _) | ("cluster", Some("reset")) => true,
        (_, None | Some("help")) | ("acl", Some("cat" | "genpass" | "whoami")) => false,
        ("client", Some(name)) => matches!(name, "kill" | "list" | "no-evict" | "unblock"),
        (name, _) => matches!(name, "acl" | "config" | "slowlog"),
    };
    let is_container =
        matches!(spec.name, "function" | "memory" | "pubsub" | "script" | "xgroup" | "xinfo");
    let is_sort = matches!(spec.name, "sort" | "sort_ro");
    let belongs_to = |category: &&str| match *category {
        _ if is_container && subcommand.is_none() => *category == "slow",
        "read" | "write" | "pubsub" if subcommand == Some("help") => false,
        "write" if spec.name == "function" => {
            matches!(subcommand, Some("delete" | "flush" | "load" | "restore"))
        }
        "keyspace" if is_sort || spec.name == "memory" => false,
        "set" | "sortedset" | "list" | "dangerous" if is_sort => true,
        "keyspace" => spec.touches_keys() && matches!(spec.group, Group::Generic | Group::Server),
        "sortedset" => spec.group == Group::SortedSet,
        "read" => spec.flags.contains(&"readonly"),
        "write" | "fast" | "blocking" => spec.flags.contains(category),
        "slow" => !spec.flags.contains(&"fast"),
        "admin" => is_admin,
        "dangerous" => {
            is_admin
                || matches!(
                    spec.name,
                    "flushall" | "flushdb" | "info" | "keys" | "restore" | "swapdb"
                )
        }
        "connection" if spec.name == "client" => subcommand.is_some(),
        "connection" if matches!(spec.name, "command" | "wait") => true,
        "transaction" => spec.group == Group::Transactions,
        category => category == spec.group.name(),
    };
    let categories = CATEGORIES.into_iter().filter(belongs_to).collect();
    Operation { command: spec.name, subcommand, categories }
}

/// Checks that the user of a connection may run a command now, and counts it against the quota.
pub(super) fn admit(
    session: &mut Session<'_>,
    spec: &Spec,
    command: &Command,
) -> Result<(), Denial> {
    if session.gate.is_unrestricted() || is_public(spec) {
        return Ok(());
    }
    session.gate.authenticate(None)?;
    let scope = if session.transaction.is_some() { Scope::Multi } else { Scope::TopLevel };
    check(session, spec, command, scope)?;
    // A refusal of `MULTI` would let the commands behind it in the pipeline run one by one.
    if matches!(spec.name, "multi" | "exec" | "discard" | "watch" | "unwatch") {
        return Ok(());
    }
    session.gate.count(command.iter().skip(1).map(<[u8]>::len).sum())
}

/// Checks the permissions of the user of a connection.
pub(super) fn check(
    session: &Session<'_>,
    spec: &Spec,
    command: &Command,
    scope: Scope,
) -> Result<(), Denial> {
    if session.gate.is_unrestricted() || is_public(spec) {
        return Ok(());
    }
    let words: Vec<&[u8]> = command.iter().collect();
    session.gate.check(&demand(spec, &words, &session.context.users), scope)
}

/// `ACL DRYRUN user command [argument ...]`
pub(super) fn dry_run(
    users: &Users,
    command: &Command,
    out: &mut Writer<'_>,
) -> Result<(), Problem> {
    let missing =
        |kind, index| Problem::Owned(format!("ERR {kind} '{}' not found", text(command, index)));
    let user = users.get(&text(command, 2)).ok_or_else(|| missing("User", 2))?;
    let words: Vec<&[u8]> = command.iter().skip(3).collect();
    let spec = by_name(words[0]).ok_or_else(|| missing("Command", 3))?;
    let operation = users.operation(spec.name, words.get(1).copied());
    let arity = match subcommands(spec.name) {
        known @ [_, ..] if words.len() > 1 => {
            let found = known.iter().find(|(name, _)| Some(*name) == operation.subcommand);
            found.ok_or_else(|| missing("Command", 3))?.1
        }
        _ => spec.arity,
    };
    if !takes(arity, words.len()) {
        return Err(wrong_arity(&operation.to_string()));
    }
    match user.check(&demand(spec, &words, users)) {
        Err(Denial::Key(key)) => {
            out.bulk(
                &[b"This user has no permissions to access the '", &key[..], b"' key"].concat(),
            );
        }
        Err(Denial::Channel(name)) => {
            out.bulk(
                &[b"This user has no permissions to access the '", &name[..], b"' channel"]
                    .concat(),
            );
        }
        Err(_) if !is_public(spec) => {
            out.bulk(
                format!("This user has no permissions to run the '{operation}' command").as_bytes(),
            );
        }
        _ => out.ok(),
    }
    Ok(())
}

/// Whether everybody may run a command, even before authentication.
fn is_public(spec: &Spec) -> bool {
    matches!(spec.name, "auth" | "hello" | "quit" | "reset")
}

/// Describes a command whose number of words is valid.
fn demand<'a>(spec: &Spec, words: &[&'a [u8]], users: &Users) -> Demand<'a> {
    let target = |at: usize| (Target::Key(words[at]), key_access(spec, words, at));
    let argument = words.get(1).copied();
    let channels = |names: &[&'a [u8]], target: fn(&'a [u8]) -> Target<'a>| {
        names.iter().map(|name| (target(name), KeyAccess::METADATA)).collect()
    };
    let targets = match spec.name {
        "publish" | "spublish" => channels(&words[1..2], Target::Channel),
        "subscribe" | "ssubscribe" => channels(&words[1..], Target::Channel),
        "psubscribe" => channels(&words[1..], Target::Channels),
        "sort" | "sort_ro" if types::sort_has_pattern(words) => {
            let all = (Target::Range(b"", None), KeyAccess::READ);
            spec.keys.positions(words).map(target).chain([all]).collect()
        }
        _ => spec.keys.positions(words).map(target).collect(),
    };
    Demand { operation: users.operation(spec.name, argument), argument, targets }
}

/// Returns the access to the key at a position. A write whose answer reveals the value also reads it.
fn key_access(spec: &Spec, words: &[&[u8]], position: usize) -> KeyAccess {
    let is_first = spec.keys.positions(words).next() == Some(position);
    match spec.name {
        "bitfield" if only_gets(&words[2..]) => KeyAccess::READ,
        "exists" | "hexists" | "hlen" | "hstrlen" | "llen" | "memory" | "scard" | "sismember"
        | "strlen" | "touch" | "type" | "watch" | "xlen" | "zcard" => KeyAccess::METADATA,
        "decr" | "decrby" | "eval" | "evalsha" | "fcall" | "getdel" | "getex" | "getset"
        | "hincrby" | "hincrbyfloat" | "incr" | "incrby" | "incrbyfloat" | "move" | "setbit"
        | "bitfield" | "xautoclaim" | "xclaim" | "xreadgroup" | "zincrby" => KeyAccess::BOTH,
        "set" if words[3..].iter().any(|word| word.eq_ignore_ascii_case(b"get")) => KeyAccess::BOTH,
        "rename" | "renamenx" | "smove" | "lmove" | "blmove" | "rpoplpush" | "brpoplpush" => {
            if is_first {
                KeyAccess::BOTH
            } else {
                KeyAccess::WRITE
            }
        }
        "pfmerge" if is_first => KeyAccess::BOTH,
        "pfmerge" => KeyAccess::READ,
        name if name.contains("pop") => KeyAccess::BOTH,
        name if (name.ends_with("store") || name == "bitop") && !is_first => KeyAccess::READ,
        "copy" | "georadius" | "georadiusbymember" | "sort" if is_first => KeyAccess::READ,
        _ if spec.flags.contains(&"write") => KeyAccess::WRITE,
        _ => KeyAccess::READ,
    }
}

/// Whether the user of a connection may run a command. A lack of permissions is not logged.
pub(super) fn allows(session: &Session<'_>, spec: &Spec, command: &Command) -> bool {
    let words: Vec<&[u8]> = command.iter().collect();
    is_public(spec) || session.gate.allows(&demand(spec, &words, &session.context.users))
}

/// Whether the arguments of `BITFIELD` are well-formed, and write nothing.
fn only_gets(mut words: &[&[u8]]) -> bool {
    loop {
        words = match words {
            [] => return true,
            [name, _, _, rest @ ..] if name.eq_ignore_ascii_case(b"get") => rest,
            [name, _, rest @ ..] if name.eq_ignore_ascii_case(b"overflow") => rest,
            _ => return false,
        };
    }
}
