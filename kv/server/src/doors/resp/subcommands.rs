//! Commands that consist of subcommands: their table, its check, and `HELP`.

use proto::resp::{Command, Writer};

use super::problem::{Problem, no_subcommand, wrong_arity};

/// Subcommands of a command, with their arity as in [`Spec::arity`](super::spec::Spec::arity).
pub(super) type Subcommands = &'static [(&'static str, i64)];

/// The subcommands with which clients look for slots, and `RESET`. The others that administer a Redis Cluster are unknown here.
const CLUSTER: Subcommands = &[
    ("countkeysinslot", 3),
    ("getkeysinslot", 4),
    ("help", 2),
    ("info", 2),
    ("keyslot", 3),
    ("links", 2),
    ("myid", 2),
    ("nodes", 2),
    ("reset", -2),
    ("shards", 2),
    ("slots", 2),
];

const FUNCTION: Subcommands = &[
    ("delete", 3),
    ("dump", 2),
    ("flush", -2),
    ("help", 2),
    ("kill", 2),
    ("list", -2),
    ("load", -3),
    ("restore", -3),
    ("stats", 2),
];

/// Returns the subcommands of a command; none if it has no such form.
pub(super) fn subcommands(name: &str) -> Subcommands {
    match name {
        "acl" => &[
            ("cat", -2),
            ("deluser", -3),
            ("dryrun", -4),
            ("genpass", -2),
            ("getuser", 3),
            ("help", 2),
            ("list", 2),
            ("load", 2),
            ("log", -2),
            ("save", 2),
            ("setuser", -3),
            ("users", 2),
            ("whoami", 2),
        ],
        "client" => &[
            ("caching", 3),
            ("getname", 2),
            ("getredir", 2),
            ("help", 2),
            ("id", 2),
            ("info", 2),
            ("kill", -3),
            ("list", -2),
            ("no-evict", 3),
            ("no-touch", 3),
            ("reply", 3),
            ("setinfo", 4),
            ("setname", 3),
            ("tracking", -3),
            ("trackinginfo", 2),
            ("unblock", -3),
        ],
        "cluster" => CLUSTER,
        "command" => {
            &[("count", 2), ("docs", -2), ("getkeys", -3), ("help", 2), ("info", -2), ("list", -2)]
        }
        "config" => &[("get", -3), ("help", 2), ("resetstat", 2), ("rewrite", 2), ("set", -4)],
        "function" => FUNCTION,
        "memory" => &[("help", 2), ("usage", -3)],
        "pubsub" => &[
            ("channels", -2),
            ("help", 2),
            ("numpat", 2),
            ("numsub", -2),
            ("shardchannels", -2),
            ("shardnumsub", -2),
        ],
        "script" => &[("exists", -3), ("flush", -2), ("help", 2), ("kill", 2), ("load", 3)],
        "xgroup" => &[
            ("create", -5),
            ("createconsumer", 5),
            ("delconsumer", 5),
            ("destroy", 4),
            ("help", 2),
            ("setid", -5),
        ],
        "xinfo" => &[("consumers", 4), ("groups", 3), ("help", 2), ("stream", -3)],
        "slowlog" => &[("get", -2), ("help", 2), ("len", 2), ("reset", 2)],
        _ => &[],
    }
}

/// Checks the subcommand of a command, and the number of its arguments.
pub(super) fn check(name: &str, command: &Command) -> Result<(), Problem> {
    let (Some(asked), subcommands @ [_, ..]) = (command.get(1), subcommands(name)) else {
        return Ok(());
    };
    let is_it = |(sub, _): &&(&str, i64)| asked.eq_ignore_ascii_case(sub.as_bytes());
    let (sub, arity) = subcommands.iter().find(is_it).ok_or_else(|| no_subcommand(command))?;
    match takes(*arity, command.len()) {
        true => Ok(()),
        false => Err(wrong_arity(&format!("{name}|{sub}"))),
    }
}

/// Whether a number of words fits an arity.
pub(super) fn takes(arity: i64, words: usize) -> bool {
    let words = i64::try_from(words).unwrap_or(i64::MAX);
    if arity < 0 { words >= -arity } else { words == arity }
}

/// Lists the subcommands of a command, for people.
pub(super) fn help(name: &str, out: &mut Writer<'_>) {
    let name = name.to_ascii_uppercase();
    let subcommands = subcommands(&name.to_ascii_lowercase());
    out.array(subcommands.len() + 1);
    out.simple(&format!("{name} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"));
    subcommands.iter().for_each(|(sub, _)| out.simple(&sub.to_ascii_uppercase()));
}
