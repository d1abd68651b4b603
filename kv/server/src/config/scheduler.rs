//! Configuration of a scheduler: [`SchedulerConfig`].

use std::path::PathBuf;

use clap::Parser;

use super::manual::Manual;
use super::{
    AccessConfig, Address, Config, Join, LogConfig, Members, OptionalAddress, Period, TlsConfig,
};

/// The configuration of a scheduler.
#[derive(Clone, Debug, Parser)]
#[command(
    name = "tinyscheduler-server",
    version,
    long_version = version::LINE,
    about = "Runs a scheduler of a tinykv cluster: it places regions, and gives out numbers and timestamps.",
    after_help = "--config FILE reads a TOML file whose keys are the names of the flags. The flags and keys of pd-server are understood too.",
    args_override_self = true
)]
pub struct SchedulerConfig {
    /// Address where stores and clients reach it; port 0 chooses a free one.
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:2379")]
    pub addr: Address,

    /// Address of the status page, /health, /metrics and the JSON paths; port 0 chooses a free one, `off`
    /// disables it.
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:2381")]
    pub status_addr: Address,

    /// Flags of TLS.
    #[command(flatten)]
    pub tls: TlsConfig,

    /// The data folder, created if it does not exist.
    #[arg(long, visible_alias = "data-dir", value_name = "DIR", default_value = "scheduler")]
    pub path: PathBuf,

    /// The schedulers, if there are several, and where each listens for the others:
    /// `1=HOST:PORT,2=HOST:PORT,3=HOST:PORT`, the same at each. They go on while a majority runs.
    #[arg(long, value_name = "MEMBERS", default_value = "")]
    pub cluster: Members,

    /// The number of this scheduler in `cluster`.
    #[arg(long, visible_alias = "store-id", value_name = "ID", default_value = "0")]
    pub id: u64,

    /// A new, empty scheduler joins the others in `cluster`, and waits for `tinykv admin add-scheduler`.
    #[arg(long, value_name = "BOOL", default_value = "false", default_missing_value = "true", num_args = 0..=1, action = clap::ArgAction::Set)]
    pub join: bool,

    /// Address of the listener for other schedulers; empty for the address in `cluster`.
    #[arg(long, value_name = "HOST:PORT", default_value = "")]
    pub peer_addr: OptionalAddress,

    /// Address under which stores and clients elsewhere reach `addr`; empty if it is the same.
    #[arg(long, value_name = "HOST:PORT", default_value = "")]
    pub advertise_addr: OptionalAddress,

    /// Number of replicas of each region, of a new cluster.
    #[arg(long, value_name = "N", default_value = "3")]
    pub replicas: u32,

    /// Silence after which a store is given up, and its replicas are made anew elsewhere, of a new cluster.
    #[arg(long, value_name = "TIME", default_value = "30m")]
    pub store_down_time: Period,

    /// Maximum number of connections of stores and clients; more are refused with an error.
    #[arg(long, value_name = "N", default_value = "10000", value_parser = super::values::count(1, 1_000_000))]
    pub max_connections: usize,

    /// Time without a complete request after which a connection is closed; 0 for never.
    #[arg(long, value_name = "TIME", default_value = "10m")]
    pub idle_timeout: Period,

    /// Flags for users and passwords.
    #[command(flatten)]
    pub access: AccessConfig,

    /// Flags of the log.
    #[command(flatten)]
    pub log: LogConfig,

    /// Number of the process that starts this one, which stops as soon as that one ends; 0 for none.
    #[arg(long, value_name = "PID", default_value = "0")]
    pub parent: u32,

    /// Prints the resulting configuration as a file with comments, and exits.
    #[arg(long)]
    pub(super) print_config: bool,

    #[command(flatten)]
    pub(super) manual: Manual,
}

impl SchedulerConfig {
    /// Divides it into the configuration of the store that holds its state, and the scheduler's own options.
    pub(super) fn divide(self) -> Result<(Config, scheduler::Options), String> {
        let usual = proto::scheduler::Config::default();
        let down_ms = u64::try_from(self.store_down_time.0.as_millis()).unwrap_or(u64::MAX);
        let options = scheduler::Options {
            config: proto::scheduler::Config {
                replicas: self.replicas,
                store_down_ms: down_ms,
                store_disconnected_ms: usual.store_disconnected_ms.min(down_ms),
                ..usual
            },
        };
        options.validate().map_err(|error| error.to_string())?;
        let config = Config {
            addr: self.addr,
            resp_addr: Address::Off,
            status_addr: self.status_addr,
            tls: self.tls,
            path: self.path,
            access: self.access,
            cluster: self.cluster,
            store_id: self.id,
            join: if self.join { Join::Members } else { Join::No },
            peer_addr: self.peer_addr,
            advertise_addr: self.advertise_addr,
            max_connections: self.max_connections,
            idle_timeout: self.idle_timeout,
            log: self.log,
            parent: self.parent,
            ..Config::default()
        };
        let checked = config.check().map_err(|error| error.replace("--store-id", "--id"));
        checked.map(|()| (config, options))
    }
}
