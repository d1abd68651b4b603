//! The text of a statement with `?` for the values that vary between its executions: [`Template`].
//!
//! Many drivers send each statement as text. Those with the same template are parsed and planned once. A literal is replaced
//! only where a parameter means the same: as an operand of a comparison, a sum or a difference after `WHERE` or `SET`, as a whole
//! item of `IN` there, and as a whole value in the rows of `INSERT`. Elsewhere it may name a column of the result, a position, or a part of a type.
//! That goes for the literals of a subquery too, unless the subquery is within a select list or a clause after `WHERE`.

use std::ops::Range;

use super::Dialect;
use super::lexer::{Token, tokenize};
use crate::datum::Value;
use crate::value;

/// Maximum bytes of a text that gets a template.
pub(crate) const TEXT_BYTES_MAX: usize = 16 << 10;

/// The first words of the statements that get one.
const KINDS: [&str; 10] = [
    "SELECT", "UPDATE", "DELETE", "INSERT", "REPLACE", "WITH", "BEGIN", "START", "COMMIT",
    "ROLLBACK",
];

#[derive(Debug)]
pub(crate) struct Template {
    pub(crate) text: Vec<u8>,
    pub(crate) parameters: Vec<value::Value>,
}

/// The place of a token in its statement.
#[derive(Default)]
struct Place {
    /// The innermost query around it, and the others from the outermost on.
    query: Query,
    outer: Vec<Query>,
    /// The number of open parentheses.
    depth: i32,
    /// The depth within the parentheses of the innermost `IN`.
    list_depth: Option<i32>,
}

#[derive(Clone, Copy, Default)]
struct Query {
    clause: Clause,
    /// The number of parentheses around it.
    depth: i32,
    /// Whether it keeps all its literals.
    is_fixed: bool,
}

#[derive(Clone, Copy, Default, PartialEq)]
enum Clause {
    /// The select list.
    Items,
    /// Any other part before the conditions.
    #[default]
    Head,
    Conditions,
    Rows,
    Tail,
}

impl Template {
    /// Returns `None` unless the text is one short statement without parameters that reads or writes rows, or that begins or ends a
    /// transaction.
    pub(crate) fn of(text: &[u8], dialect: Dialect) -> Option<Template> {
        let tokens = tokenize(Some(text).filter(|it| it.len() <= TEXT_BYTES_MAX)?, dialect).ok()?;
        let [(first, first_span), ..] = &tokens[..] else { return None };
        let [.., (_, last_span), _] = &tokens[..] else { return None };
        if !first.is_any(&KINDS) {
            return None;
        }
        let Range { start: mut copied, end } =
            without_comments(text, first_span.start..last_span.end);
        let mut template =
            Template { text: Vec::with_capacity(text.len()), parameters: Vec::new() };
        let mut place = Place::default();
        place.pass(&Token::End, first);
        // Whether `before` is a minus sign. A negative number stays part of the plan, so each gets a template of its own.
        let mut is_signed = false;
        for [(before, _), (token, span), (after, _)] in tokens.array_windows() {
            match token {
                Token::Symbol("?") => return None,
                Token::Symbol(";") if !matches!(after, Token::End) => return None,
                Token::Literal(literal @ (Value::Int(_) | Value::Decimal(_) | Value::Text(..)))
                    if !is_signed && place.varies(before, after) =>
                {
                    template.text.extend_from_slice(&text[copied..span.start]);
                    template.text.extend_from_slice(b" ? ");
                    template.parameters.push(literal.to_public());
                    copied = span.end;
                }
                _ => place.pass(before, token),
            }
            is_signed = matches!(token, Token::Symbol("-"))
                && (matches!(before, Token::Symbol(it) if *it != ")")
                    || before.is_any(&["BETWEEN", "AND"]));
        }
        template.text.extend_from_slice(&text[copied..end]);
        Some(template)
    }
}

/// Returns the part of a text that its template keeps. Programs put the id of a request into a comment before or after the tokens.
fn without_comments(text: &[u8], tokens: Range<usize>) -> Range<usize> {
    let is_trimmed = tokens.len() < text.len();
    // The tokens may begin or end within a comment that is executed.
    if is_trimmed && memchr::memmem::find(text, b"/*!").is_some() { 0..text.len() } else { tokens }
}

impl Place {
    /// Moves past a token.
    fn pass(&mut self, before: &Token<'_>, token: &Token<'_>) {
        match token {
            Token::Symbol("(") => {
                self.depth += 1;
                self.list_depth = before.is_any(&["IN"]).then_some(self.depth).or(self.list_depth);
            }
            Token::Symbol(")") => {
                self.list_depth = self.list_depth.filter(|it| *it < self.depth);
                self.depth -= 1;
                if self.depth < self.query.depth {
                    self.query = self.outer.pop().unwrap_or(self.query);
                }
            }
            // After a dot, a keyword is a name.
            Token::Word(_) if matches!(before, Token::Symbol("." | "@")) => {}
            Token::Word(_) if token.is_any(&["SELECT"]) => self.begin_select(),
            Token::Word(_) => {
                self.query.clause = self.query.clause.after(token, self.depth == self.query.depth);
            }
            _ => {}
        }
    }

