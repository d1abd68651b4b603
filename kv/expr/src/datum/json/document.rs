//! The form of a JSON document in values and rows: [`Document`].
//!
//! ```text
//!  document   text in MySQL's normal form  [ 00  annotations ]
//! ```
//!
//! JSON text cannot tell a decimal from a double, or a date from a string. A document with such scalars lists them
//! in the annotations, a JSON array of `[number of the scalar in the text, SQL type, exact value as text]`.

use std::sync::Arc;

use super::Json;
use crate::datum::{Type, Value};
use crate::error::{Error, Result, bail};

/// Maximum number of nested arrays and objects. The parser reads no more.
const DEPTH_MAX: usize = 127;

type Annotation = (usize, Type, String);

/// A document as text, which is parsed only when its parts are needed.
#[derive(Clone, Debug, PartialEq)]
pub struct Document {
    stored: Arc<str>,
    /// Length of the text without the annotations, in bytes.
    text_bytes: usize,
}

impl Document {
    pub(super) fn new(json: &Json) -> Result<Document> {
        let mut annotations = Vec::new();
        annotate(json, 0, &mut 0, &mut annotations)?;
        let mut stored = json.to_string();
        let text_bytes = stored.len();
        if !annotations.is_empty() {
            stored.push('\0');
            stored += &serde_json::to_string(&annotations).expect("annotations contain no maps");
        }
        Ok(Document { stored: stored.into(), text_bytes })
    }

    pub fn from_stored(stored: &str) -> Document {
        Document { stored: stored.into(), text_bytes: stored.find('\0').unwrap_or(stored.len()) }
    }

    pub fn stored(&self) -> &str {
        &self.stored
    }

    pub fn text(&self) -> &str {
        &self.stored[..self.text_bytes]
    }

    pub fn tree(&self) -> Result<Json> {
        let mut json = Json::parse(self.text().as_bytes())?;
        if let Some(annotations) = self.stored.get(self.text_bytes + 1..) {
            let corrupt = || Error::corrupt("a JSON document");
            let annotations: Vec<Annotation> =
                serde_json::from_str(annotations).map_err(|_| corrupt())?;
            let mut scalars = Vec::new();
            collect_scalars(&mut json, &mut scalars);
            for (at, ty, text) in annotations {
                **scalars.get_mut(at).ok_or_else(corrupt)? = match ty {
                    Type::Bytes(_) => hex::decode(text).map_err(|_| corrupt())?.into(),
                    ty => ty.cast(text.into()),
                };
            }
        }
        Ok(json)
    }

    /// Returns the value from which a number or a date is read. Arrays, objects and `null` stay text, which is neither.
    pub fn to_scalar(&self) -> Value {
        match self.tree() {
            Ok(Json::Scalar(value)) => value,
            Ok(Json::Bool(truth)) => truth.into(),
            _ => self.text().into(),
        }
    }

    /// Returns the value from which a number is read. A date or a time is no number in JSON.
    pub(crate) fn to_numeric(&self) -> Value {
        match self.to_scalar() {
            Value::Date(_) | Value::DateTime(..) | Value::Time(..) => self.text().into(),
            other => other,
        }
    }
}

/// Lists the scalars that text does not preserve, and checks the depth. `count` is the number of scalars so far.
fn annotate(
    json: &Json,
    depth: usize,
    count: &mut usize,
    list: &mut Vec<Annotation>,
) -> Result<()> {
    match json {
        Json::Null | Json::Bool(_) => {}
        Json::Scalar(value) => {
            match value {
                Value::Int(_) | Value::Double(_) | Value::Text(..) => {}
                Value::Bytes(bytes) => list.push((*count, Type::BYTES, hex::encode(bytes))),
                other => list.push((*count, Type::of(other), other.to_string())),
            }
            *count += 1;
        }
        _ if depth == DEPTH_MAX => {
            bail!(InvalidJson, "The JSON document exceeds the maximum depth")
        }
        Json::Array(items) => {
            items.iter().try_for_each(|it| annotate(it, depth + 1, count, list))?
        }
        Json::Object(members) => {
            members.values().try_for_each(|it| annotate(it, depth + 1, count, list))?
        }
    }
    Ok(())
}

fn collect_scalars<'a>(json: &'a mut Json, scalars: &mut Vec<&'a mut Value>) {
    match json {
        Json::Null | Json::Bool(_) => {}
        Json::Scalar(value) => scalars.push(value),
        Json::Array(items) => items.iter_mut().for_each(|it| collect_scalars(it, scalars)),
        Json::Object(members) => members.values_mut().for_each(|it| collect_scalars(it, scalars)),
    }
}
