//! MySQL's restrictions on keys and defaults of `TEXT`, `BLOB` and `JSON` columns.
//!
//! They apply to changes of a table. `CREATE TABLE` is exempt, because dumps of MariaDB and of version 0.1.0 have such
//! definitions.

use crate::catalog::{Column, Table};
use crate::datum::Type;
use crate::error::{Error, Result, bail};
use crate::syntax::ast::Change;

/// Fails if `SET DEFAULT` gives such a column a literal.
pub(super) fn check_defaults(old: &Table, changes: &[Change]) -> Result<()> {
    for change in changes {
        if let Change::Default(name, Some(text)) = change
            && !text.starts_with('(')
            && !text.eq_ignore_ascii_case("null")
            && let Ok(ty) = old.column(name).map(|at| &old.columns[at].ty)
            && (ty.is_blob() || *ty == Type::Json)
        {
            bail!(
                DefaultOfBlob,
                "BLOB, TEXT, GEOMETRY or JSON column '{name}' can't have a default value"
            );
        }
    }
    Ok(())
}

/// Fails if the changes put a `JSON` column, or a whole `TEXT` or `BLOB` column, into a key.
pub(super) fn check_keys(old: &Table, new: &Table, changes: &[Change]) -> Result<()> {
    let was_json = |id| old.columns.iter().any(|it| it.id == id && it.ty == Type::Json);
    let mut keyed = new.keys().flat_map(|it| it.1).map(|at| &new.columns[*at]);
    if let Some(column) = keyed.find(|it| it.ty == Type::Json && !was_json(it.id)) {
        return Err(Error::unsupported(&format!("keys on the JSON column '{}'", column.name)));
    }
    // A prefix as long as the column is not kept in the index.
    let states_prefix = |name: &str| {
        changes.iter().any(|it| match it {
            Change::Index(index) => index
                .parts
                .iter()
                .any(|it| it.prefix.is_some() && it.text.eq_ignore_ascii_case(name)),
            _ => false,
        })
    };
    let is_new = |column: &&Column| {
        whole_blobs(old).all(|it| it.id != column.id) && !states_prefix(&column.name)
    };
    match whole_blobs(new).find(is_new) {
        Some(Column { name, .. }) if !old.columns.is_empty() => bail!(
            BlobKeyWithoutLength,
            "BLOB/TEXT column '{name}' used in key specification without a key length"
        ),
        _ => Ok(()),
    }
}

/// Returns the `TEXT` and `BLOB` columns that are in a key without a prefix.
fn whole_blobs(table: &Table) -> impl Iterator<Item = &Column> {
    let indexed = table.indexes.iter().flat_map(|index| {
        let columns = index.columns.iter().map(|at| &table.columns[*at]);
        columns.filter(|column| {
            index.styles.iter().all(|it| it.column != column.id || it.prefix.is_none())
        })
    });
    let primary = table.primary_key.iter().map(|at| &table.columns[*at]);
    indexed.chain(primary).filter(|it| it.ty.is_blob() && !it.is_hidden())
}
