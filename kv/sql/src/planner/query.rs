//! Whole queries: common table expressions, `VALUES`, `ORDER BY` and `LIMIT`.

use std::sync::Arc;

use super::call::sort_key;
use super::collation::derived;
use super::join::{First, Opaque, planned};
use super::scope::{CteEntry, Scope, ordinal, renamed};
use super::set_operation::same_width;
use super::stages::{Slice, Stages};
use super::{Planner, folding};
use crate::datum::Type;
use crate::error::{Error, Result, bail};
use crate::plan::{Expr, Field, Plan, Query, SortKey, slots_of};
use crate::syntax::ast::{self, Body, SetOperator};

impl Planner<'_> {
    pub(crate) fn query(&mut self, query: &ast::Query) -> Result<Query> {
        Ok(Query::of(self.unplanned(query)?, &self.environment))
    }

    /// Resolves a query, and leaves as much of its planning to the caller as conditions can reach.
    pub(super) fn unplanned(&mut self, query: &ast::Query) -> Result<Opaque> {
        if let Some(stages) = self.stages(query)? {
            return Ok((stages.outputs.clone(), Box::new(stages)));
        }
        let visible = self.declare(&query.with);
        let slice = self.slice(query.limit.as_ref())?;
        if query.lock.is_some() {
            return Err(Error::unsupported(
                "FOR UPDATE here; put it into the parentheses of a SELECT",
            ));
        }
        let rows = self.body(&query.body)?;
        let rows = self.ordered(rows, &query.order, slice)?;
        self.ctes.truncate(visible);
        Ok(rows)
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
        let entries = with.iter().map(|it| CteEntry {
            cte: it.clone(),
            scopes,
            declared_at: self.nodes,
            current_row: None,
            has_drawn: false,
            shared: None,
        });
        self.ctes.extend(entries);
        visible
    }

    fn ordered(&mut self, rows: Opaque, order: &[ast::Order], slice: Slice) -> Result<Opaque> {
        if order.is_empty() && slice.count.is_none() {
            return Ok(rows);
        }
        let (fields, mut rows) = rows;
        let (keys, _) =
            self.within(Scope::of(fields.clone()), |planner| planner.output_order(order, &fields))?;
        if let Some(count) = slice.end().filter(|_| rows.is_set_operation()) {
            rows.keep_first(First { order: &keys, count, is_distinct: false });
        }
        let plan = rows.plan(&self.environment);
        Ok(planned(Query { plan: slice.of(plan, keys, slots_of(&fields)), fields }))
    }

    /// Plans `ORDER BY`, in which a number or an alias means a column of the result.
    pub(super) fn output_order(
        &mut self,
        order: &[ast::Order],
        outputs: &[Arc<Field>],
    ) -> Result<Vec<SortKey>> {
        let key = |order: &ast::Order| {
            let output = match (&order.expr, self.scopes.last()) {
                (ast::Expr::Column(path), Some(scope)) => scope.item(path)?,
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

    pub(super) fn body(&mut self, body: &Body) -> Result<Opaque> {
        self.descend(|planner| match body {
            Body::Select(select) => {
                let stages = planner.select(select, &[], Slice::default(), None)?;
                Ok((stages.outputs.clone(), Box::new(stages) as Box<_>))
            }
            Body::Nested(query) => planner.unplanned(query),
            Body::Values(rows) => {
                let names: Vec<String> =
                    (0..rows[0].len().max(1)).map(|at| format!("column_{at}")).collect();
                let rows = rows.iter().map(|row| planner.exprs(row)).collect::<Result<_>>()?;
                planner.values(&names, rows).map(planned)
            }
            Body::Set { first, links } => {
                let tree = planner.set_tree(first, links)?;
                planner.set_operations(tree)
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

    /// Resolves a reference to the common table expression at a position.
    pub(super) fn cte(&mut self, at: usize) -> Result<Opaque> {
        let entry = self.ctes[at].clone();
        // It sees only the names that were visible at its definition.
        let (ctes, scopes) = (self.ctes.split_off(at), self.scopes.split_off(entry.scopes));
        let ast::Cte { name, columns, query, is_recursive } = &*entry.cte;
        let (fields, rows) = match &query.body {
            Body::Set { first, links }
                if *is_recursive
                    && links.last().is_some_and(|it| it.operator == SetOperator::Union) =>
            {
                let (rows, slice) =
                    (self.recursive(&entry, first, links)?, self.slice(query.limit.as_ref())?);
                self.ordered(rows, &query.order, slice)?
            }
            _ => self.unplanned(query)?,
        };
        self.ctes.extend(ctes);
        self.scopes.extend(scopes);
        Ok((renamed(&fields, name, columns)?, rows))
    }
}
