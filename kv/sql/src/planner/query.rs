//! Whole queries: common table expressions, set operations, `ORDER BY` and `LIMIT`.

use std::sync::Arc;

use super::call::sort_key;
use super::collation::derived;
use super::operand::as_text;
use super::quotient::is_rounding;
use super::scope::{CteEntry, Scope, renamed};
use super::stages::{Slice, Stages};
use super::{Planner, folding};
use crate::datum::{Type, Value};
use crate::error::{Error, Result, bail};
use crate::plan::{Expr, Field, Operator, Plan, Query, SortKey, slots_of};
use crate::syntax::ast::{self, Body, SetOperator};

impl Planner<'_> {
    pub(crate) fn query(&mut self, query: &ast::Query) -> Result<Query> {
        if let Some(stages) = self.stages(query)? {
            return Ok(stages.plan(&self.environment));
        }
        let visible = self.declare(&query.with);
        let slice = self.slice(query.limit.as_ref())?;
        if query.lock.is_some() {
            return Err(Error::unsupported(
                "FOR UPDATE here; put it into the parentheses of a SELECT",
            ));
        }
        let rows = self.body(&query.body)?;
        let planned = self.ordered(rows, &query.order, slice)?;
        self.ctes.truncate(visible);
        Ok(planned)
    }

    /// Resolves a query that is one `SELECT`, and leaves its planning to the caller.
    pub(super) fn stages(&mut self, query: &ast::Query) -> Result<Option<Stages>> {
        let Body::Select(select) = &query.body else { return Ok(None) };
        let visible = self.declare(&query.with);
        let slice = self.slice(query.limit.as_ref())?;
        let stages =
            self.descend(|it| it.select(select, &query.order, slice, query.lock.as_ref()))?;
        self.ctes.truncate(visible);
        Ok(Some(stages))
    }

    /// Makes common table expressions visible, and returns the number of those that were before.
    pub(super) fn declare(&mut self, with: &[Arc<ast::Cte>]) -> usize {
        let (visible, scopes) = (self.ctes.len(), self.scopes.len());
        let entries = with.iter().map(|it| CteEntry { cte: it.clone(), scopes, current_row: None });
        self.ctes.extend(entries);
        visible
    }

    fn ordered(
        &mut self,
        Query { plan, fields }: Query,
        order: &[ast::Order],
        slice: Slice,
    ) -> Result<Query> {
        let (keys, _) =
            self.within(Scope::of(fields.clone()), |planner| planner.output_order(order, &fields))?;
        Ok(Query { plan: slice.of(plan, keys, slots_of(&fields)), fields })
    }

    /// Plans `ORDER BY`, in which a number or an alias means a column of the result.
    pub(super) fn output_order(
        &mut self,
        order: &[ast::Order],
        outputs: &[Arc<Field>],
    ) -> Result<Vec<SortKey>> {
        let key = |order: &ast::Order| {
            let output = match (&order.expr, self.scopes.last()) {
                (ast::Expr::Column(path), Some(scope)) => scope.item(path),
                (expr, _) => ordinal(expr, outputs.len())?,
            };
            let expr = output.map_or_else(
                || self.expr(&order.expr),
                |at| Ok(Expr::Field(outputs[at].clone())),
            )?;
            Ok(sort_key(expr, order.is_descending))
        };
        // A constant key is not even evaluated.
        let keys = order.iter().map(key);
        keys.filter(|it| !it.as_ref().is_ok_and(|it| folding::is_constant(&it.expr))).collect()
    }

    pub(super) fn slice(&mut self, limit: Option<&ast::Limit>) -> Result<Slice> {
        let Some(limit) = limit else { return Ok(Slice::default()) };
        let mut number = |expr| match self
            .expr(expr)?
            .as_constant()
            .map(|it| Type::UNSIGNED.convert(it.clone()))
        {
            Some((number, None)) => Ok(usize::try_from(number.to_int()).unwrap_or(usize::MAX)),
            _ => bail!(WrongArguments, "Incorrect arguments to LIMIT"),
        };
        Ok(Slice {
            count: Some(number(&limit.count)?),
            offset: limit.offset.as_ref().map_or(Ok(0), number)?,
        })
    }

    fn body(&mut self, body: &Body) -> Result<Query> {
        self.descend(|planner| match body {
            Body::Select(select) => {
                Ok(planner.select(select, &[], Slice::default(), None)?.plan(&planner.environment))
            }
            Body::Nested(query) => planner.query(query),
            Body::Values(rows) => {
                let names: Vec<String> =
                    (0..rows[0].len().max(1)).map(|at| format!("column_{at}")).collect();
                let rows = rows.iter().map(|row| planner.exprs(row)).collect::<Result<_>>()?;
                planner.values(&names, rows)
            }
            Body::Set { operator, is_all, left, right } => {
                let (left, right) = (planner.body(left)?, planner.body(right)?);
                planner.set_operation(*operator, *is_all, left, right)
            }
        })
    }

    pub(super) fn values(
        &mut self,
        names: &[impl AsRef<str>],
        rows: Vec<Vec<Expr>>,
    ) -> Result<Query> {
        rows.iter().try_for_each(|row| same_width(row.len(), names.len()))?;
        let ty = |at: usize| rows.iter().fold(Type::Null, |ty, row| ty.unify(&row[at].ty()));
        let column = |(at, name): (usize, &_)| {
            Ok(self.field(
                AsRef::as_ref(name),
                derived(ty(at), rows.iter().map(|row| &row[at]), false)?,
            ))
        };
        let fields: Vec<_> = names.iter().enumerate().map(column).collect::<Result<_>>()?;
        let cast = |row: Vec<Expr>| {
            row.into_iter().zip(&fields).map(|(it, field)| it.cast(&field.ty)).collect()
        };
        Ok(Query {
            plan: Plan::Values {
                rows: rows.into_iter().map(cast).collect(),
                slots: slots_of(&fields),
            },
            fields,
        })
    }

    fn set_operation(
        &mut self,
        operator: SetOperator,
        is_all: bool,
        left: Query,
        right: Query,
    ) -> Result<Query> {
        same_width(left.fields.len(), right.fields.len())?;
        let pairs = left.fields.iter().zip(&right.fields);
        let column = |(a, b): (&Arc<Field>, &Arc<Field>)| {
            let both = [a, b].map(|it| Expr::Field(it.clone()));
            let ty = match (&a.ty, &b.ty) {
                (Type::Float, blob) | (blob, Type::Float) if blob.is_blob() => blob.clone(),
                (one, other) => one.unify(other),
            };
            Ok(self.field(&a.name, derived(ty, &both, true)?))
        };
        let fields: Vec<_> = pairs.map(column).collect::<Result<_>>()?;
        let (left, right) = (project(left, &fields), Box::new(project(right, &fields)));
        let distinct = |plan: Plan| {
            if is_all {
                plan
            } else {
                plan.then(Operator::Distinct { slots: slots_of(&fields), kept: slots_of(&fields) })
            }
        };
        let set =
            |left| Plan::Set { operator, left: Box::new(left), right, slots: slots_of(&fields) };
        let plan =
            if operator == SetOperator::Union { distinct(set(left)) } else { set(distinct(left)) };
        Ok(Query { plan, fields })
    }

    /// Plans a reference to the common table expression at a position.
    pub(super) fn cte(&mut self, at: usize) -> Result<Query> {
        let entry = self.ctes[at].clone();
        if let Some(row) = &entry.current_row {
            self.references.extend(slots_of(row));
            let names: Vec<&str> = row.iter().map(|it| it.name.as_str()).collect();
            return self.values(&names, vec![row.iter().cloned().map(Expr::Field).collect()]);
        }
        // It sees only the names that were visible at its definition.
        let (ctes, scopes) = (self.ctes.split_off(at), self.scopes.split_off(entry.scopes));
        let ast::Cte { name, columns, query, is_recursive } = &*entry.cte;
        let Query { plan, fields } = match &query.body {
            Body::Set { operator: SetOperator::Union, is_all, left, right } if *is_recursive => {
                let (rows, slice) = (
                    self.recursive(&entry, *is_all, left, right)?,
                    self.slice(query.limit.as_ref())?,
                );
                self.ordered(rows, &query.order, slice)?
            }
            _ => self.query(query)?,
        };
        self.ctes.extend(ctes);
        self.scopes.extend(scopes);
        Ok(Query { plan, fields: renamed(&fields, name, columns)? })
    }

    fn recursive(
        &mut self,
        entry: &CteEntry,
        is_all: bool,
        anchor: &Body,
        step: &Body,
    ) -> Result<Query> {
        let anchor = self.body(anchor)?;
        let widened = |ty: &Type| if *ty == Type::Null { Type::TEXT } else { ty.widened() };
        let fields: Vec<_> = anchor
            .fields
            .iter()
            .map(|it| self.field(&it.name, (widened(&it.ty), it.strength)))
            .collect();
        let fields = renamed(&fields, "", &entry.cte.columns)?;
        self.ctes.push(CteEntry { current_row: Some(fields.clone()), ..entry.clone() });
        let (step, outer) = self.correlated(|planner| planner.body(step))?;
        self.ctes.pop();
        if !outer.contains(&fields[0].slot) {
            return self.set_operation(SetOperator::Union, is_all, anchor, step);
        }
        same_width(fields.len(), step.fields.len())?;
        let plan = Plan::Recursive {
            anchor: Box::new(project(anchor, &fields)),
            derived: converted(&step.fields, &fields),
            step: Box::new(step.plan),
            slots: slots_of(&fields),
            is_distinct: !is_all,
        };
        Ok(Query { plan, fields })
    }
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

