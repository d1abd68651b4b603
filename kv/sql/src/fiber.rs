//! Blocking code on an event loop: [`Fiber`].
//!
//! Sessions are written as straight code that waits for the stores. With a thread for each, a short query costs two
//! context switches and two wake-ups, which is more than the query itself. A fiber has its own stack, and shares a thread
//! with others: where it would block, it returns to the event loop. So one round of the loop reads the statements of many
//! clients, and sends their requests to a store in one write.
//!
//! Code that may run in a fiber must not hold a blocking lock while it [`wait`]s, and calls [`share`] during long work.

use std::cell::{Cell, RefCell};
use std::io;
use std::pin::{Pin, pin};
use std::ptr::NonNull;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use corosensei::stack::DefaultStack;
use corosensei::{Coroutine, CoroutineResult, Yielder};
use tokio::runtime::Handle;

/// Time after which a busy fiber lets the others of its thread run.
const SLICE: Duration = Duration::from_millis(1);

thread_local! {
    /// The fiber that runs on this thread. It points into that fiber's stack.
    static RUNNING: Cell<Option<NonNull<Running<'static>>>> = const { Cell::new(None) };
}

/// A function that runs as a future: it is suspended whenever a [`Session`](crate::Session) in it waits. Dropping it
/// unwinds the function.
pub struct Fiber<T: 'static>(Coroutine<Waker, (), T>);

struct Running<'a> {
    yielder: &'a Yielder<Waker, ()>,
    waker: RefCell<Waker>,
    /// The first call of [`share`] since it was resumed.
    busy_since: Cell<Option<Instant>>,
}

/// Restores [`RUNNING`] when a fiber has left the thread, also by a panic.
struct Outside(Option<NonNull<Running<'static>>>);

impl<T> Fiber<T> {
    /// Creates a fiber with a stack of this size, of which only the used part takes memory.
    ///
    /// # Errors
    /// The stack cannot be reserved.
    pub fn new(stack_bytes: usize, body: impl FnOnce() -> T + 'static) -> io::Result<Fiber<T>> {
        // A coroutine takes only a small closure.
        let body = Box::new(body);
        let run = move |yielder: &Yielder<Waker, ()>, waker| {
            let running =
                Running { yielder, waker: RefCell::new(waker), busy_since: Cell::new(None) };
            running.enter();
            body()
        };
        Ok(Fiber(Coroutine::with_stack(DefaultStack::new(stack_bytes)?, run)))
    }
}

/// Its state is on its stack, which does not move.
impl<T> Unpin for Fiber<T> {}

impl<T> Future for Fiber<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        let _outside = Outside(RUNNING.take());
        match self.0.resume(context.waker().clone()) {
            CoroutineResult::Yield(()) => Poll::Pending,
            CoroutineResult::Return(output) => Poll::Ready(output),
        }
    }
}

impl Drop for Outside {
    fn drop(&mut self) {
        RUNNING.set(self.0);
    }
}

impl Running<'_> {
    fn enter(&self) {
        self.busy_since.set(None);
        RUNNING.set(Some(NonNull::from(self).cast()));
    }

    fn wait<F: Future>(&self, future: F) -> F::Output {
        let mut future = pin!(future);
        loop {
            if let Poll::Ready(output) =
                future.as_mut().poll(&mut Context::from_waker(&self.waker.borrow()))
            {
                return output;
            }
            self.waker.replace(self.yielder.suspend(()));
            self.enter();
        }
    }
}

fn with_running<T>(act: impl FnOnce(Option<&Running<'_>>) -> T) -> T {
    // SAFETY: the pointer is set only while its fiber runs on this thread, so the caller is within the frame that owns the
    // value. That frame outlives the call, and the value is only shared.
    act(RUNNING.get().map(|running| unsafe { running.as_ref() }))
}

/// Returns the output of a future. It suspends the running fiber, or else blocks the thread on `runtime`.
pub(crate) fn wait<F: Future>(runtime: &Handle, future: F) -> F::Output {
    with_running(|running| match running {
        Some(running) => running.wait(future),
        None => runtime.block_on(future),
    })
}

/// Lets the event loop turn if the running fiber has been busy for long. Without a runtime, as in the simulator, there is
/// no loop, and the time must not matter.
pub(crate) fn share() {
    with_running(|running| {
        let Some(running) = running else { return };
        match running.busy_since.get() {
            None => running.busy_since.set(Some(Instant::now())),
            Some(since) if since.elapsed() > SLICE && Handle::try_current().is_ok() => {
                running.wait(tokio::task::yield_now());
            }
            Some(_) => {}
        }
    });
}
