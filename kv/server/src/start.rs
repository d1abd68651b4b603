//! A server as a library: started from a configuration, stopped by its handle.
//!
//! ```text
//!  control thread   takes connections; /ready, /metrics and so on, while the data is recovered too
//!  worker threads   one event loop each: doors, reads that need no disk
//!  read pool        reads that may wait for the disk
//!  write thread     groups of writes, expired keys
//! ```

use std::collections::BTreeSet;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::thread;

use engine::Engine;
use net::tls::Role;
use node::{DirectReads, MemoryLimit, Removed};
use proto::admin::EventKind;
use tokio::sync::mpsc;
use wal::RealFs;

use crate::acl::{Denial, Replica, Users};
use crate::addresses::Addresses;
use crate::clock::Clock;
use crate::config::{Address, Config, EngineKind};
use crate::control::{Control, Doors, listen};
use crate::doors::{COMMANDS, Context, OPERATIONS, UserSync, Worker};
use crate::drive::open::Beginning;
use crate::drive::raft::Surroundings;
use crate::drive::roster::Roster;
use crate::drive::scheduled::{self, Listening};
use crate::drive::solo::SoloOptions;
use crate::drive::{Cluster, Mode, SoloDrive, WriteThread, backend, leaderless, open};
use crate::error::StartError;
use crate::halt::Halt;
use crate::metrics::Metrics;
use crate::peer::Releases;
use crate::pool::{self, PoolOptions, ThreadPool};
use crate::scheduling::Scheduling;
use crate::service::{Admission, Driver, Limits, Service};
use crate::small_file;

/// The way to start a server.
#[derive(Debug)]
pub struct Server;

/// A running server. Dropping it stops it.
#[derive(Debug)]
pub struct Running {
    pub(crate) context: Arc<Context>,
    addresses: Addresses,
    workers: Option<Arc<Vec<Worker>>>,
    write_thread: Option<WriteThread>,
    control: Option<Control>,
}

impl Server {
    /// Opens the data folder and listens. When it returns, clients can connect.
    ///
    /// # Errors
    /// [`StartError`] says what to change.
    pub fn start(config: Config) -> Result<Running, StartError> {
        Server::begin(config, None)
    }

    /// Starts a scheduler, whose state is in the store of this process.
    ///
    /// # Errors
    /// [`StartError`] says what to change.
    pub fn start_scheduler(
        config: Config,
        options: scheduler::Options,
    ) -> Result<Running, StartError> {
        Server::begin(config, Some(options))
    }

    fn begin(
        mut config: Config,
        scheduler: Option<scheduler::Options>,
    ) -> Result<Running, StartError> {
        let users = Users::open(&config.access, &OPERATIONS)
            .map_err(|error| StartError::Users { reason: error.to_string() })?;
        let replica = (config.is_clustered() || scheduler.is_some())
            .then(|| Replica::open(&users, &config.path, &config.access, scheduler.is_some()))
            .transpose()
            .map_err(|reason| StartError::Users { reason })?;
        let base = Base::new(&config)?;
        node::check_version(&RealFs, &config.path)?;
        if !config.is_leaderless() {
            leaderless::refuse_folder(&config.path)?;
        }
        let role = if scheduler.is_some() { Role::Scheduler } else { Role::Store };
        config.tls.open(role, config.is_clustered())?;
        // Folder errors are reported before address errors.
        let control = Control::start(&config.status_addr, config.tls.status());
        let (parts, doors, mut control) = match config.is_clustered() {
            true => {
                // A store that cannot listen must not register.
                let (doors, control) = (Doors::listen(&config)?, control?);
                (base.cluster(&mut config, &doors, control.address())?, doors, control)
            }
            // The folder is opened before clients can connect.
            false => (base.solo(&config)?, Doors::listen(&config)?, control?),
        };
        let mut addresses = Addresses {
            native: doors.native_address(),
            resp: doors.resp_address(),
            status: control.address(),
            peer: None,
        };
        let Parts { driver, mode, engine, direct, memory, write_thread } = parts;
        if let Mode::Cluster(cluster) = &mode {
            addresses.peer = Some(cluster.peers.address());
        }
        let ticks = config.request_timeout.0.as_nanos() / config.raft_tick.0.as_nanos().max(1);
        let service = Service {
            driver,
            direct,
            memory,
            admission: Admission::new(Limits {
                requests_max: config.max_inflight,
                bytes_max: config.max_pending_writes.bytes(),
            }),
            clock: Arc::clone(&base.clock),
            pool: Arc::clone(&base.pool),
            metrics: Arc::clone(&base.metrics),
            deadline_ticks: u32::try_from(ticks).unwrap_or(u32::MAX / 2).max(1),
        };
        let (service, removals) = (Arc::new(service), base.removals.1);
        let context = Context::new(config, users, service, engine, mode, base.halt, removals);
        let context = Arc::new(context);
        if let Some(options) = scheduler {
            start_scheduling(&context, options)?;
        }
        if let Some(replica) = replica {
            start_user_sync(&context, replica);
        }
        let _ = context.addresses.set(addresses);
        warn_if_exposed(&context, addresses);
        let workers = Arc::new(start_workers(&context, &control)?);
        control.serve(doors, Arc::clone(&context), Arc::clone(&workers));
        Ok(Running {
            context,
            addresses,
            workers: Some(workers),
            write_thread,
            control: Some(control),
        })
    }
}

