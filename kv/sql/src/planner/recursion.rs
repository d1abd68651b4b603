//! Recursive common table expressions.
//!
//! The recursive step runs for one row at a time, and reads that row as a subquery reads its outer query. That gives the
//! right result only where MySQL allows the recursive table: once, in the `FROM` of a block that combines no rows.

use std::sync::Arc;

use super::Planner;
use super::join::{Join, Opaque, Relation, planned};
use super::scope::{CteEntry, renamed};
use super::set_operation::{SetTree, converted, project, same_width};
use super::stages::Stages;
use crate::datum::Type;
use crate::error::{Error, Result, bail, error};
use crate::plan::{Field, Plan, Query, Slot, slots_of};
use crate::syntax::ast::{Body, SetLink, SetOperator, Source};

impl Planner<'_> {
    /// Plans a chain that ends with a `UNION`.
    pub(super) fn recursive(
        &mut self,
        entry: &CteEntry,
        first: &Body,
        links: &[SetLink],
    ) -> Result<Opaque> {
        let is_step =
            |it: &&SetLink| it.operator == SetOperator::Union && names(&it.side, &entry.cte.name);
        let count = links.iter().rev().take_while(is_step).count().max(1);
        let (anchors, steps) = links.split_at(links.len() - count);
        let SetLink { operator, is_all, .. } = steps[count - 1];
        if is_all && steps.iter().any(|it| !it.is_all) {
            return Err(Error::unsupported(
                "UNION DISTINCT and then UNION ALL in a recursive query",
            ));
        }
        let anchor = self.set_tree(first, anchors)?;
        let widened = |ty: &Type| if *ty == Type::Null { Type::TEXT } else { ty.widened() };
        let columns = anchor.columns()?;
        let fields: Vec<_> =
            columns.iter().map(|it| self.field(&it.name, (widened(&it.ty), it.strength))).collect();
        let fields = renamed(&fields, "", &entry.cte.columns)?;
        self.ctes.push(CteEntry { current_row: Some(fields.clone()), ..entry.clone() });
        let reads = self.recursive_reads.len();
        let (step, outer) =
            self.correlated(|planner| planner.set_tree(&steps[0].side, &steps[1..]))?;
        self.recursive_reads.truncate(reads);
        self.ctes.pop();
        if !outer.contains(&fields[0].slot) {
            let sides = Box::new([anchor, step]);
            return self.set_operations(SetTree::Operation { operator, is_all, sides });
        }
        same_width(fields.len(), step.columns()?.len())?;
        let [anchor, step] = [anchor, step].map(|tree| {
            let rows = self.set_operations_as(tree, &fields);
            Query::of(rows, &self.environment)
        });
        let plan = Plan::Recursive {
            anchor: Box::new(project(anchor, &fields)),
            derived: converted(&step.fields, &fields),
            step: Box::new(step.plan),
            slots: slots_of(&fields),
            is_distinct: !is_all,
        };
        Ok(planned(Query { plan, fields }))
    }

    /// Resolves the recursive table within its own step. It is no relation of the join.
    pub(super) fn current_row(
        &mut self,
        entry: &CteEntry,
        row: &[Arc<Field>],
        alias: &str,
    ) -> Result<(Join, Vec<Arc<Field>>)> {
        if self.scopes.len() > entry.scopes {
            return Err(misplaced_table());
        }
        self.recursive_reads.extend(slots_of(row));
        self.references.extend(slots_of(row));
        Ok((Join::default(), renamed(row, alias, &[])?))
    }
}

/// Whether a `SELECT` has a common table expression in its own `FROM`.
fn names(body: &Body, cte: &str) -> bool {
    fn has(source: &Source, cte: &str) -> bool {
        match source {
            Source::Table { name, .. } => name.database.is_none() && name.table == cte,
            Source::Derived { .. } => false,
            Source::Join { left, right, .. } => has(left, cte) || has(right, cte),
        }
    }
    matches!(body.without_parentheses(), Body::Select(it) if it.from.iter().any(|it| has(it, cte)))
}

pub(super) fn misplaced_table() -> Error {
    error!(
        RecursiveReference,
        "In a recursive query block, the recursive table must be referenced only once, and not in any subquery"
    )
}

/// Adds the recursive table, if it has slots here, to the inner side of an outer join. A condition that rejects its nulls
/// then turns that join into an inner one, which MySQL allows.
pub(super) fn add_row(inner: &mut Join, row: &[Slot]) {
    if !row.is_empty() && !inner.slots().contains(&row[0]) {
        let (query, slots) = (Box::new(Plan::unit()), row.to_vec());
        inner.relations.push(Relation::Derived { query, outer: slots.clone(), slots });
    }
}

/// Checks a `SELECT` that reads the recursive table with these slots.
pub(super) fn check_block(block: &mut Stages, row: &[Slot]) -> Result<()> {
    if row[1..].contains(&row[0]) {
        return Err(misplaced_table());
    }
    block.join.tighten();
    let is_optional =
        |it: &Relation| matches!(it, Relation::Optional(_)) && it.slots().contains(&row[0]);
    if block.join.relations.iter().any(is_optional) {
        bail!(
            RecursiveJoin,
            "In a recursive query block, the recursive table must not be in the right argument of a LEFT JOIN"
        );
    }
    if block.is_grouped || !block.windows.is_empty() {
        bail!(
            RecursiveAggregate,
            "A recursive query block can contain neither aggregation nor window functions"
        );
    }
    if block.is_distinct || block.slice.count.is_some() {
        return Err(Error::unsupported("LIMIT or SELECT DISTINCT in a recursive query block"));
    }
    Ok(())
}
