//! Whatever comes in, nothing panics, every request is answered, and the scheduler goes on.

use bytes::Bytes;
use proto::outcome::Time;
use proto::peer::{Epoch, Peer, Region, RegionId, StoreId};
use proto::scheduler::{
    Addresses, Config, Heartbeat, Operation, RegionReport, Registration, Request, ServiceSafePoint,
    Timestamp,
};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use tinykv_scheduler::{DecodeError, Options, Scheduler};

use crate::shell::{Shell, Stored};

/// A number that is small, or at an edge.
fn number(rng: &mut SmallRng) -> u64 {
    match rng.random_range(0..10) {
        0 => u64::MAX - rng.random_range(0..3),
        1 => 1 << rng.random_range(0..64),
        _ => rng.random_range(0..6),
    }
}

fn key(rng: &mut SmallRng) -> Bytes {
    Bytes::from(vec![rng.random_range(0..4); rng.random_range(0..3)])
}

fn peer(rng: &mut SmallRng) -> Peer {
    Peer { learner: rng.random_ratio(1, 4), ..Peer::voter(number(rng), number(rng)) }
}

fn report(rng: &mut SmallRng, store: StoreId) -> RegionReport {
    let mut peers: Vec<Peer> = (0..rng.random_range(0..4)).map(|_| peer(rng)).collect();
    let leader = match rng.random_bool(0.9) {
        true => Peer::voter(number(rng), store.0),
        false => peer(rng),
    };
    peers.retain(|peer| peer.store != leader.store);
    peers.push(leader);
    RegionReport {
        region: Region {
            id: RegionId(number(rng)),
            start: key(rng),
            end: key(rng),
            epoch: Epoch { conf_ver: number(rng), version: number(rng) },
            peers,
        },
        leader,
        term: number(rng),
        bytes: number(rng),
        keys: number(rng),
        is_measured: rng.random(),
        written_bytes: number(rng),
        pending: (0..rng.random_range(0..2)).map(|_| peer(rng)).collect(),
        down: (0..rng.random_range(0..2)).map(|_| peer(rng)).collect(),
    }
}

fn operation(rng: &mut SmallRng) -> Operation {
    let region = RegionId(number(rng));
    let (from, to) = (StoreId(number(rng)), StoreId(number(rng)));
    match rng.random_range(0..7) {
        0 => Operation::TransferLeader { region, to },
        1 => Operation::MovePeer { region, from, to },
        2 => Operation::AddPeer { region, to },
        3 => Operation::RemovePeer { region, from },
        4 => Operation::Split { region, keys: (0..number(rng) % 4).map(|_| key(rng)).collect() },
        5 => Operation::Merge { region, source: RegionId(number(rng)) },
        _ => Operation::Scatter { region },
    }
}

fn request(rng: &mut SmallRng) -> Request {
    let store = StoreId(number(rng));
    match rng.random_range(0..40) {
        0..4 => Request::Register(Registration {
            store: StoreId(if rng.random_bool(0.8) { 0 } else { number(rng) }),
            nonce: number(rng),
            addresses: Addresses { peer: "a:1".to_owned(), ..Addresses::default() },
            ..Registration::default()
        }),
        4..16 => Request::Heartbeat(Box::new(Heartbeat {
            store,
            generation: number(rng),
            disk_bytes: number(rng),
            free_bytes: number(rng),
            is_short: rng.random_ratio(1, 10),
            knows_joint: rng.random(),
            split_bytes: number(rng),
            split_keys: number(rng),
            regions: number(rng),
            leaders: number(rng),
            reports: (0..rng.random_range(0..3)).map(|_| report(rng, store)).collect(),
            ids: number(rng) as u32,
        })),
        16 => Request::Timestamps { count: number(rng) as u32 },
        17 => Request::Ids { count: number(rng) as u32 },
        18 => Request::RegionOfKey { key: key(rng) },
        19 => Request::Regions { start: key(rng), limit: number(rng) as u32 },
        20 => Request::Stores,
        21 => Request::Operators,
        22..30 => Request::Operate(operation(rng)),
        30 => Request::Cancel { region: RegionId(number(rng)) },
        31 => Request::Drain { store },
        32 => Request::CancelDrain { store },
        33 => Request::RemoveTombstone { store },
        34 => Request::EvictLeaders { store, evict: rng.random() },
        35 => Request::Configure(Box::new(Config {
            replicas: number(rng) as u32,
            store_disconnected_ms: number(rng),
            store_down_ms: number(rng),
            snapshots_per_store: number(rng) as u32,
            transfers_per_store: number(rng) as u32,
            cool_down_ms: number(rng),
            merge_after_ms: number(rng),
            disk_free_percent: number(rng) as u32,
            ..Config::default()
        })),
        36 => Request::SafePoints,
        37 => Request::HoldSafePoint(ServiceSafePoint {
            service: "a".repeat(rng.random_range(0..3)),
            safe_point: Timestamp(number(rng)),
            ttl_ms: number(rng),
        }),
        38 => Request::Region { region: RegionId(number(rng)) },
        _ => Request::Status,
    }
}

#[test]
fn nothing_that_comes_in_panics() {
    for seed in 0..50 {
        let mut rng = SmallRng::seed_from_u64(seed);
        let mut shell = Shell::new(Options::default(), seed);
        for _ in 0..1000 {
            let _ = shell.ask(request(&mut rng));
            match rng.random_range(0..20) {
                0 => shell.scheduler.set_time(Time(number(&mut rng))),
                1..8 => shell.scheduler.tick(number(&mut rng).max(100)),
                8 => {
                    let stored = shell.stored.0.clone();
                    shell.scheduler.lead(stored).unwrap();
                }
                _ => {}
            }
            assert_eq!(shell.work(), []);
            assert!(shell.scheduler.is_leading());
        }
    }
}

#[test]
fn a_damaged_state_is_an_error() {
    let mut shell = Shell::new(Options::default(), 1);
    shell.register(10, &[("zone", "a")]);
    let Stored(stored) = shell.stored;
    let stored = stored.unwrap();
    let mut scheduler = Scheduler::new(Options::default(), 1);
    for len in 0..stored.len() {
        assert!(scheduler.lead(Some(stored.slice(..len))).is_err(), "cut at {len}");
        assert!(!scheduler.is_leading());
    }
    let mut rng = SmallRng::seed_from_u64(1);
    for at in (0..stored.len()).cycle().take(10 * stored.len()) {
        let mut damaged = stored.to_vec();
        damaged[at] = rng.random();
        if scheduler.lead(Some(Bytes::from(damaged))).is_ok() {
            scheduler.request(1, Request::Timestamps { count: 1 });
            scheduler.request(2, Request::Ids { count: 1 });
            scheduler.tick(100);
            scheduler.ready();
        }
    }
    let newer = [&b"\x81\xa6format"[..], &[9]].concat();
    let refused = scheduler.lead(Some(Bytes::from(newer)));
    assert!(matches!(refused, Err(DecodeError::Version { found: 9, known: 1 })), "{refused:?}");
}
