//! The state of one client, and the way of its statements: [`Session`].

mod describe;
mod plans;
mod variables;

mod assign;
mod data;
mod define;
mod encoding;
mod information_schema;
mod maintenance;
mod named;
mod show;
mod templates;
mod transaction;

use std::collections::BTreeMap;
use std::net::{IpAddr, TcpStream};
use std::sync::Arc;
use std::time::Instant;

use crate::catalog::{Catalog, INFORMATION_SCHEMA, Level, Privilege, Tables, User};
use crate::datum::{Collation, Value};
use crate::error::{Error, Result, bail, error, public};
use crate::instance::{Instance, PlanId, Process};
use crate::output::{Output, ToSink};
use crate::result::{Done, Sink};
use crate::store::{LocalRows, NamedLocks, Txn};
use crate::syntax::Parsed;
use crate::syntax::ast::{self, Data, Show, Statement};
use data::Request;
use variables::{Settings, Variables};

pub(crate) use variables::VERSION;

/// Session of a client. It executes one statement at a time, and blocks its thread or its [`Fiber`](crate::Fiber) meanwhile, which needs
/// [`STACK_BYTES`](Session::STACK_BYTES). What it has not committed is rolled back when it is dropped.
pub struct Session {
    pub(crate) instance: Arc<Instance>,
    pub(crate) process: Arc<Process>,
    /// The client's address; `None` within this process.
    peer: Option<IpAddr>,
    /// Empty before the login.
    user: String,
    user_id: u64,
    database: Option<String>,
    variables: Variables,
    txn: Option<Txn>,
    /// Whether the open transaction may not write.
    is_read_only: bool,
    /// Whether the open transaction stands for `LOCK TABLES ... READ`.
    has_table_locks: bool,
    /// Whether `LOCK TABLES ... WRITE` was skipped, and nothing has ended it since.
    has_skipped_locks: bool,
    locks: NamedLocks,
    /// The temporary tables, and their rows once there has been one.
    temporary: Tables,
    local_rows: Option<Arc<LocalRows>>,
    /// Names, and marks of the open transaction; `None` is before its first statement.
    savepoints: Vec<(String, Option<usize>)>,
    /// Settings of `SET TRANSACTION` for the next one.
    next_transaction: Option<Box<Variables>>,
    /// The statements of `PREPARE`, by name.
    named: BTreeMap<String, named::Named>,
    plans: plans::Plans,
    last_insert_id: u64,
    /// The result of `ROW_COUNT()`; `None` after a statement that has returned rows or failed.
    affected_rows: Option<u64>,
    /// The values of `@@warning_count` and `@@error_count`.
    warning_count: usize,
    error_count: usize,
    /// The result of `FOUND_ROWS()`.
    found_rows: u64,
    pub(crate) warnings: Vec<Error>,
    /// The error of the last statement, which `SHOW WARNINGS` lists, too.
    failure: Option<Error>,
}

impl Session {
    /// A stack of this size holds the deepest statement that is accepted, also in a debug build. Only the part that
    /// is used takes memory.
    pub const STACK_BYTES: usize = 64 << 20;

    /// Opens a session that has to log in. `socket` is closed if the session is killed.
    ///
    /// # Errors
    /// There are too many sessions.
    pub fn open(
        instance: &Arc<Instance>,
        socket: Option<Arc<TcpStream>>,
    ) -> public::Result<Session> {
        let process = instance.processes.add(socket, instance.options.connections_max)?;
        instance.metrics.connections.inc();
        let (store, interrupt, own) =
            (instance.store.clone(), process.interrupt.clone(), process.clone());
        // In MySQL only the end of its connection takes a lock from a client, so that is what programs notice.
        let locks = NamedLocks::new(store, interrupt, process.id, move || {
            log::warn!("a session is closed, since a named lock of it has expired"; "id" => own.id);
            own.kill();
        });
        Ok(Session {
            instance: instance.clone(),
            peer: process.peer.map(|it| it.ip()),
            locks,
            process,
            has_table_locks: false,
            has_skipped_locks: false,
            temporary: Tables::new(),
            local_rows: None,
            user: String::new(),
            user_id: 0,
            database: None,
            variables: Variables::with_idle_seconds(instance.idle_seconds()),
            txn: None,
            is_read_only: false,
            savepoints: Vec::new(),
            next_transaction: None,
            named: BTreeMap::new(),
            plans: Default::default(),
            last_insert_id: 0,
            affected_rows: Some(0),
            warning_count: 0,
            error_count: 0,
            found_rows: 0,
            warnings: Vec::new(),
            failure: None,
        })
    }

