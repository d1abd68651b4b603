//! Grammar of expressions, by precedence climbing.

use super::ast::{Arithmetic, Comparison, Expr};
use super::lexer::Token;
use super::parser::Parser;
use crate::datum::{Charset, Collation, Length, Type, Value};
use crate::error::{Result, error};

/// Precedence of the operators that bind more tightly than comparisons, from the loosest.
const BITWISE_OR: u8 = 1;
const ADDITIVE: u8 = 4;
const CONCATENATION: u8 = 7;
const UNARY: u8 = 8;

enum Infix {
    Arithmetic(Arithmetic),
    Function(&'static str),
}

impl Parser<'_> {
    pub(super) fn expr(&mut self) -> Result<Expr> {
        // Most of a large INSERT is lone literals.
        if let (Token::Literal(_), Token::Symbol("," | ")")) = (self.peek(0), self.peek(1)) {
            return self.literal().map(Expr::Literal);
        }
        let or: &[&str] = if self.dialect.pipes_concatenate { &["OR"] } else { &["OR", "||"] };
        self.nested(|parser| parser.connected(or, Expr::Or, Self::exclusive_or))
    }

    fn connected(
        &mut self,
        connectives: &[&str],
        node: fn(Vec<Expr>) -> Expr,
        rule: fn(&mut Self) -> Result<Expr>,
    ) -> Result<Expr> {
        let mut operands = vec![rule(self)?];
        while self.eat_any(connectives) {
            operands.push(rule(self)?);
        }
        Ok(if operands.len() == 1 { operands.remove(0) } else { node(operands) })
    }

    fn exclusive_or(&mut self) -> Result<Expr> {
        let and = |parser: &mut Self| {
            parser.connected(&["AND", "&&"], Expr::And, |it| it.nested(Self::negation))
        };
        self.connected(&["XOR"], |operands| Expr::call("xor", operands), and)
    }

    fn negation(&mut self) -> Result<Expr> {
        if self.eat("NOT") {
            return Ok(negate(self.nested(Self::negation)?, true));
        }
        let mut left = self.predicate()?;
        loop {
            left = if self.eat("IS") {
                let is_negated = self.eat("NOT");
                let tests = [
                    ("NULL", "isnull"),
                    ("UNKNOWN", "isnull"),
                    ("TRUE", "istrue"),
                    ("FALSE", "isfalse"),
                ];
                negate(
                    Expr::call(self.choose(tests).ok_or_else(|| self.error())?, [left]),
                    is_negated,
                )
            } else if self.eat("<=>") {
                Expr::call("<=>", [left, self.predicate()?])
            } else if let Some(comparison) =
                self.choose(Comparison::ALL.map(|it| (it.symbol(), it)))
            {
                self.comparison(comparison, left)?
            } else {
                return Ok(left);
            };
            self.deepen()?;
        }
    }

    fn comparison(&mut self, comparison: Comparison, left: Expr) -> Result<Expr> {
        let Some(is_all) = self.choose([("ALL (", true), ("ANY (", false), ("SOME (", false)])
        else {
            return Ok(Expr::Compare(comparison, Box::new([left, self.predicate()?])));
        };
        let comparison = if is_all { comparison.negated() } else { comparison };
        let any = Expr::Any(comparison, Box::new(left), Box::new(self.query()?));
        self.expect(")")?;
        Ok(negate(any, is_all))
    }

    fn predicate(&mut self) -> Result<Expr> {
        let left = self.term()?;
        let is_negated = self.eat("NOT");
        let predicate = if self.eat("IN") {
            if self.is_at_subquery() {
                Expr::Any(
                    Comparison::Eq,
                    Box::new(left),
                    Box::new(self.parenthesized(Self::query)?),
                )
            } else {
                Expr::In(Box::new(left), self.tuple(Self::expr)?)
            }
        } else if self.eat("BETWEEN") {
            let low = self.term()?;
            self.expect("AND")?;
            Expr::Between(Box::new([left, low, self.nested(Self::predicate)?]))
        } else if self.eat("LIKE") {
            let mut arguments = vec![left, self.term()?];
            arguments.extend(self.clause("ESCAPE", Self::term)?);
            Expr::call("like", arguments)
        } else if self.eat_any(&["REGEXP", "RLIKE"]) {
            Expr::call("regexp_like", [left, self.term()?])
        } else if !is_negated && self.eat("MEMBER OF") {
            Expr::call("json_member", [left, self.parenthesized(Self::expr)?])
        } else if is_negated {
            return Err(self.error());
        } else {
            left
        };
        Ok(negate(predicate, is_negated))
    }

