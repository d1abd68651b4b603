//! Command table: lookup, arity check and description of all commands.

use std::sync::LazyLock;

use proto::resp::{Command, Writer};
use types::Keys::{self, Counted, Fixed};
use types::Names;

use super::problem::{Problem, unknown, wrong_arity};
use super::session::Session;
use super::spec::{Answer, Group, Spec, Step};
use super::subcommands::{check, takes};
use super::transaction;
use super::{
    acl, bits, client, collections, connection, database, expiry, function, info, integers, keys,
    monitor, random_key, scan, server, set, settings, slowlog, strings, subscribe, swap,
};

const R: &[&str] = &["readonly"];
const RF: &[&str] = &["readonly", "fast"];
const W: &[&str] = &["write"];
const WM: &[&str] = &["write", "denyoom"];
const WF: &[&str] = &["write", "fast"];
const WMF: &[&str] = &["write", "denyoom", "fast"];
const C: &[&str] = &["noscript", "loading", "stale", "fast"];
const CS: &[&str] = &["noscript", "loading", "stale"];
const L: &[&str] = &["loading", "stale"];
const LF: &[&str] = &["loading", "stale", "fast"];
const S: &[&str] = &["noscript", "stale"];
const P: &[&str] = &["pubsub", "noscript", "loading", "stale"];
const PF: &[&str] = &["pubsub", "loading", "stale", "fast"];

const NONE: Keys = Fixed(0, 0, 0);

fn script(_: &mut Session<'_>, _: &Command, _: &mut Writer<'_>) -> Answer {
    Ok(Step::Script)
}

fn ask(_: &mut Session<'_>, _: &Command, _: &mut Writer<'_>) -> Answer {
    Ok(Step::Ask)
}

macro_rules! commands {
    ($($name:literal, $arity:literal, $flags:expr, $keys:expr, $group:ident, $since:literal,
        $run:expr, $summary:literal;)+) => {
        /// The commands that are not those of the crate `types`.
        const OWN: &[Spec] = &[$(Spec {
            name: $name, arity: $arity, flags: $flags, keys: $keys, group: Group::$group,
            since: $since, run: $run, summary: $summary, index: 0,
        }),+];
    };
}

/// All commands, by name: the two sorted tables, merged and numbered.
pub(crate) const COMMANDS: &[Spec] = &{
    let mut specs = [OWN[0]; OWN.len() + types::COMMANDS.len()];
    let (mut own, mut typed) = (0, 0);
    while own + typed < specs.len() {
        let index = own + typed;
        if typed == types::COMMANDS.len()
            || (own < OWN.len()
                && name_number(OWN[own].name.as_bytes())
                    < name_number(types::COMMANDS[typed].name.as_bytes()))
        {
            specs[index] = Spec { index, ..OWN[own] };
            own += 1;
        } else {
            let types::Spec { name, arity, flags, keys, group, since, summary, .. } =
                types::COMMANDS[typed];
            specs[index] = Spec {
                name,
                arity,
                flags,
                keys,
                group,
                since,
                summary,
                run: collections::call,
                index,
            };
            typed += 1;
        }
    }
    specs
};

