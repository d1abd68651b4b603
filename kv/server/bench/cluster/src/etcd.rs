//! As much of etcd's API as the load needs. The messages name the fields that are used; protobuf
//! skips the others. Field numbers are those of etcd's `rpc.proto`.

use anyhow::{Result, ensure};
use bytes::Bytes;
use prost::Message;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::{Channel, Endpoint};
use tonic_prost::ProstCodec;

#[derive(Clone, PartialEq, Message)]
struct PutRequest {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
}

#[derive(Clone, PartialEq, Message)]
struct PutResponse {}

/// A linearizable read: of one key if `range_end` is empty, of all from it on if that is a zero byte.
#[derive(Clone, PartialEq, Message)]
struct RangeRequest {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    range_end: Bytes,
    #[prost(int64, tag = "3")]
    limit: i64,
}

#[derive(Clone, PartialEq, Message)]
struct RangeResponse {
    #[prost(message, repeated, tag = "2")]
    kvs: Vec<KeyValue>,
}

#[derive(Clone, PartialEq, Message)]
struct KeyValue {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
    #[prost(int64, tag = "3")]
    mod_revision: i64,
    #[prost(bytes = "bytes", tag = "5")]
    value: Bytes,
}

#[derive(Clone, PartialEq, Message)]
struct TxnRequest {
    #[prost(message, repeated, tag = "1")]
    compare: Vec<Compare>,
    #[prost(message, repeated, tag = "2")]
    success: Vec<RequestOp>,
}

/// The [`Compare::target`] that stands for the revision of the last change.
const TARGET_MOD: i32 = 2;

/// Without further fields: a test for equality.
#[derive(Clone, PartialEq, Message)]
struct Compare {
    #[prost(int32, tag = "2")]
    target: i32,
    #[prost(bytes = "bytes", tag = "3")]
    key: Bytes,
    #[prost(int64, optional, tag = "6")]
    mod_revision: Option<i64>,
}

#[derive(Clone, PartialEq, Message)]
struct RequestOp {
    #[prost(message, optional, tag = "2")]
    put: Option<PutRequest>,
}

#[derive(Clone, PartialEq, Message)]
struct TxnResponse {
    #[prost(bool, tag = "2")]
    succeeded: bool,
}

/// A connection to a member.
#[derive(Clone)]
pub(crate) struct Etcd {
    grpc: Grpc<Channel>,
}

impl Etcd {
    pub(crate) async fn connect(address: &str) -> Result<Etcd> {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))?.tcp_nodelay(true);
        Ok(Etcd { grpc: Grpc::new(endpoint.connect().await?) })
    }

    pub(crate) async fn put(&mut self, key: Bytes, value: Bytes) -> Result<()> {
        let request = PutRequest { key, value };
        self.call::<_, PutResponse>(request, "/etcdserverpb.KV/Put").await?;
        Ok(())
    }

    pub(crate) async fn get(&mut self, key: Bytes) -> Result<Option<Bytes>> {
        Ok(self.read(key).await?.map(|it| it.value))
    }

    pub(crate) async fn scan(&mut self, key: Bytes, limit: u32) -> Result<Vec<(Bytes, Bytes)>> {
        let request =
            RangeRequest { key, range_end: Bytes::from_static(&[0]), limit: limit.into() };
        let response: RangeResponse = self.call(request, "/etcdserverpb.KV/Range").await?;
        Ok(response.kvs.into_iter().map(|it| (it.key, it.value)).collect())
    }

    /// Reads a key, and sets it unless it has changed meanwhile.
    pub(crate) async fn update(&mut self, key: Bytes, value: Bytes) -> Result<()> {
        let mod_revision = Some(self.read(key.clone()).await?.map_or(0, |it| it.mod_revision));
        let request = TxnRequest {
            compare: vec![Compare { target: TARGET_MOD, key: key.clone(), mod_revision }],
            success: vec![RequestOp { put: Some(PutRequest { key, value }) }],
        };
        let response: TxnResponse = self.call(request, "/etcdserverpb.KV/Txn").await?;
        ensure!(response.succeeded, "the key has changed");
        Ok(())
    }

    async fn read(&mut self, key: Bytes) -> Result<Option<KeyValue>> {
        let request = RangeRequest { key, ..RangeRequest::default() };
        let mut response: RangeResponse = self.call(request, "/etcdserverpb.KV/Range").await?;
        Ok(response.kvs.pop())
    }

    async fn call<Q, R>(&mut self, request: Q, path: &'static str) -> Result<R>
    where
        Q: Message + Clone + 'static,
        R: Message + Default + 'static,
    {
        self.grpc.ready().await?;
        let path = PathAndQuery::from_static(path);
        let codec = ProstCodec::<Q, R>::default();
        Ok(self.grpc.unary(tonic::Request::new(request), path, codec).await?.into_inner())
    }
}
