//! The `redis` library: commands, replies and the log.

use bytes::Bytes;
use proto::resp::{Value, Version};
use rilua::vm::state::LuaState;
use rilua::{LuaError, LuaResult, Val};

use crate::native::{self, argument, results};
use crate::run::{Abort, Run};
use crate::values::{self, TableRef};
use crate::{Stop, number, reply, script};

const REPL_ALL: i64 = 3;

const CONSTANTS: [(&str, i64); 10] = [
    ("LOG_DEBUG", 0),
    ("LOG_VERBOSE", 1),
    ("LOG_NOTICE", 2),
    ("LOG_WARNING", 3),
    ("REPL_NONE", 0),
    ("REPL_AOF", 1),
    ("REPL_SLAVE", 2),
    ("REPL_REPLICA", 2),
    ("REPL_ALL", REPL_ALL),
    ("REDIS_VERSION_NUM", 0x07_00_0F),
];

/// The members that a library may use while it registers its functions.
pub(super) const KEYLESS: [&str; 7] = [
    "log",
    "LOG_DEBUG",
    "LOG_VERBOSE",
    "LOG_NOTICE",
    "LOG_WARNING",
    "REDIS_VERSION",
    "REDIS_VERSION_NUM",
];

const BAD_REPLY_ARGUMENTS: &str = "ERR wrong number or type of arguments";

pub(super) fn open(state: &mut LuaState) -> LuaResult<TableRef> {
    let library = native::library(
        state,
        &[
            ("call", call),
            ("pcall", |state| execute(state).and_then(|(reply, _)| results(state, &[reply]))),
            ("acl_check_cmd", acl_check_command),
            ("error_reply", error_reply),
            ("status_reply", status_reply),
            ("sha1hex", sha1_hex),
            ("log", log),
            ("setresp", set_resp),
            ("set_repl", set_replication),
            ("replicate_commands", |state| results(state, &[Val::Bool(true)])),
            // Without a debugger, these do nothing.
            ("breakpoint", |state| results(state, &[Val::Bool(false)])),
            ("debug", |_| Ok(0)),
        ],
    )?;
    for (name, value) in CONSTANTS {
        values::set_field(state, library, name, Val::Num(value as f64))?;
    }
    let version = values::string(state, "7.0.15");
    values::set_field(state, library, "REDIS_VERSION", version)?;
    Ok(library)
}

fn call(state: &mut LuaState) -> LuaResult<u32> {
    match execute(state)? {
        (error, true) => Err(native::raise(state, error)),
        (reply, false) => results(state, &[reply]),
    }
}

/// Executes the command in the arguments. Returns its reply and whether that is an error.
fn execute(state: &mut LuaState) -> LuaResult<(Val, bool)> {
    let run = Run::of(state);
    let reply = match words(state, &run)? {
        Ok(words) => run
            .with_host(|host| host.call(words, run.version.get()))?
            .map_err(|Stop| run.abort(Abort::Stopped))?,
        Err(text) => Value::Error(text.into()),
    };
    Ok((
        reply::to_lua(state, &run, &reply)?,
        matches!(reply, Value::Error(_) | Value::BulkError(_)),
    ))
}

/// Converts the arguments into a command. The inner error is the text of an error reply.
fn words(state: &LuaState, run: &Run) -> LuaResult<Result<Vec<Bytes>, &'static str>> {
    if native::count(state) == 0 {
        return Ok(Err("ERR Please specify at least one argument for this redis lib call"));
    }
    let (mut words, mut total_bytes) = (Vec::with_capacity(native::count(state)), 0);
    for &value in &state.stack[state.base..state.top] {
        let word = match (value, values::bytes(state, value)) {
            (Val::Num(number), _) => Bytes::from(number::format(number, 17)),
            (_, Some(bytes)) => Bytes::copy_from_slice(bytes),
            _ => return Ok(Err("ERR Lua redis lib command arguments must be strings or integers")),
        };
        total_bytes += word.len();
        run.admit(total_bytes)?;
        words.push(word);
    }
    Ok(Ok(words))
}

