//! Isolation anomalies, as [hermitage](https://github.com/ept/hermitage) names them: which ones snapshot isolation
//! prevents, which one it allows, and that serializable transactions have none.
//!
//! The keys `1` and `2` have the values 10 and 20. They are in one region, and `z` is in another one.

use std::sync::Arc;
use std::time::Duration;

use proto::Request;
use proto::txn::PessimisticLock;
use tinykv_client::{Cluster, Error, Isolation, Transaction, Transactions, TxnOptions};

use crate::support::local_cluster::{Process, Stores};

const BOTH: [Isolation; 2] = [Isolation::Snapshot, Isolation::Serializable];

struct Table {
    txns: Transactions,
    process: Arc<Process>,
    isolation: Isolation,
}

impl Table {
    async fn new(isolation: Isolation) -> Table {
        let (txns, process) = Stores::new().client(None);
        let table = Table { txns, process, isolation };
        let mut txn = table.begin().await;
        txn.put("1", "10");
        txn.put("2", "20");
        assert!(commits(txn).await);
        table
    }

    async fn begin(&self) -> Transaction {
        let options = TxnOptions { isolation: self.isolation, ..TxnOptions::default() };
        self.txns.begin_with(options).await.unwrap()
    }

    /// Returns the values of both keys as a new transaction sees them.
    async fn values(&self) -> [String; 2] {
        let txn = self.begin().await;
        [get(&txn, "1").await, get(&txn, "2").await]
    }
}

async fn get(txn: &Transaction, key: &'static str) -> String {
    let value = txn.get(key).await.unwrap();
    value.map_or_else(String::new, |value| String::from_utf8(value.to_vec()).unwrap())
}

/// Returns the keys whose value is divisible by `number`.
async fn divided_by(txn: &Transaction, number: u64) -> Vec<String> {
    let text = |bytes: &[u8]| std::str::from_utf8(bytes).unwrap().to_owned();
    let pairs = txn.scan("", None, 100).await.unwrap();
    let pairs = pairs.into_iter().map(|(key, value)| (text(&key), text(&value)));
    let is_divided = |value: &str| value.parse::<u64>().unwrap().is_multiple_of(number);
    pairs.filter(|(_, value)| is_divided(value)).map(|(key, _)| key).collect()
}

