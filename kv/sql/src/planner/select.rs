//! The names and the rules of one `SELECT`. Its clauses become [`Stages`].

use std::sync::Arc;

use super::collation::strength;
use super::destination::Destination;
use super::grouping::Grouping;
use super::join::Join;
use super::scope::{Clause, Scope, is_qualified, ordinal};
use super::stages::{Slice, Stages};
use super::zone::stored_timestamp;
use super::{Planner, folding};
use crate::datum::Value;
use crate::error::{Result, bail};
use crate::plan::{Expr, Field, Slot, SortKey, WindowCall};
use crate::syntax::ast;

/// Maximum number of columns of a result.
const COLUMNS_MAX: usize = 4096;

/// The clauses after `WHERE`, with resolved names.
#[derive(Default)]
struct Clauses {
    outputs: Vec<Arc<Field>>,
    computed: Vec<(Slot, Expr)>,
    early: Vec<(Slot, Expr)>,
    group: Vec<Expr>,
    having: Vec<Expr>,
    order: Vec<SortKey>,
}

impl Clauses {
    /// Applies `ONLY_FULL_GROUP_BY`.
    fn check_grouping(
        &self,
        join: &Join,
        windows: &[WindowCall],
        is_grouped: bool,
        is_distinct: bool,
    ) -> Result<()> {
        let columns = self.outputs.iter().cloned().map(Expr::Field);
        let shown: Vec<Expr> = columns.chain(self.computed.iter().map(|it| it.1.clone())).collect();
        // A single group is not sorted.
        let order =
            self.order.iter().map(|it| &it.expr).filter(|_| !is_grouped || !self.group.is_empty());
        if is_grouped {
            let grouping = Grouping::of_groups(join, &self.group);
            let windowed = windows.iter().flat_map(|it| it.exprs());
            shown
                .iter()
                .chain(&self.having)
                .chain(order.clone())
                .chain(windowed)
                .try_for_each(|it| grouping.check(it))?;
        }
        if is_distinct {
            let grouping = Grouping::of_distinct(join, &shown);
            order.into_iter().try_for_each(|it| grouping.check(it))?;
        }
        Ok(())
    }
}

