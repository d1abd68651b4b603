//! Calls of functions, some of which depend on the session.

use super::collation::{constant, has_collation};
use super::comparison::{check_dates, comparable};
use super::quotient::unrounded;
use super::{Planner, folding, overload};

use super::operand::{self, as_json, as_number, operand_columns, read};
use super::source::table_fields;
use super::zone::stored_timestamp;
use crate::datum::{Context, Type, Value, time};
use crate::error::{Error, Result};
use crate::function::Function;
use crate::function::aggregate::Aggregate;
use crate::function::json::is_json_value;
use crate::plan::{Expr, SortKey};
use crate::syntax::ast::{self, Arithmetic, Strength};

impl Planner<'_> {
    pub(super) fn call(&mut self, call: &ast::Call) -> Result<Expr> {
        let (name, aggregate) =
            (call.name.as_str(), Aggregate::named(&call.name, call.separator.as_deref()));
        if (aggregate.is_none() || call.over.is_some())
            && (call.is_distinct || !call.order.is_empty())
        {
            return Err(Error::unsupported(&format!(
                "DISTINCT or ORDER BY in this call of {name}"
            )));
        }
        match (&call.over, aggregate) {
            (Some(window), aggregate) => return self.window(call, window, aggregate),
            (None, Some(function)) => return self.aggregate(call, function),
            (None, None) => {}
        }
        if let ("values", [ast::Expr::Column(path)], Some(row)) =
            (name, &call.arguments[..], &self.inserted)
        {
            let field = table_fields(row).swap_remove(row.table.column(&path[path.len() - 1])?);
            return self.copy(&self.shown(Expr::Field(field))?);
        }
        if let ("<=>", [left @ ast::Expr::Row(_), right]) = (name, &call.arguments[..]) {
            let (left, right) = (self.row(left)?, self.row(right)?);
            if left.len() != right.len() {
                return Err(operand_columns(left.len()));
            }
            let parts = left.into_iter().zip(right).map(|(a, b)| self.scalar(name, vec![a, b]));
            let mut parts: Vec<Expr> = parts.collect::<Result<_>>()?;
            parts.sort_by_key(|it| !folding::is_constant(it));
            return Ok(Expr::And(parts));
        }
        if name == "grouping" {
            return self.grouping(&call.arguments);
        }
        if let ("default", [ast::Expr::Column(path)]) = (name, &call.arguments[..]) {
            return self.default_at(path);
        }
        let mut arguments = self.arguments(call)?;
        self.type_arguments(call, &mut arguments)?;
        if let Some(value) = self.session_function(name, &arguments) {
            self.environment.dependencies.note_transient();
            let value = constant(value, Strength::System);
            let is_unsigned = matches!(name, "last_insert_id" | "connection_id");
            return Ok(if is_unsigned {
                Expr::Cast(Box::new(value), Type::UNSIGNED)
            } else {
                value
            });
        }
        if let Some(function) = Function::named(name) {
            let draws = usize::from(function.is_volatile() && !function.needs_session());
            (self.random_calls, self.draws) = (self.random_calls + draws, self.draws + draws);
            self.date_arguments(function, &mut arguments)?;
        }
        Ok(match self.scalar(name, arguments)? {
            // Text that comes from no other text has the collation of the connection. That of JSON is binary.
            Expr::Call(function, arguments, ty)
                if !(name.starts_with("json_")
                    || (function.inherits_collation() && arguments.iter().any(has_collation))) =>
            {
                Expr::Call(function, arguments, ty.with_collation(self.environment.collation))
            }
            other => other,
        })
    }

    /// Adds today's date to each `TIME` argument where the function expects a date.
    fn date_arguments(&self, function: &Function, arguments: &mut [Expr]) -> Result<()> {
        // A time stays a time if less than days are added.
        let unit =
            arguments.get(2).and_then(Expr::as_constant).map(Value::to_text).unwrap_or_default();
        let keeps_time = matches!(function.name(), "date_add" | "date_sub")
            && ["hour", "minute", "second"].iter().any(|it| unit.ends_with(it));
        for at in (0..arguments.len()).filter(|at| {
            matches!(function.context(*at), Context::Moment | Context::DateParts) && !keeps_time
        }) {
            arguments[at] = self.dated(arguments[at].clone(), &Type::Date)?;
        }
        Ok(())
    }

    /// Plans a call of a scalar function. Some convert their arguments depending on each other.
    fn scalar(&mut self, name: &str, mut arguments: Vec<Expr>) -> Result<Expr> {
        match (name, &arguments[..]) {
            ("as_real", [_]) => Ok(read(arguments.remove(0), Context::Real)),
            ("collation" | "charset", [operand]) => {
                let own = has_collation(operand).then(|| operand.ty().collation());
                let own =
                    own.map(|it| if name == "charset" { it.charset().name() } else { it.name() });
                Ok(constant(own.unwrap_or("binary").into(), Strength::System))
            }
            ("rand", [seed]) => {
                // A constant seed starts a sequence, and any other one starts anew for each row.
                if seed.slots().is_empty() && !seed.is_volatile() {
                    arguments.push(Expr::Constant(self.nodes.into()));
                }
                operand::call("seeded_rand", arguments)
            }
            ("json_search", _) => overload::json_search(arguments),
            ("unix_timestamp", [local]) => {
                operand::call(name, vec![self.in_utc(self.dated(local.clone(), &Type::Date)?)?])
            }
            ("timestamp", [day, time]) => operand::call(
                "addtime",
                vec![operand::call(name, vec![day.clone()])?, time.clone()],
            ),
            ("from_unixtime", [_]) => self.in_local_time(operand::call(name, arguments)?),
            ("json_valid", [value])
                if !(value.ty().is_string() || matches!(value.ty(), Type::Json | Type::Null)) =>
            {
                Ok(Expr::Boolean(false))
            }
            ("sleep", [_]) => Ok(Expr::Sleep(Box::new(read(arguments.remove(0), Context::Real)))),
            // As a subtraction, it keeps the extra digits of a quotient.
            ("-", [operand])
                if matches!(operand.ty(), Type::Decimal(..)) && operand.as_constant().is_none() =>
            {
                let ty = operand.ty().widened();
                Ok(Expr::Arithmetic(
                    Arithmetic::Subtract,
                    Box::new([Expr::Constant(0.into()), arguments.remove(0)]),
                    ty,
                ))
            }
            ("<=>", [left, right]) => {
                check_dates(left, right)?;
                let types = (left.ty(), right.ty());
                let (left, right) =
                    (self.beside(left.clone(), &types.1)?, self.beside(right.clone(), &types.0)?);
                operand::call(name, comparable(left, right)?.into())
            }
            ("least" | "greatest", _) => overload::extreme(name, arguments),
            ("~" | "&" | "|" | "^" | "<<" | ">>" | "bit_count", _) => {
                overload::bitwise(name, arguments)
            }
            ("hex", [number]) if number.ty().is_number() => {
                operand::call(name, vec![read(arguments.remove(0), Context::Integer)])
            }
            ("nullif", [value, other]) if !value.is_volatile() => {
                overload::null_if(self.copy(value)?, other.clone())
            }
            ("find_in_set", [word, set @ Expr::Field(_)]) if let Type::Set(words) = set.ty() => {
                overload::find_member(self.copy(word)?, set.clone(), &words)
            }
            ("elt", _) => overload::element(arguments),
            ("field", _) => overload::field(arguments),
            ("date_add" | "adddate" | "timestampadd" | "date_sub" | "subdate", [_, _, _]) => {
                overload::shift(name, arguments)
            }
            _ => operand::call(name, arguments),
        }
    }

    pub(super) fn arguments(&mut self, call: &ast::Call) -> Result<Vec<Expr>> {
        let convert = |(position, expr)| {
            if is_json_value(&call.name, position) { as_json(expr) } else { Ok(expr) }
        };
        let function = Function::named(&call.name);
        let argument = |(at, it)| match function {
            Some(function) if function.context(at).is_numeric() => self.operand(it).map(unrounded),
            // JSON keeps the extra digits of a quotient.
            _ if is_json_value(&call.name, at) => self.operand(it),
            _ if matches!(&*call.name, "<=>" | "as_real") => self.comparand(it),
            _ => self.expr(it),
        };
        let arguments = call
            .arguments
            .iter()
            .enumerate()
            .map(argument)
            .collect::<Result<Vec<_>>>()?
            .into_iter();
        match call.name.as_str() {
            "json_arrayagg" if call.arguments.len() == 1 => Ok(vec![operand::call(
                "json_array",
                arguments.map(as_json).collect::<Result<_>>()?,
            )?]),
            _ => arguments.enumerate().map(convert).collect(),
        }
    }

    /// Returns the value of a function that is constant during a statement.
    fn session_function(&self, name: &str, arguments: &[Expr]) -> Option<Value> {
        let digits = match arguments {
            [] => 0,
            [Expr::Constant(Value::Int(digits @ 0..=6))] => *digits as u8,
            _ => return None,
        };
        let is_utc = name.starts_with("utc_") || name == "unix_timestamp";
        let micros = time::to_micros(if is_utc { self.environment.now } else { self.local_now() });
        let now = time::from_micros(micros - micros % time::resolution(digits))?;
        match name {
            "now" | "current_timestamp" | "localtime" | "localtimestamp" | "sysdate"
            | "utc_timestamp" => Some(Value::DateTime(now, digits)),
            "curtime" | "current_time" | "utc_time" => Some(Value::Time(time::of_day(now), digits)),
            _ if !arguments.is_empty() => None,
            "curdate" | "current_date" | "utc_date" => Some(Value::Date(now.date())),
            "unix_timestamp" => Some((micros / time::SECOND).into()),
            _ => (self.environment.variable)(&format!("{name}()")),
        }
    }

    pub(super) fn sort_keys(&mut self, order: &[ast::Order]) -> Result<Vec<SortKey>> {
        order.iter().map(|it| Ok(sort_key(self.expr(&it.expr)?, it.is_descending))).collect()
    }
}

/// Returns the key that sorts by an expression. An enum or a set is sorted in the order of its definition.
pub(super) fn sort_key(expr: Expr, is_descending: bool) -> SortKey {
    let expr = if matches!(expr.ty(), Type::Enum(_) | Type::Set(_)) {
        as_number(expr)
    } else {
        stored_timestamp(&expr).cloned().unwrap_or(expr)
    };
    SortKey { expr, is_descending }
}
