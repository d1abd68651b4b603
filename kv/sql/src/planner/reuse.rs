//! The facts on which a plan relies, beyond the catalog and the settings: [`Dependencies`].
//!
//! A parameter is planned as a constant, since much depends on the value of one: `'7'` beside an integer, the pattern of
//! `LIKE`, a limit. Where a value is only compared with a column, added or stored, and the planner has left it as it is,
//! any other of its type would have led to the same plan. There the constant is replaced by a reference. So it is
//! after a simple [`Conversion`]. The other parameters stay part of the plan.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

use client::Timestamp;

use super::{Conversion, Environment, Peek, Planner, operand};
use crate::catalog::Column;
use crate::datum::{Charset, Type, Value};
use crate::error::Result;
use crate::plan::{Expr, search};
use crate::syntax::ast;

/// Maximum number of nodes that a statement copies or estimates again, and the number that a query itself counts as.
const SPENT_NODES_MAX: usize = 64 << 10;
const QUERY_NODES: usize = 64;

/// Maximum length of a list after `IN` whose items are references. They are compared one by one.
const LIST_MAX: usize = 16;

/// Records the parameters, statistics and snapshot on which a plan depends.
#[derive(Debug, Default)]
pub(crate) struct Dependencies {
    /// Whether it keeps all parameters as constants.
    keeps_constants: Cell<bool>,
    /// Whether it has read the time, a variable or `information_schema`.
    is_transient: Cell<bool>,
    /// For each parameter, the number of constants with its value.
    constants: RefCell<Vec<usize>>,
    /// The parameters that are compared with a column of a narrower character set, in which they must fit.
    charsets: RefCell<BTreeMap<usize, Charset>>,
    /// The further parameters, which follow those of the statement.
    conversions: RefCell<Vec<Conversion>>,
    /// The first snapshot in which all its tables and indexes are complete.
    complete_since: Cell<Timestamp>,
    /// The ids of the tables for which it has asked for statistics.
    estimated: RefCell<BTreeSet<u64>>,
    /// The estimates that have read parameters, keyed by the parameters' positions and the estimated share.
    peeks: RefCell<BTreeMap<(Vec<usize>, u64), Peek>>,
    /// The work for estimates and second plans of nested queries so far.
    spent: Cell<usize>,
}

/// The values of a parameter for which a plan is right.
#[derive(Debug)]
pub(crate) enum Guard {
    Type(Type),
    Text(Charset),
    Value(Value),
}

impl Dependencies {
    /// Without `is_reused`, parameters stay constants.
    pub(crate) fn new(is_reused: bool) -> Dependencies {
        Dependencies { keeps_constants: Cell::new(!is_reused), ..Dependencies::default() }
    }

    pub(crate) fn note_transient(&self) {
        self.is_transient.set(true);
    }

    /// Records that the plan is made for the value of a parameter.
    pub(super) fn note_value(&self, at: usize) {
        let mut constants = self.constants.borrow_mut();
        let len = constants.len().max(at + 1);
        constants.resize(len, 0);
        constants[at] += 1;
    }

    pub(super) fn note_complete_since(&self, since: Timestamp) {
        self.complete_since.set(self.complete_since.get().max(since));
    }

    pub(super) fn note_estimated(&self, table: u64) {
        self.estimated.borrow_mut().insert(table);
    }

    /// Records an estimate from the parameters at some positions, unless it is known. The planner repeats many.
    pub(super) fn note_peek(
        &self,
        parameters: Vec<usize>,
        share: f64,
        peek: impl FnOnce() -> Peek,
    ) {
        self.peeks.borrow_mut().entry((parameters, share.to_bits())).or_insert_with(peek);
    }

