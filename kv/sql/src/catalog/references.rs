//! The foreign keys of a catalog, resolved to tables and keys: [`References`].

use std::collections::BTreeMap;
use std::mem::discriminant;
use std::sync::Arc;

use super::{ForeignKey, Name, Table, Tables, quote_name};
use crate::datum::Type;
use crate::error::{Result, bail, error};

/// The foreign keys from and to each table. The lists are in the order of the names, in which InnoDB checks them.
#[derive(Debug, Default)]
pub(crate) struct References {
    by_child: BTreeMap<u64, Vec<Arc<Link>>>,
    by_parent: BTreeMap<u64, Vec<Arc<Link>>>,
    /// The frozen tables that are about to refer to a table, by its name.
    pending: BTreeMap<Name, Vec<Arc<Table>>>,
}

/// A foreign key with its two ends.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) key: ForeignKey,
    pub(crate) child: Arc<Table>,
    /// The positions of the child's columns.
    pub(crate) columns: Vec<usize>,
    /// The [rank](Table::rank) of the child's key that begins with them.
    pub(crate) rank: usize,
    /// `None` if the parent does not exist or does not fit. Then no row has a parent.
    pub(crate) parent: Option<Parent>,
}

/// The unique key to which a foreign key refers.
#[derive(Debug)]
pub(crate) struct Parent {
    pub(crate) table: Arc<Table>,
    pub(crate) columns: Vec<usize>,
    /// The position of the index; `None` means the primary key.
    pub(crate) index: Option<usize>,
    pub(crate) rank: usize,
}

impl References {
    pub(super) fn new(tables: &Tables) -> References {
        let (mut references, mut links) = (References::default(), Vec::new());
        for child in tables.values() {
            for key in &child.foreign_keys {
                links.push(Arc::new(Link::new(child, key, tables.get(&key.parent(&child.name)))));
            }
            for parent in &child.future_parents {
                references.pending.entry(parent.clone()).or_default().push(child.clone());
            }
        }
        links.sort_by_cached_key(|it| (it.child.name.database.clone(), it.key.name.clone()));
        for link in links {
            if let Some(parent) = &link.parent {
                references.by_parent.entry(parent.table.id).or_default().push(link.clone());
            }
            references.by_child.entry(link.child.id).or_default().push(link);
        }
        references
    }

    /// Returns the foreign keys of a table.
    pub(crate) fn from(&self, child: &Table) -> &[Arc<Link>] {
        self.by_child.get(&child.id).map_or(&[], Vec::as_slice)
    }

    /// Returns the foreign keys that refer to a table.
    pub(crate) fn to(&self, parent: &Table) -> &[Arc<Link>] {
        self.by_parent.get(&parent.id).map_or(&[], Vec::as_slice)
    }

    /// Whether a foreign key refers to the primary key of the table with an id.
    pub(crate) fn is_row_referenced(&self, table: u64) -> bool {
        let mut parents =
            self.by_parent.get(&table).into_iter().flatten().flat_map(|it| &it.parent);
        parents.any(|it| it.index.is_none())
    }

    /// Returns the tables whose new foreign keys to a table are being checked.
    pub(crate) fn pending(&self, parent: &Table) -> &[Arc<Table>] {
        self.pending.get(&parent.name).map_or(&[], Vec::as_slice)
    }
}

impl Link {
    pub(crate) fn new(child: &Arc<Table>, key: &ForeignKey, parent: Option<&Arc<Table>>) -> Link {
        let parent = parent.and_then(|it| Parent::find(child, key, it, false).ok());
        let columns = child.positions(&key.columns);
        let rank = child.rank(child.key_with(&columns).flatten().map(|at| &child.indexes[at]));
        Link { key: key.clone(), child: child.clone(), columns, rank, parent }
    }

    /// Returns the end of MySQL's message for a violation.
    pub(crate) fn violation(&self) -> String {
        let Name { database, table } = &self.child.name;
        let clause = self.child.foreign_key_clause(&self.key);
        format!(
            "a foreign key constraint fails ({}.{}, {clause})",
            quote_name(database),
            quote_name(table)
        )
    }
}

impl Parent {
    /// Finds the key of a table to which a foreign key refers.
    pub(crate) fn find(
        child: &Table,
        key: &ForeignKey,
        table: &Arc<Table>,
        ignores_collations: bool,
    ) -> Result<Parent> {
        const FAILED: &str = "Failed to add the foreign key constraint";
        let (name, parent, mut columns) = (&key.name, &table.name.table, Vec::new());
        for (own, theirs) in child.positions(&key.columns).into_iter().zip(&key.parent_columns) {
            let at = table.column(theirs).map_err(|_| {
                error!(UnknownParentColumn, "{FAILED}. Missing column '{theirs}' for constraint '{name}' in the referenced table '{parent}'")
            })?;
            let (own, ty) = (&child.columns[own], &table.columns[at].ty);
            if !is_compatible(&own.ty, ty)
                || (own.ty.collation() != ty.collation() && !ignores_collations)
            {
                bail!(
                    IncompatibleForeignKey,
                    "Referencing column '{}' and referenced column '{theirs}' in foreign key constraint '{name}' are incompatible.",
                    own.name
                );
            }
            columns.push(at);
        }
        let index = table
            .indexes
            .iter()
            .position(|it| it.is_unique && it.is_searchable() && it.columns == columns);
        if index.is_none() && table.primary_key != columns {
            bail!(
                NoParentKey,
                "{FAILED}. Missing unique key for constraint '{name}' in the referenced table '{parent}'"
            );
        }
        let index = index.filter(|_| table.primary_key != columns);
        let rank = table.rank(index.map(|at| &table.indexes[at]));
        Ok(Parent { table: table.clone(), columns, index, rank })
    }
}

/// Whether equal values of two columns have equal keys. As in MySQL, integers must have the same size, too.
fn is_compatible(one: &Type, other: &Type) -> bool {
    match (one, other) {
        _ if one.is_integer() => one.range() == other.range(),
        (Type::Enum(one), Type::Enum(other)) | (Type::Set(one), Type::Set(other)) => {
            one.list == other.list
        }
        _ => discriminant(one) == discriminant(other),
    }
}
