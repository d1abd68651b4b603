//! Command table: lookup, arity check and description of all commands.

use proto::resp::Command;

use super::problem::{Problem, unknown, wrong_arity};
use super::spec::{Group, Spec};
use super::subcommands::{check, takes};
use super::transaction;
use super::{
    acl, bits, client, connection, expiry, info, integers, keys, objects, random_key, set,
    settings, slowlog, strings,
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

/// Defines the command table, and numbers its entries.
macro_rules! commands {
    ($($name:literal, $arity:literal, $flags:expr, $keys:expr, $group:ident, $since:literal,
        $run:expr, $summary:literal;)+) => {
        /// All commands, by name.
        pub(crate) const COMMANDS: &[Spec] = &{
            let mut specs = [$(Spec {
                name: $name, arity: $arity, flags: $flags, keys: $keys, group: Group::$group,
                since: $since, run: $run, summary: $summary, index: 0,
            }),+];
            let mut index = 0;
            while index < specs.len() {
                specs[index].index = index;
                index += 1;
            }
            specs
        };
    };
}

commands! {
    "acl", -2, CS, (0, 0, 0), Server, "6.0.0", acl::acl, "Manages users and their permissions.";
    "append", 3, WMF, (1, 1, 1), String, "2.0.0", strings::append, "Adds bytes at the end of a value.";
    "auth", -2, C, (0, 0, 0), Connection, "1.0.0", connection::auth, "Authenticates the connection.";
    "client", -2, CS, (0, 0, 0), Connection, "2.4.0", client::client, "Describes and configures connections.";
    "command", -1, L, (0, 0, 0), Server, "2.8.13", connection::command, "Describes the commands.";
    "config", -2, CS, (0, 0, 0), Server, "2.0.0", settings::config, "Returns or changes the configuration.";
    "copy", -3, WM, (1, 2, 1), Generic, "6.2.0", keys::copy, "Copies a key.";
    "dbsize", 1, RF, (0, 0, 0), Server, "1.0.0", keys::dbsize, "Counts the keys.";
    "decr", 2, WMF, (1, 1, 1), String, "1.0.0", integers::decr, "Subtracts one from a number.";
    "decrby", 3, WMF, (1, 1, 1), String, "1.0.0", integers::decrby, "Subtracts from a number.";
    "del", -2, W, (1, -1, 1), Generic, "1.0.0", keys::del, "Removes keys.";
    "discard", 1, C, (0, 0, 0), Transactions, "2.0.0", transaction::discard, "Discards the commands since MULTI.";
    "echo", 2, C, (0, 0, 0), Connection, "1.0.0", connection::echo, "Returns its argument.";
    "exec", 1, CS, (0, 0, 0), Transactions, "1.2.0", transaction::exec, "Executes the commands since MULTI atomically.";
    "exists", -2, RF, (1, -1, 1), Generic, "1.0.0", keys::exists, "Counts the given keys that exist.";
    "expire", -3, WF, (1, 1, 1), Generic, "1.0.0", expiry::expire, "Sets the time to live in seconds.";
    "expireat", -3, WF, (1, 1, 1), Generic, "1.2.0", expiry::expireat, "Sets the expiry as a Unix time in seconds.";
    "expiretime", 2, RF, (1, 1, 1), Generic, "7.0.0", expiry::expiretime, "Returns the expiry as a Unix time in seconds.";
    "flushall", -1, W, (0, 0, 0), Server, "1.0.0", keys::flush, "Removes all keys.";
    "flushdb", -1, W, (0, 0, 0), Server, "1.0.0", keys::flush, "Removes all keys.";
    "get", 2, RF, (1, 1, 1), String, "1.0.0", strings::get, "Reads a value.";
    "getbit", 3, RF, (1, 1, 1), Bitmap, "2.2.0", bits::getbit, "Reads a bit of a value.";
    "getdel", 2, WF, (1, 1, 1), String, "6.2.0", strings::getdel, "Reads a value and removes the key.";
    "getex", -2, WF, (1, 1, 1), String, "6.2.0", strings::getex, "Reads a value and sets its time to live.";
    "getrange", 4, R, (1, 1, 1), String, "2.4.0", strings::getrange, "Reads a part of a value.";
    "getset", 3, WMF, (1, 1, 1), String, "1.0.0", strings::getset, "Sets a value and returns the previous one.";
    "hdel", -3, WF, (1, 1, 1), Hash, "2.0.0", objects::hdel, "Removes fields of a hash; only in a leaderless cluster.";
    "hello", -1, C, (0, 0, 0), Connection, "6.0.0", connection::hello, "Chooses the version of the protocol.";
    "hget", 3, RF, (1, 1, 1), Hash, "2.0.0", objects::hget, "Reads a field of a hash; only in a leaderless cluster.";
    "hgetall", 2, R, (1, 1, 1), Hash, "2.0.0", objects::hgetall, "Reads all fields of a hash; only in a leaderless cluster.";
    "hincrby", 4, WMF, (1, 1, 1), Hash, "2.0.0", objects::hincrby, "Adds to a field of a hash; only in a leaderless cluster.";
    "hset", -4, WMF, (1, 1, 1), Hash, "2.0.0", objects::hset, "Sets fields of a hash; only in a leaderless cluster.";
    "incr", 2, WMF, (1, 1, 1), String, "1.0.0", integers::incr, "Adds one to a number.";
    "incrby", 3, WMF, (1, 1, 1), String, "1.0.0", integers::incrby, "Adds to a number.";
    "incrbyfloat", 3, WMF, (1, 1, 1), String, "2.6.0", integers::incrbyfloat, "Adds to a decimal fraction.";
    "info", -1, L, (0, 0, 0), Server, "1.0.0", info::info, "Returns information about the server.";
    "keys", 2, R, (0, 0, 0), Generic, "1.0.0", keys::keys, "Lists the keys that match a pattern.";
    "mget", -2, RF, (1, -1, 1), String, "1.0.0", strings::mget, "Reads many values from one view.";
    "mset", -3, WM, (1, -1, 2), String, "1.0.1", strings::mset, "Sets many values atomically.";
    "msetnx", -3, WM, (1, -1, 2), String, "1.0.1", strings::msetnx, "Sets many values if none of the keys exists.";
    "multi", 1, C, (0, 0, 0), Transactions, "1.2.0", transaction::multi, "Queues the following commands until EXEC.";
    "persist", 2, WF, (1, 1, 1), Generic, "2.2.0", expiry::persist, "Removes the time to live.";
    "pexpire", -3, WF, (1, 1, 1), Generic, "2.6.0", expiry::pexpire, "Sets the time to live in milliseconds.";
    "pexpireat", -3, WF, (1, 1, 1), Generic, "2.6.0", expiry::pexpireat, "Sets the expiry as a Unix time in milliseconds.";
    "pexpiretime", 2, RF, (1, 1, 1), Generic, "7.0.0", expiry::pexpiretime, "Returns the expiry as a Unix time in milliseconds.";
    "ping", -1, C, (0, 0, 0), Connection, "1.0.0", connection::ping, "Returns PONG.";
    "psetex", 4, WM, (1, 1, 1), String, "2.6.0", set::psetex, "Sets a value and its time to live in milliseconds.";
    "pttl", 2, RF, (1, 1, 1), Generic, "2.6.0", expiry::pttl, "Returns the time to live in milliseconds.";
    "quit", -1, C, (0, 0, 0), Connection, "1.0.0", connection::quit, "Ends the connection.";
    "randomkey", 1, R, (0, 0, 0), Generic, "1.0.0", random_key::randomkey, "Returns a random key.";
    "rename", 3, W, (1, 2, 1), Generic, "1.0.0", keys::rename, "Renames a key.";
    "renamenx", 3, WF, (1, 2, 1), Generic, "1.0.0", keys::renamenx, "Renames a key if the new name is free.";
    "reset", 1, C, (0, 0, 0), Connection, "6.2.0", connection::reset, "Resets the connection to its initial state.";
    "sadd", -3, WMF, (1, 1, 1), Set, "1.0.0", objects::sadd, "Adds elements to a set; only in a leaderless cluster.";
    "scan", -2, R, (0, 0, 0), Generic, "2.8.0", keys::scan, "Lists the keys page by page.";
    "scard", 2, RF, (1, 1, 1), Set, "1.0.0", objects::scard, "Counts the elements of a set; only in a leaderless cluster.";
    "select", 2, C, (0, 0, 0), Connection, "1.0.0", connection::select, "Selects the database; only 0 exists.";
    "set", -3, WM, (1, 1, 1), String, "1.0.0", set::set, "Sets a value.";
    "setbit", 4, WM, (1, 1, 1), Bitmap, "2.2.0", bits::setbit, "Sets a bit of a value.";
    "setex", 4, WM, (1, 1, 1), String, "2.0.0", set::setex, "Sets a value and its time to live in seconds.";
    "setnx", 3, WMF, (1, 1, 1), String, "1.0.0", set::setnx, "Sets a value if the key does not exist.";
    "setrange", 4, WM, (1, 1, 1), String, "2.2.0", strings::setrange, "Overwrites a part of a value.";
    "sismember", 3, RF, (1, 1, 1), Set, "1.0.0", objects::sismember, "Tells whether an element is in a set; only in a leaderless cluster.";
    "slowlog", -2, L, (0, 0, 0), Server, "2.2.12", slowlog::slowlog, "Lists the slow requests.";
    "smembers", 2, R, (1, 1, 1), Set, "1.0.0", objects::smembers, "Reads all elements of a set; only in a leaderless cluster.";
    "srem", -3, WF, (1, 1, 1), Set, "1.0.0", objects::srem, "Removes elements of a set; only in a leaderless cluster.";
    "strlen", 2, RF, (1, 1, 1), String, "2.2.0", strings::strlen, "Returns the length of a value.";
    "substr", 4, R, (1, 1, 1), String, "1.0.0", strings::getrange, "Reads a part of a value.";
    "time", 1, C, (0, 0, 0), Server, "2.6.0", info::time, "Returns the time.";
    "touch", -2, RF, (1, -1, 1), Generic, "3.2.1", keys::exists, "Counts the given keys that exist.";
    "ttl", 2, RF, (1, 1, 1), Generic, "1.0.0", expiry::ttl, "Returns the time to live in seconds.";
    "type", 2, RF, (1, 1, 1), Generic, "1.0.0", keys::type_, "Returns the type of a value.";
    "unlink", -2, WF, (1, -1, 1), Generic, "4.0.0", keys::del, "Removes keys.";
    "unwatch", 1, C, (0, 0, 0), Transactions, "2.2.0", transaction::unwatch, "Forgets the watched keys.";
    "watch", -2, C, (1, -1, 1), Transactions, "2.2.0", transaction::watch, "Has EXEC do nothing if a key has changed.";
}

/// Maximum length of a command name in bytes.
const NAME_BYTES_MAX: usize = 16;

/// Encodes a name as a number, padded with zeros: numbers order as the names do, and are compared with
/// one instruction.
const fn name_number(name: &[u8]) -> u128 {
    let mut number = 0;
    let mut index = 0;
    while index < NAME_BYTES_MAX {
        let byte = if index < name.len() { name[index] } else { 0 };
        number = number << 8 | byte.to_ascii_lowercase() as u128;
        index += 1;
    }
    number
}

/// Names of all commands, as numbers; sorted.
static NAMES: [u128; COMMANDS.len()] = {
    let mut names = [0; COMMANDS.len()];
    let mut index = 0;
    while index < names.len() {
        names[index] = name_number(COMMANDS[index].name.as_bytes());
        index += 1;
    }
    names
};

/// Returns the command with a name, case-insensitively.
pub(crate) fn by_name(name: &[u8]) -> Option<&'static Spec> {
    // A NUL byte would be taken for padding.
    if name.len() > NAME_BYTES_MAX || name.contains(&0) {
        return None;
    }
    NAMES.binary_search(&name_number(name)).ok().map(|at| &COMMANDS[at])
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
        assert!(COMMANDS.iter().all(|spec| spec.name.len() <= NAME_BYTES_MAX));
        assert!(COMMANDS.iter().enumerate().all(|(index, spec)| spec.index == index));
    }

    #[test]
    fn every_command_is_found_in_any_case_and_nothing_else_is() {
        for spec in COMMANDS {
            let found = |name: &str| by_name(name.as_bytes()).map(|found| found.index);
            assert_eq!(found(spec.name), Some(spec.index));
            assert_eq!(found(&spec.name.to_uppercase()), Some(spec.index));
            assert_eq!(found(&format!("{}\0", spec.name)), None);
            assert_eq!(found(&format!("{}x", spec.name)), None);
        }
        assert!(by_name(b"").is_none() && by_name(&[b'x'; 100]).is_none());
    }
}
