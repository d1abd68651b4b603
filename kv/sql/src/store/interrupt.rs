//! Stops a running statement from another thread, or at a deadline: [`Interrupt`].

use std::time::{Duration, Instant};

use tokio::runtime::Handle;
use tokio::sync::watch;

use crate::error::{Error, Result, error};
use crate::fiber;

/// A flag that statements check between rows, and that ends their waits. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Interrupt(watch::Sender<State>);

#[derive(Clone, Copy, Debug, Default)]
struct State {
    is_raised: bool,
    /// Whether it stays raised for later statements.
    is_final: bool,
    /// Whether only the present run has to stop.
    is_evicted: bool,
    deadline: Option<Instant>,
}

impl Interrupt {
    /// Interrupts the running statement; with `is_final`, all later ones too.
    pub(crate) fn raise(&self, is_final: bool) {
        self.0.send_modify(|it| (it.is_raised, it.is_final) = (true, it.is_final || is_final));
    }

    /// Stops the present run of a statement, until [`Interrupt::take_eviction`].
    pub(super) fn evict(&self) {
        self.0.send_modify(|it| it.is_evicted = true);
    }

    /// Ends an eviction. Returns whether there was one.
    pub(super) fn take_eviction(&self) -> bool {
        self.0.send_if_modified(|it| std::mem::take(&mut it.is_evicted))
    }

    /// Begins a statement, which may have a time limit.
    pub(crate) fn reset(&self, limit: Option<Duration>) {
        let deadline = limit.and_then(|it| Instant::now().checked_add(it));
        self.0.send_modify(|it| (it.is_raised, it.deadline) = (it.is_final, deadline));
    }

    /// Fails if the statement has to stop. Other sessions of the thread may run first.
    pub(crate) fn check(&self) -> Result<()> {
        fiber::share();
        match *self.0.borrow() {
            State { is_raised: true, .. } | State { is_evicted: true, .. } => Err(interrupted()),
            State { deadline: Some(deadline), .. } if deadline <= Instant::now() => {
                Err(timed_out())
            }
            _ => Ok(()),
        }
    }

    /// Waits until a future is ready, or drops the future if interrupted.
    pub(super) fn block_on<T>(
        &self,
        runtime: &Handle,
        future: impl Future<Output = T>,
    ) -> Result<T> {
        let (mut state, deadline) = (self.0.subscribe(), self.0.borrow().deadline);
        let expiry = async {
            tokio::time::sleep_until(deadline?.into()).await;
            Some(())
        };
        fiber::wait(runtime, async {
            tokio::select! {
                biased;
                _ = state.wait_for(|it| it.is_raised || it.is_evicted) => Err(interrupted()),
                Some(()) = expiry => Err(timed_out()),
                output = future => Ok(output),
            }
        })
    }
}

fn interrupted() -> Error {
    error!(Interrupted, "Query execution was interrupted")
}

fn timed_out() -> Error {
    error!(Timeout, "Query execution was interrupted, maximum statement execution time exceeded")
}
