//! Workload of SQL servers: the lists and the bank of [`workload`](super::workload), as statements, [`families`] and [`tickets`].
//!
//! Each client is a SQL server with one session, and now and then with a crowd of them. Statements run in [fibers](sql::Fiber), so the world's events drive
//! the planner, the executor and the commit as a runtime would. In some runs the servers write in [`shifts`].

mod families;
mod shifts;
mod tickets;

use std::pin::pin;
use std::sync::{Arc, LazyLock, PoisonError};
use std::task::{Context, Waker};

use client::{Cluster, Transactions};
use futures_util::future::{join, join_all};
use sql::{Fiber, Instance, Kind, Options, Rows, Session, Value};
use tokio::runtime::{Builder, Runtime};

use super::history::{Outcome, Step, Txn};
use super::workload::{Program, RESTART, THINK, await_commit};
use crate::queue::Micros;
pub(crate) use shifts::Shifts;

/// Stack of a statement. Those of the workloads are shallow.
const STACK_BYTES: usize = 1 << 20;

/// Number of sessions of a crowd.
const CROWD: usize = 5;

/// Number of reads of a session that polls.
const POLLS: usize = 4;

/// Rows of each table.
const ROWS: u64 = 4;

/// Sizes of a server's row cache: none, a few blocks of two rows, and room for all rows in small or larger blocks.
const ROW_CACHES: [usize; 4] = [0, 4 << 10, 16 << 10, 64 << 10];

/// Statements that any number of clients may run, also after one has died among them.
const SET_UP: [&str; 6] = [
    "SET innodb_lock_wait_timeout = 2, lock_wait_timeout = 2",
    "CREATE TABLE IF NOT EXISTS lists (id INT PRIMARY KEY, items TEXT)",
    "CREATE TABLE IF NOT EXISTS accounts (id INT PRIMARY KEY, balance INT, KEY (balance))",
    "INSERT IGNORE INTO lists VALUES (0, ''), (1, ''), (2, ''), (3, '')",
    "INSERT IGNORE INTO accounts VALUES (0, 0), (1, 0), (2, 0), (3, 0)",
    tickets::SET_UP,
];

/// Statements that build the index of the bank anew.
const MIGRATION: [&str; 2] =
    ["DROP INDEX balance ON accounts", "CREATE INDEX balance ON accounts (balance)"];

/// Queries whose values add up to the bank's total: from the rows, from the index, and computed in the stores. The last one
/// counts the rows, without their values.
const TOTALS: [&str; 5] = [
    "SELECT balance FROM accounts",
    "SELECT balance FROM accounts WHERE balance > -1000000",
    "SELECT SUM(balance) FROM accounts",
    "SELECT balance FROM accounts WHERE balance + id <> id ORDER BY balance + 0 LIMIT 4",
    "SELECT COUNT(*) - 4 FROM accounts",
];

/// A session whose statements are futures.
pub(crate) struct Connection(Option<Session>);

/// A SQL server that runs the workload.
pub(crate) struct SqlProgram {
    program: Arc<Program>,
    instance: Arc<Instance>,
    connection: Connection,
    /// The place of the current transaction in the log.
    number: usize,
}

/// Opens a SQL server.
pub(crate) async fn open(cluster: Arc<dyn Cluster>) -> sql::Result<Arc<Instance>> {
    // Never driven: a fiber waits for the world instead.
    static RUNTIME: LazyLock<Runtime> =
        LazyLock::new(|| Builder::new_current_thread().build().expect("it needs no resources"));
    in_fiber(move || Instance::open(cluster, RUNTIME.handle().clone(), Options::default(), ""))
        .await
}

fn in_fiber<T>(body: impl FnOnce() -> T + 'static) -> Fiber<T> {
    Fiber::new(STACK_BYTES, body).expect("there is room for a stack")
}

impl Connection {
    /// Logs in to the database `test`.
    pub(crate) async fn open(instance: &Arc<Instance>) -> sql::Result<Connection> {
        let mut session = Session::open(instance, None)?;
        let session = in_fiber(move || session.log_in("root", &[], &[]).map(|()| session)).await?;
        let mut connection = Connection(Some(session));
        connection.query("USE test").await?;
        Ok(connection)
    }

