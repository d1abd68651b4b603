//! Timestamp batching: [`Timestamps`] serves all waiting callers with one request.
//!
//! ```text
//!  callers   a b c        d e f g            h i
//!  requests  |-- for a --|-- for b to g --|-- for h and i --|
//! ```
//!
//! One request is in flight at a time, and the next one is for all callers that came meanwhile. So the scheduler
//! handles one request per round trip, however many transactions a client has.
//!
//! Invariant: a caller's timestamp comes from a request that was sent after the call. So it is later than all
//! timestamps that anybody had before.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use proto::txn::Timestamp;
use tokio::sync::OnceCell;

use crate::error::{Cause, Error, Result};

/// Maximum number of callers of a request; the scheduler accepts four times as many.
const BATCH_MAX: u32 = 1 << 16;

/// Number of callers of a request from which the next one lets other tasks run first.
const CROWD: u32 = 8;

/// The callers of [`Timestamps::next`].
#[derive(Default)]
pub(crate) struct Timestamps {
    /// The batch that callers join.
    open: Mutex<Arc<Batch>>,
    /// Held while a request is in flight. It has the number of callers of the last one.
    turn: tokio::sync::Mutex<u32>,
    /// The newest timestamp that is known to be issued.
    newest: AtomicU64,
}

/// Callers that share a request.
#[derive(Default)]
struct Batch {
    /// Number of callers. It changes only under the lock of [`Timestamps::open`], while the batch is open.
    callers: AtomicU32,
    /// Timestamp of the first caller; the others have those that follow.
    first: OnceCell<Result<Timestamp>>,
}

impl Timestamps {
    /// Returns a new timestamp. `request` asks the scheduler for a number of them and returns the first; it is
    /// called for one caller of a batch. Within `timeout` it must have an answer.
    ///
    /// # Errors
    /// Those of the request, which all callers of the batch get.
    pub(crate) async fn next<F>(
        &self,
        timeout: Duration,
        request: impl FnOnce(u32) -> F,
    ) -> Result<Timestamp>
    where
        F: Future<Output = Result<Timestamp>>,
    {
        let (batch, place) = self.join();
        // If the caller that sends the request is dropped, the next one takes over.
        let ask = || async {
            let in_turn = async {
                let mut callers = self.turn.lock().await;
                // Those that were just answered may ask again at once. If they missed this request, they would wait for two.
                if *callers >= CROWD {
                    tokio::task::yield_now().await;
                }
                *callers = self.close(&batch);
                let first = request(*callers).await?;
                self.note(Timestamp(first.0 + u64::from(*callers - 1)));
                Ok(first)
            };
            let expired = |_| {
                // It may expire before its turn, and whoever joined it later would get this error.
                self.close(&batch);
                Err(Error::Unfinished { cause: Cause::Deadline { timeout } })
            };
            tokio::time::timeout(timeout, in_turn).await.unwrap_or_else(expired)
        };
        // Boxed, since it is large and only one caller runs it.
        let first = batch.first.get_or_init(|| Box::pin(ask())).await.clone()?;
        Ok(Timestamp(first.0 + u64::from(place)))
    }

    /// Records a timestamp that the scheduler has issued.
    pub(crate) fn note(&self, issued: Timestamp) {
        self.newest.fetch_max(issued.0, Ordering::Relaxed);
    }

    /// Returns the newest timestamp that the scheduler has issued to a caller; zero before the first.
    pub(crate) fn newest(&self) -> Timestamp {
        Timestamp(self.newest.load(Ordering::Relaxed))
    }

    /// Joins the open batch. Returns it with the number of callers before this one.
    fn join(&self) -> (Arc<Batch>, u32) {
        let mut open = self.open.lock();
        if open.callers.load(Ordering::Relaxed) == BATCH_MAX {
            *open = Arc::default();
        }
        let place = open.callers.fetch_add(1, Ordering::Relaxed);
        (Arc::clone(&open), place)
    }

    /// Closes a batch to new callers. Returns its number of callers.
    fn close(&self, batch: &Arc<Batch>) -> u32 {
        let mut open = self.open.lock();
        if Arc::ptr_eq(&open, batch) {
            *open = Arc::default();
        }
        batch.callers.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};

    use tokio::sync::Notify;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(10);

