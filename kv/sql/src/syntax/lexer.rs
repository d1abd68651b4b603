//! Tokens of a statement.

use std::borrow::Cow;
use std::ops::Range;

use super::Dialect;
use crate::datum::{Decimal, Value, number};
use crate::error::{Error, Result, bail, error};

/// Comments of the form `/*!80400 ... */` are executed up to this version.
const VERSION: u32 = 80400;

/// Maximum number of tokens of a text. It bounds the memory of its trees.
const TOKENS_MAX: usize = 2 << 20;

/// The usual length of a token with its space, and the most tokens for which memory is taken in advance.
const TOKEN_BYTES: usize = 5;
const RESERVED_TOKENS_MAX: usize = 4096;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Token<'a> {
    /// A keyword or a name.
    Word(&'a str),
    /// A name in backticks, or in double quotes under `ANSI_QUOTES`.
    Quoted(Cow<'a, str>),
    Literal(Value),
    Symbol(&'static str),
    End,
}

impl Token<'_> {
    /// Whether it is one of some words or symbols, in any case.
    pub(super) fn is_any(&self, texts: &[&str]) -> bool {
        let (Token::Word(own) | Token::Symbol(own)) = self else { return false };
        texts.iter().any(|it| it.eq_ignore_ascii_case(own))
    }
}

/// Returns the tokens with their positions. The last one is [`Token::End`].
pub(super) fn tokenize(text: &[u8], dialect: Dialect) -> Result<Vec<(Token<'_>, Range<usize>)>> {
    tokenize_from(text, 0, dialect)
}

/// The same from a position on, which is not within a comment.
pub(super) fn tokenize_from(
    text: &[u8],
    mut at: usize,
    dialect: Dialect,
) -> Result<Vec<(Token<'_>, Range<usize>)>> {
    let expected = (text.len() - at) / TOKEN_BYTES + 4;
    let (mut tokens, mut is_in_comment) =
        (Vec::with_capacity(expected.min(RESERVED_TOKENS_MAX)), false);
    while at < text.len() {
        let rest = &text[at..];
        at += match rest {
            [space, ..] if space.is_ascii_whitespace() => 1,
            [b'#', ..] | [b'-', b'-'] | [b'-', b'-', 0..=b' ', ..] => {
                run(rest, |byte| byte != b'\n')
            }
            [b'*', b'/', ..] if is_in_comment => {
                is_in_comment = false;
                2
            }
            [b'/', b'*', body @ ..] => match executable_prefix(body) {
                Some(len) => {
                    is_in_comment = true;
                    2 + len
                }
                None => {
                    4 + body
                        .windows(2)
                        .position(|it| it == b"*/")
                        .ok_or_else(|| syntax_error(text, at))?
                }
            },
            _ if tokens.len() == TOKENS_MAX => {
                bail!(TooComplex, "The statement has more than {TOKENS_MAX} tokens; split it")
            }
            _ => {
                let (token, len) = token(rest, dialect).ok_or_else(|| syntax_error(text, at))?;
                // The word is reserved, so it is a name only after one of these.
                let is_float = dialect.real_is_float
                    && matches!(token, Token::Word(word) if word.eq_ignore_ascii_case("real"))
                    && !matches!(tokens.last(), Some((Token::Symbol("." | "@"), _)));
                tokens.push((if is_float { Token::Word("FLOAT") } else { token }, at..at + len));
                len
            }
        };
    }
    tokens.push((Token::End, at..at));
    Ok(tokens)
}

pub(super) fn syntax_error(text: &[u8], at: usize) -> Error {
    let line = text[..at].split(|byte| *byte == b'\n').count();
    let near = String::from_utf8_lossy(&text[at..text.len().min(at + 80)]);
    error!(Parse, "You have an error in your SQL syntax near '{near}' at line {line}")
}

/// Returns the length of the mark with which a comment begins, if it is to be executed.
fn executable_prefix(body: &[u8]) -> Option<usize> {
    let body = body.strip_prefix(b"!")?;
    match run(body, |byte| byte.is_ascii_digit()) {
        ..5 => Some(1),
        len => {
            (str::from_utf8(&body[..len]).ok()?.parse::<u32>().ok()? <= VERSION).then_some(1 + len)
        }
    }
}

/// Returns the first token and its length.
fn token(rest: &[u8], dialect: Dialect) -> Option<(Token<'_>, usize)> {
    let word =
        || run(rest, |byte| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | 0x80..));
    let (value, len) = match rest {
        [quote @ (b'`' | b'"'), ..] if *quote == b'`' || dialect.has_ansi_quotes => {
            let (name, len) = quoted(rest, false)?;
            let name = match name {
                Cow::Borrowed(name) => str::from_utf8(name).ok()?.into(),
                Cow::Owned(name) => String::from_utf8(name).ok()?.into(),
            };
            return Some((Token::Quoted(name), len));
        }
        [b'\'' | b'"', ..] => {
            quoted(rest, true).map(|(bytes, len)| (Value::of_string(&bytes), len))?
        }
        [kind @ (b'x' | b'X' | b'b' | b'B' | b'n' | b'N'), b'\'', ..] => {
            let (digits, len) = quoted(&rest[1..], true)?;
            (prefixed(*kind, &digits)?, 1 + len)
        }
        [b'0', kind @ (b'x' | b'b'), ..] => (prefixed(*kind, &rest[2..word()])?, word()),
        [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] if number::prefix_len(rest) >= word() => {
            let len = number::prefix_len(rest);
            (numeric(str::from_utf8(&rest[..len]).ok()?)?, len)
        }
        _ if let Some(symbol) = symbol(rest) => return Some((Token::Symbol(symbol), symbol.len())),
        _ => {
            let word = str::from_utf8(&rest[..word()]).ok().filter(|it| !it.is_empty())?;
            return Some((Token::Word(word), word.len()));
        }
    };
    Some((Token::Literal(value), len))
}

