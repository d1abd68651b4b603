//! References to common table expressions.
//!
//! Each reference is planned by itself, so that conditions, keys and limits reach into it. The references share one
//! computation of the rows instead if that draws random values, or if several would each group or sort all rows. Both show
//! only while the statement is planned, so planning then [begins again](Planner::statement).

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

use super::access::Wanted;
use super::cost::COMPARED_ROW;
use super::join::{Opaque, Relation, Unplanned};
use super::source::Rows;
use super::{Environment, Planner};
use crate::error::Result;
use crate::plan::{
    Estimate, Expr, Field, Operator, Plan, Query, Slot, Statement, Subquery, Test, slots_of,
};
use crate::syntax::ast::{self, SetOperator};

/// An uncorrelated reference whose query is not merged into the join around it.
pub(super) struct Reference {
    cte: Arc<ast::Cte>,
    /// Identifies the `WITH` clause that declared it. A view that is used twice declares its expressions twice.
    declared_at: usize,
    /// The maximum over all plans that were made for this reference.
    reading: Cell<Reading>,
}

/// The rows that a plan for a reference computes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Reading {
    /// The plan has a condition or a limit, or it only scans and joins. Sharing would save little.
    Some,
    /// The plan groups, sorts or deduplicates all rows.
    All,
    /// The plan looks up a key for each outer row, and computes all rows only as a fallback.
    Lookups,
}

/// The query of a reference, which reports how it was planned.
struct Observed {
    query: Box<dyn Unplanned>,
    reference: Rc<Reference>,
    has_conditions: bool,
}

/// A reference that reads shared rows into its slots.
#[derive(Clone)]
struct Shared {
    rows: Arc<Subquery>,
    slots: Vec<Slot>,
}

impl Planner<'_> {
    /// Plans a statement, and begins again if some references have to share their rows.
    pub(crate) fn statement(&mut self, data: &ast::Data) -> Result<Statement> {
        loop {
            let statement = self.statement_once(data)?;
            let repeated =
                if self.shared_ctes.is_empty() { self.repeated_ctes() } else { Vec::new() };
            if self.redrawn_ctes.is_empty() && repeated.is_empty() {
                return Ok(statement);
            }
            let shared_ctes = [&self.shared_ctes[..], &self.redrawn_ctes, &repeated].concat();
            let omitted_figures = self.omitted_figures.as_ref().map(|_| Vec::new());
            *self = Planner { shared_ctes, omitted_figures, ..Planner::new(self.environment) };
        }
    }

    /// Returns the common table expressions of which several references compute all rows.
    fn repeated_ctes(&self) -> Vec<Arc<ast::Cte>> {
        let mut whole: Vec<_> =
            self.cte_references.iter().filter(|it| it.reading.get() == Reading::All).collect();
        let declaration = |it: &Reference| (it.declared_at, Arc::as_ptr(&it.cte));
        whole.sort_by_key(|it| declaration(it));
        let alike = whole.chunk_by(|a, b| declaration(a) == declaration(b));
        alike.filter(|it| it.len() > 1).map(|it| it[0].cte.clone()).collect()
    }

    /// Resolves a reference to the common table expression at a position.
    pub(super) fn cte_reference(&mut self, at: usize, alias: &str) -> Result<Rows> {
        let (entry, draws) = (self.ctes[at].clone(), self.draws);
        if let Some(row) = &entry.current_row {
            return self.current_row(&entry, row, alias);
        }
        if self.shared_ctes.contains(&entry.cte) {
            let rows = self.opaque(alias, &[], |planner| planner.shared_cte(at));
            // These rows are the same wherever they are read.
            self.draws = draws;
            return rows;
        }
        let is_select = matches!(entry.cte.query.body, ast::Body::Select(_));
        let (mut join, fields) = if !self.scopes.is_empty() || entry.cte.is_recursive && !is_select
        {
            self.opaque(alias, &[], |planner| planner.cte(at))?
        } else {
            // It sees only the names that were visible at its definition.
            let later = self.ctes.split_off(at);
            let rows = self.derived(&entry.cte.query, alias, &entry.cte.columns);
            self.ctes.extend(later);
            rows?
        };
        if self.draws > draws && std::mem::replace(&mut self.ctes[at].has_drawn, true) {
            self.redrawn_ctes.push(entry.cte.clone());
        }
        if let [Relation::Derived { query, outer, .. }] = &mut join.relations[..]
            && outer.is_empty()
        {
            let (declared_at, reading) = (entry.declared_at, Reading::Some.into());
            let reference = Rc::new(Reference { cte: entry.cte, declared_at, reading });
            self.cte_references.push(reference.clone());
            let own = std::mem::replace(query, Box::new(Plan::unit()));
            *query = Box::new(Observed { query: own, reference, has_conditions: false });
        }
        Ok((join, fields))
    }

    /// The same for one whose rows all references share.
    fn shared_cte(&mut self, at: usize) -> Result<Opaque> {
        let rows = match self.ctes[at].shared.clone() {
            Some(rows) => rows,
            None => {
                let (rows, outer) = self.correlated(|planner| planner.cte(at))?;
                let estimate = rows.1.estimate(&self.environment);
                let rows = Subquery::new(Query::of(rows, &self.environment), Test::Rows);
                self.ctes[at].shared.insert(Arc::new(Subquery { outer, estimate, ..rows })).clone()
            }
        };
        self.references.extend(&rows.outer);
        let copy = |it: &Arc<Field>| {
            let slot = self.field(&it.name, (it.ty.clone(), it.strength)).slot;
            Arc::new(Field { slot, ..Field::clone(it) })
        };
        let fields: Vec<Arc<Field>> = rows.query.fields.iter().map(copy).collect();
        let slots = slots_of(&fields);
        Ok((fields, Box::new(Shared { rows, slots })))
    }
}

