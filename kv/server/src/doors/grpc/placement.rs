//! The methods of a scheduler: `pdpb.PD`, `keyspacepb.Keyspace`, and one of etcd.

mod operators;

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use grpc::etcdserverpb::kv_server::Kv;
use grpc::etcdserverpb::{KeyValue, RangeRequest, RangeResponse};
use grpc::keyspacepb::keyspace_server::Keyspace;
use grpc::keyspacepb::{KeyspaceMeta, LoadKeyspaceRequest, LoadKeyspaceResponse};
use grpc::metapb::{self, StoreLabel};
use grpc::pdpb::pd_server::Pd;
use grpc::pdpb::{
    self, Error, ErrorType, GetAllStoresRequest, GetAllStoresResponse, GetGcSafePointRequest,
    GetGcSafePointResponse, GetMembersRequest, GetMembersResponse, GetRegionByIdRequest,
    GetRegionRequest, GetRegionResponse, GetStoreRequest, GetStoreResponse, Member, ResponseHeader,
    ScanRegionsRequest, ScanRegionsResponse, TsoRequest, TsoResponse, UpdateGcSafePointRequest,
    UpdateGcSafePointResponse, UpdateServiceGcSafePointRequest, UpdateServiceGcSafePointResponse,
};
use node::RequestError;
use parking_lot::Mutex;
use proto::peer::{RegionId, StoreId};
use proto::scheduler::{
    RegionReport, Regions, Request, Response, SafePoints, ServiceSafePoint, StoreInfo, StoreState,
    Timestamp,
};
use tokio::sync::mpsc;
use tonic::codegen::tokio_stream::wrappers::ReceiverStream;
use tonic::{Request as Call, Response as Answer, Status, Streaming};

use super::Activity;
use super::keys::{Keys, peer};
use crate::doors::context::Context;

/// Name of the only keyspace.
const KEYSPACE: &str = "DEFAULT";

/// Key of etcd under which clients look for the safe point.
const SAFE_POINT_KEY: &str = "/tidb/store/gcworker/saved_safe_point";

/// Largest number of regions in a response.
const REGIONS_MAX: u32 = 4096;

/// Timestamp requests of a stream that wait for their turn.
const WAITING_MAX: usize = 256;

/// Maximum number of timestamps in a request: half of those with the same physical part, so that at most one attempt
/// crosses from one physical part to the next.
const TIMESTAMPS_MAX: u32 = 1 << (Timestamp::LOGICAL_BITS - 1);

/// Maximum time for which a lookup waits until the region is reported. Clients time out after 2 s.
const REPORT_WAIT: Duration = Duration::from_secs(1);

/// Interval between the attempts of such a lookup.
const REPORT_INTERVAL: Duration = Duration::from_millis(20);

/// The scheduler of this process, as one connection sees it.
pub(super) struct Placement {
    context: Arc<Context>,
    activity: Arc<Activity>,
    /// The client's key encoding, inferred from its last lookup.
    keys: Mutex<Keys>,
    /// Id of the cluster, which never changes; unset until the scheduler has told it.
    cluster: OnceLock<u64>,
}

impl Placement {
    pub(super) fn new(context: Arc<Context>, activity: Arc<Activity>) -> Placement {
        Placement { context, activity, keys: Mutex::default(), cluster: OnceLock::new() }
    }

    async fn ask(&self, request: Request) -> Result<Response, Status> {
        self.activity.auth.gate()?.admit_scheduler(&request)?;
        let _in_flight = self.activity.begin();
        ask(&self.context, request).await.map_err(|error| match error {
            RequestError::Refused(reason) => Status::invalid_argument(reason),
            // The client then looks for the leader.
            error => Status::unavailable(error.to_string()),
        })
    }

    async fn header(&self) -> Result<ResponseHeader, Status> {
        if let Some(cluster) = self.cluster.get() {
            return Ok(ResponseHeader { cluster_id: *cluster, error: None });
        }
        match self.ask(Request::Status).await? {
            Response::Status(status) => Ok(self.header_of(status.cluster)),
            other => Err(unexpected(&other)),
        }
    }

