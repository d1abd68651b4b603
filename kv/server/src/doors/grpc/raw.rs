//! The raw API.

use bytes::Bytes;
use crc::{CRC_64_XZ, Crc};
use engine::{Cf, Direction};
use grpc::kvrpcpb::{
    KvPair, RawBatchDeleteRequest, RawBatchDeleteResponse, RawBatchGetRequest, RawBatchGetResponse,
    RawBatchPutRequest, RawBatchPutResponse, RawBatchScanRequest, RawBatchScanResponse,
    RawCasRequest, RawCasResponse, RawChecksumRequest, RawChecksumResponse, RawDeleteRangeRequest,
    RawDeleteRangeResponse, RawDeleteRequest, RawDeleteResponse, RawGetKeyTtlRequest,
    RawGetKeyTtlResponse, RawGetRequest, RawGetResponse, RawPutRequest, RawPutResponse,
    RawScanRequest, RawScanResponse,
};
use node::format::{KEY_BYTES_MAX, RAW_CFS};
use node::{Condition, Expiry, Failure, Op, Read, Response, Scan, Ttl, Write};

use super::keys::Api;
use super::refusal::{Refusal, refuse_if};
use super::store::{Call, Handle, Store};

/// Bytes of keys and values in one page of a scan.
const PAGE_BYTES: usize = 1 << 20;

/// Returns a column family by its name; the default one has none.
fn cf_of(name: &str) -> Result<Cf, Refusal> {
    if name.is_empty() {
        return Ok(Cf::Default);
    }
    let found = Cf::from_name(name).filter(|cf| RAW_CFS.contains(cf));
    found.ok_or_else(|| Refusal::Text(format!("there is no column family {name:?}")))
}

/// Converts a time to live in seconds; 0 means none.
fn expiry(ttl: u64) -> Expiry {
    if ttl == 0 { Expiry::Never } else { Expiry::After(ttl.saturating_mul(1000)) }
}

fn pair(key: Bytes, value: Bytes) -> KvPair {
    KvPair { key, value, ..KvPair::default() }
}

impl Handle<RawGetRequest> for Store {
    type Response = RawGetResponse;

    async fn handle(&self, request: RawGetRequest) -> Result<RawGetResponse, Refusal> {
        let call = self.call(request.context, Api::Raw)?;
        let read = Read::Get { cf: cf_of(&request.cf)?, key: call.key(&request.key)? };
        match call.run(read).await? {
            Response::Value(value) => Ok(RawGetResponse {
                not_found: value.is_none(),
                value: value.unwrap_or_default(),
                ..RawGetResponse::default()
            }),
            other => Err(Call::unexpected(&other)),
        }
    }
}

impl Handle<RawBatchGetRequest> for Store {
    type Response = RawBatchGetResponse;

    async fn handle(&self, request: RawBatchGetRequest) -> Result<RawBatchGetResponse, Refusal> {
        let call = self.call(request.context, Api::Raw)?;
        let read = Read::GetMany { cf: cf_of(&request.cf)?, keys: call.keys(&request.keys)? };
        match call.run(read).await? {
            Response::Values(values) => {
                let found = request.keys.into_iter().zip(values);
                let pairs = found.filter_map(|(key, value)| Some(pair(key, value?))).collect();
                Ok(RawBatchGetResponse { pairs, ..RawBatchGetResponse::default() })
            }
            other => Err(Call::unexpected(&other)),
        }
    }
}

impl Handle<RawGetKeyTtlRequest> for Store {
    type Response = RawGetKeyTtlResponse;

    async fn handle(&self, request: RawGetKeyTtlRequest) -> Result<RawGetKeyTtlResponse, Refusal> {
        let call = self.call(request.context, Api::Raw)?;
        let read = Read::Ttl { cf: cf_of(&request.cf)?, key: call.key(&request.key)? };
        let mut response = RawGetKeyTtlResponse::default();
        match call.run(read).await? {
            Response::Ttl(Ttl::Absent) => response.not_found = true,
            Response::Ttl(Ttl::Forever) => {}
            // Less than a second is not none.
            Response::Ttl(Ttl::Until { left_ms, .. }) => {
                response.ttl = left_ms.div_ceil(1000).max(1)
            }
            other => return Err(Call::unexpected(&other)),
        }
        Ok(response)
    }
}

impl Handle<RawPutRequest> for Store {
    type Response = RawPutResponse;

    async fn handle(&self, request: RawPutRequest) -> Result<RawPutResponse, Refusal> {
        let call = self.call(request.context, Api::Raw)?;
        let (cf, key) = (cf_of(&request.cf)?, call.key(&request.key)?);
        let write = Write::Put { cf, key, value: request.value, expiry: expiry(request.ttl) };
        call.run(write).await.map(|_| RawPutResponse::default())
    }
}

