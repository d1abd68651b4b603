//! The `table` library.

use rilua::stdlib::table;
use rilua::vm::state::LuaState;
use rilua::{LuaResult, Val, runtime_error};

use crate::native::{self, argument, results};
use crate::run::Run;
use crate::values::{self, TableRef};
use crate::{memory, read_only};

pub(super) fn open(state: &mut LuaState) -> LuaResult<TableRef> {
    native::library(
        state,
        &[
            ("concat", concat),
            ("foreach", table::tab_foreach),
            ("foreachi", table::tab_foreachi),
            ("getn", table::tab_getn),
            ("insert", insert),
            ("maxn", table::tab_maxn),
            ("remove", remove),
            ("setn", table::tab_setn),
            ("sort", sort),
        ],
    )
}

fn concat(state: &mut LuaState) -> LuaResult<u32> {
    let table = native::table_argument(state, 1)?;
    let separator = state.opt_string(2)?.unwrap_or_default();
    let (first, last) =
        (state.opt_integer(3, 1)?, state.opt_integer(4, values::length(state, table))?);
    let (run, mut joined) = (Run::of(state), Vec::new());
    for index in first..=last {
        let element = values::table(state, table).get_int(index);
        let Some(text) = values::text(state, element) else {
            let kind = element.type_name();
            return Err(runtime_error(format!(
                "invalid value ({kind}) at index {index} in table for 'concat'"
            )));
        };
        run.charge(1)?;
        run.admit(joined.len() + text.len())?;
        joined.extend_from_slice(&text);
        if index < last {
            joined.extend_from_slice(&separator);
        }
    }
    native::string_result(state, joined)
}

fn insert(state: &mut LuaState) -> LuaResult<u32> {
    let table = read_only::writable(state)?;
    let end = values::length(state, table) + 1;
    let position = match native::count(state) {
        2 => end,
        3 => state.check_integer(2)?,
        _ => return Err(runtime_error("wrong number of arguments to 'insert'")),
    };
    let run = Run::of(state);
    for index in (position..end).rev() {
        memory::step(state, &run)?;
        values::set_index(state, table, index + 1, values::table(state, table).get_int(index))?;
    }
    values::set_index(state, table, position, argument(state, native::count(state)))?;
    Ok(0)
}

fn remove(state: &mut LuaState) -> LuaResult<u32> {
    let table = read_only::writable(state)?;
    let end = values::length(state, table);
    let position = state.opt_integer(2, end)?;
    if !(1..=end).contains(&position) {
        return Ok(0);
    }
    let (run, removed) = (Run::of(state), values::table(state, table).get_int(position));
    for index in position..end {
        memory::step(state, &run)?;
        values::set_index(state, table, index, values::table(state, table).get_int(index + 1))?;
    }
    values::set_index(state, table, end, Val::Nil)?;
    results(state, &[removed])
}

fn sort(state: &mut LuaState) -> LuaResult<u32> {
    read_only::writable(state)?;
    // Quicksort can take quadratic time, so the default order is a metered function too.
    if argument(state, 2).is_nil() {
        let less = native::function(state, less, &[]);
        state.top = state.base + 1;
        state.push(less);
    }
    table::tab_sort(state)
}

fn less(state: &mut LuaState) -> LuaResult<u32> {
    let (left, right) = (argument(state, 1), argument(state, 2));
    let is_less = match (values::bytes(state, left), values::bytes(state, right)) {
        (Some(left), Some(right)) => left < right,
        _ => state.api_lessthan(left, right)?,
    };
    results(state, &[Val::Bool(is_less)])
}
