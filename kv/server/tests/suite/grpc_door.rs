//! The gRPC door: streams of requests as the clients for Go and Java send them, and malformed requests.

mod auth;
mod client;
mod fields;
mod locking;
mod placement;
mod random;
mod regions;

use std::collections::BTreeMap;
use std::net::SocketAddr;

use bytes::Bytes;
use proto::scheduler::{self as scheduling, Addresses, Registration};
use rand::rngs::SmallRng;
use rand::{Rng, RngExt, SeedableRng};
use tonic::Code;

use client::{Call, Client, frame};
use grpc::health::health_check_response::ServingStatus;
use grpc::health::{HealthCheckRequest, HealthCheckResponse};
use grpc::kvrpcpb::{
    self, GetRequest, RawGetRequest, RawGetResponse, RawPutRequest, RawPutResponse,
};
use grpc::pdpb::{
    GetMembersRequest, GetMembersResponse, GetStoreRequest, GetStoreResponse, RequestHeader,
    TsoRequest, TsoResponse,
};
use grpc::tikvpb::batch_commands_request::{Request, request::Cmd};
use grpc::tikvpb::batch_commands_response::response::Cmd as Answer;
use grpc::tikvpb::{BatchCommandsEmptyRequest, BatchCommandsRequest, BatchCommandsResponse};
use random::Schema;
use tinykv_server::config::Config;
use tinykv_server::{Running, Server};

use crate::support::start;

const BATCHES: &str = "tikvpb.Tikv/BatchCommands";

/// Returns the configuration of a server in memory.
fn config(flags: &[&str]) -> Config {
    start::config(&[&["--engine=memory", "--resp-addr=off", "--status-addr=off"], flags].concat())
}

fn address(server: &Running) -> SocketAddr {
    server.addresses().native.unwrap()
}

fn put(key: &str, value: impl Into<Bytes>) -> Cmd {
    let key = Bytes::copy_from_slice(key.as_bytes());
    Cmd::RawPut(RawPutRequest { key, value: value.into(), ..RawPutRequest::default() })
}

fn get(key: &str) -> Cmd {
    let key = Bytes::copy_from_slice(key.as_bytes());
    Cmd::RawGet(RawGetRequest { key, ..RawGetRequest::default() })
}

fn echo(test_id: u64) -> Cmd {
    Cmd::Empty(BatchCommandsEmptyRequest { test_id, delay_time: 0 })
}

/// Returns a message with requests, each with its id.
fn batch(commands: impl IntoIterator<Item = (u64, Cmd)>) -> BatchCommandsRequest {
    let (request_ids, requests) =
        commands.into_iter().map(|(id, cmd)| (id, Request { cmd: Some(cmd) })).unzip();
    BatchCommandsRequest { requests, request_ids }
}

/// Returns the next `count` responses by their ids.
async fn answers(call: &mut Call, count: usize) -> BTreeMap<u64, Option<Answer>> {
    let mut answers = BTreeMap::new();
    while answers.len() < count {
        let BatchCommandsResponse { responses, request_ids, .. } = call.receive().await.unwrap();
        assert_eq!(responses.len(), request_ids.len());
        for (id, response) in request_ids.into_iter().zip(responses) {
            assert!(answers.insert(id, response.cmd).is_none(), "{id} is answered twice");
        }
    }
    answers
}

/// Returns the value that an answer has.
fn value(answer: &Option<Answer>) -> Option<&[u8]> {
    match answer {
        Some(Answer::RawGet(RawGetResponse { value, not_found, region_error: None, error }))
            if error.is_empty() =>
        {
            (!not_found).then_some(&value[..])
        }
        other => panic!("{other:?} is no value"),
    }
}

#[tokio::test]
async fn each_request_of_a_batch_is_answered_by_its_id() {
    let server = Server::start(config(&["--max-connection-inflight=3"])).unwrap();
    let client = Client::connect(address(&server)).await;
    let mut call = client.begin(BATCHES).await;

    call.send(&batch([(7, put("a", "1")), (3, put("b", "2")), (u64::MAX, echo(5))]));
    let found = answers(&mut call, 3).await;
    assert!(matches!(&found[&7], Some(Answer::RawPut(it)) if *it == RawPutResponse::default()));
    assert!(matches!(&found[&3], Some(Answer::RawPut(it)) if *it == RawPutResponse::default()));
    assert!(matches!(&found[&u64::MAX], Some(Answer::Empty(it)) if it.test_id == 5));

    // Many messages before the first answer is read, with more requests than may be in flight.
    for first in (0..300).step_by(3) {
        call.send(&batch([(first, get("a")), (first + 1, get("b")), (first + 2, get("c"))]));
    }
    for (id, answer) in answers(&mut call, 300).await {
        assert_eq!(value(&answer), [Some(&b"1"[..]), Some(b"2"), None][id as usize % 3]);
    }

    // Requests sent before the end of the stream are answered.
    call.send(&batch([(1, get("a")), (2, get("b"))]));
    call.end();
    assert_eq!(answers(&mut call, 2).await.len(), 2);
    assert_eq!(call.receive::<BatchCommandsResponse>().await, Err(Code::Ok));
}

