//! The trees of queries and expressions.

use std::ops::Range;
use std::sync::Arc;

use super::TableName;
pub(crate) use expr::operator::{Arithmetic, Comparison, Strength};

use crate::datum::{Collation, Length, Type, Value};

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Query {
    pub(crate) with: Vec<Arc<Cte>>,
    pub(crate) body: Body,
    pub(crate) order: Vec<Order>,
    pub(crate) limit: Option<Limit>,
    pub(crate) lock: Option<Lock>,
}

/// `FOR UPDATE` or `FOR SHARE`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Lock {
    /// The tables of `OF`; empty means all.
    pub(crate) tables: Vec<TableName>,
    pub(crate) skips_locked: bool,
    /// Whether it is `FOR UPDATE`, which also keeps new children of its rows out.
    pub(crate) is_exclusive: bool,
}

impl From<Body> for Query {
    fn from(body: Body) -> Query {
        Query { with: Vec::new(), body, order: Vec::new(), limit: None, lock: None }
    }
}

impl Query {
    /// Whether it has more than its body.
    pub(crate) fn has_clauses(&self) -> bool {
        let Query { with, body: _, order, limit, lock } = self;
        !with.is_empty() || !order.is_empty() || limit.is_some() || lock.is_some()
    }

    /// Whether it has `LIMIT`, also within parentheses around all of it.
    pub(crate) fn has_limit(&self) -> bool {
        self.limit.is_some() || matches!(&self.body, Body::Nested(inner) if inner.has_limit())
    }
}

/// A common table expression.
#[derive(Debug, PartialEq)]
pub(crate) struct Cte {
    pub(crate) name: String,
    pub(crate) columns: Vec<String>,
    pub(crate) query: Query,
    pub(crate) is_recursive: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Body {
    Select(Box<Select>),
    Values(Vec<Vec<Expr>>),
    Nested(Box<Query>),
    /// Set operations from left to right. There is at least one link.
    Set {
        first: Box<Body>,
        links: Vec<SetLink>,
    },
}

/// A set operator with its right side.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct SetLink {
    pub(crate) operator: SetOperator,
    pub(crate) is_all: bool,
    pub(crate) side: Body,
}

impl Body {
    /// Returns it without the parentheses that have no clauses of their own.
    pub(crate) fn without_parentheses(&self) -> &Body {
        match self {
            Body::Nested(query) if !query.has_clauses() => query.body.without_parentheses(),
            other => other,
        }
    }

