//! Limit of requests that have begun to arrive, over all connections: [`Intake`].
//!
//! One request is bounded, but connections are many. Beyond the limit, no more is read of a large request
//! until others have ended. A request must leave as much room free as it takes, so that many large ones
//! that do not end leave some for small ones. One connection at a time is outside of the limit, so that
//! the largest request makes progress too.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

/// Bytes of a connection that do not count: connections are bounded in number.
const FREE_BYTES: usize = 32 << 10;

/// Bytes of requests that have begun to arrive, with the limit.
#[derive(Debug)]
pub(crate) struct Intake {
    /// Reserved bytes within the limit.
    bytes: AtomicUsize,
    bytes_max: usize,
    /// Reserved bytes of the connection outside of the limit.
    excess_bytes: AtomicUsize,
    /// Permit of that connection.
    excess: Arc<Semaphore>,
    /// Notified when bytes are released.
    released: Notify,
}

/// Reserved bytes of one connection, which are released when it is dropped.
#[derive(Debug)]
pub(crate) struct IntakeShare {
    intake: Arc<Intake>,
    bytes: usize,
    /// Held while the connection is outside of the limit.
    excess: Option<OwnedSemaphorePermit>,
}

impl Intake {
    /// Creates a limit of `bytes_max`, beside which there is one request of any size.
    pub(crate) fn new(bytes_max: usize) -> Arc<Intake> {
        Arc::new(Intake {
            bytes: AtomicUsize::new(0),
            bytes_max,
            excess_bytes: AtomicUsize::new(0),
            excess: Arc::new(Semaphore::new(1)),
            released: Notify::new(),
        })
    }

    /// Returns the reserved bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Acquire) + self.excess_bytes.load(Ordering::Acquire)
    }

    /// Returns the share of a new connection.
    pub(crate) fn share(self: &Arc<Self>) -> IntakeShare {
        IntakeShare { intake: Arc::clone(self), bytes: 0, excess: None }
    }

    /// Reserves `more` bytes for a request that takes `bytes` with them.
    fn try_add(&self, more: usize, bytes: usize) -> bool {
        let add = |all: usize| Some(all + more).filter(|all| all + bytes <= self.bytes_max);
        self.bytes.try_update(Ordering::AcqRel, Ordering::Acquire, add).is_ok()
    }

    /// Releases bytes within the limit.
    fn release(&self, bytes: usize) {
        self.bytes.fetch_sub(bytes, Ordering::AcqRel);
        self.released.notify_waiters();
    }
}

impl IntakeShare {
    /// Whether the connection has a large request that has not arrived.
    pub(crate) fn is_held(&self) -> bool {
        self.bytes > 0
    }

    /// Changes the reserved bytes. Waits while there is no room for more.
    pub(crate) async fn resize(&mut self, bytes: usize) {
        let bytes = if bytes <= FREE_BYTES { 0 } else { bytes };
        if bytes > self.bytes && self.excess.is_none() {
            self.grow(bytes).await;
        }
        self.set(bytes);
    }

    /// Waits until there is room within the limit, which is reserved then, or until the connection may be
    /// outside of it.
    async fn grow(&mut self, bytes: usize) {
        let intake = Arc::clone(&self.intake);
        loop {
            let mut released = std::pin::pin!(intake.released.notified());
            released.as_mut().enable();
            if intake.try_add(bytes - self.bytes, bytes) {
                self.bytes = bytes;
                return;
            }
            tokio::select! {
                () = released => {}
                permit = Arc::clone(&intake.excess).acquire_owned() => {
                    self.excess = permit.ok();
                    return intake.release(std::mem::take(&mut self.bytes));
                }
            }
        }
    }

    /// Records the bytes, which are no more than what is reserved, or are outside of the limit.
    fn set(&mut self, bytes: usize) {
        if self.excess.is_some() {
            self.intake.excess_bytes.store(bytes, Ordering::Release);
            if bytes == 0 {
                self.excess = None;
            }
        } else if bytes < self.bytes {
            self.intake.release(self.bytes - bytes);
        }
        self.bytes = bytes;
    }
}

impl Drop for IntakeShare {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use std::future::Future;
    use std::task::{Context, Waker};

    use super::*;

    /// Whether a change is possible without waiting.
    fn fits(share: &mut IntakeShare, bytes: usize) -> bool {
        let resize = std::pin::pin!(share.resize(bytes));
        resize.poll(&mut Context::from_waker(Waker::noop())).is_ready()
    }

    #[test]
    fn what_has_begun_is_bounded_and_one_gets_on() {
        let intake = Intake::new(16 << 20);
        let mut shares: Vec<IntakeShare> = (0..4).map(|_| intake.share()).collect();
        assert!(fits(&mut shares[0], 8 << 20), "it leaves as much free as it takes");
        assert!(fits(&mut shares[1], 4 << 20));
        assert!(fits(&mut shares[1], 100 << 20), "one is outside of the limit");
        assert!(!fits(&mut shares[0], 9 << 20) && !fits(&mut shares[2], 5 << 20));
        assert!(fits(&mut shares[2], 4 << 20) && fits(&mut shares[3], 2 << 20), "smaller ones fit");
        assert_eq!(intake.bytes(), 114 << 20);
        shares.remove(1);
        assert!(fits(&mut shares[0], 100 << 20), "it is another's turn");
        drop(shares);
        assert_eq!(intake.bytes(), 0);
    }
}
