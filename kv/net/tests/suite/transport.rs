//! The connections of a node: hostile callers, and round trips.

use std::collections::BTreeMap;
use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use proto::peer_frame::{PeerFrame, PeerHello};
use tinykv_net::Stream;
use tinykv_net::tls::{Role, Subject, Tls};
use tinykv_net::transport::{Incoming, Peers, PeersOptions, identify};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::support::Pki;

/// Node 1, which knows a node 2 on this machine.
struct Victim {
    address: String,
    delivered: Arc<Mutex<Vec<Bytes>>>,
    _peers: Peers<Bytes>,
}

fn options(id: u64, tls: Option<Tls>) -> PeersOptions {
    let members = [1, 2].map(|id| (id, "127.0.0.1:1".to_owned())).into();
    PeersOptions { tls, patience: Duration::from_hours(1), ..PeersOptions::new(1, id, members) }
}

fn hello(from: u64, address: &str) -> PeerHello {
    PeerHello { cluster_id: 1, from, to: 1, address: address.into(), ..PeerHello::default() }
}

/// Returns a greeting and two frames with a message each.
fn frames(hello: PeerHello) -> BytesMut {
    let (mut out, message) = (BytesMut::new(), PeerFrame::Messages(vec!["?".into()]));
    for frame in [&PeerFrame::Hello(hello), &message, &message] {
        frame.encode(usize::MAX, &mut out).unwrap();
    }
    out
}

impl Victim {
    fn start(tls: Option<Tls>) -> Victim {
        let delivered = Arc::new(Mutex::new(Vec::new()));
        let record = Arc::clone(&delivered);
        let deliver = Arc::new(move |event| {
            if let Incoming::Messages { messages, .. } = event {
                record.lock().extend(messages);
            }
        });
        let (runtime, listener) =
            (tokio::runtime::Handle::current(), TcpListener::bind("127.0.0.1:0").unwrap());
        let peers = Peers::start(&runtime, listener, options(1, tls), deliver).unwrap();
        Victim { address: peers.address().to_string(), delivered, _peers: peers }
    }

    /// Sends bytes, and returns the number of delivered messages and the answer.
    async fn talk(&self, tls: Option<&Tls>, bytes: &[u8]) -> (usize, String) {
        let (mut stream, mut answer) =
            (Stream::connect(&self.address, tls).await.unwrap(), Vec::new());
        // It may close before it has read everything.
        let _ = (stream.write_all(bytes).await, stream.shutdown().await);
        let _ = stream.read_to_end(&mut answer).await;
        (self.delivered.lock().drain(..).count(), String::from_utf8_lossy(&answer).into_owned())
    }
}

#[tokio::test]
async fn a_greeting_must_fit_its_certificate() {
    let pki = Pki::new();
    let victim = Victim::start(Some(pki.node(1)));
    let [two, three] = [2, 3].map(|id| pki.node(id));
    let client = pki.tls(&Subject { id: Some(2), ..Subject::local(Role::Client, "client") });
    let far = Subject { hosts: vec!["127.0.0.9".into()], ..Subject::local(Role::Node, "far") };
    let far = pki.tls(&far);
    for (tls, hello, reason) in [
        (None, hello(2, ""), "TLS only"),
        (Some(&three), hello(2, ""), "is for number 3, not 2"),
        (Some(&client), hello(2, ""), "has the role client, not node"),
        (Some(&client), hello(0, ""), "node 0 is no other member"),
        (Some(&far), hello(2, "127.0.0.9:1"), "not for 127.0.0.1:1"),
        (Some(&three), hello(3, "127.0.0.9:1"), "not for 127.0.0.9:1"),
        (Some(&two), PeerHello { cluster_id: 9, ..hello(2, "") }, "this is cluster 1, not 9"),
        (Some(&two), PeerHello { to: 3, ..hello(2, "") }, "this is node 1, not 3"),
    ] {
        let (delivered, answer) = victim.talk(tls, &frames(hello)).await;
        assert!(delivered == 0 && answer.contains(reason), "{answer}, not {reason}");
    }
    assert_eq!(victim.talk(Some(&two), &frames(hello(2, ""))).await.0, 2);
    assert_eq!(victim.talk(Some(&far), &frames(hello(7, "127.0.0.9:1"))).await.0, 2);
}

#[tokio::test]
async fn the_answering_node_must_prove_its_number_too() {
    let pki = Pki::new();
    let impostor = Victim::start(Some(pki.node(3)));
    let error = identify(&impostor.address, &options(2, Some(pki.node(2)))).await.unwrap_err();
    assert!(error.contains("is for number 3, not 1"), "{error}");
}

#[tokio::test]
async fn nothing_behind_a_damaged_frame_is_delivered() {
    let mut bytes = frames(hello(2, ""));
    // The message of the first of two frames of 15 bytes.
    let place = bytes.len() - 16;
    assert_eq!(std::mem::replace(&mut bytes[place], b'!'), b'?');
    assert_eq!(Victim::start(None).talk(None, &bytes).await.0, 0);
}

