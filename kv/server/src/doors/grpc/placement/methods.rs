//! The methods of a scheduler: `pdpb.PD`.

use std::future::Future;

use grpc::metapb::{self, NodeState, StoreLabel};
use grpc::pdpb::pd_server::Pd;
use grpc::pdpb::{self, ErrorType};
use proto::scheduler::{Request, Response, StoreInfo, StoreState};
use tokio::sync::mpsc;
use tonic::codegen::tokio_stream::wrappers::ReceiverStream;
use tonic::{Request as Call, Status, Streaming};

use super::regions::patience;
use super::safe_points::{barriers, check_barrier, check_scope};
use super::{Placement, unexpected};

/// Responses of a stream that its client has not taken, beyond which its requests wait.
const WAITING_MAX: usize = 256;

type Answer<R> = Result<tonic::Response<R>, Status>;

type Stream<R> = ReceiverStream<Result<R, Status>>;

#[tonic::async_trait]
impl Pd for Placement {
    async fn get_members(
        &self,
        _: Call<pdpb::GetMembersRequest>,
    ) -> Answer<pdpb::GetMembersResponse> {
        // It is answered once there is a leader.
        let header = match self.ask(Request::Status).await? {
            Response::Status(status) => Some(self.header_of(status.cluster)),
            other => return Err(unexpected(&other)),
        };
        let members = self.context.schedulers().await;
        let leader = members.iter().find(|it| it.is_leader);
        let leader = Some(member(leader.ok_or_else(|| Status::unavailable("no scheduler leads"))?));
        Ok(pdpb::GetMembersResponse {
            header,
            members: members.iter().map(member).collect(),
            leader,
        }
        .into())
    }

    async fn get_cluster_info(
        &self,
        _: Call<pdpb::GetClusterInfoRequest>,
    ) -> Answer<pdpb::GetClusterInfoResponse> {
        let header = Some(self.header().await?);
        let service_modes = vec![pdpb::ServiceMode::PdSvcMode.into()];
        Ok(pdpb::GetClusterInfoResponse { header, service_modes }.into())
    }

    type TsoStream = Stream<pdpb::TsoResponse>;

    async fn tso(&self, call: Call<Streaming<pdpb::TsoRequest>>) -> Answer<Self::TsoStream> {
        Ok(self.stream(call, Placement::answer_tso))
    }

    type QueryRegionStream = Stream<pdpb::QueryRegionResponse>;

    async fn query_region(
        &self,
        call: Call<Streaming<pdpb::QueryRegionRequest>>,
    ) -> Answer<Self::QueryRegionStream> {
        Ok(self.stream(call, Placement::query))
    }

    async fn is_bootstrapped(
        &self,
        call: Call<pdpb::IsBootstrappedRequest>,
    ) -> Answer<pdpb::IsBootstrappedResponse> {
        let request = call.into_inner();
        let header = self.greet(request.header.as_ref()).await?;
        let bootstrapped = header.as_ref().is_some_and(|header| header.cluster_id != 0);
        Ok(pdpb::IsBootstrappedResponse { header, bootstrapped }.into())
    }

    async fn get_min_ts(
        &self,
        call: Call<pdpb::GetMinTsRequest>,
    ) -> Answer<pdpb::GetMinTsResponse> {
        let request = call.into_inner();
        let header = self.greet(request.header.as_ref()).await?;
        Ok(pdpb::GetMinTsResponse { header, timestamp: Some(self.timestamps(1).await?) }.into())
    }

    async fn get_store(&self, call: Call<pdpb::GetStoreRequest>) -> Answer<pdpb::GetStoreResponse> {
        let request = call.into_inner();
        let header = self.greet(request.header.as_ref()).await?;
        let id = request.store_id;
        let Some(store) = self.stores().await?.into_iter().find(|store| store.id == id) else {
            // By these words the client for Go tells a removed store from a failed request.
            let header = Some(
                self.refused(ErrorType::Unknown, format!("invalid store ID {id}, not found"))
                    .await?,
            );
            return Ok(pdpb::GetStoreResponse { header, store: None }.into());
        };
        Ok(pdpb::GetStoreResponse { header, store: Some(store) }.into())
    }