    /// Executes a statement.
    ///
    /// # Panics
    /// If it fails with an error that no fault explains.
    pub(crate) async fn query(&mut self, text: &str) -> sql::Result<Vec<Vec<Value>>> {
        let (mut session, statement) = (self.0.take().expect("it is idle"), text.to_owned());
        let run = move || {
            let mut rows = Rows::default();
            let result = session.execute_text(statement.as_bytes(), &mut rows);
            (session, result.map(|_| rows.rows))
        };
        let (session, result) = in_fiber(run).await;
        self.0 = Some(session);
        if let Err(error) = &result {
            let explained = [
                Kind::Conflict,
                Kind::SchemaChanged,
                Kind::LockTimeout,
                Kind::Unavailable,
                Kind::Undetermined,
            ];
            // Another server may have got further with the index.
            let is_overtaken = MIGRATION.contains(&text)
                && [Kind::DuplicateIndex, Kind::CannotDrop, Kind::TableRebuilt]
                    .contains(&error.kind);
            let is_explained = explained.contains(&error.kind)
                || is_overtaken
                || families::may_fail_with(text, error.kind)
                || tickets::may_fail_with(text, error.kind);
            assert!(is_explained, "`{text}` fails: {error}");
        }
        result
    }
}

impl Drop for Connection {
    /// A session that ends inside a transaction waits for its rollback, and outside a fiber that would block the whole
    /// world. So it ends in a fiber, which is dropped at its first wait.
    fn drop(&mut self) {
        if let Some(session) = self.0.take() {
            let ending = pin!(in_fiber(move || drop(session)));
            let _ = ending.poll(&mut Context::from_waker(Waker::noop()));
        }
    }
}

impl SqlProgram {
    /// Makes one transaction after the other until the client closes.
    pub(crate) async fn run(program: Program, is_first: bool) {
        let host = program.host.clone();
        host.pause(host.random(if is_first { THINK } else { RESTART })).await;
        let mut this = SqlProgram::start(program, &ROW_CACHES).await;
        while !host.is_closing() {
            // Errors are recorded in the log.
            if this.transact().await.is_err() {
                let _ = this.connection.query("ROLLBACK").await;
            }
            host.pause(host.random(THINK)).await;
        }
    }

    /// Reads all that is stored, and then resolves all locks.
    pub(crate) async fn finish(program: Program, places: Vec<u64>) {
        let mut this = SqlProgram::start(program, &ROW_CACHES).await;
        while this.read_all().await.is_err() {
            this.program.host.pause(THINK).await;
        }
        while this.program.resolve_all(&places).await.is_err() {
            this.program.host.pause(THINK).await;
        }
    }

    async fn start(program: Program, caches: &[usize]) -> SqlProgram {
        loop {
            match connect(program.cluster.clone()).await {
                Ok((instance, connection)) => {
                    instance
                        .set_row_cache(caches[program.host.random(caches.len() as u64) as usize]);
                    return SqlProgram { program: program.into(), instance, connection, number: 0 };
                }
                Err(_) => program.host.pause(THINK).await,
            }
        }
    }

    async fn read_all(&mut self) -> sql::Result<()> {
        self.begin();
        let mut steps = self.scan().await?;
        self.note(Outcome::Committed, steps);
        self.begin();
        steps = Vec::new();
        for query in TOTALS {
            steps.push(self.balances(query).await?);
        }
        self.note(Outcome::Committed, steps);
        self.check_families().await
    }

    async fn transact(&mut self) -> sql::Result<()> {
        self.begin();
        let id = self.random(ROWS);
        let steps = match self.random(50) {
            0 => {
                // Nobody holds a safe point, so this also fails transactions that are still open.
                let transactions = Transactions::new(self.program.cluster.clone());
                let now = transactions.timestamp().await?;
                transactions.collect_garbage(now.before_ms(1000)).await?;
                Vec::new()
            }
            1..5 => vec![self.read(id, "").await?],
            5..7 => self.scan().await?,
            7..10 => vec![self.balances(self.any_total()).await?],
            10..14 => return self.autocommit(id, self.random(3) > 0).await,
            14..16 => {
                self.crowd(id, self.random(3) > 0).await?;
                Vec::new()
            }
            16..19 => return self.append_in_public(id).await,
            19 => {
                self.migrate(id).await?;
                Vec::new()
            }
            20..27 => return self.appends().await,
            27..32 => return self.transfer().await,
            32..36 => {
                self.poll_beside_append(id).await?;
                Vec::new()
            }
            36..42 => {
                self.issue_ticket().await?;
                Vec::new()
            }
            _ => {
                self.tend_family().await?;
                Vec::new()
            }
        };
        self.note(Outcome::Committed, steps);
        Ok(())
    }

    /// Appends to a list, or else makes a transfer from an account, in one statement.
    async fn autocommit(&mut self, id: u64, appends: bool) -> sql::Result<()> {
        if appends {
            let (statement, step) = self.append(id, 0);
            return self.commit(&statement, vec![step], false).await;
        }
        let (from, to) = (id, (id + 1) % ROWS);
        let transfer = format!(
            "UPDATE accounts SET balance = balance + IF(id = {from}, -1, 1) WHERE id IN ({from}, {to})"
        );
        self.commit(&transfer, Vec::new(), false).await
    }

