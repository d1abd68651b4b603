//! Calls of window functions.

use super::operand::read;
use super::scope::Clause;
use super::{Planner, collation};
use crate::datum::{Context, Type, Value};
use crate::error::{Result, bail};
use crate::function::aggregate::Aggregate;
use crate::function::is_interval;
use crate::plan::{Expr, SortKey, WindowCall, WindowFunction};
use crate::syntax::ast::{self, Frame, FrameBound};

impl Planner<'_> {
    pub(super) fn window(
        &mut self,
        call: &ast::Call,
        window: &ast::Window,
        aggregate: Option<Aggregate>,
    ) -> Result<Expr> {
        let window = complete(window, &self.host(&call.name, &[Clause::Output])?.named_windows)?;
        if window
            .partition
            .iter()
            .chain(window.order.iter().map(|it| &it.expr))
            .any(|it| matches!(it, ast::Expr::Literal(Value::Int(_))))
        {
            bail!(
                WindowByPosition,
                "The ORDER BY or PARTITION BY of a window cannot name a position; use an expression"
            );
        }
        let context = aggregate.as_ref().map_or(Context::Any, Aggregate::context);
        let arguments: Vec<Expr> =
            self.arguments(call)?.into_iter().map(|it| read(it, context)).collect();
        let argument = |at: usize| arguments.get(at).map_or(Type::Null, Expr::ty);
        let (ty, function) = match (call.name.as_str(), arguments.len(), aggregate) {
            (_, 1, Some(function)) if function != Aggregate::JsonObject => {
                (function.result_type(&argument(0)), WindowFunction::Aggregate(function))
            }
            ("row_number", 0, _) => (Type::UNSIGNED, WindowFunction::RowNumber),
            ("rank", 0, _) => (Type::UNSIGNED, WindowFunction::Rank),
            ("dense_rank", 0, _) => (Type::UNSIGNED, WindowFunction::DenseRank),
            ("percent_rank", 0, _) => (Type::Double, WindowFunction::PercentRank),
            ("cume_dist", 0, _) => (Type::Double, WindowFunction::CumeDist),
            ("ntile", 1, _) => (Type::UNSIGNED, WindowFunction::Ntile),
            ("lag", 1..=3, _) => (argument(0).unify(&argument(2)), WindowFunction::Shift(-1)),
            ("lead", 1..=3, _) => (argument(0).unify(&argument(2)), WindowFunction::Shift(1)),
            ("first_value", 1, _) | ("nth_value", 2, _) => (argument(0), WindowFunction::NthValue),
            ("last_value", 1, _) => (argument(0), WindowFunction::LastValue),
            (name, count, _) => {
                bail!(DoesNotExist, "Window function {name} with {count} arguments does not exist")
            }
        };
        let (partition, order) = (self.exprs(&window.partition)?, self.sort_keys(&window.order)?);
        let frame = window.frame.unwrap_or(Frame { start: None, end: Some(FrameBound::Peers) });
        frame.start.iter().chain(&frame.end).try_for_each(|it| check_bound(it, &order))?;
        self.queries += 1;
        let result =
            self.field(&call.name, collation::derived(ty.without_words(), &arguments, false)?);
        let planned =
            WindowCall { function, arguments, partition, order, frame, result: result.clone() };
        self.host(&call.name, &[Clause::Output])?.windows.push(planned);
        Ok(Expr::Field(result))
    }
}

/// Fails unless the order of a window lets a bound be found.
fn check_bound(bound: &FrameBound, order: &[SortKey]) -> Result<()> {
    match (bound, order) {
        (FrameBound::Rows(_), _) => Ok(()),
        (FrameBound::Peers, _) => {
            order.iter().try_for_each(|it| collation::common([&it.expr], true).map(drop))
        }
        (FrameBound::Distance { amount, unit: Some(unit), .. }, _)
            if !is_interval(amount, unit) =>
        {
            bail!(InvalidFrame, "The start or end of a frame is not a valid interval")
        }
        (FrameBound::Distance { unit, .. }, [key]) if key.expr.ty().is_temporal() => match unit {
            Some(_) => Ok(()),
            None => {
                bail!(FrameNeedsInterval, "A RANGE frame over dates or times needs an INTERVAL")
            }
        },
        (FrameBound::Distance { unit, .. }, [key]) if key.expr.ty().is_number() => match unit {
            Some(_) => {
                bail!(FrameNeedsNumber, "A RANGE frame over numbers cannot have an INTERVAL")
            }
            None => Ok(()),
        },
        _ => bail!(
            FrameWithoutKey,
            "A RANGE frame with a distance needs exactly one ORDER BY expression, of a numeric or temporal type"
        ),
    }
}

/// Adds to a window the clauses of those that it extends.
fn complete(window: &ast::Window, named: &[(String, ast::Window)]) -> Result<ast::Window> {
    let mut window = window.clone();
    for (name, base) in named.iter().rev() {
        if window.base.as_ref().is_some_and(|it| it.eq_ignore_ascii_case(name)) {
            window.base.clone_from(&base.base);
            window.partition.extend_from_slice(&base.partition);
            window.order.extend_from_slice(&base.order);
            window.frame = window.frame.or_else(|| base.frame.clone());
        }
    }
    match &window.base {
        Some(name) => bail!(DoesNotExist, "Window name '{name}' is not defined"),
        None => Ok(window),
    }
}
