//! The planner's output, which the executor runs: [`Plan`].
//!
//! A statement has one array of values, and each column of each table or intermediate result has its own [`Slot`] in
//! it. An operator produces a row by filling its slots. So joins copy nothing and can be reordered freely, and a
//! correlated subquery simply reads the slots of the outer row.

mod bounds;
mod combined;
mod expr;
mod lookups;
mod pushed;
mod scan;
pub(crate) mod search;
mod usage;
mod write;

use std::ops::Range;
use std::sync::Arc;

use crate::catalog::Table;
use crate::function::aggregate::Aggregate;
use crate::syntax::ast::{FileFormat, Frame, SetOperator, TableName};

pub(crate) use self::bounds::{Bounds, is_coarse, nearest_key};
pub(crate) use self::expr::{
    Estimate, Expr, Field, Probes, Subquery, Test, cannot_fail, has_subquery, is_same_for_all_rows,
    listed_operand,
};
pub(crate) use self::lookups::{Lookup, RANKS, lookups_in};
pub(crate) use self::pushed::{TOP_ROWS_MAX, is_pushable};
pub(crate) use self::scan::{Leap, Reduction, Scan};
pub(crate) use self::usage::have_effects;
pub(crate) use ::expr::Slot;
pub(crate) use write::{Insert, Selection, Statement, Target};

/// A plan with the columns of its rows.
#[derive(Debug)]
pub(crate) struct Query {
    pub(crate) plan: Plan,
    pub(crate) fields: Vec<Arc<Field>>,
}

/// A tree of operators.
#[derive(Debug)]
pub(crate) enum Plan {
    Values {
        rows: Vec<Vec<Expr>>,
        slots: Vec<Slot>,
    },
    /// The lines of the file that is the statement's parameter. The fields that a line lacks get `defaults`.
    File {
        format: FileFormat,
        slots: Vec<Slot>,
        defaults: Vec<Expr>,
    },
    Scan(Scan),
    /// The rows of a common table expression, computed once for its several references.
    Shared {
        rows: Arc<Subquery>,
        slots: Vec<Slot>,
    },
    /// The rows of several scans of one table, each once.
    Merge(Vec<Scan>),
    /// Runs `right` for each row of `left`.
    Join {
        left: Box<Plan>,
        right: Box<Plan>,
    },
    /// The rows of one plan, and then those of the other. Both fill `slots`.
    Set {
        operator: SetOperator,
        left: Box<Plan>,
        right: Box<Plan>,
        slots: Vec<Slot>,
    },
    /// The rows of `anchor`; and for each row so far, those that `step` derives from it.
    Recursive {
        anchor: Box<Plan>,
        step: Box<Plan>,
        derived: Vec<Expr>,
        slots: Vec<Slot>,
        is_distinct: bool,
    },
    Unary(Box<Plan>, Operator),
}

/// An operator with one input. Those that buffer rows keep only the slots in `kept`.
#[derive(Debug)]
pub(crate) enum Operator {
    Filter(Vec<Expr>),
    Project(Vec<(Slot, Expr)>),
    /// Produces a row of nulls if the input has none: the inner side of an outer join.
    OrNulls(Vec<Slot>),
    Hash(Hash),
    Group {
        keys: Vec<Expr>,
        aggregates: Vec<AggregateCall>,
        kept: Vec<Slot>,
        /// Whether the rows of a group arrive together, so that it is produced when the next one begins.
        is_sorted: bool,
    },
    Window {
        call: Box<WindowCall>,
        kept: Vec<Slot>,
    },
    Distinct {
        slots: Vec<Slot>,
        kept: Vec<Slot>,
    },
    Sort {
        keys: Vec<SortKey>,
        limit: Option<usize>,
        kept: Vec<Slot>,
    },
    Limit {
        offset: usize,
        count: usize,
    },
    /// Passes on the first rows, and those after them that have the same value in a slot as the last one.
    LimitWithTies {
        count: usize,
        slot: Slot,
    },
    /// Passes on its input, which has the first `count` rows of `all`. It runs that only if further rows are needed.
    Continue {
        count: usize,
        all: Box<Plan>,
        /// The number of rows after which the consumer probably stops.
        expected: usize,
    },
    /// Locks the rows whose keys are in the slots.
    Lock(Vec<Slot>),
    /// The same without waiting: a row that another transaction has locked is left out.
    SkipLocked(Vec<Slot>),
    /// A limit that reads all of its input, and counts it for `FOUND_ROWS()`.
    CountAndLimit {
        offset: usize,
        count: usize,
    },
    /// Passes on a page, and evaluates `total` for `FOUND_ROWS()` unless that is the last one.
    CountApart {
        offset: usize,
        count: usize,
        total: Expr,
    },
    /// Produces each row once for each level of `WITH ROLLUP`.
    Rollup(Vec<RollupKey>),
}

