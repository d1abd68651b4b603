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

/// A collection's header and elements are in two column families.
#[test]
fn a_chunk_visits_each_region_once_whatever_its_column_families() {
    let mut cluster = Cluster::hibernating(2, ReadMode::Quorum);
    let entries = |it: &Cluster| STORES.map(|store| it.raft(store).metrics().entries_proposed);
    let put = |cf, region| {
        Write::Put { cf, key: key(region).into(), value: Bytes::new(), expiry: Expiry::Never }
            .into()
    };
    let commands = [Cf::Default, Cf::Write].map(|cf| [put(cf, 1), put(cf, 2)]).concat();
    let call = cluster.ask(1, Chunk { commands, is_atomic: true });
    assert_eq!(cluster.answers[&call], Ok(vec![Response::Done; 4]));
    assert_eq!(entries(&cluster).iter().sum::<u64>(), 6, "two takes, a decision, three to settle");
}
