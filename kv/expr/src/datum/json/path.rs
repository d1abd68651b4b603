//! Paths that name one part of a JSON document.

use super::{Json, Key};
use crate::error::{Error, Result, error};

/// A step of a path: into an array or into an object.
pub enum Step {
    Index(usize),
    Key(Key),
}

/// Parses a path such as `$.items[0]."unit price"`.
pub fn path(text: &str) -> Result<Vec<Step>> {
    let invalid = || error!(WrongArguments, "Invalid JSON path expression '{text:.64}'");
    let unsupported = || Error::unsupported(&format!("the JSON path '{text:.64}'"));
    let (mut steps, mut rest) = (Vec::new(), text.trim().strip_prefix('$').ok_or_else(invalid)?);
    loop {
        rest = rest.trim_start();
        if rest.is_empty() {
            return Ok(steps);
        }
        if let Some(index) = rest.strip_prefix('[') {
            let number;
            (number, rest) = index.split_once(']').ok_or_else(invalid)?;
            steps.push(Step::Index(number.trim().parse().map_err(|_| unsupported())?));
            continue;
        }
        if rest.trim_start_matches('.').starts_with('*') {
            return Err(unsupported());
        }
        let member = rest.strip_prefix('.').ok_or_else(invalid)?.trim_start();
        let (name, len) = member_name(member).ok_or_else(invalid)?;
        steps.push(Step::Key(Key::new(&name)));
        rest = &member[len..];
    }
}

/// Follows a path. As in MySQL, a value that is no array is its own first element.
pub fn follow<'a>(json: &'a mut Json, path: &[Step]) -> Option<&'a mut Json> {
    path.iter().try_fold(json, |json, step| match (json, step) {
        (Json::Array(items), Step::Index(at)) => items.get_mut(*at),
        (Json::Object(members), Step::Key(key)) => members.get_mut(key),
        (json, Step::Index(0)) => Some(json),
        _ => None,
    })
}

/// Returns the identifier or the JSON string with which a text begins, and its length there.
fn member_name(text: &str) -> Option<(String, usize)> {
    if text.starts_with('"') {
        let mut strings = serde_json::Deserializer::from_str(text).into_iter::<String>();
        return Some((strings.next()?.ok()?, strings.byte_offset()));
    }
    let is_end = |it: char| it.is_ascii() && !it.is_ascii_alphanumeric() && !"_$".contains(it);
    let name = text.split(is_end).next()?;
    name.starts_with(|it: char| !it.is_ascii_digit()).then(|| (name.to_owned(), name.len()))
}
