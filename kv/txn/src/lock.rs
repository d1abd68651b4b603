//! Locks as they are stored.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use proto::txn::{LockInfo, LockKind, Timestamp};

use crate::arena::Arena;

/// Longest value that is stored in the lock and the record, in bytes, and not apart from them.
pub const SHORT_VALUE_BYTES_MAX: usize = 255;

/// Bytes of a lock before its primary key.
const HEAD_BYTES: usize = 34;

/// Bit 0 of the flags: a short value follows.
const SHORT_VALUE: u8 = 1;

/// Bit 1 of the flags: the commit is asynchronous, and the secondary keys follow.
const ASYNC: u8 = 2;

/// The lock of a running transaction on a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lock {
    /// Kind of the pending write.
    pub kind: LockKind,
    /// The key whose lock decides for all.
    pub primary: Bytes,
    /// The transaction.
    pub start_ts: Timestamp,
    /// Time to live in milliseconds since `start_ts`.
    pub ttl_ms: u64,
    /// The timestamp of the pessimistic lock that this one was or is; zero if there was none.
    pub for_update_ts: Timestamp,
    /// The earliest possible commit timestamp, always above `start_ts`. Readers may raise it.
    pub min_commit_ts: Timestamp,
    /// The new value, if it is short.
    pub short_value: Option<Bytes>,
    /// Of an asynchronous commit, all other keys in the lock of the primary key, and none in the others.
    pub secondaries: Option<Vec<Bytes>>,
}

impl Lock {
    /// Encodes the lock.
    ///
    /// ```text
    ///  0      1       2          10        18              26              34
    /// +------+-------+----------+---------+---------------+---------------+---------
    /// | kind | flags | start_ts | ttl, ms | for_update_ts | min_commit_ts | primary
    /// | u8   | u8    | u64 BE   | u64 BE  | u64 BE        | u64 BE        |
    /// +------+-------+----------+---------+---------------+---------------+---------
    ///  kind: 'P' put | 'D' delete | 'L' lock | 'S' pessimistic
    ///  flags: bit 0 = a short value follows | bit 1 = count u32 BE and the secondary keys follow
    ///  a key or value: length u32 BE, bytes
    /// ```
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let short_value = self.short_value.as_deref();
        let mut out = BytesMut::with_capacity(self.encoded_len(short_value));
        self.put(short_value, &mut out);
        out.freeze()
    }

    /// Encodes it with a borrowed short value instead of its own.
    pub(crate) fn encode_in(&self, short_value: Option<&[u8]>, arena: &mut Arena) -> Bytes {
        arena.add(self.encoded_len(short_value), |out| self.put(short_value, out))
    }

    /// Returns the exact size, so that the bytes are allocated once.
    fn encoded_len(&self, short_value: Option<&[u8]>) -> usize {
        let value = short_value.map_or(0, |it| 4 + it.len());
        let keys = self.secondaries.as_ref();
        let keys = keys.map_or(0, |keys| 4 + keys.iter().map(|it| 4 + it.len()).sum::<usize>());
        HEAD_BYTES + 4 + self.primary.len() + value + keys
    }

    fn put(&self, short_value: Option<&[u8]>, out: &mut BytesMut) {
        let mut head = [0; HEAD_BYTES];
        head[0] = match self.kind {
            LockKind::Put => b'P',
            LockKind::Delete => b'D',
            LockKind::Lock => b'L',
            LockKind::Pessimistic => b'S',
        };
        head[1] = if short_value.is_some() { SHORT_VALUE } else { 0 };
        head[1] |= if self.secondaries.is_some() { ASYNC } else { 0 };
        let numbers = [self.start_ts.0, self.ttl_ms, self.for_update_ts.0, self.min_commit_ts.0];
        head[2..].copy_from_slice(numbers.map(u64::to_be_bytes).as_flattened());
        out.extend_from_slice(&head);
        put_bytes(out, &self.primary);
        if let Some(value) = short_value {
            put_bytes(out, value);
        }
        if let Some(keys) = &self.secondaries {
            out.put_u32(keys.len() as u32);
            keys.iter().for_each(|key| put_bytes(out, key));
        }
    }

    /// Decodes a lock, as slices of the bytes; `None` if they are not valid.
    #[must_use]
    pub fn decode(bytes: &Bytes) -> Option<Lock> {
        let (lock, short_value) = Lock::parse_with(bytes, |key| bytes.slice_ref(key))?;
        Some(Lock { short_value: short_value.map(|value| bytes.slice_ref(value)), ..lock })
    }

    /// Decodes a lock but for the bytes of its keys, and lends its short value apart from it.
    pub(crate) fn parse(bytes: &[u8]) -> Option<(Lock, Option<&[u8]>)> {
        Lock::parse_with(bytes, |_| Bytes::new())
    }

    fn parse_with(mut rest: &[u8], key: impl Fn(&[u8]) -> Bytes) -> Option<(Lock, Option<&[u8]>)> {
        let kind = match rest.try_get_u8().ok()? {
            b'P' => LockKind::Put,
            b'D' => LockKind::Delete,
            b'L' => LockKind::Lock,
            b'S' => LockKind::Pessimistic,
            _ => return None,
        };
        let flags = rest.try_get_u8().ok()?;
        let start_ts = Timestamp(rest.try_get_u64().ok()?);
        let ttl_ms = rest.try_get_u64().ok()?;
        let for_update_ts = Timestamp(rest.try_get_u64().ok()?);
        let min_commit_ts = Timestamp(rest.try_get_u64().ok()?);
        let primary = key(take_bytes(&mut rest)?);
        let has_short_value = flags & SHORT_VALUE != 0;
        let short_value = if has_short_value { Some(take_bytes(&mut rest)?) } else { None };
        let secondaries = if flags & ASYNC != 0 {
            let count = rest.try_get_u32().ok()?;
            Some((0..count).map(|_| take_bytes(&mut rest).map(&key)).collect::<Option<_>>()?)
        } else {
            None
        };
        let lock = Lock {
            kind,
            primary,
            start_ts,
            ttl_ms,
            for_update_ts,
            min_commit_ts,
            short_value: None,
            secondaries,
        };
        (flags & !(SHORT_VALUE | ASYNC) == 0 && rest.is_empty()).then_some((lock, short_value))
    }

    /// Returns what clients see of it.
    #[must_use]
    pub fn info(&self, key: &Bytes) -> LockInfo {
        LockInfo {
            key: key.clone(),
            primary: self.primary.clone(),
            start_ts: self.start_ts,
            kind: self.kind,
            ttl_ms: self.ttl_ms,
            for_update_ts: self.for_update_ts,
            min_commit_ts: self.min_commit_ts,
            is_async: self.secondaries.is_some(),
        }
    }
}

fn put_bytes(out: &mut BytesMut, bytes: &[u8]) {
    out.extend_from_slice(&(bytes.len() as u32).to_be_bytes());
    out.extend_from_slice(bytes);
}

fn take_bytes<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = rest.try_get_u32().ok()? as usize;
    rest.split_off(..length)
}
