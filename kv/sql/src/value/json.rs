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

/// Follows a path such as `$.items[0]."unit price"`.
pub(crate) fn extract<'a>(json: &'a Json, path: &str) -> Result<Option<&'a Json>> {
    let invalid = || Error::unsupported(&format!("the JSON path '{path}'"));
    let (mut found, mut rest) = (Some(json), path.trim().strip_prefix('$').ok_or_else(invalid)?);
    while !rest.is_empty() {
        let step;
        if let Some(index) = rest.strip_prefix('[') {
            (step, rest) = index.split_once(']').ok_or_else(invalid)?;
            let index: usize = step.trim().parse().map_err(|_| invalid())?;
            found = found.and_then(|it| it.get(index));
            continue;
        }
        let key = rest.strip_prefix('.').filter(|it| !it.starts_with('*')).ok_or_else(invalid)?;
        (step, rest) = match key.strip_prefix('"') {
            Some(quoted) => quoted.split_once('"').ok_or_else(invalid)?,
            None => key.split_at(key.find(['.', '[']).unwrap_or(key.len())),
        };
        found = found.and_then(|it| it.get(step));
    }
    Ok(found)
}