/// An expression of `GROUP BY ... WITH ROLLUP`.
#[derive(Clone, Debug)]
pub(crate) struct RollupKey {
    pub(crate) expr: Expr,
    /// Its value, or null in a row for a total.
    pub(crate) value: Arc<Field>,
    /// Whether the row is for a total over all its values.
    pub(crate) is_total: Arc<Field>,
}

/// Reads its input once into a hash table, and produces the rows whose `build` keys equal `probe`.
#[derive(Debug)]
pub(crate) struct Hash {
    pub(crate) build: Vec<Expr>,
    pub(crate) probe: Vec<Expr>,
    /// The number of leading keys that are compared by `=`. In the others, null equals null.
    pub(crate) strict: usize,
    pub(crate) kept: Vec<Slot>,
    /// Slots of outer queries that the input reads. The table is rebuilt when they change.
    pub(crate) outer: Vec<Slot>,
    /// A plan that finds the rows for one probe by an index. It is used instead, until it has cost as much as the input.
    pub(crate) lookup: Option<Box<Plan>>,
    /// Whether the lookup is narrowed by a column that is not part of the key, as for a range.
    pub(crate) has_finer_lookup: bool,
    /// The expected cost of the input in rows, if it has a lookup; 0 if that is not known.
    pub(crate) rows: usize,
    /// Whether it is built before the outer side of its join begins, so that its keys filter all of that.
    pub(crate) comes_first: bool,
    /// The number of partial results that a row of its input has if it [stands for several](combined).
    pub(crate) partials: usize,
}

/// A table in a statement. Its columns have consecutive slots, and the key of the row has the next one.
#[derive(Clone, Debug)]
pub(crate) struct TableRef {
    pub(crate) table: Arc<Table>,
    /// Empty within a view or a derived table, where it cannot be written.
    pub(crate) alias: String,
    pub(crate) first: Slot,
    /// Whether the statement locks its rows.
    pub(crate) is_locking: bool,
    /// Whether that is due to a locking clause, which also keeps new children of the rows out.
    pub(crate) is_guarded: bool,
    /// How often its query reads each column, for the choice of an index; `None` if it needs whole rows.
    pub(crate) uses: Option<Arc<[usize]>>,
}

