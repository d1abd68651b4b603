//! JSON lines: `{"key":"a","value":"1","expires_at_ms":1800000000000}`.
//!
//! Bytes that are not UTF-8 stand under `key_base64` or `value_base64` instead. A collection has `type` and `elements`
//! in place of a value: see [`types::rows`].

use std::io::{self, Write};

use anyhow::{Context, bail};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use types::layout::Kind;
use types::rows::Row;

use super::lines::Lines;
use super::record::{EXPIRY_FIELDS, Expiry, Record};

#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object")]
struct Object {
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    kind: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    elements: Option<Vec<Vec<String>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    elements_base64: Option<Vec<Vec<String>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    db: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_at_ms: Option<Value>,
    #[serde(skip_serializing)]
    ttl: Option<Value>,
    #[serde(skip_serializing)]
    ttl_ms: Option<Value>,
}

/// Returns the next record; `None` at the end of the file. Empty lines are skipped.
pub(super) fn read(lines: &mut Lines) -> anyhow::Result<Option<Record>> {
    while let Some(line) = lines.next()? {
        if !line.trim().is_empty() {
            return parse(&line).map(Some).with_context(|| format!("line {}", lines.number));
        }
    }
    Ok(None)
}

pub(super) fn write(record: &Record, out: &mut impl Write) -> io::Result<()> {
    let fields = |bytes: &[u8]| match str::from_utf8(bytes) {
        Ok(text) => (Some(text.into()), None),
        Err(_) => (None, Some(BASE64.encode(bytes))),
    };
    let ((key, key_base64), (value, value_base64)) = (fields(&record.key), fields(&record.value));
    let expires_at_ms = record.expiry.ttl_ms(0).map(Value::from);
    let db = (record.database > 0).then_some(record.database.into());
    let mut object =
        Object { key, key_base64, value, value_base64, db, expires_at_ms, ..Object::default() };
    if let Some((kind, rows)) = &record.collection {
        let each = |convert: fn(&Bytes) -> Option<String>| {
            rows.iter().map(|row| row.iter().map(convert).collect()).collect::<Option<_>>()
        };
        let elements = each(|it| str::from_utf8(it).ok().map(str::to_owned));
        let elements_base64 =
            if elements.is_none() { each(|it| Some(BASE64.encode(it))) } else { None };
        let kind = Some(kind.name().to_owned());
        object =
            Object { kind, elements, elements_base64, value: None, value_base64: None, ..object };
    }
    serde_json::to_writer(&mut *out, &object)?;
    out.write_all(b"\n")
}

fn parse(line: &str) -> anyhow::Result<Record> {
    if line.contains("}\r{") {
        bail!("the lines end with CR alone; save the file with LF or CRLF");
    }
    if !line.trim_start().starts_with('{') || !line.trim_end().ends_with('}') {
        bail!(
            "each line must be one whole object, such as {{\"key\":\"a\",\"value\":\"1\"}}; `jq -c '.[]'` converts an array"
        );
    }
    let object: Object = serde_json::from_str(line).map_err(|error| {
        anyhow::anyhow!("{}", error.to_string().replace(" at line 1 column", " at column"))
    })?;
    let texts = [object.expires_at_ms, object.ttl, object.ttl_ms].map(|number| match number {
        Some(Value::String(text)) => text,
        other => other.map(|it| it.to_string()).unwrap_or_default(),
    });
    let expiry = Expiry::parse(EXPIRY_FIELDS.into_iter().zip(texts.iter().map(String::as_str)))?;
    let collection = collection(object.kind, object.elements, object.elements_base64)?;
    let value = match (&collection, object.value, object.value_base64) {
        (None, text, encoded) => bytes("value", text, encoded)?,
        (Some(_), None, None) => Bytes::new(),
        _ => bail!("it has both `value` and `elements`"),
    };
    Record::new(bytes("key", object.key, object.key_base64)?, value, expiry)?
        .with(object.db.unwrap_or(0), collection)
}

type Texts = Option<Vec<Vec<String>>>;

fn collection(
    kind: Option<String>,
    texts: Texts,
    encoded: Texts,
) -> anyhow::Result<Option<(Kind, Vec<Row>)>> {
    let decode =
        |it: String| BASE64.decode(it).map(Bytes::from).context("`elements_base64` is not base64");
    let rows = match (texts, encoded) {
        (None, None) if kind.as_deref().is_none_or(|it| it == "string") => return Ok(None),
        (Some(rows), None) => {
            rows.into_iter().map(|row| row.into_iter().map(Bytes::from).collect()).collect()
        }
        (None, Some(rows)) => rows
            .into_iter()
            .map(|row| row.into_iter().map(decode).collect())
            .collect::<anyhow::Result<_>>()?,
        _ => bail!("a collection needs either `elements` or `elements_base64`"),
    };
    let kind = kind
        .and_then(|it| Kind::named(&it))
        .context("`type` must be hash, set, list, zset or stream")?;
    Ok(Some((kind, rows)))
}

fn bytes(name: &str, text: Option<Value>, encoded: Option<String>) -> anyhow::Result<Bytes> {
    Ok(match (text, encoded) {
        (Some(Value::String(text)), None) => text.into(),
        // Any other number, and any object, could be written in several ways.
        (Some(Value::Number(number)), None) if !number.is_f64() => number.to_string().into(),
        (Some(_), None) => bail!("`{name}` must be a string or a whole number; put it in quotes"),
        (None, Some(encoded)) => {
            BASE64.decode(encoded).with_context(|| format!("`{name}_base64` is not base64"))?.into()
        }
        (None, None) => bail!("it has no `{name}`"),
        (Some(_), Some(_)) => bail!("it has both `{name}` and `{name}_base64`"),
    })
}
