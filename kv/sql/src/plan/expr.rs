//! Expressions over the slots and subqueries of a plan: [`Expr`].

use std::fmt;
use std::sync::Arc;

use super::{Query, Slot};
use crate::catalog::Table;
use crate::datum::{Type, Value};
use crate::syntax::ast::{self, Comparison, Strength};

pub(crate) type Expr = expr::Expr<Field, Subquery>;

/// A column of a table or of an intermediate result.
#[derive(Clone, Debug, Default)]
pub(crate) struct Field {
    pub(crate) slot: Slot,
    pub(crate) ty: Type,
    pub(crate) name: String,
    /// Name or alias of its table.
    pub(crate) qualifier: String,
    /// Whether only its qualified name finds it, as after `USING`.
    pub(crate) is_hidden: bool,
    /// Whether a result shows its name as it is defined, and not as the query spells it.
    pub(crate) keeps_name: bool,
    pub(crate) is_not_null: bool,
    pub(crate) strength: Strength,
    /// The value that it shows, if that is a constant. An outer join can still make it null.
    pub(crate) literal: Option<Value>,
    /// Whether a reference to it is the hexadecimal `literal` itself, which can be a number or take a collation.
    pub(crate) is_inlined: bool,
    /// The stored column that it shows.
    pub(crate) origin: Option<(Arc<Table>, usize)>,
}

#[derive(Debug)]
pub(crate) struct Subquery {
    pub(crate) query: Query,
    pub(crate) test: Test,
    /// Slots of outer queries that it reads. Its rows are reused while they do not change.
    pub(crate) outer: Vec<Slot>,
    /// Whether it draws random values, so that its rows are never reused.
    pub(crate) is_volatile: bool,
    /// For one run of the subquery of `IN`; `None` if nothing is known.
    pub(crate) estimate: Option<Estimate>,
    /// Lookups that may answer `IN` for a few rows.
    pub(crate) probes: Option<Box<Probes>>,
    /// Outer columns and operands, each with a subquery for all values of that for which it can hold. The narrower come first.
    pub(crate) keys: Vec<(Slot, Arc<Subquery>)>,
    /// For `EXISTS`, a test of the outer column with `IN` the last of those, if that is true for exactly the same rows.
    pub(crate) equivalent: Option<Expr>,
    /// Its syntax, under `WITH ROLLUP`, whose keys are recognized by that.
    pub(crate) source: Option<Box<ast::Query>>,
}

/// The expected rows of a subquery, and the planner's cost of reading them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Estimate {
    pub(crate) rows: f64,
    pub(crate) cost: f64,
}

/// Subqueries that tell whether that of `IN` has a row with the values of the operands, and one that differs only by nulls.
#[derive(Debug)]
pub(crate) struct Probes {
    /// The slots that the operands read.
    pub(crate) operands: Vec<Slot>,
    pub(crate) equal: Subquery,
    /// `None` if no column can be null.
    pub(crate) null: Option<Subquery>,
    /// The number of probes that cost as much as reading all rows.
    pub(crate) count_max: usize,
}

impl Probes {
    /// Returns those that run for each row.
    pub(crate) fn per_row(&self) -> impl Iterator<Item = &Subquery> {
        let reads_operands =
            |it: &&Subquery| self.operands.iter().any(|slot| it.outer.contains(slot));
        let equal = [&self.equal].into_iter().filter(|it| !it.outer.is_empty());
        equal.chain(self.null.iter().filter(reads_operands))
    }
}

/// How the rows of a subquery become a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Test {
    Scalar,
    Exists,
    Any(Comparison),
    /// They do not: they are those of [`Plan::Shared`](super::Plan::Shared).
    Rows,
}

impl Subquery {
    /// Creates an uncorrelated one.
    pub(crate) fn new(query: Query, test: Test) -> Subquery {
        let outer = Vec::new();
        Subquery {
            query,
            test,
            outer,
            is_volatile: false,
            estimate: None,
            probes: None,
            keys: Vec::new(),
            equivalent: None,
            source: None,
        }
    }

    /// Whether its rows are found by a hash of the whole row with which they are compared.
    pub(crate) fn is_keyed(&self, row: &[Expr]) -> bool {
        self.test == Test::Any(Comparison::Eq) && self.keyed_columns(row).len() == row.len()
    }

    /// Returns the positions in such a row that can be part of a hash.
    pub(crate) fn keyed_columns(&self, row: &[Expr]) -> Vec<usize> {
        let is_keyed = |at: &usize| row[*at].ty().has_keys_of(&self.query.fields[*at].ty);
        (0..row.len()).filter(|_| self.test == Test::Any(Comparison::Eq)).filter(is_keyed).collect()
    }
}

pub(crate) fn has_subquery(expr: &Expr) -> bool {
    matches!(expr, Expr::Subquery(..)) || expr.children().iter().any(has_subquery)
}

/// Whether an expression reads no slot, and draws no random values.
pub(crate) fn is_same_for_all_rows(expr: &Expr) -> bool {
    fn reads_slot(expr: &Expr) -> bool {
        match expr {
            Expr::Field(_) => true,
            Expr::Subquery(subquery, _) if !subquery.outer.is_empty() => true,
            _ => expr.children().iter().any(reads_slot),
        }
    }
    !reads_slot(expr) && !expr.is_volatile()
}

/// Returns the operand of `IN` with a list: of constants, or of parameters, which have an equation each.
pub(crate) fn listed_operand(condition: &Expr) -> Option<&Expr> {
    fn column(test: &Expr) -> Option<&Expr> {
        let Expr::Compare(Comparison::Eq, pair) = test else { return None };
        matches!(&**pair, [Expr::Field(_), Expr::Parameter(..)]).then(|| &pair[0])
    }
    match condition {
        Expr::In(operand, _) => Some(operand),
        Expr::Or(tests) => column(tests.first()?).filter(|first| {
            tests.iter().all(|it| column(it).and_then(Expr::as_slot) == first.as_slot())
        }),
        _ => None,
    }
}

/// Whether a condition has neither errors nor warnings, so that it can be checked on rows that would not have reached it.
pub(crate) fn cannot_fail(condition: &Expr) -> bool {
    let is_harmless = match condition {
        Expr::Field(_) | Expr::And(_) | Expr::Or(_) | Expr::Compare(..) | Expr::In(..) => true,
        Expr::Call(function, ..) => matches!(function.name(), "not" | "isnull" | "like"),
        Expr::Parameter(..) => true,
        other => other.as_constant().is_some(),
    };
    is_harmless && condition.children().iter().all(cannot_fail)
}

impl expr::Column for Field {
    fn slot(&self) -> Slot {
        self.slot
    }

    fn ty(&self) -> Type {
        self.ty.clone()
    }
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.qualifier.is_empty() {
            true => f.write_str(&self.name),
            false => write!(f, "{}.{}", self.qualifier, self.name),
        }
    }
}

impl expr::Nested for Subquery {
    fn scalar_type(&self) -> Option<Type> {
        (self.test == Test::Scalar).then(|| self.query.fields[0].ty.clone().without_words())
    }

    fn outer(&self) -> &[Slot] {
        &self.outer
    }

    fn is_volatile(&self) -> bool {
        self.is_volatile
    }
}
