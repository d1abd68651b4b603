//! `CONFIG`: the configuration under the names of Redis. A few settings can be changed until the next start.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;

use proto::resp::{Command, Writer, parse_integer};

use super::args::pairs;
use super::info::reset_statistics;
use super::problem::{Problem, wrong_arity};
use super::session::Session;
use super::spec::{Answer, Step};
use super::subcommands::help;
use crate::config::{EngineKind, Size, Sync};
use crate::doors::context::Context;
use types::glob;
use types::layout::DATABASES;

/// Settings that choose how Redis lays out values in memory, with their defaults. They change no result, and any
/// number is accepted.
const TUNING: [(&str, i64); 14] = [
    ("hash-max-listpack-entries", 128),
    ("hash-max-listpack-value", 64),
    ("hash-max-ziplist-entries", 128),
    ("hash-max-ziplist-value", 64),
    ("list-compress-depth", 0),
    ("list-max-listpack-size", -2),
    ("list-max-ziplist-size", -2),
    ("set-max-intset-entries", 512),
    ("stream-node-max-bytes", 4096),
    ("stream-node-max-entries", 100),
    ("zset-max-listpack-entries", 128),
    ("zset-max-listpack-value", 64),
    ("zset-max-ziplist-entries", 128),
    ("zset-max-ziplist-value", 64),
];

/// A validated change of a setting.
type Change<'a> = Box<dyn FnOnce() + 'a>;

/// `CONFIG GET pattern ... | SET name value ... | RESETSTAT | REWRITE`, whose subcommand and number of
/// arguments the table has checked.
pub(super) fn config(session: &mut Session<'_>, command: &Command, out: &mut Writer<'_>) -> Answer {
    let subcommand = command[1].to_ascii_lowercase();
    match &subcommand[..] {
        b"get" => {
            let words: Vec<_> = command.iter().skip(2).map(<[u8]>::to_ascii_lowercase).collect();
            let asked = |key: &str| words.iter().any(|it| glob::matches(it, key.as_bytes()));
            let mut facts = redis_config(session.context);
            facts.retain(|(key, _)| asked(key));
            out.map(facts.len());
            for (key, value) in facts {
                out.bulk(key.as_bytes());
                out.bulk(value.as_bytes());
            }
        }
        b"set" => {
            set(session.context, command)?;
            out.ok();
        }
        b"resetstat" => {
            reset_statistics(session.context);
            out.ok();
        }
        b"rewrite" => {
            return Err(Problem::Text("ERR the configuration file is not written by the server"));
        }
        _ => help("config", out),
    }
    Ok(Step::Replied)
}

/// `CONFIG SET name value ...`: changes all settings, or none.
fn set(context: &Context, command: &Command) -> Result<(), Problem> {
    let settings = pairs(command, 2).ok_or_else(|| wrong_arity("config|set"))?;
    let mut seen = BTreeSet::new();
    let changes = settings.iter().map(|(name, value)| {
        let name = name.escape_ascii().to_string();
        let change = match seen.insert(name.to_ascii_lowercase()) {
            true => change(context, &name.to_ascii_lowercase(), value),
            false => Err("duplicate parameter".to_owned()),
        };
        match change {
            Ok(Some(change)) => Ok(change),
            Ok(None) => {
                Err(format!("Unknown option or number of arguments for CONFIG SET - '{name}'"))
            }
            Err(reason) => {
                Err(format!("CONFIG SET failed (possibly related to argument '{name}') - {reason}"))
            }
        }
    });
    let changes = changes.collect::<Result<Vec<_>, _>>().map_err(Problem::of)?;
    changes.into_iter().for_each(|change| change());
    Ok(())
}

