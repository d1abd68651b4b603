//! Expressions whose names are resolved and whose types are known: [`Expr`].

use std::fmt;
use std::rc::Rc;
use std::sync::Arc;

use super::{Query, Slot};
use crate::catalog::Table;
use crate::datum::{Context, Type, Value};
use crate::function::Function;
use crate::syntax::ast::{Arithmetic, Comparison, Strength};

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
    pub(crate) is_not_null: bool,
    pub(crate) strength: Strength,
    /// The stored column that it shows.
    pub(crate) origin: Option<(Arc<Table>, usize)>,
}

#[derive(Clone, Debug)]
pub(crate) enum Expr {
    Constant(Value),
    /// `TRUE` or `FALSE`: the number 1 or 0, except in JSON.
    Boolean(bool),
    Field(Rc<Field>),
    And(Vec<Expr>),
    Or(Vec<Expr>),
    Compare(Comparison, Box<[Expr; 2]>),
    Arithmetic(Arithmetic, Box<[Expr; 2]>, Type),
    /// Whether the operand is one of some constants of its kind, which are sorted.
    In(Box<Expr>, Rc<[Value]>),
    /// Conditions and results in turn, and the result if no condition holds.
    Case(Vec<Expr>, Type),
    Cast(Box<Expr>, Type),
    /// Text with another collation.
    Collate(Box<Expr>, Type, Strength),
    /// An implicit conversion of an operand.
    Read(Box<Expr>, Context, Type),
    Call(&'static Function, Vec<Expr>, Type),
    /// A subquery, and the row with which [`Test::Any`] compares.
    Subquery(Rc<Subquery>, Vec<Expr>),
    Sleep(Box<Expr>),
}

#[derive(Debug)]
pub(crate) struct Subquery {
    pub(crate) query: Query,
    pub(crate) test: Test,
    /// Slots of outer queries that it reads. Its rows are reused while they do not change.
    pub(crate) outer: Vec<Slot>,
}

/// How the rows of a subquery become a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Test {
    Scalar,
    Exists,
    Any(Comparison),
}

impl Expr {
    pub(crate) fn ty(&self) -> Type {
        match self {
            Expr::Constant(value) => Type::of(value),
            Expr::Field(field) => field.ty.clone(),
            Expr::Arithmetic(.., ty)
            | Expr::Case(_, ty)
            | Expr::Cast(_, ty)
            | Expr::Collate(_, ty, _)
            | Expr::Read(.., ty)
            | Expr::Call(.., ty) => ty.clone(),
            Expr::Subquery(subquery, _) if subquery.test == Test::Scalar => {
                subquery.query.fields[0].ty.clone()
            }
            _ => Type::INT,
        }
    }

    pub(crate) fn cast(self, ty: &Type) -> Expr {
        if self.ty() == *ty { self } else { Expr::Cast(Box::new(self), ty.clone()) }
    }

    pub(crate) fn as_constant(&self) -> Option<&Value> {
        static TRUTHS: [Value; 2] = [Value::Int(0), Value::Int(1)];
        match self {
            Expr::Constant(value) => Some(value),
            Expr::Collate(operand, ..) => operand.as_constant(),
            Expr::Boolean(truth) => Some(&TRUTHS[usize::from(*truth)]),
            _ => None,
        }
    }

    /// Whether its result is a truth value, which JSON tells from a number.
    pub(crate) fn is_condition(&self) -> bool {
        match self {
            Expr::Boolean(_) | Expr::And(_) | Expr::Or(_) | Expr::Compare(..) | Expr::In(..) => {
                true
            }
            Expr::Call(function, ..) => function.is_condition(),
            Expr::Subquery(subquery, _) => subquery.test != Test::Scalar,
            _ => false,
        }
    }

    pub(crate) fn as_slot(&self) -> Option<Slot> {
        if let Expr::Field(field) = self { Some(field.slot) } else { None }
    }

    pub(crate) fn children(&self) -> &[Expr] {
        match self {
            Expr::Constant(_) | Expr::Boolean(_) | Expr::Field(_) => &[],
            Expr::And(list)
            | Expr::Or(list)
            | Expr::Case(list, _)
            | Expr::Call(_, list, _)
            | Expr::Subquery(_, list) => list,
            Expr::Compare(_, pair) | Expr::Arithmetic(_, pair, _) => &pair[..],
            Expr::In(operand, _)
            | Expr::Cast(operand, _)
            | Expr::Collate(operand, ..)
            | Expr::Read(operand, ..)
            | Expr::Sleep(operand) => std::slice::from_ref(operand),
        }
    }

    /// Visits the expression and all its parts, without the insides of subqueries.
    pub(crate) fn walk<'a>(&'a self, visit: &mut impl FnMut(&'a Expr)) {
        visit(self);
        self.children().iter().for_each(|child| child.walk(visit));
    }

    /// Returns the slots that it reads.
    pub(crate) fn slots(&self) -> Vec<Slot> {
        let mut slots = Vec::new();
        self.walk(&mut |expr| match expr {
            Expr::Subquery(subquery, _) => slots.extend(&subquery.outer),
            other => slots.extend(other.as_slot()),
        });
        slots
    }

    /// Whether evaluating it twice differs from evaluating it once.
    pub(crate) fn is_volatile(&self) -> bool {
        matches!(self, Expr::Sleep(_))
            || matches!(self, Expr::Call(function, ..) if function.is_volatile())
            || self.children().iter().any(Expr::is_volatile)
    }

    /// Splits a condition at `AND`.
    pub(crate) fn into_conjuncts(self) -> Vec<Expr> {
        match self {
            Expr::And(parts) => parts.into_iter().flat_map(Expr::into_conjuncts).collect(),
            other => vec![other],
        }
    }
}

impl fmt::Display for Expr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let joined = |separator: &str| {
            self.children().iter().map(Expr::to_string).collect::<Vec<_>>().join(separator)
        };
        match self {
            Expr::Constant(value) => f.write_str(&value.to_literal()),
            Expr::Boolean(truth) => write!(f, "{truth}"),
            Expr::Field(field) if field.qualifier.is_empty() => f.write_str(&field.name),
            Expr::Field(field) => write!(f, "{}.{}", field.qualifier, field.name),
            Expr::And(_) => write!(f, "({})", joined(" and ")),
            Expr::Or(_) => write!(f, "({})", joined(" or ")),
            Expr::Compare(comparison, pair) => {
                write!(f, "{} {} {}", pair[0], comparison.symbol(), pair[1])
            }
            Expr::Arithmetic(operator, pair, _) => {
                write!(f, "({} {} {})", pair[0], operator.symbol(), pair[1])
            }
            Expr::In(operand, values) => write!(f, "{operand} in ({} values)", values.len()),
            Expr::Case(..) => write!(f, "case({})", joined(", ")),
            Expr::Cast(operand, ty) | Expr::Read(operand, _, ty) => {
                write!(f, "cast({operand} as {ty})")
            }
            Expr::Collate(operand, ty, _) => {
                write!(f, "{operand} collate {}", ty.collation().name())
            }
            Expr::Call(function, ..) => write!(f, "{}({})", function.name(), joined(", ")),
            Expr::Subquery(..) => write!(f, "subquery({})", joined(", ")),
            Expr::Sleep(seconds) => write!(f, "sleep({seconds})"),
        }
    }
}
