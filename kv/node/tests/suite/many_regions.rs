//! Commands on keys of many regions: they are atomic, and take a number of rounds that does not grow with the regions.

use std::ops::RangeInclusive;

use bytes::Bytes;
use engine::Cf;
use proto::outcome::Time;
use raft::ReadMode;
use tinykv_node::{Chunk, Command, Expiry, Read, ReadDone, Report, Request, Response, Write};

use crate::cluster::{Cluster, DEADLINE_TICKS, STORES, key};

const CF: Cf = Cf::Default;

/// Opens a cluster in which the key of each region has the value "old".
fn cluster(regions: u64, announced: &[u64]) -> Cluster {
    let mut cluster = Cluster::open(regions, ReadMode::Quorum, None);
    cluster.link(announced);
    let call = cluster.ask(1, Chunk::from(vec![put(1..=regions, "old")]));
    cluster.until("all regions serve", |it| it.answers.contains_key(&call));
    cluster.ticks(3);
    cluster
}

fn put(regions: impl IntoIterator<Item = u64>, value: &'static str) -> Command {
    let pairs = regions.into_iter().map(|it| (key(it).into(), value.into())).collect();
    Write::PutMany { cf: CF, pairs, expiry: Expiry::Never }.into()
}

fn get(regions: RangeInclusive<u64>) -> Command {
    Read::GetMany { cf: CF, keys: regions.map(|it| key(it).into()).collect() }.into()
}