#[tokio::test]
async fn silent_callers_do_not_keep_a_member_out() {
    let (victim, mut crowd) = (Victim::start(None), Vec::new());
    for _ in 0..100 {
        crowd.push(TcpStream::connect(&victim.address).await.unwrap());
    }
    assert_eq!(victim.talk(None, &frames(hello(2, ""))).await.0, 2);
    assert!(crowd[0].read_u8().await.is_err(), "the oldest is closed");
}

#[tokio::test]
async fn all_members_of_a_large_cluster_may_be_greeting_at_once() {
    let (victim, mut crowd) = (Victim::start(None), Vec::new());
    (3..100).for_each(|node| victim._peers.meet(node, "127.0.0.1:1"));
    for _ in 0..100 {
        crowd.push(TcpStream::connect(&victim.address).await.unwrap());
    }
    assert_eq!(victim.talk(None, &frames(hello(2, ""))).await.0, 2);
    crowd[0].write_all(&frames(hello(3, "127.0.0.1:1"))).await.unwrap();
    assert!(crowd[0].read_u8().await.is_ok(), "the oldest is welcome");
}

#[test]
fn round_trips_are_timed_by_the_echoes_of_keep_alives() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let listeners = [1, 2].map(|id| (id, TcpListener::bind("127.0.0.1:0").unwrap()));
    let address = |(id, it): &(u64, TcpListener)| (*id, it.local_addr().unwrap().to_string());
    let members: BTreeMap<u64, String> = listeners.iter().map(address).collect();
    let [one, two] = listeners.map(|(id, listener)| {
        let options = PeersOptions::new(1, id, members.clone());
        Peers::<Bytes>::start(runtime.handle(), listener, options, Arc::new(drop)).unwrap()
    });
    // The age of a keep-alive without an echo would only grow.
    let mut before = None;
    testkit::wait_until("a time that stays", || {
        let now = one.round_trips().get(&2).copied();
        std::mem::replace(&mut before, now) == now && now.is_some()
    });
    drop(two);
    testkit::wait_until("it ends with the connections", || one.round_trips().is_empty());
}

#[tokio::test]
async fn only_a_node_that_has_announced_echoes_is_sent_them() {
    for (agent, is_echoed) in [("tinykv-net 0.1.1", false), ("tinykv-net 0.1.1 +echo", true)] {
        let callee = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let Victim { _peers: caller, .. } = Victim::start(None);
        caller.meet(3, &callee.local_addr().unwrap().to_string());
        let (mut socket, mut bytes) = (callee.accept().await.unwrap().0, BytesMut::new());
        let welcome = PeerHello { agent: agent.into(), ..hello(3, "127.0.0.1:1") };
        for frame in [PeerFrame::Welcome(welcome), PeerFrame::Alive] {
            frame.encode(usize::MAX, &mut bytes).unwrap();
        }
        socket.write_all_buf(&mut bytes).await.unwrap();
        caller.room(3).await;
        // The second message leaves after the keep-alive was read, and an echo would go before it.
        let mut frames = Vec::new();
        for message in ["one", "two"].map(Bytes::from) {
            assert!(caller.send(3, vec![message.clone()]).is_empty());
            while frames.last() != Some(&PeerFrame::Messages(vec![message.clone()])) {
                match PeerFrame::decode(&mut bytes, usize::MAX).unwrap() {
                    Some(frame) => frames.push(frame),
                    None => assert_ne!(socket.read_buf(&mut bytes).await.unwrap(), 0),
                }
            }
        }
        assert_eq!(frames.contains(&PeerFrame::Alive), is_echoed, "{frames:?}");
    }
}

#[tokio::test]
async fn only_nodes_that_have_merely_greeted_displace_each_other() {
    let victim = Victim::start(None);
    let greet = async |node| victim.talk(None, &frames(hello(node, "127.0.0.1:1"))).await;
    greet(3).await;
    (3..200).for_each(|node| victim._peers.meet(node, "127.0.0.1:1"));
    greet(4).await;
    for node in 1000..1070 {
        greet(node).await;
    }
    let known = Vec::from_iter(victim._peers.status().iter().map(|it| it.id));
    assert_eq!(known, Vec::from_iter((2..200).chain(1006..1070)));
}

#[tokio::test]
async fn a_node_that_is_gone_is_no_longer_dialled() {
    let Victim { _peers: peers, .. } = Victim::start(None);
    let known = || Vec::from_iter(peers.status().iter().map(|it| it.id));
    [3, 4].into_iter().for_each(|node| peers.meet(node, "127.0.0.1:1"));
    peers.are_members(&[3, 4]).unwrap();
    peers.forget_unless(|node| node == 4);
    assert_eq!(known(), [2, 4], "node 2 is in the configuration");
    peers.meet(3, "127.0.0.1:1");
    assert_eq!(known(), [2, 3, 4]);
}
