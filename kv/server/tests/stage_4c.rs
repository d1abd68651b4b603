//! 4c: scans, and what to do about transactions whose clients are gone
//!
//! The last test of project 4: a cluster of your servers, and the transactions of the client library.

#![expect(clippy::unwrap_used, reason = "a helper that fails fails its test")]

#[expect(dead_code, reason = "the other suites need more of it")]
mod suite {
    pub(crate) mod support;
}

use client::{Client, Error, Options};
use tokio::runtime::{Builder, Runtime};

use suite::support::cluster::Cluster;

/// A client with its own runtime. Dropping it ends all its tasks, as the death of its process would.
struct User {
    client: Client,
    runtime: Runtime,
}

impl User {
    fn connect(cluster: &Cluster) -> User {
        let runtime = Builder::new_current_thread().enable_all().build().unwrap();
        let connect = || runtime.block_on(Client::connect(cluster.natives(), Options::default()));
        User { client: cluster.retry("a client connects", connect), runtime }
    }

    /// Runs a transaction until it succeeds. Each of those below may be repeated.
    fn run<T>(
        &self,
        cluster: &Cluster,
        what: &str,
        body: impl AsyncFn(&Client) -> Result<T, Error>,
    ) -> T {
        cluster.retry(what, || self.runtime.block_on(body(&self.client)))
    }

    /// Returns all accounts, as in `alice=1 bob=2`.
    fn accounts(&self, cluster: &Cluster) -> String {
        let scan = async |client: &Client| client.begin().await?.scan("", None, 10).await;
        let pairs = self.run(cluster, "a scan succeeds", scan);
        let shown = pairs.iter().map(|(key, value)| [&key[..], value].join(&b'='));
        String::from_utf8(shown.collect::<Vec<_>>().join(&b' ')).unwrap()
    }
}

#[test]
fn your_cluster_runs_transactions_and_recovers_from_a_dead_client() {
    let mut cluster = Cluster::start_scheduled(1, 3, &["--request-timeout=2s"]);
    cluster.wait_replicated();
    let user = User::connect(&cluster);
    user.run(&cluster, "an optimistic transaction commits", async |client| {
        let mut txn = client.begin().await?;
        txn.put("alice", "100");
        txn.put("bob", "0");
        txn.commit().await
    });
    assert_eq!(user.accounts(&cluster), "alice=100 bob=0", "a commit makes all writes visible");

    // This is what `BEGIN; UPDATE; UPDATE; COMMIT` does in SQL.
    user.run(&cluster, "a pessimistic transaction commits", async |client| {
        let mut txn = client.begin().await?;
        for (account, balance) in [("alice", "90"), ("bob", "10")] {
            txn.get_for_update(account).await?;
            txn.put(account, balance);
        }
        txn.commit().await
    });
    assert_eq!(user.accounts(&cluster), "alice=90 bob=10", "locked keys are written too");

    let is_refused = user.run(&cluster, "two transactions write one key", async |client| {
        let (mut first, mut second) = (client.begin().await?, client.begin().await?);
        first.put("bob", "11");
        second.put("bob", "12");
        first.commit().await?;
        match second.commit().await {
            Err(Error::Conflict { .. }) => Ok(true),
            other => other.map(|_| false),
        }
    });
    assert!(is_refused, "of two concurrent writers of a key, only the first may commit");

    // A client locks a key and dies, and so does a store.
    let dying = User::connect(&cluster);
    dying.run(&cluster, "a key is locked", async |client| {
        let mut txn = client.begin().await?;
        txn.get_for_update("alice").await?;
        std::mem::forget(txn);
        Ok(())
    });
    drop(dying);
    cluster.kill(1);
    user.run(&cluster, "the lock of the dead client expires", async |client| {
        let mut txn = client.begin().await?;
        txn.put("alice", "89");
        txn.commit().await
    });
    assert_eq!(user.accounts(&cluster), "alice=89 bob=11", "no commit is lost with a store");
}
