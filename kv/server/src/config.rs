//! Configuration of a server: one struct, the source of the flags, the keys of the file, the defaults
//! and `--print-config`.
//!
//! A key of the file is the long name of its flag. A flag overrides the file, and the file the default.

mod access;
mod events;
mod file;
mod manual;
mod scheduler;
mod tikv;
mod tls;
mod values;

use std::path::PathBuf;

use clap::{CommandFactory, FromArgMatches, Parser};

pub use access::AccessConfig;
pub use events::EventClasses;
pub use scheduler::SchedulerConfig;
pub use settings::ConfigError;
pub use tls::TlsConfig;
pub use values::{
    Address, EngineKind, Join, Labels, LogFormat, Members, OptionalAddress, Period, PoolKind,
    Prefixes, Replication, Servers, Siblings, Size, SplitKeys, Sync,
};

/// The configuration of a server.
#[derive(Clone, Debug, Parser)]
#[command(
    name = "tinykv-server",
    version,
    long_version = version::LINE,
    about = "Runs one tinykv store: a durable key-value server that speaks Redis.",
    args_override_self = true
)]
pub struct Config {
    /// Address of the native protocol; port 0 chooses a free one, `off` disables it.
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:20160")]
    pub addr: Address,

    /// Address of the Redis protocol; port 0 chooses a free one, `off` disables it. With a scheduler the default
    /// is as many ports further as `addr` is, and that of `status-addr` too.
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:6380")]
    pub resp_addr: Address,

    /// Address of /live, /ready, /health, /metrics and /status; port 0 chooses a free one, `off` disables it.
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:20180")]
    pub status_addr: Address,

    /// Flags of TLS.
    #[command(flatten)]
    pub tls: TlsConfig,

    /// The data folder, created if it does not exist.
    #[arg(long, visible_alias = "data-dir", value_name = "DIR", default_value = "data")]
    pub path: PathBuf,

    /// The storage engine: `bitcask` keeps data on disk and all keys in memory, `lsm` keeps both on
    /// disk, `memory` keeps nothing.
    #[arg(long, value_name = "ENGINE", default_value = "bitcask")]
    pub engine: EngineKind,

    /// When a write is synced: `always` before its answer, `interval` within a second, `never`
    /// leaves it to the system.
    #[arg(long, value_name = "WHEN", default_value = "always")]
    pub sync: Sync,

    /// Threads for reads that may wait for the disk: `naive` starts one per read, `shared` uses one
    /// queue, `rayon` steals work.
    #[arg(long, value_name = "KIND", default_value = "shared")]
    pub read_pool: PoolKind,

    /// Number of threads that read from the disk, 1 to 1024.
    #[arg(long, value_name = "N", default_value = "4", value_parser = values::count(1, 1024))]
    pub read_pool_threads: usize,

    /// Number of threads that serve connections, at most 1024; 0 means half of the cores, at least 1.
    #[arg(long, value_name = "N", default_value = "0", value_parser = values::count(0, 1024))]
    pub threads: usize,

    /// Whether connections without TLS share system calls through io_uring, where the kernel allows it (Linux 5.18).
    #[arg(long, value_name = "YES", default_value = "true", action = clap::ArgAction::Set)]
    pub io_uring: bool,

    /// Whether a thread that many clients keep busy lets their requests gather for about 0.1 ms, which saves CPU.
    #[arg(long, value_name = "YES", default_value = "true", action = clap::ArgAction::Set)]
    pub coalesce_requests: bool,

    /// Number of shards into which a store of a raft cluster divides its regions, at most 64; 0 means a quarter of the
    /// cores, between 1 and 16. Under load, each has a thread for its raft groups and one for applying entries.
    #[arg(long, value_name = "N", default_value = "0", value_parser = values::count(0, 64))]
    pub shards: usize,

    /// Flags of the log.
    #[command(flatten)]
    pub log: LogConfig,

    /// Flags for users and passwords.
    #[command(flatten)]
    pub access: AccessConfig,

    /// Duration from which on a request is listed by SLOWLOG; -1 for never.
    #[arg(long, value_name = "MICROSECONDS", default_value = "10000", allow_negative_numbers = true, value_parser = clap::value_parser!(i64).range(-1..))]
    pub slowlog_log_slower_than: i64,