impl Reference {
    fn note(&self, plan: &Plan, is_narrowed: bool) {
        let reading = match is_narrowed {
            true if plan.begins_with_lookups() => Reading::Lookups,
            false if combines_rows(plan) => Reading::All,
            _ => Reading::Some,
        };
        self.reading.update(|it| it.max(reading));
    }
}

impl Unplanned for Observed {
    fn take(&mut self, environment: &Environment<'_>, condition: Expr) -> Option<Expr> {
        let left = self.query.take(environment, condition);
        self.has_conditions |= left.is_none();
        left
    }

    fn copy(&self, environment: &Environment<'_>) -> Option<Box<dyn Unplanned>> {
        let (query, reference) = (self.query.copy(environment)?, self.reference.clone());
        Some(Box::new(Observed { query, reference, ..*self }))
    }

    fn estimate(&self, environment: &Environment<'_>) -> Option<Estimate> {
        self.query.estimate(environment)
    }

    fn ignore_order(&mut self) {
        self.query.ignore_order();
    }

    fn keep_columns(&mut self, read: &[Slot]) {
        self.query.keep_columns(read);
    }

    fn plan_for(
        self: Box<Self>,
        environment: &Environment<'_>,
        wanted: Wanted<'_>,
    ) -> (Plan, bool) {
        let (plan, is_ordered) = self.query.plan_for(environment, wanted);
        let stops_early = wanted.limit.is_some() && is_ordered;
        self.reference.note(&plan, self.has_conditions || stops_early);
        (plan, is_ordered)
    }

    fn plan(self: Box<Self>, environment: &Environment<'_>) -> Plan {
        let plan = self.query.plan(environment);
        self.reference.note(&plan, self.has_conditions);
        plan
    }
}

impl Unplanned for Shared {
    fn take(&mut self, _: &Environment<'_>, condition: Expr) -> Option<Expr> {
        Some(condition)
    }

    fn copy(&self, _: &Environment<'_>) -> Option<Box<dyn Unplanned>> {
        Some(Box::new(self.clone()))
    }

    fn estimate(&self, _: &Environment<'_>) -> Option<Estimate> {
        self.rows.estimate.map(|it| Estimate { cost: COMPARED_ROW * it.rows, ..it })
    }

    fn plan(self: Box<Self>, _: &Environment<'_>) -> Plan {
        Plan::Shared { rows: self.rows, slots: self.slots }
    }
}

/// Whether a plan reads all rows of groups, windows, a comparison of rows or a recursion.
fn combines_rows(plan: &Plan) -> bool {
    match plan {
        Plan::Unary(
            _,
            Operator::Group { .. }
            | Operator::Distinct { .. }
            | Operator::Window { .. }
            | Operator::Sort { .. },
        )
        | Plan::Set { operator: SetOperator::Intersect | SetOperator::Except, .. }
        | Plan::Recursive { .. } => true,
        Plan::Unary(_, Operator::Hash(hash)) if hash.lookup.is_some() => false,
        _ => plan.inputs().any(combines_rows),
    }
}
