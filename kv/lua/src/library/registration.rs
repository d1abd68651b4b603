//! `redis.register_function`, and the globals of a library while it registers its functions.
//!
//! The functions are collected in a table of the registry, which exists only during a registration. It maps each name in
//! lower case to an array of the callback, the name, the description and the flags.

use bytes::Bytes;
use rilua::vm::state::LuaState;
use rilua::{LuaResult, Val};

use super::redis::{self, fail};
use crate::function::{Function, INVALID_NAME, valid_name};
use crate::native::{self, argument};
use crate::read_only;
use crate::script::FLAGS;
use crate::values::{self, TableRef};

/// Key of the registered functions in the registry.
const REGISTERED: &str = "functions";

/// Maximum number of functions in a library.
const FUNCTIONS_MAX: usize = 10_000;

/// The arguments of `redis.register_function`.
struct Arguments {
    callback: Val,
    name: Val,
    description: Val,
    /// Bit `i` stands for `FLAGS[i]`.
    flags: u8,
}

/// Creates the globals of a registration: only `redis`, with the members that need no keys.
pub(super) fn open(state: &mut LuaState, redis: TableRef) -> LuaResult<TableRef> {
    let library = native::library(state, &[("register_function", register)])?;
    for name in redis::KEYLESS {
        let member = values::field(state, redis, name);
        values::set_field(state, library, name, member)?;
    }
    super::refuse_undefined(state, library)?;
    let (globals, library) = (values::new_table(state), read_only::proxy(state, library)?);
    values::set_field(state, globals, "redis", Val::Table(library))?;
    super::refuse_undefined(state, globals)?;
    // The collector must find it while the ordinary globals are in use.
    values::set_field(state, state.registry, "registration globals", Val::Table(globals))?;
    Ok(globals)
}

/// Allows `redis.register_function`, and returns the table that it fills.
pub(super) fn begin(state: &mut LuaState) -> LuaResult<TableRef> {
    let registered = values::new_table(state);
    values::set_field(state, state.registry, REGISTERED, Val::Table(registered))?;
    Ok(registered)
}

/// Refuses `redis.register_function` again.
pub(super) fn end(state: &mut LuaState) -> LuaResult<()> {
    values::set_field(state, state.registry, REGISTERED, Val::Nil)
}

/// Returns the callback of a registered function, or nil.
pub(crate) fn callback(state: &mut LuaState, registered: TableRef, name: &str) -> Val {
    match values::field(state, registered, &name.to_ascii_lowercase()) {
        Val::Table(entry) => values::table(state, entry).get_int(1),
        _ => Val::Nil,
    }
}

/// Describes the registered functions, sorted by name.
pub(crate) fn functions(state: &LuaState, registered: TableRef) -> LuaResult<Vec<Function>> {
    let (mut functions, mut key) = (Vec::new(), Val::Nil);
    while let Some((next, Val::Table(entry))) = values::next(state, registered, key)? {
        let field = |index| values::table(state, entry).get_int(index);
        let text = |index| values::text(state, field(index));
        let bits = if let Val::Num(bits) = field(4) { bits as u8 } else { 0 };
        let flags = FLAGS.into_iter().zip(0..).filter(|(_, bit)| bits >> bit & 1 == 1);
        functions.push(Function {
            name: String::from_utf8_lossy(&text(2).unwrap_or_default()).into_owned(),
            description: text(3).map(|it| Bytes::from(it.into_owned())),
            flags: flags.map(|(flag, _)| flag).collect(),
        });
        if functions.len() > FUNCTIONS_MAX {
            return Err(rilua::runtime_error(format!(
                "a library can have at most {FUNCTIONS_MAX} functions"
            )));
        }
        key = next;
    }
    functions.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(functions)
}

fn register(state: &mut LuaState) -> LuaResult<u32> {
    let Val::Table(registered) = values::field(state, state.registry, REGISTERED) else {
        let text = "ERR redis.register_function can only be called on FUNCTION LOAD command";
        return Err(fail(state, text));
    };
    let arguments = match native::count(state) {
        1 => named(state),
        2 => positional(state),
        _ => Err("wrong number of arguments to redis.register_function"),
    };
    let Arguments { callback, name, description, flags } =
        arguments.map_err(|text| fail(state, &format!("ERR {text}")))?;
    let spelled = values::text(state, name).unwrap_or_default();
    let Some(key) = valid_name(&spelled).map(str::to_ascii_lowercase) else {
        return Err(fail(state, INVALID_NAME));
    };
    if values::field(state, registered, &key) != Val::Nil {
        return Err(fail(state, "ERR Function already exists in the library"));
    }
    let entry = values::new_table(state);
    for (index, value) in (1..).zip([callback, name, description, Val::Num(flags.into())]) {
        values::set_index(state, entry, index, value)?;
    }
    values::set_field(state, registered, &key, Val::Table(entry))?;
    Ok(0)
}

fn positional(state: &LuaState) -> Result<Arguments, &'static str> {
    match (argument(state, 1), argument(state, 2)) {
        (name @ (Val::Str(_) | Val::Num(_)), callback @ Val::Function(_)) => {
            Ok(Arguments { callback, name, description: Val::Nil, flags: 0 })
        }
        (Val::Str(_) | Val::Num(_), _) => {
            Err("second argument to redis.register_function must be a function")
        }
        _ => Err("first argument to redis.register_function must be a string"),
    }
}

fn named(state: &LuaState) -> Result<Arguments, &'static str> {
    let Val::Table(table) = argument(state, 1) else {
        return Err("calling redis.register_function with a single argument is only applicable \
            to Lua table (representing named arguments).");
    };
    let mut it = Arguments { callback: Val::Nil, name: Val::Nil, description: Val::Nil, flags: 0 };
    let mut key = Val::Nil;
    while let Ok(Some((next, value))) = values::next(state, table, key) {
        key = next;
        let word = values::text(state, key)
            .ok_or("named argument key given to redis.register_function is not a string")?;
        match (&word.to_ascii_lowercase()[..], value) {
            (b"function_name", Val::Str(_) | Val::Num(_)) => it.name = value,
            (b"function_name", _) => {
                return Err(
                    "function_name argument given to redis.register_function must be a string",
                );
            }
            (b"description", Val::Str(_) | Val::Num(_)) => it.description = value,
            (b"description", _) => {
                return Err(
                    "description argument given to redis.register_function must be a string",
                );
            }
            (b"callback", Val::Function(_)) => it.callback = value,
            (b"callback", _) => {
                return Err(
                    "callback argument given to redis.register_function must be a function",
                );
            }
            (b"flags", _) => it.flags = flags(state, value)?,
            _ => return Err("unknown argument given to redis.register_function"),
        }
    }
    match (it.name, it.callback) {
        (Val::Nil, _) => Err("redis.register_function must get a function name argument"),
        (_, Val::Nil) => Err("redis.register_function must get a callback argument"),
        _ => Ok(it),
    }
}

fn flags(state: &LuaState, list: Val) -> Result<u8, &'static str> {
    let Val::Table(list) = list else {
        return Err(
            "flags argument to redis.register_function must be a table representing function flags",
        );
    };
    let words = (1..).map(|index| values::table(state, list).get_int(index));
    words.take_while(|word| *word != Val::Nil).try_fold(0, |bits, word| {
        let word = values::bytes(state, word).unwrap_or_default();
        let bit = FLAGS.iter().position(|flag| word.eq_ignore_ascii_case(flag.as_bytes()));
        Ok(bits | 1 << bit.ok_or("unknown flag given")?)
    })
}
