//! State shared by the sessions of one server: [`Instance`].

mod metrics;
mod plans;
mod process;
mod shared;
mod statements;
mod texts;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use client::Cluster;
use tokio::runtime::Handle;

use crate::catalog::{Password, ROOT, User};
use crate::ddl::{Editor, Garbage, cleanup};
use crate::error::public::Result;
use crate::memory_pool;
use crate::store::{Interrupt, Isolation, Store, TxnOptions};

pub(crate) use metrics::Metrics;
use plans::SharedPlans;
pub(crate) use plans::{Kept, PlanId, Planned};
pub(crate) use process::{Process, Processes};
use statements::Statements;
use texts::Texts;

/// Limits of a server.
#[derive(Clone, Debug)]
pub struct Options {
    /// Maximum number of sessions.
    pub connections_max: usize,
    /// Bytes that one statement may use for sorts, groups, joins and the rows that it changes.
    pub query_bytes_max: usize,
    /// Bytes that one transaction may use for its writes and locks.
    pub txn_bytes_max: usize,
    /// Statements that take at least so long are logged.
    pub slow_time: Duration,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            connections_max: 512,
            query_bytes_max: 256 << 20,
            txn_bytes_max: 256 << 20,
            slow_time: Duration::from_secs(1),
        }
    }
}

/// A SQL server without its network. It has no state that must survive it.
pub struct Instance {
    pub(crate) store: Arc<Store>,
    pub(crate) options: Options,
    pub(crate) processes: Processes,
    pub(crate) metrics: Metrics,
    pub(crate) statements: Statements,
    pub(crate) texts: Texts,
    pub(crate) plans: SharedPlans,
    pub(crate) started: Instant,
    /// Raised when the server begins to stop.
    pub(crate) stopping: Interrupt,
    garbage: Garbage,
    is_protected: AtomicBool,
    /// The initial `wait_timeout` of sessions in seconds; 0 for the default of MySQL.
    idle_seconds: AtomicU64,
}

impl Instance {
    /// Opens the databases of a cluster. In a new one, it creates the database `test`, and the user `root` with the
    /// given password. `runtime` must have threads of its own; this one and those of sessions block on it.
    ///
    /// # Errors
    /// The cluster cannot be reached, or its catalog cannot be decoded.
    pub fn open(
        cluster: Arc<dyn Cluster>,
        runtime: Handle,
        options: Options,
        root_password: &str,
    ) -> Result<Arc<Instance>> {
        let instance = Instance {
            store: Arc::new(Store::new(cluster, runtime)),
            options,
            processes: Processes::new(),
            metrics: Metrics::new(),
            statements: Statements::default(),
            texts: Texts::new(),
            plans: SharedPlans::new(plans::SHARED_SIZE_MAX),
            started: Instant::now(),
            stopping: Interrupt::default(),
            garbage: Garbage::default(),
            is_protected: AtomicBool::new(true),
            idle_seconds: AtomicU64::new(0),
        };
        let Options { query_bytes_max, txn_bytes_max, .. } = instance.options;
        let roomy = query_bytes_max.max(txn_bytes_max).saturating_mul(4);
        instance.set_server_memory(roomy.max(memory_pool::DEFAULT_BYTES));
        instance.editor(Duration::from_secs(10), &instance.stopping).bootstrap(root_password)?;
        let catalog = instance.store.current_catalog()?;
        let stored = catalog.users.get(ROOT).map(|root| &root.password);
        if !root_password.is_empty() && stored != Some(&Password::new(root_password)) {
            log::warn!(
                "TINYSQL_ROOT_PASSWORD is ignored, since it counts only when a cluster's first SQL server \
                starts: set the password with ALTER USER root IDENTIFIED BY '...'"
            );
        }
        if stored == Some(&None) {
            log::warn!(
                "root has no password: everybody on this machine can log in, and without protected mode \
                everybody who reaches it. Set one with ALTER USER root IDENTIFIED BY '...'"
            );
        }
        Ok(Arc::new(instance))
    }

    /// Sets whether `root` is accepted only from the loopback interface while it has no password. That is the default.
    pub fn set_protected_mode(&self, is_on: bool) {
        self.is_protected.store(is_on, Ordering::Relaxed);
    }

