//! A step with many ascending keys takes a shorter way, with the same result.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

use bytes::Bytes;
use engine::{Cf, Direction, Entries, Next, Pairs, Range, View, Visitor, Walk};
use proptest::prelude::*;
use proto::txn::keys::KEY_BYTES_MAX;
use proto::txn::{Assertion, CommitMode, Mutation, Op, PessimisticLock, Prewrite, Response, Write};
use txn::{Command, execute, execute_on};

use crate::store::{Store, b, commit, keys, lock, mutation, prewrite, put, rollback, ts};

/// A view that notes how it is read. A walk finds only some pairs in memory.
#[derive(Debug)]
struct Watched {
    view: Arc<dyn View>,
    cached: usize,
    searches: AtomicUsize,
    walked_keys: AtomicUsize,
    walked_values: AtomicUsize,
    /// Only the general way iterates.
    has_iterated: AtomicBool,
}

impl Watched {
    fn searched(&self) -> &dyn View {
        self.searches.fetch_add(1, Relaxed);
        &*self.view
    }
}

impl View for Watched {
    fn get(&self, cf: Cf, key: &[u8]) -> engine::Result<Option<Bytes>> {
        self.searched().get(cf, key)
    }

    fn iter(&self, cf: Cf, range: Range, direction: Direction) -> Pairs<'_> {
        self.has_iterated.store(true, Relaxed);
        self.view.iter(cf, range, direction)
    }

    fn iter_nowait(&self, cf: Cf, range: Range, direction: Direction) -> Pairs<'_> {
        self.iter(cf, range, direction)
    }

    fn keys(&self, cf: Cf, range: Range, direction: Direction) -> Entries<'_> {
        self.view.keys(cf, range, direction)
    }

    fn first(
        &self,
        cf: Cf,
        keys: std::ops::Range<&[u8]>,
        direction: Direction,
    ) -> engine::Result<Option<(Bytes, Bytes)>> {
        self.searched().first(cf, keys, direction)
    }

    fn walk(&self, walk: Walk, visitor: &mut Visitor<'_>) -> engine::Result<bool> {
        assert!(!walk.may_block);
        let (mut left, mut is_whole) = (self.cached, true);
        let mut pass = |key: &[u8], value: &[u8]| {
            self.walked_keys.fetch_add(1, Relaxed);
            if visitor.skips(key) {
                return Next::Pair;
            }
            self.walked_values.fetch_add(1, Relaxed);
            (is_whole, left) = (left > 0, left.saturating_sub(1));
            if is_whole && visitor.visit(key, value) { Next::Pair } else { Next::Stop }
        };
        self.searched().walk(walk, &mut Visitor::new(&mut pass))?;
        Ok(is_whole)
    }
}

/// The reads of a step that took the shorter way.
#[derive(Debug, PartialEq, Eq)]
struct Reads {
    searches: usize,
    walked_keys: usize,
    walked_values: usize,
}

/// Applies a step, and checks that all ways agree. Returns its response, and its reads unless it took the general way.
fn apply(store: &Store, write: impl Into<Write>) -> (Response, Option<Reads>) {
    let command = Command { write: write.into(), max_read_ts: store.max_read_ts };
    let expected = execute(&*store.view(), &command).expect("it is in memory");
    let [.., reads] = [0, 3, 20, usize::MAX].map(|cached| {
        let (view, (searches, walked_keys, walked_values, has_iterated)) =
            (store.view(), Default::default());
        let view =
            Arc::new(Watched { view, cached, searches, walked_keys, walked_values, has_iterated });
        let executed = execute_on(Arc::clone(&view) as _, &command).expect("it is in memory");
        assert_eq!(executed, expected, "{cached} cached, {command:?}");
        let [searches, walked_keys, walked_values] =
            [&view.searches, &view.walked_keys, &view.walked_values].map(|it| it.load(Relaxed));
        (!view.has_iterated.load(Relaxed)).then_some(Reads { searches, walked_keys, walked_values })
    });
    store.apply(expected.batch);
    (expected.response, reads)
}

/// Returns keys of several lengths, ascending with their numbers.
fn names(numbers: impl IntoIterator<Item = usize>) -> Vec<String> {
    numbers.into_iter().map(|it| format!("{it:05}{}", "-".repeat(it % 13))).collect()
}

fn borrowed(names: &[String]) -> Vec<&str> {
    names.iter().map(String::as_str).collect()
}

fn puts(start_ts: u64, names: &[String], mode: CommitMode) -> Prewrite {
    Prewrite { mode, ..prewrite(start_ts, names.iter().map(|it| put(it, "value")).collect()) }
}

