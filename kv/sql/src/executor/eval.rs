//! Evaluation of expressions, in three-valued logic.

use std::cmp::Ordering;
use std::time::Duration;

use super::Executor;
use crate::datum::{Value, truncated};
use crate::error::{Error, Kind, Result, error};
use crate::function::arithmetic;
use crate::plan::Expr;

impl Executor<'_> {
    pub(crate) fn eval(&mut self, expr: &Expr) -> Result<Value> {
        match expr {
            Expr::Constant(value) => Ok(value.clone()),
            Expr::Boolean(truth) => Ok((*truth).into()),
            Expr::Field(field) => Ok(self.slots[field.slot].clone()),
            Expr::And(parts) => {
                connect(parts.iter().map(|it| self.truth(it)), false).map(Value::from)
            }
            Expr::Or(parts) => {
                connect(parts.iter().map(|it| self.truth(it)), true).map(Value::from)
            }
            Expr::Compare(comparison, pair) => {
                let ordering = self.eval(&pair[0])?.compare(&self.eval(&pair[1])?);
                Ok(ordering.map(|it| comparison.holds(it)).into())
            }
            Expr::Arithmetic(operator, pair, ty) => {
                match arithmetic::apply(*operator, &self.eval(&pair[0])?, &self.eval(&pair[1])?, ty)
                {
                    Err(error) if error.kind == Kind::DivisionByZero => self.report((
                        Value::Null,
                        self.resources.mode.reports_division_by_zero.then_some(error),
                    )),
                    result => result,
                }
            }
            Expr::In(operand, values) => Ok(match self.eval(operand)? {
                Value::Null => Value::Null,
                value => values
                    .binary_search_by(|it| it.compare(&value).unwrap_or(Ordering::Less))
                    .is_ok()
                    .into(),
            }),
            Expr::Case(parts, ty) => {
                let mut rest = &parts[..];
                while let [condition, result, others @ ..] = rest {
                    rest = if self.truth(condition)? == Some(true) {
                        std::slice::from_ref(result)
                    } else {
                        others
                    };
                }
                Ok(ty.cast(self.eval(&rest[0])?))
            }
            Expr::Cast(operand, ty) => {
                let value = self.eval(operand)?;
                let (converted, loss) = ty.convert(value.clone());
                self.report((converted, loss.map(|_| truncated(ty, &value))))
            }
            Expr::Collate(operand, ty, _) => Ok(self.eval(operand)?.with_collation(ty.collation())),
            Expr::Read(operand, context, _) => {
                let value = self.eval(operand)?;
                self.report(context.read(value))
            }
            Expr::Call(function, arguments, ty) => {
                let result = function.apply(&self.eval_all(arguments)?, ty)?;
                self.report(result)
            }
            Expr::Subquery(subquery, row) => self.subquery(subquery, row),
            Expr::Sleep(seconds) => {
                let time = Duration::try_from_secs_f64(self.eval(seconds)?.to_double());
                let time =
                    time.map_err(|_| error!(WrongArguments, "Incorrect arguments to sleep"))?;
                self.resources.store.sleep(time, self.resources.interrupt).map(|()| 0.into())
            }
        }
    }

    /// Returns a value after reporting the loss of data that came with it.
    fn report(&mut self, (value, loss): (Value, Option<Error>)) -> Result<Value> {
        loss.map_or(Ok(()), |it| self.warn(it)).map(|()| value)
    }

    pub(super) fn truth(&mut self, condition: &Expr) -> Result<Option<bool>> {
        Ok(self.eval(condition)?.truth())
    }
}

/// Combines truth values by `OR` if `decisive` is true, and by `AND` otherwise.
pub(super) fn connect(
    truths: impl Iterator<Item = Result<Option<bool>>>,
    decisive: bool,
) -> Result<Option<bool>> {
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