/// Validates the new value of a setting. Returns `None` if there is no such setting.
fn change<'a>(
    context: &'a Context,
    name: &str,
    value: &'a [u8],
) -> Result<Option<Change<'a>>, String> {
    let Context { users, slow_log, hub, .. } = context;
    let number = |min: i64| match parse_integer(value) {
        Some(number) if number >= min => Ok(number),
        Some(_) => Err(format!("argument must be between {min} and {} inclusive", i64::MAX)),
        None => Err("argument couldn't be parsed into an integer".to_owned()),
    };
    let length = || number(0).map(|number| usize::try_from(number).unwrap_or(usize::MAX));
    let is = |word: &str| value.eq_ignore_ascii_case(word.as_bytes());
    let (memory, text) = (&context.service.memory, String::from_utf8_lossy(value));
    Ok(Some(match name {
        "acllog-max-len" => defer(length()?, |it| users.denials.lock().entries_max = it),
        "busy-reply-threshold" | "lua-time-limit" => {
            defer(number(0)?.unsigned_abs(), |it| hub.runs.busy_after_ms.store(it, Relaxed))
        }
        "notify-keyspace-events" if !context.config.is_leaderless() => {
            defer(text.parse()?, |it| hub.notifier.set(it))
        }
        "maxmemory" => {
            let limit: Size = text.parse().map_err(|_| "argument must be a memory value")?;
            context.config.check_maxmemory(limit)?;
            defer(limit.0, |it| memory.set_bytes_max(it))
        }
        "maxmemory-policy" => defer(text.parse()?, |it| memory.set_policy(it)),
        "protected-mode" if is("yes") || is("no") => {
            defer(is("yes"), |it| users.is_protected.store(it, Relaxed))
        }
        "protected-mode" => return Err("argument must be 'yes' or 'no'".to_owned()),
        "requirepass" => defer(value, |it| users.require_password(it)),
        "slowlog-log-slower-than" => {
            defer(number(-1)?, |it| slow_log.threshold_us.store(it, Relaxed))
        }
        "slowlog-max-len" => defer(length()?, |it| slow_log.entries_max.store(it, Relaxed)),
        _ if TUNING.iter().any(|(key, _)| *key == name) => defer(number(i64::MIN)?, |_| {}),
        _ => match redis_config(context).iter().find(|(key, _)| *key == name) {
            None => return Ok(None),
            Some((_, present)) if is(present) => Box::new(|| {}),
            Some(_) => {
                let reason = "it is set when the server starts; see tinykv-server --print-config";
                return Err(reason.to_owned());
            }
        },
    }))
}

fn defer<'a, T: 'a>(value: T, apply: impl FnOnce(T) + 'a) -> Change<'a> {
    Box::new(|| apply(value))
}

/// Returns the configuration with the names of redis.
fn redis_config(context: &Context) -> Vec<(&'static str, String)> {
    let Context { config, users, slow_log, hub, .. } = context;
    let busy_after_ms = hub.runs.busy_after_ms.load(Relaxed);
    let keeps = config.engine != EngineKind::Memory;
    let fsync = match config.sync {
        Sync::Always => "always",
        Sync::Interval => "everysec",
        Sync::Never => "no",
    };
    let addresses = context.addresses.get().copied().unwrap_or_default();
    let port = addresses.resp.map_or(0, |address| address.port());
    let host = addresses.resp.map(|address| address.ip().to_string()).unwrap_or_default();
    let mut settings = vec![
        ("acl-pubsub-default", "resetchannels".into()),
        ("aclfile", config.access.aclfile.clone().unwrap_or_default().display().to_string()),
        ("acllog-max-len", users.denials.lock().entries_max.to_string()),
        ("appendfsync", fsync.into()),
        ("appendonly", if keeps { "yes" } else { "no" }.into()),
        ("bind", host),
        ("busy-reply-threshold", busy_after_ms.to_string()),
        ("cluster-enabled", "no".into()),
        ("databases", if config.is_leaderless() { 1 } else { DATABASES }.to_string()),
        ("dir", config.path.display().to_string()),
        ("lua-time-limit", busy_after_ms.to_string()),
        ("maxclients", config.max_connections.to_string()),
        ("maxmemory", context.service.memory.bytes_max().to_string()),
        ("maxmemory-policy", context.service.memory.policy().to_string()),
        ("notify-keyspace-events", hub.notifier.classes().to_string()),
        ("port", port.to_string()),
        ("protected-mode", if users.is_protected.load(Relaxed) { "yes" } else { "no" }.into()),
        ("proto-max-bulk-len", config.max_request_size.0.to_string()),
        ("replicaof", String::new()),
        ("save", String::new()),
        ("slaveof", String::new()),
        ("slowlog-log-slower-than", slow_log.threshold_us.load(Relaxed).to_string()),
        ("slowlog-max-len", slow_log.entries_max.load(Relaxed).to_string()),
        ("timeout", config.idle_timeout.0.as_secs().to_string()),
    ];
    settings.extend(TUNING.map(|(key, value)| (key, value.to_string())));
    // Unlike Redis, this server never reveals a password.
    settings.extend(users.is_open().then(|| ("requirepass", String::new())));
    settings
}
