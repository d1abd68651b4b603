//! The steps that concern collections, as data: [`Typed`].

use bytes::{Buf, BufMut, Bytes, BytesMut};
use engine::Direction;
use sha1::{Digest, Sha1};
use types::layout::Key;
use types::{Call, Span};

use crate::raw::fields::{put_bytes, put_count, put_key, take_bytes, take_key};
use crate::raw::format::Value;

/// A command on collections, or a step of a [`Draft`](crate::Draft).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Typed {
    /// Executes a command whose keys are in one region.
    Call(Call),
    /// Reads a key and, if it is a collection, spans of its elements.
    Fetch { key: Key, spans: Vec<Span> },
    /// Ends an atomic chunk with `Conflict` unless a key's value and expiry have this digest. In a chunk that writes it
    /// counts as a write, since it decides what is written.
    Unchanged { key: Key, digest: Bytes, is_read: bool },
}

impl Typed {
    pub(crate) fn keys(&self) -> &[Key] {
        match self {
            Typed::Call(call) => call.keys(),
            Typed::Fetch { key, .. } | Typed::Unchanged { key, .. } => std::slice::from_ref(key),
        }
    }

    pub(crate) fn is_read(&self) -> bool {
        match self {
            Typed::Call(call) => call.is_read(),
            Typed::Fetch { .. } => true,
            Typed::Unchanged { is_read, .. } => *is_read,
        }
    }

    /// Whether it may touch the elements of its keys.
    pub(crate) fn has_elements(&self) -> bool {
        !matches!(self, Typed::Unchanged { .. })
    }

    /// Whether it may add data.
    pub(crate) fn grows(&self) -> bool {
        matches!(self, Typed::Call(call) if call.grows())
    }

    /// Bytes of keys and values in it.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Typed::Call(call) => call.bytes(),
            Typed::Fetch { key, spans } => {
                key.1.len() + spans.iter().map(|it| it.start.len() + it.end.len()).sum::<usize>()
            }
            Typed::Unchanged { key, digest, .. } => key.1.len() + digest.len(),
        }
    }

    /// Appends its kind as u8, and its fields. A span is its start, its end, 1 if it descends, and its limit as u64 BE.
    pub(crate) fn encode(&self, out: &mut BytesMut) {
        match self {
            Typed::Call(call) => {
                out.put_u8(0);
                call.encode(out);
            }
            Typed::Fetch { key, spans } => {
                out.put_u8(1);
                put_key(out, key);
                put_count(out, spans.len());
                for span in spans {
                    put_bytes(out, &span.start);
                    put_bytes(out, &span.end);
                    out.put_u8(u8::from(span.direction == Direction::Backward));
                    out.put_u64(span.limit as u64);
                }
            }
            Typed::Unchanged { key, digest, is_read } => {
                out.put_u8(2 + u8::from(*is_read));
                put_key(out, key);
                put_bytes(out, digest);
            }
        }
    }

    pub(crate) fn decode(rest: &mut Bytes) -> Option<Typed> {
        let span = |rest: &mut Bytes| {
            let span = Span::new(take_bytes(rest)?, take_bytes(rest)?)
                .reversed(rest.try_get_u8().ok()? == 1);
            Some(span.take(usize::try_from(rest.try_get_u64().ok()?).ok()?))
        };
        Some(match rest.try_get_u8().ok()? {
            0 => Typed::Call(Call::decode(rest)?),
            1 => {
                let (key, count) = (take_key(rest)?, rest.try_get_u32().ok()?);
                Typed::Fetch { key, spans: (0..count).map(|_| span(rest)).collect::<Option<_>>()? }
            }
            kind @ (2 | 3) => Typed::Unchanged {
                key: take_key(rest)?,
                digest: take_bytes(rest)?,
                is_read: kind == 3,
            },
            _ => return None,
        })
    }
}

/// Returns the SHA-1 of a value's expiry as u64 BE, or 0, and its data; nothing for an absent key.
pub(crate) fn digest_of(value: Option<&Value>) -> Bytes {
    let Some(Value { data, expiry }) = value else { return Bytes::new() };
    let expiry = expiry.map_or(0, |time| time.0).to_be_bytes();
    Sha1::new().chain_update(expiry).chain_update(data).finalize().to_vec().into()
}
