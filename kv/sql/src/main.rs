//! The program `tinysql-server`: log, signals.

mod flags;

use std::io::Write;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use net::tls::Accept;
use settings::ConfigError;
use sql::{Discovery, Instance, Options, Server};
use tokio::net::TcpListener;
use tokio::runtime::{Handle, Runtime};
use tokio::signal::unix::{SignalKind, signal};

use crate::flags::{Flags, Request};

/// Pause between attempts to reach the cluster.
const CONNECT_PAUSE: Duration = Duration::from_millis(500);

#[cfg(feature = "mimalloc")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let result = match Flags::request(std::env::args_os().collect()) {
        Ok(Request::Run(flags)) => start(&flags),
        Ok(Request::Print(text)) => {
            std::io::stdout().write_all(text.as_bytes()).map_err(Into::into)
        }
        // It chooses the stream and the exit code itself: `--help` is not a failure.
        Err(ConfigError::Flags(error)) => error.exit(),
        Err(error) => Err(error.into()),
    };
    let Err(error) = result else { return ExitCode::SUCCESS };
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
    // Each session has a socket, and may have several temporary files.
    net::raise_file_limit();
    // With huge pages, the stack of every session could take megabytes.
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(true) {
        log::warn!("transparent huge pages cannot be turned off"; "error" => error.to_string());
    }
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
    instance.set_idle_timeout(flags.idle_timeout);
    instance.set_row_cache(flags.row_cache);
    if let Some(bytes) = flags.server_memory {
        instance.set_server_memory(bytes);
    }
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
    let server = Server { instance, listener, tls, status, grace: flags.grace };
    match flags.threads {
        Some(threads) => server.run_on(threads.get(), stop).await?,
        None => server.run(stop).await?,
    }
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
