//! Evaluation of expressions, in three-valued logic: [`Evaluator`].

use std::cmp::Ordering;
use std::time::Duration;

use crate::datum::{Type, Value, truncated};
use crate::error::{Error, Kind, error};
use crate::expr::Expr;
use crate::function::{Function, arithmetic};
use crate::operator::Arithmetic;

/// The surroundings of an expression: a statement of the SQL server, or a row in a store.
pub trait Evaluator<F, S>: Sized {
    /// The reason why an evaluation ends.
    type Error: From<Error>;

    /// Returns the value of a column in the present row.
    fn field(&self, field: &F) -> Value;

    /// Lends that value, if it is stored as it is.
    fn borrow_field(&self, _field: &F) -> Option<&Value> {
        None
    }

    /// Lends the value of a constant or a column. That saves a call of [`Evaluator::eval`] and a copy.
    #[inline]
    fn peek<'a>(&'a self, expr: &'a Expr<F, S>) -> Option<&'a Value> {
        match expr {
            Expr::Constant(value) => Some(value),
            Expr::Field(field) => self.borrow_field(field),
            _ => None,
        }
    }

    /// Passes the value of an expression to `read`, without a copy if it can be [lent](Evaluator::peek).
    #[inline]
    fn with_value<T>(
        &mut self,
        expr: &Expr<F, S>,
        read: impl FnOnce(&Value) -> T,
    ) -> Result<T, Self::Error> {
        match self.peek(expr) {
            Some(value) => Ok(read(value)),
            None => self.eval(expr).map(|it| read(&it)),
        }
    }

    /// Returns the value of a `?`.
    fn parameter(&self, at: usize) -> Value;

    /// Evaluates arguments, and [applies](Function::apply) a function to them.
    fn call(
        &mut self,
        function: &'static Function,
        arguments: &[Expr<F, S>],
        ty: &Type,
    ) -> Result<(Value, Option<Error>), Self::Error>;

    /// Runs a subquery, whose rows may be compared with `row`.
    fn subquery(&mut self, subquery: &S, row: &[Expr<F, S>]) -> Result<Value, Self::Error>;

    /// Waits.
    fn sleep(&mut self, time: Duration) -> Result<(), Self::Error>;

    /// Takes the report of a loss of data, or of a division by zero.
    fn lose(&mut self, loss: Error) -> Result<(), Self::Error>;

    /// Computes an expression.
    fn eval(&mut self, expr: &Expr<F, S>) -> Result<Value, Self::Error> {
        let (value, loss) = match expr {
            Expr::Constant(value) => return Ok(value.clone()),
            Expr::Boolean(truth) => return Ok((*truth).into()),
            Expr::Parameter(at, ty) => {
                return Ok(self.parameter(*at).with_collation(ty.collation()));
            }
            Expr::Field(field) => return Ok(self.field(field)),
            Expr::And(_) | Expr::Or(_) | Expr::Compare(..) => {
                return self.truth(expr).map(Value::from);
            }
            Expr::Arithmetic(operator, pair, ty) => {
                let left = self.eval(&pair[0])?;
                if left.is_null() && *operator == Arithmetic::IntegerDivide {
                    return Ok(left);
                }
                match self.with_value(&pair[1], |it| arithmetic::apply(*operator, &left, it, ty))? {
                    Err(error) if error.kind == Kind::DivisionByZero => (Value::Null, Some(error)),
                    result => (result?, None),
                }
            }
            Expr::In(operand, values) => {
                return self.with_value(operand, |it| is_among(it, values));
            }
            Expr::Case(parts, ty) => {
                let mut rest = &parts[..];
                while let [condition, result, others @ ..] = rest {
                    let holds = self.truth(condition)? == Some(true);
                    rest = if holds { std::slice::from_ref(result) } else { others };
                }
                (ty.computed().cast(self.eval(&rest[0])?), None)
            }
            Expr::Cast(operand, ty) => {
                let value = self.eval(operand)?;
                let (converted, loss) = ty.convert(value.clone());
                (converted, loss.map(|kind| cast_loss(kind, ty, &value)))
            }
            Expr::Collate(operand, ty, _) => {
                return Ok(self.eval(operand)?.with_collation(ty.collation()));
            }
            Expr::Read(operand, context, _) => context.read(self.eval(operand)?),
            // The arguments after the first value are not evaluated, so they cannot fail.
            Expr::Call(function, arguments, ty) if function.is_coalesce() => {
                let first = arguments
                    .iter()
                    .map(|it| self.eval(it))
                    .find(|it| !matches!(it, Ok(Value::Null)));
                function.apply(first.transpose()?.as_slice(), ty)?
            }
            Expr::Call(function, arguments, ty) => self.call(function, arguments, ty)?,
            Expr::Subquery(subquery, row) => return self.subquery(subquery, row),
            Expr::Sleep(seconds) => {
                let time = Duration::try_from_secs_f64(self.eval(seconds)?.to_double());
                let time =
                    time.map_err(|_| error!(WrongArguments, "Incorrect arguments to sleep"))?;
                return self.sleep(time).map(|()| 0.into());
            }
        };
        loss.map_or(Ok(()), |it| self.lose(it)).map(|()| value)
    }

    /// Computes a condition; `None` means unknown.
    fn truth(&mut self, condition: &Expr<F, S>) -> Result<Option<bool>, Self::Error> {
        match condition {
            Expr::And(parts) => connect(parts.iter().map(|it| self.truth(it)), false),
            Expr::Or(parts) => connect(parts.iter().map(|it| self.truth(it)), true),
            Expr::Compare(comparison, pair) => {
                let ordering = match (self.peek(&pair[0]), self.peek(&pair[1])) {
                    (Some(left), Some(right)) => left.compare(right),
                    _ => match self.eval(&pair[0])? {
                        Value::Null => None,
                        left => left.compare(&self.eval(&pair[1])?),
                    },
                };
                Ok(ordering.map(|it| comparison.holds(it)))
            }
            _ => Ok(self.eval(condition)?.truth()),
        }
    }
}

fn cast_loss(kind: Kind, ty: &Type, value: &Value) -> Error {
    match kind {
        Kind::OutOfRange => error!(OutOfRange, "Out of range value for {ty}"),
        _ => truncated(ty, value),
    }
}

fn is_among(value: &Value, sorted: &[Value]) -> Value {
    let found = || sorted.binary_search_by(|it| it.compare(value).unwrap_or(Ordering::Less));
    (!value.is_null()).then(|| found().is_ok()).into()
}

/// Combines truth values by `OR` if `decisive` is true, and by `AND` otherwise.
///
/// # Errors
/// The first among `truths`, unless the result is decided before.
pub fn connect<E>(
    truths: impl Iterator<Item = Result<Option<bool>, E>>,
    decisive: bool,
) -> Result<Option<bool>, E> {
    let mut result = Some(!decisive);
    for truth in truths {
        match truth? {
            Some(truth) if truth == decisive => return Ok(Some(decisive)),
            Some(_) => {}
            None => result = None,
        }
    }
    Ok(result)
}
