//! Grammar of function calls and windows.

use super::ast::{Arithmetic, Call, Expr, Frame, FrameBound, Window};
use super::parser::Parser;
use crate::datum::{Length, Value};
use crate::error::{Result, bail};

/// Units of time. Each is also the name of the function that extracts it.
const UNITS: [&str; 9] =
    ["microsecond", "second", "minute", "hour", "day", "week", "month", "quarter", "year"];

/// Units of an interval with several numbers, such as `'1:30' HOUR_MINUTE`.
const COMPOUND_UNITS: [&str; 7] = [
    "year_month",
    "day_hour",
    "day_minute",
    "day_second",
    "hour_minute",
    "hour_second",
    "minute_second",
];

/// The compound units that `EXTRACT` takes.
const EXTRACTED_UNITS: [&str; 4] = ["year_month", "hour_minute", "hour_second", "minute_second"];

impl Parser<'_> {
    /// Parses what follows the name of a function.
    pub(super) fn call(&mut self, name: &str) -> Result<Expr> {
        let mut expr =
            self.parenthesized(|parser| parser.nested(|parser| parser.arguments(name)))?;
        if let Expr::Call(call) = &mut expr {
            call.over = self.clause("OVER", Self::window)?;
        }
        Ok(expr)
    }

    fn arguments(&mut self, name: &str) -> Result<Expr> {
        Ok(match name {
            "row" => Expr::Row(self.list(Self::expr)?),
            "cast" => {
                let operand = self.expr()?;
                self.after("AS", |parser| parser.cast(operand))?
            }
            "convert" => self.convert()?,
            "if" => {
                // Unlike other conditions, this one reads JSON as a number.
                let branches =
                    vec![(Expr::call("as_real", [self.expr()?]), self.after(",", Self::expr)?)];
                Expr::Case {
                    operand: None,
                    branches,
                    otherwise: Box::new(self.after(",", Self::expr)?),
                }
            }
            "mod" => Expr::Arithmetic(
                Arithmetic::Remainder,
                Box::new([self.expr()?, self.after(",", Self::expr)?]),
            ),
            "count" if self.eat_any(&["*", "ALL *"]) => Expr::call(name, [Expr::literal(1)]),
            "position" => Expr::call("locate", [self.term()?, self.after("IN", Self::expr)?]),
            "char" => self.characters()?,
            "from_unixtime" => {
                let moment = Expr::call(name, [self.expr()?]);
                match self.clause(",", Self::expr)? {
                    Some(pattern) => Expr::call("date_format", [moment, pattern]),
                    None => moment,
                }
            }
            "json_value" => {
                let arguments = self.list(Self::expr)?;
                self.refuse(&["RETURNING", "NULL ON", "ERROR ON", "DEFAULT"])?;
                Expr::call(name, arguments)
            }
            "extract" => self.extract()?,
            "trim" => self.trim()?,
            "substring" | "substr" => {
                let mut arguments = self.list(Self::expr)?;
                arguments.extend(self.clause("FROM", Self::expr)?);
                arguments.extend(self.clause("FOR", Self::expr)?);
                Expr::call("substring", arguments)
            }
            "date_add" | "adddate" | "date_sub" | "subdate" => {
                let date = self.expr()?;
                self.after(",", |parser| parser.interval(name, date))?
            }
            "timestampadd" | "timestampdiff" => {
                let unit = Expr::literal(self.unit()?);
                let (first, second) = (self.after(",", Self::expr)?, self.after(",", Self::expr)?);
                Expr::call(name, [second, first, unit])
            }
            _ if self.is_at(")") => Expr::call(name, []),
            _ => Expr::Call(Box::new(Call {
                name: name.to_owned(),
                is_distinct: !self.eat("ALL") && self.eat("DISTINCT"),
                arguments: self.list(Self::expr)?,
                order: self.order_by()?,
                separator: self.clause("SEPARATOR", Self::string)?,
                over: None,
            })),
        })
    }

    /// Parses `INTERVAL amount unit`, or a number of days, as the last arguments of a function.
    pub(super) fn interval(&mut self, function: &str, date: Expr) -> Result<Expr> {
        let has_unit = self.eat("INTERVAL");
        let [amount, unit] = self.amount(has_unit)?;
        Ok(Expr::call(function, [date, amount, unit]))
    }

    /// Parses the length of an interval, and its unit.
    pub(super) fn amount(&mut self, has_unit: bool) -> Result<[Expr; 2]> {
        let amount = self.expr()?;
        let unit = match has_unit {
            true => self.interval_unit()?,
            false => "day",
        };
        Ok([amount, Expr::literal(unit)])
    }

    fn interval_unit(&mut self) -> Result<&'static str> {
        self.choose(COMPOUND_UNITS.map(|it| (it, it))).map_or_else(|| self.unit(), Ok)
    }

    fn unit(&mut self) -> Result<&'static str> {
        let odbc = |parser: &mut Self| {
            UNITS.into_iter().find(|unit| parser.eat(&format!("SQL_TSI_{unit}")))
        };
        self.choose(UNITS.map(|it| (it, it))).or_else(|| odbc(self)).ok_or_else(|| self.error())
    }

    fn extract(&mut self) -> Result<Expr> {
        let unit = match self.choose(EXTRACTED_UNITS.map(|it| (it, it))) {
            Some(unit) => unit,
            None => self.unit()?,
        };
        let operand = self.after("FROM", Self::expr)?;
        Ok(match unit {
            "hour" | "minute" | "second" | "microsecond" | "hour_minute" | "hour_second"
            | "minute_second" => Expr::call("extract_time", [operand, Expr::literal(unit)]),
            _ => Expr::call(unit, [operand]),
        })
    }

    fn convert(&mut self) -> Result<Expr> {
        let operand = self.expr()?;
        if self.eat("USING") {
            self.recode(operand, Length::ANY)
        } else {
            self.after(",", |parser| parser.cast(operand))
        }
    }

    fn characters(&mut self) -> Result<Expr> {
        let bytes = Expr::call("char", self.list(Self::expr)?);
        if self.eat("USING") { self.recode(bytes, Length::ANY) } else { Ok(bytes) }
    }

    fn trim(&mut self) -> Result<Expr> {
        let name = self.choose([("LEADING", "ltrim"), ("TRAILING", "rtrim"), ("BOTH", "trim")]);
        self.eat("FROM");
        let first = self.expr()?;
        let arguments: Vec<Expr> =
            self.clause("FROM", Self::expr)?.into_iter().chain([first]).collect();
        Ok(Expr::call(name.unwrap_or("trim"), arguments))
    }

    pub(super) fn window(&mut self) -> Result<Window> {
        if self.is_at_name() {
            return Ok(Window { base: Some(self.name()?), ..Window::default() });
        }
        self.parenthesized(|parser| {
            Ok(Window {
                base: parser.is_at_name().then(|| parser.name()).transpose()?,
                partition: parser.list_clause("PARTITION BY", Self::expr)?,
                order: parser.order_by()?,
                frame: parser.frame()?,
            })
        })
    }

    fn frame(&mut self) -> Result<Option<Frame>> {
        let Some(is_rows) = self.choose([("ROWS", true), ("RANGE", false)]) else {
            return Ok(None);
        };
        let has_end = self.eat("BETWEEN");
        let start = self.frame_bound("UNBOUNDED PRECEDING", is_rows)?;
        let end = if has_end {
            self.after("AND", |it| it.frame_bound("UNBOUNDED FOLLOWING", is_rows))?
        } else {
            Some(current_row(is_rows))
        };
        Ok(Some(Frame { start, end }))
    }

    fn frame_bound(
        &mut self,
        unbounded: &'static str,
        is_rows: bool,
    ) -> Result<Option<FrameBound>> {
        let named = [(unbounded, None), ("CURRENT ROW", Some(current_row(is_rows)))];
        if let Some(bound) = self.choose(named) {
            return Ok(bound);
        }
        let (is_interval, amount) = (self.eat("INTERVAL"), self.literal()?);
        let unit = is_interval.then(|| self.interval_unit()).transpose()?;
        let side = self.choose([("PRECEDING", true), ("FOLLOWING", false)]);
        let is_preceding = side.filter(|_| is_interval || amount.is_number());
        let is_preceding = is_preceding.ok_or_else(|| self.error())?;
        Ok(Some(match amount {
            _ if is_rows && is_interval => {
                bail!(IntervalOfRows, "INTERVAL can only be used with RANGE frames")
            }
            // MySQL wants a numeric order even then, but released programs may not have one.
            Value::Int(0) if !is_rows && !is_interval => FrameBound::Peers,
            _ if !is_rows && !amount.to_text().trim_start().starts_with('-') => {
                FrameBound::Distance { amount, unit, is_preceding }
            }
            Value::Int(count) => {
                let count = count.min(u32::MAX.into()) as i64;
                FrameBound::Rows(if is_preceding { -count } else { count })
            }
            _ => bail!(InvalidFrame, "The start or end of a frame is negative or not an integer"),
        }))
    }
}

fn current_row(is_rows: bool) -> FrameBound {
    if is_rows { FrameBound::Rows(0) } else { FrameBound::Peers }
}
