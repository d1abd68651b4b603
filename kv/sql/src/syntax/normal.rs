//! Expressions and definitions of the catalog in the style in which MySQL shows them, which tools parse.

use super::Dialect;
use super::lexer::{Token, tokenize};
use crate::catalog::quote_name;
use crate::datum::{Value, quote};

/// Returns an expression with its columns in backticks, and its other words in lower case.
pub(crate) fn normal_form(text: &str, is_column: impl Fn(&str) -> bool) -> String {
    let Ok(tokens) = tokenize(text.as_bytes(), Dialect::default()) else { return text.to_owned() };
    let (mut normal, mut end) = (String::new(), usize::MAX);
    for [(token, span), (next, _)] in tokens.array_windows() {
        normal.extend((span.start > end).then_some(' '));
        match token {
            Token::Word(word)
                if is_column(word) && !matches!(next, Token::Symbol("(") | Token::Literal(_)) =>
            {
                normal += &quote_name(word)
            }
            Token::Word(word) => normal += &word.to_ascii_lowercase(),
            _ => normal += &text[span.clone()],
        }
        end = span.end;
    }
    normal
}

/// Whether all of an expression is within one pair of parentheses.
pub(crate) fn is_enclosed(text: &str) -> bool {
    let tokens = tokenize(text.as_bytes(), Dialect::default()).unwrap_or_default();
    let mut depth = 0;
    let closed = tokens.iter().position(|(token, _)| {
        depth += i32::from(*token == Token::Symbol("(")) - i32::from(*token == Token::Symbol(")"));
        depth == 0
    });
    closed.is_some_and(|at| at > 0 && at + 2 == tokens.len())
}

/// Returns a definition that is in the default dialect with the quotes of another.
pub(crate) fn requoted(text: String, dialect: Dialect) -> String {
    let tokens = dialect.has_ansi_quotes.then(|| tokenize(text.as_bytes(), Dialect::default()));
    let Some(Ok(tokens)) = tokens else { return text };
    let (mut shown, mut copied) = (String::new(), 0);
    for (token, span) in tokens {
        let replacement = match token {
            Token::Quoted(name) => format!("\"{}\"", name.replace('"', "\"\"")),
            Token::Literal(Value::Text(string, _)) if text[span.clone()].starts_with('"') => {
                quote(&string)
            }
            _ => continue,
        };
        shown.extend([&text[copied..span.start], &replacement]);
        copied = span.end;
    }
    shown + &text[copied..]
}
