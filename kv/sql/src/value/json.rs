//! JSON documents, which are stored as text in MySQL's normal form.

use serde_json::Value as Json;

use crate::error::{Error, Result, error};

pub(crate) fn parse(text: &str) -> Result<Json> {
    serde_json::from_str(text).map_err(|reason| error!(InvalidJson, "Invalid JSON text: {reason}"))
}

/// Prints a document as MySQL does: with spaces, and short keys first.
pub(crate) fn print(json: &Json) -> String {
    match json {
        Json::Array(items) => {
            format!("[{}]", items.iter().map(print).collect::<Vec<_>>().join(", "))
        }
        Json::Object(members) => {
            let mut members: Vec<_> = members.iter().collect();
            members.sort_by_key(|(key, _)| (key.len(), *key));
            let members = members
                .iter()
                .map(|(key, it)| format!("{}: {}", Json::from(key.as_str()), print(it)));
            format!("{{{}}}", members.collect::<Vec<_>>().join(", "))
        }
        scalar => scalar.to_string(),
    }
}

/// A step of a path: into an array or into an object.
#[derive(Clone, Copy)]
pub(crate) enum Step<'a> {
    Index(usize),
    Key(&'a str),
}

/// Parses a path such as `$.items[0]."unit price"`.
pub(crate) fn path(text: &str) -> Result<Vec<Step<'_>>> {
    let invalid = || Error::unsupported(&format!("the JSON path '{text}'"));
    let (mut steps, mut rest) = (Vec::new(), text.trim().strip_prefix('$').ok_or_else(invalid)?);
    while !rest.is_empty() {
        let step;
        if let Some(index) = rest.strip_prefix('[') {
            (step, rest) = index.split_once(']').ok_or_else(invalid)?;
            steps.push(Step::Index(step.trim().parse().map_err(|_| invalid())?));
            continue;
        }
        let key = rest.strip_prefix('.').filter(|it| !it.starts_with('*')).ok_or_else(invalid)?;
        (step, rest) = match key.strip_prefix('"') {
            Some(quoted) => quoted.split_once('"').ok_or_else(invalid)?,
            None => key.split_at(key.find(['.', '[']).unwrap_or(key.len())),
        };
        steps.push(Step::Key(step));
    }
    Ok(steps)
}

/// Follows a path. As in MySQL, a value that is no array is its own first element.
pub(crate) fn follow<'a>(json: &'a mut Json, path: &[Step<'_>]) -> Option<&'a mut Json> {
    path.iter().try_fold(json, |json, step| match *step {
        Step::Index(0) if !json.is_array() => Some(json),
        Step::Index(index) => json.get_mut(index),
        Step::Key(key) => json.get_mut(key),
    })
}