commands! {
    "acl", -2, CS, NONE, Server, "6.0.0", acl::acl, "Manages users and their permissions.";
    "append", 3, WMF, Fixed(1, 1, 1), String, "2.0.0", strings::append, "Adds bytes at the end of a value.";
    "auth", -2, C, NONE, Connection, "1.0.0", connection::auth, "Authenticates the connection.";
    "client", -2, CS, NONE, Connection, "2.4.0", client::client, "Describes and configures connections.";
    "cluster", -2, S, NONE, Server, "3.0.0", server::cluster, "Tells that there are no slots: any store serves all keys.";
    "command", -1, L, NONE, Server, "2.8.13", connection::command, "Describes the commands.";
    "config", -2, CS, NONE, Server, "2.0.0", settings::config, "Returns or changes the configuration.";
    "dbsize", 1, RF, NONE, Server, "1.0.0", keys::dbsize, "Counts the keys.";
    "decr", 2, WMF, Fixed(1, 1, 1), String, "1.0.0", integers::decr, "Subtracts one from a number.";
    "decrby", 3, WMF, Fixed(1, 1, 1), String, "1.0.0", integers::decrby, "Subtracts from a number.";
    "del", -2, W, Fixed(1, -1, 1), Generic, "1.0.0", keys::del, "Removes keys.";
    "discard", 1, C, NONE, Transactions, "2.0.0", transaction::discard, "Discards the commands since MULTI.";
    "echo", 2, LF, NONE, Connection, "1.0.0", connection::echo, "Returns its argument.";
    "eval", -3, S, Counted(2), Scripting, "2.6.0", script, "Runs a Lua script atomically.";
    "eval_ro", -3, S, Counted(2), Scripting, "7.0.0", script, "Runs a Lua script that only reads.";
    "evalsha", -3, S, Counted(2), Scripting, "2.6.0", script, "Runs a loaded script atomically.";
    "evalsha_ro", -3, S, Counted(2), Scripting, "7.0.0", script, "Runs a loaded script that only reads.";
    "exec", 1, CS, NONE, Transactions, "1.2.0", transaction::exec, "Executes the commands since MULTI atomically.";
    "exists", -2, RF, Fixed(1, -1, 1), Generic, "1.0.0", keys::exists, "Counts the given keys that exist.";
    "expire", -3, WF, Fixed(1, 1, 1), Generic, "1.0.0", expiry::expire, "Sets the time to live in seconds.";
    "expireat", -3, WF, Fixed(1, 1, 1), Generic, "1.2.0", expiry::expireat, "Sets the expiry as a Unix time in seconds.";
    "expiretime", 2, RF, Fixed(1, 1, 1), Generic, "7.0.0", expiry::expiretime, "Returns the expiry as a Unix time in seconds.";
    "fcall", -3, S, Counted(2), Scripting, "7.0.0", script, "Runs a loaded function atomically.";
    "fcall_ro", -3, S, Counted(2), Scripting, "7.0.0", script, "Runs a loaded function that only reads.";
    "flushall", -1, W, NONE, Server, "1.0.0", keys::flushall, "Removes the keys of all databases.";
    "flushdb", -1, W, NONE, Server, "1.0.0", keys::flushdb, "Removes the keys of the database.";
    "function", -2, S, NONE, Scripting, "7.0.0", function::function, "Manages the libraries of functions.";
    "get", 2, RF, Fixed(1, 1, 1), String, "1.0.0", strings::get, "Reads a value.";
    "getbit", 3, RF, Fixed(1, 1, 1), Bitmap, "2.2.0", bits::getbit, "Reads a bit of a value.";
    "getdel", 2, WF, Fixed(1, 1, 1), String, "6.2.0", strings::getdel, "Reads a value and removes the key.";
    "getex", -2, WF, Fixed(1, 1, 1), String, "6.2.0", strings::getex, "Reads a value and sets its time to live.";
    "getrange", 4, R, Fixed(1, 1, 1), String, "2.4.0", strings::getrange, "Reads a part of a value.";
    "getset", 3, WMF, Fixed(1, 1, 1), String, "1.0.0", strings::getset, "Sets a value and returns the previous one.";
    "hello", -1, C, NONE, Connection, "6.0.0", connection::hello, "Chooses the version of the protocol.";
    "incr", 2, WMF, Fixed(1, 1, 1), String, "1.0.0", integers::incr, "Adds one to a number.";
    "incrby", 3, WMF, Fixed(1, 1, 1), String, "1.0.0", integers::incrby, "Adds to a number.";
    "info", -1, L, NONE, Server, "1.0.0", info::info, "Returns information about the server.";
    "keys", 2, R, NONE, Generic, "1.0.0", scan::keys, "Lists the keys that match a pattern.";
    "mget", -2, RF, Fixed(1, -1, 1), String, "1.0.0", strings::mget, "Reads many values from one view.";
    "monitor", 1, &["admin", "noscript", "loading", "stale", "no_multi"], NONE, Server, "1.0.0", monitor::monitor, "Shows the commands that this store receives.";
    "mset", -3, WM, Fixed(1, -1, 2), String, "1.0.1", strings::mset, "Sets many values atomically.";
    "msetnx", -3, WM, Fixed(1, -1, 2), String, "1.0.1", strings::msetnx, "Sets many values if none of the keys exists.";
    "multi", 1, C, NONE, Transactions, "1.2.0", transaction::multi, "Queues the following commands until EXEC.";
    "persist", 2, WF, Fixed(1, 1, 1), Generic, "2.2.0", expiry::persist, "Removes the time to live.";
    "pexpire", -3, WF, Fixed(1, 1, 1), Generic, "2.6.0", expiry::pexpire, "Sets the time to live in milliseconds.";
    "pexpireat", -3, WF, Fixed(1, 1, 1), Generic, "2.6.0", expiry::pexpireat, "Sets the expiry as a Unix time in milliseconds.";
    "pexpiretime", 2, RF, Fixed(1, 1, 1), Generic, "7.0.0", expiry::pexpiretime, "Returns the expiry as a Unix time in milliseconds.";
    "ping", -1, LF, NONE, Connection, "1.0.0", connection::ping, "Returns PONG.";
    "psetex", 4, WM, Fixed(1, 1, 1), String, "2.6.0", set::psetex, "Sets a value and its time to live in milliseconds.";
    "psubscribe", -2, P, NONE, PubSub, "2.0.0", subscribe::subscribe, "Listens to the channels that match patterns.";
    "pttl", 2, RF, Fixed(1, 1, 1), Generic, "2.6.0", expiry::pttl, "Returns the time to live in milliseconds.";
    "publish", 3, PF, NONE, PubSub, "2.0.0", ask, "Sends a message to the subscribers at all stores.";
    "pubsub", -2, L, NONE, PubSub, "2.8.0", ask, "Describes the subscriptions at all stores.";
    "punsubscribe", -1, P, NONE, PubSub, "2.0.0", subscribe::unsubscribe, "Stops listening to patterns.";
    "quit", -1, C, NONE, Connection, "1.0.0", connection::quit, "Ends the connection.";
    "randomkey", 1, R, NONE, Generic, "1.0.0", random_key::randomkey, "Returns a random key.";
    "reset", 1, C, NONE, Connection, "6.2.0", connection::reset, "Resets the connection to its initial state.";
    "role", 1, C, NONE, Server, "2.8.12", server::role, "Tells that this store takes writes, as every store does.";
    "scan", -2, R, NONE, Generic, "2.8.0", scan::scan, "Lists the keys page by page.";
    "script", -2, S, NONE, Scripting, "2.6.0", ask, "Manages the loaded scripts.";
    "select", 2, LF, NONE, Connection, "1.0.0", database::select, "Selects the database.";
    "set", -3, WM, Fixed(1, 1, 1), String, "1.0.0", set::set, "Sets a value.";
    "setbit", 4, WM, Fixed(1, 1, 1), Bitmap, "2.2.0", bits::setbit, "Sets a bit of a value.";
    "setex", 4, WM, Fixed(1, 1, 1), String, "2.0.0", set::setex, "Sets a value and its time to live in seconds.";
    "setnx", 3, WMF, Fixed(1, 1, 1), String, "1.0.0", set::setnx, "Sets a value if the key does not exist.";
    "setrange", 4, WM, Fixed(1, 1, 1), String, "2.2.0", strings::setrange, "Overwrites a part of a value.";
    "shutdown", -1, &["admin", "noscript", "loading", "stale", "no_multi"], NONE, Server, "1.0.0", server::shutdown, "Stops this store.";
    "slowlog", -2, L, NONE, Server, "2.2.12", slowlog::slowlog, "Lists the slow requests.";
    "spublish", 3, PF, NONE, PubSub, "7.0.0", ask, "Sends a message on a shard channel.";
    "ssubscribe", -2, P, NONE, PubSub, "7.0.0", subscribe::subscribe, "Listens to shard channels.";
    "strlen", 2, RF, Fixed(1, 1, 1), String, "2.2.0", strings::strlen, "Returns the length of a value.";
    "subscribe", -2, P, NONE, PubSub, "2.0.0", subscribe::subscribe, "Listens to channels.";
    "substr", 4, R, Fixed(1, 1, 1), String, "1.0.0", strings::getrange, "Reads a part of a value.";
    "sunsubscribe", -1, P, NONE, PubSub, "7.0.0", subscribe::unsubscribe, "Stops listening to shard channels.";
    "swapdb", 3, WF, NONE, Server, "4.0.0", swap::swapdb, "Exchanges the keys of two databases.";
    "time", 1, LF, NONE, Server, "2.6.0", info::time, "Returns the time.";
    "touch", -2, RF, Fixed(1, -1, 1), Generic, "3.2.1", keys::exists, "Counts the given keys that exist.";
    "ttl", 2, RF, Fixed(1, 1, 1), Generic, "1.0.0", expiry::ttl, "Returns the time to live in seconds.";
    "type", 2, RF, Fixed(1, 1, 1), Generic, "1.0.0", keys::type_, "Returns the type of a value.";
    "unlink", -2, WF, Fixed(1, -1, 1), Generic, "4.0.0", keys::del, "Removes keys.";
    "unsubscribe", -1, P, NONE, PubSub, "2.0.0", subscribe::unsubscribe, "Stops listening to channels.";
    "unwatch", 1, C, NONE, Transactions, "2.2.0", transaction::unwatch, "Forgets the watched keys.";
    "wait", 3, &["noscript"], NONE, Generic, "3.0.0", server::wait, "Answers at once, since writes are replicated before they are answered.";
    "watch", -2, C, Fixed(1, -1, 1), Transactions, "2.2.0", transaction::watch, "Has EXEC do nothing if a key has changed.";
}

