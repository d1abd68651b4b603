//! The global functions of Lua 5.1, without those for files, output and function environments.

use rilua::stdlib::base;
use rilua::vm::state::LuaState;
use rilua::{LuaError, LuaResult, Val, runtime_error};

use crate::native::{self, argument, results};
use crate::run::Run;
use crate::values::{self, TableRef};
use crate::{compile, memory, number, read_only};

/// Maximum length of a chunk's name, of which each of its functions keeps a copy.
const CHUNK_NAME_BYTES_MAX: usize = 80;

pub(super) fn open(state: &mut LuaState) -> LuaResult<TableRef> {
    let globals = native::library(
        state,
        &[
            ("assert", assert),
            ("collectgarbage", collect_garbage),
            ("error", error),
            ("gcinfo", |state| results(state, &[Val::Num((memory::used(state) / 1024) as f64)])),
            ("getmetatable", base::lua_getmetatable),
            ("ipairs", base::lua_ipairs),
            ("load", load),
            ("loadstring", load_string),
            ("next", next),
            ("pcall", pcall),
            ("rawequal", base::lua_rawequal),
            ("rawget", raw_get),
            ("rawset", raw_set),
            ("select", select),
            ("setmetatable", |state| {
                read_only::writable(state).and_then(|_| base::lua_setmetatable(state))
            }),
            ("tonumber", to_number),
            ("tostring", to_string),
            ("type", base::lua_type),
            ("unpack", unpack),
            ("xpcall", xpcall),
        ],
    )?;
    let next = values::field(state, globals, "next");
    let pairs = native::function(state, pairs, &[next]);
    values::set_field(state, globals, "pairs", pairs)?;
    let version = values::string(state, "Lua 5.1");
    values::set_field(state, globals, "_VERSION", version)?;
    Ok(globals)
}

/// Like Lua's, but returns the text of an error reply instead of its table, as Redis does.
fn pcall(state: &mut LuaState) -> LuaResult<u32> {
    let count = base::lua_pcall(state)?;
    Run::of(state).check()?;
    if let (Val::Bool(false), Val::Table(error)) = (argument(state, 1), argument(state, 2))
        && let text @ (Val::Str(_) | Val::Num(_)) = values::field(state, error, "err")
    {
        state.stack_set(state.base + 1, text);
    }
    Ok(count)
}

fn xpcall(state: &mut LuaState) -> LuaResult<u32> {
    let count = base::lua_xpcall(state)?;
    // A handler that failed leaves its error and its open upvalues behind.
    state.error_object = None;
    state.close_upvalues(state.base);
    Run::of(state).check()?;
    Ok(count)
}

/// Raises its first argument. A text gets the position of the function at the level of the second.
pub(super) fn error(state: &mut LuaState) -> LuaResult<u32> {
    let (level, value) = (state.opt_integer(2, 1)?, argument(state, 1));
    match values::text(state, value).filter(|_| level > 0).map(Vec::from) {
        Some(text) => raise_at(state, &text, level),
        None => Err(native::raise(state, value)),
    }
}

fn assert(state: &mut LuaState) -> LuaResult<u32> {
    if native::count(state) == 0 || argument(state, 1).is_truthy() {
        return base::lua_assert(state);
    }
    let text = state.opt_string(2)?;
    raise_at(state, text.as_deref().unwrap_or(b"assertion failed!"), 1)
}

/// Raises a text after a position. Only the position comes from `rilua`, which would replace bytes that are not UTF-8.
fn raise_at(state: &mut LuaState, text: &[u8], level: i64) -> LuaResult<u32> {
    let arguments = [values::string(state, ""), Val::Num(level as f64)];
    state.top = state.base;
    results(state, &arguments)?;
    let position = base::lua_error(state).err().map(|it| it.to_string()).unwrap_or_default();
    let message = values::string(state, [position.as_bytes(), text].concat());
    Err(native::raise(state, message))
}

fn select(state: &mut LuaState) -> LuaResult<u32> {
    if values::bytes(state, argument(state, 1)).is_some_and(|it| it.starts_with(b"#")) {
        return results(state, &[Val::Num((native::count(state) - 1) as f64)]);
    }
    let index = state.check_number(1)?;
    state.stack_set(state.base, Val::Num(index));
    base::lua_select(state)
}

fn to_number(state: &mut LuaState) -> LuaResult<u32> {
    let radix = state.opt_integer(2, 10)?;
    if radix == 10 {
        state.top = state.top.min(state.base + 1);
        return base::lua_tonumber(state);
    }
    let digits = native::text_argument(state, 1)?;
    if !(2..=36).contains(&radix) {
        return Err(state.arg_error(2, "base out of range"));
    }
    let number = number::parse_unsigned(&digits, radix as u32);
    results(state, &[number.map_or(Val::Nil, |it| Val::Num(it as f64))])
}