#[tokio::test]
async fn a_request_of_a_batch_that_cannot_be_answered_leaves_the_others_alone() {
    let server = Server::start(config(&[])).unwrap();
    let client = Client::connect(address(&server)).await;
    let mut call = client.begin(BATCHES).await;
    // A command that the server does not know is decoded as an empty request.
    let mut request = batch([(1, put("a", "1")), (2, echo(0)), (3, echo(3))]);
    request.requests[1].cmd = None;
    call.send(&request);
    let found = answers(&mut call, 3).await;
    assert!(found[&1].is_some() && found[&2].is_none() && found[&3].is_some(), "{found:?}");

    // The client for Rust would refuse so large a response.
    let large = vec![b'x'; 5 << 20];
    call.send(&batch([(4, put("large", large.clone()))]));
    answers(&mut call, 1).await;
    call.send(&batch([(5, get("large")), (6, get("a"))]));
    let found = answers(&mut call, 2).await;
    assert_eq!(value(&found[&5]).map(<[u8]>::len), Some(large.len()));
    assert_eq!(value(&found[&6]), Some(&b"1"[..]));

    // A request without an id, and an id without a request.
    let mut request = batch([(7, get("a")), (8, get("a"))]);
    request.request_ids.pop();
    call.send(&request);
    request.requests.clear();
    call.send(&request);
    call.send(&batch([(9, get("a"))]));
    assert_eq!(answers(&mut call, 2).await.into_keys().collect::<Vec<_>>(), [7, 9]);
}

#[tokio::test]
async fn a_cancelled_stream_leaves_the_others_of_its_connection_alone() {
    let server = Server::start(config(&["--max-connection-inflight=2"])).unwrap();
    let client = Client::connect(address(&server)).await;
    let mut other = client.begin(BATCHES).await;
    other.send(&batch([(1, put("a", "1"))]));
    answers(&mut other, 1).await;
    for round in 0..20 {
        let mut call = client.begin(BATCHES).await;
        call.send(&batch((0..100).map(|id| (id, get("a")))));
        // Some are cancelled before the first response is read.
        if round % 2 == 0 {
            call.receive::<BatchCommandsResponse>().await.unwrap();
        }
        call.cancel();
    }
    other.send(&batch([(2, get("a"))]));
    assert_eq!(value(&answers(&mut other, 1).await[&2]), Some(&b"1"[..]));
}