    /// Number of slow requests that are kept.
    #[arg(long, value_name = "N", default_value = "128", value_parser = values::count(0, 1_000_000))]
    pub slowlog_max_len: usize,

    /// Limit on the keys and values of a stand-alone store on bitcask or in memory; 0 for none.
    #[arg(long, value_name = "SIZE", default_value = "0")]
    pub maxmemory: Size,

    /// The keys that are removed at `maxmemory`: `allkeys-lru`, `allkeys-lfu`, `allkeys-random`; of those with a
    /// time to live `volatile-lru`, `volatile-lfu`, `volatile-random`, `volatile-ttl`. `noeviction` refuses writes.
    #[arg(long, value_name = "POLICY", default_value = "noeviction")]
    pub maxmemory_policy: node::EvictionPolicy,

    /// The keyspace notifications that are published, in the letters of Redis: `Ex` announces expired keys, `KEA` all
    /// changes. Give all stores of a cluster the same value.
    #[arg(long, value_name = "CLASSES", default_value = "")]
    pub notify_keyspace_events: EventClasses,

    /// Memory for the cache of values.
    #[arg(long, value_name = "SIZE", default_value = "64MiB", value_parser = values::size("0", "1TiB"))]
    pub cache_size: Size,

    /// Maximum size of a data file, less on a disk below 128 times as much (lsm: the size of a memtable, between 1MiB and 32MiB; RocksDB: the
    /// same, between 1MiB and 64MiB).
    #[arg(long, value_name = "SIZE", default_value = "256MiB", value_parser = values::size("4KiB", "2GiB"))]
    pub segment_size: Size,

    /// Maximum size of a frame of the native protocol, received or sent.
    #[arg(long, value_name = "SIZE", default_value = "16MiB", value_parser = values::size("1KiB", "1GiB"))]
    pub max_frame_size: Size,

    /// Maximum size of a request of the Redis protocol, with all its arguments, and of one of the native
    /// protocol that comes in several frames.
    #[arg(long, value_name = "SIZE", default_value = "512MiB", value_parser = values::size("1KiB", "1GiB"))]
    pub max_request_size: Size,

    /// Maximum number of connections; more are refused with an error. A quarter of the file descriptors that
    /// the system allows (`ulimit -n`) is left to the data, so there may be fewer.
    #[arg(long, value_name = "N", default_value = "10000", value_parser = values::count(1, 1_000_000))]
    pub max_connections: usize,

    /// Maximum number of requests in flight of one native connection; more are read later.
    #[arg(long, value_name = "N", default_value = "1024", value_parser = values::count(1, 1_000_000))]
    pub max_connection_inflight: usize,

    /// Maximum number of requests in flight; more are refused as `ServerIsBusy`.
    #[arg(long, value_name = "N", default_value = "65536", value_parser = values::count(1, 10_000_000))]
    pub max_inflight: usize,

    /// Maximum bytes of writes that wait for the disk; more are refused as `ServerIsBusy`.
    #[arg(long, value_name = "SIZE", default_value = "256MiB", value_parser = values::size("1MiB", "64GiB"))]
    pub max_pending_writes: Size,

    /// Maximum bytes of answers that wait for clients that do not read them, over all connections. A
    /// connection that needs more is closed; reads of the native protocol get `ServerIsBusy`.
    #[arg(long, value_name = "SIZE", default_value = "256MiB", value_parser = values::size("1MiB", "64GiB"))]
    pub max_pending_answers: Size,

    /// Maximum bytes of large requests that have begun to arrive, over all connections: beyond it, one at
    /// a time is read on, and the others wait.
    #[arg(long, value_name = "SIZE", default_value = "256MiB", value_parser = values::size("1MiB", "64GiB"))]
    pub max_pending_requests: Size,

    /// Time without a complete request after which a connection is closed; 0 for never.
    #[arg(long, value_name = "TIME", default_value = "10m")]
    pub idle_timeout: Period,

    /// Time after which a connection is closed whose client reads no answers, or sends no more of a
    /// large request.
    #[arg(long, value_name = "TIME", default_value = "30s")]
    pub write_timeout: Period,

    /// Time for which a stopping server waits for requests in flight.
    #[arg(long, value_name = "TIME", default_value = "10s")]
    pub shutdown_grace: Period,

    /// How the stores of a cluster replicate: `raft` elects a leader for each region, and reads see every
    /// write; `leaderless` takes writes on every store, whatever else is down, and merges concurrent ones.
    #[arg(long, value_name = "MODE", default_value = "raft")]
    pub mode: Replication,

