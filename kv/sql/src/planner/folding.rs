//! Values of constant expressions, for the rules of conversion that depend on them.

use std::time::Duration;

use expr::{Error, Evaluator};

use crate::datum::{Type, Value};
use crate::function::Function;
use crate::plan::{Expr, Field, Subquery};

/// Maximum size of an argument in bytes, and maximum count of a repetition. Planning cannot be interrupted.
const ARGUMENT_MAX: usize = 256;

/// Maximum number of nodes of an expression that is computed.
const NODES_MAX: usize = 64;

/// Evaluates expressions that read nothing.
#[derive(Default)]
struct Folder {
    is_lossy: bool,
}

/// Returns the value of a small constant expression, unless it has an error or a loss to report.
pub(super) fn value(expr: &Expr) -> Option<Value> {
    let mut folder = Folder::default();
    folder.fold(expr).filter(|_| !folder.is_lossy)
}

/// Returns the value of a small constant expression, even if computing it loses data.
pub(super) fn lossy_value(expr: &Expr) -> Option<Value> {
    Folder::default().fold(expr)
}

/// Returns the value of a constant string, or of a subquery column that selects one, even if computing it loses data.
pub(super) fn string(expr: &Expr) -> Option<Value> {
    match expr {
        Expr::Field(field) => field.literal.clone().filter(Value::is_string),
        _ if expr.ty().is_string() => lossy_value(expr).filter(Value::is_string),
        _ => None,
    }
}

/// Whether an expression is small, and the same for all rows and parameters.
pub(super) fn is_constant(expr: &Expr) -> bool {
    count_nodes(expr, 0).is_some()
}

/// Adds the nodes of a constant expression to a count.
fn count_nodes(expr: &Expr, count: usize) -> Option<usize> {
    match expr {
        Expr::Field(_) | Expr::Parameter(..) | Expr::Subquery(..) | Expr::Sleep(_) => None,
        Expr::Call(function, ..) if function.is_volatile() => None,
        _ if count == NODES_MAX => None,
        _ => expr.children().iter().try_fold(count + 1, |count, it| count_nodes(it, count)),
    }
}

impl Folder {
    fn fold(&mut self, expr: &Expr) -> Option<Value> {
        is_constant(expr).then(|| self.eval(expr).ok())?
    }
}

impl Evaluator<Field, Subquery> for Folder {
    /// `None` means that the expression is left to the executor.
    type Error = Option<Error>;

    fn field(&self, _: &Field) -> Value {
        unreachable!("a constant reads no column")
    }

    fn parameter(&self, _: usize) -> Value {
        unreachable!("a constant reads no parameter")
    }

    fn call(
        &mut self,
        function: &'static Function,
        arguments: &[Expr],
        ty: &Type,
    ) -> Result<(Value, Option<Error>), Self::Error> {
        let values: Vec<Value> =
            arguments.iter().map(|it| self.eval(it)).collect::<Result<_, _>>()?;
        let is_count = |at| !function.is_cheap() && function.context(at).is_numeric();
        let is_large = |(at, it): (usize, &Value)| {
            it.memory_bytes() > ARGUMENT_MAX || (is_count(at) && it.to_int() > ARGUMENT_MAX as i128)
        };
        if values.iter().enumerate().any(is_large) || function.search_bytes(&values) > ARGUMENT_MAX
        {
            Err(None)
        } else {
            Ok(function.apply(&values, ty)?)
        }
    }

    fn subquery(&mut self, _: &Subquery, _: &[Expr]) -> Result<Value, Self::Error> {
        Err(None)
    }

    fn sleep(&mut self, _: Duration) -> Result<(), Self::Error> {
        Err(None)
    }

    fn lose(&mut self, _: Error) -> Result<(), Self::Error> {
        self.is_lossy = true;
        Ok(())
    }
}