#[tokio::test]
async fn a_scheduler_tells_the_cluster_id_and_growing_timestamps() {
    let server = Server::start_scheduler(config(&[]), scheduler::Options::default()).unwrap();
    let client = Client::connect(address(&server)).await;
    let mut wait = testkit::Wait::new("the scheduler leads");
    let members: GetMembersResponse = loop {
        match client.call("pdpb.PD/GetMembers", &GetMembersRequest::default()).await {
            Ok(members) => break members,
            Err(status) => assert_eq!(status, Code::Unavailable),
        }
        wait.pause();
    };
    assert_eq!(members.header.unwrap().cluster_id, 0);
    // The first store creates the cluster. The connection must not have cached that there was none.
    let addresses = Addresses { peer: "127.0.0.1:1".to_owned(), ..Addresses::default() };
    let store = Registration { nonce: 1, addresses, ..Registration::default() };
    let native =
        ::client::Client::connect(address(&server).to_string(), ::client::Options::default());
    native.await.unwrap().scheduler(scheduling::Request::Register(store)).await.unwrap();
    let members: GetMembersResponse =
        client.call("pdpb.PD/GetMembers", &GetMembersRequest::default()).await.unwrap();
    let cluster_id = members.header.unwrap().cluster_id;
    assert_ne!(cluster_id, 0);
    let request = GetStoreRequest { header: None, store_id: u64::MAX };
    let response: GetStoreResponse = client.call("pdpb.PD/GetStore", &request).await.unwrap();
    let header = response.header.unwrap();
    assert_eq!((header.cluster_id, header.error.is_some()), (cluster_id, true));

    let mut call = client.begin("pdpb.PD/Tso").await;
    let counts = [1, 64, 1 << 17, 1 << 17, 3];
    let header = Some(RequestHeader { cluster_id });
    counts
        .iter()
        .for_each(|&count| call.send(&TsoRequest { header, count, ..TsoRequest::default() }));
    let mut last = (0, 0);
    for count in counts {
        let response: TsoResponse = call.receive().await.unwrap();
        assert_eq!((response.count, response.header.unwrap().cluster_id), (count, cluster_id));
        let timestamp = response.timestamp.unwrap();
        // The response has the last one; the others differ from it in the logical part only.
        let first = (timestamp.physical, timestamp.logical + 1 - i64::from(count));
        assert!(first > last && first.1 >= 0, "{last:?}, {count} of them, {timestamp:?}");
        last = (timestamp.physical, timestamp.logical);
    }
    let mut call = client.begin("pdpb.PD/Tso").await;
    call.send(&TsoRequest {
        header: Some(RequestHeader { cluster_id: cluster_id ^ 2 }),
        count: 1,
        ..TsoRequest::default()
    });
    assert_eq!(call.receive::<TsoResponse>().await, Err(Code::FailedPrecondition));
    // More timestamps than have the same physical part.
    for count in [0, 1 << 18, u32::MAX] {
        let mut call = client.begin("pdpb.PD/Tso").await;
        call.send(&TsoRequest { header, count, ..TsoRequest::default() });
        assert_eq!(call.receive::<TsoResponse>().await, Err(Code::InvalidArgument));
    }
}

#[tokio::test]
async fn absent_methods_are_unimplemented() {
    let store = Server::start(config(&[])).unwrap();
    let scheduler = Server::start_scheduler(config(&[]), scheduler::Options::default()).unwrap();
    for (server, methods) in [
        (&store, ["tikvpb.Tikv/CoprocessorStream", "import_sstpb.ImportSST/Upload", "pdpb.PD/Tso"]),
        (&scheduler, ["pdpb.PD/Bootstrap", "tikvpb.Tikv/RawGet", "grpc.health.v1.Health/Watch"]),
    ] {
        let client = Client::connect(address(server)).await;
        for method in methods {
            let found = client.call::<()>(method, &RawGetRequest::default()).await;
            assert_eq!(found, Err(Code::Unimplemented), "{method}");
        }
    }
}

#[tokio::test]
async fn a_store_answers_health_checks() {
    let server = Server::start(config(&[])).unwrap();
    let client = Client::connect(address(&server)).await;
    let method = "grpc.health.v1.Health/Check";
    let mut request = HealthCheckRequest::default();
    let response: HealthCheckResponse = client.call(method, &request).await.unwrap();
    assert_eq!(response.status(), ServingStatus::Serving);
    request.service = "nonsense".to_owned();
    assert_eq!(client.call::<()>(method, &request).await, Err(Code::NotFound));
}

#[tokio::test]
async fn a_batch_is_put_whole_and_its_open_ranges_do_not_overlap() {
    let server = Server::start(config(&[])).unwrap();
    let client = Client::connect(address(&server)).await;
    for (keys, is_stored) in
        [(["a".to_owned(), "b".into()], true), (["c".into(), "d".repeat(70_000)], false)]
    {
        let pairs =
            keys.map(|key| kvrpcpb::KvPair { key: key.into(), ..Default::default() }).to_vec();
        let request =
            kvrpcpb::RawBatchPutRequest { pairs, ttls: vec![0, 900], ..Default::default() };
        let put: kvrpcpb::RawBatchPutResponse =
            client.call("tikvpb.Tikv/RawBatchPut", &request).await.unwrap();
        assert_eq!(put.error.is_empty(), is_stored, "{}", put.error);
    }
    let from =
        |key: &'static str| kvrpcpb::KeyRange { start_key: key.into(), ..Default::default() };
    let ranges = vec![from("a"), from("b")];
    let request = kvrpcpb::RawBatchScanRequest { ranges, each_limit: 9, ..Default::default() };
    let found: kvrpcpb::RawBatchScanResponse =
        client.call("tikvpb.Tikv/RawBatchScan", &request).await.unwrap();
    assert_eq!(Vec::from_iter(found.kvs.into_iter().map(|it| it.key)), ["a", "b"]);
}

