//! The time zone of the session.
//!
//! A slot of the type `TIMESTAMP` holds UTC. In any other zone, a reference to it is a conversion to `DATETIME`, and a
//! write converts back. So expressions see local times only, and columns that a statement does not assign keep their
//! moments, also when the clocks go back.

use chrono::NaiveDateTime;

use super::Planner;
use super::operand::call;
use crate::datum::{Type, Value, Zone};
use crate::error::Result;
use crate::plan::Expr;

impl Planner<'_> {
    pub(super) fn local_now(&self) -> NaiveDateTime {
        self.environment.zone.local(self.environment.now).unwrap_or(self.environment.now)
    }

    /// Converts a `TIMESTAMP` to local time, and leaves other types alone.
    pub(super) fn shown(&self, expr: Expr) -> Result<Expr> {
        if matches!(expr.ty(), Type::Timestamp(_)) { self.in_local_time(expr) } else { Ok(expr) }
    }

    pub(super) fn in_local_time(&self, utc: Expr) -> Result<Expr> {
        self.converted("from_utc", utc)
    }

    pub(super) fn in_utc(&self, local: Expr) -> Result<Expr> {
        stored_timestamp(&local).cloned().map_or_else(|| self.converted("to_utc", local), Ok)
    }

    /// Makes a comparison of a `TIMESTAMP` column with another one, or with a value that reads no row, use UTC, so that keys apply.
    pub(super) fn compared_in_utc(&self, comparison: Expr) -> Result<Expr> {
        let is_known = |it: &Expr| {
            stored_timestamp(it).is_some() || (it.slots().is_empty() && it.ty().is_moment())
        };
        match comparison {
            Expr::Compare(operator, pair)
                if pair.iter().all(is_known)
                    && pair.iter().any(|it| stored_timestamp(it).is_some()) =>
            {
                let [left, right] = *pair;
                Ok(Expr::Compare(operator, Box::new([self.in_utc(left)?, self.in_utc(right)?])))
            }
            other => Ok(other),
        }
    }

    fn converted(&self, function: &str, expr: Expr) -> Result<Expr> {
        match self.environment.zone {
            Zone::UTC => Ok(expr),
            zone => call(function, vec![expr, Expr::Constant(Value::from(zone.to_string()))]),
        }
    }
}

/// Returns the `TIMESTAMP` column of which an expression is the local time.
pub(super) fn stored_timestamp(expr: &Expr) -> Option<&Expr> {
    match expr {
        Expr::Call(function, arguments, _) if function.name() == "from_utc" => {
            Some(&arguments[0]).filter(|it| matches!(it.ty(), Type::Timestamp(_)))
        }
        _ => None,
    }
}
