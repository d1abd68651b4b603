//! Reads at a timestamp: `KvGet`, `KvBatchGet` and `KvScan`.
//!
//! The transaction layer fails a read that meets locks. TiKV returns every pair, with an error in the place of a locked
//! key, and its clients ask again only for that key. So a read that meets locks is repeated for the other keys.

use std::collections::BTreeMap;

use bytes::Bytes;
use grpc::kvrpcpb::{
    self, BatchGetRequest, BatchGetResponse, GetRequest, GetResponse, KvPair, ScanRequest,
    ScanResponse,
};
use node::{Chunk, Op};
use proto::txn::{KeyError, Read, ReadPoint, Response, Timestamp};

use super::{of_txn, run, unexpected};
use crate::doors::grpc::keys::Api;
use crate::doors::grpc::refusal::{Refusal, first};
use crate::doors::grpc::store::{Call, Handle, Store};

/// Returns the point of a read, with the locks that its client has resolved.
fn read_point(context: Option<&kvrpcpb::Context>, version: u64) -> ReadPoint {
    let mut point = ReadPoint::at(Timestamp(version));
    if let Some(context) = context {
        point.ignored.extend(context.resolved_locks.iter().copied().map(Timestamp));
        point.committed.extend(context.committed_locks.iter().copied().map(Timestamp));
    }
    point
}

impl Handle<GetRequest> for Store {
    type Response = GetResponse;

    async fn handle(&self, request: GetRequest) -> Result<GetResponse, Refusal> {
        let point = read_point(request.context.as_ref(), request.version);
        let call = self.call(request.context, Api::Txn);
        match run(&call, Read::Get { key: call.key(&request.key)?, point }).await? {
            Response::Value(value) => Ok(GetResponse {
                not_found: value.is_none(),
                value: value.unwrap_or_default(),
                ..GetResponse::default()
            }),
            Response::Failed(errors) => {
                Ok(GetResponse { error: first(errors, call.form()), ..GetResponse::default() })
            }
            other => Err(unexpected(other)),
        }
    }
}

/// The locks that a read has met, by their keys.
#[derive(Default)]
struct Locks(BTreeMap<Bytes, (Timestamp, KvPair)>);

impl Locks {
    /// Adds the errors of a read. Returns the first that is no lock, which fails the whole request.
    fn add(&mut self, errors: Vec<KeyError>, call: &Call) -> Option<kvrpcpb::KeyError> {
        for error in errors {
            let KeyError::Locked(lock) = &error else { return first(vec![error], call.form()) };
            let (key, start_ts) = (lock.key.clone(), lock.start_ts);
            let pair = KvPair {
                key: call.encode(&key),
                value: Bytes::new(),
                error: first(vec![error], call.form()),
            };
            self.0.insert(key, (start_ts, pair));
        }
        None
    }
}

impl Handle<BatchGetRequest> for Store {
    type Response = BatchGetResponse;

    async fn handle(&self, request: BatchGetRequest) -> Result<BatchGetResponse, Refusal> {
        let point = read_point(request.context.as_ref(), request.version);
        let call = self.call(request.context, Api::Txn);
        let (all, mut locks) = (call.keys(&request.keys)?, Locks::default());
        let values = loop {
            let keys: Vec<Bytes> =
                all.iter().filter(|key| !locks.0.contains_key(*key)).cloned().collect();
            if keys.is_empty() {
                break Vec::new();
            }
            match run(&call, Read::BatchGet { keys, point: point.clone() }).await? {
                Response::Values(values) => break values,
                Response::Failed(errors) => {
                    if let error @ Some(_) = locks.add(errors, &call) {
                        return Ok(BatchGetResponse { error, ..BatchGetResponse::default() });
                    }
                }
                other => return Err(unexpected(other)),
            }
        };
        let mut values = values.into_iter();
        let pairs = all.iter().zip(request.keys).filter_map(|(own, key)| match locks.0.get(own) {
            Some((_, pair)) => Some(pair.clone()),
            None => Some(KvPair { key, value: values.next()??, error: None }),
        });
        Ok(BatchGetResponse { pairs: pairs.collect(), ..BatchGetResponse::default() })
    }
}

impl Handle<ScanRequest> for Store {
    type Response = ScanResponse;

