//! Functions that look for values in JSON documents, or describe their shape.

use std::collections::BTreeSet;
use std::{ptr, slice};

use super::Class::{Strict, Total};
use super::json::{JSON, value_of};
use super::text::{check_size, like};
use super::{EXACT_TEXT, Function, INT, MANY, Returns, ok};
use crate::datum::json::{Json, pattern, search};
use crate::datum::{Collation, Length, Type, Value};
use crate::error::{Result, bail};

/// Maximum characters of a result of `JSON_VALUE`. A longer one is null.
const VALUE_CHARS_MAX: usize = 512;

const SHORT_TEXT: Returns =
    |_| Type::Text(Length::Varying(VALUE_CHARS_MAX as u32), Collation::Binary);

pub(super) static ALL: &[Function] = &[
    // The operator MEMBER OF.
    Strict.of("json_member", 2..=2, INT, |a| {
        let wanted = Json::of(&a[0])?;
        ok(elements(&Json::read(&a[1])?).iter().any(|it| it.compare(&wanted).is_eq()))
    }),
    Strict.of("json_overlaps", 2..=2, INT, |a| {
        ok(overlaps(&Json::read(&a[0])?, &Json::read(&a[1])?))
    }),
    Total.of("json_search", 3..=MANY, JSON, find_strings),
    Strict
        .of("json_value", 2..=2, SHORT_TEXT, scalar_text)
        .warning_if(|a, result| result.is_null() && Json::read(&a[0]).is_err()),
    Strict.of("json_depth", 1..=1, INT, |a| ok(depth(&Json::read(&a[0])?))),
    Strict.of("json_pretty", 1..=1, EXACT_TEXT, |a| {
        let mut text = String::new();
        write_indented(&Json::read(&a[0])?, 0, &mut text)?;
        ok(text)
    }),
];

/// Returns the elements of an array. Any other value is its own only element.
fn elements(json: &Json) -> &[Json] {
    if let Json::Array(items) = json { items } else { slice::from_ref(json) }
}

fn overlaps(first: &Json, second: &Json) -> bool {
    if let (Json::Object(members), Json::Object(others)) = (first, second) {
        let is_shared = |key, it: &Json| others.get(key).is_some_and(|own| own.compare(it).is_eq());
        return members.iter().any(|(key, it)| is_shared(key, it));
    }
    let mut sorted: Vec<&Json> = elements(first).iter().collect();
    sorted.sort_by(|a, b| a.compare(b));
    elements(second).iter().any(|wanted| sorted.binary_search_by(|it| it.compare(wanted)).is_ok())
}

/// Returns the only part that a path names, without quotes.
fn scalar_text(a: &[Value]) -> Result<Value> {
    let steps = pattern(&a[1].to_text())?;
    let json = match Json::read(&a[0]) {
        Err(_) if a[0].is_string() => return ok(Value::Null),
        other => other?,
    };
    let text = match search(&json, &steps)[..] {
        [Json::Scalar(value)] if !value.is_number() => value.to_text().into_owned(),
        [only] if !matches!(only, Json::Null) => only.to_string(),
        _ => return ok(Value::Null),
    };
    ok(Some(text).filter(|it| it.chars().count() <= VALUE_CHARS_MAX))
}

fn depth(json: &Json) -> usize {
    let deepest = match json {
        Json::Array(items) => items.iter().map(depth).max(),
        Json::Object(members) => members.values().map(depth).max(),
        _ => None,
    };
    1 + deepest.unwrap_or(0)
}

