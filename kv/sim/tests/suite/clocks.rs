//! Clocks that differ, drift, jump and stand still: how long a key lives is decided by one of them, that
//! of the leader, and by its jumps not at all.

use bytes::Bytes;
use engine::Cf;
use node::{Chunk, Condition, Expiry, Op, Read, Response, Ttl, Write};
use proto::admin::Request;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tinykv_sim::queue::{MILLI, Micros, SECOND};
use tinykv_sim::scenario::Scenario;

use crate::cluster::{Cluster, REGION, ask, lead};

const ALL: [u64; 3] = [1, 2, 3];
const HOUR: Micros = 3600 * SECOND;

/// The lock's time to live.
const LIFE: Micros = 3 * SECOND;

/// By how much a life may be wrong: clocks that run apart, or approach another one, by a few hundredths,
/// and messages take a moment.
const SLACK: Micros = 200 * MILLI;

/// Three stores whose clocks are up to an hour apart.
fn scenario(seed: u64) -> Scenario {
    let mut scenario = Scenario { clocks: (HOUR, 1_000), ..Scenario::calm(seed, 3) };
    // A leader that stands still is replaced. One whose region hibernates is not, and keys live longer by
    // the time in which its clocks stood still.
    scenario.features.insert("hibernate_ticks".to_owned(), 100_000);
    scenario
}

fn run(
    script: &mut Cluster<'_>,
    store: u64,
    command: impl Into<node::Command>,
) -> Option<Response> {
    let op = Op::from(Chunk::from(vec![command.into()]));
    ask(script, store, op, None)?.ok()?.pop()
}

fn key() -> Bytes {
    Bytes::from_static(b"lock")
}

/// Tries to take the lock at a store; returns whether that succeeded, or `None` if the outcome is unknown.
fn take(script: &mut Cluster<'_>, store: u64) -> Option<bool> {
    let (value, expiry) = (Bytes::from_static(b"me"), Expiry::After(LIFE / MILLI));
    let condition = Condition::Absent;
    let take = Write::PutIf { cf: Cf::Default, key: key(), value, expiry, condition };
    match run(script, store, take)? {
        Response::Stored { stored, .. } => Some(stored),
        other => panic!("a lock is answered with {other:?}"),
    }
}

fn is_held(script: &mut Cluster<'_>, store: u64) -> Option<bool> {
    match run(script, store, Read::Get { cf: Cf::Default, key: key() })? {
        Response::Value(value) => Some(value.is_some()),
        other => panic!("a read is answered with {other:?}"),
    }
}

/// Does something to a clock, or to who decides. Only one store stands still at a time, until `standing`,
/// so that others can replace a leader.
fn disturb(script: &mut Cluster<'_>, rng: &mut SmallRng, standing: &mut Micros) {
    let store = rng.random_range(1..=3);
    let by = [2 * SECOND, 660 * SECOND, HOUR][rng.random_range(0..3)] as i64;
    match rng.random_range(0..6) {
        0 | 1 => script.set_clock(store, by),
        2 | 3 => script.set_clock(store, -by),
        4 if script.now() < *standing => {}
        4 => {
            let time = rng.random_range(3 * SECOND..5 * SECOND);
            *standing = script.now() + time;
            script.suspend(store, time);
        }
        _ => {
            let to = Request::TransferLeader { region: REGION.0, store };
            ask(script, store % 3 + 1, Op::Admin(to), None);
        }
    }
}

#[test]
fn a_lock_has_one_holder_and_is_free_in_time_whatever_clocks_show() {
    for seed in 0..30 {
        let (scenario, mut rng) = (scenario(seed), SmallRng::seed_from_u64(seed));
        let mut script = Cluster::new(&scenario);
        // No clock can be set to a time before 0.
        ALL.iter().for_each(|store| script.set_clock(*store, 1_000 * HOUR as i64));
        script.leader();
        // Between which moments it was taken last.
        let mut taken: Option<(Micros, Micros)> = None;
        let mut standing = 0;
        for step in 0..60 {
            if rng.random_range(0..4) == 0 {
                disturb(&mut script, &mut rng, &mut standing);
            }
            let (store, begun) = (ALL[rng.random_range(0..3)], script.now());
            let what =
                format!("seed {seed}, step {step}, store {store}: taken at {taken:?}, now {begun}");
            let is_read = rng.random_bool(0.5);
            let is_free = match is_read {
                true => is_held(&mut script, store).map(|held| !held),
                false => take(&mut script, store),
            };
            let ended = script.now();
            if let (Some(is_free), Some((from, to))) = (is_free, taken) {
                let is_early = ended + SLACK < from + LIFE;
                let is_late = begun > to + LIFE + SLACK;
                assert!(!(is_free && is_early), "{what}: it is free too early");
                assert!(is_free || !is_late, "{what}: it is held too long");
            }
            match (is_read, is_free) {
                (false, Some(true)) => taken = Some((begun, ended)),
                // It may have been taken.
                (false, None) => taken = None,
                _ => {}
            }
            script.pass(rng.random_range(0..600 * MILLI));
        }
    }
}

/// The clocks of followers decide nothing.
#[test]
fn all_stores_tell_the_same_time_to_live() {
    let scenario = Scenario { clocks: (0, 0), ..Scenario::calm(1, 3) };
    let mut script = Cluster::new(&scenario);
    lead(&mut script, 1);
    script.set_clock(2, HOUR as i64);
    script.set_clock(3, -(HOUR as i64));
    assert_eq!(take(&mut script, 3), Some(true));
    for store in ALL {
        let ttl = run(&mut script, store, Read::Ttl { cf: Cf::Default, key: key() });
        let Some(Response::Ttl(Ttl::Until { left_ms, .. })) = ttl else {
            panic!("store {store} says {ttl:?}")
        };
        assert!((2_000..=3_000).contains(&left_ms), "store {store} says {left_ms} ms");
    }
}

/// Times of day refer to the wall clock of the leader, as it is then.
#[test]
fn a_time_of_day_is_one_after_a_clock_was_set_right() {
    let scenario = Scenario { clocks: (0, 0), ..Scenario::calm(1, 3) };
    let mut script = Cluster::new(&scenario);
    lead(&mut script, 1);
    ALL.iter().for_each(|store| script.set_clock(*store, HOUR as i64));
    script.pass(SECOND);
    let until = node::Time((script.now() + HOUR + 3 * SECOND) / MILLI);
    let (value, expiry) = (Bytes::from_static(b"me"), Expiry::At(until));
    run(&mut script, 2, Write::Put { cf: Cf::Default, key: key(), value, expiry });
    script.pass(2 * SECOND);
    assert_eq!(is_held(&mut script, 3), Some(true));
    script.pass(2 * SECOND);
    assert_eq!(is_held(&mut script, 3), Some(false));
}
