//! The raw API: single keys and ranges in named column families, without transactions.

mod pages;

use std::time::Duration;

use bytes::Bytes;
use proto::InRegion;
use proto::raw::{Request, Response, Ttl};
use proto::region::NamedRegion;

use crate::client::{Call, Client};
use crate::error::{Cause, Error, Result};

pub use pages::Pages;

/// A key and its value.
pub type Pair = (Bytes, Bytes);

/// The raw API on one column family.
///
/// A key has up to 64 KiB; an empty key is a key, and an empty value a value. Every method fails with the errors
/// that [`Error`] explains.
#[derive(Clone)]
pub struct Raw {
    client: Client,
    cf: String,
    ttl: Option<Duration>,
    timeout: Duration,
    /// The region that requests name.
    region: Option<NamedRegion>,
    /// The `HOST:PORT` of the server that requests go to; `None` for the one in charge.
    server: Option<String>,
}

/// Which pairs a scan reads, and how.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scan {
    /// The inclusive start key; empty for the start of the column family.
    pub start: Bytes,
    /// The exclusive end key; `None` for the end of the column family.
    pub end: Option<Bytes>,
    /// Maximum number of pairs.
    pub limit: u32,
    /// Scans in descending order.
    pub reverse: bool,
    /// Leaves the values out.
    pub keys_only: bool,
}

impl Default for Scan {
    /// Everything, forwards, without a limit.
    fn default() -> Scan {
        Scan { start: Bytes::new(), end: None, limit: u32::MAX, reverse: false, keys_only: false }
    }
}

impl Scan {
    /// All keys that begin with `prefix`.
    #[must_use]
    pub fn prefix(prefix: impl Into<Bytes>) -> Scan {
        let start = prefix.into();
        let end = after_prefix(&start);
        Scan { start, end, ..Scan::default() }
    }

    /// Returns the reason if `pairs` is not a valid response to this scan. A wrong order or a key out of range would
    /// make [`Pages`] loop forever.
    fn fault(&self, pairs: &[Pair]) -> Option<&'static str> {
        let in_range =
            |key: &Bytes| *key >= self.start && self.end.as_ref().is_none_or(|end| key < end);
        let in_order = |a: &Bytes, b: &Bytes| if self.reverse { a > b } else { a < b };
        if pairs.len() > self.limit as usize {
            Some("more pairs than the scan asked for")
        } else if !pairs.iter().all(|(key, _)| in_range(key)) {
            Some("a key outside the range of the scan")
        } else if !pairs.is_sorted_by(|(a, _), (b, _)| in_order(a, b)) {
            Some("keys that are not in the order of the scan")
        } else {
            None
        }
    }
}

/// The smallest key greater than every key with this prefix, if there is one.
fn after_prefix(prefix: &[u8]) -> Option<Bytes> {
    let kept = prefix.iter().rposition(|&byte| byte != u8::MAX)?;
    let mut end = prefix[..=kept].to_vec();
    end[kept] += 1;
    Some(end.into())
}

/// Result of a compare-and-swap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Swapped {
    /// Whether the key has the new value now.
    pub swapped: bool,
    /// The previous value; `None` if the key was absent.
    pub previous: Option<Bytes>,
}

impl Client {
    /// The raw API on the column family `default`.
    #[must_use]
    pub fn raw(&self) -> Raw {
        let timeout = self.timeout();
        let (client, cf) = (self.clone(), "default".to_owned());
        Raw { client, cf, ttl: None, timeout, region: None, server: None }
    }
}

impl Raw {
    /// The same API on the column family `cf`: `default`, `lock` or `write`.
    #[must_use]
    pub fn with_cf(mut self, cf: impl Into<String>) -> Raw {
        self.cf = cf.into();
        self
    }

    /// The same API, whose writes expire after `ttl`, which is cut to whole milliseconds and at
    /// least one.
    #[must_use]
    pub fn with_ttl(mut self, ttl: Duration) -> Raw {
        self.ttl = Some(ttl);
        self
    }

    /// The same API, with a request timeout that overrides the client's.
    #[must_use]
    pub fn with_timeout(mut self, timeout: Duration) -> Raw {
        self.timeout = timeout;
        self
    }