fn to_string(state: &mut LuaState) -> LuaResult<u32> {
    match argument(state, 1) {
        Val::LightUserdata(0) => native::string_result(state, "userdata: (nil)"),
        Val::Num(number) => native::string_result(state, number::format(number, 14)),
        _ => base::lua_tostring(state),
    }
}

fn next(state: &mut LuaState) -> LuaResult<u32> {
    let table = read_only::contents(state, native::table_argument(state, 1)?);
    match values::next(state, table, argument(state, 2))? {
        Some((key, value)) => results(state, &[key, value]),
        None => results(state, &[Val::Nil]),
    }
}

fn pairs(state: &mut LuaState) -> LuaResult<u32> {
    let table = native::table_argument(state, 1)?;
    let next = native::upvalues(state)[0];
    results(state, &[next, Val::Table(table), Val::Nil])
}

fn raw_get(state: &mut LuaState) -> LuaResult<u32> {
    let table = read_only::contents(state, native::table_argument(state, 1)?);
    let value = values::table(state, table).get(argument(state, 2), &state.gc.string_arena);
    results(state, &[value])
}

fn raw_set(state: &mut LuaState) -> LuaResult<u32> {
    let table = read_only::writable(state)?;
    if native::count(state) < 3 {
        return Err(state.arg_error(native::count(state) + 1, "value expected"));
    }
    values::set(state, table, argument(state, 2), argument(state, 3))?;
    results(state, &[Val::Table(table)])
}

fn unpack(state: &mut LuaState) -> LuaResult<u32> {
    let table = native::table_argument(state, 1)?;
    let (first, last) =
        (state.opt_integer(2, 1)?, state.opt_integer(3, values::length(state, table))?);
    if last.saturating_sub(first) >= native::RESULTS_MAX as i64 {
        return Err(runtime_error("too many results to unpack"));
    }
    let elements: Vec<Val> =
        (first..=last).map(|index| values::table(state, table).get_int(index)).collect();
    results(state, &elements)
}

/// Accepts Lua's options, but lets no script stop or tune the collector.
fn collect_garbage(state: &mut LuaState) -> LuaResult<u32> {
    let option = state.opt_string(1)?.unwrap_or_else(|| b"collect".to_vec());
    let result = match &option[..] {
        b"collect" | b"step" => {
            let run = Run::of(state);
            memory::collect(state, &run)?;
            run.poll()?;
            if option == b"step" { Val::Bool(true) } else { Val::Num(0.0) }
        }
        b"count" => Val::Num(memory::used(state) as f64 / 1024.0),
        b"stop" | b"restart" => Val::Num(0.0),
        b"setpause" | b"setstepmul" => Val::Num(200.0),
        _ => {
            return Err(state
                .arg_error(1, &format!("invalid option '{}'", String::from_utf8_lossy(&option))));
        }
    };
    results(state, &[result])
}

fn load_string(state: &mut LuaState) -> LuaResult<u32> {
    let source = state.check_string(1)?;
    let name = state.opt_string(2)?;
    load_source(state, &source, name.as_deref().unwrap_or(&source))
}

fn load(state: &mut LuaState) -> LuaResult<u32> {
    let reader @ Val::Function(_) = argument(state, 1) else {
        return Err(state.type_error(1, "function"));
    };
    let name = state.opt_string(2)?.unwrap_or_else(|| b"=(load)".to_vec());
    let (run, mut source) = (Run::of(state), Vec::new());
    let _held = run.hold(name.len())?;
    loop {
        let _held = run.hold(source.len())?;
        let piece = native::call(state, reader, &[])?;
        match values::text(state, piece) {
            Some(piece) if !piece.is_empty() => source.extend_from_slice(&piece),
            None if !piece.is_nil() => {
                return load_failed(state, &runtime_error("reader function must return a string"));
            }
            _ => return load_source(state, &source, &name),
        }
    }
}

fn load_source(state: &mut LuaState, source: &[u8], name: &[u8]) -> LuaResult<u32> {
    let name = String::from_utf8_lossy(&name[..name.len().min(CHUNK_NAME_BYTES_MAX)]);
    let compiled = compile::compile(state, source, &name);
    Run::of(state).poll()?;
    match compiled {
        Ok((function, _)) => results(state, &[function]),
        Err(error) => load_failed(state, &error),
    }
}

fn load_failed(state: &mut LuaState, error: &LuaError) -> LuaResult<u32> {
    let message = values::string(state, error.to_string());
    results(state, &[Val::Nil, message])
}