    async fn handle(&self, request: ScanRequest) -> Result<ScanResponse, Refusal> {
        let point = read_point(request.context.as_ref(), request.version);
        let call = self.call(request.context, Api::Txn);
        let (reverse, keys_only) = (request.reverse, request.key_only);
        // A scan in descending order begins below its start.
        let (start, end) = match reverse {
            true => call.range(&request.end_key, &request.start_key)?,
            false => call.range(&request.start_key, &request.end_key)?,
        };
        let mut scan = Scan { call: &call, start, end, reverse, keys_only, point };
        let (mut pairs, limit) = (Vec::new(), request.limit as usize);
        while pairs.len() < limit {
            let next = match scan.page(request.limit - pairs.len() as u32).await? {
                Ok((page, next)) => {
                    pairs.extend(page);
                    next
                }
                Err(error) => {
                    return Ok(ScanResponse { error: Some(*error), ..ScanResponse::default() });
                }
            };
            match next {
                None => break,
                Some(next) if reverse => scan.end = Some(next),
                Some(next) => scan.start = next,
            }
        }
        pairs.truncate(limit);
        Ok(ScanResponse { pairs, ..ScanResponse::default() })
    }
}

/// The part of a scan that is not read yet.
struct Scan<'a> {
    call: &'a Call,
    start: Bytes,
    end: Option<Bytes>,
    reverse: bool,
    keys_only: bool,
    point: ReadPoint,
}

/// Pairs in the order of a scan, and the bound at which it goes on.
type Page = (Vec<KvPair>, Option<Bytes>);

impl Scan<'_> {
    /// Reads the next page, with its locks in their places.
    async fn page(&mut self, limit: u32) -> Result<Result<Page, Box<kvrpcpb::KeyError>>, Refusal> {
        let mut locks = Locks::default();
        loop {
            // A second read passes over the transactions that the first has met. It must end at the last known
            // lock, since they may have more behind it. A lock that is newer than the first read commits too
            // late to be seen.
            let mut point = self.point.clone();
            point.ignored.extend(locks.0.values().map(|(start_ts, _)| *start_ts));
            let border = match self.reverse {
                true => locks.0.keys().next().cloned(),
                false => locks.0.keys().next_back().map(|key| [&key[..], b"\0"].concat().into()),
            };
            let (start, end) = match border.clone() {
                Some(border) if self.reverse => (border, self.end.clone()),
                Some(border) => (self.start.clone(), Some(border)),
                None => (self.start.clone(), self.end.clone()),
            };
            let (reverse, keys_only) = (self.reverse, self.keys_only);
            let read = |start, end| {
                let read =
                    Read::Scan { start, end, limit, reverse, keys_only, point: point.clone() };
                Op::from(Chunk::from(vec![read.into()]))
            };
            let (response, bounds) = self.call.run_within(start, end, read).await?;
            if border.is_none() {
                (self.start, self.end) = bounds;
            }
            match of_txn(response)? {
                Response::Pairs { pairs, next } => {
                    return Ok(Ok(self.merge(pairs, locks, next.or(border))));
                }
                Response::Failed(errors) => {
                    if let Some(error) = locks.add(errors, self.call) {
                        return Ok(Err(Box::new(error)));
                    }
                }
                other => return Err(unexpected(other)),
            }
        }
    }

    /// Puts the locks before the bound `next` among the pairs, in the place of their keys' older values.
    fn merge(&self, pairs: Vec<(Bytes, Bytes)>, locks: Locks, next: Option<Bytes>) -> Page {
        let pair = |(key, value): (Bytes, Bytes)| {
            (key.clone(), KvPair { key: self.call.encode(&key), value, error: None })
        };
        let is_read = |key: &Bytes| next.as_ref().is_none_or(|next| (key < next) != self.reverse);
        let locks =
            locks.0.into_iter().filter(|(key, _)| is_read(key)).map(|(key, (_, pair))| (key, pair));
        let mut all: BTreeMap<Bytes, KvPair> = pairs.into_iter().map(pair).collect();
        all.extend(locks);
        let page = match self.reverse {
            true => all.into_values().rev().collect(),
            false => all.into_values().collect(),
        };
        let is_at_end =
            next == if self.reverse { Some(self.start.clone()) } else { self.end.clone() };
        (page, next.filter(|_| !is_at_end))
    }
}
