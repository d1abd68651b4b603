//! Transactions over several regions.

use bytes::Bytes;
use testkit::{Wait, wait_until};
use tinykv_client::{Client, Error, KeyError, Options, Result, Transaction};
use tokio::runtime::Runtime;

use crate::running::Programs;

const ACCOUNTS: u64 = 8;

const BALANCE: u64 = 100;

/// Tasks that transfer money at the same time, and transfers of each.
const CLERKS: (u64, u64) = (4, 10);

fn account(number: u64) -> Bytes {
    format!("account {number}").into()
}

fn balance(value: Option<Bytes>) -> u64 {
    std::str::from_utf8(&value.unwrap()).unwrap().parse().unwrap()
}

async fn read(txn: &mut Transaction, number: u64, locks: bool) -> Result<u64> {
    let key = account(number);
    let value = if locks { txn.get_for_update(key).await? } else { txn.get(key).await? };
    Ok(balance(value))
}

/// Moves money from one account to another one.
async fn transfer(mut txn: Transaction, from: u64, to: u64, locks: bool) -> Result<()> {
    // Always lock in the same order, to avoid deadlocks.
    let (first, second) = (from.min(to), from.max(to));
    let (one, other) = (read(&mut txn, first, locks).await?, read(&mut txn, second, locks).await?);
    let (debit, credit) = if first == from { (one, other) } else { (other, one) };
    if debit > 0 {
        txn.put(account(from), (debit - 1).to_string());
        txn.put(account(to), (credit + 1).to_string());
    }
    txn.commit().await.map(drop)
}

/// Transfers money until all transfers are done. Returns the number of conflicts.
async fn work(client: Client, clerk: u64) -> u64 {
    let mut conflicts = 0;
    for round in 0..CLERKS.1 {
        let from = (clerk + round) % ACCOUNTS;
        let to = (from + 1 + round % (ACCOUNTS - 1)) % ACCOUNTS;
        loop {
            let txn = client.begin().await.unwrap();
            match transfer(txn, from, to, clerk.is_multiple_of(2)).await {
                Ok(()) => break,
                Err(Error::Conflict { .. }) => conflicts += 1,
                Err(error) => panic!("{error:?}"),
            }
        }
    }
    conflicts
}

async fn total(client: &Client) -> u64 {
    let txn = client.begin().await.unwrap();
    let pairs = txn.scan("account", Some("account~".into()), usize::MAX).await.unwrap();
    assert_eq!(pairs.len() as u64, ACCOUNTS);
    let mut sum = 0;
    for (_, value) in pairs {
        sum += balance(Some(value));
    }
    sum
}

pub(crate) fn transfers_between_regions_lose_no_money() {
    let programs = Programs::new();
    let running = programs.start(" -- --region-keys 6");
    let runtime = Runtime::new().unwrap();
    runtime.block_on(async {
        let client = Client::connect(running.native.clone(), Options::default()).await.unwrap();
        let mut txn = client.begin().await.unwrap();
        (0..ACCOUNTS).for_each(|number| txn.put(account(number), BALANCE.to_string()));
        txn.commit().await.unwrap();
        let clerks = (0..CLERKS.0).map(|clerk| tokio::spawn(work(client.clone(), clerk)));
        let clerks: Vec<_> = clerks.collect();
        for clerk in clerks {
            while !clerk.is_finished() {
                assert_eq!(total(&client).await, ACCOUNTS * BALANCE);
            }
            clerk.await.unwrap();
        }
        assert_eq!(total(&client).await, ACCOUNTS * BALANCE);
    });
}

/// The keys together exceed a raft entry, although they are few.
pub(crate) fn long_keys_are_locked_committed_and_resolved() {
    let mut programs = Programs::new();
    programs.wal_segment_size = "4MiB";
    let running = programs.start("");
    let keys = Vec::from_iter((0..30).map(|it| Bytes::from(vec![it; 50_000])));
    Runtime::new().unwrap().block_on(async {
        let client = Client::connect(running.native.clone(), Options::default()).await.unwrap();
        let mut txn = client.begin().await.unwrap();
        txn.get_for_update("primary").await.unwrap();
        txn.batch_get_for_update(&keys).await.unwrap();
        keys.iter().for_each(|key| txn.put(key.clone(), "value"));
        txn.commit().await.unwrap();
        let txn = client.begin().await.unwrap();
        assert_eq!(txn.batch_get(&keys).await.unwrap(), vec![Some("value".into()); keys.len()]);
        let mut wait = Wait::new("the locks are removed");
        while !client.locks("", None, 1).await.unwrap().is_empty() {
            wait.pause();
        }
    });
}

/// Returns the number of versions of a key.
async fn versions(client: &Client, key: &'static str) -> usize {
    client.versions(key).await.unwrap().versions.len()
}

