//! The ceiling of gRPC: a scheduler and a store that answer at once and keep nothing. It prints its address.

use std::future::ready;
use std::sync::atomic::{AtomicI64, Ordering};

use axum::Router;
use axum::extract::Request;
use axum::routing::{MethodRouter, post};
use axum::serve::ListenerExt;
use bytes::Bytes;
use grpc::{kvrpcpb, metapb, pdpb};
use prost::Message;
use tonic::codegen::tokio_stream::StreamExt;
use tonic::server::Grpc;
use tonic::{Response, Streaming};
use tonic_prost::ProstCodec;
use tower::service_fn;

/// The value of every key.
const VALUE: Bytes = Bytes::from_static(&[b'x'; 256]);

#[tokio::main]
async fn main() -> std::io::Result<()> {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?.to_string();
    println!("{address}");
    axum::serve(
        listener.tap_io(|socket| drop(socket.set_nodelay(true))),
        scheduler(address).merge(store()),
    )
    .await
}

fn scheduler(address: String) -> Router {
    let header = || Some(pdpb::ResponseHeader::default());
    let member =
        pdpb::Member { client_urls: vec![format!("http://{address}")], ..Default::default() };
    let members = pdpb::GetMembersResponse {
        header: header(),
        members: vec![member.clone()],
        leader: Some(member),
    };
    let region = Some(metapb::Region {
        id: 1,
        region_epoch: Some(Default::default()),
        ..Default::default()
    });
    let region =
        pdpb::GetRegionResponse { header: header(), region, leader: Some(Default::default()) };
    let store = Some(metapb::Store { address, ..Default::default() });
    let store = pdpb::GetStoreResponse { header: header(), store };
    Router::new()
        .route("/pdpb.PD/GetMembers", unary(move |()| members.clone()))
        .route("/pdpb.PD/GetRegion", unary(move |()| region.clone()))
        .route("/pdpb.PD/GetStore", unary(move |()| store.clone()))
        .route("/pdpb.PD/Tso", post(timestamps))
}

async fn timestamps(request: Request) -> axum::response::Response<tonic::body::Body> {
    static CLOCK: AtomicI64 = AtomicI64::new(1);
    let answer = |pdpb::TsoRequest { count, .. }| {
        let timestamp = Some(pdpb::Timestamp {
            physical: CLOCK.fetch_add(1, Ordering::Relaxed),
            logical: count.into(),
        });
        pdpb::TsoResponse { header: None, count, timestamp }
    };
    let service = service_fn(move |requests: tonic::Request<Streaming<pdpb::TsoRequest>>| {
        ready(Ok(Response::new(requests.into_inner().map(move |it| it.map(answer)))))
    });
    Grpc::new(ProstCodec::default()).streaming(service, request).await
}

fn store() -> Router {
    let prewrite = |request: kvrpcpb::PrewriteRequest| kvrpcpb::PrewriteResponse {
        one_pc_commit_ts: if request.try_one_pc { request.start_version + 1 } else { 0 },
        ..Default::default()
    };
    Router::new()
        .route(
            "/tikvpb.Tikv/RawGet",
            unary(|()| kvrpcpb::RawGetResponse { value: VALUE, ..Default::default() }),
        )
        .route(
            "/tikvpb.Tikv/KvGet",
            unary(|()| kvrpcpb::GetResponse { value: VALUE, ..Default::default() }),
        )
        .route("/tikvpb.Tikv/KvPrewrite", unary(prewrite))
        // An empty response means success.
        .route("/tikvpb.Tikv/{method}", unary(|()| ()))
}

fn unary<Q, R>(answer: impl Fn(Q) -> R + Clone + Send + Sync + 'static) -> MethodRouter
where
    Q: Message + Default + 'static,
    R: Message + 'static,
{
    let service =
        service_fn(move |it: tonic::Request<Q>| ready(Ok(Response::new(answer(it.into_inner())))));
    post(|request: Request| async move {
        Grpc::new(ProstCodec::<R, Q>::default()).unary(service, request).await
    })
}
