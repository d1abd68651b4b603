//! The cluster as the logic of `kv/client` sees it in the world: [`Remote`].
//!
//! Its futures need no runtime. They wait for numbered simulator events, and each event polls all of the
//! client's tasks.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use base64::prelude::*;
use bytes::Bytes;
use client::{Cause, Cluster, Error, Pending, Result};
use proto::store::decode_responses;
use proto::txn::changes::Query;
use proto::txn::{self, Read};
use proto::{ErrorCode, Request, Response};
use rand::RngExt;
use rand::rngs::SmallRng;

use super::history::Outcome;
use super::workload::Host;
use crate::ask::{Ask, Reply, Told};
use crate::history::Answer;
use crate::network::Place;
use crate::queue::{MILLI, Micros, SECOND};

/// Time after which a request is given up.
const TIMEOUT: Micros = 5 * SECOND;

/// A future that stays on its thread.
pub(crate) type Local = Pin<Box<dyn Future<Output = ()>>>;

/// A client process: its tasks, and what they wait for.
pub(crate) struct Remote {
    state: Mutex<State>,
}

struct State {
    now: Micros,
    /// The time until which it does nothing.
    stalled_until: Micros,
    /// The time for which its clock has stood still.
    clock_lag: Micros,
    stores: u64,
    /// The store that is asked, and the one that leads the schedulers.
    favourites: [Place; 2],
    rng: SmallRng,
    numbers: u64,
    wants: Vec<Want>,
    /// Events that tasks wait for, and what came of them.
    waits: BTreeMap<u64, Option<Event>>,
    tasks: Vec<Pending<'static, ()>>,
    /// It begins nothing new.
    is_closing: bool,
    has_died: bool,
}

/// Request of a task to the simulated world.
pub(crate) enum Want {
    /// To send a request to a store; a scan may have a program, and that of empty commands is a chunk.
    Send { number: u64, store: Place, ask: Ask, program: Option<Bytes> },
    /// To hear when a time has passed.
    Sleep { number: u64, time: Micros },
}

/// Completion of a [`Want`].
pub(crate) enum Event {
    Replied(Reply),
    TimeOver,
}

