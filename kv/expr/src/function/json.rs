//! Functions that build, read and change JSON documents.
//!
//! An argument is either a document, where a string is parsed, or a value, where a string becomes a JSON string.

use super::Class::{Strict, Total};
use super::text::check_size;
use super::{EXACT_TEXT, Function, INT, MANY, Returns, ok};
use crate::awaited::is_abandoned;
use crate::datum::json::{Json, Key, Position, Step, follow, path, pattern, search};
use crate::datum::{Type, Value};
use crate::error::{Result, bail};

pub(super) const JSON: Returns = |_| Type::Json;

pub(super) static ALL: &[Function] = &[
    // Turns the 0 or 1 of a condition into `false` or `true`.
    Strict.of("json_boolean", 1..=1, JSON, |a| value_of(&Json::Bool(a[0].truth() == Some(true)))),
    Strict.of("cast_as_json", 1..=1, JSON, |a| match &a[0] {
        Value::Text(..) => value_of(&Json::read(&a[0])?),
        other => value_of(&Json::of(other)?),
    }),
    Total.of("json_array", 0..=MANY, JSON, array),
    Total.of("json_object", 0..=MANY, JSON, object),
    Strict.of("json_quote", 1..=1, EXACT_TEXT, |a| match &a[0] {
        Value::Text(text, _) => value_of(&Json::string(text)),
        Value::Bytes(_) => bail!(InvalidJson, "Cannot create a JSON value from a binary string"),
        _ => bail!(ArgumentType, "Incorrect type for argument 1 in function json_quote."),
    }),
    Strict.of("json_unquote", 1..=1, EXACT_TEXT, |a| match a[0].to_text() {
        text if text.len() > 1 && text.starts_with('"') && text.ends_with('"') => {
            match Json::read(&(*text).into())? {
                Json::Scalar(text) => ok(text),
                _ => ok(a[0].clone()),
            }
        }
        _ => ok(a[0].clone()),
    }),
    Strict.of("json_valid", 1..=1, INT, |a| ok(Json::read(&a[0]).is_ok())),
    Strict.of("json_type", 1..=1, EXACT_TEXT, |a| ok(Json::read(&a[0])?.type_name())),
    Strict.of("json_extract", 2..=MANY, JSON, extract),
    Strict.of("json_length", 1..=2, INT, |a| {
        at_path(&a[0], a.get(1), |json| match json {
            Json::Array(items) => ok(items.len()),
            Json::Object(members) => ok(members.len()),
            _ => ok(1),
        })
    }),
    Strict.of("json_keys", 1..=2, JSON, |a| {
        at_path(&a[0], a.get(1), |json| match json {
            Json::Object(members) => {
                Json::Array(members.keys().map(|it| Json::string(it.name())).collect()).to_value()
            }
            _ => ok(Value::Null),
        })
    }),
    Strict.of("json_contains", 2..=3, INT, |a| {
        let part = Json::read(&a[1])?;
        at_path(&a[0], a.get(2), |json| ok(contains(json, &part)))
    }),
    Strict.of("json_contains_path", 3..=MANY, INT, |a| {
        let json = Json::read(&a[0])?;
        let found = a[2..].iter().map(|it| Ok(!search(&json, &pattern(&it.to_text())?).is_empty()));
        let found = found.collect::<Result<Vec<bool>>>()?;
        match &*a[1].to_text().to_lowercase() {
            "one" => ok(found.contains(&true)),
            "all" => ok(!found.contains(&false)),
            _ => {
                bail!(WrongArguments, "The second argument of json_contains_path is 'one' or 'all'")
            }
        }
    }),
    Total.of("json_set", 3..=MANY, JSON, |a| {
        change(a, |json, path, new| match follow(json, path) {
            Some(old) => *old = new,
            None => insert(json, path, new),
        })
    }),
    Total.of("json_insert", 3..=MANY, JSON, |a| change(a, insert)),
    Total.of("json_replace", 3..=MANY, JSON, |a| {
        change(a, |json, path, new| {
            if let Some(old) = follow(json, path) {
                *old = new;
            }
        })
    }),
    Total.of("json_array_append", 3..=MANY, JSON, |a| {
        change(a, |json, path, new| {
            if let Some(old) = follow(json, path) {
                append(old, new);
            }
        })
    }),
    Total.of("json_array_insert", 3..=MANY, JSON, array_insert),
    Strict.of("json_remove", 2..=MANY, JSON, remove),
];

/// Whether an argument of a function becomes a value in a document.
pub fn is_json_value(function: &str, position: usize) -> bool {
    match function {
        "json_array" => true,
        "json_member" => position == 0,
        "json_object" | "json_objectagg" => !position.is_multiple_of(2),
        "json_set" | "json_insert" | "json_replace" | "json_array_append" | "json_array_insert" => {
            position > 0 && position.is_multiple_of(2)
        }
        _ => false,
    }
}

/// Concatenates arrays, or unites objects.
pub(super) fn merge<'a>(parts: impl Iterator<Item = &'a Value>) -> Result<Value> {
    let mut whole = Json::Null;
    for part in parts {
        match (&mut whole, Json::read(part)?) {
            (Json::Array(items), Json::Array(more)) => items.extend(more),
            (Json::Object(members), Json::Object(more)) => members.extend(more),
            (_, first) => whole = first,
        }
    }
    value_of(&whole)
}

/// Returns the part that a path names; for wildcards or several paths, an array of all parts.
fn extract(a: &[Value]) -> Result<Value> {
    let (json, mut parts, mut is_list) = (Json::read(&a[0])?, Vec::new(), a.len() > 2);
    for text in &a[1..] {
        let steps = pattern(&text.to_text())?;
        is_list |= steps.iter().any(Step::is_wildcard);
        parts.extend(search(&json, &steps));
    }
    match parts[..] {
        [] => ok(Value::Null),
        [only] if !is_list => only.to_value(),
        _ => {
            parts.iter().try_fold(0, |bytes, it| {
                let bytes = bytes + it.to_string().len();
                check_size(bytes).map(|()| bytes)
            })?;
            Json::Array(parts.into_iter().cloned().collect()).to_value()
        }
    }
}

