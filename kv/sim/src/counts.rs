//! The cost of operations in messages, entries, syncs and round trips, by the number of regions.
//!
//! Three real nodes run in [lockstep], without faults or chance, so the counts are the same on every machine
//! and tests can hold them. `make bench-counts` prints them.

mod lockstep;
mod statements;

use std::sync::Arc;

use bytes::Bytes;
use client::{Cluster, Transactions, TxnOptions};
use engine::Cf;
use node::{Chunk, Expiry, Outcome, Read, Response, Write};
use proto::Request;
use proto::scheduler;
use proto::txn::Target;

use crate::ask::{Ask, Reply};
use crate::random::{mix, stream};
use crate::txn::remote::{Event, Remote, Want};
use lockstep::Lockstep;
pub use lockstep::{STORES, Totals};
pub use statements::{SqlBench, Workload};

/// Number of clients under load. Each has one operation in flight.
pub const CLIENTS: u64 = 64;

/// Number of keys, which the regions divide evenly.
const KEYS: u64 = 100_000;

const VALUE: &[u8] = &[b'v'; 256];

/// Ticks in a second.
const SECOND_TICKS: u64 = 20;

/// An operation whose cost is counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Operation {
    /// Sets one key.
    Set,
    /// Reads one key.
    Get,
    /// Sets two keys atomically, one in each half of the key space.
    Mset,
    /// Reads a key, and writes it and one in the other half, with the client library's defaults.
    Transaction,
    /// Reads ten keys atomically, one in each tenth of the key space.
    MgetTen,
    /// Sets them atomically.
    MsetTen,
}

/// The cost of one operation.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct Cost {
    /// The totals of all stores under load, and the number of operations that they are for.
    pub totals: Totals,
    /// The number of operations.
    pub operations: u64,
    /// Round trips that a client waits for when it is alone, its own included.
    pub round_trips: f64,
    /// Syncs that it waits for, one after the other.
    pub sequential_syncs: u64,
}

/// A cluster whose costs are counted.
#[derive(Debug)]
pub struct Bench {
    cluster: Lockstep,
    operation: Operation,
    /// Operations that have begun.
    begun: u64,
}

/// A client and its operation.
enum Client {
    /// It begins at this step.
    Idle(u64),
    Raw,
    Transaction(Running),
}

/// A transaction, with its background tasks.
struct Running {
    remote: Arc<Remote>,
    /// The sleeps of its tasks, which last until it is committed.
    sleeps: Vec<u64>,
    is_committed: bool,
}

impl Bench {
    /// Starts a cluster whose regions divide the keys of an operation. Without `has_links`, the stores talk as those of
    /// release d10279d do.
    #[must_use]
    pub fn new(operation: Operation, regions: u64, has_links: bool) -> Bench {
        let bounds = (1..regions).map(|place| engine_key(operation, &key(place * KEYS / regions)));
        Bench { cluster: Lockstep::new(bounds.collect(), has_links), operation, begun: 0 }
    }

    /// Runs a number of operations under load, and single ones with and without time for the disk.
    pub fn cost(&mut self, operations: u64) -> Cost {
        let totals = self.run(CLIENTS, operations).0;
        let with_disk = self.run(1, 1).1;
        self.cluster.set_disk_steps(0);
        let hops = self.run(1, 1).1;
        self.cluster.set_disk_steps(1);
        Cost {
            totals,
            operations,
            round_trips: hops as f64 / 2.0,
            sequential_syncs: with_disk - hops,
        }
    }

    /// Returns the totals of a second without requests, just after a number of operations.
    pub fn idle_second(&mut self, operations: u64) -> Totals {
        self.run(CLIENTS, operations);
        self.cluster.take_totals();
        self.cluster.pass_ticks(SECOND_TICKS);
        self.cluster.take_totals()
    }

    /// Runs operations, and lets their last messages arrive. Returns the totals, and the steps until the last answer.
    fn run(&mut self, clients: u64, operations: u64) -> (Totals, u64) {
        self.cluster.pass_ticks(1);
        self.cluster.take_totals();
        let mut clients: Vec<Client> = (0..clients).map(|_| Client::Idle(0)).collect();
        let (last, mut done, mut steps) = (self.begun + operations, 0, 0);
        let mut answered_at = 0;
        while done < operations || clients.iter().any(|it| !matches!(it, Client::Idle(_))) {
            for (number, client) in (0..).zip(&mut clients) {
                if matches!(client, Client::Idle(from) if *from <= steps) && self.begun < last {
                    *client = self.begin(number);
                }
                if let Client::Transaction(running) = client {
                    self.send_wants(number, running, steps);
                    if running.remote.is_idle() {
                        *client = Client::Idle(steps);
                    }
                }
            }
            steps += 1;
            for ((number, call), outcome) in self.cluster.step() {
                let client = &mut clients[number as usize];
                if answered(client, call, outcome) {
                    (done, answered_at) = (done + 1, steps);
                }
                if matches!(client, Client::Raw) {
                    // Clients that all came back at once would be batched better than real ones.
                    *client = Client::Idle(steps + mix(done, 0) % 4);
                }
            }
        }
        self.cluster.pass_ticks(2);
        (self.cluster.take_totals(), answered_at)
    }

