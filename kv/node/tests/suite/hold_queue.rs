//! Requests that wait for keys which an atomic command over several regions holds.

use bytes::Bytes;
use engine::Cf;
use raft::ReadMode;
use tinykv_node::{Chunk, Expiry, Read, Request, Response, Write};

use crate::cluster::{Cluster, DEADLINE_TICKS, STORES, key};

fn put_both(value: u64) -> Chunk {
    let pairs = [1, 2].map(|region| (key(region).into(), value.to_string().into())).to_vec();
    Chunk::from(vec![Write::PutMany { cf: Cf::Default, pairs, expiry: Expiry::Never }.into()])
}

#[test]
fn commands_for_the_same_keys_are_served_in_their_order_without_a_tick() {
    let mut cluster = Cluster::open(2, ReadMode::Quorum, None);
    let call = cluster.ask(1, put_both(0));
    cluster.until("both regions serve", |cluster| cluster.answers.contains_key(&call));
    cluster.ticks(3);
    for store in STORES {
        let calls = 100 * store..100 * store + 20;
        for call in calls.clone() {
            cluster.node(store).request(Request::new(put_both(call).into(), DEADLINE_TICKS, call));
        }
        cluster.settle();
        for call in calls.clone() {
            assert_eq!(cluster.answers.get(&call), Some(&Ok(vec![Response::Done])), "call {call}");
        }
        let get = Read::Get { cf: Cf::Default, key: key(2).into() };
        let call = cluster.ask(store, Chunk::from(vec![get.into()]));
        let last = Bytes::from((calls.end - 1).to_string());
        assert_eq!(cluster.answers[&call], Ok(vec![Response::Value(Some(last))]));
    }
}