    /// Address of the scheduler, or of each: `HOST:PORT,HOST:PORT`. The store joins its cluster, and is
    /// given a number and regions; empty for a stand-alone store, or one with `cluster`.
    #[arg(long, value_name = "ADDRESSES", default_value = "")]
    pub scheduler: Servers,

    /// Where this store stands: `zone=a,rack=7`. Replicas are spread over different places.
    #[arg(long, value_name = "LABELS", default_value = "")]
    pub labels: Labels,

    /// Size of a region beyond which it is split, of a cluster with a scheduler.
    #[arg(long, value_name = "SIZE", default_value = "96MiB", value_parser = values::size("1KiB", "1TiB"))]
    pub region_size: Size,

    /// Number of keys of a region beyond which it is split, of a cluster with a scheduler.
    #[arg(long, value_name = "N", default_value = "1000000", value_parser = values::count(2, 1_000_000_000))]
    pub region_keys: usize,

    /// Whether all keys count towards `region-keys`, or as in TiKV only the versions that transactions have committed.
    #[arg(long, value_name = "YES", default_value = "true", action = clap::ArgAction::Set)]
    pub region_keys_all: bool,

    /// Flags and keys of TiKV or PD that were given, and mean nothing here.
    #[arg(skip)]
    pub ignored: Vec<String>,

    /// The stores of the cluster, and where each listens for the others:
    /// `1=HOST:PORT,2=HOST:PORT,3=HOST:PORT`, the same at each; empty for a stand-alone store.
    #[arg(long, value_name = "MEMBERS", default_value = "")]
    pub cluster: Members,

    /// The number of this store in `cluster`. A leaderless store without one takes 1 if it founds a cluster,
    /// and chooses one if it joins.
    #[arg(long, value_name = "ID", default_value = "0")]
    pub store_id: u64,

    /// A new, empty store joins an existing cluster instead of founding one with all of `cluster`: it has
    /// no region until `tinykv admin add-peer`. A leaderless store also joins through the address where any
    /// member listens for other stores, and has no data until `tinykv ring commit`.
    #[arg(long, value_name = "HOST:PORT", default_value = "false", default_missing_value = "true", num_args = 0..=1)]
    pub join: Join,

    /// The number of the cluster; stores with another one are refused.
    #[arg(long, value_name = "N", default_value = "1")]
    pub cluster_id: u64,

    /// Keys at which the regions of a new cluster end, in order: `KEY,KEY,KEY`, the same at each
    /// store; empty for one region of all keys. It is ignored once there is data.
    #[arg(long, value_name = "KEYS", default_value = "")]
    pub split_keys: SplitKeys,

    /// Address of the listener for other stores; empty for the address in `cluster`, or, with a scheduler,
    /// for a free port at the host of `addr`. That of a leaderless store is 10 above the port of `addr`.
    #[arg(long, value_name = "HOST:PORT", default_value = "")]
    pub peer_addr: OptionalAddress,

    /// Address under which clients elsewhere reach `addr`; empty if it is the same.
    #[arg(long, value_name = "HOST:PORT", default_value = "")]
    pub advertise_addr: OptionalAddress,

    /// Address under which the other stores of a leaderless cluster, or of one with a scheduler, reach
    /// `peer-addr`; empty for its port at the host of `advertise-addr`. Otherwise `cluster` says it.
    #[arg(long, value_name = "HOST:PORT", default_value = "")]
    pub advertise_peer_addr: OptionalAddress,

    /// Replicas of each key in a leaderless cluster. The same at each store.
    #[arg(long, value_name = "N", default_value = "3", value_parser = values::count(1, 9))]
    pub ring_copies: usize,

    /// Partitions of a new leaderless cluster: some ten for each store that may ever be in it. The same at
    /// each store.
    #[arg(long, value_name = "N", default_value = "64", value_parser = values::partitions)]
    pub ring_partitions: u16,

    /// Beginnings of keys of which the last write wins, in a leaderless cluster: `PREFIX,PREFIX`. Other
    /// writes at the same time are lost, even if they were acknowledged. The same at each store.
    #[arg(long, value_name = "PREFIXES", default_value = "")]
    pub ring_last_write_wins: Prefixes,

