//! Expressions whose names are resolved and whose types are known: [`Expr`].

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::datum::{Context, Type, Value};
use crate::function::{Function, by_name};
use crate::operator::{Arithmetic, Comparison, Strength};

/// Position in the values of a statement.
pub type Slot = usize;

/// A column that an expression reads.
pub trait Column: fmt::Display {
    fn slot(&self) -> Slot;

    fn ty(&self) -> Type;
}

/// A query within an expression.
pub trait Nested {
    /// Returns the type of its value; `None` if that is a truth value.
    fn scalar_type(&self) -> Option<Type>;

    /// Returns the slots of outer queries that it reads.
    fn outer(&self) -> &[Slot];

    /// Whether it runs anew for each evaluation, and may then have another value.
    fn is_volatile(&self) -> bool {
        false
    }
}

/// An expression over columns `F` and subqueries `S`.
#[derive(Debug, Serialize, Deserialize)]
pub enum Expr<F, S> {
    Constant(Value),
    /// `TRUE` or `FALSE`: the number 1 or 0, except in JSON.
    Boolean(bool),
    /// The value of the `?` at a position, which has this type whenever the plan is used.
    Parameter(usize, Type),
    Field(Arc<F>),
    And(Vec<Expr<F, S>>),
    Or(Vec<Expr<F, S>>),
    Compare(Comparison, Box<[Expr<F, S>; 2]>),
    Arithmetic(Arithmetic, Box<[Expr<F, S>; 2]>, Type),
    /// Whether the operand is one of some constants of its kind, which are sorted.
    In(Box<Expr<F, S>>, Arc<[Value]>),
    /// Conditions and results in turn, and the result if no condition holds.
    Case(Vec<Expr<F, S>>, Type),
    Cast(Box<Expr<F, S>>, Type),
    /// Text with another collation.
    Collate(Box<Expr<F, S>>, Type, Strength),
    /// An implicit conversion of an operand.
    Read(Box<Expr<F, S>>, Context, Type),
    Call(#[serde(with = "by_name")] &'static Function, Vec<Expr<F, S>>, Type),
    /// A subquery, and the row with which its rows are compared.
    Subquery(Arc<S>, Vec<Expr<F, S>>),
    Sleep(Box<Expr<F, S>>),
}

impl<F: Column, S: Nested> Expr<F, S> {
    pub fn ty(&self) -> Type {
        match self {
            Expr::Constant(value) => Type::of(value),
            Expr::Field(field) => field.ty(),
            Expr::Parameter(_, ty)
            | Expr::Arithmetic(.., ty)
            | Expr::Case(_, ty)
            | Expr::Cast(_, ty)
            | Expr::Collate(_, ty, _)
            | Expr::Read(.., ty)
            | Expr::Call(.., ty) => ty.clone(),
            Expr::Subquery(subquery, _) => subquery.scalar_type().unwrap_or(Type::INT),
            _ => Type::INT,
        }
    }

    pub fn cast(self, ty: &Type) -> Self {
        if self.ty() == *ty { self } else { Expr::Cast(Box::new(self), ty.clone()) }
    }

    pub fn as_constant(&self) -> Option<&Value> {
        static TRUTHS: [Value; 2] = [Value::Int(0), Value::Int(1)];
        match self {
            Expr::Constant(value) => Some(value),
            Expr::Collate(operand, ..) => operand.as_constant(),
            Expr::Boolean(truth) => Some(&TRUTHS[usize::from(*truth)]),
            _ => None,
        }
    }

    /// Whether its result is a truth value, which JSON tells from a number.
    pub fn is_condition(&self) -> bool {
        match self {
            Expr::Boolean(_) | Expr::And(_) | Expr::Or(_) | Expr::Compare(..) | Expr::In(..) => {
                true
            }
            Expr::Call(function, ..) => function.is_condition(),
            Expr::Subquery(subquery, _) => subquery.scalar_type().is_none(),
            _ => false,
        }
    }

    pub fn as_slot(&self) -> Option<Slot> {
        if let Expr::Field(field) = self { Some(field.slot()) } else { None }
    }

