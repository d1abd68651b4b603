//! The schedulers of a run: each store has one, and the state of the one that leads is a key of the cluster
//! itself.
//!
//! It leads where the region of that key is led, as in a process of its own (`scheduling.rs` in `kv/server`).
//! So it is crashed, cut off and paused with the stores, and what it has others do is done to its own region
//! too.

use std::collections::BTreeMap;

use bytes::Bytes;
use engine::Cf;
use node::format::encode_key;
use node::{Chunk, Condition, Expiry, Node, Op, Outcome, Read, Report, Response, Write};
use proto::peer::StoreId;
use proto::scheduler::{Addresses, Config, Registration, Request, Response as Answer};
use scheduler::{Options, Ready, Save, Scheduler};

use super::message::Message;
use super::{Store, convert};
use crate::network::Place;

/// The key of the state, in a column family that no client uses.
const KEY: Bytes = Bytes::from_static(b"k1s");
const CF: Cf = Cf::Lock;

/// The first number of a scheduler's own requests; those of operators are below.
pub(super) const CALLS_FROM: u64 = 1 << 42;

/// Ticks for which a store waits for an answer of the scheduler.
const PATIENCE_TICKS: u64 = 10;

/// Ids that the first regions and their peers may have.
const FIRST_IDS: u32 = 1000;

/// Milliseconds of a tick.
const TICK_MS: u64 = 50;

/// The scheduler on a store, and the way from the store to the one that leads.
#[derive(Debug)]
pub(super) struct Scheduling {
    own: Place,
    stores: u64,
    scheduler: Scheduler,
    /// Pending requesters, by tag.
    asked: BTreeMap<u64, Asker>,
    tags: u64,
    /// Requests to its store, by call.
    work: BTreeMap<u64, Work>,
    /// Failed requests, to be repeated.
    again: Vec<Work>,
    calls: u64,
    is_beginning: bool,
    /// Values that prove that it leads: the one saved last, and that of a save in flight.
    saved: [Option<Bytes>; 2],
    /// The store whose scheduler is asked.
    leader: Place,
    /// The store's request in flight, and when it is given up.
    waits: Option<(u64, u64)>,
    requests: u64,
}

/// A requester waiting for the scheduler's response.
#[derive(Clone, Copy, Debug)]
enum Asker {
    /// A store, with the number of its request.
    Store(Place, u64),
    /// A client, with its call.
    Client(u64),
}

/// A request of a scheduler to its store.
#[derive(Clone, Debug)]
enum Work {
    Begin,
    Save(Save),
    Confirm(u64),
}

impl Scheduling {
    pub(super) fn new(own: Place, stores: u64, seed: u64) -> Scheduling {
        let config = Config {
            replicas: u32::try_from(stores.min(3)).unwrap_or(3),
            store_disconnected_ms: 2_500,
            store_down_ms: 4_000,
            cool_down_ms: 1_000,
            merge_after_ms: 500,
            ..Config::default()
        };
        Scheduling {
            own,
            stores,
            scheduler: Scheduler::new(Options { config }, seed),
            asked: BTreeMap::new(),
            tags: 0,
            work: BTreeMap::new(),
            again: Vec::new(),
            calls: 0,
            is_beginning: false,
            saved: [None, None],
            leader: own,
            waits: None,
            requests: 0,
        }
    }

    /// Has the scheduler process a request of the run itself, whose answer is ignored.
    fn tell(&mut self, request: Request) {
        self.tags += 1;
        self.scheduler.request(self.tags, request);
    }

    /// Registers all stores, in the order of their numbers.
    fn register_all(&mut self) {
        self.tell(Request::Ids { count: FIRST_IDS });
        for place in 1..=self.stores {
            let addresses = Addresses { peer: super::disk::peer(place), ..Addresses::default() };
            let (cluster, store, labels) = (0, StoreId(0), BTreeMap::new());
            let registration = Registration { cluster, store, nonce: place, addresses, labels };
            self.tell(Request::Register(registration));
        }
    }
}

impl Store {
    /// Sends a request of the node to the scheduler that is thought to lead.
    pub(super) fn send_to_scheduler(&mut self, request: Request) {
        // Without timestamps, no region would commit in one phase while others move and merge.
        let is_of_transactions = matches!(request, Request::Timestamps { .. } | Request::Wait(_));
        if let Some(shuffle) = &mut self.shuffle
            && !(self.has_scheduler && is_of_transactions)
        {
            let answer = match request {
                Request::Heartbeat(heartbeat) => {
                    Some(Answer::Heard(Box::new(shuffle.hear(self.ticks, *heartbeat))))
                }
                _ => None,
            };
            return self.node.report(Report::Scheduler(answer));
        }
        let scheduling = &mut self.scheduling;
        scheduling.requests += 1;
        let number = scheduling.requests;
        scheduling.waits = Some((number, self.ticks + PATIENCE_TICKS));
        let leader = scheduling.leader;
        if leader == scheduling.own {
            return self.serve_store(leader, number, request);
        }
        self.output.messages.push((leader, Message::ToScheduler(number, Box::new(request))));
    }

    /// Has the scheduler here answer a store.
    pub(super) fn serve_store(&mut self, from: Place, number: u64, request: Request) {
        let scheduling = &mut self.scheduling;
        if !scheduling.scheduler.is_leading() {
            return self.answer_store(from, number, None);
        }
        scheduling.tags += 1;
        scheduling.asked.insert(scheduling.tags, Asker::Store(from, number));
        scheduling.scheduler.request(scheduling.tags, request);
        self.schedule();
    }

