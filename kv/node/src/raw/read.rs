//! Reads of keys from an engine, a view, or an overlay of a group's writes.

use std::sync::Arc;

use bytes::Bytes;
use engine::{Cf, Direction, Engine, Lookup, NoWait, Peek, Range, View};
use proto::keys::lookup_key;
use proto::outcome::{Failure, Response, Time, Ttl};
use proto::txn::{KeyError, Read as TxnRead, Response as TxnResponse, Timestamp};
use types::layout::may_be_header;

use super::command::Read;
use super::error::{Error, Result};
use super::format::{
    KEY_BYTES_MAX, VALUE_BYTES_MAX, Value, encode_key, encode_range, into_value, split_beginning,
};
use super::scan::Page;
use super::walk;

/// Maximum bytes of values that one command or transaction returns.
pub(crate) const ANSWER_BYTES_MAX: usize = VALUE_BYTES_MAX;

/// Maximum number of keys of a transaction that a thread reads itself although it serves other clients.
const NOWAIT_KEYS_MAX: usize = 16;

/// Source of the engine's keys.
pub(crate) trait Source {
    /// Reads an engine key.
    fn get(&self, cf: Cf, key: &[u8]) -> engine::Result<Option<Bytes>>;

    /// Reads an engine key if that needs no disk access.
    fn get_nowait(&self, cf: Cf, key: &[u8]) -> engine::Result<Lookup> {
        let _ = (cf, key);
        Ok(Lookup::MayBlock)
    }

    /// Looks engine keys up as [`Engine::peek`] does.
    fn peek(&self, cf: Cf, keys: &[&[u8]], found: &mut [Peek]) {
        let _ = (cf, keys, found);
    }

    /// Returns the first pair of a range, as [`View::first`] does.
    fn first(
        &self,
        cf: Cf,
        keys: std::ops::Range<&[u8]>,
        direction: Direction,
    ) -> engine::Result<Option<(Bytes, Bytes)>> {
        self.with_view(|view| view.first(cf, keys, direction))?
    }

    /// Calls `f` with a view of all keys.
    fn with_view<T>(&self, f: impl FnOnce(&dyn View) -> T) -> engine::Result<T>;

    /// Counts the keys of a column family, which engines may estimate.
    fn count(&self, cf: Cf) -> engine::Result<u64> {
        self.with_view(|view| count_keys(view, cf, encode_range(b"", None)))?
    }
}

/// Counts the keys of a range one by one.
pub(crate) fn count_keys(view: &dyn View, cf: Cf, range: Range) -> engine::Result<u64> {
    let mut keys = view.keys(cf, range, Direction::Forward);
    keys.try_fold(0, |count, key| key.map(|_| count + 1))
}

impl Source for dyn Engine {
    fn get(&self, cf: Cf, key: &[u8]) -> engine::Result<Option<Bytes>> {
        Engine::get(self, cf, key)
    }

    fn get_nowait(&self, cf: Cf, key: &[u8]) -> engine::Result<Lookup> {
        Engine::get_nowait(self, cf, key)
    }

    fn with_view<T>(&self, f: impl FnOnce(&dyn View) -> T) -> engine::Result<T> {
        Ok(f(&*self.view()?))
    }

    fn count(&self, cf: Cf) -> engine::Result<u64> {
        Ok(self.stats().cfs[cf.index()].keys)
    }
}

impl Source for dyn View {
    fn get(&self, cf: Cf, key: &[u8]) -> engine::Result<Option<Bytes>> {
        View::get(self, cf, key)
    }

    fn get_nowait(&self, cf: Cf, key: &[u8]) -> engine::Result<Lookup> {
        View::get_nowait(self, cf, key)
    }

    fn with_view<T>(&self, f: impl FnOnce(&dyn View) -> T) -> engine::Result<T> {
        Ok(f(self))
    }
}

