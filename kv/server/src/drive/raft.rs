//! Driver of a store of a cluster: [`Cluster`], and the raft thread, which owns the node.
//!
//! ```text
//!  workers ──── requests ──────────┐                     ┌──> wal-writer: one sync for all regions
//!  peers   ──── messages ──────────┼──> inbox ──> raft ──┼──> apply: entries onto the engine
//!  wal, apply, pool ── reports ────┘      thread         ├──> pool: parts of snapshots, purges, sweeps
//!                                                        ├──> peers: messages
//!                                                        └──> workers: answers, read tasks
//! ```
//!
//! With one shard, the connections to the other stores are tasks of the raft thread itself, so that no message
//! changes threads between its socket and the node. With several they have threads of their own, and the raft
//! thread and the apply thread share large rounds with [more threads](super::shards).
//!
//! Invariants: the raft thread neither syncs the log nor applies entries; missed ticks are processed before
//! requests, so that the lease of a thread that was suspended expires before a read is served.

mod log_queue;
mod notices;
mod round;
mod sender;

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use engine::Engine;
use net::transport::Peers;
use node::{EngineWrite, RawMachine};
use parking_lot::Mutex;
use proto::packet::Packet;
use proto::peer::StoreId;
use raftstore::Applier;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{mpsc, oneshot};

use super::apply;
use super::inbox::{Detail, Event, Inbox, Inspection, deliver};
use super::metrics::ClusterMetrics;
use super::open::{Opened, native_address};
use super::pulse::{Pulses, Vitals};
use super::roster::Roster;
use super::scheduled;
use super::scrub::Scrubber;
use super::{shards, write};
use crate::clock::Clock;
use crate::config::{Config, Sync};
use crate::halt::Halt;
use crate::link::Link;
use crate::metrics::Metrics;
use crate::peer;
use crate::pool::ThreadPool;
use crate::service::Driver;
use round::{Parts, RaftThread};

/// Maximum rate at which snapshots are sent, in bytes per second.
const SNAPSHOT_BYTES_PER_SECOND: u64 = 100 << 20;

/// Maximum time for which a stopping store transfers leadership.
const HAND_OVER_MAX: Duration = Duration::from_secs(8);

/// Time after which it gives up if no transfer succeeds.
const HAND_OVER_STALL: Duration = Duration::from_secs(2);

/// Time without a finished transfer after which the remaining regions are handed over again.
const HAND_OVER_AGAIN: Duration = Duration::from_millis(600);

/// The running threads of a store of a cluster.
pub(crate) struct Cluster {
    inbox: Arc<Inbox>,
    pub(crate) peers: Arc<Peers<Packet>>,
    pub(crate) gossip: Arc<peer::Gossip>,
    pub(crate) metrics: Arc<ClusterMetrics>,
    store_id: StoreId,
    request_timeout: Duration,
    threads: Mutex<Vec<JoinHandle<()>>>,
}

/// Runs the raft loop until it ends, and the reports to the scheduler beside it.
async fn run_beside(raft: RaftThread, report: impl Future<Output = ()> + Send + 'static) {
    let report = tokio::spawn(report);
    // As a task it is woken by the connections without a system call.
    drop(tokio::spawn(raft.run()).await);
    report.abort();
}

/// Returns the task that sends the node's requests and the store's pulses to the scheduler.
fn report(
    config: &Config,
    requests: mpsc::UnboundedReceiver<proto::scheduler::Request>,
    inbox: &Arc<Inbox>,
    (peers, gossip): (&Arc<Peers<Packet>>, &Arc<peer::Gossip>),
    vitals: &Arc<Vitals>,
    halt: &Arc<Halt>,
) -> impl Future<Output = ()> + Send + use<> {
    let link = Link::of_store(config);
    // The doors may open before the task runs, and ask which stores there are.
    let roster = Roster::load(&config.path).unwrap_or_default();
    roster.others.iter().for_each(|(store, address)| peers.meet(*store, address));
    let requests = scheduled::report(
        link,
        requests,
        Arc::clone(inbox),
        (Arc::clone(peers), Arc::clone(gossip)),
        (roster, config.path.clone()),
    );
    let pulses = Pulses::new(config, Arc::clone(peers), Arc::clone(vitals)).run(Arc::clone(halt));
    async move {
        tokio::join!(requests, pulses);
    }
}

