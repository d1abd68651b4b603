//! A cursor over tokens: [`Parser`]. The files beside this one add the grammar.

use std::collections::BTreeMap;
use std::iter::repeat_n;
use std::ops::Range;

use super::Dialect;
use super::ast::{Locking, Origin, TableName};
use super::lexer::{Token, syntax_error, tokenize, tokenize_from};
use crate::catalog::quote_name;
use crate::datum::Value;
use crate::error::{Error, Result, bail};

/// Budget for the depth of a tree. A link of a chain such as `a + b + c` costs 1, a nested rule [`NESTING`].
const DEPTH_MAX: usize = 1000;
const NESTING: usize = 5;

/// Limits on tokenizing a text again after changes of the dialect: a multiple of its length, and a number of bytes. The
/// greater one applies.
const REREADS_MAX: usize = 8;
const REREAD_BYTES_MAX: usize = 16 << 20;

/// Words that are names only in backticks or after a dot; sorted.
#[rustfmt::skip]
const RESERVED: &[&str] = &[
    "all", "and", "as", "asc", "between", "by", "case", "check", "collate", "create", "cross",
    "default", "delete", "desc", "distinct", "div", "drop", "else", "except", "exists", "for",
    "force", "foreign", "from", "group", "having", "ignore", "in", "index", "inner", "insert",
    "intersect", "into", "is", "join", "key", "left", "like", "limit", "lock", "mod", "natural",
    "not", "null", "on", "or", "order", "outer", "over", "partition", "primary", "range", "regexp",
    "right", "rlike", "rows", "select", "separator", "set", "straight_join", "table", "then",
    "union", "unique", "update", "use", "using", "values", "when", "where", "window", "with", "xor",
];

#[derive(Debug)]
pub(super) struct Parser<'a> {
    text: &'a [u8],
    tokens: Vec<(Token<'a>, Range<usize>)>,
    pub(super) dialect: Dialect,
    reread_bytes: usize,
    /// The tokens of each concatenation by `||`, by the index of that operator.
    pub(super) concatenations: BTreeMap<usize, Range<usize>>,
    /// Index of the next token.
    pub(super) at: usize,
    /// Depth of the current rule, and of the deepest node that it has built. A link pushes all of them down.
    depth: usize,
    deepest: usize,
    /// Whether the text comes from the catalog, where version 0.1.0 stored any name of a collation.
    pub(super) is_stored: bool,
    pub(super) parameter_origin: Origin,
    /// Whether the next `SELECT` begins a statement, and so may have `INTO` after its select list.
    pub(super) may_assign: bool,
    /// The variables of that `INTO`.
    pub(super) assigned: Vec<String>,
    /// Facts about the current statement: see [`Parsed`](super::Parsed).
    pub(super) parameters: usize,
    pub(super) has_tables: bool,
    pub(super) locking: Option<Locking>,
}

