//! Functions that build, read and change JSON documents.
//!
//! A value does not know whether its text is a document. So the planner converts the arguments that become part of
//! one: see [`is_json_value`].

use serde_json::Value as Json;

use super::Class::{Strict, Total};
use super::text::check_size;
use super::{EXACT_TEXT, Function, INT, MANY, Returns, ok};
use crate::error::{Result, bail};
use crate::value::json::{Step, follow, parse, path, print};
use crate::value::{Type, Value};

const JSON: Returns = |_| Type::Json;

pub(super) static ALL: &[Function] = &[
    Total.of("to_json", 1..=1, JSON, |a| match &a[0] {
        Value::Null => ok("null"),
        Value::Int(_) | Value::Decimal(_) | Value::Double(_) => ok(a[0].to_string()),
        other => text_of(&Json::from(other.to_text())),
    }),
    Strict.of("json_array", 0..=MANY, JSON, |a| {
        text_of(&a.iter().map(document).collect::<Result<Json>>()?)
    }),
    Total.of("json_object", 0..=MANY, JSON, |a| {
        let members = pairs(a)?.iter().map(|[key, value]| match key {
            Value::Null => bail!(InvalidJson, "JSON documents may not contain NULL member names"),
            key => Ok((key.to_text(), document(value)?)),
        });
        text_of(&members.collect::<Result<Json>>()?)
    }),
    Strict.of("json_quote", 1..=1, EXACT_TEXT, |a| text_of(&Json::from(a[0].to_text()))),
    Strict.of("json_unquote", 1..=1, EXACT_TEXT, |a| match document(&a[0]) {
        Ok(Json::String(text)) => ok(text),
        _ => ok(a[0].clone()),
    }),
    Strict.of("json_valid", 1..=1, INT, |a| ok(document(&a[0]).is_ok())),
    Strict.of("json_type", 1..=1, EXACT_TEXT, |a| {
        ok(match document(&a[0])? {
            Json::Null => "NULL",
            Json::Bool(_) => "BOOLEAN",
            Json::Number(number) if number.is_f64() => "DOUBLE",
            Json::Number(_) => "INTEGER",
            Json::String(_) => "STRING",
            Json::Array(_) => "ARRAY",
            Json::Object(_) => "OBJECT",
        })
    }),
    Strict.of("json_extract", 2..=2, JSON, |a| at_path(&a[0], a.get(1), print)),
    Strict.of("json_length", 1..=2, INT, |a| {
        at_path(&a[0], a.get(1), |json| match json {
            Json::Array(items) => items.len(),
            Json::Object(members) => members.len(),
            _ => 1,
        })
    }),
    Strict.of("json_keys", 1..=2, JSON, |a| {
        at_path(&a[0], a.get(1), |json| {
            let mut keys: Vec<&str> = json.as_object()?.keys().map(String::as_str).collect();
            keys.sort_by_key(|key| (key.len(), *key));
            Some(print(&keys.into()))
        })
    }),
    Strict.of("json_contains", 2..=3, INT, |a| {
        let part = document(&a[1])?;
        at_path(&a[0], a.get(2), |json| contains(json, &part))
    }),
    Strict.of("json_contains_path", 3..=MANY, INT, |a| {
        let found = a[2..].iter().map(|it| Ok(!at_path(&a[0], Some(it), |_| true)?.is_null()));
        let found = found.collect::<Result<Vec<bool>>>()?;
        match &*a[1].to_text().to_lowercase() {
            "one" => ok(found.contains(&true)),
            "all" => ok(!found.contains(&false)),
            _ => {
                bail!(WrongArguments, "The second argument of json_contains_path is 'one' or 'all'")
            }
        }
    }),
    Strict.of("json_set", 3..=MANY, JSON, |a| {
        change(a, |json, path, new| match follow(json, path) {
            Some(old) => *old = new,
            None => insert(json, path, new),
        })
    }),
    Strict.of("json_insert", 3..=MANY, JSON, |a| change(a, insert)),
    Strict.of("json_replace", 3..=MANY, JSON, |a| {
        change(a, |json, path, new| {
            if let Some(old) = follow(json, path) {
                *old = new;
            }
        })
    }),
    Strict.of("json_array_append", 3..=MANY, JSON, |a| {
        change(a, |json, path, new| {
            if let Some(old) = follow(json, path) {
                append(old, new);
            }
        })
    }),
    Strict.of("json_remove", 2..=MANY, JSON, remove),
];