#[derive(Clone, Debug)]
pub(crate) struct SortKey {
    pub(crate) expr: Expr,
    pub(crate) is_descending: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct AggregateCall {
    pub(crate) function: Aggregate,
    pub(crate) arguments: Vec<Expr>,
    pub(crate) is_distinct: bool,
    pub(crate) order: Vec<SortKey>,
    pub(crate) result: Arc<Field>,
    /// Whether a row that [stands for several](combined) brings only their number, and the call takes its arguments that often.
    pub(crate) is_weighted: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct WindowCall {
    pub(crate) function: WindowFunction,
    pub(crate) arguments: Vec<Expr>,
    pub(crate) partition: Vec<Expr>,
    pub(crate) order: Vec<SortKey>,
    pub(crate) frame: Frame,
    pub(crate) result: Arc<Field>,
}

#[derive(Clone, Debug)]
pub(crate) enum WindowFunction {
    RowNumber,
    Rank,
    DenseRank,
    PercentRank,
    CumeDist,
    Ntile,
    /// `LAG` is -1, `LEAD` is 1.
    Shift(i64),
    NthValue,
    LastValue,
    Aggregate(Aggregate),
}

impl Plan {
    /// Returns the plan of one row without columns.
    pub(crate) fn unit() -> Plan {
        Plan::Values { rows: vec![Vec::new()], slots: Vec::new() }
    }

    pub(crate) fn then(mut self, operator: Operator) -> Plan {
        pushed::push(&mut self, &operator);
        Plan::Unary(Box::new(self), operator)
    }

    /// Takes `count` rows after the first `offset`.
    pub(crate) fn limit(mut self, mut offset: usize, count: usize) -> Plan {
        let input = match &mut self {
            Plan::Unary(input, Operator::Project(columns))
                if columns.iter().all(|it| cannot_fail(&it.1)) =>
            {
                &mut **input
            }
            plan => plan,
        };
        if let Plan::Scan(scan) = input
            && scan.can_skip(offset)
        {
            scan.expected = Some(count);
            scan.offset = std::mem::take(&mut offset);
        }
        self.then(Operator::Limit { offset, count })
    }

    /// Returns the plans whose rows it takes.
    pub(crate) fn inputs(&self) -> impl Iterator<Item = &Plan> {
        let inputs = match self {
            Plan::Values { .. }
            | Plan::File { .. }
            | Plan::Shared { .. }
            | Plan::Scan(_)
            | Plan::Merge(_) => [None, None],
            Plan::Join { left, right }
            | Plan::Set { left, right, .. }
            | Plan::Recursive { anchor: left, step: right, .. } => [Some(left), Some(right)],
            Plan::Unary(input, Operator::Hash(hash)) => [Some(input), hash.lookup.as_ref()],
            Plan::Unary(input, Operator::Continue { all, .. }) => [Some(input), Some(all)],
            Plan::Unary(input, _) => [Some(input), None],
        };
        inputs.into_iter().flatten().map(|it| &**it)
    }

    pub(crate) fn filter(self, conditions: Vec<Expr>) -> Plan {
        match conditions.is_empty() {
            true => self,
            false => self.then(Operator::Filter(search::filter(conditions))),
        }
    }
}

impl Operator {
    /// Returns the expressions that it evaluates for each row of its input. A hash operator's probe is not among them.
    pub(crate) fn exprs(&self) -> Vec<&Expr> {
        match self {
            Operator::Filter(conditions) => conditions.iter().collect(),
            Operator::Project(columns) => columns.iter().map(|it| &it.1).collect(),
            Operator::Hash(hash) => hash.build.iter().collect(),
            Operator::Group { keys, aggregates, .. } => {
                keys.iter().chain(aggregates.iter().flat_map(AggregateCall::exprs)).collect()
            }
            Operator::Window { call, .. } => call.exprs().collect(),
            Operator::Sort { keys, .. } => keys.iter().map(|it| &it.expr).collect(),
            Operator::Rollup(keys) => keys.iter().map(|it| &it.expr).collect(),
            Operator::CountApart { total, .. } => vec![total],
            Operator::OrNulls(_)
            | Operator::Distinct { .. }
            | Operator::Limit { .. }
            | Operator::LimitWithTies { .. }
            | Operator::Continue { .. }
            | Operator::Lock(_)
            | Operator::SkipLocked(_)
            | Operator::CountAndLimit { .. } => Vec::new(),
        }
    }
}

impl AggregateCall {
    /// Creates a call without `DISTINCT` or an order.
    pub(crate) fn new(function: Aggregate, arguments: Vec<Expr>, result: Arc<Field>) -> Self {
        let order = Vec::new();
        AggregateCall { function, arguments, is_distinct: false, order, result, is_weighted: false }
    }

    /// Whether its result can change if a row is repeated.
    pub(crate) fn counts_repeats(&self) -> bool {
        !self.is_distinct && !matches!(self.function, Aggregate::Extreme(_))
    }

    pub(crate) fn exprs(&self) -> impl Iterator<Item = &Expr> {
        self.arguments.iter().chain(self.order.iter().map(|it| &it.expr))
    }
}

impl WindowCall {
    pub(crate) fn exprs(&self) -> impl Iterator<Item = &Expr> {
        self.arguments.iter().chain(&self.partition).chain(self.order.iter().map(|it| &it.expr))
    }
}

impl TableRef {
    /// Whether a name in `DELETE` or `FOR UPDATE OF` can mean it.
    pub(crate) fn is_named(&self, name: &TableName) -> bool {
        let database = &self.table.name.database;
        self.alias == name.table && name.database.as_ref().is_none_or(|it| it == database)
    }

    pub(crate) fn columns(&self) -> Range<Slot> {
        self.first..self.key_slot()
    }

    /// Returns an expression for the column in a slot, if that is one of its own.
    pub(crate) fn column(&self, slot: Slot) -> Option<Expr> {
        let ty = self.table.columns.get(slot.checked_sub(self.first)?)?.ty.clone();
        Some(Expr::Field(Arc::new(Field { slot, ty, ..Field::default() })))
    }

    /// Whether some slots include those of its primary key.
    pub(crate) fn is_identified_by(&self, slots: &[Slot]) -> bool {
        let key = &self.table.primary_key;
        !key.is_empty() && key.iter().all(|at| slots.contains(&(self.first + at)))
    }

    pub(crate) fn key_slot(&self) -> Slot {
        self.first + self.table.columns.len()
    }
}

/// Returns the slots of fields.
pub(crate) fn slots_of(fields: &[Arc<Field>]) -> Vec<Slot> {
    fields.iter().map(|it| it.slot).collect()
}