/// Returns the body of the thread that writes to the engine.
fn storage(
    applier: Option<Applier<RawMachine>>,
    engine: Arc<dyn Engine>,
    (queue, mut tasks, mut writes): (
        mpsc::WeakUnboundedSender<apply::Tasks>,
        mpsc::UnboundedReceiver<apply::Tasks>,
        mpsc::UnboundedReceiver<EngineWrite>,
    ),
    inbox: &Arc<Inbox>,
    metrics: &Arc<ClusterMetrics>,
) -> impl FnOnce() + Send + use<> {
    let (inbox, metrics) = (Arc::clone(inbox), Arc::clone(metrics));
    move || match applier {
        Some(applier) => apply::run(applier, (queue, &mut tasks), &inbox, &metrics),
        None => write::run(&*engine, &mut writes, &inbox),
    }
}

/// Components that the cluster shares with the rest of the server.
pub(crate) struct Surroundings {
    pub(crate) pool: Arc<dyn ThreadPool>,
    pub(crate) clock: Arc<Clock>,
    pub(crate) halt: Arc<Halt>,
    pub(crate) metrics: Arc<Metrics>,
}

impl std::fmt::Debug for Cluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Cluster").field("store_id", &self.store_id).finish_non_exhaustive()
    }
}

impl Cluster {
    /// Starts the threads. Clients reach this store at `native`.
    pub(crate) fn start(
        config: &Config,
        opened: Opened,
        listener: TcpListener,
        native: Option<SocketAddr>,
        surroundings: Surroundings,
    ) -> io::Result<Cluster> {
        let inbox = Arc::new(Inbox::default());
        let metrics = Arc::new(ClusterMetrics::default());
        let Opened { node, raft, engine, disks, layout } = opened;
        let (wal, applier) = raft.unzip();
        let gossip = Arc::new(peer::Gossip::open(&config.path)?);
        let announced = peer::Announced::default();
        let mut options =
            peer::options(config, disks, layout, Arc::clone(&announced), Arc::clone(&gossip));
        options.native = native_address(config, native).unwrap_or_default();
        // All readable sockets are read before the node is called, so that one round handles the
        // messages of all of them.
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let deliver = deliver(&inbox, announced, Arc::clone(&gossip));
        let sockets = socket_threads(config)?;
        let handle = sockets.as_ref().unwrap_or(&runtime).handle();
        let peers = Arc::new(Peers::start(handle, listener, options, deliver)?);
        super::leaderless::find_moved_member(config, Arc::clone(&peers)).map(|it| handle.spawn(it));
        let (tasks, tasks_out) = mpsc::unbounded_channel();
        let (writes, writes_out) = mpsc::unbounded_channel();
        let (scheduler, scheduler_out) = mpsc::unbounded_channel();
        let vitals = Arc::<Vitals>::default();
        let Surroundings { pool, clock, halt, metrics: server_metrics } = surroundings;
        let report = report(config, scheduler_out, &inbox, (&peers, &gossip), &vitals, &halt);
        let tick = config.raft_tick.0;
        let parts = Parts {
            node,
            wal,
            durability: log_durability(config.sync),
            inbox: Arc::clone(&inbox),
            peers: Arc::clone(&peers),
            tasks,
            writes,
            scheduler,
            pool,
            clock,
            halt,
            metrics: Arc::clone(&metrics),
            tick,
            round_ticks_max: round_ticks_max(config),
            folder: config.path.clone(),
            snapshot_tick_bytes: (SNAPSHOT_BYTES_PER_SECOND as f64 * tick.as_secs_f64()) as u64 + 1,
            engine: Arc::clone(&engine),
            scrubber: Scrubber::new(config.log_scrub_interval.0),
            log_scrub: Arc::default(),
            data_scrub: Arc::default(),
            server_metrics,
            vitals,
        };
        let queues = (parts.tasks.downgrade(), tasks_out, writes_out);
        let raft = RaftThread::new(parts);
        let storage_name = if applier.is_some() { "apply" } else { "write" };
        let storage = storage(applier, engine, queues, &inbox, &metrics);
        let run = move || {
            runtime.block_on(run_beside(raft, report));
            drop(sockets);
        };
        let threads = vec![
            thread::Builder::new().name("raft".into()).spawn(run)?,
            thread::Builder::new().name(storage_name.into()).spawn(storage)?,
        ];
        Ok(Cluster {
            inbox,
            peers,
            gossip,
            metrics,
            store_id: StoreId(config.store_id),
            request_timeout: config.request_timeout.0,
            threads: Mutex::new(threads),
        })
    }