/// Keeps this process's users in sync with the cluster's.
fn start_user_sync(context: &Context, replica: Replica) {
    let _ = context.user_sync.set(UserSync::new(
        replica,
        &context.config,
        &context.mode,
        &context.service.clock,
        context.scheduling.get().is_some(),
    ));
}

/// Starts a scheduler on the store of this process.
fn start_scheduling(context: &Context, options: scheduler::Options) -> io::Result<()> {
    let cluster = match &context.mode {
        Mode::Cluster(cluster) => Some(Arc::clone(cluster)),
        Mode::Solo => None,
    };
    let client = context.config.client_options();
    let service = Arc::clone(&context.service);
    let _ = context.scheduling.set(Scheduling::start(options, service, cluster, client)?);
    Ok(())
}

/// Starts the threads that serve connections.
fn start_workers(context: &Arc<Context>, control: &Control) -> io::Result<Vec<Worker>> {
    let threads = match context.config.threads {
        0 => thread::available_parallelism().map_or(1, |cores| cores.get().div_ceil(2)),
        threads => threads,
    };
    let batches = Arc::default();
    let start =
        |index| Worker::start(index, Arc::clone(context), control.pages(), Arc::clone(&batches));
    (0..threads).map(start).collect()
}

/// Warns if other machines can reach a door while the default user has no password.
fn warn_if_exposed(context: &Context, addresses: Addresses) {
    let mut doors = [addresses.native, addresses.resp].into_iter().flatten();
    if !context.users.is_open() || doors.all(|door| door.ip().is_loopback()) {
        return;
    }
    match context.config.access.protected_mode {
        true => log::warn!("{}", Denial::Protected),
        false => log::warn!(
            "the default user has no password: everybody who can reach this server can use it"
        ),
    }
}

/// Parts that all modes share.
struct Base {
    pool: Arc<dyn ThreadPool>,
    clock: Arc<Clock>,
    halt: Arc<Halt>,
    metrics: Arc<Metrics>,
    /// The way of expired and evicted keys from the node to the hub.
    removals: (mpsc::UnboundedSender<Removed>, mpsc::UnboundedReceiver<Removed>),
}

/// Parts that depend on the mode.
struct Parts {
    driver: Arc<dyn Driver>,
    mode: Mode,
    engine: Arc<dyn Engine>,
    direct: Option<DirectReads>,
    memory: Arc<MemoryLimit>,
    write_thread: Option<WriteThread>,
}

impl Base {
    fn new(config: &Config) -> Result<Base, StartError> {
        let metrics = Arc::new(Metrics::new(COMMANDS.iter().map(|spec| spec.name)));
        let pool_options =
            PoolOptions { threads: config.read_pool_threads, jobs_max: config.max_inflight };
        let pool = pool::make(config.read_pool, pool_options)?;
        metrics.events.record(
            EventKind::Store,
            None,
            concat!("started, version ", env!("CARGO_PKG_VERSION")),
        );
        let clock = Arc::new(Clock::new(Arc::clone(&metrics.events)));
        Ok(Base { pool, clock, halt: Arc::default(), metrics, removals: mpsc::unbounded_channel() })
    }

    fn removal_listener(&self) -> impl Fn(Removed) + Send + 'static {
        let sender = self.removals.0.clone();
        move |removed| drop(sender.send(removed))
    }

    /// Opens a store that stands alone.
    fn solo(&self, config: &Config) -> Result<Parts, StartError> {
        let engine = backend::open(config)?;
        raise_version(config, &BTreeSet::new())?;
        let drive = Arc::new(SoloDrive::new(SoloOptions {
            engine: Arc::clone(&engine),
            durability: backend::durability(config),
            clock: Arc::clone(&self.clock),
            metrics: Arc::clone(&self.metrics),
            halt: Arc::clone(&self.halt),
            pool: Arc::clone(&self.pool),
            scrub_interval: config.log_scrub_interval.0,
        })?);
        drive.report_removals(self.removal_listener());
        let direct = drive.direct_reads();
        let memory = drive.memory_limit();
        memory.set_bytes_max(config.maxmemory.0);
        memory.set_policy(config.maxmemory_policy);
        let write_thread = Some(WriteThread::start(Arc::clone(&drive))?);
        Ok(Parts { driver: drive, mode: Mode::Solo, engine, direct, memory, write_thread })
    }

    /// Opens a store of a cluster. A scheduler completes the configuration.
    fn cluster(
        &self,
        config: &mut Config,
        doors: &Doors,
        status: Option<SocketAddr>,
    ) -> Result<Parts, StartError> {
        let native = doors.native_address();
        let listener = bind_peer(config)?;
        let mut opened = if config.is_leaderless() {
            leaderless::open(config, listener.local_addr()?)?
        } else if config.is_scheduled() {
            let peer = scheduled::peer_address(config, listener.local_addr()?)?;
            let resp = doors.resp_address();
            let at = Listening { peer, native, resp, status };
            scheduled::open(config, at)?
        } else {
            open::open(config, open::open_engine(config)?, Beginning::of(config), native)?
        };
        raise_version(config, &opened.known_stores(config))?;
        opened.node.report_removals(self.removal_listener());
        let engine = Arc::clone(&opened.engine);
        let surroundings = Surroundings {
            pool: Arc::clone(&self.pool),
            clock: Arc::clone(&self.clock),
            halt: Arc::clone(&self.halt),
            metrics: Arc::clone(&self.metrics),
        };
        let cluster = Cluster::start(config, opened, listener, native, surroundings)?;
        let (driver, mode) = (cluster.driver(), Mode::Cluster(Arc::new(cluster)));
        Ok(Parts { driver, mode, engine, direct: None, memory: Arc::default(), write_thread: None })
    }
}