pub(crate) fn old_versions_are_removed() {
    let programs = Programs::new();
    let running = programs.start(" -- --region-keys 6");
    Runtime::new().unwrap().block_on(async {
        let client = Client::connect(running.native.clone(), Options::default()).await.unwrap();
        for round in 0..5 {
            let mut txn = client.begin().await.unwrap();
            (0..ACCOUNTS).for_each(|number| txn.put(account(number), round.to_string()));
            txn.commit().await.unwrap();
        }
        let mut txn = client.begin().await.unwrap();
        txn.delete(account(1));
        txn.commit().await.unwrap();
        let before = client.timestamp().await.unwrap();
        let snapshot = client.snapshot(before);
        assert_eq!(snapshot.get(account(0)).await.unwrap().unwrap(), "4");
        let now = client.timestamp().await.unwrap();
        assert_eq!(client.collect_garbage(now).await.unwrap(), now);
        assert_eq!(
            (versions(&client, "account 0").await, versions(&client, "account 1").await),
            (1, 0)
        );
        let late = snapshot.get(account(0)).await.unwrap_err();
        assert!(matches!(late, Error::Conflict { source: KeyError::TooOld { .. } }), "{late:?}");
        let txn = client.begin().await.unwrap();
        let pairs = txn.scan("", None, usize::MAX).await.unwrap();
        assert_eq!(pairs.len() as u64, ACCOUNTS - 1);
        assert!(pairs.iter().all(|(_, value)| value == "4"), "{pairs:?}");
        // Garbage collection would wait for it.
        drop(txn);
        let mut txn = client.begin().await.unwrap();
        txn.put(account(0), "5");
        txn.commit().await.unwrap();
        assert_eq!(versions(&client, "account 0").await, 2);
        running.client("admin config gc_keep_ms=1");
        let mut wait = Wait::new("old versions are removed");
        while versions(&client, "account 0").await > 1 {
            wait.pause();
        }
    });
}

pub(crate) fn the_command_line_has_transactions() {
    let programs = Programs::new();
    let running = programs.start(" --nodes 1");
    running.client("txn put alice 100");
    let file =
        programs.file("transfer", "get alice --for-update\nput alice 90\n# the rest\nput bob 10\n");
    running.client(&format!("txn run {file}"));
    assert_eq!(running.client("txn locks"), "");
    assert_eq!(running.client("txn scan"), "alice\t90\nbob\t10");
    let file = programs.file("late", "put alice 0\ninsert bob 1\n");
    assert!(running.client_fails(&format!("txn run {file}")).contains("exists"));
    assert_eq!(running.client("txn get alice"), "90");
    assert_eq!(running.client("txn locks --prefix alice"), "");
    let versions = running.client("txn versions alice");
    assert_eq!(running.client("admin mvcc alice"), versions);
    assert!(running.client("admin members").ends_with("leader"));
    running.client("admin split 1 --txn --at bob");
    wait_until("the region is split", || {
        running.client("admin regions").matches("txn:bob").count() >= 2
    });
    let words: Vec<&str> = versions.lines().map(|line| line.split_once(' ').unwrap().1).collect();
    assert_eq!(words, ["rollback", "put 90", "put 100"]);
    let bench = "bench --fill --verify --requests 200";
    let one = "--connections 1 --keys 100 --mix update,get --update-keys 5";
    running.client(&format!("{bench} --txn async {one}"));
    // Few enough wait for the one key that none runs into the lock timeout on a busy machine.
    let contended = "--connections 8 --keys 1 --mix update,get";
    running.client(&format!("{bench} --txn two-phase --locks {contended}"));
}

pub(crate) fn of_two_that_wait_for_each_other_one_fails() {
    let programs = Programs::new();
    let running = programs.start(" --nodes 1");
    Runtime::new().unwrap().block_on(async {
        let client = Client::connect(running.native.clone(), Options::default()).await.unwrap();
        let (mut one, mut other) = (client.begin().await.unwrap(), client.begin().await.unwrap());
        one.get_for_update("a").await.unwrap();
        other.get_for_update("b").await.unwrap();
        // Both live on, so the winner gets its lock only if the victim is rolled back at once.
        let locked = tokio::join!(one.get_for_update("b"), other.get_for_update("a"));
        let finish = async |mut txn: Transaction| {
            txn.put("a", "v");
            txn.commit().await.map(drop)
        };
        let ends = tokio::join!(finish(one), finish(other));
        assert_eq!((locked.0.is_ok(), locked.1.is_ok()), (ends.0.is_ok(), ends.1.is_ok()));
        let is_victim = |end: &Result<()>| match end {
            Err(Error::Conflict { source }) => matches!(source, KeyError::Deadlock { .. }),
            end => panic!("{end:?}"),
        };
        match ends {
            (Ok(()), victim) | (victim, Ok(())) => assert!(is_victim(&victim)),
            ends => panic!("{ends:?}"),
        }
    });
}

pub(crate) fn a_lock_of_a_dead_client_is_resolved() {
    let programs = Programs::new();
    let running = programs.start("");
    let connect = || Client::connect(running.native.clone(), Options::default());
    let dead = Runtime::new().unwrap();
    let txn = dead.block_on(async {
        let mut txn = connect().await.unwrap().begin().await.unwrap();
        assert_eq!(txn.get_for_update("k").await.unwrap(), None);
        txn
    });
    // Without its runtime it can neither renew the lock nor give it up.
    drop(dead);
    drop(txn);
    Runtime::new().unwrap().block_on(async {
        let client = connect().await.unwrap();
        let mut txn = client.begin().await.unwrap();
        txn.put("k", "v");
        txn.commit().await.unwrap();
        let txn = client.begin().await.unwrap();
        assert_eq!(txn.get("k").await.unwrap().as_deref(), Some(&b"v"[..]));
    });
}