    /// Sets the time after which later sessions are closed if they are idle, unless they change `wait_timeout`.
    pub fn set_idle_timeout(&self, time: Duration) {
        self.idle_seconds.store(time.as_secs().max(1), Ordering::Relaxed);
    }

    pub(crate) fn idle_seconds(&self) -> u64 {
        self.idle_seconds.load(Ordering::Relaxed)
    }

    /// Whether protected mode keeps a user from logging in from other machines.
    pub(crate) fn is_kept_local(&self, user: &User) -> bool {
        user.is_open_root() && self.is_protected.load(Ordering::Relaxed)
    }

    /// Deletes the keys of dropped tables and indexes, and clears the schema changes of dead servers. The keys of a large
    /// one stay until the safe point has passed its drop.
    ///
    /// # Errors
    /// The cluster cannot be reached. It can be repeated at any time.
    pub fn clean_up(&self) -> Result<()> {
        let editor = self.editor(Duration::from_millis(100), &self.stopping);
        cleanup::run(&editor)?;
        self.store.forget_dropped_tables();
        Ok(self.garbage.remove(&editor)?)
    }

    /// Reads the statistics that other servers have gathered, and analyzes the tables whose statistics the planner needs
    /// or a user has looked at, if they are missing or old.
    ///
    /// # Errors
    /// The cluster cannot be reached. It can be repeated at any time.
    pub fn refresh_statistics(&self) -> Result<()> {
        Ok(self
            .store
            .refresh_statistics(&self.editor(Duration::from_secs(1), &self.stopping).options)?)
    }

    /// Sets the folder and the total size of temporary files. The default is 16 GiB in the system's temporary folder.
    pub fn set_temp_space(&self, folder: std::path::PathBuf, bytes_max: u64) {
        self.store.temp.configure(folder, bytes_max);
    }

    /// Sets the bytes that all statements and transactions share. As they fill these, they spill earlier than their own limits
    /// demand. The default is four times the greater of those limits, and at least 1 GiB.
    pub fn set_server_memory(&self, bytes: usize) {
        self.store.memory.resize(bytes);
    }

    /// Turns on the row cache with a size in bytes; 0 leaves it off, which is the default. Once it is on, its size stays.
    pub fn set_row_cache(&self, bytes: usize) {
        self.store.cache.enable(bytes);
    }

    /// Returns up to `count` statements with the most total time since the start, without their literals.
    pub fn top_statements(&self, count: usize) -> Vec<proto::monitor::Statement> {
        self.statements.top(count)
    }

    /// Returns the figures of `SHOW STATUS`.
    pub(crate) fn status(&self) -> [(&'static str, u64); 12] {
        let cache = &self.store.cache;
        [
            ("Uptime", self.started.elapsed().as_secs()),
            ("Threads_connected", self.metrics.connections.get().unsigned_abs()),
            ("Questions", self.metrics.statements.get()),
            ("Slow_queries", self.metrics.slow_statements.get()),
            ("Tinysql_plans", self.metrics.plans.get()),
            ("Tinysql_thread_moves", self.metrics.moves.get()),
            ("Tinysql_memory_bytes", self.store.memory.lent_bytes() as u64),
            ("Tinysql_temp_bytes", self.store.temp.used_bytes()),
            ("Tinysql_row_cache_bytes", cache.bytes() as u64),
            ("Tinysql_row_cache_hits", cache.counts.hits.get()),
            ("Tinysql_row_cache_leased", cache.is_leased().into()),
            ("Tinysql_row_cache_misses", cache.counts.misses.get()),
        ]
    }

    pub(crate) fn editor(&self, lock_wait: Duration, interrupt: &Interrupt) -> Editor<'_> {
        let (isolation, bytes_max) = (Isolation::default(), self.options.txn_bytes_max);
        let options = TxnOptions {
            isolation,
            is_optimistic: true,
            lock_wait,
            bytes_max,
            interrupt: interrupt.clone(),
            local: None,
        };
        Editor { store: &self.store, options }
    }
}