impl Planner<'_> {
    pub(super) fn select(
        &mut self,
        select: &ast::Select,
        order: &[ast::Order],
        slice: Slice,
        lock: Option<&ast::Lock>,
    ) -> Result<Stages> {
        let destination = std::mem::take(&mut self.destination);
        let recursive_reads = self.recursive_reads.len();
        let (mut join, fields) = self.filtered(select.from.as_ref(), select.filter.as_ref())?;
        let scope = Scope::after_where(fields, select);
        let (clauses, Scope { aggregates, windows, rollup, .. }) =
            self.within(scope, |planner| planner.clauses(select, order, destination))?;
        let is_grouped = !clauses.group.is_empty() || !aggregates.is_empty();
        if self.environment.mode.checks_grouping {
            clauses.check_grouping(&join, &windows, is_grouped, select.is_distinct)?;
        }
        let Clauses { outputs, computed, early, mut group, having, mut order } = clauses;
        // A `TIMESTAMP` is sorted as it is stored, also if the result shows its local time.
        for SortKey { expr, .. } in &mut order {
            let item = computed.iter().find(|it| expr.as_slot() == Some(it.0));
            if let Some(stored) = item.and_then(|it| stored_timestamp(&it.1)) {
                *expr = stored.clone();
            }
        }
        // A constant key is not even evaluated.
        for key in group.iter_mut().filter(|it| folding::is_constant(it)) {
            *key = Expr::Constant(Value::Null);
        }
        self.normalize(&mut join);
        let locked = lock.map(|it| locked_slots(&mut join, it)).transpose()?;
        self.locks_exclusively |= lock.is_some_and(|it| it.is_exclusive);
        let mut stages = Stages {
            join,
            early,
            is_grouped,
            group,
            rollup,
            aggregates,
            having,
            windows,
            computed,
            outputs,
            is_distinct: select.is_distinct,
            order,
            slice,
            locked,
            skips_locked: lock.is_some_and(|it| it.skips_locked),
        };
        if let row @ [_, ..] = &self.recursive_reads[recursive_reads..] {
            super::recursion::check_block(&mut stages, row)?;
        }
        Ok(stages)
    }

    pub(super) fn enter(&mut self, clause: Clause) -> &mut Scope {
        let scope = self.scopes.last_mut().expect("a SELECT has a scope");
        scope.clause = clause;
        scope
    }

    fn clauses(
        &mut self,
        select: &ast::Select,
        order: &[ast::Order],
        destination: Destination,
    ) -> Result<Clauses> {
        let (mut items, mut clauses) = (self.items(&select.items)?, Clauses::default());
        self.enter(Clause::Row).items.clone_from(&items);
        let (early, kept_keys) = self.keep_grouped_items(select, &mut items)?;
        if !early.is_empty() {
            self.enter(Clause::Row).items.clone_from(&items);
        }
        clauses.early = early;
        for (key, kept) in select.group.iter().zip(kept_keys) {
            clauses.group.push(match ordinal(key, items.len())? {
                _ if let Some(kept) = kept => kept,
                Some(at)
                    if self
                        .enter(Clause::Row)
                        .aggregates
                        .iter()
                        .any(|it| reads(std::slice::from_ref(&items[at].1), &it.result)) =>
                {
                    bail!(CannotGroup, "Can't group on '{}'", items[at].0)
                }
                Some(at) => self.copy(&items[at].1)?,
                None => self.expr(key)?,
            });
        }
        if select.has_rollup {
            let keys: Vec<_> = clauses.group.iter().map(|it| self.rollup_key(it)).collect();
            let constants = self.constant_keys(&select.group, &keys)?;
            let scope = self.enter(Clause::Output);
            if scope.aggregates.iter().any(|it| reads(&clauses.group, &it.result)) {
                bail!(MisplacedAggregate, "Invalid use of group function");
            }
            (scope.rollup, scope.items, scope.aggregates, scope.windows) =
                (Some(keys), Vec::new(), Vec::new(), Vec::new());
            items = self.items(&select.items)?;
            constants.into_iter().for_each(|(at, key)| items[at].1 = key);
            self.enter(Clause::Output).items.clone_from(&items);
        }
        // Groups and windows pass through an intermediate table in MySQL.
        let is_direct = !select.is_distinct
            && select.group.is_empty()
            && self.enter(Clause::Output).windows.is_empty();
        for (name, expr) in items {
            let expr = if is_direct { destination.convert(expr) } else { expr };
            clauses.outputs.push(self.output(name, expr, &mut clauses.computed));
        }
        self.enter(Clause::Having).grouped =
            clauses.group.iter().filter_map(Expr::as_slot).collect();
        clauses.having = self.conditions(select.having.as_slice())?;
        // An alias may stand for what is computed only later.
        let scope = self.enter(Clause::Output);
        if scope.aggregates.iter().any(|it| reads(&clauses.group, &it.result))
            || scope
                .windows
                .iter()
                .any(|it| reads(&clauses.group, &it.result) || reads(&clauses.having, &it.result))
        {
            bail!(MisplacedAggregate, "Invalid use of group or window function");
        }
        clauses.order = self.output_order(order, &clauses.outputs)?;
        Ok(clauses)
    }

    /// Returns the column of the result for an item, and adds the item to `computed` unless a slot has it already.
    fn output(&mut self, name: String, item: Expr, computed: &mut Vec<(Slot, Expr)>) -> Arc<Field> {
        if let Expr::Field(field) = &item
            && self.enter(Clause::Output).fields.iter().any(|it| it.slot == field.slot)
        {
            return Arc::new(Field { name, ..Field::clone(field) });
        }
        let mut field = self.field(&name, (item.ty(), strength(&item)));
        Arc::make_mut(&mut field).literal = folding::value(&item);
        computed.push((field.slot, item));
        field
    }

    /// Plans the select list.
    pub(super) fn items(&mut self, items: &[ast::Item]) -> Result<Vec<(String, Expr)>> {
        let mut planned = Vec::new();
        for item in items {
            let (scope, before) = (self.enter(Clause::Output), planned.len());
            match item {
                ast::Item::Named(expr, name, is_alias) => planned.push(match self.expr(expr)? {
                    Expr::Field(field) if field.keeps_name && !is_alias => {
                        (field.name.clone(), Expr::Field(field))
                    }
                    expr => (name.clone(), expr),
                }),
                ast::Item::All(table, span) => {
                    let fields = scope.fields.iter().filter(|it| is_qualified(it, table));
                    let is_declared = |it: &&Arc<Field>| {
                        it.origin.as_ref().is_none_or(|(table, at)| !table.columns[*at].is_hidden())
                    };
                    let fields: Vec<Arc<Field>> = fields.filter(is_declared).cloned().collect();
                    if let Some(expansion) = &mut self.expansion {
                        expansion.star(span, &fields);
                    }
                    for field in fields {
                        let expr = self.shown(Expr::Field(field.clone()))?;
                        planned
                            .push((field.name.clone(), self.enter(Clause::Output).rolled_up(expr)));
                    }
                    match &table[..] {
                        _ if planned.len() > before => {}
                        [] => bail!(NoTables, "No tables used"),
                        path => bail!(BadTable, "Unknown table '{}'", path.join(".")),
                    }
                }
            }
            if let ast::Item::Named(.., true) = item {
                self.enter(Clause::Output).earlier_items.extend(planned.last().cloned());
            }
            if planned.len() > COLUMNS_MAX {
                bail!(TooComplex, "A query can have at most {COLUMNS_MAX} columns");
            }
        }
        self.enter(Clause::Output).earlier_items.clear();
        Ok(planned)
    }
}

fn reads(exprs: &[Expr], field: &Field) -> bool {
    exprs.iter().any(|it| it.slots().contains(&field.slot))
}

/// Marks the tables of a locking clause, and returns the slots of their keys.
fn locked_slots(join: &mut Join, lock: &ast::Lock) -> Result<Vec<Slot>> {
    let mut tables = join.tables();
    if let Some(name) = lock.tables.iter().find(|name| !tables.iter().any(|it| it.is_named(name))) {
        bail!(UnknownLockedTable, "Unresolved table name `{}` in locking clause.", name.table);
    }
    tables.retain(|it| lock.tables.is_empty() || lock.tables.iter().any(|name| it.is_named(name)));
    // A scan of a marked table waits for the locks of the keys that it names.
    let waits = !lock.skips_locked;
    tables.iter_mut().for_each(|it| (it.is_locking, it.is_guarded) = (waits, waits));
    Ok(tables.iter().map(|it| it.key_slot()).collect())
}
