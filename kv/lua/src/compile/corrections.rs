//! A rewrite of the source that avoids the constructs which `rilua` compiles wrongly.
//!
//! | construct | defect | replacement |
//! |---|---|---|
//! | `while c do b end` | the closures of all iterations share their variables | `while c do do b end end` |
//! | `function (a) a = nil` | a leading assignment of nil is dropped | [`LABEL`] after the parameters |
//! | `if c then a = nil end local b` | two loads of nil merge across a jump target | [`LABEL`] after `end` |
//! | `a = nil until true local b` | the same, for `break` | `until 1 == 1 and true` |
//! | `(a or b) and true or c` | results in the value of `a` | `(1 == 1)` for `true` before `or` |
//! | `(a and b or false) and c` | likewise | `(1 ~= 1)` for `false` before `and` |
//! | `7 + f()` after 255 constants | a register is not freed | `(7 or 0)` for every number |
//!
//! The rewrite keeps the meaning and the line numbers. It misses one form of the defect with `and` and
//! `or`: a negated constant, as in `(a or b) and not nil or c`.

use std::io::Write;

use rilua::LuaResult;
use rilua::compiler::lexer::Lexer;
use rilua::compiler::token::Token;
use rilua::vm::proto::Proto;

/// A statement that generates no code, but marks its position as a jump target.
const LABEL: &str = "repeat until true ";

/// Number of constants above which a function may have more than an operand can address, once rewritten.
const OPERAND_CONSTANTS_MAX: usize = 250;

/// A construct that awaits its `do`, `)` or `end`.
#[derive(PartialEq)]
enum Open {
    WhileCondition,
    WhileBody,
    Parameters,
    If,
    OtherBlock,
}

/// Rewrites a source, given the function that it compiles to as it is.
pub(super) fn apply(source: &[u8], uncorrected: &Proto) -> LuaResult<Vec<u8>> {
    let hides_numbers = has_many_constants(uncorrected);
    let (mut lexer, mut tokens) = (Lexer::new(source, ""), Vec::new());
    loop {
        match lexer.next()? {
            (Token::Eos, _) => break,
            (token, span) => tokens.push((token, span.line)),
        }
    }
    let (mut text, mut open, mut line) = (Vec::new(), Vec::new(), 1);
    for (index, (token, token_line)) in tokens.iter().enumerate() {
        // A parenthesis at the start of a line would be ambiguous after a long string.
        while line < *token_line && *token != Token::Char(b'(') {
            text.push(b'\n');
            line += 1;
        }
        let operator = || {
            tokens[index + 1..]
                .iter()
                .map(|(token, _)| token)
                .find(|token| **token != Token::Char(b')'))
        };
        match token {
            Token::True if operator() == Some(&Token::Or) => text.extend(b"(1 == 1) "),
            Token::False if operator() == Some(&Token::And) => text.extend(b"(1 ~= 1) "),
            Token::Number(_) if hides_numbers => {
                text.push(b'(');
                write_token(&mut text, token)?;
                text.extend(b"or 0) ");
            }
            _ => write_token(&mut text, token)?,
        }
        text.extend(suffix(token, &mut open).bytes());
    }
    Ok(text)
}

fn has_many_constants(proto: &Proto) -> bool {
    proto.constants.len() > OPERAND_CONSTANTS_MAX
        || proto.protos.iter().any(|child| has_many_constants(child))
}

/// Tracks the open constructs, and returns the text to insert after `token`.
fn suffix(token: &Token, open: &mut Vec<Open>) -> &'static str {
    match token {
        Token::While => open.push(Open::WhileCondition),
        Token::If => open.push(Open::If),
        Token::Function => open.extend([Open::OtherBlock, Open::Parameters]),
        Token::Char(b')') if open.pop_if(|last| *last == Open::Parameters).is_some() => {
            return LABEL;
        }
        Token::Do if open.pop_if(|last| *last == Open::WhileCondition).is_some() => {
            open.push(Open::WhileBody);
            return "do ";
        }
        Token::Do => open.push(Open::OtherBlock),
        Token::Until => return "1 == 1 and ",
        Token::End => match open.pop() {
            Some(Open::WhileBody) => return "end ",
            Some(Open::If) => return LABEL,
            _ => {}
        },
        _ => {}
    }
    ""
}

fn write_token(text: &mut Vec<u8>, token: &Token) -> std::io::Result<()> {
    match token {
        Token::Number(number) if number.is_infinite() => write!(text, "1e999 "),
        Token::Number(number) => write!(text, "{number:e} "),
        Token::Str(bytes) => {
            text.push(b'"');
            for &byte in bytes {
                match byte {
                    0 | b'\n' | b'\r' | b'"' | b'\\' => write!(text, "\\{byte:03}")?,
                    _ => text.push(byte),
                }
            }
            write!(text, "\" ")
        }
        _ => write!(text, "{token} "),
    }
}