    /// Names the machine of the client, for a transport other than the socket of [`Session::open`]. It decides which
    /// accounts may log in.
    pub fn set_peer(&mut self, peer: IpAddr) {
        self.peer = Some(peer);
    }

    /// Starts over as a user, who has answered `nonce` with `response`. That is empty for an empty password.
    ///
    /// # Errors
    /// Access is denied, or the cluster cannot be reached.
    pub fn log_in(&mut self, name: &str, nonce: &[u8], response: &[u8]) -> public::Result<()> {
        Ok(self.log_in_to(name, nonce, response, None)?)
    }

    /// Logs in, and selects a database. If either fails, the session keeps its user.
    pub(crate) fn log_in_to(
        &mut self,
        name: &str,
        nonce: &[u8],
        response: &[u8],
        database: Option<&str>,
    ) -> Result<()> {
        let id = self.check_in_catalog(|it| self.admit(it, (name, nonce, response), database))?;
        (self.user, self.user_id, self.database) =
            (name.to_owned(), id, database.map(str::to_owned));
        self.reset();
        Ok(())
    }

    /// Returns the id of a user who may log in with a response to a nonce, and select a database.
    fn admit(
        &self,
        catalog: &Catalog,
        (name, nonce, response): (&str, &[u8], &[u8]),
        database: Option<&str>,
    ) -> Result<u64> {
        let is_local = self.peer.is_none_or(|it| it.to_canonical().is_loopback());
        let user = catalog
            .users
            .get(name)
            .filter(|it| it.accepts(nonce, response) && (is_local || !it.is_local));
        let Some(user) = user else {
            let used = if response.is_empty() { "NO" } else { "YES" };
            bail!(
                AccessDenied,
                "Access denied for user '{name:.64}'@'{}' (using password: {used})",
                self.host()
            );
        };
        if !is_local && self.instance.is_kept_local(user) {
            bail!(
                AccessDenied,
                "Access denied: in protected mode, '{name}' may log in only from the server's machine until it has \
                 a password. Set one there with ALTER USER, or start the server with --protected-mode no"
            );
        }
        database.map_or(Ok(()), |it| check_database(catalog, user, it))?;
        Ok(user.id)
    }

    /// Runs a check on the cached catalog if that is recent, and otherwise or after a failure on the current one. Dropping or
    /// altering an account or a database waits for all leases, so a recent catalog cannot admit too much.
    fn check_in_catalog<T>(&self, check: impl Fn(&Catalog) -> Result<T>) -> Result<T> {
        let store = &self.instance.store;
        let passed = store.unexpired_catalog().and_then(|(catalog, _)| check(&catalog).ok());
        passed.map_or_else(|| check(&*store.current_catalog()?), Ok)
    }

    /// Executes a statement with values for its `?`, and passes its rows on as they are found.
    ///
    /// # Errors
    /// The statement has had no effect, except after [`Kind::Undetermined`](crate::Kind::Undetermined). The
    /// transaction goes on, except after error 1213 and after a failed commit.
    pub fn execute(
        &mut self,
        parsed: &Parsed,
        parameters: &[crate::value::Value],
        sink: &mut dyn Sink,
    ) -> public::Result<Done> {
        Ok(self.execute_as(parsed, &parsed.summary, parameters, &mut ToSink::new(sink))?)
    }

