//! A bound on the height of the syntax tree, computed from the tokens alone.
//!
//! The parser limits nested brackets and blocks, but it reads a chain such as `a + a + ...` or
//! `a.b.c...` in a loop. The code generator then recurses once for each link, which could overflow
//! the native stack. The height of an expression is at most the number of its own tokens plus the
//! height of its tallest bracket or block.

use rilua::compiler::lexer::Lexer;
use rilua::compiler::token::Token;
use rilua::error::chunkid;
use rilua::{LuaResult, runtime_error};

const HEIGHT_MAX: usize = 5000;

/// Compilation cannot be interrupted, so this bounds its time.
const TOKENS_MAX: usize = 500_000;

/// An open bracket or block.
#[derive(Default)]
struct Group {
    /// Tokens of the current expression, without those in nested groups.
    tokens: usize,
    /// Height of the tallest group in the current expression.
    child_height: usize,
    /// Height of the tallest finished expression.
    finished_height: usize,
}

impl Group {
    fn height(&self) -> usize {
        self.finished_height.max(self.tokens + self.child_height)
    }

    fn finish_expression(&mut self) {
        *self = Group { finished_height: self.height(), ..Group::default() };
    }
}

/// Refuses a source that is too deep or too long, and otherwise returns the number of its tokens.
pub(super) fn check(source: &[u8], name: &str) -> LuaResult<usize> {
    let mut lexer = Lexer::new(source, name);
    let (mut group, mut outer) = (Group::default(), Vec::new());
    let (mut tokens, mut follows_operand) = (0, false);
    // The parser stops at the same lexical error, and reports it.
    while let Ok((token, span)) = lexer.next() {
        tokens += 1;
        group.tokens += 1;
        match token {
            Token::Eos => break,
            Token::Char(b'(' | b'[' | b'{')
            | Token::Function
            | Token::Do
            | Token::If
            | Token::Repeat => {
                outer.push(std::mem::take(&mut group));
            }
            Token::Char(b')' | b']' | b'}') | Token::End | Token::Until => {
                let height = group.height();
                group = outer.pop().unwrap_or_default();
                group.child_height = group.child_height.max(height);
            }
            Token::Char(b',' | b';' | b'=')
            | Token::Then
            | Token::Else
            | Token::Local
            | Token::Return => {
                group.finish_expression();
            }
            _ => {}
        }
        // Only a new statement can put these tokens directly after an operand.
        if follows_operand
            && matches!(token, Token::Name(_) | Token::If | Token::Do | Token::Function)
        {
            let parent = if matches!(token, Token::Name(_)) { None } else { outer.last_mut() };
            parent.unwrap_or(&mut group).finish_expression();
        }
        follows_operand = ends_operand(&token);
        let problem = match () {
            () if group.height().max(outer.len()) > HEIGHT_MAX => {
                "chunk has too many syntax levels"
            }
            () if tokens > TOKENS_MAX => "chunk has too many tokens",
            () => continue,
        };
        return Err(runtime_error(format!("{}:{}: {problem}", chunkid(name), span.line)));
    }
    Ok(tokens)
}

fn ends_operand(token: &Token) -> bool {
    use Token::{Char, Dots, End, False, Name, Nil, Number, Str, True};
    matches!(
        token,
        Name(_) | Number(_) | Str(_) | Char(b')' | b']' | b'}') | End | Nil | True | False | Dots
    )
}
