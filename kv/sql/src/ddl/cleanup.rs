//! The last steps of schema changes, and the unfinished changes of dead servers.

use std::sync::Arc;

use super::edit::Editor;
use crate::catalog::{IndexState, Object, Table};
use crate::codec::key;
use crate::error::Result;

/// Settles tables without an owner.
pub(crate) fn run(editor: &Editor<'_>) -> Result<()> {
    for table in editor.store.current_catalog()?.tables.values().filter(|it| it.is_changing()) {
        if let Some(_ownership) = editor.try_own(table.id)? {
            take_over(editor, table.id)?;
        }
    }
    Ok(())
}

/// Settles what an earlier owner has left of a change, once all servers know its last step.
pub(super) fn take_over(editor: &Editor<'_>, id: u64) -> Result<Option<Arc<Table>>> {
    let table = editor.store.current_catalog()?.tables.values().find(|it| it.id == id).cloned();
    let Some(changing) = table.as_ref().filter(|it| it.is_changing()) else { return Ok(table) };
    log::warn!("clearing an unfinished schema change"; "table" => changing.name.to_string());
    editor.store.outlast_leases(None)?;
    settle(editor, id)
}

/// Thaws a table whose change has taken effect, and so must not fail any more. The periodic cleanup may have to finish.
pub(super) fn thaw(editor: &Editor<'_>, id: u64) {
    if let Err(error) = settle(&editor.unstoppable(), id) {
        log::warn!("a table stays read only until the next cleanup"; "reason" => error.message);
    }
}

/// Thaws a table and drops its indexes that are not public. The caller owns it. Returns it, unless it is gone.
pub(super) fn settle(editor: &Editor<'_>, id: u64) -> Result<Option<Arc<Table>>> {
    loop {
        let table = editor.store.current_catalog()?.tables.values().find(|it| it.id == id).cloned();
        let Some(changing) = table.as_ref().filter(|it| it.is_changing()) else { return Ok(table) };
        editor.step(changing, |table, _, edit| {
            for index in table.indexes.extract_if(.., |it| it.state == IndexState::DeleteOnly) {
                edit.add(&Object::Garbage(key::index_prefix(id, index.id)))?;
            }
            table
                .indexes
                .iter_mut()
                .filter(|it| !it.is_public())
                .for_each(|it| it.state = IndexState::DeleteOnly);
            // The parents of a new table are written without regard to it until now.
            if table.is_frozen && !table.foreign_keys.is_empty() && table.linked_since.0 == 0 {
                table.linked_since = edit.txn.read_ts;
            }
            (table.is_frozen, table.future_parents) = (false, Vec::new());
            table.copy_id.take().map_or(Ok(()), |copy| edit.discard(copy))
        })?;
    }
}

/// Thaws a new table that has waited for the writers of its parents. If another statement owns it, that one does.
pub(super) fn thaw_new(editor: &Editor<'_>, id: u64) {
    if let Ok(_ownership) = editor.unstoppable().own(id) {
        thaw(editor, id);
    }
}
