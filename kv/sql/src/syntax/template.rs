//! The text of a statement with `?` for the values that vary between its executions: [`Template`].
//!
//! Many drivers send each statement as text. Those with the same template are parsed and planned once. A literal is replaced
//! only where a parameter means the same: as an operand of a comparison, a sum or a difference after `WHERE` or `SET`, as a whole
//! item of `IN` there, and as a whole value in the rows of `INSERT`. Elsewhere it may name a column of the result, a position, or a part of a type.

use super::Dialect;
use super::lexer::{Token, tokenize};
use crate::datum::Value;
use crate::value;

/// Maximum bytes of a text that gets a template.
const TEXT_BYTES_MAX: usize = 4 << 10;

#[derive(Debug)]
pub(crate) struct Template {
    pub(crate) text: Vec<u8>,
    pub(crate) parameters: Vec<value::Value>,
}

#[derive(Clone, Copy, PartialEq)]
enum Clause {
    Head,
    Conditions,
    Rows,
    Tail,
}

impl Template {
    /// Returns `None` unless the text is one short statement without parameters or subqueries that reads or writes rows,
    /// or that begins or ends a transaction.
    pub(crate) fn of(text: &[u8], dialect: Dialect) -> Option<Template> {
        let tokens = tokenize(Some(text).filter(|it| it.len() <= TEXT_BYTES_MAX)?, dialect).ok()?;
        let kinds = [
            "SELECT", "UPDATE", "DELETE", "INSERT", "REPLACE", "BEGIN", "START", "COMMIT",
            "ROLLBACK",
        ];
        if !tokens[0].0.is_any(&kinds) {
            return None;
        }
        let mut template =
            Template { text: Vec::with_capacity(text.len()), parameters: Vec::new() };
        let (mut clause, mut depth, mut copied) = (Clause::Head, 0, 0);
        // Whether `before` is a minus sign. A negative number stays part of the plan, so each gets a template of its own.
        let mut is_signed = false;
        // The depth within the parentheses of the innermost `IN`.
        let mut list_depth = None;
        for [(before, _), (token, span), (after, _)] in tokens.array_windows() {
            match token {
                Token::Symbol("(") => {
                    depth += 1;
                    list_depth = before.is_any(&["IN"]).then_some(depth).or(list_depth);
                }
                Token::Symbol(")") => {
                    list_depth = list_depth.filter(|it| *it < depth);
                    depth -= 1;
                }
                Token::Symbol("?") => return None,
                Token::Symbol(";") if *after != Token::End => return None,
                Token::Word(_) if token.is_any(&["SELECT"]) => return None,
                // After a dot, a keyword is a name.
                Token::Word(_) if *before == Token::Symbol(".") => {}
                Token::Word(_) => clause = clause.after(token, depth),
                Token::Literal(literal @ (Value::Int(_) | Value::Decimal(_) | Value::Text(..)))
                    if !is_signed && clause.varies([before, after], depth, list_depth) =>
                {
                    template.text.extend([&text[copied..span.start], b" ? "].into_iter().flatten());
                    template.parameters.push(literal.to_public());
                    copied = span.end;
                }
                _ => {}
            }
            is_signed = matches!(before, Token::Symbol(it) if *it != ")")
                || before.is_any(&["BETWEEN", "AND"]);
            is_signed &= *token == Token::Symbol("-");
        }
        template.text.extend_from_slice(&text[copied..]);
        Some(template)
    }
}

impl Clause {
    fn after(self, word: &Token<'_>, depth: i32) -> Clause {
        match self {
            Clause::Head if depth == 0 && word.is_any(&["WHERE", "SET"]) => Clause::Conditions,
            Clause::Head if depth == 0 && word.is_any(&["VALUES"]) => Clause::Rows,
            Clause::Head => Clause::Head,
            _ if word.is_any(&["GROUP", "HAVING", "WINDOW", "ORDER", "LIMIT", "UNION", "ON"]) => {
                Clause::Tail
            }
            clause => clause,
        }
    }

    /// Whether a literal between two tokens can be a parameter.
    fn varies(self, [before, after]: [&Token<'_>; 2], depth: i32, list_depth: Option<i32>) -> bool {
        let is_item = before.is_any(&["(", ","]) && after.is_any(&[",", ")"]);
        match self {
            Clause::Conditions if is_item => list_depth == Some(depth),
            Clause::Conditions => {
                let is_operator =
                    before.is_any(&["=", "<>", "<", "<=", ">", ">=", "+", "-", "BETWEEN", "AND"]);
                // Adjacent strings are one.
                is_operator && !matches!(after, Token::Literal(_))
            }
            Clause::Rows => depth == 1 && is_item,
            Clause::Head | Clause::Tail => false,
        }
    }
}