#[tokio::test]
async fn a_checksum_is_that_of_tikv() {
    let server = Server::start(config(&[])).unwrap();
    let client = Client::connect(address(&server)).await;
    let mut call = client.begin(BATCHES).await;
    call.send(&batch([(1, put("1234", "56789")), (2, put("outside", ""))]));
    answers(&mut call, 2).await;
    let ranges = vec![kvrpcpb::KeyRange { start_key: "1".into(), end_key: "2".into() }];
    let request = kvrpcpb::RawChecksumRequest { ranges, ..Default::default() };
    let sums: kvrpcpb::RawChecksumResponse =
        client.call("tikvpb.Tikv/RawChecksum", &request).await.unwrap();
    // The check value of CRC-64/XZ.
    assert_eq!((sums.checksum, sums.total_kvs, sums.total_bytes), (0x995d_c9bb_df19_39fa, 1, 9));
}

#[tokio::test]
async fn unfinished_requests_are_bounded_over_all_calls() {
    let flags = ["--max-pending-requests=1MiB", "--max-request-size=8MiB", "--write-timeout=1h"];
    let server = Server::start(config(&flags)).unwrap();
    let client = Client::connect(address(&server)).await;
    let begin = async |announced: usize, sent: usize| {
        let mut call = client.begin("tikvpb.Tikv/RawPut").await;
        call.send_bytes(frame(&vec![0; announced]).slice(..sent));
        call.receive::<()>().await
    };
    assert_eq!(begin(9 << 20, 5).await, Err(Code::OutOfRange));
    // One may exceed the limit, and waits for its rest.
    let refused = tokio::select! {
        one = begin(4 << 20, 2 << 20) => one,
        other = begin(4 << 20, 2 << 20) => other,
    };
    assert_eq!(refused, Err(Code::ResourceExhausted));
}

/// Sends a request and reads all responses. Any status is right, but the connection must go on.
async fn send(client: &Client, method: &str, bytes: Bytes) {
    let mut call = client.begin(method).await;
    call.send_bytes(bytes);
    call.end();
    while call.receive::<()>().await.is_ok() {}
}

#[tokio::test]
async fn random_requests_are_answered() {
    let seed = std::env::var("SEED").ok().map_or(1, |text| text.parse().unwrap());
    println!("replay: SEED={seed} cargo test -p tinykv-server --test suite grpc_door::random");
    let mut random = SmallRng::seed_from_u64(seed);
    let mut schema = Schema::default();
    schema.add(include_str!("../../../../proto/tikv/errorpb.proto"));
    schema.add(include_str!("../../../../proto/tikv/metapb.proto"));
    schema.add(include_str!("../../../../proto/tikv/kvrpcpb.proto"));
    schema.add(include_str!("../../../../proto/tikv/tikvpb.proto"));
    schema.add(include_str!("../../../../proto/tikv/pdpb.proto"));
    schema.add(include_str!("../../../../proto/tikv/keyspacepb.proto"));
    let store = Server::start(config(&[])).unwrap();
    let scheduler = Server::start_scheduler(config(&[]), scheduler::Options::default()).unwrap();
    let (store, scheduler) =
        (Client::connect(address(&store)).await, Client::connect(address(&scheduler)).await);
    let mut rounds = Vec::new();
    for round in 0..100 {
        let mut calls = Vec::new();
        for (method, request) in &schema.methods {
            let client = if method.starts_with("tikvpb") { &store } else { &scheduler };
            let mut bytes = schema.message(request, &mut random);
            match round % 4 {
                // A truncated message.
                0 => bytes.truncate(random.random_range(0..=bytes.len())),
                // A message with a damaged byte.
                1 if !bytes.is_empty() => {
                    let place = random.random_range(0..bytes.len());
                    bytes[place] = random.random();
                }
                _ => {}
            }
            let mut bytes = frame(&bytes);
            match round % 16 {
                // A frame that is shorter than its header says.
                4 => bytes.truncate(random.random_range(0..=bytes.len())),
                5 => {
                    let mut noise = vec![0; random.random_range(0..100)];
                    random.fill_bytes(&mut noise);
                    bytes = noise.into();
                }
                _ => {}
            }
            calls.push(send(client, method, bytes));
        }
        rounds.push(async {
            for call in calls {
                call.await;
            }
        });
    }
    // Some requests wait for a timeout, so the rounds run side by side.
    futures_util::future::join_all(rounds).await;
    let request = GetRequest { key: "k".into(), version: 1, ..GetRequest::default() };
    let found = store.call::<()>("tikvpb.Tikv/KvGet", &request).await;
    assert_eq!(found, Ok(()));
}
