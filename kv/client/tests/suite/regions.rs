//! Requests that name a region: what is sent where, and what the caller is told.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use proto::raw::{Request, Response};
use proto::{Hello, InRegion, Message};
use server::config::{self, Config};
use server::{Running, Server};
use tinykv_client::{
    AdminRequest, AdminResponse, Client, EpochInfo, Error, Located, NamedRegion, Options, Refusal,
    RegionLeader, RegionRange, Scan,
};
use tokio::time::timeout;

use crate::support::peer::{Dock, Peer, connected, pipes};
use crate::support::program::Tinykv;

const NAMED: NamedRegion = NamedRegion { id: 7, epoch: EpochInfo { version: 3, conf_ver: 5 } };

const SECOND: Duration = Duration::from_secs(1);

fn range(id: u64) -> RegionRange {
    let (start, end) = (Bytes::from_static(b"d"), Some(Bytes::from_static(b"m")));
    RegionRange { id, start, end, epoch: NAMED.epoch, peers: Vec::new() }
}

/// Takes the next request, which names a region.
async fn named(peer: &mut Peer) -> (u64, NamedRegion, Request) {
    match peer.next().await {
        Some((id, Message::Request(proto::Request::InRegion(InRegion { region, request })))) => {
            (id, region, request)
        }
        other => panic!("{other:?} names no region"),
    }
}

async fn refuse(peer: &mut Peer, refusal: &Refusal) {
    let (id, ..) = named(peer).await;
    peer.send(id, Message::Error(refusal.clone().into_error("refused"))).await;
}

#[tokio::test(start_paused = true)]
async fn every_request_names_the_region() {
    let (client, mut peer, _dock) = connected(Options::default()).await;
    let raw = client.raw().in_region(NAMED);
    let (result, ()) = tokio::join!(raw.get("k"), async {
        let (id, region, request) = named(&mut peer).await;
        assert!(region == NAMED && matches!(request, Request::Get { .. }), "{request:?}");
        peer.value(id, "v").await;
    });
    assert_eq!(result.unwrap().as_deref(), Some(&b"v"[..]));
    let (result, ()) = tokio::join!(raw.put("k", "v"), async {
        let (id, region, request) = named(&mut peer).await;
        assert!(region == NAMED && matches!(request, Request::Put { .. }), "{request:?}");
        peer.answer(id, Response::Done).await;
    });
    result.unwrap();
    let (result, ()) = tokio::join!(raw.scan(Scan::default()), async {
        let (id, _, request) = named(&mut peer).await;
        assert!(matches!(request, Request::Scan { .. }), "{request:?}");
        peer.answer(id, Response::Pairs(Vec::new())).await;
    });
    assert_eq!(result.unwrap(), Vec::new());
    // The ordinary API names none.
    let raw = client.raw();
    let (result, ()) = tokio::join!(raw.get("k"), async {
        let (id, _) = peer.request().await;
        peer.answer(id, Response::Value(None)).await;
    });
    assert_eq!(result.unwrap(), None);
}

#[tokio::test(start_paused = true)]
async fn refusals_reach_the_caller_at_once() {
    let (client, mut peer, dock) = connected(Options::default()).await;
    let leader = Some(RegionLeader { store: 2, address: Some("elsewhere".to_owned()) });
    let key = Bytes::from_static(b"z");
    for expected in [
        Refusal::NotLeader { region: 7, leader },
        Refusal::NotLeader { region: 7, leader: None },
        Refusal::EpochNotMatch { current: vec![range(7), range(8)] },
        Refusal::RegionNotFound { region: 7 },
        Refusal::KeyNotInRegion { key, region: range(7) },
    ] {
        let raw = client.raw().in_region(NAMED);
        let (read, ()) = tokio::join!(raw.get("k"), refuse(&mut peer, &expected));
        let (write, ()) = tokio::join!(raw.put("k", "v"), refuse(&mut peer, &expected));
        for error in [read.unwrap_err(), write.unwrap_err()] {
            assert_eq!((error.kind(), error.may_repeat()), ("region", false));
            match error {
                Error::Region { refusal, source } => {
                    assert_eq!((*refusal, source.message), (expected.clone(), "refused".into()));
                }
                other => panic!("{other:?} is no refusal"),
            }
        }
    }
    assert_eq!(dock.attempts().len(), 1, "no other server is asked");
}