/// Whether an argument of a function becomes a value in a document.
pub(crate) fn is_json_value(function: &str, position: usize) -> bool {
    match function {
        "json_array" | "json_arrayagg" => true,
        "json_object" | "json_objectagg" => !position.is_multiple_of(2),
        "json_set" | "json_insert" | "json_replace" | "json_array_append" => {
            position > 0 && position.is_multiple_of(2)
        }
        _ => false,
    }
}

fn document(value: &Value) -> Result<Json> {
    parse(&value.to_text())
}

fn text_of(json: &Json) -> Result<Value> {
    let text = print(json);
    check_size(text.len())?;
    // A document that is nested too deeply could not be read again.
    parse(&text).map(|_| text.into())
}

fn pairs(values: &[Value]) -> Result<&[[Value; 2]]> {
    match values.as_chunks() {
        (pairs, []) => Ok(pairs),
        _ => bail!(ArgumentCount, "Incorrect parameter count: a key or path has no value"),
    }
}

/// Applies a function to the part of a document that a path names; without a path, to all of it.
fn at_path<T: Into<Value>>(
    value: &Value,
    text: Option<&Value>,
    function: impl Fn(&Json) -> T,
) -> Result<Value> {
    let text = text.map_or("$".into(), Value::to_text);
    ok(follow(&mut document(value)?, &path(&text)?).map(|json| function(json)))
}

fn contains(whole: &Json, part: &Json) -> bool {
    match (whole, part) {
        (Json::Array(_), Json::Array(parts)) => parts.iter().all(|part| contains(whole, part)),
        (Json::Array(items), _) => items.iter().any(|item| contains(item, part)),
        (Json::Object(members), Json::Object(parts)) => {
            parts.iter().all(|(key, part)| members.get(key).is_some_and(|it| contains(it, part)))
        }
        (Json::Number(one), Json::Number(other)) if one.is_f64() || other.is_f64() => {
            one.as_f64() == other.as_f64()
        }
        _ => whole == part,
    }
}

/// Edits the document in the first argument with each pair of a path and a value that follows.
fn change(a: &[Value], edit: fn(&mut Json, &[Step<'_>], Json)) -> Result<Value> {
    let mut json = document(&a[0])?;
    for [text, value] in pairs(&a[1..])? {
        edit(&mut json, &path(&text.to_text())?, document(value)?);
        text_of(&json)?;
    }
    text_of(&json)
}

/// Adds a value where a path names none, unless its parent is missing too.
fn insert(json: &mut Json, path: &[Step<'_>], new: Json) {
    let is_missing = follow(json, path).is_none();
    let Some((last, parent)) = path.split_last().filter(|_| is_missing) else { return };
    match (follow(json, parent), last) {
        (Some(Json::Object(members)), Step::Key(key)) => drop(members.insert((*key).into(), new)),
        (Some(parent), Step::Index(_)) => append(parent, new),
        _ => {}
    }
}

fn append(json: &mut Json, new: Json) {
    match json {
        Json::Array(items) => items.push(new),
        _ => *json = Json::Array(vec![json.take(), new]),
    }
}

fn remove(a: &[Value]) -> Result<Value> {
    let mut json = document(&a[0])?;
    for text in a[1..].iter().map(Value::to_text) {
        let steps = path(&text)?;
        let Some((last, parent)) = steps.split_last() else {
            bail!(WrongArguments, "The path '$' is not allowed in json_remove")
        };
        match (follow(&mut json, parent), *last) {
            (Some(Json::Object(members)), Step::Key(key)) => drop(members.remove(key)),
            (Some(Json::Array(items)), Step::Index(at)) if at < items.len() => {
                drop(items.remove(at))
            }
            _ => {}
        }
    }
    text_of(&json)
}
