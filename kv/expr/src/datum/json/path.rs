//! Paths that name parts of a JSON document.

use super::{Json, Key};
use crate::awaited::is_abandoned;
use crate::error::{Result, bail, error};

/// A step of a path: into an array or into an object.
pub enum Step {
    Index(Position),
    Key(Key),
    /// The elements from one position to another one; `[*]` is `None`.
    Elements(Option<[Position; 2]>),
    /// `.*`
    Members,
    /// `**`
    Descendants,
}

/// A position in an array.
#[derive(Clone, Copy)]
pub enum Position {
    FromFirst(usize),
    FromLast(usize),
}

impl Position {
    fn parse(text: &str) -> Option<Position> {
        let number = |text: &str| text.trim().parse::<u32>().ok().map(|it| it as usize);
        match text.trim().strip_prefix("last") {
            Some("") => Some(Position::FromLast(0)),
            Some(rest) => number(rest.trim().strip_prefix('-')?).map(Position::FromLast),
            None => number(text).map(Position::FromFirst),
        }
    }

    /// Returns its index in an array; `None` if it lies before the first element.
    pub fn index(self, len: usize) -> Option<usize> {
        match self {
            Position::FromFirst(at) => Some(at),
            Position::FromLast(distance) => len.checked_sub(distance + 1),
        }
    }
}

impl Step {
    /// Whether it can lead to several parts.
    pub fn is_wildcard(&self) -> bool {
        !matches!(self, Step::Index(_) | Step::Key(_))
    }

    fn of_index(text: &str) -> Option<Step> {
        Some(match text.split_once(" to ") {
            _ if text.trim() == "*" => Step::Elements(None),
            Some((first, last)) => {
                Step::Elements(Some([Position::parse(first)?, Position::parse(last)?]))
            }
            None => Step::Index(Position::parse(text)?),
        })
    }

    /// Adds the parts to which it leads from one.
    fn take<'a>(&self, json: &'a Json, found: &mut Vec<&'a Json>) {
        let elements =
            if let Json::Array(items) = json { items } else { std::slice::from_ref(json) };
        match (self, json) {
            (Step::Index(at), _) => {
                found.extend(at.index(elements.len()).and_then(|at| elements.get(at)))
            }
            (Step::Elements(Some(range)), _) => {
                let [first, last] = range.map(|it| it.index(elements.len()));
                found.extend(
                    elements.iter().take(last.map_or(0, |it| it + 1)).skip(first.unwrap_or(0)),
                );
            }
            (Step::Elements(None), Json::Array(items)) => found.extend(items),
            (Step::Key(key), Json::Object(members)) => found.extend(members.get(key)),
            (Step::Members, Json::Object(members)) => found.extend(members.values()),
            (Step::Descendants, _) => {
                let mut children = Vec::new();
                [Step::Elements(None), Step::Members]
                    .iter()
                    .for_each(|it| it.take(json, &mut children));
                found.push(json);
                children.into_iter().for_each(|it| self.take(it, found));
            }
            _ => {}
        }
    }
}

/// Parses a path that names one part, such as `$.items[0]."unit price"`.
pub fn path(text: &str) -> Result<Vec<Step>> {
    let steps = pattern(text)?;
    if steps.iter().any(Step::is_wildcard) {
        bail!(
            WildcardInPath,
            "In this situation, path expressions may not contain the * and ** tokens or an array range."
        );
    }
    Ok(steps)
}

/// Parses a path that may have wildcards.
pub fn pattern(text: &str) -> Result<Vec<Step>> {
    let invalid = || error!(WrongArguments, "Invalid JSON path expression '{text:.64}'");
    let (mut steps, mut rest) = (Vec::new(), text.trim().strip_prefix('$').ok_or_else(invalid)?);
    while !rest.is_empty() {
        let step;
        (step, rest) = if let Some(index) = rest.trim_start().strip_prefix('[') {
            let (index, rest) = index.split_once(']').ok_or_else(invalid)?;
            (Step::of_index(index).ok_or_else(invalid)?, rest)
        } else if let Some(rest) = rest
            .trim_start()
            .strip_prefix("**")
            .filter(|it| it.trim_start().starts_with(['.', '[']))
        {
            (Step::Descendants, rest)
        } else {
            let member = rest.trim_start().strip_prefix('.').ok_or_else(invalid)?.trim_start();
            match member.strip_prefix('*') {
                Some(rest) => (Step::Members, rest),
                None => member_name(member)
                    .map(|(name, len)| (Step::Key(Key::new(&name)), &member[len..]))
                    .ok_or_else(invalid)?,
            }
        };
        steps.push(step);
    }
    Ok(steps)
}

/// Returns the parts that match a pattern, each once.
pub fn search<'a>(json: &'a Json, pattern: &[Step]) -> Vec<&'a Json> {
    pattern.iter().fold(vec![json], |parts, step| {
        if is_abandoned() {
            return Vec::new();
        }
        let (mut found, mut seen) = (Vec::new(), std::collections::BTreeSet::new());
        parts.into_iter().for_each(|it| step.take(it, &mut found));
        found.retain(|it| seen.insert(std::ptr::from_ref(*it)));
        found
    })
}

/// Follows a path. As in MySQL, a value that is no array is its own first element.
pub fn follow<'a>(json: &'a mut Json, path: &[Step]) -> Option<&'a mut Json> {
    path.iter().try_fold(json, |json, step| match (json, step) {
        (Json::Array(items), Step::Index(at)) => {
            at.index(items.len()).and_then(|at| items.get_mut(at))
        }
        (Json::Object(members), Step::Key(key)) => members.get_mut(key),
        (json, Step::Index(at)) if at.index(1) == Some(0) => Some(json),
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