#[tokio::test(start_paused = true)]
async fn a_server_is_asked_that_the_caller_names() {
    let (client, mut peer, mut dock) = connected(Options::default()).await;
    let raw = client.raw().in_region(NAMED).at("leader");
    let (result, mut leader) = tokio::join!(raw.get("k"), async {
        let mut leader = dock.greeted().await;
        assert_eq!(leader.address, "leader");
        let (id, ..) = named(&mut leader).await;
        leader.value(id, "v").await;
        leader
    });
    assert_eq!(result.unwrap().as_deref(), Some(&b"v"[..]));
    // It is asked again, over the same connection.
    let refusal = Refusal::RegionNotFound { region: 7 };
    let (result, ()) = tokio::join!(raw.get("k"), refuse(&mut leader, &refusal));
    assert!(matches!(result, Err(Error::Region { .. })), "{result:?}");
    // Other requests go to the server that was asked before.
    let raw = client.raw();
    let (result, ()) = tokio::join!(raw.get("k"), async {
        let (id, _) = peer.request().await;
        peer.value(id, "w").await;
    });
    assert_eq!(result.unwrap().as_deref(), Some(&b"w"[..]));
}

#[tokio::test(start_paused = true)]
async fn a_server_that_the_caller_names_and_is_gone_is_not_replaced() {
    let keepalive = Duration::from_secs(3600);
    let options = Options { retries: 0, keepalive, ..Options::default() };
    let (client, mut peer, dock) = connected(options).await;
    dock.refuse(usize::MAX);
    // A client that lives for long meets many addresses.
    for store in 0..300 {
        let raw = client.raw().in_region(NAMED).at(format!("store-{store}"));
        let result = raw.get("k").await;
        assert!(matches!(result, Err(Error::Unreachable { .. })), "{result:?}");
    }
    let raw = client.raw();
    let (result, ()) = tokio::join!(raw.get("k"), async {
        let (id, _) = peer.request().await;
        peer.value(id, "w").await;
    });
    assert_eq!(result.unwrap().as_deref(), Some(&b"w"[..]));
}

#[tokio::test(start_paused = true)]
async fn a_key_is_located() {
    let (client, mut peer, _dock) = connected(Options::default()).await;
    let leader = Some(RegionLeader { store: 2, address: None });
    let expected = Located { region: range(7), leader };
    let (result, ()) = tokio::join!(client.locate("k"), async {
        let Some((id, Message::Request(proto::Request::Admin(request)))) = peer.next().await else {
            panic!("no admin request");
        };
        assert_eq!(request, AdminRequest::Locate { key: Bytes::from_static(b"k") });
        let response = AdminResponse::Located(expected.clone());
        peer.send(id, Message::Response(proto::Response::Admin(response))).await;
    });
    assert_eq!(result.unwrap(), expected);
}

/// Takes a get that names a region, and answers it.
async fn serve(peer: &mut Peer, region: u64, value: &str) {
    let (id, named, _) = named(peer).await;
    assert_eq!(named.id, region);
    peer.value(id, value).await;
}

/// Answers the question for a region.
async fn locate(peer: &mut Peer, region: RegionRange, leader: &str) {
    let Some((id, Message::Request(proto::Request::Admin(request)))) = peer.next().await else {
        panic!("no admin request");
    };
    assert!(matches!(request, AdminRequest::Locate { .. }), "{request:?}");
    let leader = Some(RegionLeader { store: 2, address: Some(leader.to_owned()) });
    let response = AdminResponse::Located(Located { region, leader });
    peer.send(id, Message::Response(proto::Response::Admin(response))).await;
}

/// Connects a client without retries to a store that has regions.
async fn connected_by_regions() -> (Client, Peer, Dock) {
    connected_with(Options { retries: 0, ..Options::default() }).await
}

async fn connected_with(options: Options) -> (Client, Peer, Dock) {
    let (pipes, mut dock) = pipes();
    let hello = Hello { has_regions: true, ..Hello::default() };
    let (client, store) = tokio::join!(Client::connect_with(pipes, "store", options), async {
        let mut store = dock.silent().await;
        store.greet_with(hello).await;
        store
    });
    (client.unwrap(), store, dock)
}

