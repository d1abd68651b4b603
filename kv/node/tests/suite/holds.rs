//! Holds of atomic commands across regions, when leaders change, clocks differ or values are large.

use bytes::Bytes;
use engine::Cf;
use proto::outcome::{Failure, RequestError, Time};
use proto::peer::{RegionId, StoreId};
use proto::store::StoreMessage;
use raft::{Index, NodeId, ReadMode};
use tinykv_node::{Chunk, Command, Expiry, Read, Report, Request, Response, Write};

use crate::cluster::{Cluster, DEADLINE_TICKS, STORES, key};

/// Opens a region for each of these leaders.
fn led_by(leaders: &[u64]) -> Cluster {
    let mut cluster = Cluster::open(leaders.len() as u64, ReadMode::Quorum, None);
    cluster.sweeps = true;
    cluster.ticks(50);
    (1..).zip(leaders).for_each(|(region, to)| transfer(&mut cluster, region, *to));
    cluster
}

fn transfer(cluster: &mut Cluster, region: u64, to: u64) {
    let from = cluster.leader(region);
    cluster.raft_mut(from).transfer_leader(RegionId(region), NodeId(to)).unwrap();
    cluster.settle();
    assert_eq!(cluster.leader(region), to);
}

fn put(keys: impl IntoIterator<Item = String>, value: impl Into<Bytes>) -> Command {
    let value = value.into();
    let pairs = keys.into_iter().map(|key| (key.into(), value.clone())).collect();
    Write::PutMany { cf: Cf::Default, pairs, expiry: Expiry::Never }.into()
}

fn get(region: u64) -> Command {
    Read::Get { cf: Cf::Default, key: key(region).into() }.into()
}

/// Asks a store, and lets nobody work yet.
fn submit(cluster: &mut Cluster, store: u64, call: u64, commands: Vec<Command>) {
    cluster.node(store).request(Request::new(Chunk::from(commands).into(), DEADLINE_TICKS, call));
}

/// Settles while store 2 hears only of region 2, of which store 1 gets out one entry after `last`, to store 2 alone.
fn settle_partly(cluster: &mut Cluster, last: Index) {
    loop {
        STORES.into_iter().for_each(|store| cluster.drain(store));
        if cluster.messages.is_empty() {
            return;
        }
        for (from, to, message) in std::mem::take(&mut cluster.messages) {
            let has_take = cluster.raft(2).status(RegionId(2)).unwrap().last.index > last;
            let is_lost = match &message {
                StoreMessage::Peer(it) if it.region == RegionId(2) => {
                    from == 1 && (to == 3 || has_take)
                }
                StoreMessage::Peer(_) => from == 2 || to == 2,
                _ => false,
            };
            if !is_lost {
                cluster.node(to).step(StoreId(from), message);
            }
        }
    }
}

/// The pipeline is parked, and is proposed in the round in which store 2 wins.
#[test]
fn a_read_after_a_write_waits_for_a_hold_that_a_new_leader_inherits() {
    let mut cluster = led_by(&[1, 1, 1]);
    cluster.ask(1, Chunk::from(vec![put([1, 2, 3].map(key), "old")]));
    cluster.ticks(2);
    let last = cluster.raft(2).status(RegionId(2)).unwrap().last.index;
    submit(&mut cluster, 1, 1000, vec![put([1, 2, 3].map(key), "new")]);
    settle_partly(&mut cluster, last);
    submit(&mut cluster, 1, 1001, vec![get(3)]);
    settle_partly(&mut cluster, last);
    let new = Response::Value(Some("new".into()));
    assert_eq!(cluster.answers[&1001], Ok(vec![new.clone()]));

    cluster.node(2).report(Report::Disconnected(StoreId(1)));
    submit(&mut cluster, 2, 1002, vec![put([key(2) + "x"], ""), get(2)]);
    for _ in 0..100 {
        if !cluster.raft(2).is_leader(RegionId(2)) {
            STORES.into_iter().for_each(|store| cluster.node(store).tick());
            settle_partly(&mut cluster, last);
        }
    }
    assert!(cluster.raft(2).is_leader(RegionId(2)));
    cluster.until("it is answered", |it| it.answers.contains_key(&1002));
    assert_eq!(cluster.answers[&1002], Ok(vec![Response::Done, new]));
}

/// Lets ticks of 100 ms pass. The clock of store 1 is a minute fast.
fn pass(cluster: &mut Cluster, now: &mut Time, ticks: u64) {
    for _ in 0..ticks {
        *now = now.after_ms(100);
        for store in STORES {
            cluster.node(store).set_time(now.after_ms(if store == 1 { 60_000 } else { 0 }));
        }
        cluster.tick();
    }
}

#[test]
fn an_abandoned_hold_ends_by_the_time_of_its_own_region() {
    let (mut cluster, mut now) = (led_by(&[1, 2]), Time(0));
    cluster.link(&STORES);
    pass(&mut cluster, &mut now, 50);
    cluster.ask(1, Chunk::from(vec![put([key(1)], "old")]));
    transfer(&mut cluster, 1, 2);
    let time = |region| cluster.raft(2).time(RegionId(region));
    assert!(time(1) > time(2) + 50_000);

    cluster.loses_outcomes = Some(3);
    cluster.ask(3, Chunk::from(vec![put([1, 2].map(key), "new")]));
    pass(&mut cluster, &mut now, 1);
    cluster.silent = [3].into();
    let call = cluster.ask(2, Chunk::from(vec![get(1)]));
    assert!(!cluster.answers.contains_key(&call), "the key is held");
    pass(&mut cluster, &mut now, 30);
    assert_eq!(cluster.answers.get(&call), Some(&Ok(vec![Response::Value(Some("old".into()))])));
}

#[test]
fn too_many_elements_are_refused_before_any_is_held() {
    let mut cluster = led_by(&[1, 1]);
    let element = |at: u64| (format!("{}-{at}", key(1 + at % 2)).into(), vec![0; 1 << 20].into());
    let (cf, pairs) = (types::layout::ELEMENTS, (0..9).map(element).collect());
    submit(&mut cluster, 1, 1000, vec![Write::PutMany { cf, pairs, expiry: Expiry::Never }.into()]);
    // No message is delivered, so nothing can be held.
    cluster.drain(1);
    assert!(matches!(cluster.answers.get(&1000), Some(Err(RequestError::Refused(_)))));
}

#[test]
fn a_take_whose_values_fit_no_message_is_refused_and_frees_its_keys() {
    let mut cluster = led_by(&[1, 2]);
    let large: Vec<String> = (0..57).map(|at| format!("{}-{at}", key(2))).collect();
    for key in &large {
        let call = cluster.ask(2, Chunk::from(vec![put([key.clone()], vec![0; 1 << 20])]));
        assert_eq!(cluster.answers[&call], Ok(vec![Response::Done]));
    }
    let keys = large.into_iter().chain([key(1)]).map(Bytes::from).collect();
    submit(&mut cluster, 1, 1000, vec![Write::Delete { cf: Cf::Default, keys }.into()]);
    // Without ticks, `settle` would never end if it began again and again.
    (0..40).for_each(|_| _ = cluster.round());
    let refusal = Response::Failed(Failure::TooMuch { limit: 56 << 20 });
    assert_eq!(cluster.answers.get(&1000), Some(&Ok(vec![refusal])));
    let call = cluster.ask(1, Chunk::from(vec![get(1)]));
    assert_eq!(cluster.answers.get(&call), Some(&Ok(vec![Response::Value(None)])));
}
