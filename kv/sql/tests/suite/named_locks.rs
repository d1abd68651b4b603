//! `GET_LOCK` and its kin across servers, whose background tasks run in virtual time.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use client::{Cluster, Pending};
use parking_lot::Mutex;
use proto::{Request, Response};
use sql::{Instance, Options, Session};

use crate::cluster::{Event, RUNTIME, Stores, connect, on_thread, run};

type Alarm = Box<dyn FnOnce() + Send>;

/// The stores, and the background tasks of all servers.
struct World {
    stores: Arc<Stores>,
    /// Each with the flag that stalls its server.
    tasks: Mutex<Vec<(Arc<AtomicBool>, Pending<'static, ()>)>>,
    /// Runs when time next passes.
    alarm: Mutex<Option<Alarm>>,
}

struct Server {
    world: Arc<World>,
    link: Arc<dyn Cluster>,
    is_stalled: Arc<AtomicBool>,
}

impl World {
    fn new() -> Arc<World> {
        Arc::new(World {
            stores: Stores::new(100),
            tasks: Mutex::default(),
            alarm: Mutex::default(),
        })
    }

    /// Starts a server. Returns a session of it, and the flag that stalls its tasks.
    fn connect(self: &Arc<World>) -> (Session, Arc<AtomicBool>) {
        let link = self.stores.link(|event| matches!(event, Event::Send(_)));
        let is_stalled = Arc::new(AtomicBool::new(false));
        let server = Server { world: self.clone(), link, is_stalled: is_stalled.clone() };
        let instance =
            Instance::open(Arc::new(server), RUNTIME.handle().clone(), Options::default(), "");
        (connect(&instance.unwrap()), is_stalled)
    }

    fn pass(&self, ms: u64) {
        for step in (0..ms).step_by(100) {
            self.stores.advance(100.min(ms - step));
            let mut tasks = std::mem::take(&mut *self.tasks.lock());
            tasks.retain_mut(|(is_stalled, task)| {
                is_stalled.load(Ordering::Relaxed) || is_pending(task)
            });
            self.tasks.lock().append(&mut tasks);
        }
        let alarm = self.alarm.lock().take();
        alarm.into_iter().for_each(on_thread);
    }
}

fn is_pending(task: &mut Pending<'static, ()>) -> bool {
    task.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending()
}

impl Cluster for Server {
    fn send(&self, request: Request) -> Pending<'_, client::Result<Response>> {
        self.link.send(request)
    }

    fn clock(&self) -> Option<Duration> {
        self.link.clock()
    }

    /// Only background tasks sleep for a second. A statement that sleeps lets time pass.
    fn sleep(&self, longest: Duration) -> Pending<'_, ()> {
        if longest < Duration::from_secs(1) {
            return Box::pin(async move { self.world.pass(longest.as_millis() as u64) });
        }
        let end = self.clock().map(|now| now + longest);
        Box::pin(poll_fn(move |_| if self.clock() < end { Poll::Pending } else { Poll::Ready(()) }))
    }

    fn spawn(&self, mut task: Pending<'static, ()>) {
        if is_pending(&mut task) {
            self.world.tasks.lock().push((self.is_stalled.clone(), task));
        }
    }
}

#[test]
fn a_lock_holds_on_all_servers_outlasts_transactions_and_ends_with_its_session() {
    let world = World::new();
    let (mut a, mut b) = (world.connect().0, world.connect().0);
    let ask = "SELECT IS_USED_LOCK('deploy'), IS_FREE_LOCK('deploy'), RELEASE_LOCK('deploy')";
    assert_eq!(run(&mut b, ask), "NULL | 1 | NULL");
    let id = run(&mut a, "SELECT CONNECTION_ID()");
    let take = "BEGIN; SELECT GET_LOCK('Deploy', 0), IS_USED_LOCK('deploy')";
    assert_eq!(run(&mut a, take), format!("1 | {id}"));
    run(&mut a, "ROLLBACK");
    assert_eq!(run(&mut b, ask), format!("{id} | 0 | 0"));
    assert_eq!(run(&mut b, "SELECT GET_LOCK('deploy', 0)"), "0");
    drop(a);
    assert_eq!(run(&mut b, "SELECT GET_LOCK('deploy', 0)"), "1");
}

#[test]
fn a_held_lock_outlasts_its_waiters_and_keeps_no_transaction_open() {
    let world = World::new();
    let (mut a, mut b) = (world.connect().0, world.connect().0);
    assert_eq!(run(&mut a, "SELECT GET_LOCK('leader', 0)"), "1");
    assert_eq!(world.stores.locks(), 0, "a transactional lock would hold back garbage collection");
    let clock = world.stores.link(|_| true);
    let before = clock.clock().unwrap();
    assert_eq!(run(&mut b, "SELECT GET_LOCK('leader', 25)"), "0");
    assert_eq!((clock.clock().unwrap() - before).as_secs(), 25);
    assert_eq!(run(&mut a, "SELECT RELEASE_LOCK('leader')"), "1");
    world.pass(2000);
    assert_eq!(run(&mut a, "SELECT IS_FREE_LOCK('leader')"), "1");
    assert_eq!(world.tasks.lock().len(), 0, "the renewal has ended");
}

#[test]
fn a_session_that_releases_a_lock_cannot_overtake_a_waiter() {
    let world = World::new();
    let (mut a, mut b) = (world.connect().0, world.connect().0);
    run(&mut a, "SELECT GET_LOCK('job', 0)");
    let (send, answer) = std::sync::mpsc::channel();
    *world.alarm.lock() = Some(Box::new(move || {
        send.send(run(&mut a, "SELECT RELEASE_LOCK('job'), GET_LOCK('job', 0)")).unwrap();
    }));
    assert_eq!(run(&mut b, "SELECT GET_LOCK('job', -1)"), "1");
    assert_eq!(answer.try_recv().unwrap(), "1 | 0");
}

#[test]
fn a_session_whose_lock_was_taken_during_a_stall_is_closed() {
    let world = World::new();
    let ((mut a, is_stalled), mut b) = (world.connect(), world.connect().0);
    let stall = |during: &mut dyn FnMut()| {
        is_stalled.store(true, Ordering::Relaxed);
        during();
        is_stalled.store(false, Ordering::Relaxed);
        world.pass(1000);
    };
    run(&mut a, "SELECT GET_LOCK('leader', 0)");
    stall(&mut || world.pass(5000));
    let is_own = "SELECT IS_USED_LOCK('leader') = CONNECTION_ID()";
    assert_eq!(run(&mut a, is_own), "1", "nobody has wanted it");
    stall(&mut || assert_eq!(run(&mut b, "SELECT GET_LOCK('leader', 10)"), "1"));
    assert_eq!(run(&mut a, is_own), "error 1317: Query execution was interrupted");
    drop(a);
    assert_eq!(run(&mut b, is_own), "1", "the end of the old holder leaves it alone");
}