    /// Reads all lists in one transaction, first one by one and then together.
    async fn read_twice(&mut self) -> sql::Result<()> {
        self.connection.query("BEGIN").await?;
        let (first, mut steps) = (self.random(ROWS), Vec::new());
        for id in first..first + ROWS {
            steps.push(self.read(id % ROWS, "").await?);
        }
        self.hold_locks().await;
        steps.extend(self.scan().await?);
        self.commit("COMMIT", steps, false).await
    }

    /// Appends to a list while another session begins to read all lists twice.
    async fn append_in_public(&mut self, id: u64) -> sql::Result<()> {
        let mut witness = self.another_session().await?;
        let read_twice = async move {
            await_commit(&*witness.program.host).await;
            witness.begin();
            witness.read_twice().await
        };
        // A witness that fails stays in the log as aborted.
        join(self.autocommit(id, true), read_twice).await.0
    }

    /// Appends to a list while several sessions read again and again, so that they share the refreshes of the row cache.
    async fn poll_beside_append(&self, id: u64) -> sql::Result<()> {
        let (mut writer, mut polls) = (self.another_session().await?, Vec::new());
        for _ in 0..3 {
            let mut reader = self.another_session().await?;
            polls.push(async move {
                for _ in 0..POLLS {
                    reader.begin();
                    let steps = match reader.random(4) {
                        0 => reader.scan().await?,
                        1 => vec![reader.balances(reader.any_total()).await?],
                        _ => vec![reader.read(id, "").await?],
                    };
                    reader.note(Outcome::Committed, steps);
                    reader.program.host.pause(reader.random(THINK / 8)).await;
                }
                sql::Result::<()>::Ok(())
            });
        }
        let write = async move {
            writer.program.host.pause(writer.random(THINK / 4)).await;
            writer.begin();
            writer.autocommit(id, writer.random(3) > 0).await
        };
        // Errors are recorded in the log.
        let _ = join(write, join_all(polls)).await;
        Ok(())
    }

    async fn another_session(&self) -> sql::Result<SqlProgram> {
        let mut connection = Connection::open(&self.instance).await?;
        connection.query(SET_UP[0]).await?;
        let (program, instance) = (self.program.clone(), self.instance.clone());
        Ok(SqlProgram { program, instance, connection, number: 0 })
    }

    /// Lets several sessions write at once, mostly the same row, so that their statements share commits.
    async fn crowd(&self, id: u64, appends: bool) -> sql::Result<()> {
        let mut statements = Vec::new();
        for _ in 0..CROWD {
            let mut member = self.another_session().await?;
            let id = (id + u64::from(self.random(4) == 0)) % ROWS;
            statements.push(async move {
                member.begin();
                member.autocommit(id, appends).await
            });
        }
        // Errors are recorded in the log.
        join_all(statements).await;
        Ok(())
    }

    /// Changes the schema while other sessions of this server write, and checks that no write has missed the index.
    async fn migrate(&self, id: u64) -> sql::Result<()> {
        let mut connection = self.another_session().await?.connection;
        for statement in MIGRATION {
            // Whichever of them fails, the table must be whole.
            let _ = join(connection.query(statement), self.crowd(id, false)).await;
        }
        let report = connection.query("CHECK TABLE accounts").await?;
        assert!(report.iter().all(|row| text(&row[3]) == "OK"), "the check finds {report:?}");
        Ok(())
    }

    /// Reads some lists, and appends to some: in a snapshot, or under locks.
    async fn appends(&mut self) -> sql::Result<()> {
        let locks = self.begin_either().await?;
        let locking = if locks { "FOR UPDATE" } else { "" };
        let mut steps = Vec::new();
        for _ in 0..=self.random(4) {
            let id = self.random(ROWS);
            match self.random(8) {
                0..3 => steps.push(self.read(id, locking).await?),
                3 if !locks => steps.extend(self.scan().await?),
                _ => {
                    let (statement, step) = self.append(id, steps.len());
                    self.connection.query(&statement).await?;
                    steps.push(step);
                }
            }
            self.hold_locks().await;
        }
        self.commit("COMMIT", steps, locks).await
    }

    async fn transfer(&mut self) -> sql::Result<()> {
        let locks = self.begin_either().await?;
        let amount = self.random(3);
        for sign in ['-', '+'] {
            let id = self.random(ROWS);
            let update =
                format!("UPDATE accounts SET balance = balance {sign} {amount} WHERE id = {id}");
            self.connection.query(&update).await?;
            self.hold_locks().await;
        }
        // Under locks, this read takes the snapshot. An earlier one would miss transfers that the changed rows include.
        let steps = vec![self.balances(self.any_total()).await?];
        self.commit("COMMIT", steps, locks).await
    }

