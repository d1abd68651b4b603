//! The mode `ONLY_FULL_GROUP_BY`: a grouped query may only show what has one value in each group.
//!
//! That is true of the keys of the group, and of all columns that depend on them through unique keys and equalities.

use std::collections::BTreeSet;

use super::join::{Join, Relation};
use crate::datum::Type;
use crate::error::{Result, bail};
use crate::plan::{Expr, Slot};
use crate::syntax::ast::Comparison;

/// The expressions by which rows are merged, and the columns that may still differ between the merged rows.
pub(super) struct Grouping {
    /// As text, by which expressions are compared.
    keys: Vec<String>,
    varying: BTreeSet<Slot>,
}

impl Grouping {
    /// For `GROUP BY`, or for aggregates without it.
    pub(super) fn of_groups(join: &Join, keys: &[Expr]) -> Grouping {
        let mut grouping = Grouping::of_distinct(join, keys);
        loop {
            let before = grouping.varying.len();
            grouping.follow_dependencies(join, &join.slots());
            if grouping.varying.len() == before {
                return grouping;
            }
        }
    }

    /// For `DISTINCT`, where MySQL follows no dependencies.
    pub(super) fn of_distinct(join: &Join, keys: &[Expr]) -> Grouping {
        let fixed: BTreeSet<Slot> = keys.iter().filter_map(Expr::as_slot).collect();
        let varying = join.slots().into_iter().filter(|it| !fixed.contains(it)).collect();
        Grouping { keys: keys.iter().map(Expr::to_string).collect(), varying }
    }

    /// Fails if an expression can have several values in a group.
    pub(super) fn check(&self, expr: &Expr) -> Result<()> {
        if self.is_fixed(expr) || self.keys.contains(&expr.to_string()) {
            return Ok(());
        }
        match expr {
            Expr::Call(function, ..) if function.name() == "any_value" => Ok(()),
            Expr::Subquery(subquery, row)
                if !subquery.outer.iter().any(|it| self.varying.contains(it)) =>
            {
                row.iter().try_for_each(|it| self.check(it))
            }
            Expr::Field(_) | Expr::Subquery(..) => bail!(
                NotGrouped,
                "'{expr}' is neither grouped nor aggregated; this is incompatible with sql_mode=only_full_group_by"
            ),
            _ => expr.children().iter().try_for_each(|it| self.check(it)),
        }
    }

    fn is_fixed(&self, expr: &Expr) -> bool {
        !expr.slots().iter().any(|it| self.varying.contains(it))
    }

    /// Takes one step. The conditions of an outer join say nothing about other slots than its `own`.
    fn follow_dependencies(&mut self, join: &Join, own: &[Slot]) {
        for condition in &join.conditions {
            let Expr::Compare(Comparison::Eq, pair) = condition else { continue };
            for (column, value) in [(&pair[0], &pair[1]), (&pair[1], &pair[0])] {
                if let Some(slot) =
                    column_of(column).filter(|it| own.contains(it) && self.is_fixed(value))
                {
                    self.varying.remove(&slot);
                }
            }
        }
        for relation in &join.relations {
            let is_one_row = match relation {
                Relation::Table(source) => source.table.keys().any(|(_, key, is_unique)| {
                    let is_fixed = |at: &usize| {
                        let column = &source.table.columns[*at];
                        // A unique key admits JSON documents that are equal but have different texts.
                        column.is_not_null
                            && column.ty != Type::Json
                            && !self.varying.contains(&(source.first + at))
                    };
                    is_unique && key.iter().all(is_fixed)
                }),
                // Its keys are not known, so any column may be one.
                Relation::Derived { slots, .. } => {
                    slots.iter().any(|it| !self.varying.contains(it))
                }
                Relation::Optional(inner) => {
                    self.follow_dependencies(inner, &inner.slots());
                    false
                }
            };
            if is_one_row {
                for slot in relation.slots() {
                    self.varying.remove(&slot);
                }
            }
        }
    }
}

/// Returns the slot of a column that a comparison may have converted.
fn column_of(operand: &Expr) -> Option<Slot> {
    match operand {
        Expr::Collate(column, ..) | Expr::Read(column, ..) => column.as_slot(),
        other => other.as_slot(),
    }
}
