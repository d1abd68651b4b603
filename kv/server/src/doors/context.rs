//! State that all connections of a server share: [`Context`].

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use engine::Engine;
use node::{EvictionPolicy, MemoryLimit, Removed, Time};
use parking_lot::Mutex;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::watch;

use super::connection::Connections;
use super::hub::Hub;
use super::slow_log::SlowLog;
use super::stamper::Stamper;
use super::statistics::Statistics;
use super::user_local::Local;
use super::user_sync::UserSync;
use crate::acl::Users;
use crate::addresses::Addresses;
use crate::config::Config;
use crate::drive::Mode;
use crate::drive::open::native_address;
use crate::halt::Halt;
use crate::history::History;
use crate::metrics::Metrics;
use crate::scheduling::{Member, Scheduling};
use crate::service::{Backlog, Intake, Service};

/// State that all connections of a server share.
#[derive(Debug)]
pub(crate) struct Context {
    pub(crate) config: Config,
    pub(crate) service: Arc<Service>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) connections: Arc<Connections>,
    pub(crate) users: Users,
    /// The replication of the users, in a cluster.
    pub(crate) user_sync: OnceLock<UserSync>,
    pub(crate) hub: Hub,
    pub(crate) slow_log: SlowLog,
    pub(crate) history: Mutex<History>,
    pub(crate) started: Instant,
    /// Limit of answers that wait for their clients.
    pub(crate) backlog: Arc<Backlog>,
    /// Limit of requests that have begun to arrive.
    pub(crate) intake: Arc<Intake>,
    /// Addresses of the server, once it listens.
    pub(crate) addresses: OnceLock<Addresses>,
    /// A random number in hexadecimal digits that names this life of the server.
    pub(crate) run_id: String,
    pub(crate) statistics: Mutex<Statistics>,
    /// Whether a client has sent `SHUTDOWN`.
    pub(crate) shutdown: watch::Sender<bool>,
    /// The engine, for observation.
    pub(crate) engine: Arc<dyn Engine>,
    pub(crate) mode: Mode,
    /// The scheduler, in a process that is one.
    pub(crate) scheduling: OnceLock<Scheduling>,
    /// The source of timestamps for clients, from its first use on.
    pub(super) stamper: OnceLock<Stamper>,
    pub(crate) halt: Arc<Halt>,
    draining: AtomicBool,
    stopping: AtomicBool,
}

impl Context {
    pub(crate) fn new(
        config: Config,
        users: Users,
        service: Arc<Service>,
        engine: Arc<dyn Engine>,
        mode: Mode,
        halt: Arc<Halt>,
        removals: UnboundedReceiver<Removed>,
    ) -> Context {
        Context {
            backlog: Backlog::new(config.max_pending_answers.bytes()),
            intake: Intake::new(config.max_pending_requests.bytes()),
            connections: Arc::new(Connections::new(config.max_connections)),
            metrics: Arc::clone(&service.metrics),
            users,
            user_sync: OnceLock::new(),
            hub: Hub::new(&mode, &config, &service.clock, removals),
            slow_log: SlowLog::new(&config),
            config,
            service,
            history: Mutex::default(),
            started: Instant::now(),
            addresses: OnceLock::new(),
            run_id: format!("{:032x}{:08x}", rand::random::<u128>(), rand::random::<u32>()),
            statistics: Mutex::default(),
            shutdown: watch::Sender::default(),
            engine,
            mode,
            scheduling: OnceLock::new(),
            stamper: OnceLock::new(),
            halt,
            draining: AtomicBool::new(false),
            stopping: AtomicBool::new(false),
        }
    }

    /// Returns the time.
    pub(crate) fn now(&self) -> Time {
        self.service.clock.now()
    }

    /// Returns the replication of the users, if they are replicated, with the parts that it works on.
    pub(crate) fn user_sync(&self) -> Option<(&UserSync, Local<'_>)> {
        let local = Local {
            users: &self.users,
            connections: &self.connections,
            scheduling: self.scheduling.get(),
        };
        Some((self.user_sync.get()?, local))
    }

    /// Returns the schedulers whose addresses this one knows, itself among them, by id.
    pub(crate) async fn schedulers(&self) -> Vec<Member> {
        let own = native_address(&self.config, self.addresses.get().and_then(|it| it.native));
        let mut addresses = BTreeMap::from([(self.config.store_id.max(1), own.clone())]);
        let mut leader = own;
        if let Mode::Cluster(cluster) = &self.mode {
            addresses.extend(cluster.peers.status().into_iter().map(|it| (it.id, it.native)));
            leader = cluster.leader().await.err().unwrap_or(leader);
        }
        let scheme = if self.config.tls.is_on() { "https" } else { "http" };
        let member = |(id, address): (u64, Option<String>)| {
            Some(Member {
                id,
                is_leader: address == leader,
                url: format!("{scheme}://{}", address?),
            })
        };
        addresses.into_iter().filter_map(member).collect()
    }

    /// Returns the addresses for clients of the other members of this process's cluster, as far as it has met them.
    pub(crate) fn other_natives(&self) -> Vec<String> {
        let Mode::Cluster(cluster) = &self.mode else { return Vec::new() };
        cluster.peers.status().into_iter().filter_map(|it| it.native).collect()
    }

    /// Returns the reason why writes fail, if they do.
    pub(crate) fn failure(&self) -> Option<String> {
        self.halt.reason().or_else(|| self.service.driver.failure())
    }

    /// Whether the data is beyond `maxmemory` and nothing can be evicted, or the limit leaves no room for any key.
    pub(crate) fn is_out_of_memory(&self) -> bool {
        const KEY_BYTES_MIN: u64 = 64;
        let limit = &self.service.memory;
        limit.bytes_max() > 0 && {
            let stats = self.engine.stats();
            let is_over = MemoryLimit::used_bytes(&stats).max(KEY_BYTES_MIN) > limit.bytes_max();
            limit.is_exhausted(&stats) || (is_over && limit.policy() == EvictionPolicy::default())
        }
    }

    /// Whether the server is about to stop: new clients should go elsewhere.
    pub(crate) fn is_draining(&self) -> bool {
        self.draining.load(Ordering::Acquire)
    }

    /// Announces that the server is about to stop.
    pub(crate) fn drain(&self) {
        self.draining.store(true, Ordering::Release);
    }

    /// Whether the server stops: connections end after their answers.
    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Acquire)
    }

    /// Stops all connections.
    pub(crate) fn stop(&self) {
        self.stopping.store(true, Ordering::Release);
    }
}
