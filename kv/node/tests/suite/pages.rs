//! Walks over many regions list every key, and read each only a few times.

use std::collections::BTreeSet;

use bytes::Bytes;
use engine::Cf;
use proto::outcome::Time;
use raft::ReadMode;
use tinykv_node::{Chunk, Cursor, Expiry, Read, ReadDone, Report, Request, Response, Walk, Write};

use crate::cluster::{Cluster, DEADLINE_TICKS, STORES, key};
use crate::hibernation::put;

const CF: Cf = Cf::Default;
const REGIONS: u64 = 40;

/// The level that skips the part of a key which names its region.
const INTERLEAVED: u64 = 4;

fn filled(keys_of: impl Fn(u64) -> u64) -> (Cluster, BTreeSet<Bytes>) {
    let mut cluster = Cluster::open(REGIONS, ReadMode::Quorum, None);
    cluster.link(&STORES);
    let name = |region: u64, number: u64| {
        Bytes::from(format!("{}{:05}", key(region), (number * 7919 + region * 31) % 100_000))
    };
    let names = |region| (0..keys_of(region)).map(move |number| name(region, number));
    let keys: BTreeSet<Bytes> = (1..=REGIONS).flat_map(names).collect();
    let pairs = keys.iter().map(|key| (key.clone(), Bytes::new())).collect();
    let put = Write::PutMany { cf: CF, pairs, expiry: Expiry::Never };
    let call = cluster.ask(1, Chunk::from(vec![put.into()]));
    cluster.until("the keys are written", |it| it.answers.contains_key(&call));
    (cluster, keys)
}

/// Walks over all keys. Returns the pages, and the number of times that a region was read.
fn walk(cluster: &mut Cluster, level: u64, keys_max: usize) -> (Vec<Vec<Bytes>>, usize) {
    let (mut pages, mut reads, mut next) = (Vec::new(), 0, Some(Cursor::begin(level)));
    while let Some(cursor) = next {
        let walk = Walk {
            cf: CF,
            start: Bytes::new(),
            end: None,
            cursor,
            keys_max,
            bytes_max: usize::MAX,
        };
        cluster.held_reads = Some(Vec::new());
        let call = cluster.ask(1, Chunk::from(vec![Read::Walk(walk).into()]));
        while let Some((_, task)) = cluster.held_reads.as_mut().unwrap().pop() {
            let ReadDone::Report(result) = task.run(Time(0)) else { panic!("it is a part") };
            reads += 1;
            cluster.node(1).report(Report::Read(result));
            cluster.settle();
        }
        let Ok([Response::Page { pairs, has_more }]) = cluster.answers[&call].as_deref() else {
            panic!("{:?}", cluster.answers[&call]);
        };
        let mut keys: Vec<Bytes> = pairs.iter().map(|(key, _)| key.clone()).collect();
        next = keys.pop_if(|_| *has_more).map(|key| cursor.of(&key));
        pages.push(keys);
    }
    (pages, reads)
}

#[test]
fn small_pages_do_not_ask_every_region_for_each_few_keys() {
    let (mut cluster, keys) = filled(|_| 50);
    let (pages, reads) = walk(&mut cluster, INTERLEAVED, 10);
    assert_eq!(BTreeSet::from_iter(pages.concat()), keys);
    assert!(reads <= keys.len() / 3, "{reads} reads for {} keys", keys.len());
}

#[test]
fn pages_are_full_however_the_keys_are_spread() {
    let spreads: [fn(u64) -> u64; 3] =
        [|_| 50, |region| if region % 13 == 0 { 600 } else { 1 }, |region| region * region / 10];
    for (spread, keys_of) in spreads.into_iter().enumerate() {
        let (mut cluster, keys) = filled(keys_of);
        for level in [0, INTERLEAVED] {
            let (pages, _) = walk(&mut cluster, level, 400);
            let (lens, all) = (Vec::from_iter(pages.iter().map(Vec::len)), pages.concat());
            let is_full = |len: &usize| (400..420).contains(len);
            assert!(lens[..lens.len() - 1].iter().all(is_full), "{spread}, {level}: {lens:?}");
            assert_eq!((all.len(), BTreeSet::from_iter(all)), (keys.len(), keys.clone()));
        }
    }
}

/// Ticks and heartbeats would wait for the whole round.
#[test]
fn a_round_routes_a_bounded_number_of_requests() {
    let mut cluster = Cluster::open(1, ReadMode::Quorum, None);
    let call = cluster.ask(1, put(1, "old"));
    cluster.until("it is written", |it| it.answers.contains_key(&call));
    let follower = cluster.leader(1) % 3 + 1;
    let node = cluster.node(follower);
    for call in 0..3000 {
        node.request(Request::new(put(1, "new").into(), DEADLINE_TICKS, call));
    }
    let mut forwarded = || {
        drop(node.ready());
        node.summary().unwrap().counts.forwarded_writes
    };
    let (first, last) = (forwarded(), (0..3).map(|_| forwarded()).max().unwrap());
    assert!(first <= 1025 && last >= 3000, "{first}, and then {last}");
}