    /// Has the scheduler here answer a client.
    pub(super) fn ask_scheduler(&mut self, call: u64, request: &Request) {
        let scheduling = &mut self.scheduling;
        if !scheduling.scheduler.is_leading() {
            let not_leading = convert::scheduled(Err(scheduler::Error::NotLeading));
            return self.output.replies.push((call, not_leading));
        }
        scheduling.tags += 1;
        scheduling.asked.insert(scheduling.tags, Asker::Client(call));
        scheduling.scheduler.request(scheduling.tags, request.clone());
        self.schedule();
    }

    fn answer_store(&mut self, to: Place, number: u64, answer: Option<Answer>) {
        if to == self.scheduling.own {
            return self.hear(number, answer);
        }
        self.output.messages.push((to, Message::FromScheduler(number, answer)));
    }

    /// Takes the answer of the scheduler to this store; `None` if there is none.
    pub(super) fn hear(&mut self, number: u64, answer: Option<Answer>) {
        let scheduling = &mut self.scheduling;
        if scheduling.waits.take_if(|(it, _)| *it == number).is_none() {
            return;
        }
        if answer.is_none() {
            scheduling.leader = scheduling.leader % scheduling.stores + 1;
        }
        self.node.report(Report::Scheduler(answer));
    }

    /// Lets time pass for the scheduler.
    pub(super) fn tick_scheduler(&mut self) {
        let Node::Raft(raft) = &self.node else { return };
        let store = raft.store();
        let leads =
            store.region_of(&encode_key(&KEY)).is_some_and(|region| store.is_leader(region.id));
        let scheduling = &mut self.scheduling;
        if let Some((number, _)) = scheduling.waits.filter(|(_, until)| *until <= self.ticks) {
            self.hear(number, None);
        }
        let scheduling = &mut self.scheduling;
        scheduling.scheduler.set_time(self.now);
        scheduling.scheduler.tick(TICK_MS);
        match leads {
            false => scheduling.scheduler.resign(),
            true if !scheduling.scheduler.is_leading() && !scheduling.is_beginning => {
                scheduling.is_beginning = true;
                scheduling.again.push(Work::Begin);
            }
            true => {}
        }
        for work in std::mem::take(&mut self.scheduling.again) {
            self.work_on(work);
        }
        self.schedule();
    }

    /// Handles the scheduler's output.
    fn schedule(&mut self) {
        while self.scheduling.scheduler.has_ready() {
            // Clients of the run collect garbage.
            let Ready { save, confirm, answers, notices, collect: _ } =
                self.scheduling.scheduler.ready();
            if let Some(save) = save {
                self.scheduling.saved[1] = Some(save.after.clone());
                self.work_on(Work::Save(save));
            }
            confirm.into_iter().for_each(|number| self.work_on(Work::Confirm(number)));
            for (tag, answer) in answers {
                let (to, number) = match self.scheduling.asked.remove(&tag) {
                    Some(Asker::Store(to, number)) => (to, number),
                    Some(Asker::Client(call)) => {
                        self.output.replies.push((call, convert::scheduled(answer)));
                        continue;
                    }
                    None => continue,
                };
                if let Err(error @ scheduler::Error::Invalid { .. }) = &answer {
                    self.output.alarms.push(format!("a request of store {to}: {error}"));
                }
                self.answer_store(to, number, answer.ok());
            }
            self.output.notes.extend(notices.iter().map(|notice| format!("scheduler: {notice}")));
        }
    }

    /// Asks the store for something that the scheduler needs.
    fn work_on(&mut self, work: Work) {
        let command = match &work {
            Work::Begin | Work::Confirm(_) => Read::Get { cf: CF, key: KEY }.into(),
            Work::Save(Save { before, after, .. }) => Write::PutIf {
                cf: CF,
                key: KEY,
                value: after.clone(),
                expiry: Expiry::Never,
                condition: before.clone().map_or(Condition::Absent, Condition::Equals),
            }
            .into(),
        };
        self.scheduling.calls += 1;
        let call = CALLS_FROM + self.scheduling.calls;
        self.scheduling.work.insert(call, work);
        let op = Op::from(Chunk::from(vec![command]));
        self.ask(call, node::Request::new(op, self.deadline_ticks, call));
    }

    /// Handles the outcome of a scheduler's request to its store.
    pub(super) fn worked(&mut self, call: u64, outcome: &Outcome) {
        let scheduling = &mut self.scheduling;
        let Some(work) = scheduling.work.remove(&call) else { return };
        match (work, outcome.as_deref()) {
            (Work::Begin, Ok([Response::Value(stored)])) => {
                scheduling.is_beginning = false;
                scheduling.saved = [stored.clone(), None];
                if let Err(error) = scheduling.scheduler.lead(stored.clone()) {
                    self.output.alarms.push(format!("the scheduler cannot lead: {error}"));
                }
                self.scheduling.register_all();
            }
            (Work::Save(save), Ok([Response::Stored { stored, previous }])) => {
                let is_ours = *stored || previous.as_ref() == Some(&save.after);
                if is_ours && let Some(value) = scheduling.saved[1].take() {
                    scheduling.saved[0] = Some(value);
                }
                scheduling.scheduler.saved(save.number, is_ours);
            }
            (Work::Confirm(number), Ok([Response::Value(value)])) => {
                let is_ours = value.is_some() && scheduling.saved.contains(value);
                scheduling.scheduler.confirmed(number, is_ours);
            }
            (work, _) => scheduling.again.push(work),
        }
        self.schedule();
    }
}