/// Executes a read of one key without disk access. Returns `None` if it may need the disk or has
/// several keys: then call [`run`] on a thread that may wait.
pub(crate) fn run_nowait<S: Source + ?Sized>(
    source: &S,
    read: &Read,
    now: Time,
) -> Option<Response> {
    let (cf, key) = match read {
        Read::Get { cf, key } | Read::Ttl { cf, key } => (*cf, key),
        Read::GetMany { cf, keys } | Read::Exists { cf, keys } => match keys.as_slice() {
            [key] => (*cf, key),
            _ => return None,
        },
        Read::Size { .. }
        | Read::CountRange { .. }
        | Read::BeginWalk { .. }
        | Read::Walk(_)
        | Read::Txn(_) => return None,
    };
    let value = match check_key(key).and_then(|()| Ok(source.get_nowait(cf, &lookup_key([key]))?)) {
        Ok(Lookup::MayBlock) => return None,
        Ok(Lookup::Ready(stored)) => decode_alive(stored, now),
        // The read that may wait for the disk decides what follows.
        Err(Error::Engine(error)) if error.is_unreadable() => return None,
        Err(error) => Err(error),
    };
    Some(value.map_or_else(Error::into_response, |value| answer_one(read, value, now)))
}

/// Executes a read on a source. Expired keys count as absent: look keys up with `alive`.
///
/// - `Get`, `Ttl`: `answer_one` builds the response.
/// - `GetMany`: `Values`, in the order of the keys; `Failure::TooMuch` once they exceed
///   `ANSWER_BYTES_MAX`.
/// - `Exists`: the `Count` of the keys that exist; a repeated key counts each time.
/// - `Size`: the `Count` from `Source::count`.
///
/// The rest need a view (`Source::with_view`) and have helpers: `CountRange` (`count_keys`) and
/// `BeginWalk` (`walk::level`) return a `Count` for their `encode_range`, `Walk` (`walk::walk`)
/// returns a `Page`, and `Txn` goes to `read_txn`.
pub(crate) fn run<S: Source + ?Sized>(source: &S, read: &Read, now: Time) -> Result<Response> {
    // stage 1b
    match read {
        Read::Get { cf, key } | Read::Ttl { cf, key } => {
            Ok(answer_one(read, alive(source, *cf, key, now)?, now))
        }
        Read::GetMany { cf, keys } => {
            let (mut values, mut bytes) = (Vec::with_capacity(keys.len()), 0);
            for key in keys {
                let value = alive(source, *cf, key, now)?.map(|value| value.data);
                bytes += value.as_ref().map_or(0, Bytes::len);
                if bytes > ANSWER_BYTES_MAX {
                    return Err(Failure::TooMuch { limit: ANSWER_BYTES_MAX }.into());
                }
                values.push(value);
            }
            Ok(Response::Values(values))
        }
        Read::Exists { cf, keys } => {
            let mut count = 0;
            for key in keys {
                count += u64::from(alive(source, *cf, key, now)?.is_some());
            }
            Ok(Response::Count(count))
        }
        Read::Size { cf } => Ok(Response::Count(source.count(*cf)?)),
        Read::CountRange { cf, start, end } => {
            let range = encode_range(start, end.as_deref());
            Ok(Response::Count(source.with_view(|view| count_keys(view, *cf, range))??))
        }
        Read::BeginWalk { cf, start, end } => {
            let range = encode_range(start, end.as_deref());
            let level = source.with_view(|view| walk::level(view, *cf, &range))??;
            Ok(Response::Count(level))
        }
        Read::Walk(walk) => {
            let Page { pairs, has_more } =
                source.with_view(|view| walk::walk(view, walk, now))??;
            Ok(Response::Page { pairs, has_more })
        }
        Read::Txn(read) => source.with_view(|view| read_txn(view, read))?,
    }
}

/// Reads at a timestamp, unless older versions than that may be gone.
fn read_txn(view: &dyn View, read: &TxnRead) -> Result<Response> {
    let is_versioned = !matches!(read, TxnRead::ScanLocks { .. });
    let safe_point = Timestamp(raftstore::format::horizon(view)?);
    match too_old(read.read_ts(), safe_point).filter(|_| is_versioned) {
        Some(refused) => Ok(refused),
        None => Ok(Response::Txn(Box::new(txn::read(view, read)?))),
    }
}