    /// Begins the next operation of a client. No two operations in flight have a key in common.
    fn begin(&mut self, client: u64) -> Client {
        self.begun += 1;
        let first = self.begun * 7919 % (KEYS / 2);
        let (one, other) = (key(first), key(first + KEYS / 2));
        let any = if self.begun.is_multiple_of(2) { one.clone() } else { other.clone() };
        let (cf, value) = (Cf::Default, Bytes::from_static(VALUE));
        let ten = (0..10).map(|tenth| key(first % (KEYS / 10) + tenth * KEYS / 10));
        let (routed_by, command) = match self.operation {
            Operation::Set => {
                (any.clone(), Write::Put { cf, key: any, value, expiry: Expiry::Never }.into())
            }
            Operation::Get => (any.clone(), Read::Get { cf, key: any }.into()),
            Operation::Mset => {
                let pairs = vec![(one.clone(), value.clone()), (other, value)];
                (one, Write::PutMany { cf, pairs, expiry: Expiry::Never }.into())
            }
            Operation::MgetTen => {
                let keys: Vec<Bytes> = ten.collect();
                (keys[0].clone(), Read::GetMany { cf, keys }.into())
            }
            Operation::MsetTen => {
                let pairs: Vec<_> = ten.map(|key| (key, value.clone())).collect();
                (pairs[0].0.clone(), Write::PutMany { cf, pairs, expiry: Expiry::Never }.into())
            }
            Operation::Transaction => return Client::Transaction(transaction(one, other, value)),
        };
        let routed_by = engine_key(self.operation, &routed_by);
        self.cluster.request(&routed_by, Chunk::from(vec![command]), (client, 0));
        Client::Raw
    }

    /// Sends the requests of a transaction.
    fn send_wants(&mut self, client: u64, running: &mut Running, step: u64) {
        for want in running.remote.run(step) {
            let (number, request) = match want {
                Want::Send { number, ask: Ask::Request(request), .. } => (number, *request),
                Want::Send { ask, .. } => unreachable!("no transaction asks for {ask:?}"),
                Want::Sleep { number, .. } => {
                    running.sleeps.push(number);
                    continue;
                }
            };
            let (first, command) = match request {
                Request::TxnRead(read) => (first_key(&read.target()), read.into()),
                Request::TxnWrite(write) => (first_key(&write.target()), write.into()),
                _ => {
                    self.cluster.request_timestamp((client, number));
                    continue;
                }
            };
            let first = engine_key(self.operation, &first);
            self.cluster.request(&first, Chunk::from(vec![command]), (client, number));
        }
        if running.is_committed {
            running
                .sleeps
                .drain(..)
                .for_each(|number| running.remote.take(number, Event::TimeOver));
        }
    }
}

/// Passes an answer to a client. Returns whether it completes the client's operation.
fn answered(client: &mut Client, call: u64, outcome: lockstep::Answer) -> bool {
    let Client::Transaction(running) = client else {
        let is_done =
            matches!(&outcome, lockstep::Answer::Store(outcome) if has_succeeded(outcome));
        assert!(is_done, "an operation fails: {outcome:?}");
        return true;
    };
    let reply = reply_to(outcome);
    let is_commit = matches!(&reply, Reply::Response(it) if matches!(**it, Ok(proto::Response::Txn(proto::txn::Response::Prewritten { .. }))));
    running.is_committed |= is_commit;
    running.remote.take(call, Event::Replied(reply));
    is_commit
}

/// Returns an answer as a transaction's client takes it.
fn reply_to(answer: lockstep::Answer) -> Reply {
    let response = match answer {
        lockstep::Answer::Timestamp(first) => {
            proto::Response::Scheduler(scheduler::Response::Timestamps { first, count: 1 })
        }
        lockstep::Answer::Store(outcome) => match outcome.as_deref() {
            Ok([Response::Txn(response)]) => proto::Response::Txn((**response).clone()),
            _ => panic!("a step fails: {outcome:?}"),
        },
    };
    Reply::Response(Box::new(Ok(response)))
}

fn has_succeeded(outcome: &Outcome) -> bool {
    matches!(outcome.as_deref(), Ok([response]) if !matches!(response, Response::Failed(_)))
}

/// Starts a transaction that reads one key and writes both.
fn transaction(one: Bytes, other: Bytes, value: Bytes) -> Running {
    let remote = Arc::new(Remote::new(STORES, stream(0, "counts", 0)));
    let txns = Transactions::new(Arc::clone(&remote) as Arc<dyn Cluster>);
    let run = async move {
        let mut txn = txns.begin_with(TxnOptions::default()).await?;
        txn.get(one.clone()).await?;
        txn.put(one, value.clone());
        txn.put(other, value);
        txn.commit().await
    };
    remote.spawn(Box::pin(async move {
        run.await.expect("nothing conflicts");
    }));
    Running { remote, sleeps: Vec::new(), is_committed: false }
}

fn first_key(target: &Target<'_>) -> Bytes {
    match target {
        Target::Keys(keys) => keys.first().copied().cloned().unwrap_or_default(),
        Target::Range(start, _) => (*start).clone(),
    }
}

fn key(number: u64) -> Bytes {
    format!("key:{number:012}").into()
}

fn engine_key(operation: Operation, key: &[u8]) -> Bytes {
    match operation {
        Operation::Transaction => proto::txn::keys::encode_key(key),
        _ => proto::keys::encode_key(key),
    }
}
