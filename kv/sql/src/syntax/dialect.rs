//! The modes of `sql_mode` that change how a statement is read: [`Dialect`].
//!
//! The catalog keeps all text in the default dialect, so that it means the same to every session.

use super::lexer::{Token, tokenize};
use crate::datum::Value;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Dialect {
    /// `ANSI_QUOTES`: double quotes enclose a name instead of a string.
    pub(super) has_ansi_quotes: bool,
    /// `PIPES_AS_CONCAT`: `||` is `CONCAT` instead of `OR`.
    pub(super) pipes_concatenate: bool,
    /// `REAL_AS_FLOAT`: `REAL` is `FLOAT` instead of `DOUBLE`.
    pub(super) real_is_float: bool,
}

impl Dialect {
    /// Reads a value of `sql_mode` in its normal form.
    pub(crate) fn new(modes: &str) -> Dialect {
        Dialect {
            has_ansi_quotes: modes.contains("ANSI_QUOTES"),
            pipes_concatenate: modes.contains("PIPES_AS_CONCAT"),
            real_is_float: modes.contains("REAL_AS_FLOAT"),
        }
    }

    /// Returns a definition that is in the default dialect with the quotes of this one.
    pub(crate) fn requote(self, text: String) -> String {
        let tokens = self.has_ansi_quotes.then(|| tokenize(text.as_bytes(), Dialect::default()));
        let Some(Ok(tokens)) = tokens else { return text };
        let (mut shown, mut copied) = (String::new(), 0);
        for (token, span) in tokens {
            let replacement = match token {
                Token::Quoted(name) => format!("\"{}\"", name.replace('"', "\"\"")),
                Token::Literal(Value::Text(string, _)) if text[span.clone()].starts_with('"') => {
                    format!("'{}'", string.replace('\\', "\\\\").replace('\'', "''"))
                }
                _ => continue,
            };
            shown.extend([&text[copied..span.start], &replacement]);
            copied = span.end;
        }
        shown + &text[copied..]
    }
}