    /// The same for a statement that the process list and the log show as `summary`.
    pub(crate) fn execute_as(
        &mut self,
        parsed: &Parsed,
        summary: &str,
        parameters: &[crate::value::Value],
        output: &mut dyn Output,
    ) -> Result<Done> {
        if parameters.len() != parsed.parameters {
            bail!(
                Parse,
                "The statement has {} parameters, but {} were given",
                parsed.parameters,
                parameters.len()
            );
        }
        if !matches!(parsed.statement, Statement::Show(Show::Warnings { .. })) {
            self.error_count = usize::from(self.failure.is_some());
            self.warning_count = self.warnings.len() + self.error_count;
            self.warnings.clear();
            self.failure = None;
        }
        let (kind, start) = (kind_of(&parsed.statement), Instant::now());
        let time_limit = parsed.time_limit.or_else(|| self.settings().time_limit);
        self.process.interrupt.reset(time_limit.filter(|_| kind == "select"));
        self.publish(Some(summary));
        let parameters = &parameters.iter().map(Value::from).collect::<Vec<_>>();
        let (is_readable, output) =
            (self.check_encoding(parsed, parameters), &mut self.encoder(output));
        let request = Request {
            parameters,
            has_tables: parsed.has_tables,
            locking: parsed.locking,
            id: None,
        };
        let result = self
            .process
            .interrupt
            .check()
            .and(is_readable)
            .and_then(|()| self.dispatch(parsed, request, output));
        self.plans.end_statement();
        if let Err(error) = &result {
            self.failure = Some(error.clone());
        }
        // `EXECUTE` leaves the count of the statement that it has run.
        let is_counted = result.is_ok() && matches!(parsed.statement, Statement::Execute(..));
        if !is_counted {
            self.affected_rows = result
                .as_ref()
                .ok()
                .filter(|_| !parsed.statement.returns_rows())
                .map(|it| it.affected_rows);
        }
        self.publish(None);
        let (time, metrics) = (start.elapsed(), &self.instance.metrics);
        metrics.statements.inc();
        self.instance.statements.record(&parsed.shape, time);
        metrics.seconds.get_or_create(&[("kind", kind)]).observe(time.as_secs_f64());
        if time >= self.instance.options.slow_time {
            metrics.slow_statements.inc();
            log::warn!("slow statement"; "ms" => time.as_millis() as u64, "connection" => self.process.id,
                "user" => &self.user, "database" => &self.database, "sql" => summary);
        }
        result
    }

    /// Records an error for `SHOW WARNINGS`, also if it came before its statement could run.
    pub(crate) fn note_failure(&mut self, error: &Error) {
        if self.failure.as_ref() != Some(error) {
            (self.warnings, self.failure) = (Vec::new(), Some(error.clone()));
        }
    }

    /// Rolls back, and forgets everything but the user and the database.
    pub(crate) fn reset(&mut self) {
        self.take_transaction();
        self.variables = Variables::with_idle_seconds(self.instance.idle_seconds());
        (self.next_transaction, self.last_insert_id, self.has_skipped_locks) = Default::default();
        self.locks.release_all();
        self.drop_temporary_tables();
        self.named.clear();
        self.warnings.clear();
        self.failure = None;
        self.publish(None);
    }

    pub(crate) fn use_database(&mut self, name: &str) -> Result<()> {
        self.check_database(name)?;
        self.database = Some(name.to_owned());
        self.publish(None);
        Ok(())
    }

    pub(crate) fn database(&self) -> Option<Arc<str>> {
        self.database.as_deref().map(Arc::from)
    }

    pub(crate) fn settings(&self) -> &Settings {
        self.variables.settings()
    }

    pub(crate) fn is_in_transaction(&self) -> bool {
        self.txn.is_some()
    }

    pub(crate) fn kill(&self, id: i128, is_query_only: bool) -> Result<()> {
        let process = self.instance.processes.all().into_iter().find(|it| i128::from(it.id) == id);
        let process = process.ok_or_else(|| error!(UnknownThread, "Unknown thread id: {id}"))?;
        let catalog = self.instance.store.current_catalog()?;
        let account = self.account(&catalog)?;
        if process.activity.lock().user != self.user {
            account.require(Privilege::Super, &Level::Global)?;
        }
        if is_query_only {
            process.interrupt.raise(false)
        } else {
            process.kill()
        }
        Ok(())
    }

    fn dispatch(
        &mut self,
        parsed: &Parsed,
        request: Request<'_>,
        output: &mut dyn Output,
    ) -> Result<Done> {
        match &parsed.statement {
            Statement::Data(data) => {
                return self.data(
                    data,
                    Request { id: Some(PlanId::of(parsed)), ..request },
                    output,
                );
            }
            Statement::Explain(data) => output.rows(self.explain(data, request, false)?)?,
            Statement::ExplainAnalyze(data) => output.rows(self.explain(data, request, true)?)?,
            Statement::AnalyzeTables(names, operation) => {
                output.rows(self.analyze_tables(names, operation)?)?
            }
            Statement::SelectInto(query, names) => return self.select_into(query, names, request),
            Statement::Define(definition) => return self.define(definition, request),
            Statement::Account(account) => self.manage(account)?,
            Statement::Control(control) => self.control(control)?,
            Statement::Set(settings) => self.set(settings, request)?,
            Statement::Show(show) => output.rows(self.show(show)?)?,
            Statement::Use(name) => self.use_database(name)?,
            Statement::Kill { id, is_query_only } => {
                let id = self.evaluate(id, request)?.to_int();
                self.kill(id, *is_query_only)?;
            }
            Statement::CheckTables(names) => output.rows(self.check_tables(names)?)?,
            Statement::LockTables { names, is_read_only } => {
                self.lock_tables(names, *is_read_only)?
            }
            Statement::UnlockTables => self.unlock_tables()?,
            Statement::Do(exprs) => {
                drop(self.query(ast::Body::Values(vec![exprs.clone()]).into(), request)?)
            }
            Statement::Prepare(name, text) => self.prepare_named(name, text.as_ref(), request)?,
            Statement::Execute(name, values) => {
                return self.execute_named(name, values, request, output);
            }
            Statement::Flush => self.commit_unless_locked()?,
            Statement::Nothing => {}
        }
        Ok(Done::default())
    }