    /// A fake scheduler that records the requested counts, and responds when notified.
    #[derive(Default)]
    struct Scheduler {
        given: Cell<u64>,
        counts: RefCell<Vec<u32>>,
        answer: Notify,
    }

    impl Scheduler {
        async fn request(&self, count: u32) -> Result<Timestamp> {
            self.counts.borrow_mut().push(count);
            self.answer.notified().await;
            let first = self.given.get();
            self.given.set(first + u64::from(count));
            Ok(Timestamp(first))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_batch_that_expires_before_its_turn_takes_no_more_callers() {
        let timestamps = Timestamps::default();
        let silent = || Box::pin(timestamps.next(TIMEOUT, |_| std::future::pending()));
        let (mut first, mut second) = (silent(), silent());
        assert!(is_pending(&mut first).await && is_pending(&mut second).await);
        assert!(second.await.is_err() && first.await.is_err());
        let later = timestamps.next(TIMEOUT, |_| async { Ok(Timestamp(7)) }).await;
        assert_eq!(later.unwrap(), Timestamp(7));
    }

    #[tokio::test]
    async fn callers_that_wait_share_a_request_and_none_joins_one_in_flight() {
        let (timestamps, scheduler) = (Timestamps::default(), Scheduler::default());
        let next = async || {
            let request = |count| scheduler.request(count);
            timestamps.next(TIMEOUT, request).await.unwrap().0
        };
        let answer_all = async || {
            loop {
                tokio::task::yield_now().await;
                scheduler.answer.notify_one();
            }
        };
        // The first one asks before the others come.
        let callers = async { tokio::join!(next(), next(), next(), next()) };
        let timestamps = tokio::select! {
            timestamps = callers => timestamps,
            () = answer_all() => unreachable!("it does not end"),
        };
        assert_eq!(*scheduler.counts.borrow(), [1, 3]);
        assert_eq!(timestamps, (0, 1, 2, 3));
    }

    #[tokio::test(start_paused = true)]
    async fn callers_that_ask_again_at_once_wait_for_one_request() {
        let (timestamps, requests) = (Arc::new(Timestamps::default()), Arc::new(AtomicU32::new(0)));
        let mut callers = tokio::task::JoinSet::new();
        for _ in 0..32 {
            let (timestamps, requests) = (Arc::clone(&timestamps), Arc::clone(&requests));
            callers.spawn(async move {
                for _ in 0..100 {
                    let request = |_| async {
                        requests.fetch_add(1, Ordering::Relaxed);
                        tokio::time::sleep(Duration::from_millis(1)).await;
                        Ok(Timestamp(0))
                    };
                    timestamps.next(TIMEOUT, request).await.unwrap();
                }
            });
        }
        callers.join_all().await;
        assert!(requests.load(Ordering::Relaxed) < 110, "{requests:?} requests for 100 rounds");
    }

    #[tokio::test]
    async fn a_caller_that_goes_away_leaves_the_request_to_the_next() {
        let (timestamps, scheduler) = (Timestamps::default(), Scheduler::default());
        let request = |count| scheduler.request(count);
        let held = timestamps.turn.lock().await;
        let mut gone = Box::pin(timestamps.next(TIMEOUT, request));
        let mut waits = Box::pin(timestamps.next(TIMEOUT, request));
        assert!(is_pending(&mut gone).await && is_pending(&mut waits).await);
        drop(held);
        assert!(is_pending(&mut gone).await, "the request is in flight");
        drop(gone);
        scheduler.answer.notify_one();
        assert_eq!(waits.await.unwrap(), Timestamp(1));
        assert_eq!(*scheduler.counts.borrow(), [2, 2]);
    }

    #[tokio::test(start_paused = true)]
    async fn all_callers_are_told_that_no_answer_came() {
        let timestamps = Timestamps::default();
        let next = || timestamps.next(TIMEOUT, |_| std::future::pending());
        let (first, second) = tokio::join!(next(), next());
        for result in [first, second] {
            assert!(matches!(result, Err(Error::Unfinished { .. })), "{result:?}");
        }
    }

    /// Polls a future once. Returns whether it still waits.
    async fn is_pending<F: Future + Unpin>(future: &mut F) -> bool {
        std::future::poll_fn(|cx| {
            std::task::Poll::Ready(std::pin::Pin::new(&mut *future).poll(cx).is_pending())
        })
        .await
    }
}