    /// Begins a transaction. Returns whether it is a pessimistic one.
    async fn begin_either(&mut self) -> sql::Result<bool> {
        let locks = self.random(3) > 0;
        let begin = if locks { "BEGIN PESSIMISTIC" } else { "BEGIN OPTIMISTIC" };
        self.connection.query(begin).await.map(|_| locks)
    }

    /// Pauses now and then, so that leaders change meanwhile.
    async fn hold_locks(&self) {
        if self.random(4) == 0 {
            self.program.host.pause(self.random(4 * THINK)).await;
        }
    }

    async fn read(&mut self, id: u64, locking: &str) -> sql::Result<Step> {
        let query = format!("SELECT id, items FROM lists WHERE id = {id} {locking}");
        let rows = self.connection.query(&query).await?;
        assert_eq!(rows.len(), 1, "`{query}` returns {rows:?}");
        Ok(read_of(&rows[0]))
    }

    async fn scan(&mut self) -> sql::Result<Vec<Step>> {
        let rows = self.connection.query("SELECT id, items FROM lists WHERE items <> '?'").await?;
        assert_eq!(rows.len() as u64, ROWS, "a scan returns {rows:?}");
        Ok(rows.iter().map(|row| read_of(row)).collect())
    }

    /// Returns a statement that appends a value of its own to a list, and its step.
    fn append(&self, id: u64, step: usize) -> (String, Step) {
        let value = (self.number * 100 + step) as u64;
        let statement =
            format!("UPDATE lists SET items = CONCAT(items, '{value},') WHERE id = {id}");
        (statement, Step::Append { key: format!("list{id}"), value })
    }

    async fn balances(&mut self, query: &str) -> sql::Result<Step> {
        let rows = self.connection.query(query).await?;
        let balance = |row: &Vec<Value>| text(&row[0]).parse().expect("a balance is a number");
        Ok(Step::Balances(rows.iter().map(balance).collect()))
    }

    /// Executes the statement that commits the steps.
    async fn commit(&mut self, statement: &str, steps: Vec<Step>, locks: bool) -> sql::Result<()> {
        // If it fails, its locks may have been lost, and others have changed what it read under them.
        let is_sure = |step: &&Step| !locks || matches!(step, Step::Append { .. });
        let sure: Vec<Step> = steps.iter().filter(is_sure).cloned().collect();
        self.note(Outcome::Unknown, sure.clone());
        let result = self.connection.query(statement).await;
        match &result {
            Ok(_) => self.note(Outcome::Committed, steps),
            Err(error) if error.kind == Kind::Undetermined => self.note(Outcome::Unknown, sure),
            Err(_) => self.note(Outcome::Aborted, sure),
        }
        result.map(drop)
    }

    fn begin(&mut self) {
        let Program { place, host, log, .. } = &*self.program;
        let mut log = log.lock().unwrap_or_else(PoisonError::into_inner);
        self.number = log.len();
        let (begin, end, outcome) = (host.now(), Micros::MAX, Outcome::Aborted);
        log.push(Txn {
            client: *place,
            begin,
            end,
            outcome,
            is_serializable: false,
            steps: vec![],
        });
    }

    fn note(&self, outcome: Outcome, steps: Vec<Step>) {
        let mut log = self.program.log.lock().unwrap_or_else(PoisonError::into_inner);
        let txn = &mut log[self.number];
        (txn.end, txn.outcome, txn.steps) = (self.program.host.now(), outcome, steps);
    }

    fn any_total(&self) -> &'static str {
        TOTALS[usize::try_from(self.random(TOTALS.len() as u64)).unwrap_or(0)]
    }

    fn random(&self, limit: u64) -> u64 {
        self.program.host.random(limit)
    }
}

async fn connect(cluster: Arc<dyn Cluster>) -> sql::Result<(Arc<Instance>, Connection)> {
    let instance = open(cluster).await?;
    let mut connection = Connection::open(&instance).await?;
    for statement in SET_UP {
        connection.query(statement).await?;
    }
    families::set_up(&mut connection).await?;
    Ok((instance, connection))
}

fn read_of(row: &[Value]) -> Step {
    let items = text(&row[1]);
    let list = items.split_terminator(',').map(|it| it.parse().unwrap_or(u64::MAX));
    Step::Read { key: format!("list{}", text(&row[0])), list: list.collect() }
}

fn text(value: &Value) -> String {
    match value {
        Value::Int(number) => number.to_string(),
        Value::Decimal(number) => number.to_string(),
        Value::Text(text, _) => text.to_string(),
        other => panic!("no statement returns {other:?}"),
    }
}
