//! Raw access to the strings and tables of a state, without metamethods.
//!
//! Nothing here collects garbage, so a new value stays valid until the next call into Lua or to
//! [`crate::memory::reserve`].

use std::borrow::Cow;

use rilua::vm::gc::arena::GcRef;
use rilua::vm::state::LuaState;
use rilua::vm::table::Table;
use rilua::{LuaResult, Val};

pub(crate) type TableRef = GcRef<Table>;

pub(crate) fn string(state: &mut LuaState, bytes: impl AsRef<[u8]>) -> Val {
    Val::Str(state.gc.intern_string(bytes.as_ref()))
}

/// Returns the bytes of a string, and `None` for any other type.
pub(crate) fn bytes(state: &LuaState, value: Val) -> Option<&[u8]> {
    let Val::Str(string) = value else { return None };
    state.gc.string_arena.get(string).map(|string| string.data())
}

/// Returns the bytes of a string, or of a number as `tostring` writes it.
pub(crate) fn text(state: &LuaState, value: Val) -> Option<Cow<'_, [u8]>> {
    match value {
        Val::Num(_) => Some(value.to_string().into_bytes().into()),
        _ => bytes(state, value).map(Cow::Borrowed),
    }
}

pub(crate) fn new_table(state: &mut LuaState) -> TableRef {
    state.gc.alloc_table(Table::new())
}

/// Creates an array of strings.
pub(crate) fn strings(state: &mut LuaState, words: &[impl AsRef<[u8]>]) -> LuaResult<Val> {
    let table = state.gc.alloc_table(Table::with_sizes(words.len(), 0));
    for (index, word) in (1..).zip(words) {
        let word = string(state, word);
        set_index(state, table, index, word)?;
    }
    Ok(Val::Table(table))
}

/// Creates the table `{[name] = value}`.
pub(crate) fn record(state: &mut LuaState, name: &str, value: Val) -> LuaResult<Val> {
    let record = new_table(state);
    set_field(state, record, name, value)?;
    Ok(Val::Table(record))
}

pub(crate) fn table(state: &LuaState, table: TableRef) -> &Table {
    state.gc.tables.get(table).expect("a reachable table is not collected")
}

pub(crate) fn set_metatable(state: &mut LuaState, table: TableRef, metatable: TableRef) {
    state
        .gc
        .tables
        .get_mut(table)
        .expect("a reachable table is not collected")
        .set_metatable(Some(metatable));
}

pub(crate) fn length(state: &LuaState, of: TableRef) -> i64 {
    table(state, of).len(&state.gc.string_arena) as i64
}

/// Returns the entry after `key`; nil starts the iteration.
pub(crate) fn next(state: &LuaState, of: TableRef, key: Val) -> LuaResult<Option<(Val, Val)>> {
    table(state, of).next(key, &state.gc.string_arena)
}

pub(crate) fn field(state: &mut LuaState, of: TableRef, name: &str) -> Val {
    let key = string(state, name);
    table(state, of).get(key, &state.gc.string_arena)
}

/// Stores an entry and accounts for the growth of the table.
pub(crate) fn set(state: &mut LuaState, table: TableRef, key: Val, value: Val) -> LuaResult<()> {
    let table = state.gc.tables.get_mut(table).expect("a reachable table is not collected");
    let bytes_before = table.estimated_memory();
    table.raw_set(key, value, &state.gc.string_arena)?;
    state.gc.gc_state.track_alloc(table.estimated_memory().saturating_sub(bytes_before));
    Ok(())
}

pub(crate) fn set_field(
    state: &mut LuaState,
    table: TableRef,
    name: &str,
    value: Val,
) -> LuaResult<()> {
    let key = string(state, name);
    set(state, table, key, value)
}

pub(crate) fn set_index(
    state: &mut LuaState,
    table: TableRef,
    index: i64,
    value: Val,
) -> LuaResult<()> {
    set(state, table, Val::Num(index as f64), value)
}