/// Converts a column of a query to the type that it has in a set operation. A `BIT` becomes its number there, and a
/// `FLOAT` has the digits of a `DOUBLE`, except in a `TEXT` or `BLOB`.
fn unified(column: Expr, ty: &Type) -> Expr {
    match column.ty() {
        Type::Float if ty.is_string() && !ty.is_blob() => column.cast(&Type::Double),
        own if ty.is_string() && !matches!(own, Type::Bit(_)) => as_text(column),
        _ => column,
    }
    .cast(ty)
}

fn converted(from: &[Arc<Field>], to: &[Arc<Field>]) -> Vec<Expr> {
    from.iter().zip(to).map(|(from, to)| unified(Expr::Field(from.clone()), &to.ty)).collect()
}

/// Returns a plan that puts the rows of a query into other fields.
fn project(mut query: Query, fields: &[Arc<Field>]) -> Plan {
    // A computed decimal becomes text without being rounded or padded to its type first.
    let slots = slots_of(&query.fields);
    if let Plan::Unary(_, Operator::Project(computed)) = &mut query.plan {
        for (from, to) in query.fields.iter_mut().zip(fields) {
            if let Some((_, item)) = computed.iter_mut().find(|it| it.0 == from.slot)
                && matches!(from.ty, Type::Decimal(..))
                && to.ty.is_string()
                && slots.iter().filter(|it| **it == from.slot).count() == 1
            {
                let exact = if is_rounding(item) { &item.children()[0] } else { &*item };
                *item = unified(exact.clone(), &to.ty);
                Arc::make_mut(from).ty = to.ty.clone();
            }
        }
    }
    query.plan.then(Operator::Project(
        slots_of(fields).into_iter().zip(converted(&query.fields, fields)).collect(),
    ))
}

fn same_width(one: usize, other: usize) -> Result<()> {
    if one != other {
        bail!(ColumnCount, "The used SELECT statements have a different number of columns");
    }
    Ok(())
}
