//! Transactions whose timestamps the store takes.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use proto::txn::stamped::{Stamped, Unstamped};
use proto::{Request, Response};
use tinykv_client::{
    Cause, Cluster, CommitProtocol, Error, Isolation, Pending, Result, Transactions, TxnOptions,
};

use crate::support::local_cluster::{Process, Stores};

/// The simulated outcome of an [`Unstamped`] request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Answered,
    Refused,
    Lost,
    AnswerLost,
}

/// A client whose store takes timestamps.
struct Stamping {
    process: Arc<Process>,
    fate: Fate,
    reaches_scheduler: bool,
    round_trips: AtomicU64,
}

fn client(stores: &Arc<Stores>, fate: Fate, reaches_scheduler: bool) -> Arc<Stamping> {
    let (_, process) = stores.client(None);
    Arc::new(Stamping { process, fate, reaches_scheduler, round_trips: AtomicU64::new(0) })
}

fn silence() -> Cause {
    Cause::Deadline { timeout: Duration::from_secs(1) }
}

impl Stamping {
    async fn execute(&self, request: &Unstamped) -> Result<Stamped> {
        let ts = Transactions::new(self.process.clone()).timestamp().await?;
        let Response::Txn(response) = self.process.send(request.clone().at(ts)).await? else {
            panic!("the response of another API")
        };
        Ok(Stamped::new(ts, response))
    }
}

impl Cluster for Stamping {
    fn send(&self, request: Request) -> Pending<'_, Result<Response>> {
        self.round_trips.fetch_add(1, Relaxed);
        match request {
            Request::Scheduler(_) if !self.reaches_scheduler => {
                Box::pin(async { Err(Error::Unfinished { cause: silence() }) })
            }
            request => self.process.send(request),
        }
    }

    fn send_unstamped<'a>(
        &'a self,
        request: &'a Unstamped,
    ) -> Option<Pending<'a, Result<Stamped>>> {
        self.round_trips.fetch_add(1, Relaxed);
        let is_read = matches!(request, Unstamped::BatchGet(_));
        let fate = if is_read && !self.reaches_scheduler { Fate::Answered } else { self.fate };
        Some(Box::pin(async move {
            match fate {
                Fate::Answered => self.execute(request).await,
                Fate::Refused => Err(Error::Unfinished { cause: silence() }),
                Fate::Lost => Err(Error::Undetermined { cause: silence() }),
                Fate::AnswerLost => {
                    self.execute(request).await.and(Err(Error::Undetermined { cause: silence() }))
                }
            }
        }))
    }

    fn sleep(&self, longest: Duration) -> Pending<'_, ()> {
        self.process.sleep(longest)
    }

    fn spawn(&self, task: Pending<'static, ()>) {
        self.process.spawn(task);
    }
}

/// Appends to the values of keys.
async fn append(txns: &Transactions, options: TxnOptions, keys: &[Bytes]) -> Result<()> {
    let (mut txn, values) = txns.begin_reading(options, keys).await?;
    for (key, value) in keys.iter().zip(values) {
        txn.put(key.clone(), [&value.unwrap_or_default()[..], b"x"].concat());
    }
    txn.commit().await.map(drop)
}

async fn lengths(stores: &Arc<Stores>, keys: &[Bytes]) -> Vec<usize> {
    let (_, values) =
        stores.client(None).0.begin_reading(TxnOptions::default(), keys).await.unwrap();
    values.into_iter().map(|it| it.unwrap_or_default().len()).collect()
}

#[tokio::test(start_paused = true)]
async fn a_read_and_a_commit_take_two_round_trips() {
    let (stores, keys) = (Stores::new(), ["a".into(), "b".into()]);
    let stamping = client(&stores, Fate::Answered, true);
    append(&Transactions::new(stamping.clone()), TxnOptions::default(), &keys).await.unwrap();
    assert_eq!(stamping.round_trips.load(Relaxed), 2);
    assert_eq!(lengths(&stores, &keys).await, [1, 1]);
}

#[tokio::test(start_paused = true)]
async fn a_commit_is_reported_as_it_is_whatever_becomes_of_the_shortcut() {
    use CommitProtocol::{Async, OnePhase, TwoPhase};
    for fate in [Fate::Answered, Fate::Refused, Fate::Lost, Fate::AnswerLost] {
        for (commit, last) in [(OnePhase, "b"), (OnePhase, "z"), (Async, "z"), (TwoPhase, "z")] {
            for reaches_scheduler in [true, false] {
                let (stores, keys) = (Stores::new(), ["a".into(), last.into()]);
                let txns = Transactions::new(client(&stores, fate, reaches_scheduler));
                let options = TxnOptions { commit, ..TxnOptions::default() };
                let result = append(&txns, options, &keys).await;
                let case = format!("{fate:?} {commit:?} {last} {reaches_scheduler}: {result:?}");
                let is_executed = matches!(fate, Fate::Answered | Fate::AnswerLost);
                let commits = reaches_scheduler || (is_executed && commit != TwoPhase);
                match commits {
                    true => assert!(result.is_ok(), "{case}"),
                    false => assert!(matches!(result, Err(Error::Unfinished { .. })), "{case}"),
                }
                assert_eq!(lengths(&stores, &keys).await, [usize::from(commits); 2], "{case}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_first_read_resolves_locks_and_is_validated() {
    let (stores, keys) = (Stores::new(), ["a".into(), "z".into()]);
    let txns = Transactions::new(client(&stores, Fate::Answered, true));
    // Its locks are still there when it returns.
    append(&txns, TxnOptions::default(), &keys).await.unwrap();
    let serializable = TxnOptions { isolation: Isolation::Serializable, ..TxnOptions::default() };
    for round in 1..=2 {
        let (mut txn, values) = txns.begin_reading(serializable, &keys).await.unwrap();
        assert_eq!(values, vec![Some("x".repeat(round).into()); 2]);
        txn.put("other", "value");
        append(&txns, TxnOptions::default(), &keys).await.unwrap();
        let result = txn.commit().await;
        assert!(matches!(result, Err(Error::Conflict { .. })), "{result:?}");
    }
}