fn array(items: &[Value]) -> Result<Value> {
    value_of(&Json::Array(items.iter().map(Json::of).collect::<Result<_>>()?))
}

/// Builds an object from names and values in turn. Of equal names, the last one counts.
fn object(members: &[Value]) -> Result<Value> {
    let members = pairs(members)?.iter().map(|[name, value]| match name {
        Value::Null => bail!(InvalidJson, "JSON documents may not contain NULL member names"),
        name => Ok((Key::new(&name.to_text()), Json::of(value)?)),
    });
    value_of(&Json::Object(members.collect::<Result<_>>()?))
}

pub(super) fn value_of(json: &Json) -> Result<Value> {
    let value = json.to_value()?;
    check_size(value.to_bytes().len()).map(|()| value)
}

fn pairs(values: &[Value]) -> Result<&[[Value; 2]]> {
    match values.as_chunks() {
        (pairs, []) => Ok(pairs),
        _ => bail!(ArgumentCount, "Incorrect parameter count: a key or path has no value"),
    }
}

/// Applies a function to the part of a document that a path names; without a path, to all of it.
fn at_path(
    value: &Value,
    text: Option<&Value>,
    function: impl Fn(&Json) -> Result<Value>,
) -> Result<Value> {
    let text = text.map_or("$".into(), Value::to_text);
    follow(&mut Json::read(value)?, &path(&text)?).map_or(Ok(Value::Null), |json| function(json))
}

fn contains(whole: &Json, part: &Json) -> bool {
    match (whole, part) {
        (Json::Array(_), _) if is_abandoned() => false,
        (Json::Array(items), Json::Array(parts)) => parts.iter().all(|part| match part {
            Json::Array(_) => items.iter().any(|item| contains(item, part)),
            _ => contains(whole, part),
        }),
        (Json::Array(items), _) => items.iter().any(|item| contains(item, part)),
        (Json::Object(members), Json::Object(parts)) => {
            parts.iter().all(|(key, part)| members.get(key).is_some_and(|it| contains(it, part)))
        }
        _ => whole.compare(part).is_eq(),
    }
}

/// Edits the document in the first argument with each pair of a path and a value that follows.
fn change(a: &[Value], edit: fn(&mut Json, &[Step], Json)) -> Result<Value> {
    let edits = pairs(&a[1..])?;
    if a[0].is_null() || edits.iter().any(|[path, _]| path.is_null()) {
        return ok(Value::Null);
    }
    let (mut json, mut result) = (Json::read(&a[0])?, Value::Null);
    for [text, value] in edits.iter().take_while(|_| !is_abandoned()) {
        edit(&mut json, &path(&text.to_text())?, Json::of(value)?);
        // Each step is checked, so that the tree stays within the limits of size and depth.
        result = value_of(&json)?;
    }
    Ok(result)
}

/// Adds a value where a path names none, unless its parent is missing too.
fn insert(json: &mut Json, path: &[Step], new: Json) {
    let is_missing = follow(json, path).is_none();
    let Some((last, parent)) = path.split_last().filter(|_| is_missing) else { return };
    match (follow(json, parent), last) {
        (Some(Json::Object(members)), Step::Key(key)) => drop(members.insert(key.clone(), new)),
        (Some(parent), Step::Index(Position::FromLast(_))) => {
            append(parent, new);
            if let Json::Array(items) = parent {
                items.rotate_right(1);
            }
        }
        (Some(parent), Step::Index(_)) => append(parent, new),
        _ => {}
    }
}

fn array_insert(a: &[Value]) -> Result<Value> {
    for [text, _] in pairs(&a[1..])?.iter().filter(|[text, _]| !a[0].is_null() && !text.is_null()) {
        if !matches!(path(&text.to_text())?.last(), Some(Step::Index(_))) {
            bail!(NoArrayCell, "A path expression is not a path to a cell in an array.");
        }
    }
    change(a, |json, path, new| {
        if let [parent @ .., Step::Index(at)] = path
            && let Some(Json::Array(items)) = follow(json, parent)
        {
            items.insert(at.index(items.len()).unwrap_or(0).min(items.len()), new);
        }
    })
}

fn append(json: &mut Json, new: Json) {
    match json {
        Json::Array(items) => items.push(new),
        _ => *json = Json::Array(vec![std::mem::take(json), new]),
    }
}

fn remove(a: &[Value]) -> Result<Value> {
    let mut json = Json::read(&a[0])?;
    for text in a[1..].iter().take_while(|_| !is_abandoned()).map(Value::to_text) {
        let mut steps = path(&text)?;
        // The first element of a value that is no array is that value.
        while let [parent @ .., Step::Index(at)] = &steps[..]
            && !parent.is_empty()
            && at.index(1) == Some(0)
            && !matches!(follow(&mut json, parent), Some(Json::Array(_)))
        {
            steps.pop();
        }
        let Some((last, parent)) = steps.split_last() else {
            bail!(WrongArguments, "The path '$' is not allowed in json_remove")
        };
        match (follow(&mut json, parent), last) {
            (Some(Json::Object(members)), Step::Key(key)) => drop(members.remove(key)),
            (Some(Json::Array(items)), Step::Index(at))
                if let Some(at) = at.index(items.len()).filter(|at| *at < items.len()) =>
            {
                drop(items.remove(at))
            }
            _ => {}
        }
    }
    value_of(&json)
}
