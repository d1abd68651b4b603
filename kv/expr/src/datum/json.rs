//! JSON: the tree of a document, [`Json`], with MySQL's order; and its compact form in values and rows, [`Document`].

mod document;
mod path;

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt::{self, Write};

use base64::prelude::{BASE64_STANDARD, Engine};

use super::{Collation, Value};
use crate::error::{Result, bail, error};

pub use document::Document;
pub use path::{Position, Step, follow, path, pattern, search};

/// A parsed document, or a part of one.
#[derive(Clone, Debug, Default)]
pub enum Json {
    #[default]
    Null,
    Bool(bool),
    /// A number, binary-collated text, or a date, a time or bytes that came from SQL. Never null or a document.
    Scalar(Value),
    Array(Vec<Json>),
    Object(BTreeMap<Key, Json>),
}

/// Name of a member. Short names come first, as MySQL prints them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key(usize, String);

impl Key {
    pub fn new(name: &str) -> Key {
        Key(name.len(), name.to_owned())
    }

    pub fn name(&self) -> &str {
        &self.1
    }
}

impl Json {
    /// Converts an SQL value. A string becomes a JSON string, and is not parsed.
    pub fn of(value: &Value) -> Result<Json> {
        Ok(match value {
            Value::Null => Json::Null,
            Value::Json(document) => document.tree()?,
            Value::Text(text, _) => Json::string(text),
            _ if value.is_zero_date() => Json::string(&value.to_text()),
            Value::DateTime(moment, _) => Json::Scalar(Value::DateTime(*moment, 6)),
            Value::Time(micros, _) => Json::Scalar(Value::Time(*micros, 6)),
            other => Json::Scalar(other.clone()),
        })
    }

    /// Reads a value where a document is expected: a string is parsed.
    pub fn read(value: &Value) -> Result<Json> {
        match value {
            Value::Json(document) => document.tree(),
            Value::Text(..) | Value::Bytes(_) => Json::parse(&value.to_bytes()),
            _ => bail!(
                InvalidJson,
                "Invalid data type for JSON data; a JSON string or JSON type is required"
            ),
        }
    }

    pub fn string(text: &str) -> Json {
        Json::Scalar(Value::Text(text.into(), Collation::Binary))
    }

    fn parse(text: &[u8]) -> Result<Json> {
        serde_json::from_slice(text)
            .map(Json::from_parsed)
            .map_err(|reason| error!(InvalidJson, "Invalid JSON text: {reason}"))
    }

    fn from_parsed(parsed: serde_json::Value) -> Json {
        use serde_json::Value::{Array, Bool, Null, Number, Object, String};
        match parsed {
            Null => Json::Null,
            Bool(truth) => Json::Bool(truth),
            Number(number) => {
                Json::Scalar(number.as_i128().map_or_else(|| number.as_f64().into(), Value::Int))
            }
            String(text) => Json::string(&text),
            Array(items) => Json::Array(items.into_iter().map(Json::from_parsed).collect()),
            Object(members) => Json::Object(
                members
                    .into_iter()
                    .map(|(name, it)| (Key(name.len(), name), Json::from_parsed(it)))
                    .collect(),
            ),
        }
    }

    /// Returns the document as a value, unless it is nested too deeply.
    pub fn to_value(&self) -> Result<Value> {
        Document::new(self).map(Value::Json)
    }

    /// Returns the name that `JSON_TYPE` reports.
    pub fn type_name(&self) -> &'static str {
        match self {
            Json::Null => "NULL",
            Json::Bool(_) => "BOOLEAN",
            Json::Array(_) => "ARRAY",
            Json::Object(_) => "OBJECT",
            Json::Scalar(Value::Int(int)) if *int > u32::MAX.into() => "UNSIGNED INTEGER",
            Json::Scalar(Value::Int(_)) => "INTEGER",
            Json::Scalar(Value::Decimal(_)) => "DECIMAL",
            Json::Scalar(Value::Double(_)) => "DOUBLE",
            Json::Scalar(Value::Date(_)) => "DATE",
            Json::Scalar(Value::DateTime(..)) => "DATETIME",
            Json::Scalar(Value::Time(..)) => "TIME",
            Json::Scalar(Value::Bytes(_)) => "BLOB",
            Json::Scalar(_) => "STRING",
        }
    }

    /// Returns the position of its type in MySQL's order. All numbers share one.
    pub fn rank(&self) -> u8 {
        match self {
            Json::Null => 1,
            Json::Scalar(Value::Int(_) | Value::Decimal(_) | Value::Double(_)) => 2,
            Json::Scalar(Value::Text(..)) => 3,
            Json::Object(_) => 4,
            Json::Array(_) => 5,
            Json::Bool(_) => 6,
            Json::Scalar(Value::Date(_)) => 7,
            Json::Scalar(Value::Time(..)) => 8,
            Json::Scalar(Value::DateTime(..)) => 9,
            Json::Scalar(_) => 10,
        }
    }

    /// Compares by type, and then by value. Numbers are compared exactly.
    pub fn compare(&self, other: &Json) -> Ordering {
        self.rank().cmp(&other.rank()).then_with(|| match (self, other) {
            (Json::Bool(a), Json::Bool(b)) => a.cmp(b),
            (Json::Scalar(a), Json::Scalar(b)) if a.is_number() => {
                a.to_decimal().cmp(&b.to_decimal())
            }
            (Json::Scalar(a), Json::Scalar(b)) => a.compare(b).unwrap_or(Ordering::Equal),
            (Json::Array(a), Json::Array(b)) => {
                let mut items = a.iter().zip(b).map(|(a, b)| a.compare(b));
                items.find(|it| it.is_ne()).unwrap_or_else(|| a.len().cmp(&b.len()))
            }
            (Json::Object(a), Json::Object(b)) => a.len().cmp(&b.len()).then_with(|| {
                let mut members =
                    a.iter().zip(b).map(|(a, b)| a.0.cmp(b.0).then_with(|| a.1.compare(b.1)));
                members.find(|it| it.is_ne()).unwrap_or(Ordering::Equal)
            }),
            _ => Ordering::Equal,
        })
    }
}

/// Prints MySQL's normal form.
impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let quoted = |text: &str| serde_json::Value::from(text);
        let separator = |at: usize| if at == 0 { "" } else { ", " };
        match self {
            Json::Null => f.write_str("null"),
            Json::Bool(truth) => write!(f, "{truth}"),
            Json::Scalar(double @ Value::Double(_)) => {
                let text = double.to_string();
                write!(f, "{text}{}", if text.contains(['.', 'e']) { "" } else { ".0" })
            }
            Json::Scalar(number) if number.is_number() => write!(f, "{number}"),
            Json::Scalar(Value::Bytes(bytes)) => {
                write!(f, "\"base64:type15:{}\"", BASE64_STANDARD.encode(bytes))
            }
            Json::Scalar(other) => write!(f, "{}", quoted(&other.to_text())),
            Json::Array(items) => {
                f.write_char('[')?;
                for (at, item) in items.iter().enumerate() {
                    write!(f, "{}{item}", separator(at))?;
                }
                f.write_char(']')
            }
            Json::Object(members) => {
                f.write_char('{')?;
                for (at, (key, value)) in members.iter().enumerate() {
                    write!(f, "{}{}: {value}", separator(at), quoted(key.name()))?;
                }
                f.write_char('}')
            }
        }
    }
}