#[tokio::test(start_paused = true)]
async fn a_client_finds_the_leader_of_a_key_by_itself() {
    let (client, mut store, mut dock) = connected_by_regions().await;
    let raw = client.raw();
    let get = async |key: &'static str| raw.get(key).await.unwrap().unwrap();
    let (value, mut leader) = tokio::join!(get("k"), async {
        locate(&mut store, range(7), "leader").await;
        let mut leader = dock.greeted().await;
        assert_eq!(leader.address, "leader");
        serve(&mut leader, 7, "1").await;
        leader
    });
    assert_eq!(value, "1");
    // It is remembered, for all keys of the region.
    assert_eq!(tokio::join!(get("e"), serve(&mut leader, 7, "2")).0, "2");
    // The region was split.
    let (value, ()) = tokio::join!(get("k"), async {
        let mut current = vec![range(7), range(8)];
        (current[0].end, current[1].start) = (Some("h".into()), "h".into());
        refuse(&mut leader, &Refusal::EpochNotMatch { current }).await;
        serve(&mut leader, 8, "3").await;
    });
    assert_eq!(value, "3");
    assert_eq!(tokio::join!(get("e"), serve(&mut leader, 7, "4")).0, "4");
    // Another store leads it.
    let (value, mut next) = tokio::join!(get("k"), async {
        let there = Some(RegionLeader { store: 3, address: Some("next".to_owned()) });
        refuse(&mut leader, &Refusal::NotLeader { region: 8, leader: there }).await;
        let mut next = dock.greeted().await;
        assert_eq!(next.address, "next");
        serve(&mut next, 8, "5").await;
        next
    });
    assert_eq!(value, "5");
    // The region has left the store.
    let (value, ()) = tokio::join!(get("k"), async {
        refuse(&mut next, &Refusal::RegionNotFound { region: 8 }).await;
        locate(&mut store, range(9), "leader").await;
        serve(&mut leader, 9, "6").await;
    });
    assert_eq!(value, "6");
    // No leader: the cluster waits for one, and the client does not repeat the lookup at once.
    for refused in [true, false] {
        let (value, ()) = tokio::join!(get("k"), async {
            if refused {
                refuse(&mut leader, &Refusal::NotLeader { region: 9, leader: None }).await;
            }
            let (id, _) = store.request().await;
            store.value(id, "7").await;
        });
        assert_eq!(value, "7");
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_fails_is_replaced_by_the_cluster() {
    let (client, mut store, mut dock) = connected_by_regions().await;
    let raw = client.raw();
    let (value, leader) = tokio::join!(raw.get("k"), async {
        locate(&mut store, range(7), "leader").await;
        let mut leader = dock.greeted().await;
        serve(&mut leader, 7, "1").await;
        leader
    });
    assert_eq!(value.unwrap().as_deref(), Some(&b"1"[..]));
    drop(leader);
    dock.refuse(usize::MAX);
    let (written, ()) = tokio::join!(raw.put("k", "2"), async {
        let (id, request) = store.request().await;
        assert!(matches!(request, Request::Put { .. }), "{request:?}");
        store.answer(id, Response::Done).await;
    });
    written.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_lets_a_write_time_out_is_not_asked_again() {
    let (client, mut store, mut dock) = connected_by_regions().await;
    let raw = client.raw();
    let (written, _silent) = tokio::join!(raw.put("k", "1"), async {
        locate(&mut store, range(7), "leader").await;
        dock.greeted().await
    });
    assert!(matches!(written, Err(Error::Undetermined { .. })), "{written:?}");
    let (written, ()) = tokio::join!(raw.put("k", "2"), async {
        let (id, _) = store.request().await;
        store.answer(id, Response::Done).await;
    });
    written.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_serves_others_is_not_forgotten_for_one_silent_request() {
    let (client, mut store, mut dock) = connected_by_regions().await;
    let raw = client.raw();
    let (written, mut leader) = tokio::join!(raw.put("k", "1"), async {
        locate(&mut store, range(7), "leader").await;
        let mut leader = dock.greeted().await;
        named(&mut leader).await;
        assert_eq!(tokio::join!(raw.get("e"), serve(&mut leader, 7, "1")).0.unwrap().unwrap(), "1");
        leader
    });
    assert!(matches!(written, Err(Error::Undetermined { .. })), "{written:?}");
    let (value, _) = tokio::join!(raw.get("e"), timeout(SECOND, serve(&mut leader, 7, "2")));
    assert_eq!(value.unwrap().unwrap(), "2");
}

#[tokio::test(start_paused = true)]
async fn a_leader_whose_greeting_takes_longer_than_a_request_may_is_not_asked_again() {
    let options = Options { timeout: SECOND, ..Options::default() };
    let (client, mut store, mut dock) = connected_with(options).await;
    let raw = client.raw();
    let (value, _silent) = tokio::join!(raw.get("k"), async {
        locate(&mut store, range(7), "leader").await;
        dock.silent().await
    });
    assert!(value.unwrap_err().may_repeat());
    let answer = async {
        let (id, _) = store.request().await;
        store.value(id, "1").await;
    };
    assert_eq!(tokio::join!(raw.get("k"), timeout(SECOND, answer)).0.unwrap().unwrap(), "1");
}

#[tokio::test(start_paused = true)]
async fn a_busy_leader_is_not_forgotten() {
    let (client, mut store, mut dock) = connected_by_regions().await;
    let raw = client.raw();
    let (value, mut leader) = tokio::join!(raw.get("k"), async {
        locate(&mut store, range(7), "leader").await;
        let mut leader = dock.greeted().await;
        let (id, ..) = named(&mut leader).await;
        let busy = proto::Error::retry(proto::ErrorCode::ServerIsBusy, 0, "busy");
        leader.send(id, Message::Error(busy)).await;
        let (id, _) = store.request().await;
        store.value(id, "1").await;
        leader
    });
    assert_eq!(value.unwrap().as_deref(), Some(&b"1"[..]));
    let (value, ()) = tokio::join!(raw.get("k"), serve(&mut leader, 7, "2"));
    assert_eq!(value.unwrap().as_deref(), Some(&b"2"[..]));
}

fn start(folder: &tempfile::TempDir) -> Running {
    let path = format!("--path={}", folder.path().display());
    let args = [
        "tinykv-server",
        "--addr=127.0.0.1:0",
        "--resp-addr=off",
        "--status-addr=off",
        "--cluster=1=127.0.0.1:0",
        "--store-id=1",
        "--split-keys=d,m",
        &path,
    ];
    let config: Config = match config::Request::parse(args.map(str::to_owned).to_vec()).unwrap() {
        config::Request::Run(config) => *config,
        other => panic!("{other:?}"),
    };
    Server::start(config).unwrap()
}

#[test]
fn a_cluster_is_used_by_its_regions() {
    let folder = tempfile::tempdir().unwrap();
    // It has threads of its own, and so is started outside of the client's runtime.
    let server = start(&folder);
    let address = server.addresses().native.unwrap();
    tokio::runtime::Runtime::new().unwrap().block_on(use_regions(address));
    let run = Tinykv::on(address).run(&["admin", "locate", "e"]);
    let line = run.out().lines().nth(1).unwrap().split_whitespace().collect::<Vec<_>>();
    assert_eq!(line[..4], ["2", "d", "m", "1"], "{}", run.out());
}

async fn use_regions(address: SocketAddr) {
    let client = Client::connect(address.to_string(), Options::default()).await.unwrap();
    client.raw().put("e", "1").await.unwrap();
    let Located { region, leader } = client.locate("e").await.unwrap();
    assert_eq!(
        (region.id, &region.start[..], region.end.as_deref()),
        (2, &b"d"[..], Some(&b"m"[..]))
    );
    assert_eq!(leader.as_ref().map(|leader| leader.store), Some(1));
    let address = leader.and_then(|leader| leader.address).unwrap();
    let raw = client.raw().in_region(region.named()).at(address);
    assert_eq!(raw.get("e").await.unwrap().as_deref(), Some(&b"1"[..]));
    raw.put("f", "2").await.unwrap();
    let refusal = |error: Error| match error {
        Error::Region { refusal, .. } => *refusal,
        other => panic!("{other:?} is no refusal"),
    };
    let error = raw.put("z", "3").await.unwrap_err();
    let key = Bytes::from_static(b"z");
    assert_eq!(refusal(error), Refusal::KeyNotInRegion { key, region: region.clone() });
    let mut old = region.named();
    old.epoch.version -= 1;
    let error = client.raw().in_region(old).get("e").await.unwrap_err();
    assert_eq!(refusal(error), Refusal::EpochNotMatch { current: vec![region] });
    assert_eq!(client.raw().get("z").await.unwrap(), None);
}
