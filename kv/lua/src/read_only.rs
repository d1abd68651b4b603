//! Read-only proxies for the tables that outlive a run.
//!
//! A proxy is an empty table. Its metatable forwards reads to the real table and refuses writes.
//! Scripts can reach neither the real table nor that metatable: `getmetatable` returns another proxy.
//! Native functions that bypass metatables call [`contents`] to read and [`writable`] to write.

use rilua::vm::state::LuaState;
use rilua::{LuaResult, Val, runtime_error};

use crate::native;
use crate::values::{self, TableRef};

const REFUSAL: &str = "Attempt to modify a readonly table";

/// Element 1 of a proxy's metatable; element 2 is the real table. No script can create this value.
const MARK: Val = Val::LightUserdata(1);

/// Creates a proxy for `table`.
pub(crate) fn proxy(state: &mut LuaState, table: TableRef) -> LuaResult<TableRef> {
    let empty = values::new_table(state);
    let shown = proxy_showing(state, empty, Val::Bool(false))?;
    proxy_showing(state, table, Val::Table(shown))
}

/// Makes a proxy forward to another table.
pub(crate) fn redirect(state: &mut LuaState, proxy: TableRef, table: TableRef) -> LuaResult<()> {
    let metatable = values::table(state, proxy).metatable().expect("a proxy has a metatable");
    values::set_index(state, metatable, 2, Val::Table(table))?;
    values::set_field(state, metatable, "__index", Val::Table(table))
}

/// Returns the real table of a proxy, and any other table itself.
pub(crate) fn contents(state: &LuaState, table: TableRef) -> TableRef {
    let Some(metatable) = values::table(state, table).metatable() else { return table };
    let metatable = values::table(state, metatable);
    match metatable.get_int(2) {
        Val::Table(real) if metatable.get_int(1) == MARK => real,
        _ => table,
    }
}

/// Returns the first argument, which must be a table that is not a proxy.
pub(crate) fn writable(state: &mut LuaState) -> LuaResult<TableRef> {
    let table = native::table_argument(state, 1)?;
    if contents(state, table) == table {
        return Ok(table);
    }
    let refusal = values::string(state, REFUSAL);
    Err(native::raise(state, refusal))
}

/// Creates a proxy for which `getmetatable` returns `shown`.
fn proxy_showing(state: &mut LuaState, table: TableRef, shown: Val) -> LuaResult<TableRef> {
    let (proxy, metatable) = (values::new_table(state), values::new_table(state));
    let refuse = native::bare(state, |_| Err(runtime_error(REFUSAL)), Vec::new());
    values::set_index(state, metatable, 1, MARK)?;
    values::set_field(state, metatable, "__newindex", refuse)?;
    values::set_field(state, metatable, "__metatable", shown)?;
    values::set_metatable(state, proxy, metatable);
    redirect(state, proxy, table)?;
    Ok(proxy)
}