    pub fn children(&self) -> &[Self] {
        match self {
            Expr::Constant(_) | Expr::Boolean(_) | Expr::Parameter(..) | Expr::Field(_) => &[],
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
    pub fn walk<'a>(&'a self, visit: &mut impl FnMut(&'a Self)) {
        visit(self);
        self.children().iter().for_each(|child| child.walk(visit));
    }

    /// Returns the slots that it reads.
    pub fn slots(&self) -> Vec<Slot> {
        let mut slots = Vec::new();
        self.walk(&mut |expr| match expr {
            Expr::Subquery(subquery, _) => slots.extend(subquery.outer()),
            other => slots.extend(other.as_slot()),
        });
        slots
    }

    /// Whether evaluating it twice differs from evaluating it once.
    pub fn is_volatile(&self) -> bool {
        matches!(self, Expr::Sleep(_))
            || matches!(self, Expr::Subquery(subquery, _) if subquery.is_volatile())
            || matches!(self, Expr::Call(function, ..) if function.is_volatile())
            || self.children().iter().any(Expr::is_volatile)
    }

    /// Splits a condition at `AND`.
    pub fn into_conjuncts(self) -> Vec<Self> {
        match self {
            Expr::And(parts) => parts.into_iter().flat_map(Expr::into_conjuncts).collect(),
            other => vec![other],
        }
    }
}

impl<F, S> Expr<F, S> {
    /// Copies the expression. `leaf` gives the copies of its fields, parameters and subqueries, or `None` to give up.
    pub fn rewrite<G, T>(
        &self,
        leaf: &mut impl FnMut(&Self) -> Option<Expr<G, T>>,
    ) -> Option<Expr<G, T>> {
        let mut all =
            |list: &[Self]| list.iter().map(|it| it.rewrite(leaf)).collect::<Option<Vec<_>>>();
        let one = |mut list: Vec<_>| list.pop().map(Box::new);
        let (two, only) = (|list: Vec<_>| Box::try_from(list).ok(), std::slice::from_ref);
        Some(match self {
            Expr::Constant(value) => Expr::Constant(value.clone()),
            Expr::Boolean(truth) => Expr::Boolean(*truth),
            Expr::Parameter(..) | Expr::Field(_) | Expr::Subquery(..) => return leaf(self),
            Expr::And(parts) => Expr::And(all(parts)?),
            Expr::Or(parts) => Expr::Or(all(parts)?),
            Expr::Compare(comparison, pair) => Expr::Compare(*comparison, two(all(&pair[..])?)?),
            Expr::Arithmetic(operator, pair, ty) => {
                Expr::Arithmetic(*operator, two(all(&pair[..])?)?, ty.clone())
            }
            Expr::In(operand, values) => Expr::In(one(all(only(&**operand))?)?, values.clone()),
            Expr::Case(parts, ty) => Expr::Case(all(parts)?, ty.clone()),
            Expr::Cast(operand, ty) => Expr::Cast(one(all(only(operand))?)?, ty.clone()),
            Expr::Collate(operand, ty, strength) => {
                Expr::Collate(one(all(only(operand))?)?, ty.clone(), *strength)
            }
            Expr::Read(operand, context, ty) => {
                Expr::Read(one(all(only(operand))?)?, *context, ty.clone())
            }
            Expr::Call(function, arguments, ty) => {
                Expr::Call(function, all(arguments)?, ty.clone())
            }
            Expr::Sleep(seconds) => Expr::Sleep(one(all(only(seconds))?)?),
        })
    }
}

impl<F, S> Clone for Expr<F, S> {
    fn clone(&self) -> Self {
        let mut leaf = |leaf: &Self| match leaf {
            Expr::Parameter(at, ty) => Some(Expr::Parameter(*at, ty.clone())),
            Expr::Field(field) => Some(Expr::Field(field.clone())),
            Expr::Subquery(subquery, row) => Some(Expr::Subquery(subquery.clone(), row.clone())),
            _ => None,
        };
        self.rewrite(&mut leaf).expect("each leaf has a copy")
    }
}

impl<F: Column, S: Nested> fmt::Display for Expr<F, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let joined = |separator: &str| {
            self.children().iter().map(Expr::to_string).collect::<Vec<_>>().join(separator)
        };
        match self {
            Expr::Constant(value) => f.write_str(&value.to_literal()),
            Expr::Boolean(truth) => write!(f, "{truth}"),
            Expr::Parameter(..) => f.write_str("?"),
            Expr::Field(field) => field.fmt(f),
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
