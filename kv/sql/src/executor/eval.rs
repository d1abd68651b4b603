//! The surroundings in which a statement evaluates its expressions.

use std::time::Duration;

use expr::Evaluator;

use super::Executor;
use crate::datum::{Type, Value};
use crate::error::{Error, Kind, Result};
use crate::function::Function;
use crate::plan::{Expr, Field, Subquery};

/// Bytes of arguments from which a call runs on another thread. Some functions take the square of that.
const LARGE_ARGUMENT_BYTES: usize = 16 << 10;

/// Bytes of a call's arguments or result that count as the work of a row.
const STEP_BYTES: usize = 256;

impl Evaluator<Field, Subquery> for Executor<'_> {
    type Error = Error;

    fn field(&self, field: &Field) -> Value {
        self.slots[field.slot].clone()
    }

    fn borrow_field(&self, field: &Field) -> Option<&Value> {
        Some(&self.slots[field.slot])
    }

    fn parameter(&self, at: usize) -> Value {
        self.parameters[at].clone()
    }

    fn call(
        &mut self,
        function: &'static Function,
        arguments: &[Expr],
        ty: &Type,
    ) -> Result<(Value, Option<expr::Error>)> {
        let arguments = self.eval_all(arguments)?;
        if function.needs_session() {
            return Ok((self.call_in_session(function.name(), &arguments)?, None));
        }
        let bytes: usize = arguments.iter().map(Value::memory_bytes).sum();
        let bytes = bytes.max(LARGE_ARGUMENT_BYTES.min(8 * function.search_bytes(&arguments)));
        let result = if bytes < LARGE_ARGUMENT_BYTES {
            function.apply(&arguments, ty)?
        } else {
            let ty = ty.clone();
            self.resources
                .store
                .compute(self.resources.interrupt, move || function.apply(&arguments, &ty))??
        };
        self.work(bytes.max(result.0.memory_bytes()) / STEP_BYTES).map(|()| result)
    }

    fn subquery(&mut self, subquery: &Subquery, row: &[Expr]) -> Result<Value> {
        self.test(subquery, row)
    }

    fn sleep(&mut self, time: Duration) -> Result<()> {
        self.resources.store.sleep(time, self.resources.interrupt)
    }

    fn lose(&mut self, loss: expr::Error) -> Result<()> {
        match loss.kind {
            Kind::DivisionByZero if !self.resources.mode.reports_division_by_zero => Ok(()),
            _ => self.warn(loss.into()),
        }
    }
}
