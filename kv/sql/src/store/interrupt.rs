//! Stops a running statement from another thread, or at a deadline: [`Interrupt`].

use std::future::poll_fn;
use std::io::ErrorKind;
use std::mem::MaybeUninit;
use std::net::TcpStream;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use socket2::SockRef;
use tokio::runtime::Handle;
use tokio::sync::watch;

use crate::error::{Error, Result, error};
use crate::fiber;

/// Interval between checks for a disconnected client.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// A flag that statements check between rows, and that ends their waits. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Interrupt {
    state: watch::Sender<State>,
    client: Option<Weak<TcpStream>>,
}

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
    pub(crate) fn of_client(socket: Option<&Arc<TcpStream>>) -> Interrupt {
        Interrupt { client: socket.map(Arc::downgrade), ..Interrupt::default() }
    }

    /// Interrupts the running statement; with `is_final`, all later ones too.
    pub(crate) fn raise(&self, is_final: bool) {
        self.state.send_modify(|it| (it.is_raised, it.is_final) = (true, it.is_final || is_final));
    }

    /// Stops the present run of a statement, until [`Interrupt::take_eviction`].
    pub(super) fn evict(&self) {
        self.state.send_modify(|it| it.is_evicted = true);
    }

    /// Ends an eviction. Returns whether there was one.
    pub(super) fn take_eviction(&self) -> bool {
        self.state.send_if_modified(|it| std::mem::take(&mut it.is_evicted))
    }

    /// Begins a statement, which may have a time limit.
    pub(crate) fn reset(&self, limit: Option<Duration>) {
        let deadline = limit.and_then(|it| Instant::now().checked_add(it));
        self.state.send_modify(|it| (it.is_raised, it.deadline) = (it.is_final, deadline));
    }

    /// Fails if the statement has to stop. Other sessions of the thread may run first.
    pub(crate) fn check(&self) -> Result<()> {
        fiber::share();
        self.verdict()
    }

    fn verdict(&self) -> Result<()> {
        match *self.state.borrow() {
            State { is_raised: true, .. } | State { is_evicted: true, .. } => Err(interrupted()),
            State { deadline: Some(deadline), .. } if deadline <= Instant::now() => {
                Err(timed_out())
            }
            _ => Ok(()),
        }
    }

    /// Does independent pieces of work until it is interrupted. One that fails does not hold up the others; the first error is
    /// returned at the end.
    pub(crate) fn for_each<T>(
        &self,
        items: impl IntoIterator<Item = T>,
        mut work: impl FnMut(T) -> Result<()>,
    ) -> Result<()> {
        let mut result = Ok(());
        for item in items {
            self.check()?;
            result = result.and(work(item));
        }
        result
    }

    /// Waits until a future is ready, or drops the future if interrupted.
    pub(super) fn block_on<T>(
        &self,
        runtime: &Handle,
        future: impl Future<Output = T>,
    ) -> Result<T> {
        let (mut future, mut stop) = (pin!(future), pin!(self.stopped()));
        let poll = |context: &mut Context<'_>| {
            self.verdict()?;
            match future.as_mut().poll(context) {
                Poll::Ready(output) => Poll::Ready(Ok(output)),
                Poll::Pending => stop.as_mut().poll(context).map(Err),
            }
        };
        fiber::wait(runtime, poll_fn(poll))
    }

    /// Waits until the statement has to stop, and returns its error.
    async fn stopped(&self) -> Error {
        let (mut state, deadline) = (self.state.subscribe(), self.state.borrow().deadline);
        let expiry = async {
            tokio::time::sleep_until(deadline?.into()).await;
            Some(())
        };
        tokio::select! {
            biased;
            _ = state.wait_for(|it| it.is_raised || it.is_evicted) => interrupted(),
            Some(()) = expiry => timed_out(),
        }
    }

    /// Like `block_on`, but also fails when the client disconnects, so that its locks are released.
    pub(super) fn block_for_client<T>(
        &self,
        runtime: &Handle,
        future: impl Future<Output = T>,
    ) -> Result<T> {
        let departure = async {
            let client = self.client.as_ref()?;
            loop {
                tokio::time::sleep(LOOK_EVERY).await;
                if client.upgrade().is_none_or(|it| has_left(&it)) {
                    return Some(());
                }
            }
        };
        self.block_on(runtime, async {
            tokio::select! {
                biased;
                output = future => Ok(output),
                Some(()) = departure => Err(interrupted()),
            }
        })?
    }
}

fn has_left(socket: &TcpStream) -> bool {
    let flags = libc::MSG_PEEK | libc::MSG_DONTWAIT;
    match SockRef::from(socket).recv_with_flags(&mut [MaybeUninit::uninit()], flags) {
        Ok(count) => count == 0,
        Err(error) => !matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted),
    }
}

fn interrupted() -> Error {
    error!(Interrupted, "Query execution was interrupted")
}

fn timed_out() -> Error {
    error!(Timeout, "Query execution was interrupted, maximum statement execution time exceeded")
}