/// Number of bytes of a name that its number holds.
const NUMBER_BYTES: usize = 16;

/// Encodes the beginning of a name as a number that sorts like it, so that names can be compared at compile time.
const fn name_number(name: &[u8]) -> u128 {
    let len = if name.len() < NUMBER_BYTES { name.len() } else { NUMBER_BYTES };
    let mut bytes = [0; NUMBER_BYTES];
    bytes.split_at_mut(len).0.copy_from_slice(name.split_at(len).0);
    u128::from_be_bytes(bytes)
}

/// Returns the command with a name, case-insensitively.
pub(crate) fn by_name(name: &[u8]) -> Option<&'static Spec> {
    static NAMES: LazyLock<Names> = LazyLock::new(|| Names::new(COMMANDS.iter().map(|it| it.name)));
    NAMES.position(name).map(|at| &COMMANDS[at])
}

/// Finds a command, and checks its subcommand and the number of its arguments.
pub(crate) fn find(command: &Command) -> Result<&'static Spec, Problem> {
    let Some(spec) = by_name(command.name()) else { return Err(unknown(command)) };
    if !takes(spec.arity, command.len()) {
        return Err(wrong_arity(spec.name));
    }
    check(spec.name, command)?;
    Ok(spec)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_is_sorted() {
        assert!(COMMANDS.is_sorted_by(|a, b| a.name < b.name));
        assert!(COMMANDS.iter().enumerate().all(|(index, spec)| spec.index == index));
    }

    #[test]
    fn every_command_is_found_in_any_case_and_nothing_else_is() {
        for spec in COMMANDS {
            let found = |name: &str| by_name(name.as_bytes()).map(|found| found.index);
            assert_eq!(found(spec.name), Some(spec.index));
            assert_eq!(found(&spec.name.to_uppercase()), Some(spec.index));
            assert_eq!(found(&format!("{}\0", spec.name)), None);
            assert_eq!(found(&format!("{}~", spec.name)), None);
        }
        assert!(by_name(b"").is_none() && by_name(&[b'x'; 100]).is_none());
    }
}
