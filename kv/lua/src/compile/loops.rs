//! A correction for closures in `while` loops.
//!
//! `rilua` closes the upvalues of a `while` body after the jump back instead of before it, so the
//! closures of all iterations share their variables. An inner block is closed correctly. A source with
//! a function in such a loop is therefore rewritten to `while c do do ... end end`, line for line.

use std::fmt::Write;

use rilua::LuaResult;
use rilua::compiler::lexer::Lexer;
use rilua::compiler::token::Token;

#[derive(PartialEq)]
enum Open {
    WhileCondition,
    WhileBody,
    OtherBlock,
}

/// Returns the rewritten text of a valid source, or `None` if it needs no correction.
pub(super) fn scope_bodies(source: &[u8]) -> LuaResult<Option<String>> {
    if memchr::memmem::find(source, b"while").is_none() {
        return Ok(None);
    }
    let (mut lexer, mut open) = (Lexer::new(source, ""), Vec::new());
    let (mut text, mut line, mut is_needed) = (String::new(), 1, false);
    loop {
        let (token, span) = lexer.next()?;
        // A parenthesis at the start of a line would be ambiguous after a long string.
        while line < span.line && token != Token::Char(b'(') {
            text.push('\n');
            line += 1;
        }
        match token {
            Token::Eos => return Ok(is_needed.then_some(text)),
            Token::While => open.push(Open::WhileCondition),
            Token::Do if open.pop_if(|block| *block == Open::WhileCondition).is_some() => {
                open.push(Open::WhileBody);
                text.push_str("do ");
            }
            Token::Do | Token::If | Token::Function => {
                is_needed |= token == Token::Function && open.contains(&Open::WhileBody);
                open.push(Open::OtherBlock);
            }
            Token::End if open.pop() == Some(Open::WhileBody) => text.push_str("end "),
            _ => {}
        }
        write_token(&mut text, &token).expect("a string accepts every write");
    }
}

fn write_token(text: &mut String, token: &Token) -> std::fmt::Result {
    match token {
        Token::Name(name) => write!(text, "{name} "),
        Token::Char(byte) => write!(text, "{} ", char::from(*byte)),
        Token::Number(number) if number.is_infinite() => write!(text, "1e999 "),
        Token::Number(number) => write!(text, "{number:e} "),
        Token::Str(bytes) => {
            text.push('"');
            bytes.iter().try_for_each(|byte| write!(text, "\\{byte:03}"))?;
            write!(text, "\" ")
        }
        keyword => write!(text, "{keyword} "),
    }
}