impl Handle<RawBatchPutRequest> for Store {
    type Response = RawBatchPutResponse;

    async fn handle(&self, request: RawBatchPutRequest) -> Result<RawBatchPutResponse, Refusal> {
        let call = self.call(request.context, Api::Raw)?;
        let cf = cf_of(&request.cf)?;
        let mut pairs = Vec::with_capacity(request.pairs.len());
        for KvPair { key, value, .. } in request.pairs {
            pairs.push((call.key(&key)?, value));
        }
        let ttls = request.ttls;
        if ttls.len() <= 1 {
            let ttl = ttls.first().copied().unwrap_or(request.ttl);
            let write = Write::PutMany { cf, pairs, expiry: expiry(ttl) };
            return call.run(write).await.map(|_| RawBatchPutResponse::default());
        }
        if ttls.len() != pairs.len() {
            let reason = "there must be one time to live, or one for each pair";
            return Err(Refusal::Text(reason.to_owned()));
        }
        // A put that fails would not stop the others.
        let lengths = pairs.iter().map(|(key, _)| key.len());
        if let Some(bytes) = lengths.max().filter(|it| *it > KEY_BYTES_MAX) {
            return Err(Failure::KeyTooLong { bytes, limit: KEY_BYTES_MAX }.into());
        }
        let write = |((key, value), ttl)| Write::Put { cf, key, value, expiry: expiry(ttl) };
        let writes = pairs.into_iter().zip(ttls).map(write).map(node::Command::from).collect();
        call.run_atomic(writes).await.map(|_| RawBatchPutResponse::default())
    }
}

impl Handle<RawDeleteRequest> for Store {
    type Response = RawDeleteResponse;

    async fn handle(&self, request: RawDeleteRequest) -> Result<RawDeleteResponse, Refusal> {
        let call = self.call(request.context, Api::Raw)?;
        let write = Write::Delete { cf: cf_of(&request.cf)?, keys: vec![call.key(&request.key)?] };
        call.run(write).await.map(|_| RawDeleteResponse::default())
    }
}

impl Handle<RawBatchDeleteRequest> for Store {
    type Response = RawBatchDeleteResponse;

    async fn handle(
        &self,
        request: RawBatchDeleteRequest,
    ) -> Result<RawBatchDeleteResponse, Refusal> {
        let call = self.call(request.context, Api::Raw)?;
        let write = Write::Delete { cf: cf_of(&request.cf)?, keys: call.keys(&request.keys)? };
        call.run(write).await.map(|_| RawBatchDeleteResponse::default())
    }
}

impl Handle<RawDeleteRangeRequest> for Store {
    type Response = RawDeleteRangeResponse;

    async fn handle(
        &self,
        request: RawDeleteRangeRequest,
    ) -> Result<RawDeleteRangeResponse, Refusal> {
        let call = self.call(request.context, Api::Raw)?;
        let cf = cf_of(&request.cf)?;
        let range = (request.start_key, request.end_key);
        let write = |start, end| Write::DeleteRange { cf, start, end };
        call.run_range(range, write).await.map(|_| RawDeleteRangeResponse::default())
    }
}

impl Handle<RawCasRequest> for Store {
    type Response = RawCasResponse;

    async fn handle(&self, request: RawCasRequest) -> Result<RawCasResponse, Refusal> {
        let call = self.call(request.context, Api::Raw)?;
        let condition = match request.previous_not_exist {
            true => Condition::Absent,
            false => Condition::Equals(request.previous_value),
        };
        let (cf, key) = (cf_of(&request.cf)?, call.key(&request.key)?);
        let (succeed, previous) = if request.delete {
            delete_if(&call, cf, key, condition).await?
        } else {
            let (value, expiry) = (request.value, expiry(request.ttl));
            match call.run(Write::PutIf { cf, key, value, expiry, condition }).await? {
                Response::Stored { stored, previous } => (stored, previous),
                other => return Err(Call::unexpected(&other)),
            }
        };
        Ok(RawCasResponse {
            succeed,
            previous_not_exist: previous.is_none(),
            previous_value: previous.unwrap_or_default(),
            ..RawCasResponse::default()
        })
    }
}

/// Removes a key if a condition holds. Returns whether it does, and the previous value.
async fn delete_if(
    call: &Call,
    cf: Cf,
    key: Bytes,
    condition: Condition,
) -> Result<(bool, Option<Bytes>), Refusal> {
    let commands = vec![
        Read::Get { cf, key: key.clone() }.into(),
        Write::Expect { cf, key: key.clone(), condition }.into(),
        Write::Delete { cf, keys: vec![key] }.into(),
    ];
    match &call.run_atomic(commands).await?[..] {
        [Response::Value(previous), Response::Changed(holds), ..] => Ok((*holds, previous.clone())),
        other => Err(Call::unexpected(other.last().unwrap_or(&Response::Done))),
    }
}