    /// Begins a subquery, or the next `SELECT` of a union or of `INSERT`.
    fn begin_select(&mut self) {
        if self.depth > self.query.depth {
            self.outer.push(self.query);
            // The text of a select list names its columns, and `GROUP BY` must repeat it.
            self.query.is_fixed |= matches!(self.query.clause, Clause::Items | Clause::Tail);
        }
        (self.query.clause, self.query.depth) = (Clause::Items, self.depth);
    }

    /// Whether a literal between two tokens can be a parameter.
    fn varies(&self, before: &Token<'_>, after: &Token<'_>) -> bool {
        let is_item = before.is_any(&["(", ","]) && after.is_any(&[",", ")"]);
        match self.query.clause {
            _ if self.query.is_fixed => false,
            Clause::Conditions if is_item => self.list_depth == Some(self.depth),
            Clause::Conditions => {
                let is_operator =
                    before.is_any(&["=", "<>", "<", "<=", ">", ">=", "+", "-", "BETWEEN", "AND"]);
                // Adjacent strings are one.
                is_operator && !matches!(after, Token::Literal(_))
            }
            Clause::Rows => self.depth == self.query.depth + 1 && is_item,
            Clause::Items | Clause::Head | Clause::Tail => false,
        }
    }
}

impl Clause {
    /// Returns the clause that follows a word. `is_bare` means that the word is outside of all parentheses of its query.
    fn after(self, word: &Token<'_>, is_bare: bool) -> Clause {
        let ends = || word.is_any(&["GROUP", "HAVING", "WINDOW", "ORDER", "LIMIT", "UNION"]);
        match self {
            Clause::Items if is_bare && word.is_any(&["FROM"]) => Clause::Head,
            Clause::Items | Clause::Head if is_bare && word.is_any(&["WHERE", "SET"]) => {
                Clause::Conditions
            }
            Clause::Head if is_bare && word.is_any(&["VALUES"]) => Clause::Rows,
            Clause::Head if is_bare && ends() => Clause::Tail,
            Clause::Conditions | Clause::Rows if ends() || word.is_any(&["ON"]) => Clause::Tail,
            clause => clause,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each `$` of a text is a literal that must vary, and each digit one that must not.
    #[test]
    fn literals_vary_only_where_a_parameter_means_the_same() {
        for text in [
            "SELECT a = 1 FROM t WHERE b = $ AND c IN ($, $) AND f(2, 3) > -4 ORDER BY 1 LIMIT 5",
            "SELECT a FROM t WHERE EXISTS (SELECT 1 + 2 FROM u WHERE b > $ LIMIT 1) AND c = $",
            "SELECT a FROM t WHERE b IN (SELECT f(1, 2) FROM u WHERE c IN ($) GROUP BY d + 3) OR e < $",
            "SELECT (SELECT 1 FROM u WHERE b = 2 AND c IN (SELECT 3 WHERE d = 4)) FROM t WHERE e = $",
            "SELECT COUNT(*) FROM (SELECT a + 1 FROM t WHERE b = $) d JOIN u ON c = 2 WHERE e = $",
            "SELECT a FROM t GROUP BY (SELECT 1 FROM u WHERE b = 2) HAVING c = 3",
            "SELECT a FROM t WHERE b = $ UNION SELECT 1 + 2 FROM u WHERE c = $ ORDER BY a + 3",
            "WITH c AS (SELECT a = 1 FROM t WHERE b = $) SELECT d = 2 FROM c WHERE e = $",
            "UPDATE t SET a = (SELECT b + 1 FROM u WHERE c = $), d = d + $ WHERE t.order = $",
            "INSERT INTO t (a) SELECT b + 1 FROM u WHERE c = $ ON DUPLICATE KEY UPDATE a = 2",
            "INSERT INTO t VALUES ($, f(1, 2), (SELECT f(3, 4)), $)",
            "SELECT @where + 1, VALUES(2)",
        ] {
            let template = Template::of(text.replace('$', "'x'").as_bytes(), Dialect::default());
            assert_eq!(
                String::from_utf8(template.unwrap().text).unwrap(),
                text.replace('$', " ? ")
            );
        }
    }

    #[test]
    fn comments_around_a_statement_are_dropped_unless_one_is_executed() {
        for (text, kept) in [
            ("/* id=7 */ SELECT /*+ hint */ 1 -- id=7", "SELECT /*+ hint */ 1"),
            ("SELECT 1 /*!80000 + 2 */ ", "SELECT 1 /*!80000 + 2 */ "),
        ] {
            assert_eq!(
                Template::of(text.as_bytes(), Dialect::default()).unwrap().text,
                kept.as_bytes()
            );
        }
    }
}