    /// Accounts for another look at a nested query with some expressions. Returns `false` if there were too many, since their
    /// number could multiply with each level.
    pub(super) fn afford<'e>(&self, exprs: impl IntoIterator<Item = &'e Expr>) -> bool {
        let mut nodes = QUERY_NODES;
        exprs.into_iter().for_each(|it| it.walk(&mut |_| nodes += 1));
        self.spent.set(self.spent.get() + nodes);
        self.spent.get() <= SPENT_NODES_MAX
    }

    pub(crate) fn is_transient(&self) -> bool {
        self.is_transient.get()
    }

    pub(crate) fn complete_since(&self) -> Timestamp {
        self.complete_since.get()
    }

    pub(crate) fn take_estimated(&self) -> BTreeSet<u64> {
        self.estimated.take()
    }

    pub(crate) fn take_peeks(&self) -> Vec<Peek> {
        self.peeks.take().into_values().collect()
    }

    pub(crate) fn conversions(&self) -> Vec<Conversion> {
        self.conversions.borrow().clone()
    }

    pub(crate) fn guards(&self, parameters: &[Value]) -> Vec<Guard> {
        let constants = self.constants.borrow();
        let guard = |(at, value): (usize, &Value)| match constants.get(at) {
            Some(1..) => Guard::Value(value.clone()),
            _ if let Some(charset) = self.charsets.borrow().get(&at) => Guard::Text(*charset),
            _ => Guard::Type(Type::of(value)),
        };
        parameters.iter().enumerate().map(guard).collect()
    }
}

impl Guard {
    pub(crate) fn admits(&self, value: &Value) -> bool {
        match self {
            Guard::Type(ty) => Type::of(value) == *ty,
            Guard::Text(charset) => {
                matches!(value, Value::Text(text, _) if charset.restrict(text) == **text)
            }
            // Equal decimals may have different scales, and equal doubles different signs.
            Guard::Value(Value::Double(own)) => {
                matches!(value, Value::Double(it) if it.to_bits() == own.to_bits())
            }
            Guard::Value(own) => own == value && Type::of(own) == Type::of(value),
        }
    }
}

impl Environment<'_> {
    /// Returns the present value behind a reference.
    pub(super) fn parameter(&self, at: usize) -> Option<Value> {
        match at.checked_sub(self.parameters.len()) {
            None => Some(self.parameters[at].clone()),
            Some(further) => {
                self.dependencies.conversions.borrow().get(further)?.apply(self.parameters)
            }
        }
    }

    /// The same for a value for which the plan is then made.
    pub(super) fn fixed_parameter(&self, at: usize) -> Option<Value> {
        let source = match at.checked_sub(self.parameters.len()) {
            None => at,
            Some(further) => self.dependencies.conversions.borrow().get(further)?.source,
        };
        self.dependencies.note_value(source);
        self.parameter(at)
    }
}