impl<'a> Parser<'a> {
    pub(super) fn new(text: &'a [u8], dialect: Dialect) -> Result<Parser<'a>> {
        if text.trim_ascii().is_empty() {
            bail!(EmptyQuery, "Query was empty");
        }
        let tokens = tokenize(text, dialect)?;
        Ok(Parser {
            text,
            tokens,
            dialect,
            reread_bytes: 0,
            concatenations: BTreeMap::new(),
            at: 0,
            depth: 0,
            deepest: 0,
            is_stored: false,
            parameter_origin: Origin::Client,
            may_assign: false,
            assigned: Vec::new(),
            parameters: 0,
            has_tables: false,
            locking: None,
        })
    }

    pub(super) fn of_stored(text: &'a str) -> Result<Parser<'a>> {
        Ok(Parser { is_stored: true, ..Parser::new(text.as_bytes(), Dialect::default())? })
    }

    /// Reads the rest of the text in a dialect. Call it between two statements.
    pub(super) fn switch_to(&mut self, dialect: Dialect) -> Result<()> {
        if dialect != self.dialect {
            let start = self.tokens[..self.at].last().map_or(0, |(_, span)| span.end);
            if self.reread_bytes > REREAD_BYTES_MAX.max(REREADS_MAX * self.text.len()) {
                bail!(TooComplex, "The statements of one text change sql_mode too often; split it");
            }
            self.reread_bytes += self.text.len() - start;
            self.tokens.splice(self.at.., tokenize_from(self.text, start, dialect)?);
            self.dialect = dialect;
        }
        Ok(())
    }

    /// Applies a rule that must consume all tokens.
    pub(super) fn whole<T>(mut self, rule: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let parsed = rule(&mut self)?;
        if self.is_finished() { Ok(parsed) } else { Err(self.error()) }
    }

    pub(super) fn is_finished(&self) -> bool {
        matches!(self.peek(0), Token::End)
    }

    pub(super) fn peek(&self, ahead: usize) -> &Token<'a> {
        self.tokens.get(self.at + ahead).map_or(&Token::End, |(token, _)| token)
    }

    /// Returns a syntax error at the next token.
    pub(super) fn error(&self) -> Error {
        syntax_error(self.text, self.tokens[self.at].1.start)
    }

    /// Returns the text of the tokens that were consumed since the index `start`.
    pub(super) fn text_since(&self, start: usize) -> std::borrow::Cow<'a, str> {
        String::from_utf8_lossy(&self.text[self.span_since(start)])
    }

    /// Returns the beginning of the tokens since the index `start`, with one `?` for each literal or list of them.
    pub(super) fn shape_since(&self, start: usize) -> String {
        const BYTES_MAX: usize = 256;
        let (mut shape, mut end) = (String::new(), usize::MAX);
        for (token, span) in &self.tokens[start..self.at] {
            let is_literal = matches!(token, Token::Literal(_) | Token::Symbol("?"));
            if shape.len() > BYTES_MAX {
                break;
            } else if is_literal && shape.ends_with("?,") {
                shape.pop();
            } else {
                shape.extend((span.start > end).then_some(' '));
                match is_literal {
                    true => shape.push('?'),
                    false => shape.push_str(&String::from_utf8_lossy(&self.text[span.clone()])),
                }
            }
            end = span.end;
        }
        shape.truncate(shape.floor_char_boundary(BYTES_MAX));
        shape
    }

