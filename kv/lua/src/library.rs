//! The globals of a script.
//!
//! Each library lists its functions, so nothing is exposed by default. A function of `rilua` is used
//! as it is only if its time and memory are linear in its arguments and it cannot change a proxy.

mod base;
mod bit;
mod cjson;
mod cmsgpack;
mod coroutine;
mod math;
mod redis;
pub(crate) mod registration;
mod string;
mod structs;
mod table;

use rilua::vm::metatable::type_tag;
use rilua::vm::state::LuaState;
use rilua::{LuaResult, Val, runtime_error};

use crate::values::{self, TableRef};
use crate::{native, read_only};

/// The parts of the libraries that differ from run to run.
pub(crate) struct Libraries {
    /// The real table behind `_G`.
    globals: TableRef,
    /// What stands behind `_G` while a library registers its functions.
    registration_globals: TableRef,
    json_settings: Val,
}

impl Libraries {
    /// Creates the libraries and makes them the read-only globals of `state`.
    pub(crate) fn open(state: &mut LuaState) -> LuaResult<Libraries> {
        let globals = base::open(state)?;
        let json_settings = cjson::new_settings(state);
        let redis = redis::open(state)?;
        let libraries = [
            ("bit", bit::open(state)?),
            ("cjson", cjson::open(state, json_settings)?),
            ("cmsgpack", cmsgpack::open(state)?),
            ("coroutine", coroutine::open(state)?),
            ("math", math::open(state)?),
            ("redis", redis),
            ("string", string::open(state)?),
            ("struct", structs::open(state)?),
            ("table", table::open(state)?),
        ];
        for (name, library) in libraries {
            let proxy = read_only::proxy(state, library)?;
            values::set_field(state, globals, name, Val::Table(proxy))?;
        }
        set_string_metatable(state, globals)?;

        refuse_undefined(state, globals)?;
        state.global = read_only::proxy(state, globals)?;
        values::set_field(state, globals, "_G", Val::Table(state.global))?;
        // The collector must find them during a registration.
        values::set_field(state, state.registry, "globals", Val::Table(globals))?;
        let registration_globals = registration::open(state, redis)?;
        Ok(Libraries { globals, registration_globals, json_settings })
    }

    /// Sets `KEYS` and `ARGV`.
    pub(crate) fn set_inputs(&self, state: &mut LuaState, inputs: [Val; 2]) -> LuaResult<()> {
        values::set_field(state, self.globals, "KEYS", inputs[0])?;
        values::set_field(state, self.globals, "ARGV", inputs[1])
    }

    /// Runs the body of a library with the globals of a registration. Returns the table of its functions, which the next
    /// collection frees.
    pub(crate) fn register(&self, state: &mut LuaState, body: Val) -> LuaResult<TableRef> {
        let registered = registration::begin(state)?;
        read_only::redirect(state, state.global, self.registration_globals)?;
        let result = native::call(state, body, &[]);
        read_only::redirect(state, state.global, self.globals)?;
        registration::end(state)?;
        result.map(|_| registered)
    }

    /// Removes `KEYS` and `ARGV`, restores the settings of `cjson`, and seeds `math.random`.
    pub(crate) fn reset(&self, state: &mut LuaState) -> LuaResult<()> {
        self.set_inputs(state, [Val::Nil; 2])?;
        cjson::reset_settings(state, self.json_settings);
        state.rng_state = math::fresh_seed();
        Ok(())
    }
}

fn set_string_metatable(state: &mut LuaState, globals: TableRef) -> LuaResult<()> {
    let methods = values::field(state, globals, "string");
    let (metatable, shown) = (values::new_table(state), values::new_table(state));
    values::set_field(state, metatable, "__index", methods)?;
    values::set_field(state, shown, "__index", methods)?;
    let shown = read_only::proxy(state, shown)?;
    values::set_field(state, metatable, "__metatable", Val::Table(shown))?;
    let tag = type_tag(values::string(state, ""));
    state.gc.type_metatables[tag] = Some(metatable);
    Ok(())
}

/// Makes the read of an absent member an error.
fn refuse_undefined(state: &mut LuaState, table: TableRef) -> LuaResult<()> {
    let metatable = native::library(state, &[("__index", undefined_global)])?;
    values::set_metatable(state, table, metatable);
    Ok(())
}

fn undefined_global(state: &mut LuaState) -> LuaResult<u32> {
    let name = native::text_argument(state, 2)?;
    let name = String::from_utf8_lossy(&name);
    Err(runtime_error(format!("Script attempted to access nonexistent global variable '{name}'")))
}
