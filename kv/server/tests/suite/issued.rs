//! Whose reports of issued timestamps a store believes.

use std::io::Write as _;

use bytes::BytesMut;
use proto::frame::SizeLimits;
use proto::txn::{Read, ReadPoint, Timestamp};
use proto::{Error, Request, Response, issued};

use crate::regions::Native;
use crate::support::cluster::Cluster;

/// A tick between a report and its request makes the store ask the scheduler, so each is tried several times.
const ATTEMPTS: usize = 20;

/// Reports a timestamp, and reads at it.
fn read_at(client: &mut Native, ts: Timestamp) -> Result<Response, Error> {
    let mut report = BytesMut::new();
    issued::encode(ts, SizeLimits::of_frame(1 << 10), &mut report).unwrap();
    client.socket.write_all(&report).unwrap();
    client.call(Request::TxnRead(Read::Get { key: "k".into(), point: ReadPoint::at(ts) }))
}

#[test]
fn only_an_unrestricted_user_is_believed() {
    let cluster = Cluster::start_scheduled(1, 1, &[]);
    cluster.wait_ready(1);
    let (mut client, future) = (Native::connect(&cluster, 1), Timestamp(1 << 62));
    client.socket.set_nodelay(true).unwrap();
    assert!((0..ATTEMPTS).any(|_| read_at(&mut client, future).is_ok()));
    cluster.client(1).expect("ACL SETUSER default -flushall", "OK");
    for _ in 0..ATTEMPTS {
        let refusal = read_at(&mut client, future.next()).unwrap_err();
        assert!(refusal.message.contains("is in the future"), "{refusal}");
    }
}