fn write_indented(json: &Json, level: usize, text: &mut String) -> Result<()> {
    let (open, close, parts): (_, _, Vec<_>) = match json {
        Json::Array(items) if !items.is_empty() => {
            ('[', ']', items.iter().map(|it| (String::new(), it)).collect())
        }
        Json::Object(members) if !members.is_empty() => {
            let named =
                members.iter().map(|(key, it)| (format!("{}: ", Json::string(key.name())), it));
            ('{', '}', named.collect())
        }
        _ => {
            text.push_str(&json.to_string());
            return check_size(text.len());
        }
    };
    for (at, (label, part)) in parts.into_iter().enumerate() {
        text.extend([if at == 0 { open } else { ',' }, '\n']);
        text.extend(["  ".repeat(level + 1), label]);
        write_indented(part, level + 1, text)?;
    }
    text.extend(["\n", &"  ".repeat(level)]);
    text.push(close);
    Ok(())
}

/// State of a call of `JSON_SEARCH`.
struct StringSearch<'a> {
    is_match: &'a dyn Fn(&str) -> bool,
    /// The parts below which strings count.
    roots: BTreeSet<*const Json>,
    wants_all: bool,
    /// The path of the part that is visited.
    path: String,
    found: Vec<Json>,
    found_bytes: usize,
}

impl StringSearch<'_> {
    fn visit(&mut self, json: &Json, is_below_root: bool) -> Result<()> {
        let counts = is_below_root || self.roots.contains(&ptr::from_ref(json));
        match json {
            _ if !self.wants_all && !self.found.is_empty() => Ok(()),
            Json::Scalar(Value::Text(text, _)) if counts && (self.is_match)(text) => {
                self.found.push(Json::string(&self.path));
                self.found_bytes += self.path.len();
                check_size(self.found_bytes)
            }
            Json::Array(items) => items
                .iter()
                .enumerate()
                .try_for_each(|(at, it)| self.enter(&format!("[{at}]"), it, counts)),
            Json::Object(members) => members
                .iter()
                .try_for_each(|(key, it)| self.enter(&member_step(key.name()), it, counts)),
            _ => Ok(()),
        }
    }

    fn enter(&mut self, step: &str, json: &Json, is_below_root: bool) -> Result<()> {
        let len = self.path.len();
        self.path.push_str(step);
        self.visit(json, is_below_root)?;
        self.path.truncate(len);
        Ok(())
    }
}

/// Returns the step of a path to a member, whose name is quoted unless it is an identifier.
fn member_step(name: &str) -> String {
    let is_plain = name.starts_with(|it: char| !it.is_ascii_digit())
        && name.chars().all(|it| it.is_alphanumeric() || "_$".contains(it));
    if is_plain { format!(".{name}") } else { format!(".{}", Json::string(name)) }
}

/// Returns the paths of the strings that match a pattern of `LIKE`.
fn find_strings(a: &[Value]) -> Result<Value> {
    let paths = a.get(4..).unwrap_or_default();
    if a[..3].iter().chain(paths).any(Value::is_null) {
        return ok(Value::Null);
    }
    let (json, wanted) = (Json::read(&a[0])?, a[2].to_text());
    let wants_all = match &*a[1].to_text().to_lowercase() {
        "one" => false,
        "all" => true,
        _ => bail!(WrongArguments, "The second argument of json_search is 'one' or 'all'"),
    };
    let escape = a.get(3).filter(|it| !it.is_null()).map_or("\\".into(), Value::to_text);
    if escape.chars().count() > 1 {
        bail!(WrongArguments, "Incorrect arguments to ESCAPE");
    }
    let mut roots = BTreeSet::new();
    for path in paths {
        roots.extend(search(&json, &pattern(&path.to_text())?).into_iter().map(ptr::from_ref));
    }
    let is_match = &|text: &str| like(text, &wanted, escape.chars().next(), a[2].collation());
    let (path, found) = ("$".to_owned(), Vec::new());
    let mut state = StringSearch { is_match, roots, wants_all, path, found, found_bytes: 0 };
    state.visit(&json, paths.is_empty())?;
    match &state.found[..] {
        [] => ok(Value::Null),
        [only] => value_of(only),
        _ => value_of(&Json::Array(state.found)),
    }
}