impl Running {
    /// Where it listens.
    #[must_use]
    pub fn addresses(&self) -> Addresses {
        self.addresses
    }

    /// Waits until a failure of the disk, or a defect, keeps the store from writing, and says which.
    /// It should be shut down then: what it has in memory may not be what is on the disk.
    pub async fn halted(&self) -> String {
        self.context.halt.halted().await
    }

    /// Waits until a Redis client sends `SHUTDOWN`. That command is refused while nobody waits here.
    pub async fn shutdown_requested(&self) {
        drop(self.context.shutdown.subscribe().wait_for(|is_requested| *is_requested).await);
    }

    /// Takes no more connections and requests, answers what is in flight, makes everything
    /// durable, and ends. It takes at most the grace time of the configuration and a last sync.
    ///
    /// # Errors
    /// Those of the last sync.
    pub fn shutdown(mut self) -> engine::Result<()> {
        self.stop();
        self.context.engine.flush()
    }

    /// Ends all threads.
    fn stop(&mut self) {
        let Some(mut control) = self.control.take() else { return };
        self.context.drain();
        let cluster = match &self.context.mode {
            Mode::Cluster(cluster) => Some(Arc::clone(cluster)),
            Mode::Solo => None,
        };
        if let Some(cluster) = &cluster {
            // While clients are served still, so that none of them waits for an election.
            cluster.hand_over();
        }
        self.context.stop();
        control.close_doors();
        if let Some(workers) = self.workers.take() {
            workers.iter().for_each(Worker::stop);
            // The doors are closed, so this is the last handle: dropping it joins them.
            drop(workers);
        }
        self.write_thread = None;
        if let Some(cluster) = cluster {
            cluster.stop();
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Records the format that this program writes in the data folder, which is open and so locked. The `others`
/// may still run the release that wrote the former format.
fn raise_version(config: &Config, others: &BTreeSet<u64>) -> Result<(), StartError> {
    match node::check_version(&RealFs, &config.path)? {
        Some(text) if config.engine != EngineKind::Memory => {
            Releases::presume_outdated(&config.path, others)
                .and_then(|()| small_file::replace(&config.path, node::VERSION_FILE, &text))
                .map_err(|source| StartError::Folder { folder: config.path.clone(), source })
        }
        _ => Ok(()),
    }
}

/// Listens for other stores.
fn bind_peer(config: &Config) -> Result<TcpListener, StartError> {
    let host = match &config.addr {
        Address::At(address) => address.rsplit_once(':').map_or("127.0.0.1", |(host, _)| host),
        Address::Off => "127.0.0.1",
    };
    let address = match &config.peer_addr.0 {
        Some(address) => address.clone(),
        None if config.is_leaderless() && config.cluster.0.is_empty() => {
            let port = match &config.addr {
                Address::At(address) => {
                    address.rsplit_once(':').and_then(|(_, it)| it.parse().ok())
                }
                Address::Off => None,
            };
            // Port 0 asks the system for one.
            let port = port.filter(|port| *port > 0).map_or(0, |port: u16| port.wrapping_add(10));
            format!("{host}:{port}")
        }
        // The scheduler tells the others which port it is.
        // The previous one is tried first, so that they find it without the scheduler.
        None if config.is_scheduled() => {
            let roster =
                Roster::load(&config.path).filter(|_| config.advertise_peer_addr.0.is_none());
            match roster.and_then(|it| listen(&format!("{host}:{}", it.peer_port()?)).ok()) {
                Some(listener) => return Ok(listener),
                None => format!("{host}:0"),
            }
        }
        // The configuration was checked for this store's being a member.
        None => config.cluster.0.get(&config.store_id).cloned().unwrap_or_default(),
    };
    listen(&address)
}