impl Remote {
    pub(crate) fn new(stores: u64, mut rng: SmallRng) -> Remote {
        let state = State {
            now: 0,
            stalled_until: 0,
            clock_lag: 0,
            stores,
            favourites: [rng.random_range(1..=stores); 2],
            rng,
            numbers: 0,
            wants: Vec::new(),
            waits: BTreeMap::new(),
            tasks: Vec::new(),
            is_closing: false,
            has_died: false,
        };
        Remote { state: Mutex::new(state) }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Polls all tasks. Returns what they want.
    pub(crate) fn run(&self, now: Micros) -> Vec<Want> {
        self.state().now = now;
        let (mut polled, mut context) = (Vec::new(), Context::from_waker(Waker::noop()));
        loop {
            let new = std::mem::take(&mut self.state().tasks);
            if new.is_empty() {
                break;
            }
            polled.extend(new.into_iter().filter_map(|mut task| {
                task.as_mut().poll(&mut context).is_pending().then_some(task)
            }));
        }
        let mut state = self.state();
        state.tasks = polled;
        std::mem::take(&mut state.wants)
    }

    /// The same beside futures that are no tasks, since they hold fibers. Those that have ended are removed.
    pub(crate) fn run_with(&self, now: Micros, sessions: &mut Vec<Local>) -> Vec<Want> {
        self.state().now = now;
        let (mut wants, mut context) = (Vec::new(), Context::from_waker(Waker::noop()));
        // Each side may wait for the other.
        for _ in 0..if sessions.is_empty() { 1 } else { 2 } {
            sessions.retain_mut(|session| session.as_mut().poll(&mut context).is_pending());
            wants.extend(self.run(now));
        }
        wants
    }

    /// Takes an event that a task may wait for.
    pub(crate) fn take(&self, number: u64, event: Event) {
        if let Some(wait) = self.state().waits.get_mut(&number) {
            *wait = wait.take().or(Some(event));
        }
    }

    /// Stops the process for a time, as a signal does. The pause of a virtual machine also stops its clock.
    pub(crate) fn stall(&self, time: Micros, stops_clock: bool) {
        let mut state = self.state();
        state.stalled_until = state.now + time;
        state.clock_lag += if stops_clock { time } else { 0 };
    }

    pub(crate) fn is_stalled(&self, now: Micros) -> bool {
        now < self.state().stalled_until
    }

    /// Ends all tasks where they are.
    pub(crate) fn die(&self) {
        let mut state = self.state();
        state.has_died = true;
        let tasks = std::mem::take(&mut state.tasks);
        drop(state);
        drop(tasks);
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.state().tasks.is_empty()
    }

    pub(crate) fn close(&self) {
        self.state().is_closing = true;
    }

    /// Waits for an event of the world.
    async fn wait(&self, want: impl FnOnce(u64, &mut State) -> Want) -> Event {
        let number = {
            let mut state = self.state();
            state.numbers += 1;
            let number = state.numbers;
            let want = want(number, &mut state);
            state.wants.push(want);
            state.waits.insert(number, None);
            number
        };
        let event = poll_fn(|_| match self.state().waits.get_mut(&number).and_then(Option::take) {
            Some(event) => Poll::Ready(event),
            None => Poll::Pending,
        });
        let event = event.await;
        self.state().waits.remove(&number);
        event
    }

    /// Sends a chunk once, to any store. Fails with what has become of it.
    pub(super) async fn execute(
        &self,
        chunk: &node::Chunk,
    ) -> std::result::Result<Vec<node::Response>, Outcome> {
        let ask = Ask::Commands { commands: Vec::new(), is_atomic: chunk.is_atomic };
        let program = Some(node::encode_chunk(chunk));
        let send = |number, state: &mut State| Want::Send {
            number,
            store: state.rng.random_range(1..=state.stores),
            ask,
            program,
        };
        match self.wait(send).await {
            Event::Replied(Reply::Each(ref told))
                if let [Told::Answer(Answer::Value(Some(text)))] = &told[..] =>
            {
                let responses =
                    BASE64_STANDARD.decode(text).ok().and_then(|it| decode_responses(&it));
                Ok(responses.expect("the store has encoded responses"))
            }
            Event::Replied(Reply::Refused { .. }) => Err(Outcome::Aborted),
            _ => Err(Outcome::Unknown),
        }
    }

    /// Sends a request until it has an answer.
    async fn ask(&self, request: Request, program: Option<Bytes>) -> Result<Response> {
        let until = self.now() + TIMEOUT;
        let kind = usize::from(matches!(request, Request::Scheduler(_)));
        loop {
            let (ask, program) = (Ask::Request(Box::new(request.clone())), program.clone());
            let store = self.state().favourites[kind];
            let event = self.wait(|number, _| Want::Send { number, store, ask, program }).await;
            let (leader, error) = match event {
                Event::Replied(Reply::Response(response)) => {
                    return response.map_err(Error::Rejected);
                }
                Event::Replied(Reply::Refused { why, leader }) => {
                    let source = proto::Error::redirect(ErrorCode::NotLeader, None, why);
                    (leader, Error::Redirect { address: None, source })
                }
                _ => {
                    let timeout = Duration::from_micros(TIMEOUT);
                    (None, Error::Unfinished { cause: Cause::Deadline { timeout } })
                }
            };
            {
                let mut state = self.state();
                let any = state.stores;
                let any = state.rng.random_range(1..=any);
                state.favourites[kind] = leader.filter(|it| *it != store).unwrap_or(any);
            }
            if self.now() >= until {
                return Err(error);
            }
            self.pause(10 * MILLI).await;
        }
    }
}

impl Host for Remote {
    fn now(&self) -> Micros {
        self.state().now
    }

    fn random(&self, limit: u64) -> u64 {
        self.state().rng.random_range(0..limit)
    }

    fn pause(&self, time: Micros) -> Pending<'_, ()> {
        Box::pin(async move { drop(self.wait(|number, _| Want::Sleep { number, time }).await) })
    }

    fn is_closing(&self) -> bool {
        self.state().is_closing
    }
}

impl Cluster for Remote {
    fn send(&self, request: Request) -> Pending<'_, Result<Response>> {
        Box::pin(self.ask(request, None))
    }

    fn send_with(&self, scan: Read, program: Bytes) -> Pending<'_, Result<Response>> {
        Box::pin(async move {
            let is_query = Query::of_program(&program).is_some();
            let response = self.ask(Request::TxnRead(scan), Some(program)).await?;
            // Only a leader tells changes. A real client learns the leaders from the scheduler.
            if is_query && matches!(response, Response::Txn(txn::Response::Pairs { .. })) {
                let mut state = self.state();
                state.favourites[0] = state.favourites[0] % state.stores + 1;
            }
            Ok(response)
        })
    }

    fn clock(&self) -> Option<Duration> {
        let state = self.state();
        Some(Duration::from_micros(state.now - state.clock_lag))
    }

    fn sleep(&self, longest: Duration) -> Pending<'_, ()> {
        let longest = u64::try_from(longest.as_micros()).unwrap_or(u64::MAX);
        let time = longest / 2 + self.random(longest / 2 + 1);
        Box::pin(self.pause(time))
    }

    fn spawn(&self, task: Pending<'static, ()>) {
        // A dead client does nothing, not even release its locks.
        let has_died = self.state().has_died;
        if !has_died {
            self.state().tasks.push(task);
        }
    }
}