    /// Returns the header for a cluster, and caches its id. It is 0 until the first store has registered.
    fn header_of(&self, cluster_id: u64) -> ResponseHeader {
        if cluster_id != 0 {
            let _ = self.cluster.set(cluster_id);
        }
        ResponseHeader { cluster_id, error: None }
    }

    async fn refused(&self, kind: ErrorType, message: String) -> Result<ResponseHeader, Status> {
        let error = Some(Error { r#type: kind.into(), message });
        Ok(ResponseHeader { error, ..self.header().await? })
    }

    async fn stores(&self) -> Result<Vec<StoreInfo>, Status> {
        match self.ask(Request::Stores).await? {
            Response::Stores(stores) => Ok(stores),
            other => Err(unexpected(&other)),
        }
    }

    async fn regions(&self, request: Request) -> Result<Regions, Status> {
        match self.ask(request).await? {
            Response::Regions(regions) => Ok(regions),
            other => Err(unexpected(&other)),
        }
    }

    /// Finds the region of a key. After a split, the new region is unknown until its first leader reports it. Clients
    /// retry a few times without a pause and then fail, so the lookup waits for the report.
    async fn region_of_key(&self, key: Bytes) -> Result<Option<RegionReport>, Status> {
        let began = Instant::now();
        loop {
            let found =
                self.regions(Request::RegionOfKey { key: key.clone() }).await?.regions.pop();
            // A cluster without an id has no stores, and so no regions.
            if found.is_some()
                || began.elapsed() >= REPORT_WAIT
                || self.header().await?.cluster_id == 0
            {
                return Ok(found);
            }
            tokio::time::sleep(REPORT_INTERVAL).await;
        }
    }

    /// Creates the response for a region that was looked up, with the keys as this client writes them.
    async fn answer(
        &self,
        found: Option<RegionReport>,
        keys: Keys,
    ) -> Result<Answer<GetRegionResponse>, Status> {
        let seen = found.and_then(|report| Some((keys.region(&report.region)?, report.leader)));
        let Some((region, leader)) = seen else {
            let reason = "no leader has reported the region yet".to_owned();
            let header = Some(self.refused(ErrorType::RegionNotFound, reason).await?);
            return Ok(Answer::new(GetRegionResponse { header, ..GetRegionResponse::default() }));
        };
        Ok(Answer::new(GetRegionResponse {
            header: Some(self.header().await?),
            region: Some(region),
            leader: Some(peer(&leader)),
        }))
    }

    async fn hold(&self, service: String, ttl_ms: u64, point: u64) -> Result<SafePoints, Status> {
        let safe_point = Timestamp(point);
        let held = ServiceSafePoint { service, safe_point, ttl_ms };
        let held = self.ask(Request::HoldSafePoint(held)).await;
        match held {
            Ok(Response::SafePoints(points)) => Ok(points),
            Err(status) if status.code() == tonic::Code::InvalidArgument => {
                // If it is below what holds already, the client is told that instead.
                let points = self.safe_points().await?;
                if safe_point < points.safe_point { Ok(points) } else { Err(status) }
            }
            Ok(other) => Err(unexpected(&other)),
            Err(status) => Err(status),
        }
    }

    async fn safe_points(&self) -> Result<SafePoints, Status> {
        match self.ask(Request::SafePoints).await? {
            Response::SafePoints(points) => Ok(points),
            other => Err(unexpected(&other)),
        }
    }
}

async fn ask(context: &Context, request: Request) -> Result<Response, RequestError> {
    match context.scheduling.get() {
        Some(scheduling) => scheduling.ask_leader(&context.service, request).await,
        None => Err(RequestError::NoLeader),
    }
}

/// Returns the error for an answer to another request.
fn unexpected(response: &Response) -> Status {
    Status::internal(format!("the scheduler answered what was not asked: {response:?}"))
}

fn store_of(store: StoreInfo) -> metapb::Store {
    let state = match store.state {
        StoreState::Tombstone => metapb::StoreState::Tombstone,
        StoreState::Offline => metapb::StoreState::Offline,
        StoreState::Up | StoreState::Disconnected | StoreState::Down => metapb::StoreState::Up,
    };
    let labels = store.labels.into_iter().map(|(key, value)| StoreLabel { key, value });
    metapb::Store {
        id: store.store.0,
        address: store.addresses.native.unwrap_or_default(),
        state: state.into(),
        labels: labels.collect(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        peer_address: store.addresses.peer,
        status_address: store.addresses.status.unwrap_or_default(),
    }
}

fn member(member: &crate::scheduling::Member) -> Member {
    let client_urls = vec![member.url.clone()];
    Member { name: member.name(), member_id: member.id, peer_urls: Vec::new(), client_urls }
}

/// Returns a key before another one, and behind all regions' first keys that are before it.
fn before(key: &Bytes) -> Bytes {
    /// Longer than the first key of any region.
    const LONG: usize = 64 << 10;
    let mut before = key.to_vec();
    match before.pop() {
        None | Some(0) => {}
        Some(last) => {
            before.push(last - 1);
            before.resize(LONG.max(before.len()), 0xff);
        }
    }
    before.into()
}

/// Refuses a client of another cluster, whose data may be ahead of this scheduler's timestamps.
fn check_cluster(theirs: Option<&pdpb::RequestHeader>, ours: u64) -> Result<(), Status> {
    match theirs.map_or(0, |header| header.cluster_id) {
        theirs if theirs == 0 || theirs == ours => Ok(()),
        theirs => Err(Status::failed_precondition(format!(
            "mismatch cluster id, need {ours} but got {theirs}"
        ))),
    }
}

/// Allocates timestamps with the same physical part, as clients expect, and returns the last one.
async fn timestamps(context: &Context, count: u32) -> Result<Timestamp, Status> {
    if !(1..=TIMESTAMPS_MAX).contains(&count) {
        let reason =
            format!("cannot allocate {count} timestamps at once: request 1 to {TIMESTAMPS_MAX}");
        return Err(Status::invalid_argument(reason));
    }
    loop {
        match ask(context, Request::Timestamps { count }).await {
            Ok(Response::Timestamps { first, count }) => {
                let last = Timestamp(first.0 + u64::from(count) - 1);
                if last.physical_ms() == first.physical_ms() {
                    return Ok(last);
                }
            }
            Ok(other) => return Err(unexpected(&other)),
            Err(error) => return Err(Status::unavailable(error.to_string())),
        }
    }
}

#[tonic::async_trait]
impl Pd for Placement {
    async fn get_members(
        &self,
        _: Call<GetMembersRequest>,
    ) -> Result<Answer<GetMembersResponse>, Status> {
        // It is answered once there is a leader.
        let header = match self.ask(Request::Status).await? {
            Response::Status(status) => self.header_of(status.cluster),
            other => return Err(unexpected(&other)),
        };
        let members = self.context.schedulers().await;
        let leader = members.iter().find(|it| it.is_leader);
        let leader = leader.ok_or_else(|| Status::unavailable("no scheduler leads"))?;
        Ok(Answer::new(GetMembersResponse {
            header: Some(header),
            members: members.iter().map(member).collect(),
            leader: Some(member(leader)),
        }))
    }

    async fn get_cluster_info(
        &self,
        _: Call<pdpb::GetClusterInfoRequest>,
    ) -> Result<Answer<pdpb::GetClusterInfoResponse>, Status> {
        let header = Some(self.header().await?);
        let service_modes = vec![pdpb::ServiceMode::PdSvcMode.into()];
        Ok(Answer::new(pdpb::GetClusterInfoResponse { header, service_modes }))
    }

    async fn split_regions(
        &self,
        request: Call<pdpb::SplitRegionsRequest>,
    ) -> Result<Answer<pdpb::SplitRegionsResponse>, Status> {
        self.split(&request.into_inner().split_keys).await.map(Answer::new)
    }

    async fn scatter_region(
        &self,
        request: Call<pdpb::ScatterRegionRequest>,
    ) -> Result<Answer<pdpb::ScatterRegionResponse>, Status> {
        self.scatter(request.into_inner()).await.map(Answer::new)
    }

    async fn get_operator(
        &self,
        request: Call<pdpb::GetOperatorRequest>,
    ) -> Result<Answer<pdpb::GetOperatorResponse>, Status> {
        self.operator(request.into_inner().region_id).await.map(Answer::new)
    }

    type TsoStream = ReceiverStream<Result<TsoResponse, Status>>;

    async fn tso(
        &self,
        request: Call<Streaming<TsoRequest>>,
    ) -> Result<Answer<Self::TsoStream>, Status> {
        let header = self.header().await?;
        let (to, responses) = mpsc::channel(WAITING_MAX);
        let (context, mut requests) = (Arc::clone(&self.context), request.into_inner());
        let activity = Arc::clone(&self.activity);
        tokio::spawn(async move {
            // One after the other: each must be answered in its turn.
            while let Ok(Some(TsoRequest { count, header: theirs, .. })) = requests.message().await
            {
                let _in_flight = activity.begin();
                let last = match check_cluster(theirs.as_ref(), header.cluster_id) {
                    Ok(()) => timestamps(&context, count).await,
                    Err(refusal) => Err(refusal),
                };
                let response = last.map(|last| TsoResponse {
                    header: Some(header.clone()),
                    count,
                    timestamp: Some(pdpb::Timestamp {
                        physical: last.physical_ms().cast_signed(),
                        logical: last.logical().cast_signed(),
                    }),
                });
                let is_over = response.is_err();
                if to.send(response).await.is_err() || is_over {
                    return;
                }
            }
        });
        Ok(Answer::new(ReceiverStream::new(responses)))
    }

    async fn get_store(
        &self,
        request: Call<GetStoreRequest>,
    ) -> Result<Answer<GetStoreResponse>, Status> {
        let id = StoreId(request.into_inner().store_id);
        let found = self.stores().await?.into_iter().find(|store| store.store == id);
        let header = match found {
            Some(_) => self.header().await?,
            None => self.refused(ErrorType::Unknown, format!("there is no store {}", id.0)).await?,
        };
        let store = found.map(store_of);
        Ok(Answer::new(GetStoreResponse { header: Some(header), store }))
    }

    async fn get_all_stores(
        &self,
        request: Call<GetAllStoresRequest>,
    ) -> Result<Answer<GetAllStoresResponse>, Status> {
        let mut stores = self.stores().await?;
        if request.into_inner().exclude_tombstone_stores {
            stores.retain(|store| store.state != StoreState::Tombstone);
        }
        let stores = stores.into_iter().map(store_of).collect();
        Ok(Answer::new(GetAllStoresResponse { header: Some(self.header().await?), stores }))
    }

    async fn get_region(
        &self,
        request: Call<GetRegionRequest>,
    ) -> Result<Answer<GetRegionResponse>, Status> {
        let (keys, key) = Keys::of_region_key(&request.into_inner().region_key);
        *self.keys.lock() = keys;
        self.answer(self.region_of_key(key).await?, keys).await
    }

    async fn get_prev_region(
        &self,
        request: Call<GetRegionRequest>,
    ) -> Result<Answer<GetRegionResponse>, Status> {
        let (keys, key) = Keys::of_region_key(&request.into_inner().region_key);
        let found = self.region_of_key(key).await?;
        let start = found.map(|report| report.region.start).unwrap_or_default();
        self.answer(self.region_of_key(before(&start)).await?, keys).await
    }

    async fn get_region_by_id(
        &self,
        request: Call<GetRegionByIdRequest>,
    ) -> Result<Answer<GetRegionResponse>, Status> {
        let region = RegionId(request.into_inner().region_id);
        let keys = *self.keys.lock();
        let found = self.regions(Request::Region { region }).await?.regions.pop();
        self.answer(found, keys).await
    }

    async fn scan_regions(
        &self,
        request: Call<ScanRegionsRequest>,
    ) -> Result<Answer<ScanRegionsResponse>, Status> {
        let ScanRegionsRequest { start_key, end_key, limit, .. } = request.into_inner();
        let (keys, start) = Keys::of_region_key(&start_key);
        let limit = u32::try_from(limit).ok().filter(|limit| *limit > 0).unwrap_or(REGIONS_MAX);
        let found = self.regions(Request::Regions { start, limit: limit.min(REGIONS_MAX) }).await?;
        let seen = found.regions.iter();
        let seen = seen.filter_map(|it| Some((keys.region(&it.region)?, peer(&it.leader))));
        let regions: Vec<pdpb::Region> = seen
            .filter(|(region, _)| end_key.is_empty() || region.start_key < end_key)
            .map(|(region, leader)| pdpb::Region { region: Some(region), leader: Some(leader) })
            .collect();
        Ok(Answer::new(ScanRegionsResponse {
            header: Some(self.header().await?),
            region_metas: regions.iter().filter_map(|it| it.region.clone()).collect(),
            leaders: regions.iter().filter_map(|it| it.leader).collect(),
            regions,
        }))
    }

    async fn get_gc_safe_point(
        &self,
        _: Call<GetGcSafePointRequest>,
    ) -> Result<Answer<GetGcSafePointResponse>, Status> {
        let safe_point = self.safe_points().await?.safe_point.0;
        let header = Some(self.header().await?);
        Ok(Answer::new(GetGcSafePointResponse { header, safe_point }))
    }

    async fn update_gc_safe_point(
        &self,
        request: Call<UpdateGcSafePointRequest>,
    ) -> Result<Answer<UpdateGcSafePointResponse>, Status> {
        let wanted = request.into_inner().safe_point;
        let points = self.hold(ServiceSafePoint::COLLECTOR.to_owned(), u64::MAX, wanted).await?;
        let header = Some(self.header().await?);
        let new_safe_point = points.safe_point.0;
        Ok(Answer::new(UpdateGcSafePointResponse { header, new_safe_point }))
    }

    async fn update_service_gc_safe_point(
        &self,
        request: Call<UpdateServiceGcSafePointRequest>,
    ) -> Result<Answer<UpdateServiceGcSafePointResponse>, Status> {
        let UpdateServiceGcSafePointRequest { service_id, ttl, safe_point, .. } =
            request.into_inner();
        let service = String::from_utf8_lossy(&service_id).into_owned();
        let ttl_ms = u64::try_from(ttl).unwrap_or(0).saturating_mul(1000);
        let points = self.hold(service, ttl_ms, safe_point).await?;
        Ok(Answer::new(UpdateServiceGcSafePointResponse {
            header: Some(self.header().await?),
            service_id,
            ttl,
            min_safe_point: points.safe_point.0,
        }))
    }
}

#[tonic::async_trait]
impl Keyspace for Placement {
    async fn load_keyspace(
        &self,
        request: Call<LoadKeyspaceRequest>,
    ) -> Result<Answer<LoadKeyspaceResponse>, Status> {
        let name = request.into_inner().name;
        let is_known = name == KEYSPACE;
        let header = match is_known {
            true => self.header().await?,
            false => {
                let reason = format!("there is no keyspace {name:?}: take {KEYSPACE}");
                self.refused(ErrorType::EntryNotFound, reason).await?
            }
        };
        let keyspace = is_known.then_some(KeyspaceMeta { id: 0, name });
        Ok(Answer::new(LoadKeyspaceResponse { header: Some(header), keyspace }))
    }
}

#[tonic::async_trait]
impl Kv for Placement {
    async fn range(&self, request: Call<RangeRequest>) -> Result<Answer<RangeResponse>, Status> {
        let (key, mut kvs) = (request.into_inner().key, Vec::new());
        if key == SAFE_POINT_KEY {
            let value = self.safe_points().await?.safe_point.0.to_string().into();
            kvs.push(KeyValue { key, value });
        }
        Ok(Answer::new(RangeResponse { kvs }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_region_before_contains_the_key_before() {
        for (key, smaller) in [("b", "azzz"), ("a\0", "a"), ("a\0\0", "a\0"), ("ab", "aazz")] {
            let (key, smaller) = (Bytes::from(key), Bytes::from(smaller));
            let before = before(&key);
            assert!(before < key && before >= smaller, "{before:?}");
        }
    }
}