/// Returns the longest symbol with which a text begins. `:` ends a label, so that a stored program is refused as such.
fn symbol(rest: &[u8]) -> Option<&'static str> {
    const SINGLES: &str = ",.();+-*/%=<>!~^&|?@:";
    Some(match rest {
        [b'<', b'=', b'>', ..] => "<=>",
        [b'-', b'>', b'>', ..] => "->>",
        [b'<', b'=', ..] => "<=",
        [b'>', b'=', ..] => ">=",
        [b'<', b'>', ..] | [b'!', b'=', ..] => "<>",
        [b'<', b'<', ..] => "<<",
        [b'>', b'>', ..] => ">>",
        [b'&', b'&', ..] => "&&",
        [b'|', b'|', ..] => "||",
        [b':', b'=', ..] => ":=",
        [b'-', b'>', ..] => "->",
        [b'@', b'@', ..] => "@@",
        [byte, ..] if byte.is_ascii_punctuation() => {
            let at = SINGLES.bytes().position(|it| it == *byte)?;
            &SINGLES[at..=at]
        }
        _ => return None,
    })
}

fn numeric(text: &str) -> Option<Value> {
    if let Ok(int) = text.parse::<u64>() {
        return Some(int.into());
    }
    if text.contains(['e', 'E']) || text.len() > usize::from(number::PRECISION_MAX) + 1 {
        return text.parse::<f64>().ok().filter(|it| it.is_finite()).map(Value::Double);
    }
    Some(Decimal::parse(text).into())
}

/// Returns the value of a hexadecimal, binary or national literal.
fn prefixed(kind: u8, digits: &[u8]) -> Option<Value> {
    match kind.to_ascii_lowercase() {
        b'x' => hex::decode([&b"0"[..digits.len() % 2], digits].concat()).ok().map(Value::from),
        b'b' => {
            let byte = |bits| u8::from_str_radix(str::from_utf8(bits).ok()?, 2).ok();
            digits.rchunks(8).rev().map(byte).collect::<Option<Vec<u8>>>().map(Value::from)
        }
        _ => Some(Value::of_string(digits)),
    }
}

/// Returns what stands between the quote with which `text` begins and its partner, and the length with both.
fn quoted(text: &[u8], has_escapes: bool) -> Option<(Cow<'_, [u8]>, usize)> {
    let (quote, mut rest) = text.split_first()?;
    let mut content = Vec::new();
    loop {
        let plain = rest.split_off(..memchr::memchr2(*quote, b'\\', rest)?)?;
        if content.is_empty() && rest[0] == *quote && rest.get(1) != Some(quote) {
            return Some((plain.into(), text.len() - rest.len() + 1));
        }
        content.extend_from_slice(plain);
        match rest.split_off_first()? {
            byte if byte == quote && rest.first() != Some(quote) => {
                return Some((content.into(), text.len() - rest.len()));
            }
            byte if byte == quote => content.push(*rest.split_off_first()?),
            b'\\' if has_escapes => match *rest.split_off_first()? {
                b'0' => content.push(0),
                b'b' => content.push(8),
                b'n' => content.push(b'\n'),
                b'r' => content.push(b'\r'),
                b't' => content.push(b'\t'),
                b'Z' => content.push(26),
                wildcard @ (b'%' | b'_') => content.extend([b'\\', wildcard]),
                other => content.push(other),
            },
            byte => content.push(*byte),
        }
    }
}

/// Returns the number of leading bytes that satisfy a condition.
fn run(bytes: &[u8], condition: impl Fn(u8) -> bool) -> usize {
    bytes.iter().take_while(|byte| condition(**byte)).count()
}
