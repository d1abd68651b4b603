//! `cjson.decode`.

use rilua::vm::state::LuaState;
use rilua::{LuaError, LuaResult, Val, runtime_error};

use super::{DEPTH_MAX, NULL, Settings};
use crate::run::Run;
use crate::{memory, values};

/// Decodes the first argument.
pub(super) fn decode(state: &mut LuaState, settings: Settings) -> LuaResult<Val> {
    let input = state.check_string(1)?;
    if input.len() >= 2 && input[..2].contains(&0) {
        return Err(runtime_error("JSON parser does not support UTF-16 or UTF-32"));
    }
    let mut decoder =
        Decoder { run: &Run::of(state), state, settings, input: &input, offset: 0, token_start: 0 };
    let first = decoder.token();
    let value = decoder.value(first, 0)?;
    match decoder.token() {
        Token::End => Ok(value),
        other => Err(decoder.unexpected("the end", other)),
    }
}

#[derive(Clone, Copy)]
enum Token {
    /// One of `{}[]:,`.
    Mark(u8),
    Scalar(Val),
    End,
    Invalid(&'static str),
}

struct Decoder<'a> {
    state: &'a mut LuaState,
    run: &'a Run,
    settings: Settings,
    input: &'a [u8],
    offset: usize,
    /// Offset of the last token, or of the error in it.
    token_start: usize,
}

impl Decoder<'_> {
    fn value(&mut self, first: Token, depth: i64) -> LuaResult<Val> {
        memory::step(self.state, self.run)?;
        let (close, separators) = match first {
            Token::Scalar(value) => return Ok(value),
            Token::Mark(b'[') => (b']', "comma or array end"),
            Token::Mark(b'{') => (b'}', "comma or object end"),
            other => return Err(self.unexpected("value", other)),
        };
        let depth = depth + 1;
        if depth > self.settings.decode_depth_max.min(DEPTH_MAX) {
            let offset = self.offset;
            return Err(runtime_error(format!(
                "Found too many nested data structures ({depth}) at character {offset}"
            )));
        }
        let table = values::new_table(self.state);
        let mut token = self.token();
        if matches!(token, Token::Mark(mark) if mark == close) {
            return Ok(Val::Table(table));
        }
        for index in 1u32.. {
            let mut key = Val::Num(index.into());
            if close == b'}' {
                key = self.key(token)?;
                token = self.token();
            }
            let value = self.value(token, depth)?;
            values::set(self.state, table, key, value)?;
            match self.token() {
                Token::Mark(b',') => token = self.token(),
                Token::Mark(mark) if mark == close => break,
                other => return Err(self.unexpected(separators, other)),
            }
        }
        Ok(Val::Table(table))
    }

    /// Checks that `token` is a string, and reads the colon after it.
    fn key(&mut self, token: Token) -> LuaResult<Val> {
        let Token::Scalar(key @ Val::Str(_)) = token else {
            return Err(self.unexpected("object key string", token));
        };
        match self.token() {
            Token::Mark(b':') => Ok(key),
            other => Err(self.unexpected("colon", other)),
        }
    }

    fn token(&mut self) -> Token {
        self.offset +=
            self.input[self.offset..].iter().take_while(|byte| b" \t\r\n".contains(byte)).count();
        self.token_start = self.offset;
        let rest = &self.input[self.offset..];
        let (token, length) = match rest {
            [] | [0, ..] => (Token::End, 0),
            [mark @ (b'{' | b'}' | b'[' | b']' | b':' | b','), ..] => (Token::Mark(*mark), 1),
            [b'"', ..] => return self.string(),
            _ if rest.starts_with(b"true") => (Token::Scalar(Val::Bool(true)), 4),
            _ if rest.starts_with(b"false") => (Token::Scalar(Val::Bool(false)), 5),
            _ if rest.starts_with(b"null") => (Token::Scalar(NULL), 4),
            _ => match number(rest)
                .filter(|_| self.settings.decode_invalid_numbers || is_strict_number(rest))
            {
                Some((number, length)) => (Token::Scalar(Val::Num(number)), length),
                None if matches!(rest[0], b'-' | b'0'..=b'9') => {
                    (Token::Invalid("invalid number"), 0)
                }
                None => (Token::Invalid("invalid token"), 0),
            },
        };
        self.offset += length;
        token
    }

    fn string(&mut self) -> Token {
        let mut text = Vec::new();
        self.offset += 1;
        let problem = loop {
            let (byte, length) = match &self.input[self.offset..] {
                [] | [0, ..] => break "unexpected end of string",
                [b'"', ..] => {
                    self.offset += 1;
                    return Token::Scalar(values::string(self.state, text));
                }
                escape @ [b'\\', b'u', ..] => {
                    let Some((character, length)) = unicode_escape(escape) else {
                        break "invalid unicode escape code";
                    };
                    text.extend(character.encode_utf8(&mut [0; 4]).bytes());
                    self.offset += length;
                    continue;
                }
                [b'\\', byte @ (b'"' | b'\\' | b'/'), ..] => (*byte, 2),
                [b'\\', b'b', ..] => (0x08, 2),
                [b'\\', b't', ..] => (b'\t', 2),
                [b'\\', b'n', ..] => (b'\n', 2),
                [b'\\', b'f', ..] => (0x0C, 2),
                [b'\\', b'r', ..] => (b'\r', 2),
                [b'\\', ..] => break "invalid escape code",
                [byte, ..] => (*byte, 1),
            };
            text.push(byte);
            self.offset += length;
        };
        self.token_start = self.offset;
        Token::Invalid(problem)
    }

    fn unexpected(&self, expected: &str, token: Token) -> LuaError {
        let found = match token {
            Token::Mark(b'{') => "T_OBJ_BEGIN",
            Token::Mark(b'}') => "T_OBJ_END",
            Token::Mark(b'[') => "T_ARR_BEGIN",
            Token::Mark(b']') => "T_ARR_END",
            Token::Mark(b':') => "T_COLON",
            Token::Mark(_) => "T_COMMA",
            Token::Scalar(Val::Str(_)) => "T_STRING",
            Token::Scalar(Val::Num(_)) => "T_NUMBER",
            Token::Scalar(Val::Bool(_)) => "T_BOOLEAN",
            Token::Scalar(_) => "T_NULL",
            Token::End => "T_END",
            Token::Invalid(problem) => problem,
        };
        runtime_error(format!(
            "Expected {expected} but found {found} at character {}",
            self.token_start + 1
        ))
    }
}

