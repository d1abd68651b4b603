//! Reads at a timestamp: `KvGet`, `KvBatchGet` and `KvScan`.
//!
//! The transaction layer fails a read that meets locks. TiKV returns every pair, with an error in the place of a locked
//! key, and its clients ask again only for that key. So a read that meets locks is repeated for the other keys.

use std::collections::BTreeMap;

use bytes::Bytes;
use grpc::kvrpcpb::{
    self, BatchGetRequest, BatchGetResponse, GetRequest, GetResponse, IsolationLevel, KvPair,
    ScanRequest, ScanResponse,
};
use node::{Chunk, Op};
use proto::txn::{KeyError, Read, ReadPoint, RecordKind, Response, Timestamp, Version};

use super::{of_txn, run, unexpected};
use crate::doors::grpc::keys::Api;
use crate::doors::grpc::refusal::{Refusal, first, known, refuse_if};
use crate::doors::grpc::store::{Call, Handle, Store};

/// Returns the point of a read, with the locks that its client has resolved, and an empty list of the locks that it meets.
fn begin(context: Option<&kvrpcpb::Context>, version: u64) -> Result<(ReadPoint, Locks), Refusal> {
    let mut point = ReadPoint::at(Timestamp(version));
    let Some(context) = context else { return Ok((point, Locks::default())) };
    point.ignored.extend(context.resolved_locks.iter().copied().map(Timestamp));
    point.committed.extend(context.committed_locks.iter().copied().map(Timestamp));
    let level: IsolationLevel = known("isolation_level", context.isolation_level)?;
    refuse_if(level == IsolationLevel::RcCheckTs, "isolation_level RCCheckTS")?;
    Ok((point, Locks { are_ignored: level == IsolationLevel::Rc, ..Locks::default() }))
}

impl Handle<GetRequest> for Store {
    type Response = GetResponse;

    async fn handle(&self, request: GetRequest) -> Result<GetResponse, Refusal> {
        let GetRequest { context, key, version, need_commit_ts } = request;
        let mut found = self
            .handle(BatchGetRequest { context, keys: vec![key], version, need_commit_ts })
            .await?;
        Ok(match found.pairs.pop() {
            Some(KvPair { error, value, commit_ts, .. }) => {
                GetResponse { error, value, commit_ts, ..GetResponse::default() }
            }
            None => GetResponse {
                not_found: found.error.is_none(),
                error: found.error,
                ..GetResponse::default()
            },
        })
    }
}

/// The locks that a read has met.
#[derive(Default)]
struct Locks {
    by_key: BTreeMap<Bytes, (Timestamp, KvPair)>,
    /// Whether the read is repeated past them: at the level "read committed" it sees only what is committed already.
    are_ignored: bool,
}

impl Locks {
    /// Adds the errors of a read at `point`. Returns the first that is no lock, which fails the whole request.
    fn add(
        &mut self,
        errors: Vec<KeyError>,
        point: &mut ReadPoint,
        call: &Call,
    ) -> Option<kvrpcpb::KeyError> {
        for error in errors {
            let KeyError::Locked(lock) = &error else { return first(vec![error], call.form()) };
            let (key, start_ts) = (lock.key.clone(), lock.start_ts);
            if self.are_ignored {
                point.ignored.push(start_ts);
                continue;
            }
            let pair = KvPair {
                key: call.encode(&key),
                error: first(vec![error], call.form()),
                ..KvPair::default()
            };
            self.by_key.insert(key, (start_ts, pair));
        }
        None
    }
}

impl Handle<BatchGetRequest> for Store {
    type Response = BatchGetResponse;

    async fn handle(&self, request: BatchGetRequest) -> Result<BatchGetResponse, Refusal> {
        let (mut point, mut locks) = begin(request.context.as_ref(), request.version)?;
        if request.need_commit_ts {
            // A lock does not tell when it was committed, so the client has to resolve it.
            point.committed.clear();
        }
        let call = self.call(request.context, Api::Txn)?;
        let all = call.keys(&request.keys)?;
        let values = loop {
            let keys: Vec<Bytes> =
                all.iter().filter(|key| !locks.by_key.contains_key(*key)).cloned().collect();
            let read = match &keys[..] {
                [] => break Vec::new(),
                [key] => Read::Get { key: key.clone(), point: point.clone() },
                _ => Read::BatchGet { keys, point: point.clone() },
            };
            match run(&call, read).await? {
                Response::Value(value) => break vec![value],
                Response::Values(values) => break values,
                Response::Failed(errors) => {
                    if let error @ Some(_) = locks.add(errors, &mut point, &call) {
                        return Ok(BatchGetResponse { error, ..BatchGetResponse::default() });
                    }
                }
                other => return Err(unexpected(other)),
            }
        };
        let mut values = values.into_iter();
        let pairs =
            all.iter().zip(request.keys).filter_map(|(own, key)| match locks.by_key.get(own) {
                Some((_, pair)) => Some(pair.clone()),
                None => Some(KvPair { key, value: values.next()??, ..KvPair::default() }),
            });
        let pairs = match request.need_commit_ts {
            true => with_commit_ts(&call, pairs.collect(), point.ts).await?,
            false => pairs.collect(),
        };
        Ok(BatchGetResponse { pairs, ..BatchGetResponse::default() })
    }
}

