//! The test of `sql_safe_updates`.
//!
//! MySQL asks whether its plan uses a key. Plans differ here, so the conditions decide: `id <> 0`, the usual way to name all
//! rows on purpose, must pass.

use super::folding;
use crate::plan::{Expr, TableRef};

/// Whether one of the conditions of an `UPDATE` or a `DELETE` selects rows by keys, or selects none.
pub(super) fn is_restricted(conditions: &[Expr], tables: &[TableRef]) -> bool {
    conditions.iter().any(|condition| match folding::value(condition) {
        Some(constant) => constant.truth() != Some(true),
        None => {
            let slots = condition.slots();
            let begins_key = |source: &TableRef, slot: &usize| {
                source.table.keys().any(|(_, columns, _)| source.first + columns[0] == *slot)
            };
            let is_of_keys = |source| slots.iter().all(|slot| begins_key(source, slot));
            !slots.is_empty() && tables.iter().any(is_of_keys)
        }
    })
}
