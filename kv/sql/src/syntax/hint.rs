//! Optimizer hints in comments: `SELECT /*+ MAX_EXECUTION_TIME(1000) */ ...`. All others are ignored.

use std::time::Duration;

use super::Dialect;
use super::lexer::{Token, tokenize};
use crate::datum::Value;

/// Returns the time limit among the comments after the `SELECT` of a statement. Zero, as in MySQL, means that it has none
/// of its own.
pub(super) fn time_limit(comments: &[u8]) -> Option<Duration> {
    let after = &comments[comments.windows(3).position(|it| it == b"/*+")? + 3..];
    let hints = &after[..after.windows(2).position(|it| it == b"*/")?];
    let tokens = tokenize(hints, Dialect::default()).ok()?;
    let millis = tokens.array_windows().find_map(|[name, open, number, close]| {
        match [name, open, number, close].map(|it| &it.0) {
            [
                Token::Word(name),
                Token::Symbol("("),
                Token::Literal(Value::Int(millis)),
                Token::Symbol(")"),
            ] if name.eq_ignore_ascii_case("MAX_EXECUTION_TIME") => u64::try_from(*millis).ok(),
            _ => None,
        }
    });
    millis.filter(|it| *it > 0).map(Duration::from_millis)
}
