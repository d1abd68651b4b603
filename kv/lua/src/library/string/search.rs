//! The string functions that take a pattern: `find`, `match`, `gmatch` and `gsub`.

use std::borrow::Cow;

use rilua::vm::state::LuaState;
use rilua::{LuaResult, Val, runtime_error};

use super::pattern::{self, Capture, Match};
use crate::native::{self, argument, results, text_argument};
use crate::run::Run;
use crate::{memory, values};

pub(super) fn find(state: &mut LuaState) -> LuaResult<u32> {
    let (subject, needle) = (text_argument(state, 1)?, text_argument(state, 2)?);
    let is_plain =
        argument(state, 4).is_truthy() || !needle.iter().any(|byte| b"^$*+?.([%-".contains(byte));
    let found = if is_plain {
        let start = super::range(state.opt_integer(3, 1)?, -1, subject.len()).start;
        memchr::memmem::find(&subject[start..], &needle).map(|offset| Match {
            range: start + offset..start + offset + needle.len(),
            captures: Vec::new(),
        })
    } else {
        search(state)?
    };
    let Some(found) = found else { return results(state, &[Val::Nil]) };
    let mut all = vec![Val::Num(found.range.start as f64 + 1.0), Val::Num(found.range.end as f64)];
    if !found.captures.is_empty() {
        all.extend(captured(state, argument(state, 1), &found)?);
    }
    results(state, &all)
}

pub(super) fn first_match(state: &mut LuaState) -> LuaResult<u32> {
    let Some(found) = search(state)? else { return results(state, &[Val::Nil]) };
    let captures = captured(state, argument(state, 1), &found)?;
    results(state, &captures)
}

pub(super) fn global_match(state: &mut LuaState) -> LuaResult<u32> {
    text_argument(state, 1)?;
    text_argument(state, 2)?;
    let iterator = native::function(
        state,
        next_match,
        &[argument(state, 1), argument(state, 2), Val::Num(0.0)],
    );
    results(state, &[iterator])
}

pub(super) fn substitute(state: &mut LuaState) -> LuaResult<u32> {
    let length = text_argument(state, 1)?.len();
    let is_anchored = text_argument(state, 2)?.starts_with(b"^");
    if !matches!(argument(state, 3), Val::Str(_) | Val::Num(_) | Val::Table(_) | Val::Function(_)) {
        return Err(state.arg_error(3, "string/function/table expected"));
    }
    let count_max = state.opt_integer(4, i64::MAX)?.min(if is_anchored { 1 } else { i64::MAX });
    let (run, mut output) = (Run::of(state), Vec::new());
    let (mut count, mut copied, mut start) = (0, 0, 0);
    while count < count_max {
        let Some(found) = search_from(state, &run, start)? else { break };
        output.extend_from_slice(&text_argument(state, 1)?[copied..found.range.start]);
        replace(state, &run, &found, &mut output)?;
        (count, copied, start) = (count + 1, found.range.end, resume_at(&found));
    }
    run.admit(output.len() + length - copied)?;
    output.extend_from_slice(&text_argument(state, 1)?[copied..]);
    let output = values::string(state, output);
    results(state, &[output, Val::Num(count as f64)])
}

/// The iterator of `gmatch`. Its upvalues are the subject, the pattern and the next offset.
fn next_match(state: &mut LuaState) -> LuaResult<u32> {
    let [subject, pattern, Val::Num(start), ..] = *native::upvalues(state) else {
        unreachable!("gmatch stores these")
    };
    let (text, pattern) =
        (values::text(state, subject).unwrap_or_default(), values::text(state, pattern));
    let starts = start as usize..text.len() + 1;
    let Some(found) = pattern::find(&Run::of(state), &text, &pattern.unwrap_or_default(), starts)?
    else {
        return Ok(0);
    };
    native::upvalues(state)[2] = Val::Num(resume_at(&found) as f64);
    let captures = captured(state, subject, &found)?;
    results(state, &captures)
}

