//! Outer joins that are none. ORMs write `LEFT JOIN` for every relation, and its inner side could never be read first.

use super::{Join, RELATIONS_MAX, Relation};
use crate::plan::{Expr, Slot, Test};
use crate::planner::Environment;
use crate::planner::access::{self, Wanted};
use crate::syntax::ast::Comparison;

impl Join {
    /// Turns each outer join into an inner one if a condition drops the rows that it fills with nulls.
    pub(in crate::planner) fn tighten(&mut self) {
        while let Some(at) = self.relations.iter().position(|it| self.needs_partner(it)) {
            let Relation::Optional(inner) = self.relations.remove(at) else { return };
            self.relations.splice(at..at, inner.relations);
            self.conditions.splice(..0, inner.conditions);
        }
    }

    /// Removes each outer join of which nothing is `read`, if it adds at most one row or repeated rows do not count.
    pub(super) fn prune(
        &mut self,
        environment: &Environment<'_>,
        read: &[Slot],
        counts_repeats: bool,
    ) {
        let counts_repeats = counts_repeats || self.conditions.iter().any(Expr::is_volatile);
        // A later one may be the only reader of an earlier one.
        for at in (0..self.relations.len()).rev() {
            let only_repeats = !counts_repeats && self.relations[at].is_optional_tables();
            if !only_repeats && !self.relations[at].is_optional_row(environment) {
                continue;
            }
            let relation = self.relations.remove(at);
            let own = relation.slots();
            if read.iter().chain(&self.read_slots()).any(|it| own.contains(it)) {
                self.relations.insert(at, relation);
            }
        }
    }

    /// Whether a condition after this outer join is `IS NULL` of a column that no partner has null in.
    pub(super) fn fails_with_partner(&self, condition: &Expr) -> bool {
        let (Expr::Call(function, operand, _), [Relation::Table(source)]) =
            (condition, &self.relations[..])
        else {
            return false;
        };
        let is_never_null = |slot: Slot| {
            source.columns().contains(&slot)
                && (source.table.columns[slot - source.first].is_not_null
                    || self.conditions.iter().any(|it| rejects_nulls(it, &[slot])))
        };
        function.name() == "isnull" && operand[0].as_slot().is_some_and(is_never_null)
    }

    fn needs_partner(&self, relation: &Relation) -> bool {
        let Relation::Optional(inner) = relation else { return false };
        let slots = inner.slots();
        self.relations.len() + inner.relations.len() <= RELATIONS_MAX
            && !inner.conditions.iter().any(Expr::is_volatile)
            && self.conditions.iter().any(|it| rejects_nulls(it, &slots))
    }
}

impl Relation {
    /// Whether it is the inner side of an outer join that reads only tables, and has no effects.
    fn is_optional_tables(&self) -> bool {
        let Relation::Optional(Join { relations, conditions }) = self else { return false };
        relations.iter().all(|it| matches!(it, Relation::Table(_)) || it.is_optional_tables())
            && !conditions.iter().any(Expr::is_volatile)
    }

    /// Whether it is the inner side of an outer join that finds its row by a unique key, and has no effects.
    fn is_optional_row(&self, environment: &Environment<'_>) -> bool {
        let Relation::Optional(Join { relations, conditions }) = self else { return false };
        let [Relation::Table(table)] = &relations[..] else { return false };
        let is_plain = |condition: &&Expr| matches!(condition, Expr::Compare(Comparison::Eq, pair) if pair[0].ty().has_keys_of(&pair[1].ty()));
        let plain: Vec<&Expr> = conditions.iter().filter(is_plain).collect();
        !conditions.iter().any(Expr::is_volatile)
            && access::choose(environment, table, &plain, Wanted::default()).0.is_one_row()
    }
}

/// Whether a condition cannot be true if all of some slots are null.
fn rejects_nulls(condition: &Expr, slots: &[Slot]) -> bool {
    match condition {
        Expr::And(parts) => parts.iter().any(|it| rejects_nulls(it, slots)),
        Expr::Or(parts) => parts.iter().all(|it| rejects_nulls(it, slots)),
        Expr::Subquery(subquery, row) if matches!(subquery.test, Test::Any(_)) => {
            row.iter().any(|it| is_null(it, slots))
        }
        Expr::Call(not, operand, _) if not.name() == "not" => match &operand[..] {
            [Expr::Call(test, tested, _)] if test.name() == "isnull" => is_null(&tested[0], slots),
            _ => is_null(condition, slots),
        },
        _ => is_null(condition, slots),
    }
}

/// Whether an expression is null if all of some slots are.
fn is_null(expr: &Expr, slots: &[Slot]) -> bool {
    let any = |parts: &[Expr]| parts.iter().any(|it| is_null(it, slots));
    match expr {
        Expr::Field(field) => slots.contains(&field.slot),
        Expr::Compare(..)
        | Expr::Arithmetic(..)
        | Expr::In(..)
        | Expr::Cast(..)
        | Expr::Collate(..)
        | Expr::Read(..) => any(expr.children()),
        Expr::Call(function, arguments, _) if ["not", "like"].contains(&function.name()) => {
            any(&arguments[..arguments.len().min(2)])
        }
        _ => false,
    }
}
