//! The services beside PD's own that its clients call: parts of etcd, of its meta storage, and keyspaces.

use bytes::Bytes;
use grpc::etcdserverpb::cluster_server::Cluster;
use grpc::etcdserverpb::kv_server::Kv;
use grpc::etcdserverpb::{
    KeyValue, Member, MemberListRequest, MemberListResponse, RangeRequest, RangeResponse,
};
use grpc::keyspacepb::keyspace_server::Keyspace;
use grpc::keyspacepb::{KeyspaceMeta, LoadKeyspaceRequest, LoadKeyspaceResponse};
use grpc::meta_storagepb::meta_storage_server::MetaStorage;
use grpc::meta_storagepb::{GetRequest, GetResponse, ResponseHeader};
use grpc::pdpb::ErrorType;
use tonic::{Request as Call, Response as Answer, Status};

use super::Placement;

/// Name of the only keyspace.
const KEYSPACE: &str = "DEFAULT";

/// Key of etcd under which clients look for the safe point.
const SAFE_POINT_KEY: &str = "/tidb/store/gcworker/saved_safe_point";

#[tonic::async_trait]
impl Keyspace for Placement {
    async fn load_keyspace(
        &self,
        request: Call<LoadKeyspaceRequest>,
    ) -> Result<Answer<LoadKeyspaceResponse>, Status> {
        let LoadKeyspaceRequest { header, name } = request.into_inner();
        self.greet(header.as_ref()).await?;
        self.state.seen.add_v2();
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
        let RangeRequest { key: start, range_end, keys_only, count_only } = request.into_inner();
        let key = Bytes::from(SAFE_POINT_KEY);
        let is_wanted = match &range_end[..] {
            [] => start == key,
            [0] => start <= key,
            _ => start <= key && key < range_end,
        };
        let mut kvs = Vec::new();
        if is_wanted && !count_only {
            let value = self.safe_points().await?.safe_point.0.to_string().into();
            kvs.push(KeyValue { key, value: if keys_only { Bytes::new() } else { value } });
        }
        Ok(Answer::new(RangeResponse { kvs, count: is_wanted.into() }))
    }
}

#[tonic::async_trait]
impl Cluster for Placement {
    async fn member_list(
        &self,
        _: Call<MemberListRequest>,
    ) -> Result<Answer<MemberListResponse>, Status> {
        let members = self.context.schedulers().await.into_iter();
        let members =
            members.map(|it| Member { id: it.id, name: it.name(), client_ur_ls: vec![it.url] });
        Ok(Answer::new(MemberListResponse { members: members.collect() }))
    }
}

#[tonic::async_trait]
impl MetaStorage for Placement {
    /// Finds no key, since none can be put.
    async fn get(&self, _: Call<GetRequest>) -> Result<Answer<GetResponse>, Status> {
        let header = Some(ResponseHeader { cluster_id: self.header().await?.cluster_id });
        Ok(Answer::new(GetResponse { header }))
    }
}