    /// Response to a Redis client that reads a key which others wrote at the same time, in a leaderless
    /// cluster: `latest` is the last value, `refused` an error.
    #[arg(long, value_name = "FORM", default_value = "latest")]
    pub ring_siblings: Siblings,

    /// Duration of a tick of raft.
    #[arg(long, value_name = "TIME", default_value = "50ms")]
    pub raft_tick: Period,

    /// Minimum number of ticks without a leader after which a store starts an election; the maximum is
    /// twice as many.
    #[arg(long, value_name = "N", default_value = "10", value_parser = values::count(3, 10_000))]
    pub raft_election_ticks: usize,

    /// Ticks between a leader's heartbeats.
    #[arg(long, value_name = "N", default_value = "2", value_parser = values::count(1, 1000))]
    pub raft_heartbeat_ticks: usize,

    /// Leaders answer reads by a lease, without asking the other stores each time. It assumes that the
    /// clocks of all stores run at the same speed and never stand still, as that of a paused virtual
    /// machine does: otherwise reads may return old values. The same at each store.
    #[arg(long, value_name = "YES", default_value = "false", default_missing_value = "true", num_args = 0..=1, require_equals = true, action = clap::ArgAction::Set)]
    pub lease_reads: bool,

    /// Number of applied entries kept in a region's log before older ones are truncated: a store that
    /// lacks more gets a snapshot.
    #[arg(long, value_name = "N", default_value = "100000", value_parser = values::count(2, 1_000_000_000))]
    pub raft_log_entries: usize,

    /// Interval at which 1 MiB of the log (at most 1,024 entries) and 1 MiB of the data are read again and
    /// checked for damage; 0 for never.
    #[arg(long, value_name = "TIME", default_value = "1s")]
    pub log_scrub_interval: Period,

    /// Interval at which a store of a cluster has the peers of a region that it leads compared, one region after
    /// the other; 0 for never.
    #[arg(long, value_name = "TIME", default_value = "10m")]
    pub consistency_check_interval: Period,

    /// Space that a store of a cluster keeps free on its disk: while less is free, it transfers
    /// leadership, and refuses writes except for removals; 0 keeps none [default: 512MiB, or a tenth of the
    /// disk if that is less].
    #[arg(long, value_name = "SIZE", value_parser = values::size("0", "1024TiB"))]
    pub disk_reserve: Option<Size>,

    /// Number of the process that starts this one, which stops as soon as that one ends; 0 for none.
    #[arg(long, value_name = "PID", default_value = "0")]
    pub parent: u32,

    /// Time after which a request without a leader and a majority fails.
    #[arg(long, value_name = "TIME", default_value = "5s")]
    pub request_timeout: Period,
}

/// Where a program logs to, and how much.
#[derive(Clone, Debug, clap::Args)]
pub struct LogConfig {
    /// Level of logged records: error, warn, info, debug, trace, off, or a list such as
    /// `info,tinykv_engine=debug`.
    #[arg(
        long,
        alias = "loglevel",
        value_name = "FILTER",
        default_value = "info",
        env = "TINYKV_LOG"
    )]
    pub log_level: String,

    /// Format of the log: `text` or `json`.
    #[arg(long, value_name = "FORM", default_value = "text")]
    pub log_format: LogFormat,

    /// The file to log to, which rotates; empty for stderr.
    #[arg(long, value_name = "FILE", default_value = "")]
    pub log_file: String,
}

impl Config {
    /// Whether the store belongs to a cluster.
    #[must_use]
    pub fn is_clustered(&self) -> bool {
        !self.cluster.0.is_empty() || self.is_scheduled() || self.is_leaderless()
    }

    /// Whether the store belongs to a leaderless cluster.
    #[must_use]
    pub fn is_leaderless(&self) -> bool {
        self.mode == Replication::Leaderless
    }

    /// Whether the store belongs to a cluster with a scheduler.
    #[must_use]
    pub fn is_scheduled(&self) -> bool {
        !self.scheduler.0.is_empty()
    }

    /// Checks that the store can keep a limit on its data.
    pub(crate) fn check_maxmemory(&self, limit: Size) -> Result<(), String> {
        let counts_exactly = matches!(self.engine, EngineKind::Bitcask | EngineKind::Memory);
        match limit.0 == 0 || counts_exactly && !self.is_clustered() {
            true => Ok(()),
            false => {
                Err("maxmemory needs a stand-alone store with the engine bitcask or memory"
                    .to_owned())
            }
        }
    }