/// Adds to each value when it was committed. Both come from one version, since a read of the latest is no snapshot.
async fn with_commit_ts(
    call: &Call,
    pairs: Vec<KvPair>,
    ts: Timestamp,
) -> Result<Vec<KvPair>, Refusal> {
    let read = |pair: &KvPair| Ok(Read::Versions { key: call.key(&pair.key)? }.into());
    let reads = pairs
        .iter()
        .filter(|pair| pair.error.is_none())
        .map(read)
        .collect::<Result<_, Refusal>>()?;
    let mut responses = call.run_all(reads).await?.into_iter();
    let mut stamped = Vec::with_capacity(pairs.len());
    for pair in pairs {
        let Some(response) = pair.error.is_none().then(|| responses.next()).flatten() else {
            stamped.push(pair);
            continue;
        };
        let versions = match of_txn(response)? {
            Response::Versions(found) => found.versions,
            other => return Err(unexpected(other)),
        };
        let is_seen = |it: &Version| {
            it.commit_ts <= ts && matches!(it.kind, RecordKind::Put | RecordKind::Delete)
        };
        if let Some(Version { commit_ts, value: Some(value), .. }) =
            versions.into_iter().find(is_seen)
        {
            stamped.push(KvPair { value, commit_ts: commit_ts.0, ..pair });
        }
    }
    Ok(stamped)
}

impl Handle<ScanRequest> for Store {
    type Response = ScanResponse;

    async fn handle(&self, request: ScanRequest) -> Result<ScanResponse, Refusal> {
        let (point, Locks { are_ignored, .. }) = begin(request.context.as_ref(), request.version)?;
        let call = self.call(request.context, Api::Txn)?;
        let (reverse, keys_only) = (request.reverse, request.key_only);
        // A scan in descending order begins below its start.
        let (start, end) = match reverse {
            true => call.range(&request.end_key, &request.start_key)?,
            false => call.range(&request.start_key, &request.end_key)?,
        };
        let mut scan =
            Scan { call: &call, start, end, reverse, keys_only, point, ignores_locks: are_ignored };
        let (mut pairs, limit) = (Vec::new(), request.limit as usize);
        let (step, mut seen) = (request.sample_step.max(1), 0u64);
        while pairs.len() < limit {
            let next =
                match scan.page((request.limit - pairs.len() as u32).saturating_mul(step)).await? {
                    Ok((page, next)) => {
                        // Locks are never left out, and do not count.
                        pairs.extend(page.into_iter().filter(|pair| {
                            seen += u64::from(pair.error.is_none());
                            pair.error.is_some() || (seen - 1).is_multiple_of(step.into())
                        }));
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
    ignores_locks: bool,
}

/// Pairs in the order of a scan, and the bound at which it goes on.
type Page = (Vec<KvPair>, Option<Bytes>);

impl Scan<'_> {
    /// Reads the next page, with its locks in their places.
    async fn page(&mut self, limit: u32) -> Result<Result<Page, Box<kvrpcpb::KeyError>>, Refusal> {
        let mut locks = Locks { are_ignored: self.ignores_locks, ..Locks::default() };
        loop {
            // A second read passes over the transactions that the first has met. It must end at the last known
            // lock, since they may have more behind it. A lock that is newer than the first read commits too
            // late to be seen.
            let mut point = self.point.clone();
            point.ignored.extend(locks.by_key.values().map(|(start_ts, _)| *start_ts));
            let border = match self.reverse {
                true => locks.by_key.keys().next().cloned(),
                false => {
                    locks.by_key.keys().next_back().map(|key| [&key[..], b"\0"].concat().into())
                }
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
                    if let Some(error) = locks.add(errors, &mut self.point, self.call) {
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
            (key.clone(), KvPair { key: self.call.encode(&key), value, ..KvPair::default() })
        };
        let is_read = |key: &Bytes| next.as_ref().is_none_or(|next| (key < next) != self.reverse);
        let locks = locks
            .by_key
            .into_iter()
            .filter(|(key, _)| is_read(key))
            .map(|(key, (_, pair))| (key, pair));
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
