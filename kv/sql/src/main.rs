//! The program `tinysql-server`: flags, log, signals.

use std::io::Write;
use std::net::IpAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::Parser;
use client::{Credentials, Password, read_password};
use net::tls::{Accept, Tls, TlsFiles};
use sql::{Discovery, Instance, Options, Server};
use tokio::net::TcpListener;
use tokio::runtime::{Handle, Runtime};
use tokio::signal::unix::{SignalKind, signal};

/// Pause between attempts to reach the cluster.
const CONNECT_PAUSE: Duration = Duration::from_millis(500);

/// A MySQL server that keeps its tables in a tinykv cluster. Any number of them can serve the same cluster.
#[derive(Parser)]
#[command(name = "tinysql-server", version, long_version = version::LINE)]
#[command(
    after_help = "TINYSQL_ROOT_PASSWORD is the password that root gets from the first SQL server of a cluster."
)]
struct Flags {
    /// Addresses of the schedulers, separated by commas
    #[arg(long, value_name = "ADDRS", default_value = "127.0.0.1:2379")]
    path: String,
    /// Kind of storage; both names mean a tinykv cluster
    #[arg(long = "store", value_name = "KIND", default_value = "tikv", value_parser = ["tikv", "tinykv"])]
    _store: String,
    /// Address to listen on
    #[arg(long, value_name = "IP", default_value = "127.0.0.1")]
    host: IpAddr,
    /// Port for MySQL's clients; 0 takes a free one
    #[arg(long, short = 'P', default_value_t = 4000)]
    port: u16,
    /// Port for /status, /ready and /metrics; 0 takes a free one [default: 10080, if it is free]
    #[arg(long, value_name = "PORT")]
    status: Option<u16>,
    /// The certificate of this server (see `tinykv cert`): with one, clients must use TLS
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_cert: Option<PathBuf>,
    /// The private key of that certificate
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// Connect to the cluster with TLS, and trust the authorities in this file
    #[arg(long, value_name = "FILE")]
    tls_ca: Option<PathBuf>,
    /// Their revocation lists
    #[arg(long, value_name = "FILE", requires = "tls_ca")]
    tls_crl: Option<PathBuf>,
    /// Clients need a certificate from those authorities
    #[arg(long, requires_all = ["tls_ca", "tls_cert"])]
    tls_auth_clients: bool,
    /// While root has no password, accept it only from the loopback interface
    #[arg(long, value_name = "YES", default_value = "true", action = clap::ArgAction::Set, value_parser = clap::builder::BoolishValueParser::new(), hide_possible_values = true)]
    protected_mode: bool,
    /// The user as which this server logs in to the cluster
    #[arg(long, value_name = "NAME", default_value = proto::DEFAULT_USER)]
    cluster_user: String,
    /// File whose first line is the password of that user
    #[arg(long = "cluster-password-file", value_name = "FILE", value_parser = read_password)]
    cluster_password: Option<Password>,
    /// Maximum number of connections
    #[arg(long, value_name = "N", default_value_t = Options::default().connections_max)]
    max_connections: usize,
    /// Threads that serve connections [default: half of the cores]
    #[arg(long, value_name = "N")]
    threads: Option<std::num::NonZeroUsize>,
    /// Folder for sorts, groups and transactions that do not fit in memory [default: the system's temporary folder]
    #[arg(long, value_name = "DIR")]
    temp_dir: Option<PathBuf>,
    /// Total size of those temporary files
    #[arg(long, value_name = "SIZE", default_value = "16GiB", value_parser = size)]
    temp_space: usize,
    /// Memory of one statement for sorts, groups, joins and the rows that it changes
    #[arg(long, value_name = "SIZE", default_value = "256MiB", value_parser = size)]
    query_memory: usize,
    /// Memory of one transaction for its writes, locks and serializable reads
    #[arg(long, value_name = "SIZE", default_value = "256MiB", value_parser = size)]
    txn_memory: usize,
    /// Statements that take at least this long are logged
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = humantime::parse_duration)]
    slow_time: Duration,
    /// Time that open transactions get to end after SIGTERM or ctrl-c
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = humantime::parse_duration)]
    grace: Duration,
    /// What is logged: error, warn, info or debug
    #[arg(long, value_name = "FILTER", default_value = "info")]
    log_level: String,
    /// File for the log, which is rotated [default: standard error]
    #[arg(long, value_name = "FILE")]
    log_file: Option<String>,
}

impl Flags {
    /// Reads the files of TLS; `None` if none is named.
    fn tls(&self) -> Result<Option<Tls>> {
        let files = TlsFiles {
            certificate: self.tls_cert.clone(),
            key: self.tls_key.clone(),
            authority: self.tls_ca.clone(),
            revocations: self.tls_crl.clone(),
        };
        Ok((files != TlsFiles::default()).then(|| Tls::open(files)).transpose()?)
    }

    /// Returns the options with which it connects to the cluster.
    fn client(&self, tls: Option<Tls>) -> client::Options {
        let log_in = |password| Credentials { user: self.cluster_user.clone(), password };
        client::Options {
            tls: tls.filter(|_| self.tls_ca.is_some()),
            credentials: self.cluster_password.clone().map(log_in),
            // A request is retried until its deadline, which outlasts an election.
            retries: u32::MAX,
            ..client::Options::default()
        }
    }
}

