//! The cost of SQL statements: sysbench's transactions, from one SQL server with many sessions.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::sync::Arc;

use node::Chunk;
use proto::Request;

use super::lockstep::{Lockstep, STEP_MICROS};
use super::{CLIENTS, Cost, STORES, Totals, reply_to};
use crate::ask::Ask;
use crate::random::stream;
use crate::txn::remote::{Event, Local, Remote, Want};
use crate::txn::sql::{Connection, open};

/// Rows of the table that each session has to itself.
const ROWS: u64 = 20;

/// A transaction of sysbench.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Workload {
    /// An autocommit select by primary key.
    PointSelect,
    /// An autocommit update of an indexed column.
    UpdateIndex,
    /// An autocommit update that leaves its row as it is.
    UpdateNothing,
    /// Ten point selects, four ranges, two updates, a delete and an insert.
    ReadWrite,
}

/// A SQL server on a cluster with one region, whose costs are counted.
pub struct SqlBench {
    cluster: Lockstep,
    remote: Arc<Remote>,
    /// The sessions that have nothing to do.
    idle: Rc<RefCell<VecDeque<Connection>>>,
    /// The sleeps of tasks, by the step at which they end.
    sleeps: BTreeMap<u64, Vec<u64>>,
    /// Transactions that each session has begun.
    rounds: u64,
}

impl SqlBench {
    /// Starts the cluster and the server, and fills the table.
    ///
    /// # Panics
    /// If a statement fails.
    #[must_use]
    pub fn start() -> SqlBench {
        let remote = Arc::new(Remote::new(STORES, stream(0, "counts", 0)));
        let (cluster, idle) = (Lockstep::new(Vec::new(), true), Rc::default());
        let mut bench = SqlBench { cluster, remote, idle, sleeps: BTreeMap::new(), rounds: 0 };
        let (remote, idle) = (bench.remote.clone(), bench.idle.clone());
        bench.drive(vec![Box::pin(async move {
            let instance = open(remote).await.expect("the cluster answers");
            for session in 0..CLIENTS {
                let mut connection = Connection::open(&instance).await.expect("root may log in");
                let rows = (session * ROWS..(session + 1) * ROWS).map(|id| format!("({id}, {id}, 'c')"));
                let statements = [
                    "CREATE TABLE IF NOT EXISTS t (id INT PRIMARY KEY, k INT, c CHAR(120), KEY (k))".into(),
                    format!("INSERT INTO t VALUES {}", rows.collect::<Vec<_>>().join(", ")),
                ];
                execute(&mut connection, &statements).await;
                idle.borrow_mut().push_back(connection);
            }
        })]);
        bench
    }

    /// Runs about a number of transactions under load, and single ones with and without time for the disk.
    pub fn cost(&mut self, workload: Workload, operations: u64) -> Cost {
        let each = operations.div_ceil(CLIENTS);
        let totals = self.run(workload, CLIENTS, each).0;
        let with_disk = self.steps_alone(workload);
        self.cluster.set_disk_steps(0);
        let hops = self.steps_alone(workload);
        self.cluster.set_disk_steps(1);
        Cost {
            totals,
            operations: each * CLIENTS,
            round_trips: hops as f64 / 2.0,
            sequential_syncs: with_disk - hops,
        }
    }

    /// Returns the steps of a transaction that does not happen to renew the schema lease.
    fn steps_alone(&mut self, workload: Workload) -> u64 {
        let steps = (0..5).map(|_| {
            let session = self.session(workload, 0, 1);
            self.drive(vec![session])
        });
        steps.min().unwrap_or(0)
    }

    fn run(&mut self, workload: Workload, sessions: u64, each: u64) -> (Totals, u64) {
        self.settle();
        self.cluster.take_totals();
        let sessions = (0..sessions).map(|number| self.session(workload, number, each)).collect();
        let steps = self.drive(sessions);
        self.settle();
        (self.cluster.take_totals(), steps)
    }

    /// Returns a session that runs transactions on rows of its own.
    fn session(&mut self, workload: Workload, number: u64, count: u64) -> Local {
        let (idle, rounds) = (self.idle.clone(), self.rounds..self.rounds + count);
        self.rounds += count;
        let mut connection = idle.borrow_mut().pop_back().expect("there is one for each client");
        Box::pin(async move {
            for round in rounds {
                execute(&mut connection, &workload.statements(number * ROWS, round)).await;
            }
            idle.borrow_mut().push_back(connection);
        })
    }

    /// Lets the background tasks finish, and the followers learn what is committed.
    fn settle(&mut self) {
        (0..300).for_each(|_| self.step(&mut Vec::new()));
    }

    /// Steps until the sessions have ended. Returns the number of steps.
    fn drive(&mut self, mut sessions: Vec<Local>) -> u64 {
        let first = self.cluster.now();
        while !sessions.is_empty() {
            self.step(&mut sessions);
        }
        self.cluster.now() - first - 1
    }

    fn step(&mut self, sessions: &mut Vec<Local>) {
        let now = self.cluster.now();
        for number in self.sleeps.remove(&now).unwrap_or_default() {
            self.remote.take(number, Event::TimeOver);
        }
        for want in self.remote.run_with(now * STEP_MICROS, sessions) {
            match want {
                Want::Sleep { number, time } => {
                    self.sleeps.entry(now + 1 + time / STEP_MICROS).or_default().push(number);
                }
                Want::Send { number, ask: Ask::Request(request), .. } => {
                    self.send(number, *request)
                }
                Want::Send { ask, .. } => unreachable!("no statement asks for {ask:?}"),
            }
        }
        for ((_, number), answer) in self.cluster.step() {
            self.remote.take(number, Event::Replied(reply_to(answer)));
        }
    }

    fn send(&mut self, number: u64, request: Request) {
        let command = match request {
            Request::TxnRead(read) => read.into(),
            Request::TxnWrite(write) => write.into(),
            _ => return self.cluster.request_timestamp((0, number)),
        };
        self.cluster.request(&bytes::Bytes::new(), Chunk::from(vec![command]), (0, number));
    }
}

impl Workload {
    /// Returns the statements of a transaction on the rows from `first` on.
    fn statements(self, first: u64, round: u64) -> Vec<String> {
        let id = |step: u64| first + (round * 3 + step) % ROWS;
        let select = |step| format!("SELECT c FROM t WHERE id = {}", id(step));
        let update = format!("UPDATE t SET k = k + 1 WHERE id = {}", id(0));
        let range = format!("FROM t WHERE id BETWEEN {first} AND {}", first + ROWS - 1);
        match self {
            Workload::PointSelect => vec![select(0)],
            Workload::UpdateIndex => vec![update],
            Workload::UpdateNothing => vec![format!("UPDATE t SET k = k WHERE id = {}", id(0))],
            Workload::ReadWrite => {
                let rest = [
                    format!("SELECT c {range}"),
                    format!("SELECT SUM(k) {range}"),
                    format!("SELECT c {range} ORDER BY c"),
                    format!("SELECT DISTINCT c {range} ORDER BY c"),
                    update,
                    format!("UPDATE t SET c = 'c{round}' WHERE id = {}", id(1)),
                    format!("DELETE FROM t WHERE id = {}", id(2)),
                    format!("INSERT INTO t VALUES ({}, {round}, 'c')", id(2)),
                    "COMMIT".to_owned(),
                ];
                ["BEGIN".to_owned()].into_iter().chain((0..10).map(select)).chain(rest).collect()
            }
        }
    }
}

async fn execute(connection: &mut Connection, statements: &[String]) {
    for statement in statements {
        connection.query(statement).await.expect("nothing conflicts");
    }
}