    /// Returns the options with which this server is a client of the others.
    pub(crate) fn client_options(&self) -> client::Options {
        let (tls, credentials) = (self.tls.opened(), self.access.credentials());
        client::Options { tls, credentials, ..client::Options::default() }
    }

    /// Checks the values against each other.
    fn check(&self) -> Result<(), String> {
        self.check_maxmemory(self.maxmemory)?;
        if self.is_leaderless() {
            return self.check_leaderless();
        }
        if let Join::At(_) = self.join {
            return Err("--join HOST:PORT needs --mode leaderless".to_owned());
        }
        if self.advertise_peer_addr.0.is_some() && !self.is_scheduled() {
            let reason = "--advertise-peer-addr needs --scheduler: without one, --cluster names the addresses";
            return Err(reason.to_owned());
        }
        if !self.is_clustered() {
            let founds_nothing = "would stand alone and found a store of its own";
            return match self.store_id {
                _ if self.join != Join::No => Err(format!(
                    "--join needs --cluster, which names the others: without it this store {founds_nothing}"
                )),
                // An image of a container passes a wildcard whatever the store is for.
                _ if self.peer_addr.0.as_ref().is_some_and(|it| !it.starts_with("0.0.0.0:")) => {
                    Err("--peer-addr needs --cluster, which names the others".to_owned())
                }
                0 if self.split_keys.0.is_empty() => Ok(()),
                0 => Err("--split-keys needs --cluster: a store alone has no regions".to_owned()),
                _ => Err("--store-id needs --cluster, which names the others".to_owned()),
            };
        }
        if self.is_scheduled() {
            let is_fixed = !self.cluster.0.is_empty() || self.store_id > 0 || self.join != Join::No;
            if is_fixed || !self.split_keys.0.is_empty() {
                return Err(
                    "--scheduler decides on numbers, members and regions: leave out --cluster, \
                            --store-id, --join and --split-keys"
                        .to_owned(),
                );
            }
        } else {
            self.check_member()?;
        }
        if self.raft_heartbeat_ticks >= self.raft_election_ticks {
            return Err("raft-heartbeat-ticks must be less than raft-election-ticks".to_owned());
        }
        if self.raft_tick.0.is_zero() || self.request_timeout.0.is_zero() {
            return Err("raft-tick and request-timeout must be more than 0".to_owned());
        }
        Ok(())
    }

    /// Checks that `cluster` names this store.
    fn check_member(&self) -> Result<(), String> {
        if self.cluster.0.contains_key(&self.store_id) {
            return Ok(());
        }
        let ids: Vec<String> = self.cluster.0.keys().map(u64::to_string).collect();
        Err(format!("--cluster needs --store-id, one of {}", ids.join(", ")))
    }

    fn check_leaderless(&self) -> Result<(), String> {
        if self.is_scheduled() || !self.split_keys.0.is_empty() {
            let reason =
                "a leaderless cluster has no regions: leave out --scheduler and --split-keys";
            return Err(reason.to_owned());
        }
        match (&self.join, self.cluster.0.is_empty()) {
            (Join::Members, true) => {
                Err("--join needs the address where a member listens for other stores".to_owned())
            }
            (Join::At(_), false) => Err("take one of --cluster and --join HOST:PORT".to_owned()),
            (_, true) => Ok(()),
            (_, false) => self.check_member(),
        }
    }
}

impl Default for Config {
    fn default() -> Config {
        Config::parse_from(["tinykv-server"])
    }
}

/// The command line: the configuration, and options about it.
#[derive(Clone, Debug, Parser)]
#[command(
    name = "tinykv-server",
    version,
    long_version = version::LINE,
    about = "Runs one tinykv store: a durable key-value server that speaks Redis.",
    args_override_self = true
)]
struct CommandLine {
    #[command(flatten)]
    config: Config,

    /// A TOML file whose keys are the names of the flags.
    #[arg(long = "config", value_name = "FILE")]
    config_file: Option<PathBuf>,

    /// Prints the resulting configuration as a file with comments, and exits.
    #[arg(long)]
    print_config: bool,

    #[command(flatten)]
    manual: manual::Manual,
}