fn values(values: &[&'static str]) -> Vec<Response> {
    vec![Response::Values(values.iter().map(|it| Some(Bytes::from(*it))).collect())]
}

fn submit(cluster: &mut Cluster, store: u64, call: u64, commands: Vec<Command>) {
    let chunk = Chunk { commands, is_atomic: true };
    cluster.node(store).request(Request::new(chunk.into(), DEADLINE_TICKS, call));
}

fn entries(cluster: &Cluster) -> u64 {
    STORES.iter().map(|store| cluster.raft(*store).metrics().entries_proposed).sum()
}

/// Runs a command without a tick. Returns its responses, the rounds of messages until then, and all entries that it takes.
fn cost(cluster: &mut Cluster, command: Command) -> (Vec<Response>, u64, u64) {
    let (before, mut rounds) = (entries(cluster), 0);
    submit(cluster, 1, 1000, vec![command]);
    while !cluster.answers.contains_key(&1000) {
        assert!(cluster.round() || cluster.answers.contains_key(&1000), "it waits for a tick");
        rounds += 1;
    }
    cluster.settle();
    (cluster.answers.remove(&1000).unwrap().unwrap(), rounds, entries(cluster) - before)
}

#[test]
fn a_read_takes_no_entry_and_the_rounds_of_a_get() {
    let (responses, rounds, entries) = cost(&mut cluster(60, &STORES), get(1..=60));
    assert_eq!((responses, entries), (values(&["old"; 60]), 0));
    assert!(rounds <= 5, "{rounds} rounds");
}

#[test]
fn a_write_of_sixty_regions_takes_four_steps() {
    let mut cluster = cluster(60, &STORES);
    let (responses, rounds, _) = cost(&mut cluster, put(1..=60, "new"));
    assert_eq!(responses, [Response::Done]);
    assert!(rounds <= 17, "{rounds} rounds");
    assert_eq!(cost(&mut cluster, get(1..=60)).0, values(&["new"; 60]));
}

#[test]
fn beside_an_older_store_keys_are_held_region_by_region() {
    let (responses, rounds, entries) = cost(&mut cluster(20, &[1, 2]), get(1..=20));
    assert_eq!(responses, values(&["old"; 20]));
    assert!(rounds >= 40 && entries >= 40, "{rounds} rounds, {entries} entries");
}

/// Returns a cluster of two regions, and a store that leads neither.
fn with_follower() -> (Cluster, u64) {
    let cluster = cluster(2, &STORES);
    let follower = STORES.into_iter().find(|it| ![1, 2].map(|id| cluster.leader(id)).contains(it));
    (cluster, follower.unwrap())
}

#[test]
fn a_store_that_lags_does_not_answer_with_its_stale_copies() {
    let range = Write::DeleteRange { cf: CF, start: key(2).into(), end: None };
    let delete = Write::Delete { cf: CF, keys: vec![key(2).into()] };
    let writes = [(put([2], "new"), Some("new")), (range.into(), None), (delete.into(), None)];
    for (write, value) in writes {
        let (mut cluster, lagging) = with_follower();
        cluster.starved.insert(lagging);
        let call = cluster.ask(cluster.leader(2), Chunk::from(vec![write]));
        assert!(cluster.answers[&call].is_ok());
        let call = cluster.ask(lagging, Chunk::from(vec![get(1..=2)]));
        cluster.starved.clear();
        cluster.until("it catches up", |it| it.answers.contains_key(&call));
        let expected = Response::Values(vec![Some("old".into()), value.map(Bytes::from)]);
        assert_eq!(cluster.answers[&call], Ok(vec![expected]));
    }
}

/// Reads two regions, and writes keys after each round of copies, of which the first ones take `ticks`. Returns the answer, the entries
/// that the read took, and the most ticks that a write waited.
fn read_beside_writes(written: &[u64], ticks: &[u64]) -> (Vec<Response>, u64, u64) {
    let (mut cluster, store) = with_follower();
    let (before, mut writes, mut waited) = (entries(&cluster), Vec::new(), 0);
    cluster.held_reads = Some(Vec::new());
    let call = cluster.ask(store, Chunk::from(vec![get(1..=2)]));
    for (round, value) in ["1", "2", "3", "4", "5", "6", "7"].into_iter().enumerate() {
        let copies = cluster.held_reads.replace(Vec::new()).unwrap();
        for region in written.iter().filter(|_| !copies.is_empty()) {
            writes.push(
                cluster.ask(cluster.leader(*region), Chunk::from(vec![put([*region], value)])),
            );
        }
        for tick in 1..=ticks.get(round).copied().unwrap_or(0) {
            if writes.iter().any(|call| !cluster.answers.contains_key(call)) {
                waited = waited.max(tick);
            }
            cluster.tick();
        }
        for (store, copy) in copies {
            let ReadDone::Report(result) = copy.run(Time(0)) else { panic!("it is a part") };
            cluster.node(store).report(Report::Read(result));
        }
        cluster.settle();
    }
    assert!(writes.iter().all(|call| cluster.answers.get(call) == Some(&Ok(vec![Response::Done]))));
    let entries = entries(&cluster) - before - writes.len() as u64;
    (cluster.answers[&call].clone().unwrap(), entries, waited)
}

#[test]
fn one_region_that_is_written_all_the_time_costs_a_read_no_entry() {
    assert_eq!(read_beside_writes(&[2], &[]), (values(&["old", "1"]), 0, 0));
}

#[test]
fn writes_of_two_regions_wait_for_a_read_that_they_keep_disturbing() {
    assert_eq!(read_beside_writes(&[1, 2], &[]), (values(&["3", "3"]), 0, 0));
}

#[test]
fn writes_pass_a_read_that_stalls() {
    assert_eq!(read_beside_writes(&[1, 2], &[0, 0, 0, 15]), (values(&["4", "4"]), 0, 10));
}

#[test]
fn a_read_that_does_not_finish_holds_its_keys() {
    let (responses, entries, _) = read_beside_writes(&[1, 2], &[10, 10]);
    assert_eq!(responses, values(&["2", "2"]));
    assert!(entries > 0);
}

#[test]
fn a_read_that_resorts_to_holds_does_not_wait_for_its_own_pins() {
    let (responses, entries, _) = read_beside_writes(&[1, 2], &[0, 0, 12, 9]);
    assert_eq!(responses, values(&["4", "4"]));
    assert!(entries > 0);
}

/// Each store begins in a region of its own, and then asks for the same ones as the others.
#[test]
fn writes_that_meet_in_later_regions_do_not_wait_for_each_other_in_a_circle() {
    let mut cluster = cluster(12, &STORES);
    let add = |region| Write::Add { cf: Cf::Lock, key: key(region).into(), delta: 1 }.into();
    for turn in 0..10 {
        for store in STORES {
            let commands = [store].into_iter().chain(4..=12).map(add).collect();
            submit(&mut cluster, store, 1000 + store, commands);
            for _ in 0..turn % 5 {
                cluster.round();
            }
        }
        cluster.settle();
        let mut counts = STORES.map(|store| {
            let responses = cluster.answers.remove(&(1000 + store)).expect("no tick is needed");
            let responses = responses.unwrap();
            assert!(responses[1..].iter().all(|it| *it == responses[1]), "{responses:?}");
            let Response::Integer(count) = responses[1] else { panic!("{responses:?}") };
            count
        });
        counts.sort_unstable();
        assert_eq!(counts, [1, 2, 3].map(|count| 3 * turn + count));
    }
}
