//! Blocking code on an event loop: [`Fiber`].
//!
//! Sessions are written as straight code that waits for the stores. With a thread for each, a short query costs two
//! context switches and two wake-ups, which is more than the query itself. A fiber has its own stack, and shares a thread
//! with others: where it would block, it returns to the event loop. So one round of the loop reads the statements of many
//! clients, and sends their requests to a store in one write.
//!
//! Code that may run in a fiber must not hold a blocking lock while it [`wait`]s, and calls [`share`] during long work.
//!
//! A statement that has been busy for [`LONG`] is long. All long ones of a thread share one [`SLICE`] in each round of the loop,
//! and take turns for it. So a short statement is delayed as little by a hundred of them as by one.

use std::cell::{Cell, RefCell};
use std::cmp::Ordering;
use std::io;
use std::pin::{Pin, pin};
use std::ptr::NonNull;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use corosensei::stack::DefaultStack;
use corosensei::{Coroutine, CoroutineResult, Yielder};
use tokio::runtime::Handle;

/// Time after which a statement is long.
const LONG: Duration = Duration::from_millis(1);

/// Time that the long statements of a thread get in each round. Each round trip of a short one waits for it twice.
const SLICE: Duration = Duration::from_micros(100);

/// Number of comparisons after which a sort calls [`share`].
const COMPARED_PER_SHARE: usize = 4096;

thread_local! {
    /// The fiber that runs on this thread. It points into that fiber's stack.
    static RUNNING: Cell<Option<NonNull<Running<'static>>>> = const { Cell::new(None) };

    /// The address of the fiber that ran last on this thread.
    static LAST: Cell<usize> = const { Cell::new(0) };

    static LONG_WORK: Rc<LongWork> = Rc::default();
}

/// The long statements of a thread.
#[derive(Default)]
struct LongWork {
    /// The time that they have had since one of them last let the loop turn.
    spent: Cell<Duration>,
    /// The queue for the next slice.
    turn: tokio::sync::Mutex<()>,
}

/// A function that runs as a future: it is suspended whenever a [`Session`](crate::Session) in it waits. Dropping it
/// unwinds the function.
pub struct Fiber<T: 'static>(Coroutine<Waker, (), T>);

/// The stack of a fiber that has ended. It may go to another thread.
pub(crate) struct Stack(DefaultStack);

struct Running<'a> {
    yielder: &'a Yielder<Waker, ()>,
    waker: RefCell<Waker>,
    /// The last call of [`share`] since it was resumed.
    shared_at: Cell<Option<Instant>>,
    /// The time between such calls in its present statement, and since it was resumed.
    busy: Cell<(Duration, Duration)>,
    /// Whether no other fiber ran during its last wait.
    is_alone: Cell<bool>,
}

