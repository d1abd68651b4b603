//! Requests that wait for keys which an atomic command over several regions holds.

use bytes::Bytes;
use engine::Cf;
use proto::outcome::{RequestError, Time};
use proto::peer::{RegionId, StoreId};
use raft::ReadMode;
use tinykv_node::{Chunk, Expiry, Read, Report, Request, Response, Write};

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

/// Lets a store that leads nothing hold a key and hear no more of it. Returns the ticks of 100 ms for which a read of
/// the key waits. `befall` gets that store and the key's leader.
fn ticks_held(befall: fn(&mut Cluster, u64, u64)) -> u64 {
    let mut cluster = Cluster::open(2, ReadMode::Quorum, None);
    cluster.sweeps = true;
    cluster.link(&STORES);
    let mut now = Time(0);
    let mut tick = |cluster: &mut Cluster| {
        now = now.after_ms(100);
        STORES.into_iter().for_each(|store| cluster.node(store).set_time(now));
        cluster.tick();
    };
    (0..50).for_each(|_| tick(&mut cluster));
    let leaders = [1, 2].map(|region| cluster.leader(region));
    let coordinator = STORES.into_iter().find(|store| !leaders.contains(store)).unwrap();
    cluster.loses_outcomes = Some(coordinator);
    cluster.ask(coordinator, put_both(0));
    tick(&mut cluster);
    befall(&mut cluster, coordinator, leaders[0]);
    let get = Read::Get { cf: Cf::Default, key: key(1).into() };
    let call = cluster.ask(leaders[0], Chunk::from(vec![get.into()]));
    let ticks = (1..150).find(|_| {
        tick(&mut cluster);
        cluster.answers.contains_key(&call)
    });
    assert_eq!(cluster.answers.get(&call), Some(&Ok(vec![Response::Value(None)])));
    ticks.unwrap()
}

/// A client waits for five seconds.
#[test]
fn the_holds_of_a_silent_or_restarted_store_end_before_requests_time_out() {
    let silent = ticks_held(|cluster, coordinator, _| cluster.silent = [coordinator].into());
    let restarted = ticks_held(|cluster, coordinator, leader| {
        let (store, peer) = (StoreId(coordinator), String::new());
        cluster.node(leader).report(Report::Disconnected(store));
        cluster.node(leader).report(Report::Connected { store, native: None, peer });
    });
    assert!((9..25).contains(&silent) && (9..25).contains(&restarted), "{silent}, {restarted}");
}

/// Its sender would settle with the next leader, and never learn of a hold that this store took later.
#[test]
fn a_waiting_write_leaves_the_queue_with_the_leadership() {
    let mut cluster = Cluster::open(2, ReadMode::Quorum, None);
    cluster.ticks(50);
    let leader = cluster.leader(1);
    let coordinator = leader % 3 + 1;
    cluster.loses_outcomes = Some(coordinator);
    cluster.ask(coordinator, put_both(0));
    let delete = Write::Delete { cf: Cf::Default, keys: vec![key(1).into()] };
    let call = cluster.ask(coordinator % 3 + 1, Chunk::from(vec![delete.into()]));
    assert!(!cluster.answers.contains_key(&call) && cluster.node(leader).has_requests());
    cluster.node(leader).hand_over();
    cluster.settle();
    assert!(cluster.leader(1) != leader && !cluster.node(leader).has_requests());
}

/// A decided chunk cannot be settled for as long as one of its regions is lost.
#[test]
fn keys_expire_while_a_chunk_waits_for_a_lost_region() {
    let mut cluster = Cluster::open(2, ReadMode::Quorum, None);
    cluster.sweeps = true;
    cluster.ticks(50);
    let (store, entries) =
        (cluster.leader(1), |it: &Cluster, store| it.raft(store).readable_index(RegionId(1)).0);
    let before = entries(&cluster, store);
    cluster.node(store).request(Request::new(put_both(0).into(), DEADLINE_TICKS, 1000));
    let is_decided = (0..100).any(|_| cluster.round() && entries(&cluster, store) == before + 2);
    assert!(is_decided);
    cluster.severed = Some(RegionId(2));
    cluster.ticks(u64::from(DEADLINE_TICKS) + 10);
    assert!(matches!(cluster.answers[&1000], Err(RequestError::Undetermined(_))));
    let (key, expiry) = (format!("{}-brief", key(1)).into(), Expiry::At(Time(1000)));
    cluster.ask(
        store,
        Chunk::from(vec![Write::Put { cf: Cf::Default, key, value: "".into(), expiry }.into()]),
    );
    let before = entries(&cluster, store);
    STORES.into_iter().for_each(|store| cluster.node(store).set_time(Time(5000)));
    cluster.ticks(20);
    assert_eq!(entries(&cluster, store), before + 1, "the removal of the expired key");
}

#[test]
fn a_slow_store_keeps_its_holds() {
    let ticks = ticks_held(|_, _, _| ());
    assert!(ticks >= 95, "{ticks}");
}