/// Action that a command line requests.
#[derive(Debug)]
pub enum Request {
    /// Run a server.
    Run(Box<Config>),
    /// Run a scheduler on a store with this configuration.
    Schedule(Box<Config>, ::scheduler::Options),
    /// Print this text and exit.
    Print(String),
}

impl Request {
    /// Parses a command line, the program's name first, and reads the file that it names.
    ///
    /// # Errors
    /// [`ConfigError`] describes the error and its place.
    pub fn parse(args: Vec<String>) -> Result<Request, ConfigError> {
        file::request(tikv::store_flags(tinykv_flags(args)))
    }

    /// Parses the command line of a scheduler, the program's name first.
    ///
    /// # Errors
    /// [`ConfigError`] describes the error.
    pub fn parse_scheduler(args: Vec<String>) -> Result<Request, ConfigError> {
        let tikv::Flags { args, ignored } = file::scheduler_flags(with_two_dashes(args).0)?;
        let flags = |error| ConfigError::Flags(Box::new(error));
        let matches = SchedulerConfig::command().try_get_matches_from(args).map_err(flags)?;
        let config = SchedulerConfig::from_arg_matches(&matches).map_err(flags)?;
        if let Some(text) = config.manual.text(SchedulerConfig::command()) {
            return Ok(Request::Print(text));
        }
        let prints = config.print_config;
        let (config, options) = config.divide().map_err(ConfigError::Together)?;
        if prints {
            return Ok(Request::Print(settings::print(&SchedulerConfig::command(), &matches)));
        }
        Ok(Request::Schedule(Box::new(Config { ignored, ..config }), options))
    }
}

/// The address of the scheduler in a command line as TinyKV has them.
const TINYKV_SCHEDULER: &str = "127.0.0.1:2379";

/// Understands a command line of TinyKV, whose flags have one dash: `-path=data`. There a store always
/// belongs to a cluster, with a scheduler at a fixed address unless another one is named.
fn tinykv_flags(args: Vec<String>) -> Vec<String> {
    let (mut args, is_tinykv) = with_two_dashes(args);
    let names = |flag: &str| args.iter().any(|arg| arg.split('=').next() == Some(flag));
    if is_tinykv && !["--scheduler", "--pd", "--cluster", "--config"].into_iter().any(names) {
        args.push(format!("--scheduler={TINYKV_SCHEDULER}"));
    }
    args
}

/// Writes long flags with two dashes. Returns whether one had a single dash.
fn with_two_dashes(mut args: Vec<String>) -> (Vec<String>, bool) {
    let mut is_any = false;
    for arg in args.iter_mut().skip(1) {
        let name = arg.strip_prefix('-').and_then(|rest| rest.split('=').next());
        let is_long =
            |name: &str| name.len() > 1 && name.starts_with(|c: char| c.is_ascii_lowercase());
        if name.is_some_and(is_long) {
            arg.insert(0, '-');
            is_any = true;
        }
    }
    (args, is_any)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(args: &[&str]) -> Config {
        let args = ["tinykv-server"].iter().chain(args).map(|arg| (*arg).to_owned()).collect();
        match Request::parse(args) {
            Ok(Request::Run(config)) => *config,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn flags_of_tinykv_are_understood() {
        let tinykv = config(&["-path=data", "-addr", "127.0.0.1:1", "-loglevel=debug"]);
        assert_eq!(tinykv.path, PathBuf::from("data"));
        assert_eq!(tinykv.addr.to_string(), "127.0.0.1:1");
        assert_eq!(tinykv.log.log_level, "debug");
        assert_eq!(tinykv.scheduler.to_string(), TINYKV_SCHEDULER);
        assert_eq!(config(&["-scheduler=a:1"]).scheduler.to_string(), "a:1");
        assert!(!config(&["--path=data"]).is_clustered());
    }

    #[test]
    fn a_second_store_of_a_scheduler_needs_one_other_port() {
        let second = config(&["-addr=127.0.0.1:20161"]);
        assert_eq!(second.resp_addr.to_string(), "127.0.0.1:6381");
        assert_eq!(second.status_addr.to_string(), "127.0.0.1:20181");
        let named = config(&["-addr=127.0.0.1:20161", "--resp-addr=127.0.0.1:6380"]);
        assert_eq!(named.resp_addr.to_string(), "127.0.0.1:6380");
        assert_eq!(config(&["--addr=127.0.0.1:20161"]).resp_addr.to_string(), "127.0.0.1:6380");
    }
}