/// Whether a transaction is committed; otherwise it conflicts with another one.
async fn commits(txn: Transaction) -> bool {
    match txn.commit().await {
        Ok(_) => true,
        Err(Error::Conflict { .. }) => false,
        Err(error) => panic!("{error:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn g0_write_cycles_are_prevented() {
    for isolation in BOTH {
        let table = Table::new(isolation).await;
        let (mut one, mut other) = (table.begin().await, table.begin().await);
        one.put("1", "11");
        other.put("1", "12");
        one.put("2", "21");
        assert!(commits(one).await);
        other.put("2", "22");
        assert!(!commits(other).await);
        assert_eq!(table.values().await, ["11", "21"]);
    }
}

#[tokio::test(start_paused = true)]
async fn g1a_aborted_reads_are_prevented() {
    for isolation in BOTH {
        let table = Table::new(isolation).await;
        let (mut one, other) = (table.begin().await, table.begin().await);
        one.put("1", "101");
        assert_eq!(get(&other, "1").await, "10");
        one.rollback().await.unwrap();
        assert_eq!(get(&other, "1").await, "10");
        assert!(commits(other).await);
    }
}

#[tokio::test(start_paused = true)]
async fn g1b_intermediate_reads_are_prevented() {
    for isolation in BOTH {
        let table = Table::new(isolation).await;
        let (mut one, other) = (table.begin().await, table.begin().await);
        one.put("1", "101");
        assert_eq!(get(&other, "1").await, "10");
        one.put("1", "11");
        assert!(commits(one).await);
        assert_eq!(get(&other, "1").await, "10");
        assert!(commits(other).await);
    }
}

#[tokio::test(start_paused = true)]
async fn g1c_circular_information_flow_is_prevented() {
    for isolation in BOTH {
        let table = Table::new(isolation).await;
        let (mut one, mut other) = (table.begin().await, table.begin().await);
        one.put("1", "11");
        other.put("2", "22");
        assert_eq!((get(&one, "2").await, get(&other, "1").await), ("20".into(), "10".into()));
        assert!(commits(one).await);
        let is_committed = commits(other).await;
        assert_eq!(is_committed, isolation == Isolation::Snapshot, "it is write skew as well");
    }
}

#[tokio::test(start_paused = true)]
async fn otv_an_observed_transaction_does_not_vanish() {
    for isolation in BOTH {
        let table = Table::new(isolation).await;
        let (mut one, mut other) = (table.begin().await, table.begin().await);
        one.put("1", "11");
        one.put("2", "19");
        other.put("1", "12");
        assert!(commits(one).await);
        let reader = table.begin().await;
        assert_eq!(get(&reader, "1").await, "11");
        other.put("2", "18");
        assert!(!commits(other).await);
        assert_eq!(get(&reader, "2").await, "19");
        assert_eq!(get(&reader, "1").await, "11");
        assert!(commits(reader).await);
    }
}

#[tokio::test(start_paused = true)]
async fn pmp_a_predicate_finds_no_later_keys() {
    for isolation in BOTH {
        let table = Table::new(isolation).await;
        let (one, mut other) = (table.begin().await, table.begin().await);
        assert!(divided_by(&one, 3).await.is_empty());
        other.put("z", "30");
        assert!(commits(other).await);
        assert!(divided_by(&one, 3).await.is_empty());
        assert!(commits(one).await);
    }
}

#[tokio::test(start_paused = true)]
async fn p4_lost_updates_are_prevented() {
    for isolation in BOTH {
        let table = Table::new(isolation).await;
        let (mut one, mut other) = (table.begin().await, table.begin().await);
        assert_eq!((get(&one, "1").await, get(&other, "1").await), ("10".into(), "10".into()));
        one.put("1", "11");
        other.put("1", "11");
        assert!(commits(one).await);
        assert!(!commits(other).await);
    }
}

#[tokio::test(start_paused = true)]
async fn g_single_read_skew_is_prevented() {
    for isolation in BOTH {
        let table = Table::new(isolation).await;
        let (mut one, mut other) = (table.begin().await, table.begin().await);
        assert_eq!(get(&one, "1").await, "10");
        assert_eq!((get(&other, "1").await, get(&other, "2").await), ("10".into(), "20".into()));
        other.put("1", "12");
        other.put("2", "18");
        assert!(commits(other).await);
        assert_eq!(get(&one, "2").await, "20");
        one.delete("2");
        assert!(!commits(one).await);
    }
}

#[tokio::test(start_paused = true)]
async fn g2_item_write_skew_is_allowed_under_snapshot_isolation_alone() {
    for isolation in BOTH {
        let table = Table::new(isolation).await;
        let (mut one, mut other) = (table.begin().await, table.begin().await);
        for txn in [&one, &other] {
            assert_eq!((get(txn, "1").await, get(txn, "2").await), ("10".into(), "20".into()));
        }
        one.put("1", "11");
        other.put("2", "21");
        assert!(commits(one).await);
        assert_eq!(commits(other).await, isolation == Isolation::Snapshot);
    }
}

#[tokio::test(start_paused = true)]
async fn g2_anti_dependency_cycles_are_allowed_under_snapshot_isolation_alone() {
    for isolation in BOTH {
        let table = Table::new(isolation).await;
        let (mut one, mut other) = (table.begin().await, table.begin().await);
        assert!(divided_by(&one, 3).await.is_empty() && divided_by(&other, 3).await.is_empty());
        one.put("3", "30");
        other.put("z", "42");
        assert!(commits(one).await);
        assert_eq!(commits(other).await, isolation == Isolation::Snapshot, "it has read a range");
    }
}

#[tokio::test(start_paused = true)]
async fn of_two_that_commit_at_once_one_is_serializable() {
    let table = Table::new(Isolation::Serializable).await;
    let (mut one, mut other) = (table.begin().await, table.begin().await);
    assert_eq!((get(&one, "2").await, get(&other, "1").await), ("20".into(), "10".into()));
    one.put("1", "11");
    other.put("2", "21");
    // Both have locked what they write before either has checked what it read.
    let both = tokio::join!(commits(one), commits(other));
    assert!(both == (true, false) || both == (false, true), "{both:?}");
}

#[tokio::test(start_paused = true)]
async fn a_reverse_scan_has_own_writes_and_depends_only_on_the_keys_that_it_passed() {
    for (inserted, is_committed) in [("0", true), ("y", false)] {
        let table = Table::new(Isolation::Serializable).await;
        let mut setup = table.begin().await;
        for key in ["3", "z"] {
            setup.put(key, "");
        }
        assert!(commits(setup).await);
        let (mut one, mut other) = (table.begin().await, table.begin().await);
        one.delete("3");
        one.put("15", "");
        let found = one.scan_reverse("", None, 2).await.unwrap();
        assert_eq!(found.into_iter().map(|it| it.0).collect::<Vec<_>>(), ["z", "2"]);
        let found = one.scan_reverse("1", Some("2".into()), 1).await.unwrap();
        assert_eq!(found[0].0, "15");
        other.put(inserted, "");
        assert!(commits(other).await);
        assert_eq!(commits(one).await, is_committed, "{inserted}");
    }
}

/// The failed request has locked the newest version of `1`, and a prewrite takes its own lock for proof of no conflict.
#[tokio::test(start_paused = true)]
async fn the_lock_of_a_failed_request_hides_no_conflict() {
    for (isolation, is_large) in [(BOTH[0], false), (BOTH[1], false), (Isolation::Snapshot, true)] {
        let table = Table::new(isolation).await;
        let mut one = table.begin().await;
        assert_eq!(get(&one, "1").await, "10");
        let mut other = table.begin().await;
        other.put("1", "15");
        assert!(commits(other).await);
        let mut holder = table.begin().await;
        holder.get_for_update("z").await.unwrap();
        one.limit_lock_wait(Duration::from_millis(50));
        let keys = ["2", "1", "z"].map(bytes::Bytes::from);
        assert!(one.batch_get_for_update(&keys).await.is_err());
        one.put("1", "11");
        let result =
            if is_large { one.into_large_commit().commit(None).await } else { one.commit().await };
        assert!(matches!(result, Err(Error::Conflict { .. })), "{result:?}");
        assert_eq!(table.values().await, ["15", "20"]);
    }
}

/// The connection broke, the retry timed out, and the first copy arrives once the holder has committed.
#[tokio::test(start_paused = true)]
async fn the_late_copy_of_a_refused_request_hides_no_conflict() {
    for (is_changed, is_large) in [(true, false), (true, true), (false, false), (false, true)] {
        let table = Table::new(Isolation::Snapshot).await;
        let (mut holder, mut one) = (table.begin().await, table.begin().await);
        assert_eq!(get(&one, "1").await, "10");
        holder.get_for_update("1").await.unwrap();
        one.limit_lock_wait(Duration::from_millis(50));
        assert!(matches!(one.get_for_update("1").await, Err(Error::LockTimeout { .. })));
        if is_changed {
            holder.put("1", "15");
            assert!(commits(holder).await);
            let start_ts = one.start_ts();
            let late = PessimisticLock {
                keys: vec!["1".into()],
                primary: "1".into(),
                start_ts,
                for_update_ts: start_ts,
                ttl_ms: 3000,
                takes_newest: true,
                ..PessimisticLock::default()
            };
            table.process.send(Request::TxnWrite(late.into())).await.unwrap();
        } else {
            holder.rollback().await.unwrap();
        }
        one.put("1", "11");
        let result =
            if is_large { one.into_large_commit().commit(None).await } else { one.commit().await };
        assert_eq!(matches!(result, Err(Error::Conflict { .. })), is_changed, "{result:?}");
        assert_eq!(table.values().await[0], if is_changed { "15" } else { "11" });
    }
}

/// Each reader that passed its lock would send the commit back to a later timestamp, at which it has to read again.
#[tokio::test(start_paused = true)]
async fn readers_of_its_keys_do_not_starve_a_serializable_commit() {
    for is_large in [false, true] {
        let table = Table::new(Isolation::Serializable).await;
        let mut one = table.begin().await;
        for start in 100..150 {
            assert_eq!(one.scan(format!("y{start}"), Some("z".into()), 1).await.unwrap(), []);
        }
        one.put("1", "11");
        one.put("2", "21");
        let readers = async {
            loop {
                let values = table.values().await;
                assert!(values == ["10", "20"] || values == ["11", "21"], "{values:?}");
            }
        };
        let commit = async {
            if is_large { one.into_large_commit().commit(None).await } else { one.commit().await }
        };
        tokio::select! {
            committed = commit => drop(committed.unwrap()),
            () = readers => {}
        }
        assert_eq!(table.values().await, ["11", "21"]);
    }
}
