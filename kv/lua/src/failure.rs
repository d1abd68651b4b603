//! The error reply for a script that raised an error.

use proto::resp::Value;
use rilua::vm::state::LuaState;
use rilua::{LuaError, Val};

use crate::{Script, native, reply, values};

/// Builds the reply from the error and from the frames that it left on the call stack.
pub(crate) fn describe(state: &mut LuaState, error: &LuaError, script: &Script) -> Value {
    let mut text = match native::caught(state, error) {
        Val::Table(table) => {
            let message = values::field(state, table, "err");
            values::text(state, message).map_or_else(|| b"ERR unknown error".to_vec(), Into::into)
        }
        other => [
            b"ERR ",
            &*values::text(state, other).unwrap_or_else(|| other.to_string().into_bytes().into()),
        ]
        .concat(),
    };
    if let Some((source, saved_line)) = position(state) {
        // The virtual machine does not save its position before every error, but names it in the message.
        let line =
            if state.ci().is_lua { named_line(&text).unwrap_or(saved_line) } else { saved_line };
        text.extend(format!(" script: {}, on {source}:{line}.", script.digest()).bytes());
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

fn named_line(text: &[u8]) -> Option<u32> {
    let digits = text.strip_prefix(b"ERR user_script:")?.split(|&byte| byte == b':').next()?;
    str::from_utf8(digits).ok()?.parse().ok()
}