    /// Whether its first `SELECT` has `SQL_CALC_FOUND_ROWS`.
    pub(crate) fn counts_rows(&self) -> bool {
        match self {
            Body::Select(select) => select.counts_rows,
            Body::Values(_) => false,
            Body::Nested(query) => query.body.counts_rows(),
            Body::Set { first, .. } => first.counts_rows(),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SetOperator {
    Union,
    Intersect,
    Except,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Select {
    pub(crate) is_distinct: bool,
    pub(crate) counts_rows: bool,
    pub(crate) items: Vec<Item>,
    pub(crate) from: Option<Source>,
    pub(crate) filter: Option<Expr>,
    pub(crate) group: Vec<Expr>,
    pub(crate) has_rollup: bool,
    pub(crate) having: Option<Expr>,
    pub(crate) windows: Vec<(String, Window)>,
}

#[derive(Clone, Debug)]
pub(crate) enum Item {
    /// All columns, of the table at a path or, if that is empty, of all; and the position of the item in the text.
    All(Vec<String>, Range<usize>),
    /// An expression with its name, and whether that is an alias.
    Named(Expr, String, bool),
}

/// Items are equal wherever they stand in the text, and however an expression is spelled.
impl PartialEq for Item {
    fn eq(&self, other: &Item) -> bool {
        match (self, other) {
            (Item::All(own, _), Item::All(other, _)) => own == other,
            (Item::Named(own, own_name, own_is_alias), Item::Named(other, name, is_alias)) => {
                own == other && own_is_alias == is_alias && (!is_alias || own_name == name)
            }
            _ => false,
        }
    }
}

/// An element of `FROM`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Source {
    Table { name: TableName, alias: Option<String> },
    Derived { query: Box<Query>, alias: String, columns: Vec<String>, is_lateral: bool },
    Join { kind: Join, left: Box<Source>, right: Box<Source>, condition: Box<JoinCondition> },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Join {
    Inner,
    Left,
    Right,
}

#[derive(Clone, Debug)]
pub(crate) enum JoinCondition {
    On(Expr),
    /// Without columns, a cross join.
    Using(Vec<String>),
    /// The positions in the text of the keyword, and of the end of the join.
    Natural(Range<usize>, usize),
}

/// Conditions are equal wherever they stand in the text.
impl PartialEq for JoinCondition {
    fn eq(&self, other: &JoinCondition) -> bool {
        match (self, other) {
            (JoinCondition::On(own), JoinCondition::On(other)) => own == other,
            (JoinCondition::Using(own), JoinCondition::Using(other)) => own == other,
            (JoinCondition::Natural(..), JoinCondition::Natural(..)) => true,
            _ => false,
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Order {
    pub(crate) expr: Expr,
    pub(crate) is_descending: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Limit {
    pub(crate) count: Expr,
    pub(crate) offset: Option<Expr>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Locking {
    Wait,
    NoWait,
}

/// The author of a `?`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Origin {
    Client,
    /// A [template](crate::syntax::Template), in which it stands for a literal.
    Template,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Expr {
    Literal(Value),
    Boolean(bool),
    /// A string that names its character set, such as `_utf8mb4'a'`.
    Introduced(Value),
    Parameter(usize, Origin),
    /// A column, possibly after its table and its database.
    Column(Vec<String>),
    /// In lower case. The name of a user variable begins with `@`.
    Variable(String),
    Default,
    Row(Vec<Expr>),
    And(Vec<Expr>),
    Or(Vec<Expr>),
    Compare(Comparison, Box<[Expr; 2]>),
    Arithmetic(Arithmetic, Box<[Expr; 2]>),
    Between(Box<[Expr; 3]>),
    In(Box<Expr>, Vec<Expr>),
    Case {
        operand: Option<Box<Expr>>,
        branches: Vec<(Expr, Expr)>,
        otherwise: Box<Expr>,
    },
    Cast(Box<Expr>, Type),
    /// A cast to text; without a collation, to that of the connection.
    CastText(Box<Expr>, Length, Option<Collation>),
    Collate(Box<Expr>, Collation),
    /// A function, or an operator that the planner need not know.
    Call(Box<Call>),
    Subquery(Box<Query>),
    Exists(Box<Query>),
    /// `IN` and `ALL` are expressed by it, too.
    Any(Comparison, Box<Expr>, Box<Query>),
}

impl Expr {
    pub(crate) fn call(name: &str, arguments: impl Into<Vec<Expr>>) -> Expr {
        Expr::Call(Box::new(Call {
            name: name.to_owned(),
            arguments: arguments.into(),
            ..Call::default()
        }))
    }

    pub(crate) fn literal(value: impl Into<Value>) -> Expr {
        Expr::Literal(value.into())
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Call {
    /// In lower case.
    pub(crate) name: String,
    pub(crate) arguments: Vec<Expr>,
    pub(crate) is_distinct: bool,
    /// Clauses of `GROUP_CONCAT`.
    pub(crate) order: Vec<Order>,
    pub(crate) separator: Option<String>,
    pub(crate) over: Option<Window>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Window {
    /// The named window that it extends.
    pub(crate) base: Option<String>,
    pub(crate) partition: Vec<Expr>,
    pub(crate) order: Vec<Order>,
    pub(crate) frame: Option<Frame>,
}

/// The rows that a window function sees; `None` means unbounded.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Frame {
    pub(crate) start: Option<FrameBound>,
    pub(crate) end: Option<FrameBound>,
}

/// An end of a [`Frame`], relative to the current row.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum FrameBound {
    /// An offset in rows, which is negative for preceding ones.
    Rows(i64),
    /// The rows that sort as the current one does.
    Peers,
    /// The rows whose value of `ORDER BY` is at a distance, which is a number or the amount of an interval with a `unit`.
    Distance { amount: Value, unit: Option<&'static str>, is_preceding: bool },
}
