//! From the tree of a statement to its plan: [`Planner`] resolves names, derives types and checks privileges;
//! [`join`] and [`access`] choose the order of tables and their indexes: by [`cost`] if the tables have statistics,
//! and otherwise by rules. [`reuse`] tells for which later executions a plan is right.

mod access;
mod alternatives;
mod assignment;
mod collation;
mod comparison;
mod conversion;
mod cost;
mod cte;
mod destination;
mod equality;
mod folding;
mod grouping;
mod join;
mod operand;
mod order;
mod overload;
mod pattern;
mod peek;
mod quotient;
mod renumbering;
mod reuse;
mod safe_updates;
mod scope;
mod selected;
mod semijoin;
mod simplify;
mod stages;
mod system;
mod transitive;

mod aggregate;
mod call;
mod expression;
mod found_rows;
mod indexed;
mod load;
mod parameter;
mod predicate;
mod presort;
mod query;
mod recursion;
mod rollup;
mod select;
mod set_operation;
mod source;
mod subquery;
mod upsert;
mod view;
mod volatile;
mod window;
mod write;
mod zone;

use std::rc::Rc;
use std::sync::Arc;

use chrono::NaiveDateTime;
use client::Timestamp;

use crate::catalog::{AllStatistics, Catalog, Name, Table, Tables, User, View};
use crate::datum::{Collation, Type, Value, Zone};
use crate::error::{Result, bail};
use crate::mode::SqlMode;
use crate::plan::{Expr, Field, Slot, TableRef};
use crate::syntax::ast::{Cte, Strength};
use destination::Destination;
use scope::{CteEntry, Scope};

pub(crate) use conversion::Conversion;
pub(crate) use peek::Peek;
pub(crate) use reuse::{Dependencies, Guard};
pub(crate) use scope::renamed;
pub(crate) use system::{Subjects, SystemTable};

/// Limits of a plan, in which views and common table expressions are expanded.
const DEPTH_MAX: usize = 1200;
const NODES_MAX: usize = 2 << 20;
const QUERIES_MAX: usize = 2048;
const SIBLING_QUERIES_MAX: usize = 16 << 10;

/// The context in which the names of a statement are resolved.
#[derive(Clone, Copy)]
pub(crate) struct Environment<'a> {
    pub(crate) catalog: &'a Catalog,
    /// The tables of the session, which hide those of the catalog.
    pub(crate) temporary: &'a Tables,
    /// The user whose privileges are checked: within a view, its definer.
    pub(crate) user: &'a User,
    pub(crate) database: Option<&'a str>,
    /// Missing ones are null.
    pub(crate) parameters: &'a [Value],
    /// Looks up a variable, or a function of the session such as `user()`.
    pub(crate) variable: &'a dyn Fn(&str) -> Option<Value>,
    pub(crate) system_table: &'a dyn Fn(&str, &Subjects) -> Result<Option<SystemTable>>,
    /// In UTC.
    pub(crate) now: NaiveDateTime,
    pub(crate) zone: Zone,
    /// The collation of literals: `collation_connection`.
    pub(crate) collation: Collation,
    pub(crate) mode: SqlMode,
    /// The snapshot that will be read. Younger indexes are not used.
    pub(crate) read_ts: Timestamp,
    /// Whether all that the transaction reads can make it fail.
    pub(crate) is_serializable: bool,
    pub(crate) statistics: &'a AllStatistics,
    pub(crate) dependencies: &'a Dependencies,
}

impl<'a> Environment<'a> {
    pub(crate) fn table(&self, name: &Name) -> Result<&'a Arc<Table>> {
        self.temporary.get(name).map_or_else(|| self.catalog.table(name), Ok)
    }
}

