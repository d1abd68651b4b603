//! The form of a row in a temporary file: [`encode`] and [`decode`].
//!
//! ```text
//!  value   0 null | 1 integer i64 | 2 text: collation u8, string | 3 bytes: string | 4 any other: string of MessagePack
//!  string  length u32, bytes
//! ```
//!
//! The frequent kinds bypass serde, which takes several times as long for them. No file outlives its process.

use bytes::{Buf, Bytes};

use crate::datum::{Collation, Value};
use crate::error::Result;
use crate::spill::damaged;

const NULL: u8 = 0;
const INT: u8 = 1;
const TEXT: u8 = 2;
const BYTES: u8 = 3;
const OTHER: u8 = 4;

pub(super) fn encode(row: &[Value]) -> Vec<u8> {
    let mut out = Vec::with_capacity(row.iter().map(Value::memory_bytes).sum());
    for value in row {
        match value {
            Value::Null => out.push(NULL),
            Value::Int(int) if let Ok(int) = i64::try_from(*int) => {
                out.push(INT);
                out.extend_from_slice(&int.to_le_bytes());
            }
            Value::Text(text, collation)
                if let Some(at) = Collation::NAMED.iter().position(|it| it.0 == *collation) =>
            {
                put_string(&mut out, &[TEXT, at as u8], text.as_bytes());
            }
            Value::Bytes(bytes) => put_string(&mut out, &[BYTES], bytes),
            _ => {
                let packed = rmp_serde::to_vec(value).expect("memory takes all bytes");
                put_string(&mut out, &[OTHER], &packed);
            }
        }
    }
    out
}

pub(super) fn decode(mut rest: &[u8]) -> Result<Vec<Value>> {
    let mut row = Vec::with_capacity(rest.len().min(16));
    while !rest.is_empty() {
        row.push(take_value(&mut rest).ok_or_else(damaged)?);
    }
    Ok(row)
}

fn put_string(out: &mut Vec<u8>, head: &[u8], bytes: &[u8]) {
    out.extend_from_slice(head);
    out.extend_from_slice(&(bytes.len() as u32).to_le_bytes());
    out.extend_from_slice(bytes);
}

fn take_value(rest: &mut &[u8]) -> Option<Value> {
    Some(match rest.try_get_u8().ok()? {
        NULL => Value::Null,
        INT => rest.try_get_i64_le().ok()?.into(),
        TEXT => {
            let (collation, ..) = Collation::NAMED.get(usize::from(rest.try_get_u8().ok()?))?;
            Value::Text(str::from_utf8(take_string(rest)?).ok()?.into(), *collation)
        }
        BYTES => Value::Bytes(Bytes::copy_from_slice(take_string(rest)?)),
        OTHER => rmp_serde::from_slice(take_string(rest)?).ok()?,
        _ => return None,
    })
}

fn take_string<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = rest.try_get_u32_le().ok()? as usize;
    rest.split_off(..len)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_value_comes_back() {
        let texts = Collation::NAMED.iter().map(|it| it.0).chain([Collation::Legacy]);
        let mut row = Vec::from_iter(texts.map(|it| Value::Text("zwölf".into(), it)));
        row.extend([i64::MIN.into(), -1, i64::MAX.into(), u64::MAX.into()].map(Value::Int));
        row.extend([Value::Null, Value::Double(-0.5), Value::Time(-7, 3), "".into()]);
        row.extend([&[][..], &[0xff, 0]].map(|it| Value::Bytes(Bytes::from_static(it))));
        let encoded = encode(&row);
        assert_eq!(decode(&encoded).unwrap(), row);
        assert!(decode(&encoded[..encoded.len() - 1]).is_err());
        assert_eq!(decode(&encode(&[])).unwrap(), []);
    }
}