    async fn get_all_stores(
        &self,
        call: Call<pdpb::GetAllStoresRequest>,
    ) -> Answer<pdpb::GetAllStoresResponse> {
        let request = call.into_inner();
        let header = self.greet(request.header.as_ref()).await?;
        let mut stores = self.stores().await?;
        stores.retain(|store| {
            !request.exclude_tombstone_stores || store.state() != metapb::StoreState::Tombstone
        });
        Ok(pdpb::GetAllStoresResponse { header, stores }.into())
    }

    async fn get_region(
        &self,
        call: Call<pdpb::GetRegionRequest>,
    ) -> Answer<pdpb::GetRegionResponse> {
        let request = call.into_inner();
        self.greet(request.header.as_ref()).await?;
        Ok(self.answer(self.region_of_key(&request.region_key, patience()).await?).await?.into())
    }

    async fn get_prev_region(
        &self,
        call: Call<pdpb::GetRegionRequest>,
    ) -> Answer<pdpb::GetRegionResponse> {
        let request = call.into_inner();
        self.greet(request.header.as_ref()).await?;
        Ok(self.answer(self.region_before(&request.region_key, patience()).await?).await?.into())
    }

    async fn get_region_by_id(
        &self,
        call: Call<pdpb::GetRegionByIdRequest>,
    ) -> Answer<pdpb::GetRegionResponse> {
        let request = call.into_inner();
        self.greet(request.header.as_ref()).await?;
        Ok(self.answer(self.region_of_id(request.region_id).await?).await?.into())
    }

    async fn scan_regions(
        &self,
        call: Call<pdpb::ScanRegionsRequest>,
    ) -> Answer<pdpb::ScanRegionsResponse> {
        let request = call.into_inner();
        let header = self.greet(request.header.as_ref()).await?;
        let range = pdpb::KeyRange { start_key: request.start_key, end_key: request.end_key };
        let (regions, _) = self.scan(&[range], request.limit).await?;
        let region_metas = regions.iter().filter_map(|it| it.region.clone()).collect();
        let leaders = regions.iter().filter_map(|it| it.leader).collect();
        Ok(pdpb::ScanRegionsResponse { header, region_metas, leaders, regions }.into())
    }

    async fn batch_scan_regions(
        &self,
        call: Call<pdpb::BatchScanRegionsRequest>,
    ) -> Answer<pdpb::BatchScanRegionsResponse> {
        let request = call.into_inner();
        let header = self.greet(request.header.as_ref()).await?;
        let (regions, is_whole) = self.scan(&request.ranges, request.limit).await?;
        if request.contain_all_key_range && !is_whole {
            let reason = "no leader has reported some of the regions yet".to_owned();
            let header = Some(self.refused(ErrorType::RegionsNotContainAllKeyRange, reason).await?);
            return Ok(pdpb::BatchScanRegionsResponse { header, regions: Vec::new() }.into());
        }
        Ok(pdpb::BatchScanRegionsResponse { header, regions }.into())
    }

    async fn split_regions(
        &self,
        call: Call<pdpb::SplitRegionsRequest>,
    ) -> Answer<pdpb::SplitRegionsResponse> {
        let request = call.into_inner();
        let header = self.greet(request.header.as_ref()).await?;
        let (regions_id, finished_percentage) = self.split(&request.split_keys).await?;
        Ok(pdpb::SplitRegionsResponse { header, finished_percentage, regions_id }.into())
    }

    async fn scatter_region(
        &self,
        call: Call<pdpb::ScatterRegionRequest>,
    ) -> Answer<pdpb::ScatterRegionResponse> {
        let request = call.into_inner();
        let header = self.greet(request.header.as_ref()).await?;
        let regions = if request.regions_id.is_empty() {
            vec![request.region_id]
        } else {
            request.regions_id
        };
        let (failed_regions_id, finished_percentage) = self.scatter(&regions).await?;
        Ok(pdpb::ScatterRegionResponse { header, finished_percentage, failed_regions_id }.into())
    }

