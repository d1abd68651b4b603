//! The names that an expression can see: [`Scope`].

use std::mem::discriminant;
use std::sync::Arc;

use super::zone::stored_timestamp;
use crate::datum::Value;
use crate::error::{Result, bail};
use crate::plan::{AggregateCall, Expr, Field, RollupKey, Slot, Subquery, WindowCall};
use crate::syntax::ast;

/// The names of one query, and the aggregates and windows that its expressions have asked for.
#[derive(Default)]
pub(super) struct Scope {
    pub(super) fields: Vec<Arc<Field>>,
    /// The select list, once it is planned.
    pub(super) items: Vec<(String, Expr)>,
    /// The items before the one that is being planned. Only its subqueries see them.
    pub(super) earlier_items: Vec<(String, Expr)>,
    /// The slots of the columns of `GROUP BY`.
    pub(super) grouped: Vec<Slot>,
    /// The keys of `WITH ROLLUP`.
    pub(super) rollup: Option<Vec<RollupKey>>,
    pub(super) named_windows: Vec<(String, ast::Window)>,
    pub(super) clause: Clause,
    /// Whether it is that of the clauses of a `SELECT` that follow `WHERE`.
    pub(super) is_after_where: bool,
    pub(super) aggregates: Vec<AggregateCall>,
    pub(super) windows: Vec<WindowCall>,
}

/// The part of a query that is being planned.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Clause {
    /// One that is evaluated for each row, before grouping.
    #[default]
    Row,
    Having,
    /// The select list, or `ORDER BY`.
    Output,
}

/// A common table expression. Its [references](super::cte) are planned one by one, or share its rows.
#[derive(Clone)]
pub(super) struct CteEntry {
    pub(super) cte: Arc<ast::Cte>,
    /// The number of scopes at its definition.
    pub(super) scopes: usize,
    /// The planner's node count at its `WITH` clause, which identifies that clause.
    pub(super) declared_at: usize,
    /// Within its own recursive step: the row from which others are derived.
    pub(super) current_row: Option<Vec<Arc<Field>>>,
    /// Whether a reference to it has drawn random values.
    pub(super) has_drawn: bool,
    /// Its rows, if its references share them.
    pub(super) shared: Option<Arc<Subquery>>,
}

impl Scope {
    pub(super) fn of(fields: Vec<Arc<Field>>) -> Scope {
        Scope { fields, ..Scope::default() }
    }

    /// Creates the scope of the clauses of a `SELECT` that follow `WHERE`.
    pub(super) fn after_where(fields: Vec<Arc<Field>>, select: &ast::Select) -> Scope {
        let (named_windows, rollup) = (select.windows.clone(), select.has_rollup.then(Vec::new));
        Scope { named_windows, rollup, is_after_where: true, ..Scope::of(fields) }
    }

    /// Resolves a name. Columns come before aliases, except for those in `HAVING` that are not grouped.
    pub(super) fn resolve(&self, path: &[String]) -> Result<Option<Expr>> {
        let is_having = self.clause == Clause::Having;
        let item = || Ok(self.item(path)?.map(|at| self.items[at].1.clone()));
        let is_grouped = |it: &&Arc<Field>| self.grouped.contains(&it.slot) && is_named(it, path);
        if is_having && let Some(field) = self.fields.iter().find(is_grouped) {
            return Ok(Some(Expr::Field(field.clone())));
        }
        if is_having && let Some(found) = item()? {
            return Ok(Some(found));
        }
        match find(&self.fields, path) {
            Ok(field) => field.map_or_else(item, |it| Ok(Some(Expr::Field(it.clone())))),
            Err(ambiguous) => item()?.map(Some).ok_or(ambiguous),
        }
    }

    /// Whether an expression reads one of its aggregates or window functions.
    pub(super) fn needs_all_rows(&self, expr: &Expr) -> bool {
        let (slots, aggregates) = (expr.slots(), self.aggregates.iter().map(|it| &it.result));
        aggregates
            .chain(self.windows.iter().map(|it| &it.result))
            .any(|it| slots.contains(&it.slot))
    }

    /// Replaces an expression by the key of `WITH ROLLUP` that stands for it after grouping, if there is one.
    pub(super) fn rolled_up(&self, expr: Expr) -> Expr {
        let Some(keys) = self.rollup.as_ref().filter(|_| self.clause != Clause::Row) else {
            return expr;
        };
        let (text, is_variable) = (expr.to_string(), !expr.slots().is_empty());
        let is_key = |it: &&RollupKey| it.value.name == text && is_alike(&expr, &it.expr, keys);
        let key = keys.iter().find(|it| is_variable && is_key(it));
        key.map_or(expr, |it| Expr::Field(it.value.clone()))
    }