    /// Returns the same API for requests that name a region: they are executed only by its leader, at
    /// this epoch, and if all their keys are in the region. Otherwise they fail with
    /// [`Error::Region`], and were not executed. No other server is asked instead: combine it with
    /// [`Raw::at`].
    #[must_use]
    pub fn in_region(mut self, region: NamedRegion) -> Raw {
        self.region = Some(region);
        self
    }

    /// Returns the same API for requests that go to the server at `address`, which is `HOST:PORT`,
    /// and to no other one.
    #[must_use]
    pub fn at(mut self, address: impl Into<String>) -> Raw {
        self.server = Some(address.into());
        self
    }

    /// Reads a key; `None` if it is absent.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn get(&self, key: impl Into<Bytes>) -> Result<Option<Bytes>> {
        let request = Request::Get { cf: self.cf.clone(), key: key.into() };
        match self.read(request).await? {
            Response::Value(value) => Ok(value),
            other => Err(self.unexpected(&other)),
        }
    }

    /// Reads many keys atomically. Returns one entry per key, in order.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn batch_get(
        &self,
        keys: impl IntoIterator<Item = impl Into<Bytes>>,
    ) -> Result<Vec<Option<Bytes>>> {
        let keys: Vec<Bytes> = keys.into_iter().map(Into::into).collect();
        let asked = keys.len();
        match self.read(Request::BatchGet { cf: self.cf.clone(), keys }).await? {
            Response::Values(values) if values.len() == asked => Ok(values),
            Response::Values(values) => Err(self
                .client
                .protocol(format!("{} values in answer to {asked} keys", values.len()))),
            other => Err(self.unexpected(&other)),
        }
    }

    /// Sets a key.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn put(&self, key: impl Into<Bytes>, value: impl Into<Bytes>) -> Result<()> {
        self.done(Request::Put {
            cf: self.cf.clone(),
            key: key.into(),
            value: value.into(),
            ttl_ms: self.ttl_ms(),
        })
        .await
    }

    /// Sets many keys atomically; for a duplicate key, the last value wins.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn batch_put(&self, pairs: impl IntoIterator<Item = Pair>) -> Result<()> {
        self.done(Request::BatchPut {
            cf: self.cf.clone(),
            pairs: pairs.into_iter().collect(),
            ttl_ms: self.ttl_ms(),
        })
        .await
    }

    /// Removes a key and returns whether it existed.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn delete(&self, key: impl Into<Bytes>) -> Result<bool> {
        let request = Request::Delete { cf: self.cf.clone(), key: key.into() };
        Ok(self.deleted(request).await? > 0)
    }

    /// Removes many keys atomically and returns how many of them existed.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn batch_delete(
        &self,
        keys: impl IntoIterator<Item = impl Into<Bytes>>,
    ) -> Result<u64> {
        let keys = keys.into_iter().map(Into::into).collect();
        self.deleted(Request::BatchDelete { cf: self.cf.clone(), keys }).await
    }

    /// Removes all keys from `start` to before `end` atomically; no `end` means to the last key.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn delete_range(&self, start: impl Into<Bytes>, end: Option<Bytes>) -> Result<()> {
        self.done(Request::DeleteRange { cf: self.cf.clone(), start: start.into(), end }).await
    }

    /// Reads a range with one request. The server refuses if the answer does not fit into a frame,
    /// so a range that may be large is better read with [`Raw::pages`].
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn scan(&self, scan: Scan) -> Result<Vec<Pair>> {
        let request = Request::Scan {
            cf: self.cf.clone(),
            start: scan.start.clone(),
            end: scan.end.clone(),
            limit: scan.limit,
            reverse: scan.reverse,
            keys_only: scan.keys_only,
        };
        match self.read(request).await? {
            Response::Pairs(pairs) => match scan.fault(&pairs) {
                None => Ok(pairs),
                Some(fault) => Err(self.client.protocol(fault.to_owned())),
            },
            other => Err(self.unexpected(&other)),
        }
    }

    /// Reads a range in requests of at most `page` pairs each, at least 1, and fewer if they would
    /// not fit into a frame. Pages are not read from a common view.
    #[must_use]
    pub fn pages(&self, scan: Scan, page: u32) -> Pages {
        Pages::new(self.clone(), scan, page)
    }

    /// Sets a key to `value` if its current value is `expected`; `None` expects it to be absent.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn compare_and_swap(
        &self,
        key: impl Into<Bytes>,
        expected: Option<Bytes>,
        value: impl Into<Bytes>,
    ) -> Result<Swapped> {
        let request = Request::CompareAndSwap {
            cf: self.cf.clone(),
            key: key.into(),
            expected,
            value: value.into(),
            ttl_ms: self.ttl_ms(),
        };
        match self.write(request).await? {
            Response::Swapped { swapped, previous } => Ok(Swapped { swapped, previous }),
            other => Err(self.undetermined(&other)),
        }
    }

    /// Returns the remaining time to live of a key.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn ttl(&self, key: impl Into<Bytes>) -> Result<Ttl> {
        let request = Request::GetTtl { cf: self.cf.clone(), key: key.into() };
        match self.read(request).await? {
            Response::Ttl(ttl) => Ok(ttl),
            other => Err(self.unexpected(&other)),
        }
    }

    /// The time to live of writes, in milliseconds.
    fn ttl_ms(&self) -> Option<u64> {
        self.ttl.map(|ttl| u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX).max(1))
    }

    async fn call(&self, request: Request, writes: bool) -> Result<proto::Response> {
        let request = match self.region {
            None => proto::Request::Raw(request),
            Some(region) => proto::Request::InRegion(InRegion { region, request }),
        };
        let server = self.server.as_deref();
        self.client.call(request, Call { writes, timeout: self.timeout, server }).await
    }

    async fn read(&self, request: Request) -> Result<Response> {
        match self.call(request, false).await? {
            proto::Response::Raw(response) => Ok(response),
            _ => Err(self.client.protocol(OTHER_API.to_owned())),
        }
    }

    async fn write(&self, request: Request) -> Result<Response> {
        match self.call(request, true).await? {
            proto::Response::Raw(response) => Ok(response),
            _ => {
                let cause = Cause::Protocol { reason: OTHER_API.to_owned() };
                Err(Error::Undetermined { cause })
            }
        }
    }

    /// Sends a write that is answered by `Done`.
    async fn done(&self, request: Request) -> Result<()> {
        match self.write(request).await? {
            Response::Done => Ok(()),
            other => Err(self.undetermined(&other)),
        }
    }

    /// Sends a write that is answered by a count.
    async fn deleted(&self, request: Request) -> Result<u64> {
        match self.write(request).await? {
            Response::Deleted(count) => Ok(count),
            other => Err(self.undetermined(&other)),
        }
    }

    /// The error for a response of the wrong type to a read.
    fn unexpected(&self, response: &Response) -> Error {
        self.client.protocol(mismatch(response))
    }

    /// The error for a response of the wrong type to a write.
    fn undetermined(&self, response: &Response) -> Error {
        Error::Undetermined { cause: Cause::Protocol { reason: mismatch(response) } }
    }
}

/// Error message for a response of another API.
const OTHER_API: &str = "an answer of another API";

/// Error message for a response of the wrong type.
fn mismatch(response: &Response) -> String {
    let name = match response {
        Response::Value(_) => "a value",
        Response::Values(_) => "values",
        Response::Done => "a bare confirmation",
        Response::Deleted(_) => "a count of removed keys",
        Response::Pairs(_) => "pairs",
        Response::Swapped { .. } => "the result of a swap",
        Response::Ttl(_) => "a time to live",
    };
    format!("{name}, which is no answer to this request")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_ends_before_the_first_key_without_it() {
        assert_eq!(after_prefix(b"ab"), Some(Bytes::from_static(b"ac")));
        assert_eq!(after_prefix(b"a\xff\xff"), Some(Bytes::from_static(b"b")));
        assert_eq!(after_prefix(b"\xff"), None);
        assert_eq!(after_prefix(b""), None);
    }
}