#[test]
fn neighbours_take_one_walk_in_each_family() {
    let (store, names) = (Store::new(), names(0..1000));
    let reads =
        |walked_keys, walked_values| Some(Reads { searches: 2, walked_keys, walked_values });
    assert_eq!(apply(&store, puts(10, &names, CommitMode::OnePhase)).1, reads(0, 0));
    assert_eq!(apply(&store, puts(20, &names, CommitMode::TwoPhase)).1, reads(999, 0));
    assert_eq!(
        apply(&store, commit(20, 30, &borrowed(&names))),
        (Response::Done, reads(1999, 1000))
    );
    assert_eq!(store.get(&names[999], 30).as_deref(), Some("value"));
}

#[test]
fn scattered_keys_do_not_walk_over_the_others() {
    let (store, scattered) = (Store::new(), names((0..20_000).step_by(20)));
    store.apply(store.execute(puts(10, &names(0..20_000), CommitMode::OnePhase)).batch);
    let reads = apply(&store, puts(20, &scattered, CommitMode::TwoPhase)).1.unwrap();
    assert!(reads.searches <= 1020 && reads.walked_keys <= 200, "{reads:?}");
}

#[test]
fn neighbours_are_walked_again_after_scattered_keys() {
    let (store, names) = (Store::new(), names((0..4000).step_by(20).chain(4000..6000)));
    store.apply(store.execute(puts(10, &self::names(0..6000), CommitMode::OnePhase)).batch);
    let reads = apply(&store, puts(20, &names, CommitMode::TwoPhase)).1.unwrap();
    assert!(reads.searches <= 330, "{reads:?}");
}

#[test]
fn the_locks_of_others_are_passed_unread() {
    let (store, own) = (Store::new(), names((0..400).step_by(4)));
    let others = names((0..400).filter(|it| it % 4 != 0));
    apply(&store, puts(10, &others, CommitMode::TwoPhase));
    assert_eq!(apply(&store, puts(20, &own, CommitMode::TwoPhase)).1.unwrap().walked_values, 0);
    assert_eq!(apply(&store, commit(20, 30, &borrowed(&own))).1.unwrap().walked_values, 100);
}

#[test]
fn locks_read_only_the_newest_versions() {
    let (store, names) = (Store::new(), names(0..100));
    [2, 4, 6]
        .into_iter()
        .for_each(|at| drop(apply(&store, puts(at, &names, CommitMode::OnePhase))));
    let request = PessimisticLock { takes_newest: true, ..lock(20, 22, &borrowed(&names)) };
    let locked = Response::Locked { for_update_ts: ts(22), values: vec![Some(b("value")); 100] };
    assert_eq!(
        apply(&store, request),
        (locked, Some(Reads { searches: 2, walked_keys: 300, walked_values: 100 }))
    );
}

#[test]
fn a_prewrite_replaces_its_pessimistic_locks_unless_one_is_lost() {
    let names = names(0..20);
    for mode in [CommitMode::OnePhase, CommitMode::TwoPhase] {
        for (locked, is_lost) in [(5..15, false), (6..16, true)] {
            let (store, mut request) = (Store::new(), puts(20, &names, mode.clone()));
            let locks = lock(20, 22, &borrowed(&names[locked]));
            store.apply(store.execute(PessimisticLock { ttl_ms: 9000, ..locks }).batch);
            request.mutations[5..10].iter_mut().for_each(|it| it.is_locked = true);
            assert_eq!(apply(&store, request).1.is_none(), is_lost);
        }
    }
}

#[test]
fn a_key_that_is_too_long_is_refused() {
    let mut names = names(0..20);
    names.push("z".repeat(KEY_BYTES_MAX + 1));
    let (response, _) = apply(&Store::new(), puts(10, &names, CommitMode::OnePhase));
    assert!(matches!(response, Response::Failed(_)), "{response:?}");
}

/// The transaction starts at 20, and commits at 30.
#[test]
fn every_obstacle_at_every_key_leads_to_the_general_way() {
    let one = |start_ts, key: &str, mode| Write::from(puts(start_ts, &[key.to_owned()], mode));
    for spacing in [1, 12] {
        let own = names((0..20).map(|it| it * spacing));
        let prepared = |is_prewritten: bool| {
            let store = Store::new();
            store.apply(store.execute(puts(2, &names(0..240), CommitMode::OnePhase)).batch);
            is_prewritten.then(|| apply(&store, puts(20, &own, CommitMode::TwoPhase)));
            store
        };
        for key in &own {
            for obstacle in [
                one(15, key, CommitMode::TwoPhase),
                one(20, key, CommitMode::TwoPhase),
                one(20, key, CommitMode::OnePhase),
                one(25, key, CommitMode::OnePhase),
                lock(15, 22, &[key]).into(),
                rollback(20, &[key]),
            ] {
                let store = prepared(false);
                store.apply(store.execute(obstacle.clone()).batch);
                let reads = apply(&store, puts(20, &own, CommitMode::OnePhase)).1;
                assert_eq!(reads, None, "{obstacle:?}");
                for takes_newest in [false, true] {
                    let store = prepared(false);
                    store.apply(store.execute(obstacle.clone()).batch);
                    let request = PessimisticLock { takes_newest, ..lock(20, 22, &borrowed(&own)) };
                    assert_eq!(apply(&store, request).1, None, "{obstacle:?}");
                }
            }
            for obstacle in [rollback(20, &[key]), rollback(30, &[key]), commit(20, 30, &[key])] {
                let store = prepared(true);
                store.apply(store.execute(obstacle.clone()).batch);
                assert_eq!(apply(&store, commit(20, 30, &borrowed(&own))).1, None, "{obstacle:?}");
            }
        }
    }
}