impl Handle<RawScanRequest> for Store {
    type Response = RawScanResponse;

    async fn handle(&self, request: RawScanRequest) -> Result<RawScanResponse, Refusal> {
        let call = self.call(request.context, Api::Raw)?;
        let order =
            Order { limit: request.limit, keys_only: request.key_only, reverse: request.reverse };
        let (mut kvs, range) = (Vec::new(), (request.start_key, request.end_key));
        scan(&call, cf_of(&request.cf)?, order, range, |pair| kvs.push(pair)).await?;
        Ok(RawScanResponse { kvs, ..RawScanResponse::default() })
    }
}

impl Handle<RawBatchScanRequest> for Store {
    type Response = RawBatchScanResponse;

    async fn handle(&self, request: RawBatchScanRequest) -> Result<RawBatchScanResponse, Refusal> {
        let call = self.call(request.context, Api::Raw)?;
        let cf = cf_of(&request.cf)?;
        let (limit, keys_only) = (request.each_limit, request.key_only);
        let mut kvs = Vec::new();
        let mut ranges = request.ranges.into_iter().peekable();
        while let Some(mut range) = ranges.next() {
            // As in TiKV, a range without an end reaches to the next one.
            if let Some(next) = ranges.peek().filter(|_| range.end_key.is_empty()) {
                range.end_key = next.start_key.clone();
                if !range.end_key.is_empty() && (range.start_key > range.end_key) != request.reverse
                {
                    return Err(Refusal::Text("Invalid KeyRanges".to_owned()));
                }
            }
            let order = Order { limit, keys_only, reverse: request.reverse };
            scan(&call, cf, order, (range.start_key, range.end_key), |pair| kvs.push(pair)).await?;
        }
        Ok(RawBatchScanResponse { kvs, ..RawBatchScanResponse::default() })
    }
}

impl Handle<RawChecksumRequest> for Store {
    type Response = RawChecksumResponse;

    async fn handle(&self, request: RawChecksumRequest) -> Result<RawChecksumResponse, Refusal> {
        static CRC: Crc<u64> = Crc::<u64>::new(&CRC_64_XZ);
        let call = self.call(request.context, Api::Raw)?;
        refuse_if(request.algorithm != 0, "this algorithm of checksums")?;
        let order = Order { limit: u32::MAX, keys_only: false, reverse: false };
        let mut sums = RawChecksumResponse::default();
        let mut add = |KvPair { key, value, .. }| {
            let mut digest = CRC.digest();
            digest.update(&key);
            digest.update(&value);
            sums.checksum ^= digest.finalize();
            sums.total_kvs += 1;
            sums.total_bytes += (key.len() + value.len()) as u64;
        };
        for range in request.ranges {
            scan(&call, Cf::Default, order, (range.start_key, range.end_key), &mut add).await?;
        }
        Ok(sums)
    }
}

/// Limit, content and direction of a scan.
#[derive(Clone, Copy)]
struct Order {
    limit: u32,
    keys_only: bool,
    reverse: bool,
}

/// Reads a range up to its limit, or to the end of the region that the client names.
async fn scan(
    call: &Call,
    cf: Cf,
    order: Order,
    (start, end): (Bytes, Bytes),
    mut visit: impl FnMut(KvPair) + Send,
) -> Result<(), Refusal> {
    // A scan in descending order begins below its start.
    let (start, end) = if order.reverse { (end, start) } else { (start, end) };
    let (mut start, mut end) = call.range(&start, &end)?;
    let mut left = order.limit as usize;
    while left > 0 {
        let scan = |start, end| Scan {
            cf,
            start,
            end,
            direction: if order.reverse { Direction::Backward } else { Direction::Forward },
            keys_only: order.keys_only,
            pairs_max: left,
            bytes_max: PAGE_BYTES,
        };
        let (page, bounds) =
            call.run_within(start, end, |start, end| Op::Scan(scan(start, end))).await?;
        let Response::Page { pairs, has_more } = page else { return Err(Call::unexpected(&page)) };
        (start, end) = bounds;
        if let Some((last, _)) = pairs.last() {
            match order.reverse {
                true => end = Some(last.clone()),
                false => start = [&last[..], b"\0"].concat().into(),
            }
        }
        left = left.saturating_sub(pairs.len());
        pairs.into_iter().for_each(|(key, value)| visit(pair(call.encode(&key), value)));
        if !has_more {
            break;
        }
    }
    Ok(())
}