    /// Returns the driver that accepts requests.
    pub(crate) fn driver(&self) -> Arc<dyn Driver> {
        Arc::clone(&self.inbox) as Arc<dyn Driver>
    }

    /// Returns the present state; `None` if the raft thread has ended.
    pub(crate) async fn inspect(&self, detail: Detail) -> Option<Inspection> {
        let (answer, inspection) = oneshot::channel();
        self.inbox.push(Event::Inspect(detail, answer));
        tokio::time::timeout(self.request_timeout, inspection).await.ok()?.ok()
    }

    /// Whether this store leads its first region; otherwise the `HOST:PORT` of the native protocol of the
    /// store that does, if it is known.
    pub(crate) async fn leader(&self) -> Result<(), Option<String>> {
        let inspection = self.inspect(Detail::Regions).await.ok_or(None)?;
        let leader =
            inspection.status.regions.first().and_then(|region| region.leader).ok_or(None)?;
        if leader.store == self.store_id {
            return Ok(());
        }
        let others = self.peers.status();
        Err(others.into_iter().find(|it| it.id == leader.store.0).and_then(|it| it.native))
    }

    /// Returns the stores of the first region to which this one has no connection. Schedulers have no other region.
    pub(crate) async fn lost_members(&self) -> Vec<u64> {
        let first =
            self.inspect(Detail::Regions).await.and_then(|it| it.status.regions.into_iter().next());
        let members = first.iter().flat_map(|it| &it.region.peers).map(|peer| peer.store.0);
        let others = self.peers.status();
        let is_lost = |id: &u64| {
            *id != self.store_id.0 && !others.iter().any(|it| it.id == *id && it.connected)
        };
        members.filter(is_lost).collect()
    }

    /// Transfers leadership of all led regions, which avoids elections. Gives up after
    /// [`HAND_OVER_MAX`].
    pub(crate) fn hand_over(&self) {
        let Ok(runtime) = Builder::new_current_thread().enable_all().build() else { return };
        let hand_over = async {
            let (mut asked_at, mut fewest) = (None::<Instant>, (u64::MAX, Instant::now()));
            loop {
                let inspection = self.inspect(Detail::Summary).await;
                match inspection.map_or(0, |it| it.status.raft.leaders) {
                    0 => return,
                    leaders if leaders < fewest.0 => fewest = (leaders, Instant::now()),
                    _ if fewest.1.elapsed() >= HAND_OVER_STALL => return,
                    _ => {}
                }
                // Once no transfer ends, those that are left have failed, or the store has got further regions meanwhile.
                if asked_at.is_none_or(|at| at.max(fewest.1).elapsed() >= HAND_OVER_AGAIN) {
                    asked_at = Some(Instant::now());
                    let (answer, asked) = oneshot::channel();
                    self.inbox.push(Event::HandOver(answer));
                    // No transfer was started, so there is nothing to wait for. An error means that
                    // the raft thread has ended.
                    if asked.await.unwrap_or(0) == 0 {
                        return;
                    }
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        // After the timeout the other stores elect leaders themselves.
        let _ = runtime.block_on(async { tokio::time::timeout(HAND_OVER_MAX, hand_over).await });
    }

    /// Stops the threads, and waits for them.
    pub(crate) fn stop(&self) {
        self.inbox.push(Event::Stop);
        for thread in self.threads.lock().drain(..) {
            let _ = thread.join();
        }
    }
}

/// Starts threads for the connections to other stores, with their encoding and TLS, if there are several shards.
fn socket_threads(config: &Config) -> io::Result<Option<Runtime>> {
    let threads = shards::count(config) / 2;
    let start = || {
        Builder::new_multi_thread()
            .worker_threads(threads)
            .thread_name("peers")
            .enable_all()
            .build()
    };
    (threads > 0).then(start).transpose()
}

/// Returns whether a write of the log waits for the disk.
fn log_durability(sync: Sync) -> wal::Durability {
    match sync {
        Sync::Always => wal::Durability::Synced,
        Sync::Interval | Sync::Never => wal::Durability::Deferred,
    }
}

/// Returns how many missed ticks a round makes up for.
///
/// Leases need as many as end each of them. Otherwise time slows down for a store that is overloaded: after a long
/// round all its followers would campaign at once, which makes the next round longer still.
fn round_ticks_max(config: &Config) -> u32 {
    let ticks = match config.lease_reads {
        true => 2 * config.raft_election_ticks,
        false => config.raft_heartbeat_ticks,
    };
    u32::try_from(ticks).unwrap_or(u32::MAX)
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.stop();
    }
}
