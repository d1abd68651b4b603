//! Functions that read JSON documents.

use serde_json::Value as Json;

use super::Class::Strict;
use super::{EXACT_TEXT, Function, INT, ok};
use crate::error::Result;
use crate::value::json::{extract, parse, print};
use crate::value::{Type, Value};

pub(super) static ALL: &[Function] = &[
    Strict.of("json_valid", 1..=1, INT, |a| ok(parse(&a[0].to_text()).is_ok())),
    Strict.of("json_extract", 2..=2, |_| Type::Json, |a| at_path(a, print)),
    Strict.of("json_unquote", 1..=1, EXACT_TEXT, |a| match parse(&a[0].to_text()) {
        Ok(Json::String(text)) => ok(text),
        _ => ok(a[0].clone()),
    }),
    Strict.of("json_length", 1..=2, INT, |a| {
        at_path(a, |json| match json {
            Json::Array(items) => items.len(),
            Json::Object(members) => members.len(),
            _ => 1,
        })
    }),
];

/// Applies a function to the part of the first argument that the second one names.
fn at_path<T: Into<Value>>(a: &[Value], function: fn(&Json) -> T) -> Result<Value> {
    let path = a.get(1).map_or("$".into(), Value::to_text);
    ok(extract(&parse(&a[0].to_text())?, &path)?.map(function))
}