/// Restores [`RUNNING`] when a fiber has left the thread, also by a panic.
struct Outside(Option<NonNull<Running<'static>>>);

impl<T> Fiber<T> {
    /// Creates a fiber with a stack of this size, of which only the used part takes memory.
    ///
    /// # Errors
    /// The stack cannot be reserved.
    pub fn new(stack_bytes: usize, body: impl FnOnce() -> T + 'static) -> io::Result<Fiber<T>> {
        Ok(Fiber::on(Stack(DefaultStack::new(stack_bytes)?), body))
    }

    /// Creates a fiber on the stack of one that has ended.
    pub(crate) fn on(stack: Stack, body: impl FnOnce() -> T + 'static) -> Fiber<T> {
        // A coroutine takes only a small closure.
        let body = Box::new(body);
        let run = move |yielder: &Yielder<Waker, ()>, waker| {
            let running = Running {
                yielder,
                waker: RefCell::new(waker),
                shared_at: Cell::new(None),
                busy: Cell::default(),
                is_alone: Cell::new(true),
            };
            running.enter();
            body()
        };
        Fiber(Coroutine::with_stack(stack.0, run))
    }

    /// Returns its stack for another fiber.
    ///
    /// # Panics
    /// The fiber has not ended.
    pub(crate) fn into_stack(self) -> Stack {
        Stack(self.0.into_stack())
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
        self.shared_at.set(None);
        self.busy.update(|(statement, _)| (statement, Duration::ZERO));
        let this = NonNull::from(self);
        self.is_alone.set(LAST.replace(this.addr().get()) == this.addr().get());
        RUNNING.set(Some(this.cast()));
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

    /// Accounts for the time since the last call, and waits for a turn if that is due.
    fn share(&self, clock: impl Fn() -> Instant) {
        let now = clock();
        let before = self.shared_at.replace(Some(now));
        let time = before.map_or(Duration::ZERO, |it| now - it);
        self.busy.update(|(statement, resumed)| (statement + time, resumed + time));
        // A client that sends statements without a pause counts as one long statement.
        let (statement, resumed) = self.busy.get();
        if statement.max(resumed) < LONG || Handle::try_current().is_err() {
            return;
        }
        let work = LONG_WORK.with(Rc::clone);
        work.spent.update(|spent| spent + time);
        // One that has just been woken does not pass those in the queue.
        if work.spent.get() >= SLICE || before.is_none() && work.turn.try_lock().is_err() {
            self.wait(work.next_turn());
            self.shared_at.set(Some(clock()));
        }
    }
}

impl LongWork {
    async fn next_turn(&self) {
        let _turn = self.turn.lock().await;
        if self.spent.get() >= SLICE {
            tokio::task::yield_now().await;
            self.spent.set(Duration::ZERO);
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

/// Runs work that may block. A fiber on an event loop waits for another thread to do it.
pub(crate) fn offload<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    with_running(|running| match (running, Handle::try_current()) {
        (Some(running), Ok(runtime)) => running
            .wait(runtime.spawn_blocking(work))
            .unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic())),
        _ => work(),
    })
}

/// Lets the event loop turn if the running fiber has been busy for long. Without a runtime, as in the simulator, there is
/// no loop, and the time must not matter.
pub(crate) fn share() {
    with_running(|running| running.into_iter().for_each(|it| it.share(Instant::now)));
}

/// Sorts stably, and lets other fibers run meanwhile.
pub(crate) fn sort_by<T>(items: &mut [T], compare: impl Fn(&T, &T) -> Ordering) {
    let mut compared = 0_usize;
    items.sort_by(|a, b| {
        compared += 1;
        if compared.is_multiple_of(COMPARED_PER_SHARE) {
            share();
        }
        compare(a, b)
    });
}

/// Whether the running fiber had its thread to itself during its last wait.
pub(crate) fn is_alone() -> bool {
    with_running(|running| running.is_none_or(|it| it.is_alone.get()))
}

/// Tells that the running fiber begins another statement.
pub(crate) fn begin_statement() {
    let forget = |it: &Running<'_>| it.busy.update(|(_, resumed)| (Duration::ZERO, resumed));
    with_running(|running| running.into_iter().for_each(forget));
}

#[cfg(test)]
mod tests {
    use tokio::task::{LocalSet, spawn_local, yield_now};

    use super::*;

    const STEP: Duration = Duration::from_micros(20);

    /// A clock that only work advances.
    type Clock = Rc<Cell<Instant>>;

    fn work(clock: &Clock, steps: u32) {
        for _ in 0..steps {
            clock.update(|now| now + STEP);
            with_running(|running| running.unwrap().share(|| clock.get()));
        }
    }

    #[tokio::test]
    async fn other_tasks_run_while_a_fiber_waits_for_blocking_work() {
        let (sender, receiver) = std::sync::mpsc::channel();
        let body = move || offload(move || receiver.recv_timeout(Duration::from_secs(10)));
        let fiber = Fiber::new(1 << 20, body).unwrap();
        assert_eq!(tokio::join!(biased; fiber, async { sender.send(7) }), (Ok(7), Ok(())));
    }

    #[tokio::test]
    async fn a_fiber_is_alone_while_no_other_runs_during_its_waits() {
        let after_waits = |count| {
            let wait = |_| (round_trip(), is_alone()).1;
            Fiber::new(1 << 20, move || (0..count).map(wait).collect::<Vec<_>>()).unwrap()
        };
        let (long, short) = tokio::join!(biased; after_waits(4), after_waits(1));
        assert_eq!((long, short), (vec![false, false, true, true], vec![false]));
    }

    fn round_trip() {
        wait(&Handle::current(), yield_now());
    }

    /// Runs 20 statements of 20 ms that wait after every `steps`, beside a session with short ones. Returns the time of
    /// its slowest one once the others count as long, and the time between the ends of the first and the last of those.
    async fn short_beside_long(steps: u32) -> (Duration, Duration) {
        let clock = Rc::new(Cell::new(Instant::now()));
        let spawn = |body: Box<dyn FnOnce(&Clock) -> Duration>| {
            let clock = clock.clone();
            spawn_local(Fiber::new(1 << 20, move || body(&clock)).unwrap())
        };
        let start = clock.get();
        let long = move |clock: &Clock| {
            for _ in 0..1000 / steps {
                work(clock, steps);
                round_trip();
            }
            clock.get() - start
        };
        let long: Vec<_> = (0..20).map(|_| spawn(Box::new(long))).collect();
        let short = |clock: &Clock| {
            let statement = |_| {
                begin_statement();
                let began = clock.get();
                work(clock, 3);
                round_trip();
                clock.get() - began
            };
            let times: Vec<_> = (0..200).map(statement).collect();
            *times[60..].iter().max().unwrap()
        };
        let slowest = spawn(Box::new(short)).await.unwrap();
        let ends = futures_util::future::try_join_all(long).await.unwrap();
        (slowest, *ends.iter().max().unwrap() - *ends.iter().min().unwrap())
    }

    #[tokio::test]
    async fn long_statements_share_one_slice_of_a_round_evenly() {
        for steps in [1000, 4] {
            let (slowest, spread) = LocalSet::new().run_until(short_beside_long(steps)).await;
            assert!(slowest <= 5 * SLICE, "{steps} steps: a short statement took {slowest:?}");
            assert!(spread <= 100 * LONG, "{steps} steps: the long ones ended {spread:?} apart");
        }
    }
}