    async fn split_and_scatter_regions(
        &self,
        call: Call<pdpb::SplitAndScatterRegionsRequest>,
    ) -> Answer<pdpb::SplitAndScatterRegionsResponse> {
        let request = call.into_inner();
        let header = self.greet(request.header.as_ref()).await?;
        let (regions_id, split_finished_percentage) = self.split(&request.split_keys).await?;
        let (_, scatter_finished_percentage) = self.scatter(&regions_id).await?;
        Ok(pdpb::SplitAndScatterRegionsResponse {
            header,
            split_finished_percentage,
            scatter_finished_percentage,
            regions_id,
        }
        .into())
    }

    async fn get_operator(
        &self,
        call: Call<pdpb::GetOperatorRequest>,
    ) -> Answer<pdpb::GetOperatorResponse> {
        let request = call.into_inner();
        self.greet(request.header.as_ref()).await?;
        Ok(self.operator(request.region_id).await?.into())
    }

    async fn get_gc_safe_point(
        &self,
        call: Call<pdpb::GetGcSafePointRequest>,
    ) -> Answer<pdpb::GetGcSafePointResponse> {
        let request = call.into_inner();
        let header = self.greet(request.header.as_ref()).await?;
        let safe_point = self.safe_points().await?.safe_point.0;
        Ok(pdpb::GetGcSafePointResponse { header, safe_point }.into())
    }

    async fn update_gc_safe_point(
        &self,
        call: Call<pdpb::UpdateGcSafePointRequest>,
    ) -> Answer<pdpb::UpdateGcSafePointResponse> {
        let request = call.into_inner();
        let header = self.greet(request.header.as_ref()).await?;
        let new_safe_point = self.advance(request.safe_point).await?.safe_point.0;
        Ok(pdpb::UpdateGcSafePointResponse { header, new_safe_point }.into())
    }

    async fn update_service_gc_safe_point(
        &self,
        call: Call<pdpb::UpdateServiceGcSafePointRequest>,
    ) -> Answer<pdpb::UpdateServiceGcSafePointResponse> {
        let request = call.into_inner();
        let header = self.greet(request.header.as_ref()).await?;
        let pdpb::UpdateServiceGcSafePointRequest { service_id, ttl, safe_point, .. } = request;
        let service = String::from_utf8_lossy(&service_id).into_owned();
        let min_safe_point = self.try_hold(service, ttl, safe_point).await?.safe_point.0;
        Ok(pdpb::UpdateServiceGcSafePointResponse { header, service_id, ttl, min_safe_point }
            .into())
    }

    async fn advance_txn_safe_point(
        &self,
        call: Call<pdpb::AdvanceTxnSafePointRequest>,
    ) -> Answer<pdpb::AdvanceTxnSafePointResponse> {
        let request = call.into_inner();
        let header = self.greet(request.header.as_ref()).await?;
        check_scope(request.keyspace_scope)?;
        let old_txn_safe_point = self.safe_points().await?.safe_point.0;
        let points = self.advance(request.target).await?;
        let new_txn_safe_point = points.safe_point.0;
        let blocker = barriers(&points)
            .filter(|it| it.barrier_ts < request.target)
            .min_by_key(|it| it.barrier_ts);
        let blocker_description =
            blocker.map(|it| format!("GC barrier {:?}", it.barrier_id)).unwrap_or_default();
        Ok(pdpb::AdvanceTxnSafePointResponse {
            header,
            old_txn_safe_point,
            new_txn_safe_point,
            blocker_description,
        }
        .into())
    }

    async fn advance_gc_safe_point(
        &self,
        call: Call<pdpb::AdvanceGcSafePointRequest>,
    ) -> Answer<pdpb::AdvanceGcSafePointResponse> {
        let request = call.into_inner();
        let header = self.greet(request.header.as_ref()).await?;
        check_scope(request.keyspace_scope)?;
        let old_gc_safe_point = self.safe_points().await?.safe_point.0;
        let new_gc_safe_point = self.advance(request.target).await?.safe_point.0;
        Ok(pdpb::AdvanceGcSafePointResponse { header, old_gc_safe_point, new_gc_safe_point }.into())
    }

