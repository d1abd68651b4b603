//! Programs of release 6ad7b6a at a store of today, played with the bytes that they send.

use std::io::{Read, Write};
use std::net::TcpStream;

use bytes::BytesMut;
use proto::admin::Request as Admin;
use proto::frame::FrameDecoder;
use proto::peer_frame::{PEER_FRAME_BYTES_MAX, PeerFrame};
use proto::{Message, Request};
use serde_json::{Value, json};

use crate::support::cluster::Cluster;

/// Reads until `decode` finds a frame.
fn receive<T>(socket: &mut TcpStream, mut decode: impl FnMut(&mut BytesMut) -> Option<T>) -> T {
    let mut input = BytesMut::new();
    #[expect(clippy::unbuffered_bytes, reason = "the next frame must stay in the socket")]
    let bytes = socket.bytes().map(Result::unwrap);
    let mut frames = bytes.filter_map(|byte| {
        input.extend_from_slice(&[byte]);
        decode(&mut input)
    });
    frames.next().expect("an answer")
}

/// Sends an admin request as the old `tinykv` does, and parses the JSON text that it expects.
fn admin(cluster: &Cluster, store: u64, request: Admin) -> Value {
    let mut socket = TcpStream::connect(cluster.stores[&store].field("native")).unwrap();
    let hello = rmp_serde::to_vec(&json!({ "a": "tinykv-client 0.1.0", "max": 16 << 20 })).unwrap();
    let mut out = BytesMut::from(&(10 + hello.len() as u32).to_be_bytes()[..]);
    out.extend([1, 1].into_iter().chain([0; 8]).chain(hello));
    Message::Request(Request::Admin(request)).encode(1, usize::MAX, &mut out).unwrap();
    socket.write_all(&out).unwrap();
    let mut next = || receive(&mut socket, |input| FrameDecoder::default().decode(input).unwrap());
    assert!(matches!(Message::decode(&next()).unwrap(), Message::Hello(_)));
    let answer: Value = rmp_serde::from_slice(&next().payload).unwrap();
    let text = answer["a"]["j"].as_str().unwrap_or_else(|| panic!("{answer} has no JSON text"));
    serde_json::from_str(text).unwrap()
}

#[test]
fn its_command_line_gets_admin_answers_as_json() {
    let cluster = Cluster::start(1, &[]);
    cluster.wait_ready(1);
    let stores = admin(&cluster, 1, Admin::Stores);
    assert_eq!((&stores[0]["id"], &stores[0]["queued_bytes"]), (&json!(1), &json!(0)));
    assert_eq!(admin(&cluster, 1, Admin::Regions)[0]["role"], "leader");
    assert_eq!(admin(&cluster, 1, Admin::Region { id: 1 })["peers"][0]["store"], 1);
    assert_eq!(admin(&cluster, 1, Admin::RaftLog { region: 1, limit: 1 })[0]["kind"], "new leader");
    let transfer = Admin::TransferLeader { region: 1, store: 1 };
    assert_eq!(admin(&cluster, 1, transfer)["asked_to_lead"], 1);
    let add = Admin::AddPeer { region: 1, store: 1, learner: false };
    assert_eq!(admin(&cluster, 1, add)["is"], "voter");
}

#[test]
fn its_store_is_refused_with_the_remedy_and_logged_once() {
    let cluster = Cluster::start(1, &[]);
    let hello = json!({ "c": 1, "from": 2, "to": 1, "a": "tinykv-server 0.1.0", "p": "127.0.0.1:1", "d": 7 });
    let body = [&[1, 1], &rmp_serde::to_vec(&hello).unwrap()[..]].concat();
    let head = [(body.len() as u32).to_be_bytes(), crc32c::crc32c(&body).to_be_bytes()].concat();
    for _ in 0..5 {
        let mut socket = TcpStream::connect(cluster.stores[&1].field("peer")).unwrap();
        socket.write_all(&[&head[..], &body].concat()).unwrap();
        let answer =
            receive(&mut socket, |it| PeerFrame::decode(it, PEER_FRAME_BYTES_MAX).unwrap());
        assert!(
            matches!(&answer, PeerFrame::Refused(why) if why.contains("stop all")),
            "{answer:?}"
        );
    }
    let log = || std::fs::read_to_string(cluster.log_file(1)).unwrap();
    testkit::wait_until("the refusals are counted and logged", || {
        cluster.metric(1, "tinykv_peer_refused_total") == 5.0 && log().contains("6ad7b6a")
    });
    assert_eq!(log().matches("6ad7b6a").count(), 1);
}

#[test]
fn requests_to_the_leader_are_counted_with_those_that_fail() {
    let cluster = Cluster::start(3, &[]);
    let leader = cluster.leader(&[1, 2, 3]);
    let follower = leader % 3 + 1;
    cluster.wait_ready(follower);
    assert!(cluster.metric(follower, "tinykv_peer_asks_total") > 0.0);
    let failed = || cluster.metric(follower, "tinykv_peer_asks_failed_total");
    let before = failed();
    cluster.signal(leader, "STOP");
    cluster.client(follower).run("GET key");
    testkit::wait_until("the unanswered request is counted", || failed() > before);
}

#[test]
fn the_version_line_names_the_data_format() {
    assert!(version::LINE.ends_with(&format!(", data format {})", node::format::VERSION)));
}