/// Plans one statement.
pub(crate) struct Planner<'a> {
    environment: Environment<'a>,
    /// The number of slots so far.
    pub(crate) slots: usize,
    /// The queries that are being planned, outermost first.
    scopes: Vec<Scope>,
    ctes: Vec<CteEntry>,
    /// The slots of all names that were resolved so far.
    references: Vec<Slot>,
    /// The row that `VALUES(column)` reads.
    inserted: Option<TableRef>,
    /// The fields of a file that are named as variables.
    loaded: Vec<Arc<Field>>,
    /// The columns that the `WHERE` of the innermost query compares with text.
    demands: system::Demands,
    /// The slots of the [figures](system) of `information_schema` that were not asked for; `None` if they are fetched.
    omitted_figures: Option<Vec<Slot>>,
    /// The innermost view whose query is being planned.
    view: Option<&'a View>,
    /// Whether an expression of a table's definition is being planned.
    is_in_catalog: bool,
    /// Collects the meaning of names while a view is created.
    expansion: Option<view::Expansion>,
    /// The receiver of the rows of the next `SELECT` that is planned.
    destination: Destination,
    /// The number of calls of `RAND` and the like so far, except those in rows that are computed only once.
    random_calls: usize,
    /// The number of all such calls, except those in shared rows.
    draws: usize,
    /// The common table expressions whose references share their rows, and those that have turned out to need that.
    shared_ctes: Vec<Arc<Cte>>,
    redrawn_ctes: Vec<Arc<Cte>>,
    cte_references: Vec<Rc<cte::Reference>>,
    /// The slots of the recursive tables that were named so far, within the steps that are being planned.
    recursive_reads: Vec<Slot>,
    depth: usize,
    nodes: usize,
    /// The queries, joins and windows that may run within each other, and those in the smaller sides of set operations.
    queries: usize,
    sibling_queries: usize,
    /// The number of references to tables.
    pub(crate) tables: usize,
    /// Whether a query has `FOR UPDATE`.
    pub(crate) locks_exclusively: bool,
}

impl<'a> Planner<'a> {
    pub(crate) fn new(environment: Environment<'a>) -> Planner<'a> {
        let (scopes, ctes, references) = (Vec::new(), Vec::new(), Vec::new());
        Planner {
            environment,
            slots: 0,
            scopes,
            ctes,
            references,
            inserted: None,
            loaded: Vec::new(),
            demands: Vec::new(),
            omitted_figures: None,
            view: None,
            is_in_catalog: false,
            expansion: None,
            destination: Destination::Query,
            random_calls: 0,
            draws: 0,
            shared_ctes: Vec::new(),
            redrawn_ctes: Vec::new(),
            cte_references: Vec::new(),
            recursive_reads: Vec::new(),
            depth: 0,
            nodes: 0,
            queries: 0,
            sibling_queries: 0,
            tables: 0,
            locks_exclusively: false,
        }
    }

    /// Returns a measure of the plan's memory.
    pub(crate) fn size(&self) -> usize {
        self.nodes + self.slots
    }

    /// Allocates a slot.
    fn field(&mut self, name: &str, (ty, strength): (Type, Strength)) -> Arc<Field> {
        self.slots += 1;
        Arc::new(Field {
            slot: self.slots - 1,
            ty,
            strength,
            name: name.to_owned(),
            ..Field::default()
        })
    }

    /// Plans a node below the current one.
    fn descend<T>(&mut self, plan: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.nodes += 1;
        if self.depth == DEPTH_MAX
            || self.nodes + self.slots > NODES_MAX
            || self.queries > QUERIES_MAX
            || self.sibling_queries > SIBLING_QUERIES_MAX
        {
            bail!(TooComplex, "The statement is too complex, or a view refers to itself");
        }
        if self.nodes.is_multiple_of(1024) {
            crate::fiber::share();
        }
        self.depth += 1;
        let planned = plan(self);
        self.depth -= 1;
        planned
    }

    /// Copies an expression, which counts towards the size of the plan.
    fn copy(&mut self, expr: &Expr) -> Result<Expr> {
        expr.walk(&mut |_| self.nodes += 1);
        self.references.extend(expr.slots());
        self.descend(|_| Ok(expr.clone()))
    }

    /// Plans with the names of a scope, and returns the scope, too.
    fn within<T>(
        &mut self,
        scope: Scope,
        plan: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<(T, Scope)> {
        self.scopes.push(scope);
        let planned = plan(self)?;
        Ok((planned, self.scopes.pop().unwrap_or_default()))
    }

    /// Plans a part of a statement, and returns the slots outside of it that it reads, too.
    fn correlated<T>(
        &mut self,
        plan: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<(T, Vec<Slot>)> {
        let (first, start) = (self.slots, self.references.len());
        let planned = plan(self)?;
        // The part may have added aggregates to the queries around it.
        let hosted = self.scopes.iter().flat_map(|it| &it.aggregates).map(|it| it.result.slot);
        let is_outer = |slot: &Slot| *slot < first || hosted.clone().any(|it| it == *slot);
        let mut outer: Vec<Slot> = self.references.drain(start..).filter(is_outer).collect();
        outer.sort_unstable();
        outer.dedup();
        self.references.extend(&outer);
        Ok((planned, outer))
    }
}