/// Reads a few keys at a timestamp without disk access. Returns `None` if that may need the disk, or fails.
pub(crate) fn txn_nowait(view: &Arc<dyn View>, read: &TxnRead) -> Option<Response> {
    let is_small = match read {
        TxnRead::Get { .. } => true,
        TxnRead::BatchGet { keys, .. } => keys.len() <= NOWAIT_KEYS_MAX,
        _ => false,
    };
    is_small.then(|| NoWait::run(view, |view| read_txn(view, read)))??.ok()
}

/// Returns the response to a transaction that reads at `ts`, if versions of that time may be gone. Zero stands
/// for a command that reads no snapshot.
///
/// That also refuses late copies of prewrites: all traces of their transaction may be gone, and it would be committed
/// once more.
pub(crate) fn too_old(ts: Timestamp, safe_point: Timestamp) -> Option<Response> {
    let is_too_old = ts != Timestamp::default() && ts < safe_point;
    let refused = || TxnResponse::Failed(vec![KeyError::TooOld { ts, safe_point }]);
    is_too_old.then(|| Response::Txn(Box::new(refused())))
}

/// Returns the response of a read of one key.
fn answer_one(read: &Read, value: Option<Value>, now: Time) -> Response {
    match read {
        Read::Get { .. } => Response::Value(value.map(|value| value.data)),
        Read::GetMany { .. } => Response::Values(vec![value.map(|value| value.data)]),
        Read::Exists { .. } => Response::Count(u64::from(value.is_some())),
        Read::Size { .. }
        | Read::CountRange { .. }
        | Read::BeginWalk { .. }
        | Read::Walk(_)
        | Read::Txn(_) => unreachable!("the caller has read one raw key"),
        Read::Ttl { .. } => Response::Ttl(match value {
            None => Ttl::Absent,
            Some(Value { expiry: None, .. }) => Ttl::Forever,
            Some(Value { expiry: Some(expiry), .. }) => {
                Ttl::Until { time: expiry, left_ms: expiry.since_ms(now) }
            }
        }),
    }
}

/// Returns the value of a user's key, or `None` if it is absent or has expired at `now`.
///
/// `key_of` turns the user's key into the engine's; `decode_alive` interprets what is stored.
pub(crate) fn alive<S: Source + ?Sized>(
    source: &S,
    cf: Cf,
    user_key: &[u8],
    now: Time,
) -> Result<Option<Value>> {
    // stage 1b
    decode_alive(source.get(cf, &key_of(user_key)?)?, now)
}

/// Returns the value under an engine's key without its data, if the engine's index shows that it is absent or no
/// collection. That is all that an overwrite needs to know. `None` means that it must be read.
pub(crate) fn peek_string(source: &impl Source, cf: Cf, key: &[u8]) -> Option<Option<Value>> {
    let mut found = [Peek::Unknown];
    source.peek(cf, &[key], &mut found);
    match found {
        [Peek::Absent] => Some(None),
        [Peek::Present(prefix)] => {
            let (expiry, data) = split_beginning(&prefix)?;
            (!may_be_header(data)).then_some(Some(Value { data: Bytes::new(), expiry }))
        }
        _ => None,
    }
}

/// Decodes a stored value with `into_value`. Returns `None` if there is none, or if it has
/// expired (`Value::is_alive`). Bytes that do not decode are an error.
pub(crate) fn decode_alive(stored: Option<Bytes>, now: Time) -> Result<Option<Value>> {
    // stage 1b
    let Some(stored) = stored else { return Ok(None) };
    let value = into_value(stored)?;
    Ok(value.is_alive(now).then_some(value))
}

/// Encodes a user's key after checking its length.
pub(crate) fn key_of(user_key: &[u8]) -> Result<Bytes> {
    check_key(user_key).map(|()| encode_key(user_key))
}

fn check_key(user_key: &[u8]) -> Result<()> {
    if user_key.len() > KEY_BYTES_MAX {
        return Err(Failure::KeyTooLong { bytes: user_key.len(), limit: KEY_BYTES_MAX }.into());
    }
    Ok(())
}
