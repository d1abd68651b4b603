//! Regions of which nothing is asked hibernate, and wake when something is.

use bytes::Bytes;
use engine::{Cf, Direction};
use proto::admin;
use proto::outcome::Outcome;
use proto::peer::{RegionId, StoreId};
use raft::ReadMode;
use raftstore::{KeySpan, Proposal};
use tinykv_node::{Chunk, Expiry, Op, Read, Report, RequestError, Response, Scan, Write};

use crate::cluster::{CHECK_TICKS, Cluster, DEADLINE_TICKS, HIBERNATE_TICKS, STORES, key};
use crate::heap;

pub(crate) fn put(region: u64, value: &'static str) -> Chunk {
    let (key, value) = (Bytes::from(key(region)), Bytes::from_static(value.as_bytes()));
    Chunk::from(vec![Write::Put { cf: Cf::Default, key, value, expiry: Expiry::Never }.into()])
}

pub(crate) fn get(region: u64) -> Chunk {
    Chunk::from(vec![Read::Get { cf: Cf::Default, key: Bytes::from(key(region)) }.into()])
}

/// A page of all keys.
fn scan() -> Scan {
    Scan {
        cf: Cf::Default,
        start: Bytes::new(),
        end: None,
        direction: Direction::Forward,
        keys_only: false,
        pairs_max: 10,
        bytes_max: 1000,
    }
}

pub(crate) fn found(value: &'static str) -> Outcome {
    Ok(vec![Response::Value(Some(Bytes::from_static(value.as_bytes())))])
}

fn others(of: u64) -> [u64; 2] {
    let others: Vec<u64> = STORES.into_iter().filter(|store| *store != of).collect();
    others.try_into().unwrap()
}

#[test]
fn idle_regions_send_nothing_and_a_write_wakes_one() {
    let regions = 1000;
    let mut cluster = Cluster::hibernating(regions, ReadMode::Lease);
    let before = cluster.peer_messages;
    cluster.ticks(100);
    let questions = |ticks: u64| 3 * 2 * ticks * regions / CHECK_TICKS;
    let sent = cluster.peer_messages - before;
    assert_eq!(sent, questions(100), "in a hundred ticks, all of them about membership");
    let leader = cluster.leader(500);
    let call = cluster.ask(others(leader)[0], put(500, "v"));
    assert!(cluster.answers[&call].is_ok(), "{:?}", cluster.answers[&call]);
    for store in STORES {
        assert_eq!(cluster.hibernating_on(store), regions - 1, "on store {store}");
        assert!(!cluster.raft(store).hibernates(RegionId(500)));
    }
    let before = cluster.peer_messages;
    cluster.ticks(2);
    let sent = cluster.peer_messages - before - questions(2);
    assert!(sent <= 8, "one region's heartbeats with their answers, not {sent} messages");
    cluster.ticks(2 * u64::from(HIBERNATE_TICKS));
    for store in STORES {
        assert_eq!(cluster.hibernating_on(store), regions, "on store {store}");
    }
}

#[test]
fn an_idle_region_takes_at_most_three_kib_of_a_node() {
    let regions = 1000;
    let mut cluster = Cluster::hibernating(regions, ReadMode::Quorum);
    for store in STORES {
        let bytes = cluster.end(store, heap::bytes_of) / regions as usize;
        assert!(bytes <= 3 << 10, "{bytes} bytes a region on store {store}");
    }
}

#[test]
fn every_kind_of_request_wakes() {
    let read = |cluster: &mut Cluster, store: u64| cluster.ask(store, get(1));
    let write = |cluster: &mut Cluster, store: u64| cluster.ask(store, put(1, "v"));
    let remove = |cluster: &mut Cluster, store: u64| {
        cluster.ask(store, Op::Admin(admin::Request::RemovePeer { region: 1, store: 9 }))
    };
    let asks: [fn(&mut Cluster, u64) -> u64; 3] = [read, write, remove];
    for ask in asks {
        let mut cluster = Cluster::hibernating(2, ReadMode::Lease);
        for follower in [false, true] {
            let leader = cluster.leader(1);
            let store = if follower { others(leader)[0] } else { leader };
            ask(&mut cluster, store);
            cluster.ticks(2);
            for store in STORES {
                assert!(!cluster.raft(store).hibernates(RegionId(1)), "on store {store}");
                assert!(cluster.raft(store).hibernates(RegionId(2)), "on store {store}");
            }
            cluster.ticks(2 * u64::from(HIBERNATE_TICKS));
            assert_eq!(cluster.hibernating_on(leader), 2);
        }
    }
}

