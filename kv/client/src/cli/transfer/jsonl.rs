//! JSON lines: `{"key":"a","value":"1","expires_at_ms":1800000000000}`.
//!
//! Bytes that are not UTF-8 stand under `key_base64` or `value_base64` instead.

use std::io::{self, Write};

use anyhow::{Context, bail};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::Value;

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
    serde_json::to_writer(
        &mut *out,
        &Object { key, key_base64, value, value_base64, expires_at_ms, ..Object::default() },
    )?;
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
    Record::new(
        bytes("key", object.key, object.key_base64)?,
        bytes("value", object.value, object.value_base64)?,
        expiry,
    )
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
