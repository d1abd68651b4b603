//! The error reply for a script that raised an error.

use proto::resp::Value;
use rilua::vm::state::LuaState;
use rilua::{LuaError, Val};

use crate::{native, reply, values};

/// Returns the text of an error, which begins with a code such as `ERR`.
pub(crate) fn text(state: &mut LuaState, error: &LuaError) -> Vec<u8> {
    match native::caught(state, error) {
        Val::Table(table) => {
            let message = values::field(state, table, "err");
            values::text(state, message).map_or_else(|| b"ERR unknown error".to_vec(), Into::into)
        }
        other => [
            b"ERR ",
            &*values::text(state, other).unwrap_or_else(|| other.to_string().into_bytes().into()),
        ]
        .concat(),
    }
}

/// Builds the reply from the error and from the frames that it left on the call stack. `script` is the digest of the
/// script, or the name of the function.
pub(crate) fn describe(state: &mut LuaState, error: &LuaError, script: &str) -> Value {
    let mut text = text(state, error);
    if let Some((source, saved_line)) = position(state) {
        // The virtual machine does not save its position before every error, but names it in the message.
        let line = if state.ci().is_lua {
            named_line(&text, source).unwrap_or(saved_line)
        } else {
            saved_line
        };
        text.extend(format!(" script: {script}, on {source}:{line}.").bytes());
    }
    Value::Error(reply::one_line(&text))
}

/// Returns the chunk name and the line of the innermost Lua function.
fn position(state: &LuaState) -> Option<(&str, u32)> {
    state.call_stack[..=state.ci].iter().rev().find_map(|frame| {
        let Val::Function(function) = state.stack_get(frame.func) else { return None };
        let proto = &state.gc.closures.get(function)?.as_lua()?.proto;
        Some((proto.source.as_str(), *proto.line_info.get(frame.saved_pc.saturating_sub(1))?))
    })
}

fn named_line(text: &[u8], source: &str) -> Option<u32> {
    let prefix = format!("ERR {}:", source.strip_prefix('@')?);
    let digits = text.strip_prefix(prefix.as_bytes())?.split(|&byte| byte == b':').next()?;
    str::from_utf8(digits).ok()?.parse().ok()
}
