//! `UNION`, `INTERSECT` and `EXCEPT`: the conversion of their columns, and the conditions and limits that reach their sides.

mod tree;

use std::sync::Arc;

use super::join::{First, Opaque, Unplanned};
use super::operand::as_text;
use super::quotient::is_rounding;
use super::stages::treats_equal_values_alike;
use super::{Environment, Planner};
use crate::datum::Type;
use crate::error::{Result, bail};
use crate::plan::{
    Estimate, Expr, Field, Operator, Plan, Query, Slot, SortKey, cannot_fail, slots_of,
};
use crate::syntax::ast::SetOperator;

pub(super) use self::tree::SetTree;

/// A set operation whose sides are not planned yet.
struct SetOperation {
    operator: SetOperator,
    is_all: bool,
    sides: [Opaque; 2],
    fields: Vec<Arc<Field>>,
}

impl Planner<'_> {
    pub(super) fn set_operations(&mut self, tree: SetTree) -> Result<Opaque> {
        let columns = tree.columns()?;
        Ok(self.set_operations_as(tree, &columns))
    }

    /// Returns the result of a tree in new slots, with the names and types of `columns`. A single side stays as it is.
    pub(super) fn set_operations_as(&mut self, tree: SetTree, columns: &[Arc<Field>]) -> Opaque {
        if let SetTree::Side(only) = tree {
            return only;
        }
        let column = |it: &Arc<Field>| self.field(&it.name, (it.ty.clone(), it.strength));
        SetOperation::of(tree, &Vec::from_iter(columns.iter().map(column)), false)
    }
}

impl SetOperation {
    /// All operations of the tree fill the same slots, so a row is converted and copied only once. With `may_repeat`, the
    /// consumer removes repeats, so a union need not look its rows up too.
    fn of(tree: SetTree, fields: &[Arc<Field>], may_repeat: bool) -> Opaque {
        let (operator, is_all, sides) = match tree {
            SetTree::Side(side) => return side,
            SetTree::Operation { operator, is_all, sides } => (operator, is_all, *sides),
        };
        let sides = sides.map(|tree| SetOperation::of(tree, fields, !is_all));
        let is_all = is_all || may_repeat && operator == SetOperator::Union;
        let operation = SetOperation { operator, is_all, sides, fields: fields.to_vec() };
        (fields.to_vec(), Box::new(operation))
    }
}

impl Unplanned for SetOperation {
    fn take(&mut self, environment: &Environment<'_>, condition: Expr) -> Option<Expr> {
        let compares_rows = !self.is_all || self.operator != SetOperator::Union;
        if compares_rows && !treats_equal_values_alike(&condition) {
            return Some(condition);
        }
        let taken = self.sides.each_mut().map(|(own, side)| {
            translated(&condition, &self.fields, own)
                .is_some_and(|it| side.take(environment, it).is_none())
        });
        (taken != [true; 2]).then_some(condition)
    }

    fn copy(&self, environment: &Environment<'_>) -> Option<Box<dyn Unplanned>> {
        let [left, right] =
            self.sides.each_ref().map(|(own, it)| Some((own.clone(), it.copy(environment)?)));
        let (sides, fields) = ([left?, right?], self.fields.clone());
        Some(Box::new(SetOperation { sides, fields, ..*self }))
    }

    fn estimate(&self, environment: &Environment<'_>) -> Option<Estimate> {
        let [left, right] = self.sides.each_ref().map(|it| it.1.estimate(environment));
        let (left, right) = left.zip(right)?;
        let added = if self.operator == SetOperator::Union { right.rows } else { 0.0 };
        Some(Estimate { rows: left.rows + added, cost: left.cost + right.cost })
    }

    fn is_set_operation(&self) -> bool {
        true
    }

    fn keep_first(&mut self, first: First<'_>) {
        let slots = slots_of(&self.fields);
        // A key is computed twice, and must not warn twice.
        let is_plain = |SortKey { expr, .. }: &SortKey| {
            cannot_fail(expr) && expr.slots().iter().all(|it| slots.contains(it))
        };
        if self.operator != SetOperator::Union || !first.order.iter().all(is_plain) {
            return;
        }
        let is_distinct = first.is_distinct || !self.is_all;
        for (own, side) in &mut self.sides {
            let key = |it: &SortKey| {
                Some(SortKey { expr: translated(&it.expr, &self.fields, own)?, ..*it })
            };
            // A conversion could make different rows equal.
            let keeps_rows_apart =
                own.iter().zip(&self.fields).all(|(a, b)| is_alike(&a.ty, &b.ty));
            if let Some(order) = first.order.iter().map(key).collect::<Option<Vec<_>>>()
                && (keeps_rows_apart || !is_distinct)
            {
                side.keep_first(First { order: &order, count: first.count, is_distinct });
            }
        }
    }

    fn keep_columns(&mut self, read: &[Slot]) {
        if self.operator != SetOperator::Union || !self.is_all {
            return;
        }
        for (own, side) in &mut self.sides {
            let mut fields = self.fields.iter();
            own.retain(|_| fields.next().is_some_and(|it| read.contains(&it.slot)));
            side.keep_columns(&slots_of(own));
        }
        self.fields.retain(|it| read.contains(&it.slot));
    }

    fn plan(self: Box<Self>, environment: &Environment<'_>) -> Plan {
        let SetOperation { operator, is_all, sides, fields } = *self;
        let [left, right] = sides.map(|side| match Query::of(side, environment) {
            query if slots_of(&query.fields) == slots_of(&fields) => query.plan,
            query => project(query, &fields),
        });
        let distinct = |plan: Plan| {
            if is_all {
                plan
            } else {
                plan.then(Operator::Distinct { slots: slots_of(&fields), kept: slots_of(&fields) })
            }
        };
        let (right, slots) = (Box::new(right), slots_of(&fields));
        let set = |left| Plan::Set { operator, left: Box::new(left), right, slots };
        if operator == SetOperator::Union { distinct(set(left)) } else { set(distinct(left)) }
    }
}

/// Returns a condition on the columns of a result as one on those of a side, if they hold the same values.
fn translated(condition: &Expr, result: &[Arc<Field>], side: &[Arc<Field>]) -> Option<Expr> {
    condition.rewrite(&mut |leaf| match leaf {
        Expr::Field(field) => {
            let Some(at) = result.iter().position(|it| it.slot == field.slot) else {
                return Some(leaf.clone());
            };
            is_alike(&side[at].ty, &field.ty).then(|| Expr::Field(side[at].clone()))
        }
        Expr::Parameter(..) => Some(leaf.clone()),
        _ => None,
    })
}

/// Whether the values of a side's column stay as they are in the result.
fn is_alike(side: &Type, result: &Type) -> bool {
    match (side, result) {
        (Type::Null, _) | (Type::Int(_), Type::Int(_)) | (Type::Unsigned(_), Type::Unsigned(_)) => {
            true
        }
        (Type::Text(_, one), Type::Text(_, other)) => one == other,
        (one, other) => one == other,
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

pub(super) fn converted(from: &[Arc<Field>], to: &[Arc<Field>]) -> Vec<Expr> {
    from.iter().zip(to).map(|(from, to)| unified(Expr::Field(from.clone()), &to.ty)).collect()
}

/// Returns a plan that puts the rows of a query into other fields.
pub(super) fn project(mut query: Query, fields: &[Arc<Field>]) -> Plan {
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

pub(super) fn same_width(one: usize, other: usize) -> Result<()> {
    if one != other {
        bail!(ColumnCount, "The used SELECT statements have a different number of columns");
    }
    Ok(())
}