fn acl_check_command(state: &mut LuaState) -> LuaResult<u32> {
    let run = Run::of(state);
    let words = words(state, &run)?.map_err(|text| fail(state, text))?;
    match run.with_host(|host| host.may_call(words))? {
        Ok(is_allowed) => results(state, &[Val::Bool(is_allowed)]),
        Err(text) if has_error_code(&text) => Err(fail(state, &text)),
        Err(text) => Err(fail(state, &format!("ERR {text}"))),
    }
}

fn has_error_code(text: &str) -> bool {
    text.split_once(' ').is_some_and(|(code, _)| {
        code.len() > 1 && code.bytes().all(|byte| byte.is_ascii_uppercase())
    })
}

fn error_reply(state: &mut LuaState) -> LuaResult<u32> {
    let Some(text) = only_string(state) else {
        return text_result(state, "err", BAD_REPLY_ARGUMENTS.as_bytes());
    };
    let mut text = text.strip_prefix(b"-").unwrap_or(text);
    while let [rest @ .., b'\r' | b'\n'] = text {
        text = rest;
    }
    // A single word is a message without an error code.
    let text = if text.contains(&b' ') { text.to_vec() } else { [b"ERR ", text].concat() };
    text_result(state, "err", &text)
}

fn status_reply(state: &mut LuaState) -> LuaResult<u32> {
    match only_string(state).map(<[u8]>::to_vec) {
        Some(text) => text_result(state, "ok", &text),
        None => text_result(state, "err", BAD_REPLY_ARGUMENTS.as_bytes()),
    }
}

fn sha1_hex(state: &mut LuaState) -> LuaResult<u32> {
    if native::count(state) != 1 {
        return Err(fail(state, "ERR wrong number of arguments"));
    }
    let digest = script::sha1_hex(&values::text(state, argument(state, 1)).unwrap_or_default());
    native::string_result(state, digest)
}

fn log(state: &mut LuaState) -> LuaResult<u32> {
    if native::count(state) < 2 {
        return Err(fail(state, "ERR redis.log() requires two arguments or more."));
    }
    let level = match state.check_integer(1) {
        Ok(level @ 0..=3) => level as u8,
        Ok(_) => return Err(fail(state, "ERR Invalid debug level.")),
        Err(_) => return Err(fail(state, "ERR First argument must be a number (log level).")),
    };
    let (run, mut message) = (Run::of(state), Vec::new());
    for position in 2..=native::count(state) {
        let Some(text) = values::text(state, argument(state, position)) else { continue };
        if position > 2 {
            message.push(b' ');
        }
        run.admit(message.len() + text.len())?;
        message.extend_from_slice(&text);
    }
    run.with_host(|host| host.log(level, &message))?;
    Ok(0)
}

fn set_resp(state: &mut LuaState) -> LuaResult<u32> {
    if native::count(state) != 1 {
        return Err(fail(state, "ERR redis.setresp() requires one argument."));
    }
    let version = match state.check_integer(1) {
        Ok(2) => Version::V2,
        Ok(3) => Version::V3,
        _ => return Err(fail(state, "ERR RESP version must be 2 or 3.")),
    };
    Run::of(state).version.set(version);
    Ok(0)
}

fn set_replication(state: &mut LuaState) -> LuaResult<u32> {
    let refusal = match state.check_integer(1) {
        // Redis' text miscounts the arguments.
        _ if native::count(state) != 1 => "ERR redis.set_repl() requires two arguments.",
        Ok(REPL_ALL) => return Ok(0),
        Ok(0..REPL_ALL) => {
            "ERR redis.set_repl() supports only REPL_ALL: every write is logged and replicated."
        }
        _ => "ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.",
    };
    Err(fail(state, refusal))
}

fn only_string(state: &LuaState) -> Option<&[u8]> {
    values::bytes(state, argument(state, 1)).filter(|_| native::count(state) == 1)
}

fn text_result(state: &mut LuaState, name: &str, text: &[u8]) -> LuaResult<u32> {
    let text = values::string(state, text);
    let record = values::record(state, name, text)?;
    results(state, &[record])
}

/// Returns an error that raises `{err = text}`.
pub(super) fn fail(state: &mut LuaState, text: &str) -> LuaError {
    let text = values::string(state, text);
    values::record(state, "err", text)
        .map_or_else(|error| error, |record| native::raise(state, record))
}