#[test]
fn a_region_stays_awake_while_a_follower_lacks_entries() {
    let mut cluster = Cluster::hibernating(1, ReadMode::Lease);
    let leader = cluster.leader(1);
    let [far, near] = others(leader);
    cluster.starved.insert(far);
    let call = cluster.ask(leader, put(1, "v"));
    assert!(cluster.answers[&call].is_ok());
    cluster.ticks(5 * u64::from(HIBERNATE_TICKS));
    assert!(!cluster.raft(leader).hibernates(RegionId(1)));
    cluster.starved.clear();
    cluster.until("the follower catches up", |cluster| {
        cluster.raft(far).readable_index(RegionId(1))
            == cluster.raft(near).readable_index(RegionId(1))
    });
    cluster.until("all hibernate", |cluster| {
        STORES.iter().all(|store| cluster.hibernating_on(*store) == 1)
    });
}

#[test]
fn a_region_stays_awake_while_a_follower_is_away() {
    let mut cluster = Cluster::hibernating(1, ReadMode::Lease);
    let leader = cluster.leader(1);
    let call = cluster.ask(leader, put(1, "v"));
    assert!(cluster.answers[&call].is_ok());
    cluster.silent.insert(others(leader)[0]);
    cluster.ticks(5 * u64::from(HIBERNATE_TICKS));
    assert!(!cluster.raft(leader).hibernates(RegionId(1)));
}

#[test]
fn a_leader_that_hibernated_does_not_read_by_an_old_lease() {
    for reads in [ReadMode::Quorum, ReadMode::Lease] {
        let mut cluster = Cluster::hibernating(1, reads);
        let old = cluster.leader(1);
        cluster.silent.insert(old);
        let [one, other] = others(old);
        // It is lost with the leader, and wakes the followers.
        cluster.ask(one, put(1, "lost"));
        cluster.until("another store leads", |cluster| cluster.leader(1) != old);
        let call = cluster.ask(other, put(1, "new"));
        cluster.until("it is written", |cluster| cluster.answers.contains_key(&call));
        assert!(cluster.raft(old).hibernates(RegionId(1)), "nothing has told it");
        let call = cluster.ask(old, get(1));
        cluster.ticks(9);
        assert_eq!(cluster.answers.get(&call), None, "nobody confirms that it leads");
        cluster.silent.clear();
        cluster.until("it is read", |cluster| cluster.answers.contains_key(&call));
        assert_eq!(cluster.answers[&call], found("new"));
    }
}

#[test]
fn a_request_finds_a_new_leader_in_the_time_of_an_election() {
    for follower in [0, 1] {
        for asked in [put(1, "lost").into(), get(1).into(), Op::Scan(scan())] {
            let mut cluster = Cluster::hibernating(1, ReadMode::Lease);
            let old = cluster.leader(1);
            cluster.silent.insert(old);
            cluster.ticks(100);
            let all = others(old).map(|store| cluster.hibernating_on(store));
            assert_eq!(all, [1, 1], "nobody needs a leader");
            cluster.ask(others(old)[follower], asked);
            let ticks = cluster.until("another store leads", |cluster| cluster.leader(1) != old);
            assert!((10..=20).contains(&ticks), "it takes {ticks} ticks");
        }
    }
}

#[test]
fn a_lost_connection_to_the_leader_wakes() {
    let mut cluster = Cluster::hibernating(3, ReadMode::Lease);
    let old = cluster.leader(1);
    cluster.silent.insert(old);
    for store in others(old) {
        cluster.node(store).report(Report::Disconnected(StoreId(old)));
    }
    cluster.settle();
    // Those that another store leads wait for its followers, of which one is away.
    cluster.until("another store leads", |cluster| cluster.leader(1) != old);
    let call = cluster.ask(others(old)[0], put(1, "v"));
    assert!(cluster.answers[&call].is_ok());
}

/// Nobody wakes a region to find out whether it serves.
#[test]
fn a_leader_is_ready_while_a_majority_is_connected() {
    let mut cluster = Cluster::hibernating(1, ReadMode::Lease);
    let leader = cluster.leader(1);
    let is_ready = |cluster: &mut Cluster| cluster.node(leader).status().unwrap().unready.is_none();
    assert!(is_ready(&mut cluster));
    for (store, expected) in others(leader).into_iter().zip([true, false]) {
        cluster.node(leader).report(Report::Disconnected(StoreId(store)));
        assert_eq!(is_ready(&mut cluster), expected);
    }
}