    /// Returns the position of an alias in the select list. As in MySQL, the first computed item with it wins, and two
    /// different columns before that are ambiguous.
    pub(super) fn item(&self, path: &[String]) -> Result<Option<usize>> {
        let ([name], mut found) = (path, None) else { return Ok(None) };
        let named = self.items.iter().enumerate().filter(|it| it.1.0.eq_ignore_ascii_case(name));
        for (at, (_, item)) in named {
            let slot = stored_timestamp(item).unwrap_or(item).as_slot();
            match (slot.filter(|slot| self.fields.iter().any(|it| it.slot == *slot)), found) {
                (None, _) => return Ok(Some(at)),
                (Some(slot), None) => found = Some((at, slot)),
                (Some(slot), Some((_, first))) if slot == first => {}
                _ => bail!(Ambiguous, "Column '{name}' is ambiguous"),
            }
        }
        Ok(found.map(|it| it.0))
    }
}

/// Whether an expression that prints as a key does also has its shape, lists and subqueries. Its parts may be keys already.
fn is_alike(own: &Expr, key: &Expr, keys: &[RollupKey]) -> bool {
    let replaced = keys.iter().find(|it| own.as_slot() == Some(it.value.slot));
    let own = replaced.map_or(own, |it| &it.expr);
    let is_same = match (own, key) {
        (Expr::In(_, own), Expr::In(_, key)) => own == key,
        (Expr::Subquery(own, _), Expr::Subquery(key, _)) => {
            own.test == key.test && own.source == key.source
        }
        _ => discriminant(own) == discriminant(key),
    };
    is_same && own.children().iter().zip(key.children()).all(|(own, key)| is_alike(own, key, keys))
}

/// Finds the only field with a name.
pub(super) fn find<'a>(
    fields: &'a [Arc<Field>],
    path: &[String],
) -> Result<Option<&'a Arc<Field>>> {
    let mut found = fields.iter().filter(|it| is_named(it, path));
    match (found.next(), found.next()) {
        (field, None) => Ok(field),
        _ => bail!(Ambiguous, "Column '{}' is ambiguous", path.join(".")),
    }
}

fn is_named(field: &Field, path: &[String]) -> bool {
    let Some((name, qualifiers)) = path.split_last() else { return false };
    field.name.eq_ignore_ascii_case(name) && is_qualified(field, qualifiers)
}

/// Whether a field belongs to the table at a path. The empty path means any.
pub(super) fn is_qualified(field: &Field, path: &[String]) -> bool {
    match (path, &field.origin) {
        ([], _) => !field.is_hidden,
        ([database, _], Some((table, _))) if *database != table.name.database => false,
        ([.., table], _) => *table == field.qualifier,
    }
}

/// Returns fields as the columns of a table `alias`, with other names if there are any.
pub(crate) fn renamed(
    fields: &[Arc<Field>],
    alias: &str,
    names: &[String],
) -> Result<Vec<Arc<Field>>> {
    if !names.is_empty() && names.len() != fields.len() {
        bail!(ColumnCount, "The column list of '{alias}' and its query have different lengths");
    }
    let mut renamed: Vec<Arc<Field>> = Vec::new();
    for (at, field) in fields.iter().enumerate() {
        let name = names.get(at).unwrap_or(&field.name).clone();
        if renamed.iter().any(|it| it.name.eq_ignore_ascii_case(&name)) {
            bail!(DuplicateColumn, "Duplicate column name '{name}'");
        }
        renamed.push(Arc::new(Field {
            name,
            qualifier: alias.to_owned(),
            is_hidden: false,
            keeps_name: field.keeps_name && names.is_empty(),
            ..Field::clone(field)
        }));
    }
    Ok(renamed)
}

/// Returns the position of the column that a number in `ORDER BY` or `GROUP BY` means.
pub(super) fn ordinal(expr: &ast::Expr, columns: usize) -> Result<Option<usize>> {
    let ast::Expr::Literal(Value::Int(number)) = expr else { return Ok(None) };
    // MySQL reads 32 bits of a position.
    match usize::try_from(i64::from(*number as u32) - 1) {
        Ok(at) if at < columns => Ok(Some(at)),
        _ => bail!(UnknownColumn, "Unknown column '{number}'"),
    }
}