    async fn set_gc_barrier(
        &self,
        call: Call<pdpb::SetGcBarrierRequest>,
    ) -> Answer<pdpb::SetGcBarrierResponse> {
        let request = call.into_inner();
        let header = self.greet(request.header.as_ref()).await?;
        check_scope(request.keyspace_scope)?;
        let pdpb::SetGcBarrierRequest { barrier_id, barrier_ts, ttl_seconds, .. } = request;
        check_barrier(&barrier_id)?;
        if ttl_seconds <= 0 {
            return Err(Status::invalid_argument("the ttl_seconds of a barrier must be positive"));
        }
        self.hold(barrier_id.clone(), ttl_seconds, barrier_ts).await?;
        let new_barrier_info = Some(pdpb::GcBarrierInfo { barrier_id, barrier_ts, ttl_seconds });
        Ok(pdpb::SetGcBarrierResponse { header, new_barrier_info }.into())
    }

    async fn delete_gc_barrier(
        &self,
        call: Call<pdpb::DeleteGcBarrierRequest>,
    ) -> Answer<pdpb::DeleteGcBarrierResponse> {
        let request = call.into_inner();
        let header = self.greet(request.header.as_ref()).await?;
        check_scope(request.keyspace_scope)?;
        check_barrier(&request.barrier_id)?;
        let deleted_barrier_info =
            barriers(&self.safe_points().await?).find(|it| it.barrier_id == request.barrier_id);
        self.hold(request.barrier_id, 0, 0).await?;
        Ok(pdpb::DeleteGcBarrierResponse { header, deleted_barrier_info }.into())
    }

    async fn get_gc_state(
        &self,
        call: Call<pdpb::GetGcStateRequest>,
    ) -> Answer<pdpb::GetGcStateResponse> {
        let request = call.into_inner();
        let header = self.greet(request.header.as_ref()).await?;
        check_scope(request.keyspace_scope)?;
        let points = self.safe_points().await?;
        let state = pdpb::GcState {
            keyspace_scope: request.keyspace_scope,
            txn_safe_point: points.safe_point.0,
            gc_safe_point: points.safe_point.0,
            gc_barriers: barriers(&points).filter(|_| !request.exclude_gc_barriers).collect(),
        };
        Ok(pdpb::GetGcStateResponse { header, gc_state: Some(state) }.into())
    }
}

impl Placement {
    /// Answers the requests of a stream in turn, up to the first error.
    fn stream<Q: Send + 'static, R: Send + 'static, F>(
        &self,
        call: Call<Streaming<Q>>,
        answer: fn(Placement, Q) -> F,
    ) -> tonic::Response<Stream<R>>
    where
        F: Future<Output = Result<R, Status>> + Send + 'static,
    {
        let (to, responses) = mpsc::channel(WAITING_MAX);
        let (placement, mut requests) = (self.clone(), call.into_inner());
        tokio::spawn(async move {
            while let Ok(Some(request)) = requests.message().await {
                let response = answer(placement.clone(), request).await;
                let is_over = response.is_err();
                if to.send(response).await.is_err() || is_over {
                    return;
                }
            }
        });
        ReceiverStream::new(responses).into()
    }

    async fn stores(&self) -> Result<Vec<metapb::Store>, Status> {
        match self.ask(Request::Stores).await? {
            Response::Stores(stores) => Ok(stores.into_iter().map(store_of).collect()),
            other => Err(unexpected(&other)),
        }
    }
}

fn store_of(store: StoreInfo) -> metapb::Store {
    let (state, node_state) = match store.state {
        StoreState::Tombstone => (metapb::StoreState::Tombstone, NodeState::Removed),
        StoreState::Offline => (metapb::StoreState::Offline, NodeState::Removing),
        StoreState::Up | StoreState::Disconnected | StoreState::Down => {
            (metapb::StoreState::Up, NodeState::Serving)
        }
    };
    let labels = store.labels.into_iter().map(|(key, value)| StoreLabel { key, value });
    metapb::Store {
        id: store.store.0,
        address: store.addresses.native.unwrap_or_default(),
        state: state.into(),
        node_state: node_state.into(),
        labels: labels.collect(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        peer_address: store.addresses.peer,
        status_address: store.addresses.status.unwrap_or_default(),
    }
}

fn member(member: &crate::scheduling::Member) -> pdpb::Member {
    let client_urls = vec![member.url.clone()];
    pdpb::Member { name: member.name(), member_id: member.id, peer_urls: Vec::new(), client_urls }
}