    /// Returns a variable, or the result of a function such as `user()`.
    fn variable(&self, name: &str) -> Option<Value> {
        Some(match name {
            "database()" | "schema()" => self.database.as_deref().into(),
            "user()" | "session_user()" | "system_user()" => {
                format!("{}@{}", self.user, self.host()).into()
            }
            "current_user()" => format!(
                "{}@{}",
                self.user,
                self.instance.store.cached_catalog().users.get(&self.user)?.host()
            )
            .into(),
            "current_role()" => "NONE".into(),
            "version()" => VERSION.into(),
            "connection_id()" => self.process.id.into(),
            "last_insert_id()" | "last_insert_id" | "identity" => self.last_insert_id.into(),
            "found_rows()" => self.found_rows.into(),
            "row_count()" => Value::Int(self.affected_rows.map_or(-1, i128::from)),
            "warning_count" => self.warning_count.into(),
            "error_count" => self.error_count.into(),
            "collation_database" => self.database_collation().name().into(),
            "character_set_database" => self.database_collation().charset().name().into(),
            "max_connections" => self.instance.options.connections_max.into(),
            _ if let Some(name) = name.strip_prefix("global.") => self.global_variable(name)?,
            _ => self.variables.get(name)?,
        })
    }

    /// Returns the value that a system variable has in a new session.
    fn global_variable(&self, name: &str) -> Option<Value> {
        match name {
            "max_connections" => self.variable(name),
            _ => Variables::with_idle_seconds(self.instance.idle_seconds()).get(name),
        }
    }

    fn database_collation(&self) -> Collation {
        let catalog = self.instance.store.cached_catalog();
        self.database.as_ref().and_then(|it| catalog.database(it).ok()).unwrap_or_default()
    }

    fn account<'a>(&self, catalog: &'a Catalog) -> Result<&'a User> {
        catalog.same_user(&self.user, self.user_id).ok_or_else(|| {
            error!(AccessDenied, "Access denied: the user '{}' does not exist", self.user)
        })
    }

    /// Fails unless a database exists, and the user may know that.
    fn check_database(&self, name: &str) -> Result<()> {
        self.check_in_catalog(|catalog| check_database(catalog, self.account(catalog)?, name))
    }

    fn host(&self) -> String {
        self.peer.map_or_else(|| "localhost".to_owned(), |it| it.to_string())
    }

    /// Updates the entry in the process list.
    fn publish(&self, statement: Option<&str>) {
        let mut activity = self.process.activity.lock();
        activity.user.clone_from(&self.user);
        activity.database.clone_from(&self.database);
        activity.statement = statement.map(str::to_owned);
        (activity.since, activity.is_in_transaction) =
            (Some(Instant::now()), self.is_in_transaction());
    }
}

fn check_database(catalog: &Catalog, user: &User, name: &str) -> Result<()> {
    if name.eq_ignore_ascii_case(INFORMATION_SCHEMA) {
        return Ok(());
    }
    user.require_any(&Level::Database(name.to_owned()))?;
    catalog.database(name).map(drop)
}

impl Drop for Session {
    fn drop(&mut self) {
        self.take_transaction();
        self.locks.release_all();
        self.drop_temporary_tables();
        self.instance.metrics.connections.dec();
        self.instance.processes.remove(self.process.id);
    }
}

/// Returns the label of a statement in metrics.
fn kind_of(statement: &Statement) -> &'static str {
    match statement {
        Statement::Data(data) => match **data {
            Data::Query(_) => "select",
            Data::Insert(_) | Data::Load(_) => "insert",
            Data::Update { .. } => "update",
            Data::Delete { .. } => "delete",
        },
        Statement::ExplainAnalyze(_) | Statement::SelectInto(..) => "select",
        Statement::Control(ast::Control::Commit) => "commit",
        Statement::Define(_) | Statement::Account(_) => "ddl",
        _ => "other",
    }
}
