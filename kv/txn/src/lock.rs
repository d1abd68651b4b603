//! Locks as they are stored.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use proto::txn::{LockInfo, LockKind, Timestamp};

/// Longest value that is stored in the lock and the record, in bytes, and not apart from them.
pub const SHORT_VALUE_BYTES_MAX: usize = 255;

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
        // Exactly its size, so that it is allocated once.
        let value = self.short_value.as_ref().map_or(0, |it| 4 + it.len());
        let keys = self.secondaries.as_ref();
        let keys = keys.map_or(0, |keys| 4 + keys.iter().map(|it| 4 + it.len()).sum::<usize>());
        let mut out = BytesMut::with_capacity(38 + self.primary.len() + value + keys);
        out.put_u8(match self.kind {
            LockKind::Put => b'P',
            LockKind::Delete => b'D',
            LockKind::Lock => b'L',
            LockKind::Pessimistic => b'S',
        });
        let short_value = if self.short_value.is_some() { SHORT_VALUE } else { 0 };
        out.put_u8(short_value | if self.secondaries.is_some() { ASYNC } else { 0 });
        out.put_u64(self.start_ts.0);
        out.put_u64(self.ttl_ms);
        out.put_u64(self.for_update_ts.0);
        out.put_u64(self.min_commit_ts.0);
        put_bytes(&mut out, &self.primary);
        if let Some(value) = &self.short_value {
            put_bytes(&mut out, value);
        }
        if let Some(keys) = &self.secondaries {
            out.put_u32(keys.len() as u32);
            keys.iter().for_each(|key| put_bytes(&mut out, key));
        }
        out.freeze()
    }

    /// Decodes a lock, as slices of the bytes; `None` if they are not valid.
    #[must_use]
    pub fn decode(bytes: &Bytes) -> Option<Lock> {
        let mut rest = bytes.clone();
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
        let primary = take_bytes(&mut rest)?;
        let has_short_value = flags & SHORT_VALUE != 0;
        let short_value = if has_short_value { Some(take_bytes(&mut rest)?) } else { None };
        let secondaries = if flags & ASYNC != 0 {
            let count = rest.try_get_u32().ok()?;
            Some((0..count).map(|_| take_bytes(&mut rest)).collect::<Option<_>>()?)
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
            short_value,
            secondaries,
        };
        (flags & !(SHORT_VALUE | ASYNC) == 0 && rest.is_empty()).then_some(lock)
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
    out.put_u32(bytes.len() as u32);
    out.put_slice(bytes);
}

fn take_bytes(rest: &mut Bytes) -> Option<Bytes> {
    let length = rest.try_get_u32().ok()? as usize;
    (length <= rest.len()).then(|| rest.split_to(length))
}