    /// Parses an expression without comparisons and logic.
    pub(super) fn term(&mut self) -> Result<Expr> {
        self.binary(BITWISE_OR)
    }

    fn binary(&mut self, precedence_min: u8) -> Result<Expr> {
        let (start, mut left) = (self.at, self.unary()?);
        while let Some((precedence, infix)) = self.infix().filter(|it| it.0 >= precedence_min) {
            let operator = self.at;
            self.at += 1;
            self.deepen()?;
            left = match infix {
                Infix::Arithmetic(Arithmetic::Add) if self.is_at("INTERVAL") => {
                    self.interval("date_add", left)?
                }
                Infix::Arithmetic(Arithmetic::Subtract) if self.is_at("INTERVAL") => {
                    self.interval("date_sub", left)?
                }
                Infix::Arithmetic(operator) => {
                    Expr::Arithmetic(operator, Box::new([left, self.binary(precedence + 1)?]))
                }
                Infix::Function(name) => Expr::call(name, [left, self.binary(precedence + 1)?]),
            };
            if precedence == CONCATENATION {
                self.concatenations.insert(operator, start..self.at);
            }
        }
        Ok(left)
    }

    fn infix(&self) -> Option<(u8, Infix)> {
        Some(match self.peek(0) {
            Token::Symbol("|") => (BITWISE_OR, Infix::Function("|")),
            Token::Symbol("&") => (2, Infix::Function("&")),
            Token::Symbol(shift @ ("<<" | ">>")) => (3, Infix::Function(shift)),
            Token::Symbol("+") => (ADDITIVE, Infix::Arithmetic(Arithmetic::Add)),
            Token::Symbol("-") => (ADDITIVE, Infix::Arithmetic(Arithmetic::Subtract)),
            Token::Symbol("*") => (5, Infix::Arithmetic(Arithmetic::Multiply)),
            Token::Symbol("/") => (5, Infix::Arithmetic(Arithmetic::Divide)),
            Token::Symbol("^") => (6, Infix::Function("^")),
            Token::Symbol("||") if self.dialect.pipes_concatenate => {
                (CONCATENATION, Infix::Function("concat"))
            }
            _ if self.is_at("DIV") => (5, Infix::Arithmetic(Arithmetic::IntegerDivide)),
            _ if self.is_at("%") || self.is_at("MOD") => {
                (5, Infix::Arithmetic(Arithmetic::Remainder))
            }
            _ => return None,
        })
    }

    fn unary(&mut self) -> Result<Expr> {
        if let Some(operator) = self.choose(["+", "-", "~", "!", "BINARY"].map(|it| (it, it))) {
            return Ok(match (operator, self.nested(|parser| parser.binary(UNARY))?) {
                ("+", operand) => operand,
                ("!", operand) => negate(operand, true),
                ("BINARY", operand) => Expr::Cast(Box::new(operand), Type::BYTES),
                (_, operand) => Expr::call(operator, [operand]),
            });
        }
        let mut operand = self.primary()?;
        if let Some(unquotes) = self.choose([("->", false), ("->>", true)]) {
            operand = Expr::call("json_extract", [operand, Expr::literal(self.string()?)]);
            if unquotes {
                operand = Expr::call("json_unquote", [operand]);
            }
        }
        Ok(match self.clause("COLLATE", Self::collation)? {
            Some(collation) => Expr::Collate(Box::new(operand), collation),
            None => operand,
        })
    }

    pub(super) fn primary(&mut self) -> Result<Expr> {
        match self.peek(0) {
            Token::Literal(Value::Text(..)) => {
                let mut text = String::new();
                while self.is_at_string() {
                    text += &self.string()?;
                }
                Ok(Expr::literal(text))
            }
            Token::Literal(_) => self.literal().map(Expr::Literal),
            Token::Symbol("?") => {
                self.at += 1;
                self.parameters += 1;
                Ok(Expr::Parameter(self.parameters - 1, self.parameter_origin))
            }
            Token::Symbol("@" | "@@") => {
                let name = self.variable()?;
                self.refuse(&[":="])?;
                Ok(Expr::Variable(name))
            }
            Token::Symbol("(") if self.is_at_subquery() => {
                Ok(Expr::Subquery(Box::new(self.parenthesized(Self::query)?)))
            }
            Token::Symbol("(") => {
                let mut row = self.tuple(Self::expr)?;
                Ok(if row.len() == 1 { row.remove(0) } else { Expr::Row(row) })
            }
            Token::Word(word) => self.keyword_or_name(&word.to_ascii_lowercase()),
            _ => self.path().map(Expr::Column),
        }
    }

