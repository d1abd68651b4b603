//! `INSERT`, `UPDATE` and `DELETE`.

use std::mem::{replace, take};
use std::sync::Arc;

use super::assignment::{assigned, retyped};
use super::destination::Destination;
use super::operand::{call, read};
use super::renumbering::renumbering_order;
use super::safe_updates::is_restricted;
use super::scope::{Scope, find};
use super::source::table_fields;
use super::stages::sorted_input;
use super::{Planner, upsert};
use crate::catalog::{Check, Column, Generated, Name, Privilege, Table};
use crate::datum::{Context, Type, Value, Zone};
use crate::error::{Error, Result, bail, error};
use crate::plan::{
    Expr, Field, Insert, Operator, Plan, Query, Selection, Slot, Statement, TableRef, Target,
    slots_of,
};
use crate::syntax::{self, ast};

impl Planner<'_> {
    pub(super) fn statement_once(&mut self, data: &ast::Data) -> Result<Statement> {
        match data {
            ast::Data::Query(query) if query.body.counts_rows() => {
                self.counted_query(query).map(Statement::Query)
            }
            ast::Data::Query(query) => {
                self.query_for(Destination::Client, query).map(Statement::Query)
            }
            ast::Data::Load(load) => self.load(load).map(|it| Statement::Insert(Box::new(it))),
            ast::Data::Insert(insert) => {
                self.insert(insert).map(|it| Statement::Insert(Box::new(it)))
            }
            ast::Data::Update { rows, assignments, ignore } => {
                let (rows, tables, fields) = self.selection(rows, assignments)?;
                Ok(Statement::Update {
                    rows,
                    targets: self.assignments(assignments, &tables, fields, *ignore)?,
                })
            }
            ast::Data::Delete { rows, targets: names, ignore } => {
                let (rows, tables, fields) = self.selection(rows, &[])?;
                let targets = self.deleted_tables(names, tables, &fields)?;
                targets
                    .iter()
                    .try_for_each(|it| self.require(Privilege::Delete, &it.table.name))?;
                Ok(Statement::Delete { rows, targets, ignore: *ignore })
            }
        }
    }

    /// Returns the tables that a `DELETE` names. Without names, it has only one.
    fn deleted_tables(
        &self,
        names: &[ast::TableName],
        mut tables: Vec<TableRef>,
        fields: &[Arc<Field>],
    ) -> Result<Vec<TableRef>> {
        let mut named = Vec::new();
        for name in names {
            let is_current =
                |it: &&TableRef| Some(&*it.table.name.database) == self.environment.database;
            let found = tables.iter().filter(|it| it.is_named(name));
            match found.clone().find(is_current).or_else(|| found.clone().next()) {
                Some(table) => named.push(table.first),
                // A view or a derived table.
                None if fields.iter().any(|it| it.qualifier == name.table)
                    && tables.iter().all(|it| it.alias != name.table) =>
                {
                    return Err(not_updatable());
                }
                None => bail!(NoSuchTarget, "Unknown table '{}' in MULTI DELETE", name.table),
            }
        }
        tables.retain(|it| names.is_empty() || named.contains(&it.first));
        if tables.len() == names.len().max(1) { Ok(tables) } else { Err(not_updatable()) }
    }

    pub(super) fn query_for(
        &mut self,
        destination: Destination,
        query: &ast::Query,
    ) -> Result<Query> {
        if matches!(query.body, ast::Body::Select(_)) {
            self.destination = destination;
        }
        self.query(query)
    }

    pub(super) fn require(&self, privilege: Privilege, table: &Name) -> Result<()> {
        self.environment.user.require_on(privilege, table)
    }

    /// Returns the plan of the rows to be changed, the tables that can be written, and the visible columns.
    fn selection(
        &mut self,
        selection: &ast::Selection,
        assignments: &[ast::Assignment],
    ) -> Result<(Selection, Vec<TableRef>, Vec<Arc<Field>>)> {
        self.declare(&selection.with);
        let (mut join, fields) = self.filtered(Some(&selection.from), selection.filter.as_ref())?;
        let (mut order, scope) =
            self.within(Scope::of(fields), |planner| planner.sort_keys(&selection.order))?;
        let (slice, mut tables, kept) =
            (self.slice(selection.limit.as_ref())?, join.lock(), join.slots());
        let is_restricted = slice.count.is_some() || is_restricted(&join.conditions, &tables);
        tables.retain(|it| !it.alias.is_empty());
        let is_join = join.relations.len() > 1;
        let mut is_by_row = !is_join && slice.count.is_none();
        for condition in &join.conditions {
            is_by_row &= !condition.is_volatile();
            condition.walk(&mut |it| is_by_row &= !matches!(it, Expr::Subquery(..)));
        }
        let is_repeatable = |it: &&Expr| !is_join && !it.is_volatile();
        let conditions = join.conditions.iter().filter(is_repeatable).cloned().collect();
        if let ([source], false, None) = (&tables[..], is_join, slice.count)
            && selection.order.is_empty()
        {
            order = renumbering_order(source, &join.conditions, assignments, &scope.fields);
        }
        // An order matters when each row makes room for the next.
        is_by_row &= order.is_empty();
        self.normalize(&mut join);
        let plan = sorted_input(&self.environment, join, &mut order, slice, true);
        let plan = slice.of(plan, order, kept);
        Ok((
            Selection { plan, is_join, is_by_row, is_restricted, conditions },
            tables,
            scope.fields,
        ))
    }

    /// Plans assignments, and returns the tables that they change.
    pub(super) fn assignments(
        &mut self,
        assignments: &[ast::Assignment],
        tables: &[TableRef],
        fields: Vec<Arc<Field>>,
        ignore: bool,
    ) -> Result<Vec<Target>> {
        let mut targets: Vec<Target> =
            tables.iter().map(|it| self.target(it.clone(), ignore)).collect::<Result<_>>()?;
        for (path, value) in assignments {
            let field = find(&fields, path)?.ok_or_else(|| {
                error!(UnknownColumn, "Unknown column '{}' in 'field list'", path.join("."))
            })?;
            let target = targets
                .iter_mut()
                .find(|it| it.source.columns().contains(&field.slot))
                .ok_or_else(not_updatable)?;
            let (table, at) = (&target.source.table, field.slot - target.source.first);
            self.require(Privilege::Update, &table.name)?;
            require_writable(table, at, value)?;
            let (value, _) = self.within(Scope::of(fields.clone()), |planner| {
                planner.column_value(value, &table.columns[at])
            })?;
            // A generated column is computed anyway.
            let value = if table.columns[at].generated.is_some() {
                Expr::Field(field.clone())
            } else {
                value
            };
            target.assignments.push((at, value));
            target.on_update.retain(|(column, _)| *column != at);
        }
        targets.retain(|it| !it.assignments.is_empty());
        if (1..targets.len()).any(|at| {
            targets[..at].iter().any(|it| it.source.table.id == targets[at].source.table.id)
        }) {
            return Err(Error::unsupported("updating a table under two aliases"));
        }
        Ok(targets)
    }

    /// Plans the rules that the definition of a table has for writes.
    pub(crate) fn target(&mut self, source: TableRef, ignore: bool) -> Result<Target> {
        let (mut on_update, mut generated, mut checks) = (Vec::new(), Vec::new(), Vec::new());
        for (at, column) in source.table.columns.iter().enumerate() {
            if let Some(text) = &column.on_update {
                let now = self.written_now(&syntax::expression(text)?, column)?;
                on_update.push((at, now.map_or_else(|| self.stored(text, Vec::new()), Ok)?));
            }
            if let Some(it) = &column.generated {
                let expr = assigned(self.generated(&source, it)?, &column.ty);
                let is_timestamp = matches!(column.ty, Type::Timestamp(_));
                generated.push((at, if is_timestamp { self.in_utc(expr)? } else { expr }));
            }
        }
        for check in &source.table.checks {
            checks.push(self.check(&source, check)?);
        }
        let (assignments, generated_inputs) =
            (Vec::new(), generated.iter().map(|(_, expr)| expr.slots()).collect());
        Ok(Target { source, assignments, on_update, generated, generated_inputs, checks, ignore })
    }

    pub(crate) fn check(&mut self, source: &TableRef, check: &Check) -> Result<Expr> {
        Ok(read(self.of_row(source, &check.condition)?, Context::Truth))
    }

    /// Plans a generated column. A hidden one is computed in UTC, since queries of any session read it from its index.
    pub(crate) fn generated(&mut self, source: &TableRef, column: &Generated) -> Result<Expr> {
        let zone = self.environment.zone;
        if column.is_hidden {
            self.environment.zone = Zone::UTC;
        }
        let expr = self.of_row(source, &column.expression);
        self.environment.zone = zone;
        expr
    }

    /// Plans an expression of the catalog over the columns of a row.
    fn of_row(&mut self, source: &TableRef, text: &str) -> Result<Expr> {
        let own = TableRef { alias: source.table.name.table.clone(), ..source.clone() };
        self.stored(text, table_fields(&own))
    }

    /// Plans an expression of the catalog, which sees nothing but `fields`.
    pub(crate) fn stored(&mut self, text: &str, fields: Vec<Arc<Field>>) -> Result<Expr> {
        let (scopes, queries) = (take(&mut self.scopes), self.queries);
        // It means the same in every session.
        let (collation, was_in_catalog) =
            (take(&mut self.environment.collation), replace(&mut self.is_in_catalog, true));
        let planned =
            self.within(Scope::of(fields), |planner| planner.expr(&syntax::expression(text)?));
        (self.scopes, self.environment.collation, self.is_in_catalog) =
            (scopes, collation, was_in_catalog);
        let (expr, _) = planned?;
        if self.queries > queries {
            Err(Error::unsupported("subqueries in the definition of a table"))
        } else {
            Ok(expr)
        }
    }

    /// Plans the value that a column of an altered table gets from a row of the old table. A `TIMESTAMP` gets UTC.
    pub(crate) fn copied(&mut self, old: &TableRef, column: &Column) -> Result<Expr> {
        let local =
            match (old.table.columns.iter().position(|it| it.id == column.id), &column.default) {
                (Some(at), _) => {
                    retyped(self.shown(Expr::Field(table_fields(old).swap_remove(at)))?, &column.ty)
                }
                (None, Some(text)) => self.default_of(column, text)?,
                (None, None) => return Ok(Expr::Constant(column.initial_value())),
            };
        if matches!(column.ty, Type::Timestamp(_)) { self.in_utc(local) } else { Ok(local) }
    }

    /// Plans an expression of the catalog that gives a column its value.
    pub(crate) fn constant_for(&mut self, column: &Column, text: &str) -> Result<Expr> {
        Ok(assigned(self.stored(text, Vec::new())?, &column.ty))
    }

    /// Plans the default of a column. A constant one of a `TIMESTAMP` is stored in UTC.
    fn default_of(&mut self, column: &Column, text: &str) -> Result<Expr> {
        Ok(match self.constant_for(column, text)? {
            // Version 0.1.0 accepted defaults with text after the date, such as a final `Z`.
            Expr::Constant(value)
                if column.ty.is_moment() && value.is_string() && value.to_datetime().is_some() =>
            {
                let value = Expr::Constant(column.ty.cast(value));
                if matches!(column.ty, Type::Timestamp(_)) {
                    self.in_local_time(value)?
                } else {
                    value
                }
            }
            other => other,
        })
    }

    /// Plans `DEFAULT(column)`.
    pub(super) fn default_at(&mut self, path: &[String]) -> Result<Expr> {
        let mut found =
            self.scopes.iter().rev().filter_map(|it| find(&it.fields, path).transpose());
        let Some((table, at)) = found.next().transpose()?.and_then(|it| it.origin.clone()) else {
            bail!(UnknownColumn, "Unknown column '{}'", path.join("."))
        };
        let column = &table.columns[at];
        match &column.default {
            Some(text) if text.starts_with('(') || column.generated.is_some() => {
                Err(Error::unsupported("DEFAULT() of a column whose default is an expression"))
            }
            None if column.is_auto_increment => Ok(Expr::Constant(0.into())),
            None if column.is_not_null || column.needs_value => {
                bail!(NoDefault, "Field '{}' doesn't have a default value", column.name)
            }
            _ => Ok(self.column_value(&ast::Expr::Default, column)?.cast(&column.ty.widened())),
        }
    }

    pub(super) fn column_value(&mut self, value: &ast::Expr, column: &Column) -> Result<Expr> {
        if let Some(now) = self.written_now(value, column)? {
            return Ok(assigned(now, &column.ty));
        }
        match (value, &column.default) {
            (ast::Expr::Default, Some(text))
                if column.ty.is_moment()
                    && let Some(now) = self.written_now(&syntax::expression(text)?, column)? =>
            {
                Ok(assigned(now, &column.ty))
            }
            (ast::Expr::Default, Some(text)) => self.default_of(column, text),
            (ast::Expr::Default, None)
                if !(column.is_not_null || column.needs_value)
                    || column.is_auto_increment
                    || column.generated.is_some() =>
            {
                Ok(Expr::Constant(Value::Null))
            }
            (ast::Expr::Default, None) if matches!(column.ty, Type::Enum(_)) => {
                Ok(Expr::Constant(column.is_not_null.then(|| column.ty.zero()).into()))
            }
            (ast::Expr::Default, None) => {
                let implicit = column.is_not_null.then(|| column.ty.zero());
                call(
                    "missing_default",
                    vec![
                        Expr::Constant(column.name.as_str().into()),
                        Expr::Constant(implicit.into()),
                    ],
                )
            }
            _ => {
                let mut planned = match column.ty.is_number() {
                    true => self.operand(value)?,
                    false => self.expr(value).and_then(|it| self.dated(it, &column.ty))?,
                };
                planned = assigned(planned, &column.ty);
                self.refer(value, &mut planned);
                Ok(planned)
            }
        }
    }

    fn insert(&mut self, insert: &ast::Insert) -> Result<Insert> {
        let name = insert.table.resolve(self.environment.database)?;
        self.require(Privilege::Insert, &name)?;
        if insert.replace {
            self.require(Privilege::Delete, &name)?;
        }
        let table = self.environment.table(&name)?;
        let (source, new) = (
            self.table_ref(table, &name.table),
            self.table_ref(table, insert.alias.as_deref().unwrap_or("")),
        );
        let wanted = self.wanted_columns(insert, &source, &new)?;
        let (mut rows, order, carried) = self.new_rows(insert, &new, &wanted)?;
        let missing = take_missing(&mut rows, &new);
        let target = if insert.on_duplicate.is_empty() {
            self.target(source, insert.ignore)?
        } else {
            self.on_duplicate(insert, &source, &new, carried.clone())?
        };
        let carried = slots_of(&carried);
        let defaulted = upsert::defaulted_columns(&target);
        Ok(Insert {
            target,
            rows,
            order,
            missing,
            new,
            carried,
            defaulted,
            replace: insert.replace,
        })
    }

    /// Returns a plan that fills all columns of `new`, their positions in the order of the statement, and the fields
    /// in which it leaves the `wanted` columns of its `SELECT`.
    fn new_rows(
        &mut self,
        insert: &ast::Insert,
        new: &TableRef,
        wanted: &[Arc<Field>],
    ) -> Result<(Plan, Vec<usize>, Vec<Arc<Field>>)> {
        let (columns, given) = (&new.table.columns, upsert::given_columns(insert, &new.table)?);
        let mut carried = Vec::new();
        let check_width = |width: usize, number: usize| match width == given.len() {
            true => Ok(()),
            false => bail!(ValueCount, "Column count doesn't match value count at row {number}"),
        };
        let (slots, mut computed): (Vec<Slot>, _) =
            (given.iter().map(|at| new.first + at).collect(), Vec::new());
        let plan =
            if let ast::Query { body: ast::Body::Values(values), limit: None, .. } = &insert.rows {
                let mut rows = Vec::new();
                for row in values {
                    check_width(row.len(), rows.len() + 1)?;
                    row.iter()
                        .zip(&given)
                        .try_for_each(|(value, at)| require_writable(&new.table, *at, value))?;
                    let cells = row
                        .iter()
                        .zip(&given)
                        .map(|(value, at)| self.column_value(value, &columns[*at]));
                    rows.push(cells.collect::<Result<_>>()?);
                }
                Plan::Values { rows, slots }
            } else {
                let destination = self
                    .environment
                    .mode
                    .rejects_zero_dates
                    .then_some(Destination::Table(new.table.id));
                let extended = upsert::with_columns(&insert.rows, wanted);
                let mut query = self.query_for(destination.unwrap_or_default(), &extended)?;
                carried = upsert::take_columns(&mut query, wanted);
                check_width(query.fields.len(), 1)?;
                given.iter().try_for_each(|at| {
                    require_writable(&new.table, *at, &ast::Expr::Boolean(true))
                })?;
                let cells = query
                    .fields
                    .into_iter()
                    .zip(&given)
                    .map(|(it, at)| assigned(Expr::Field(it), &columns[*at].ty));
                computed.extend(slots.into_iter().zip(cells));
                query.plan
            };
        let others: Vec<usize> = (0..columns.len()).filter(|at| !given.contains(at)).collect();
        for at in others.iter().copied() {
            computed.push((new.first + at, self.column_value(&ast::Expr::Default, &columns[at])?));
        }
        Ok((plan.then(Operator::Project(computed)), [given, others].concat(), carried))
    }
}

/// Fails if a generated column is given another value than `DEFAULT`.
pub(super) fn require_writable(table: &Table, at: usize, value: &ast::Expr) -> Result<()> {
    let (Column { name, generated, .. }, table) = (&table.columns[at], &table.name.table);
    if generated.is_some() && *value != ast::Expr::Default {
        bail!(
            ValueForGenerated,
            "The value specified for generated column '{name}' in table '{table}' is not allowed."
        );
    }
    Ok(())
}

/// Removes the columns that lack a default from the plan of selected rows. A list of `VALUES` reports them in order.
fn take_missing(rows: &mut Plan, new: &TableRef) -> Vec<(usize, Expr)> {
    let is_missing = |(_, it): &mut (Slot, Expr)| matches!(it, Expr::Call(function, ..) if function.name() == "missing_default");
    match rows {
        Plan::Unary(input, Operator::Project(cells)) if !matches!(**input, Plan::Values { .. }) => {
            cells.extract_if(.., is_missing).map(|(slot, it)| (slot - new.first, it)).collect()
        }
        _ => Vec::new(),
    }
}

fn not_updatable() -> Error {
    error!(NotUpdatable, "The target of the statement is not updatable: name a base table")
}