/// Returns the offset of the next search, which skips a byte after an empty match.
fn resume_at(found: &Match) -> usize {
    found.range.end + usize::from(found.range.is_empty())
}

/// Searches from the position in the third argument.
fn search(state: &LuaState) -> LuaResult<Option<Match>> {
    let start = super::range(state.opt_integer(3, 1)?, -1, text_argument(state, 1)?.len()).start;
    search_from(state, &Run::of(state), start)
}

/// Searches the first argument for the pattern in the second.
fn search_from(state: &LuaState, run: &Run, start: usize) -> LuaResult<Option<Match>> {
    let (subject, pattern) = (text_argument(state, 1)?, text_argument(state, 2)?);
    match pattern.strip_prefix(b"^") {
        Some(pattern) => pattern::find(run, &subject, pattern, start..start + 1),
        None => pattern::find(run, &subject, &pattern, start..subject.len() + 1),
    }
}

/// Returns a capture as text. Without captures, the whole match counts as the first.
fn capture_text<'a>(subject: &'a [u8], found: &Match, index: usize) -> LuaResult<Cow<'a, [u8]>> {
    match found.captures.get(index) {
        Some(Capture::Text(range)) => Ok(subject[range.clone()].into()),
        Some(Capture::Position(offset)) => Ok((offset + 1).to_string().into_bytes().into()),
        Some(Capture::Open(_)) => Err(runtime_error("unfinished capture")),
        None if index == 0 => Ok(subject[found.range.clone()].into()),
        None => Err(runtime_error("invalid capture index")),
    }
}

/// Returns the captures, or the whole match if the pattern has none.
fn captured(state: &mut LuaState, subject: Val, found: &Match) -> LuaResult<Vec<Val>> {
    let run = Run::of(state);
    let capture = |index| {
        if let Some(Capture::Position(offset)) = found.captures.get(index) {
            return Ok(Val::Num(*offset as f64 + 1.0));
        }
        memory::step(state, &run)?;
        let text = capture_text(&values::text(state, subject).unwrap_or_default(), found, index)?
            .into_owned();
        Ok(values::string(state, text))
    };
    (0..found.captures.len().max(1)).map(capture).collect()
}

/// Appends the replacement for one match of `gsub`.
fn replace(state: &mut LuaState, run: &Run, found: &Match, output: &mut Vec<u8>) -> LuaResult<()> {
    let replacer = argument(state, 3);
    if let Some(template) = values::text(state, replacer) {
        return expand(run, &template, &text_argument(state, 1)?, found, output);
    }
    let _held = run.hold(output.len())?;
    let captures = captured(state, argument(state, 1), found)?;
    let replacement = match replacer {
        Val::Table(_) => state.gettable(replacer, captures[0])?,
        _ => native::call(state, replacer, &captures)?,
    };
    match values::text(state, replacement) {
        Some(text) => output.extend_from_slice(&text),
        None if !replacement.is_truthy() => {
            output.extend_from_slice(&text_argument(state, 1)?[found.range.clone()])
        }
        None => {
            return Err(runtime_error(format!(
                "invalid replacement value (a {})",
                replacement.type_name()
            )));
        }
    }
    Ok(())
}

/// Appends a template in which `%0` to `%9` stand for the match and its captures.
fn expand(
    run: &Run,
    template: &[u8],
    subject: &[u8],
    found: &Match,
    output: &mut Vec<u8>,
) -> LuaResult<()> {
    run.charge(template.len())?;
    let mut bytes = template.iter().copied();
    while let Some(byte) = bytes.next() {
        match (byte == b'%').then(|| bytes.next().unwrap_or(0)) {
            None => output.push(byte),
            Some(b'0') => output.extend_from_slice(&subject[found.range.clone()]),
            Some(digit @ b'1'..=b'9') => {
                output.extend_from_slice(&capture_text(subject, found, (digit - b'1').into())?)
            }
            Some(escaped) => output.push(escaped),
        }
        run.admit(output.len())?;
    }
    Ok(())
}
