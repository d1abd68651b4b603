//! Commits of all kinds, whose client may die at any step.

use std::sync::Arc;
use std::time::Duration;

use proto::txn::{CommitMode, Mutation, Op, PessimisticLock, Prewrite, Timestamp, Write};
use proto::{Request, Response};
use tinykv_client::{Cluster, CommitProtocol, Error, Pending, Transactions, TxnOptions, Versions};
use tokio::time::{Instant, sleep_until, timeout};

use crate::support::local_cluster::{Fault, Process, Stores};
use crate::support::observed::Observed;

const PROTOCOLS: [CommitProtocol; 3] =
    [CommitProtocol::OnePhase, CommitProtocol::Async, CommitProtocol::TwoPhase];

/// Keys in one region, and in two.
const KEYS: [[&str; 2]; 2] = [["a", "b"], ["a", "z"]];

/// Longest time for which the lock of a dead client stops a reader.
const LOCK_TTL: Duration = Duration::from_millis(3200);

fn options(commit: CommitProtocol) -> TxnOptions {
    TxnOptions { commit, ..TxnOptions::default() }
}

/// Sets two keys to a value.
async fn set(txns: &Transactions, commit: CommitProtocol, keys: [&'static str; 2], value: &str) {
    let mut txn = txns.begin_with(options(commit)).await.unwrap();
    keys.into_iter().for_each(|key| txn.put(key, value.to_owned()));
    txn.commit().await.unwrap();
}

async fn get(txns: &Transactions, keys: [&'static str; 2]) -> [String; 2] {
    let txn = txns.begin_with(TxnOptions::default()).await.unwrap();
    let mut values = Vec::new();
    for key in keys {
        let value = txn.get(key).await.unwrap().unwrap();
        values.push(String::from_utf8(value.to_vec()).unwrap());
    }
    values.try_into().unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_dead_client_leaves_all_or_nothing() {
    let mut deaths = 0;
    for (commit, keys) in PROTOCOLS.into_iter().flat_map(|it| KEYS.map(|keys| (it, keys))) {
        for (request, regions) in (1..10).flat_map(|it| [0, 1, 2].map(|regions| (it, regions))) {
            let stores = Stores::new();
            let (txns, _) = stores.client(None);
            set(&txns, CommitProtocol::TwoPhase, keys, "old").await;
            let (mortal, process) = stores.client(Some(Fault { request, regions, is_death: true }));
            let is_committed =
                timeout(Duration::from_secs(1), set(&mortal, commit, keys, "new")).await.is_ok();
            // The last steps run in the background, after the commit is acknowledged.
            sleep_until(Instant::now() + Duration::from_millis(10)).await;
            if is_committed && process.requests() < request {
                break;
            }
            deaths += 1;
            let begun = Instant::now();
            let values = get(&txns, keys).await;
            let case = format!("{commit:?} {keys:?}, request {request}, regions {regions}");
            println!("{case}: a reader finds {values:?} after {:?}", begun.elapsed());
            assert_eq!(values[0], values[1], "{case}");
            assert!(!is_committed || values[0] == "new", "{case}");
            assert!(begun.elapsed() < LOCK_TTL, "{case}: {:?}", begun.elapsed());
            // Once all locks have expired, nothing is left of them, and the commit has one timestamp.
            sleep_until(Instant::now() + LOCK_TTL).await;
            assert_eq!(get(&txns, keys).await, values, "{case}");
            let (one, other) =
                (txns.versions(keys[0]).await.unwrap(), txns.versions(keys[1]).await.unwrap());
            assert_eq!((&one.lock, &other.lock), (&None, &None), "{case}");
            let committed = |it: Versions| it.versions.iter().map(|it| it.commit_ts).next();
            if values[0] == "new" {
                assert_eq!(committed(one), committed(other), "{case}");
            }
        }
    }
    assert!(deaths > 60, "{deaths}");
}

#[tokio::test(start_paused = true)]
async fn a_lost_answer_leaves_no_doubt() {
    for (commit, keys) in PROTOCOLS.into_iter().flat_map(|it| KEYS.map(|keys| (it, keys))) {
        for regions in [0, 1, 2] {
            let stores = Stores::new();
            let (txns, _) = stores.client(None);
            set(&txns, CommitProtocol::TwoPhase, keys, "old").await;
            // The first two requests are for timestamps, and the third one is the prewrite.
            let fault = Fault { request: 3, regions, is_death: false };
            let (unlucky, _) = stores.client(Some(fault));
            let mut txn = unlucky.begin_with(options(commit)).await.unwrap();
            keys.into_iter().for_each(|key| txn.put(key, "new"));
            let result = txn.commit().await;
            let case = format!("{commit:?} {keys:?}, regions {regions}: {result:?}");
            let is_whole = regions >= if keys == KEYS[0] { 1 } else { 2 };
            assert_eq!(result.is_ok(), is_whole && commit != CommitProtocol::TwoPhase, "{case}");
            assert!(!matches!(result, Err(Error::Undetermined { .. })), "{case}");
            let expected = if result.is_ok() { "new" } else { "old" };
            assert_eq!(get(&txns, keys).await, [expected; 2], "{case}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_faster_protocol_needs_fewer_steps() {
    let count = async |commit: CommitProtocol, keys: [&'static str; 2]| {
        let (txns, process) = Stores::new().client(None);
        set(&txns, commit, keys, "v").await;
        let before = process.requests();
        sleep_until(Instant::now() + Duration::from_millis(100)).await;
        (before, process.requests() - before)
    };
    // Until the commit returns, and afterwards. Two timestamps are among them.
    assert_eq!(count(CommitProtocol::OnePhase, KEYS[0]).await, (3, 0));
    assert_eq!(count(CommitProtocol::OnePhase, KEYS[1]).await, (3, 1));
    assert_eq!(count(CommitProtocol::Async, KEYS[0]).await, (3, 1));
    assert_eq!(count(CommitProtocol::TwoPhase, KEYS[0]).await, (5, 1));
}

#[tokio::test(start_paused = true)]
async fn space_stops_growing_only_if_garbage_is_collected() {
    // Two keys are overwritten each second, and versions are kept for ten minutes.
    let sizes = async |collects: bool| {
        let stores = Stores::new();
        let (txns, mut sizes) = (stores.client(None).0, Vec::new());
        for _ in 0..6 {
            let safe_point = txns.timestamp().await.unwrap();
            for _ in 0..600 {
                set(&txns, CommitProtocol::OnePhase, KEYS[0], &"v".repeat(300)).await;
                sleep_until(Instant::now() + Duration::from_secs(1)).await;
            }
            if collects {
                txns.collect_garbage(safe_point).await.unwrap();
            }
            sizes.push(stores.bytes());
        }
        sizes
    };
    let (with, without) = (sizes(true).await, sizes(false).await);
    println!("bytes every ten minutes: {with:?} with collection, {without:?} without");
    assert!(with[5] < with[0] * 11 / 10 && without[5] > with[5] * 5);
}

#[tokio::test(start_paused = true)]
async fn every_sequence_of_three_writes_to_a_key_acts_as_on_a_map() {
    for (exists, sequence) in (0..27).flat_map(|it| [(false, it), (true, it)]) {
        let (txns, _) = Stores::new().client(None);
        if exists {
            set(&txns, CommitProtocol::OnePhase, KEYS[0], "old").await;
        }
        let before = exists.then_some("old");
        let (mut value, mut is_duplicate) = (before, false);
        let mut txn = txns.begin_with(TxnOptions::default()).await.unwrap();
        let writes = [1, 3, 9].map(|place| ["put", "insert", "delete"][sequence / place % 3]);
        for write in writes {
            is_duplicate |= write == "insert" && value.is_some();
            value = (write != "delete").then_some(write);
            match write {
                "put" => txn.put("a", write),
                "insert" => txn.insert("a", write),
                _ => txn.delete("a"),
            }
        }
        let is_refused = matches!(txn.commit().await, Err(Error::Conflict { .. }));
        let after = txns.begin_with(TxnOptions::default()).await.unwrap().get("a").await.unwrap();
        let expected = if is_duplicate { before } else { value }.map(Into::into);
        assert_eq!((is_refused, after), (is_duplicate, expected), "{before:?}, then {writes:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_regions_of_different_leaders_are_collected_side_by_side() {
    let duration = async |prefixes: [&str; 2]| {
        let (txns, _) = Stores::new().client(None);
        for prefix in prefixes {
            let mut txn = txns.begin_with(TxnOptions::default()).await.unwrap();
            (0..9000).for_each(|number| txn.put(format!("{prefix}{number}"), ""));
            txn.commit().await.unwrap();
        }
        sleep_until(Instant::now() + Duration::from_secs(1)).await;
        let (now, begun) = (txns.timestamp().await.unwrap(), Instant::now());
        txns.collect_garbage(now).await.unwrap();
        begun.elapsed()
    };
    let (together, apart) = (duration(["a", "b"]).await, duration(["a", "z"]).await);
    assert!(apart < together, "{apart:?} and {together:?} of virtual time");
}

#[tokio::test(start_paused = true)]
async fn a_gentle_collection_pauses_between_small_steps_until_its_time_is_up() {
    let (writer, process) = Stores::new().client(None);
    let mut last_ts = Timestamp::default();
    for value in ["old", "new"] {
        let mut txn = writer.begin_with(TxnOptions::default()).await.unwrap();
        (0..8000).for_each(|number| txn.put(format!("a{number}"), value));
        last_ts = txn.commit().await.unwrap();
        sleep_until(Instant::now() + Duration::from_secs(1)).await;
    }
    let observed = Observed::new(process);
    let (txns, time) = (Transactions::new(observed.clone()), Duration::from_millis(120));
    txns.collect_garbage_gently(last_ts, time).await.unwrap();

    let steps = std::mem::take(&mut *observed.collections.lock().unwrap());
    let (gentle, late) = steps.split_at(steps.partition_point(|(at, _)| *at < time));
    let gaps = |steps: &[(Duration, u32)]| {
        Vec::from_iter(steps.windows(2).map(|it| (it[1].0 - it[0].0).as_millis()))
    };
    assert!(gentle.len() > 1 && late.len() > 1, "{steps:?}");
    assert!(gaps(gentle).iter().all(|it| (30..=55).contains(it)), "{steps:?}");
    assert!(gaps(late).iter().all(|it| *it < 15), "{steps:?}");
    assert!(gentle.iter().all(|it| it.1 == 1024) && late.iter().all(|it| it.1 == 4096));
    for key in ["a0", "a999"] {
        assert_eq!(txns.versions(key).await.unwrap().versions.len(), 1, "{key}");
    }
}

/// A client of TiKV chooses a new primary if its first request for locks fails.
#[tokio::test(start_paused = true)]
async fn a_lock_that_names_a_former_primary_does_not_stop_collection() {
    let (txns, process) = Stores::new().client(None);
    let start_ts = txns.timestamp().await.unwrap();
    for (key, primary) in [("a", "b"), ("c", "c"), ("b", "c")] {
        let lock = lock_of(key, primary, start_ts);
        process.send(proto::Request::TxnWrite(lock.into())).await.unwrap();
    }
    sleep_until(Instant::now() + LOCK_TTL).await;
    let now = txns.timestamp().await.unwrap();
    timeout(Duration::from_secs(60), txns.collect_garbage(now)).await.unwrap().unwrap();
    assert_eq!(txns.locks("", None, 10).await.unwrap(), []);
}

#[tokio::test(start_paused = true)]
async fn collection_goes_on_for_as_long_as_locks_give_way() {
    let (txns, process) = Stores::new().client(None);
    let start_ts = txns.timestamp().await.unwrap();
    for (key, ttl_ms) in [("a", 8000), ("z", 16_000)] {
        let lock = PessimisticLock { ttl_ms, ..lock_of(key, key, start_ts) };
        process.send(proto::Request::TxnWrite(lock.into())).await.unwrap();
    }
    txns.collect_garbage(txns.timestamp().await.unwrap()).await.unwrap();
    assert_eq!(txns.locks("", None, 10).await.unwrap(), []);
}

/// A TiKV client renews its locks without holding the safe point back.
#[tokio::test(start_paused = true)]
async fn collection_rolls_back_a_live_transaction_from_before_the_safe_point() {
    let (txns, process) = Stores::new().client(None);
    let start_ts = txns.timestamp().await.unwrap();
    let prewrite = Prewrite { ttl_ms: 3_600_000, ..prewrite_of(&["b", "p"], start_ts, false) };
    process.send(proto::Request::TxnWrite(prewrite.into())).await.unwrap();
    txns.collect_garbage(txns.timestamp().await.unwrap()).await.unwrap();
    assert_eq!(txns.locks("", None, 10).await.unwrap(), []);
    assert_eq!(txns.snapshot(txns.timestamp().await.unwrap()).get("p").await.unwrap(), None);
}

/// Its locks have the least `min_commit_ts`.
#[tokio::test(start_paused = true)]
async fn a_reader_does_not_wait_for_the_commit_of_a_tikv_client() {
    let (txns, process) = Stores::new().client(None);
    let prewrite = prewrite_of(&["b", "p"], txns.timestamp().await.unwrap(), false);
    process.send(proto::Request::TxnWrite(prewrite.into())).await.unwrap();
    let begun = tokio::time::Instant::now();
    assert_eq!(txns.snapshot(txns.timestamp().await.unwrap()).get("b").await.unwrap(), None);
    assert!(begun.elapsed().as_millis() < 500, "{:?} of virtual time", begun.elapsed());
}

fn lock_of(key: &'static str, primary: &'static str, start_ts: Timestamp) -> PessimisticLock {
    let (keys, primary, for_update_ts) = (vec![key.into()], primary.into(), start_ts);
    PessimisticLock { keys, primary, start_ts, ttl_ms: 3000, for_update_ts, ..Default::default() }
}

fn prewrite_of(keys: &[&'static str], start_ts: Timestamp, is_locked: bool) -> Prewrite {
    let op = Op::Put("new".into());
    let put = |key: &&'static str| Mutation {
        key: (*key).into(),
        op: op.clone(),
        is_locked,
        assertion: None,
    };
    let (mutations, primary) = (keys.iter().map(put).collect(), "p".into());
    Prewrite { mutations, primary, start_ts, ttl_ms: 3000, ..Default::default() }
}

#[tokio::test(start_paused = true)]
async fn a_former_primary_does_not_roll_back_a_prewritten_key() {
    let (txns, process) = Stores::new().client(None);
    let send =
        async |write: Write| drop(process.send(proto::Request::TxnWrite(write)).await.unwrap());
    set(&txns, CommitProtocol::OnePhase, ["b", "p"], "old").await;
    assert_eq!(get(&txns, ["b", "p"]).await, ["old", "old"]);
    let start_ts = txns.timestamp().await.unwrap();
    send(lock_of("b", "a", start_ts).into()).await;
    send(PessimisticLock { ttl_ms: 60_000, ..lock_of("p", "p", start_ts) }.into()).await;
    sleep_until(Instant::now() + LOCK_TTL).await;
    let now = txns.timestamp().await.unwrap();
    let owner = async {
        // The collector lists the locks after 3 ms, and removes that of `b` after 6 ms.
        sleep_until(Instant::now() + Duration::from_millis(3)).await;
        send(Prewrite { ttl_ms: 60_000, ..prewrite_of(&["b", "p"], start_ts, true) }.into()).await;
        let commit_ts = txns.timestamp().await.unwrap();
        send(Write::Commit { keys: vec!["p".into()], start_ts, commit_ts }).await;
    };
    tokio::join!(txns.collect_garbage(now), owner).0.unwrap();
    assert_eq!(get(&txns, ["b", "p"]).await, ["new", "new"]);
}

/// A late copy of the first request has made the lock of the true primary name the former one.
#[tokio::test(start_paused = true)]
async fn a_stale_lock_on_the_primary_stops_no_reader() {
    let (txns, process) = Stores::new().client(None);
    let send =
        async |write: Write| drop(process.send(proto::Request::TxnWrite(write)).await.unwrap());
    set(&txns, CommitProtocol::OnePhase, ["c", "p"], "old").await;
    assert_eq!(get(&txns, ["c", "p"]).await, ["old", "old"]);
    let start_ts = txns.timestamp().await.unwrap();
    send(lock_of("p", "a", start_ts).into()).await;
    send(prewrite_of(&["c"], start_ts, false).into()).await;
    assert_eq!(get(&txns, ["c", "p"]).await, ["old", "old"]);
}

/// A client that misses the answer to the step that commits. It repeats the step after the keys were overwritten and collected.
struct Suspended(Transactions, Arc<Process>);

impl Cluster for Suspended {
    fn send(&self, request: Request) -> Pending<'_, tinykv_client::Result<Response>> {
        let Suspended(others, process) = self;
        let commits = match &request {
            // A suspended process does not renew its locks.
            Request::TxnWrite(Write::Heartbeat { .. }) => return Box::pin(std::future::pending()),
            Request::TxnWrite(Write::Prewrite(it)) => it.mode != CommitMode::TwoPhase,
            other => matches!(other, Request::TxnWrite(Write::Commit { .. })),
        };
        Box::pin(async move {
            if commits {
                process.send(request.clone()).await?;
                assert_eq!(get(others, KEYS[0]).await, ["mine"; 2]);
                set(others, CommitProtocol::OnePhase, KEYS[0], "later").await;
                others.collect_garbage(others.timestamp().await?).await?;
            }
            process.send(request).await
        })
    }

    fn sleep(&self, longest: Duration) -> Pending<'_, ()> {
        self.1.sleep(longest)
    }

    fn spawn(&self, _: Pending<'static, ()>) {}
}

#[tokio::test(start_paused = true)]
async fn a_commit_whose_records_were_collected_is_not_reported_as_failed() {
    for commit in PROTOCOLS {
        let (others, process) = Stores::new().client(None);
        let txns = Transactions::new(Arc::new(Suspended(others, process)));
        let mut txn = txns.begin_with(options(commit)).await.unwrap();
        KEYS[0].into_iter().for_each(|key| txn.put(key, "mine"));
        let result = txn.commit().await;
        assert!(matches!(result, Err(Error::Undetermined { .. })), "{commit:?}: {result:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_transaction_that_is_too_old_before_its_commit_fails_for_certain() {
    for commit in PROTOCOLS {
        let (txns, _) = Stores::new().client(None);
        let mut txn = txns.begin_with(options(commit)).await.unwrap();
        txn.put("a", "mine");
        txns.collect_garbage(txns.timestamp().await.unwrap()).await.unwrap();
        let result = txn.commit().await;
        assert!(matches!(result, Err(Error::Conflict { .. })), "{commit:?}: {result:?}");
    }
}

/// A client whose commit step is on its way for longer than a lock lives, while another writer meets its locks.
struct Delayed(Transactions, Arc<Process>);

impl Cluster for Delayed {
    fn send(&self, request: Request) -> Pending<'_, tinykv_client::Result<Response>> {
        let Delayed(others, process) = self;
        Box::pin(async move {
            if matches!(request, Request::TxnWrite(Write::Commit { .. })) {
                let write = set(others, CommitProtocol::OnePhase, KEYS[0], "other");
                assert!(timeout(2 * LOCK_TTL, write).await.is_err(), "the writer has not waited");
            }
            process.send(request).await
        })
    }

    fn sleep(&self, longest: Duration) -> Pending<'_, ()> {
        self.1.sleep(longest)
    }

    fn spawn(&self, _: Pending<'static, ()>) {}
}

#[tokio::test(start_paused = true)]
async fn a_slow_commit_keeps_its_locks_alive() {
    let (others, process) = Stores::new().client(None);
    set(&others, CommitProtocol::OnePhase, KEYS[0], "old").await;
    let txns = Transactions::new(Arc::new(Delayed(others.clone(), process)));
    set(&txns, CommitProtocol::TwoPhase, KEYS[0], "new").await;
    assert_eq!(get(&others, KEYS[0]).await, ["new"; 2]);
}

/// A store in whose queue each request waits in vain, while the lock passes to another transaction.
struct HotKey(Transactions, Arc<Process>, std::sync::Mutex<Vec<Write>>);

impl Cluster for HotKey {
    fn send(&self, request: Request) -> Pending<'_, tinykv_client::Result<Response>> {
        let HotKey(others, process, steps) = self;
        Box::pin(async move {
            let Request::TxnWrite(step) = &request else { return process.send(request).await };
            steps.lock().unwrap().push(step.clone());
            let Write::PessimisticLock(lock) = step else { return process.send(request).await };
            sleep_until(Instant::now() + Duration::from_millis(lock.wait_ms)).await;
            let mut holder = others.begin_with(TxnOptions::default()).await?;
            holder.get_for_update("a").await?;
            let refusal = process.send(request).await;
            holder.rollback().await.and(refusal)
        })
    }

    fn sleep(&self, longest: Duration) -> Pending<'_, ()> {
        self.1.sleep(longest)
    }

    fn spawn(&self, _: Pending<'static, ()>) {}
}

#[tokio::test(start_paused = true)]
async fn a_waiter_checks_no_holder_while_the_lock_changes_hands() {
    let (others, process) = Stores::new().client(None);
    let store = Arc::new(HotKey(others, process, Default::default()));
    let mut txn = Transactions::new(store.clone()).begin_with(TxnOptions::default()).await.unwrap();
    let begun = Instant::now();
    let result = txn.get_for_update("a").await;
    assert!(matches!(result, Err(Error::LockTimeout { .. })), "{result:?}");
    assert_eq!(begun.elapsed().as_secs(), 10);
    let steps = store.2.lock().unwrap();
    assert!(steps.iter().all(|it| matches!(it, Write::PessimisticLock(_))), "{:?}", &steps[..4]);
    assert!(steps.len() <= 12, "{}", steps.len());
}