    /// Returns the text between the main `SELECT` of the tokens since the index `start` and the next token.
    pub(super) fn comments_after_select(&self, start: usize) -> Option<&'a [u8]> {
        let tokens = &self.tokens[start..self.at];
        // Only `WITH` has a query before the main one.
        let (has_with, mut depth) = (tokens.first()?.0.is_any(&["WITH"]), 0);
        for [(token, span), (_, next)] in tokens.array_windows() {
            match token {
                Token::Symbol("(") => depth += 1,
                Token::Symbol(")") => depth -= 1,
                _ if token.is_any(&["SELECT"]) && (depth == 0 || !has_with) => {
                    return self.text.get(span.end..next.start);
                }
                _ if !has_with => break,
                _ => {}
            }
        }
        None
    }

    /// Returns the position in the text of the tokens that were consumed since the index `start`.
    pub(super) fn span_since(&self, start: usize) -> Range<usize> {
        let tokens = &self.tokens[start..self.at];
        tokens.first().zip(tokens.last()).map_or(0..0, |(first, last)| first.1.start..last.1.end)
    }

    /// Applies a rule, and returns the text that it has consumed, to be parsed again later in the default dialect.
    pub(super) fn text_of<T>(
        &mut self,
        rule: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<String> {
        let (start, parameters) = (self.at, self.parameters);
        rule(self)?;
        if self.parameters > parameters {
            return Err(Error::unsupported("parameters in this statement"));
        }
        let (mut opened, mut closed) = (vec![0; self.at - start], vec![0; self.at - start]);
        for tokens in self.concatenations.range(start..self.at).map(|it| it.1) {
            opened[tokens.start - start] += 1;
            closed[tokens.end - 1 - start] += 1;
        }
        let (mut text, mut copied) = (String::new(), self.span_since(start).start);
        for (at, (token, span)) in self.tokens[start..self.at].iter().enumerate() {
            text += &String::from_utf8_lossy(&self.text[copied..span.start]);
            let needs_space = opened[at] > 0 && text.ends_with(char::is_alphanumeric);
            text.extend(
                needs_space.then_some(" ").into_iter().chain(repeat_n("CONCAT(", opened[at])),
            );
            text += &match token {
                Token::Symbol("||") if self.dialect.pipes_concatenate => ",".into(),
                Token::Quoted(name) => quote_name(name).into(),
                Token::Word(word) => (*word).into(),
                _ => String::from_utf8_lossy(&self.text[span.clone()]),
            };
            text.extend(repeat_n(")", closed[at]));
            copied = span.end;
        }
        Ok(text)
    }

    /// Returns the number of keywords and symbols of a phrase, if the next tokens are these.
    fn matches(&self, mut phrase: &str) -> Option<usize> {
        let mut count = 0;
        loop {
            let (Token::Word(text) | Token::Symbol(text)) = self.peek(count) else { return None };
            let (_, rest) =
                phrase.split_at_checked(text.len()).filter(|it| it.0.eq_ignore_ascii_case(text))?;
            count += 1;
            if rest.is_empty() {
                return Some(count);
            }
            phrase = rest.strip_prefix(' ')?;
        }
    }

    /// Whether keywords and symbols, separated by spaces, come next.
    pub(super) fn is_at(&self, phrase: &str) -> bool {
        self.matches(phrase).is_some()
    }

    /// Consumes a phrase if it comes next.
    pub(super) fn eat(&mut self, phrase: &str) -> bool {
        self.matches(phrase).map(|count| self.at += count).is_some()
    }

    pub(super) fn eat_any(&mut self, phrases: &[&str]) -> bool {
        phrases.iter().any(|phrase| self.eat(phrase))
    }

    /// Consumes the first of some phrases that comes next, and returns its meaning.
    pub(super) fn choose<T>(
        &mut self,
        choices: impl IntoIterator<Item = (&'static str, T)>,
    ) -> Option<T> {
        choices.into_iter().find(|(phrase, _)| self.eat(phrase)).map(|(_, meaning)| meaning)
    }

    pub(super) fn expect(&mut self, phrase: &str) -> Result<()> {
        if self.eat(phrase) { Ok(()) } else { Err(self.error()) }
    }

    /// Fails if one of these features comes next.
    pub(super) fn refuse(&self, phrases: &[&str]) -> Result<()> {
        phrases.iter().find(|it| self.is_at(it)).map_or(Ok(()), |it| Err(Error::unsupported(it)))
    }

    /// Applies a rule if a phrase introduces it.
    pub(super) fn clause<T>(
        &mut self,
        phrase: &str,
        rule: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<Option<T>> {
        self.eat(phrase).then(|| rule(self)).transpose()
    }

    /// Applies a rule after a phrase that must come next.
    pub(super) fn after<T>(
        &mut self,
        phrase: &str,
        rule: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        self.expect(phrase)?;
        rule(self)
    }

    /// Parses one or more elements, separated by commas.
    pub(super) fn list<T>(
        &mut self,
        mut rule: impl FnMut(&mut Self) -> Result<T>,
    ) -> Result<Vec<T>> {
        let mut elements = vec![rule(self)?];
        while self.eat(",") {
            elements.push(rule(self)?);
        }
        Ok(elements)
    }

    /// Parses a list if a phrase introduces it.
    pub(super) fn list_clause<T>(
        &mut self,
        phrase: &str,
        rule: impl FnMut(&mut Self) -> Result<T>,
    ) -> Result<Vec<T>> {
        if self.eat(phrase) { self.list(rule) } else { Ok(Vec::new()) }
    }

    pub(super) fn parenthesized<T>(
        &mut self,
        rule: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let inner = self.after("(", rule)?;
        self.expect(")")?;
        Ok(inner)
    }

    /// Parses a list in parentheses.
    pub(super) fn tuple<T>(&mut self, rule: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        self.parenthesized(|parser| parser.list(rule))
    }

    /// Parses a list in parentheses that may be empty or absent.
    pub(super) fn optional_tuple<T>(
        &mut self,
        rule: impl FnMut(&mut Self) -> Result<T>,
    ) -> Result<Vec<T>> {
        if self.eat("( )") || !self.is_at("(") { Ok(Vec::new()) } else { self.tuple(rule) }
    }

    /// Applies a recursive rule.
    pub(super) fn nested<T>(&mut self, rule: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.depth += NESTING;
        let outer = std::mem::replace(&mut self.deepest, self.depth);
        self.deepen()?;
        let parsed = rule(self);
        self.depth -= NESTING;
        self.deepest = self.deepest.max(outer);
        parsed
    }

    /// Accounts for a link of a chain.
    pub(super) fn deepen(&mut self) -> Result<()> {
        self.deepest += 1;
        if self.deepest > DEPTH_MAX {
            bail!(TooComplex, "The statement is nested too deeply");
        }
        Ok(())
    }

    /// Consumes the next token if `read` accepts it.
    fn take<T>(&mut self, read: impl FnOnce(&Token<'a>) -> Option<T>) -> Result<T> {
        let taken = read(self.peek(0)).ok_or_else(|| self.error())?;
        self.at += 1;
        Ok(taken)
    }

    pub(super) fn is_at_name(&self) -> bool {
        match self.peek(0) {
            Token::Word(word) => {
                RESERVED.binary_search(&word.to_ascii_lowercase().as_str()).is_err()
            }
            token => matches!(token, Token::Quoted(_)),
        }
    }

    pub(super) fn is_at_string(&self) -> bool {
        matches!(self.peek(0), Token::Literal(Value::Text(..)))
    }

    pub(super) fn name(&mut self) -> Result<String> {
        if self.is_at_name() { self.word() } else { Err(self.error()) }
    }

    /// Parses a name, a keyword or a string.
    pub(super) fn word(&mut self) -> Result<String> {
        self.take(|token| match token {
            Token::Word(word) => Some((*word).to_owned()),
            Token::Quoted(name) => Some(name.to_string()),
            Token::Literal(Value::Text(text, _)) => Some(text.to_string()),
            _ => None,
        })
    }

    pub(super) fn string(&mut self) -> Result<String> {
        if self.is_at_string() { self.word() } else { Err(self.error()) }
    }

    pub(super) fn literal(&mut self) -> Result<Value> {
        self.take(
            |token| if let Token::Literal(value) = token { Some(value.clone()) } else { None },
        )
    }

    pub(super) fn integer<T: TryFrom<i128>>(&mut self) -> Result<T> {
        self.take(|token| {
            if let Token::Literal(Value::Int(int)) = token { T::try_from(*int).ok() } else { None }
        })
    }

    /// Parses up to three names, separated by dots.
    pub(super) fn path(&mut self) -> Result<Vec<String>> {
        let mut path = vec![self.name()?];
        while path.len() < 3 && !self.is_at(". *") && self.eat(".") {
            path.push(self.word()?);
        }
        Ok(path)
    }

    pub(super) fn table_name(&mut self) -> Result<TableName> {
        self.has_tables = true;
        let mut path = self.path()?;
        match (path.pop(), path.pop(), path.pop()) {
            (Some(table), database, None) => Ok(TableName { database, table }),
            _ => Err(self.error()),
        }
    }
}