#[test]
fn only_the_transaction_s_own_prewritten_locks_are_committed() {
    let (store, names) = (Store::new(), names(0..20));
    apply(&store, Prewrite { min_commit_ts: ts(30), ..puts(20, &names, CommitMode::TwoPhase) });
    for (start_ts, commit_ts) in [(19, 30), (20, 29)] {
        let (response, _) = apply(&store, commit(start_ts, commit_ts, &borrowed(&names)));
        assert!(matches!(response, Response::Failed(_)), "{response:?}");
    }
    assert!(apply(&store, commit(20, 30, &borrowed(&names))).1.is_some());
    apply(&store, lock(40, 40, &borrowed(&names)));
    assert_eq!(apply(&store, commit(40, 50, &borrowed(&names))), (Response::Done, None));
}

fn any_mutation() -> impl Strategy<Value = Mutation> {
    let value = || prop::sample::select(&[0, 9, 255, 256][..]).prop_map(|len| b(&"v".repeat(len)));
    let op = prop_oneof![
        150 => value().prop_map(Op::Put),
        10 => value().prop_map(Op::Insert),
        40 => Just(Op::Delete),
        40 => Just(Op::Lock),
        1 => Just(Op::CheckNotExists),
    ];
    let assertion = prop_oneof![
        200 => Just(None),
        8 => Just(Some(Assertion::NotExists)),
        1 => Just(Some(Assertion::Exists)),
    ];
    let plain = |(op, assertion, is_locked)| Mutation { assertion, is_locked, ..mutation("", op) };
    (op, assertion, prop::bool::weighted(0.003)).prop_map(plain)
}

/// A transaction, whose timestamps are relative to its start.
#[derive(Clone, Debug)]
struct Planned {
    mutations: BTreeMap<usize, Mutation>,
    /// Whether it first locks its keys, with `returns_values`, `only_if_exists` and `takes_newest`.
    locks: Option<[bool; 3]>,
    mode: u8,
    max_read_ts: Option<u64>,
    max_commit_ts: Option<u64>,
    delay: u64,
    ends: bool,
}

prop_compose! {
    fn any_transaction()(
        mutations in prop::collection::btree_map(0..400_usize, any_mutation(), 16..40),
        locks in any::<Option<[bool; 3]>>(),
        mode in 0..3_u8,
        max_read_ts in prop::option::weighted(0.8, 0..12_u64),
        max_commit_ts in prop::option::weighted(0.2, 0..12_u64),
        delay in 0..12_u64,
        ends in prop::bool::weighted(0.9),
    ) -> Planned {
        Planned { mutations, locks, mode, max_read_ts, max_commit_ts, delay, ends }
    }
}

fn run(store: &mut Store, start_ts: u64, planned: Planned) {
    let (names, after) = (names(planned.mutations.keys().copied()), |delay| ts(start_ts + delay));
    let named = planned.mutations.into_values().zip(&names);
    let request =
        prewrite(start_ts, named.map(|(it, key)| Mutation { key: b(key), ..it }).collect());
    let (names, for_update_ts) = (borrowed(&names), after(planned.delay / 2));
    if let Some([returns_values, only_if_exists, takes_newest]) = planned.locks {
        let plain = lock(start_ts, for_update_ts.0, &names);
        apply(store, PessimisticLock { returns_values, only_if_exists, takes_newest, ..plain });
    }
    let mode = match planned.mode {
        0 => CommitMode::OnePhase,
        1 => CommitMode::TwoPhase,
        _ => CommitMode::Async { secondaries: keys(&names[1..]) },
    };
    store.max_read_ts = planned.max_read_ts.map(after);
    let max_commit_ts = planned.max_commit_ts.map(after);
    apply(store, Prewrite { mode, for_update_ts, max_commit_ts, ..request });
    if planned.ends {
        apply(store, commit(start_ts, after(planned.delay + 1).0, &names));
    }
}

proptest! {
    #[test]
    fn random_transactions_have_the_same_results(
        txns in prop::collection::vec(any_transaction(), 1..6),
    ) {
        let mut store = Store::new();
        for (planned, start_ts) in txns.into_iter().zip((5..).step_by(10)) {
            run(&mut store, start_ts, planned);
        }
    }
}