impl Planner<'_> {
    fn may_refer(&self) -> bool {
        // The keys of `WITH ROLLUP` are recognized by their text, which must show the values.
        !self.has_rollup() && !self.environment.dependencies.keeps_constants.get()
    }

    /// Replaces the constant that a parameter has become by a reference, if it still has the parameter's value.
    pub(super) fn refer(&self, source: &ast::Expr, planned: &mut Expr) {
        let bare = match &*planned {
            Expr::Collate(bytes, Type::BYTES, ast::Strength::Literal) => bytes,
            other => other,
        };
        let (ast::Expr::Parameter(at, _), Expr::Constant(value)) = (source, bare) else { return };
        let environment = &self.environment;
        let Some(given) = environment.parameters.get(*at) else { return };
        let is_same = match given {
            // A narrower character set checks each value.
            Value::Text(..) if environment.collation.charset() != Charset::Utf8mb4 => false,
            _ => Guard::Value(given.clone().with_collation(value.collation())).admits(value),
        };
        if is_same && self.may_refer() {
            environment.dependencies.constants.borrow_mut()[*at] -= 1;
            *planned = Expr::Parameter(*at, Type::of(value));
        }
    }

    /// Does that for the constant to which the parameter at a position was converted beside a column.
    fn refer_converted(&self, at: usize, column: &Type, planned: &mut Expr) {
        let Environment { parameters, dependencies, zone, .. } = self.environment;
        if let Expr::Constant(value) = &*planned
            && self.may_refer()
            && let Some(conversion) = Conversion::new(at, Type::of(value), column, zone)
            && conversion.apply(parameters).as_ref() == Some(value)
        {
            dependencies.constants.borrow_mut()[at] -= 1;
            let mut conversions = dependencies.conversions.borrow_mut();
            *planned = Expr::Parameter(parameters.len() + conversions.len(), Type::of(value));
            conversions.push(conversion);
        }
    }

    /// Plans the value of a column if it is just `NOW()`, so that each execution has its own.
    pub(super) fn written_now(&self, value: &ast::Expr, column: &Column) -> Result<Option<Expr>> {
        let ast::Expr::Call(call) = value else { return Ok(None) };
        let digits = match call.arguments[..] {
            [] => 0,
            [ast::Expr::Literal(Value::Int(digits @ 0..=6))] => digits,
            _ => return Ok(None),
        };
        let is_now =
            matches!(&*call.name, "now" | "current_timestamp" | "localtime" | "localtimestamp")
                && call.over.is_none()
                && !call.is_distinct
                && call.order.is_empty();
        let is_deferred =
            is_now && column.ty.is_moment() && !self.environment.dependencies.keeps_constants.get();
        is_deferred
            .then(|| operand::call("written_now", vec![Expr::Constant(Value::Int(digits))]))
            .transpose()
    }

    /// Plans a number of branches. Among many, parameters stay constants, by which a [search tree](search) is sorted.
    pub(super) fn branches<T>(&mut self, count: usize, plan: impl FnOnce(&mut Self) -> T) -> T {
        if count >= search::BRANCHES_MIN { self.with_constants(plan) } else { plan(self) }
    }

    /// Plans something in which parameters stay constants.
    pub(super) fn with_constants<T>(&mut self, plan: impl FnOnce(&mut Self) -> T) -> T {
        let before = self.environment.dependencies.keeps_constants.replace(true);
        let planned = plan(self);
        self.environment.dependencies.keeps_constants.set(before);
        planned
    }

    pub(super) fn has_rollup(&self) -> bool {
        self.scopes.iter().any(|it| it.rollup.is_some())
    }

    /// Replaces an operand of a planned comparison by a reference, if the other one is a column.
    pub(super) fn refer_compared(&self, sources: [&ast::Expr; 2], planned: &mut Expr) {
        let Expr::Compare(_, pair) = planned else { return };
        for (own, other) in [(0, 1), (1, 0)] {
            let (Expr::Field(column), ast::Expr::Parameter(at, _)) = (&pair[other], sources[own])
            else {
                continue;
            };
            let is_of_kind = match self.environment.parameters.get(*at) {
                Some(Value::Text(..)) => column.ty.is_text(),
                Some(Value::Bytes(_)) => matches!(column.ty, Type::Bytes(_)),
                Some(value) => {
                    value.is_number() && column.ty.is_number() && column.ty != Type::Year
                }
                None => false,
            };
            if is_of_kind {
                let charset = column.ty.collation().charset();
                if column.ty.is_text() && charset != Charset::Utf8mb4 {
                    self.environment.dependencies.charsets.borrow_mut().insert(*at, charset);
                }
                self.refer(sources[own], &mut pair[own]);
            } else {
                self.refer_converted(*at, &column.ty.clone(), &mut pair[own]);
            }
        }
    }

    /// Does that for the planned equations of `IN`, if they are few and their column begins a key. Otherwise many rows
    /// may be tested, for which a sorted list of constants is faster.
    pub(super) fn refer_listed(&self, operand: &Expr, items: &[ast::Expr], tests: &mut [Expr]) {
        if let Expr::Field(field) = operand
            && let Some((table, at)) = &field.origin
            && table.keys().any(|(_, columns, _)| columns.first() == Some(at))
            && items.len() <= LIST_MAX
        {
            for (item, test) in items.iter().zip(tests) {
                self.refer_compared([&ast::Expr::Default, item], test);
            }
        }
    }

    /// Does that for an operand of arithmetic, if it is an exact number.
    pub(super) fn refer_exact(&self, source: &ast::Expr, planned: &mut Expr) {
        if matches!(planned, Expr::Constant(Value::Int(_) | Value::Decimal(_))) {
            self.refer(source, planned);
        }
    }
}