/// Reads `\uXXXX`, or two of them for a surrogate pair. Returns the character and the length.
fn unicode_escape(input: &[u8]) -> Option<(char, usize)> {
    let unit = |start: usize| {
        let mut bytes = [0; 2];
        hex::decode_to_slice(input.get(start..start + 6)?.strip_prefix(b"\\u")?, &mut bytes)
            .ok()?;
        Some(u16::from_be_bytes(bytes))
    };
    let character =
        char::decode_utf16([Some(unit(0)?), unit(6)].into_iter().flatten()).next()?.ok()?;
    Some((character, 6 * character.len_utf16()))
}

/// Returns whether the input starts like a number of the JSON standard.
fn is_strict_number(input: &[u8]) -> bool {
    match input.strip_prefix(b"-").unwrap_or(input) {
        [b'0', b'0'..=b'9' | b'x' | b'X', ..] => false,
        unsigned => unsigned.first().is_some_and(u8::is_ascii_digit),
    }
}

/// Reads a decimal number, a hexadecimal integer, infinity or NaN. Returns it with its length.
fn number(input: &[u8]) -> Option<(f64, usize)> {
    if input.starts_with(b".") {
        return None;
    }
    let length = input
        .iter()
        .take_while(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(byte))
        .count();
    let word = str::from_utf8(&input[..length]).ok()?;
    let (sign, unsigned) = word.strip_prefix('-').map_or((1.0, word), |unsigned| (-1.0, unsigned));
    match unsigned.strip_prefix("0x").or_else(|| unsigned.strip_prefix("0X")) {
        Some(digits) => Some((sign * u64::from_str_radix(digits, 16).ok()? as f64, length)),
        None => Some((word.parse().ok()?, length)),
    }
}