fn size(text: &str) -> Result<usize> {
    Ok(parse_size::parse_size(text)?.try_into()?)
}

fn main() -> ExitCode {
    let Err(error) = start(&Flags::parse()) else { return ExitCode::SUCCESS };
    let _ = writeln!(std::io::stderr(), "tinysql-server: {error:#}");
    ExitCode::FAILURE
}

fn start(flags: &Flags) -> Result<()> {
    let filter = flags.log_level.parse().context("--log-level")?;
    let destination = flags
        .log_file
        .as_ref()
        .map_or(log::Destination::Stderr, |it| log::Destination::File(log::FileOptions::new(it)));
    let _log = log::init(log::Options { filter, destination, ..log::Options::default() })
        .context("cannot start the log")?;
    // It is never shut down: a killed session may still block on it.
    Box::leak(Box::new(Runtime::new()?)).block_on(run(flags))
}

async fn run(flags: &Flags) -> Result<()> {
    let (mut term, mut interrupt) =
        (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    let mut stop = std::pin::pin!(async {
        tokio::select! { _ = term.recv() => {}, _ = interrupt.recv() => {} }
        log::info!("stopping");
    });
    let bind = async |port: u16| {
        TcpListener::bind((flags.host, port))
            .await
            .with_context(|| format!("cannot listen on {}:{port}", flags.host))
    };
    if let Some(folder) = &flags.temp_dir {
        tempfile::tempfile_in(folder)
            .with_context(|| format!("cannot write to --temp-dir {}", folder.display()))?;
    }
    let tls = flags.tls()?;
    let listener = bind(flags.port).await?;
    let status = match flags.status {
        Some(port) => Some(bind(port).await?),
        None => bind(10080)
            .await
            .inspect_err(|error| log::warn!("no status pages: {error:#}; set --status"))
            .ok(),
    };
    let instance = tokio::select! {
        instance = wait_for_cluster(flags, flags.client(tls.clone())) => instance?,
        () = &mut stop => return Ok(()),
    };
    instance.set_protected_mode(flags.protected_mode);
    instance.set_temp_space(
        flags.temp_dir.clone().unwrap_or_else(std::env::temp_dir),
        flags.temp_space as u64,
    );
    let status_address = status.as_ref().map(TcpListener::local_addr).transpose()?;
    let ready = format!(
        "ready mysql={} status={}",
        listener.local_addr()?,
        status_address.map_or("off".to_owned(), |it| it.to_string())
    );
    log::info!(
        "connect with: mysql -u root -h {} -P {}",
        flags.host,
        listener.local_addr()?.port()
    );
    // A closed stdout is not a reason to stop.
    let _ = writeln!(std::io::stdout(), "{ready}");
    let accept = Accept { requires_certificate: flags.tls_auth_clients, ..Accept::default() };
    let tls = tls.filter(|_| flags.tls_cert.is_some()).map(|tls| (tls, accept));
    let threads = flags.threads.map_or_else(Server::default_threads, usize::from);
    Server { instance, listener, tls, status, grace: flags.grace }.run_on(threads, stop).await?;
    log::info!("stopped");
    Ok(())
}

/// Opens the cluster as soon as it is up, so that the programs can be started in any order.
async fn wait_for_cluster(flags: &Flags, client: client::Options) -> Result<Arc<Instance>> {
    let mut logged = String::new();
    loop {
        let error = match open(flags, client.clone()).await {
            Ok(instance) => {
                for scheduler in flags.path.split(',') {
                    tokio::spawn(publish(
                        Arc::downgrade(&instance),
                        scheduler.to_owned(),
                        client.clone(),
                    ));
                }
                return Ok(instance);
            }
            Err(error) => error,
        };
        if let Some(client::Error::Invalid(_) | client::Error::Rejected(_)) = error.downcast_ref() {
            return Err(error.context("cannot use the schedulers that --path names"));
        }
        if logged != error.to_string() {
            logged = error.to_string();
            log::warn!("waiting for the cluster: {error:#}");
        }
        tokio::time::sleep(CONNECT_PAUSE).await;
    }
}

/// Sends the most expensive statements to a scheduler's console every few seconds. A failure only leaves them out.
async fn publish(instance: std::sync::Weak<Instance>, scheduler: String, options: client::Options) {
    let id = std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), std::process::id());
    loop {
        tokio::time::sleep(Duration::from_secs(5)).await;
        let Some(top) = instance.upgrade().map(|it| it.top_statements(50)) else { return };
        if let Ok(client) = client::Client::connect(&scheduler, options.clone()).await {
            let _ = client.query(&proto::monitor::Query::Statements(id, top)).await;
        }
    }
}

async fn open(flags: &Flags, client: client::Options) -> Result<Arc<Instance>> {
    let cluster = Discovery::connect(&flags.path, client).await?;
    let cluster = cluster.context("no tinykv-server has registered with the scheduler yet")?;
    let password = std::env::var("TINYSQL_ROOT_PASSWORD").unwrap_or_default();
    let options = Options {
        connections_max: flags.max_connections,
        query_bytes_max: flags.query_memory,
        txn_bytes_max: flags.txn_memory,
        slow_time: flags.slow_time,
    };
    Ok(tokio::task::spawn_blocking(move || {
        Instance::open(cluster, Handle::current(), options, &password)
    })
    .await??)
}
