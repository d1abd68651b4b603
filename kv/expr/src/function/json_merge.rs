//! Functions that merge JSON documents.

use std::collections::BTreeMap;
use std::mem::take;

use super::Class::{Strict, Total};
use super::json::{JSON, value_of};
use super::{Function, MANY, ok};
use crate::datum::Value;
use crate::datum::json::Json;
use crate::error::Result;

pub(super) static ALL: &[Function] = &[
    Strict.of("json_merge_preserve json_merge", 2..=MANY, JSON, |a| {
        let mut rest = a[1..].iter().map(Json::read);
        value_of(&rest.try_fold(Json::read(&a[0])?, |whole, it| it.map(|it| united(whole, it)))?)
    }),
    Total.of("json_merge_patch", 2..=MANY, JSON, merge_patch),
];

/// Merges two documents without dropping a value: those that meet form an array.
fn united(first: Json, second: Json) -> Json {
    let items = |json| if let Json::Array(items) = json { items } else { vec![json] };
    match (first, second) {
        (Json::Object(mut members), Json::Object(more)) => {
            for (key, new) in more {
                let value = match members.remove(&key) {
                    Some(old) => united(old, new),
                    None => new,
                };
                members.insert(key, value);
            }
            Json::Object(members)
        }
        (first, second) => Json::Array(items(first).into_iter().chain(items(second)).collect()),
    }
}

/// A null argument makes the result unknown, until a patch that is no object replaces all of it.
fn merge_patch(arguments: &[Value]) -> Result<Value> {
    let read = |it: &Value| (!it.is_null()).then(|| Json::read(it)).transpose();
    let mut whole = read(&arguments[0])?;
    for patch in &arguments[1..] {
        whole = match read(patch)? {
            Some(patch @ Json::Object(_)) => whole.map(|it| patched(it, patch)),
            other => other,
        };
    }
    whole.as_ref().map_or_else(|| ok(Value::Null), value_of)
}

/// Applies a merge patch, as RFC 7396 defines it.
fn patched(target: Json, patch: Json) -> Json {
    let Json::Object(changes) = patch else { return patch };
    let mut members = if let Json::Object(members) = target { members } else { BTreeMap::new() };
    for (key, change) in changes {
        if matches!(change, Json::Null) {
            members.remove(&key);
        } else {
            let member = members.entry(key).or_default();
            *member = patched(take(member), change);
        }
    }
    Json::Object(members)
}