/// The summary keeps its verdict between calls, so each kind of change must reach it.
#[test]
fn a_summary_agrees_with_the_status_through_lost_connections_and_an_election() {
    let mut cluster = Cluster::hibernating(1, ReadMode::Lease);
    let old = cluster.leader(1);
    let [store, other] = others(old);
    let mut verdicts = Vec::new();
    let mut compare = |cluster: &mut Cluster| {
        let (summary, status) =
            (cluster.node(store).summary().unwrap(), cluster.node(store).status().unwrap());
        assert_eq!((&summary.unready, summary.raft), (&status.unready, status.raft));
        assert!(summary.regions.is_empty());
        verdicts.push(summary.unready.is_none());
    };
    compare(&mut cluster);
    cluster.silent.insert(old);
    for store in [store, other] {
        cluster.node(store).report(Report::Disconnected(StoreId(old)));
    }
    for _ in 0..100 {
        compare(&mut cluster);
        cluster.tick();
    }
    verdicts.dedup();
    assert_eq!(verdicts, [true, false, true]);
}

#[test]
fn a_lost_connection_in_one_direction_deposes_nobody() {
    let mut cluster = Cluster::hibernating(1, ReadMode::Lease);
    let leader = cluster.leader(1);
    let term = cluster.raft(leader).status(RegionId(1)).unwrap().term;
    for store in others(leader) {
        cluster.mute = Some((store, leader));
        cluster.node(store).report(Report::Disconnected(StoreId(leader)));
        cluster.settle();
        cluster.mute = None;
        cluster.ticks(100);
        let status = cluster.raft(leader).status(RegionId(1)).unwrap();
        assert_eq!((cluster.leader(1), status.term), (leader, term), "nobody else was elected");
    }
}

#[test]
fn a_leader_that_is_asked_after_goes_on() {
    let mut cluster = Cluster::hibernating(1, ReadMode::Lease);
    let leader = cluster.leader(1);
    let term = cluster.raft(leader).status(RegionId(1)).unwrap().term;
    for store in others(leader) {
        for _ in 0..3 {
            cluster.ticks(50);
            cluster.raft_mut(store).wake(RegionId(1));
            cluster.ticks(50);
        }
    }
    let status = cluster.raft(leader).status(RegionId(1)).unwrap();
    assert_eq!((cluster.leader(1), status.term), (leader, term), "nobody else was elected");
    assert_eq!(cluster.hibernating_on(leader), 1);
}

#[test]
fn a_peer_that_was_removed_in_its_sleep_learns_of_it() {
    let mut cluster = Cluster::hibernating(1, ReadMode::Lease);
    let leader = cluster.leader(1);
    let [gone, stays] = others(leader);
    cluster.silent.insert(gone);
    let remove = admin::Request::RemovePeer { region: 1, store: gone };
    let call = cluster.ask(leader, Op::Admin(remove));
    cluster.until("it is removed", |cluster| cluster.answers.contains_key(&call));
    assert!(cluster.answers[&call].is_ok(), "{:?}", cluster.answers[&call]);
    assert!(cluster.raft(gone).hibernates(RegionId(1)));
    cluster.silent.clear();
    cluster.until("the others hibernate", |cluster| {
        [leader, stays].iter().all(|store| cluster.hibernating_on(*store) == 1)
    });
    cluster.ticks(CHECK_TICKS);
    assert_eq!(cluster.raft(gone).region(RegionId(1)), None);
    assert_eq!(cluster.hibernating_on(leader), 1, "that woke nobody");
}

#[test]
fn a_store_that_is_cut_off_does_not_serve_after_it_wakes() {
    let mut cluster = Cluster::hibernating(1, ReadMode::Lease);
    let leader = cluster.leader(1);
    cluster.silent.insert(leader);
    let call = cluster.ask(leader, put(1, "v"));
    cluster.ticks(u64::from(DEADLINE_TICKS) + 5);
    assert!(matches!(cluster.answers[&call], Err(RequestError::Undetermined(_))));
    assert!(!cluster.raft(leader).is_leader(RegionId(1)), "it steps down without a majority");
}

#[test]
fn a_region_gives_back_the_memory_of_a_burst_of_writes() {
    let bytes_after = |burst: u64| {
        let mut cluster = Cluster::open(1, ReadMode::Quorum, None);
        cluster.link(&STORES);
        cluster.until("it is led", |it| {
            STORES.iter().any(|store| it.raft(*store).is_leader(RegionId(1)))
        });
        let leader = cluster.leader(1);
        for tag in 0..burst {
            let region = cluster.raft(leader).region(RegionId(1)).unwrap();
            let (epoch, keys) = (region.epoch, KeySpan::none_in(region));
            let (command, local) = (Bytes::new(), None);
            let proposal = Proposal {
                tag: u64::MAX - tag,
                region: RegionId(1),
                epoch,
                keys,
                command,
                local,
                deadline_ticks: 100,
            };
            cluster.raft_mut(leader).propose(proposal);
        }
        cluster.until("it hibernates", |it| it.hibernating_on(leader) == 1);
        cluster.end(leader, heap::bytes_of)
    };
    let (few, many) = (bytes_after(10), bytes_after(1000));
    assert!(many < few + 10_000, "{many} bytes after a burst, and {few} without");
}