    fn keyword_or_name(&mut self, word: &str) -> Result<Expr> {
        self.at += 1;
        let is_at_literal = matches!(self.peek(0), Token::Literal(_));
        Ok(match word {
            "null" => Expr::Literal(Value::Null),
            "true" | "false" => Expr::Boolean(word == "true"),
            "default" if self.is_at("(") => {
                Expr::call(word, [Expr::Column(self.parenthesized(Self::path)?)])
            }
            "default" => Expr::Default,
            "case" => self.case()?,
            "interval"
                if is_at_literal
                    || self.is_at("?")
                    || self.is_at("(")
                    || (self.is_at("-") && !self.is_stored) =>
            {
                self.leading_interval()?
            }
            "exists" => Expr::Exists(Box::new(self.parenthesized(Self::query)?)),
            "date" | "time" | "timestamp" if is_at_literal => {
                Expr::Literal(temporal_literal(word, &self.literal()?)?)
            }
            "_binary" if is_at_literal => Expr::Introduced(Type::BYTES.cast(self.literal()?)),
            // It names the encoding of the bytes that follow.
            "_latin1" if is_at_literal => {
                let collation = Collation::default_of(Charset::Latin1);
                Expr::Introduced(Value::decoded(&self.literal()?.to_bytes(), collation))
            }
            _ if is_at_literal
                && let Some(charset) = word.strip_prefix('_').and_then(Charset::named) =>
            {
                Expr::Introduced(
                    Type::Text(Length::ANY, Collation::default_of(charset)).cast(self.literal()?),
                )
            }
            _ if self.is_at("(") => self.call(word)?,
            "current_timestamp" | "current_date" | "current_time" | "current_user"
            | "localtime" | "localtimestamp" | "utc_timestamp" | "utc_date" | "utc_time" => {
                Expr::call(word, [])
            }
            _ => {
                self.at -= 1;
                Expr::Column(self.path()?)
            }
        })
    }

    /// Parses `@name`, `@@name` or `name`. The name of a global variable keeps the prefix `global.`.
    pub(super) fn variable(&mut self) -> Result<String> {
        let prefix = self.choose([("@", "@"), ("@@ GLOBAL .", "global.")]).unwrap_or_default();
        self.eat_any(&["@@ SESSION .", "@@ LOCAL .", "@@"]);
        Ok(format!("{prefix}{}", self.word()?.to_lowercase()))
    }

    /// Parses `amount unit + date` after `INTERVAL`.
    fn leading_interval(&mut self) -> Result<Expr> {
        let [amount, unit] = self.amount(true)?;
        let date = self.after("+", |parser| parser.nested(|it| it.binary(ADDITIVE + 1)))?;
        Ok(Expr::call("date_add", [date, amount, unit]))
    }

    fn case(&mut self) -> Result<Expr> {
        let operand = if self.is_at("WHEN") { None } else { Some(Box::new(self.expr()?)) };
        let mut branches = Vec::new();
        while branches.is_empty() || self.is_at("WHEN") {
            branches.push((self.after("WHEN", Self::expr)?, self.after("THEN", Self::expr)?));
        }
        let otherwise =
            Box::new(self.clause("ELSE", Self::expr)?.unwrap_or(Expr::Literal(Value::Null)));
        self.expect("END")?;
        Ok(Expr::Case { operand, branches, otherwise })
    }
}

/// Returns the value of `DATE '...'`, `TIME '...'` or `TIMESTAMP '...'`.
fn temporal_literal(keyword: &str, text: &Value) -> Result<Value> {
    let ty = match keyword {
        "time" => text.read_time().map(|it| Type::Time(it.digits)),
        "date" => text.read_datetime().filter(|it| !it.has_time).map(|_| Type::Date),
        _ => text.read_datetime().filter(|it| it.has_time).map(|it| Type::DateTime(it.digits)),
    };
    let exact = ty.map(|it| it.convert(text.clone())).filter(|(_, loss)| loss.is_none());
    exact.map(|(value, _)| value).ok_or_else(|| {
        error!(InvalidTime, "Incorrect {} value: '{:.128}'", keyword.to_uppercase(), text.to_text())
    })
}

fn negate(expr: Expr, is_negated: bool) -> Expr {
    if is_negated { Expr::call("not", [expr]) } else { expr }
}
