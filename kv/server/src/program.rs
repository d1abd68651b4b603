//! Body of `tinykv-server` and `tinyscheduler-server` around a server: log, signals, exit status.

mod panics;

use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, Result, anyhow, bail};
use log::{Destination, FileOptions, Filter, Format, Options};
use rustix::process::{Pid, Signal, getpid, getppid, kill_process};
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};

use crate::config::{Config, ConfigError, EngineKind, LogFormat, Request};
use crate::{Addresses, HOW_TO_REPLACE, Server, StartError};

/// Runs what a command line asks for, and returns the exit status. `name` is the program.
pub fn main(name: &'static str, request: Result<Request, ConfigError>) -> ExitCode {
    let result = match request {
        Ok(Request::Run(config)) => run(name, *config, None),
        Ok(Request::Schedule(config, options)) => run(name, *config, Some(options)),
        Ok(Request::Print(text)) => return print(&text),
        // It chooses the stream and the exit code itself: `--help` is not a failure.
        Err(ConfigError::Flags(error)) => error.exit(),
        Err(error) => Err(error.into()),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "{name}: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Signal sent to a process whose write would exceed the file size limit; by default it ends the process.
/// Its number is the same on Linux, macOS and the BSDs.
const SIGXFSZ: i32 = 25;

/// Advice to the operator of a store that stopped after a failure.
const AFTER_HALT: &str = "The store stopped: the state of its disk is unknown. Acknowledged writes are on \
     the disk, unless the disk lost them, and on the other stores of a cluster. \
     Look at the disk (free space, limits, dmesg), and unless the reason says otherwise start the \
     store again: it recovers from what the disk has. If its disk is lost, and its regions have a \
     majority on other stores, it can come back as a new store on a new disk.";

/// Reason why a server ends.
enum End {
    Signal(&'static str),
    /// A failure stopped it.
    Halted(String),
}

/// Runs a server until a signal or a failure ends it.
fn run(name: &'static str, config: Config, scheduler: Option<scheduler::Options>) -> Result<()> {
    let log = log::init(log_options(&config)?).context("cannot start the log")?;
    panics::exit_on_vital(name);
    let (engine, path) = (config.engine, config.path.clone());
    // The memory engine does not use the folder.
    let keeps = engine != EngineKind::Memory;
    log::info!("starting {name} {}", env!("CARGO_PKG_VERSION");
        "engine" => engine.name(), "path" => path.display().to_string(),
        "sync" => config.sync.name(), "addr" => config.addr.to_string(),
        "resp_addr" => config.resp_addr.to_string(), "status_addr" => config.status_addr.to_string());
    if !config.ignored.is_empty() {
        log::warn!("these settings mean nothing here, and are ignored"; "settings" => config.ignored.join(" "));
    }
    // lsm keeps every table open, besides the connections.
    net::raise_file_limit();
    let parent = config.parent;
    let signals = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    // Registered before the server starts, so that no signal is missed.
    let (mut term, mut interrupt, _too_large) = signals.block_on(async {
        Ok::<_, std::io::Error>((
            signal(SignalKind::terminate())?,
            signal(SignalKind::interrupt())?,
            // Handled, so that the write fails with an error instead.
            signal(SignalKind::from_raw(SIGXFSZ))?,
        ))
    })?;
    follow_parent(parent, &signals)?;
    let is_clustered = config.is_clustered();
    let start = move || match scheduler {
        Some(options) => Server::start_scheduler(config, options),
        None => Server::start(config),
    };
    // A store may wait for its scheduler as long as there is none.
    let started = signals.block_on(async {
        tokio::select! {
            started = tokio::task::spawn_blocking(start) => Some(started),
            _ = term.recv() => None,
            _ = interrupt.recv() => None,
        }
    });
    let Some(started) = started else {
        log::info!("stopped before it was ready");
        drop(log);
        // Files that were being opened are left as after a crash.
        std::process::exit(0);
    };
    let running = started?.map_err(|error| {
        let advice = advice(&error, is_clustered, &path);
        let error = anyhow::Error::new(error);
        if advice.is_empty() { error } else { anyhow!("{error:#}. {advice}") }
    })?;
    let ready = ready_line(running.addresses(), engine, keeps.then(|| path.display().to_string()));
    log::info!("{ready}");
    // A closed stdout is not a reason to stop.
    let _ = writeln!(std::io::stdout(), "{ready}");
    let end = signals.block_on(async {
        tokio::select! {
            _ = term.recv() => End::Signal("SIGTERM"),
            _ = interrupt.recv() => End::Signal("SIGINT"),
            () = running.shutdown_requested() => End::Signal("SHUTDOWN"),
            reason = running.halted() => End::Halted(reason),
        }
    });
    match end {
        End::Signal(name) => {
            log::info!("stopping"; "signal" => name);
            running.shutdown().context("the last sync failed")?;
            log::info!("stopped");
        }
        End::Halted(reason) => {
            // After a failure a last sync guarantees nothing, so its result is ignored.
            let _ = running.shutdown();
            log::error!("stopped after a failure"; "reason" => reason.clone());
            bail!("{reason}. {AFTER_HALT}");
        }
    }
    drop(log);
    Ok(())
}

/// Has the system send this process SIGTERM when the process that started it ends, however it ends.
fn follow_parent(parent: u32, signals: &Runtime) -> Result<()> {
    if parent == 0 {
        return Ok(());
    }
    #[cfg(any(target_os = "linux", target_os = "freebsd"))]
    rustix::process::set_parent_process_death_signal(Some(Signal::TERM)).context("--parent")?;
    if !cfg!(any(target_os = "linux", target_os = "freebsd")) {
        signals.spawn(async move {
            become_orphan(parent).await;
            kill_process(getpid(), Signal::TERM)
        });
    }
    // It may have ended before.
    if !is_parent(parent) {
        bail!("--parent: the process {parent} did not start this one, or has ended");
    }
    Ok(())
}

/// Returns once the process with this id is no longer the parent. Only systems without a signal for that need it.
async fn become_orphan(parent: u32) {
    let mut checks = tokio::time::interval(std::time::Duration::from_millis(200));
    while is_parent(parent) {
        checks.tick().await;
    }
}

fn is_parent(parent: u32) -> bool {
    getppid().map(Pid::as_raw_nonzero).map(|id| id.get().unsigned_abs()) == Some(parent)
}

/// Returns advice on data that cannot be opened; empty if there is none.
fn advice(error: &StartError, is_clustered: bool, path: &Path) -> String {
    let path = path.display();
    match error {
        StartError::Engine(engine::Error::Corrupt { .. }) | StartError::Raft(_) if is_clustered => {
            format!(
                "If nothing is wrong with the configuration: other stores may have the data too. \
                 {HOW_TO_REPLACE}"
            )
        }
        StartError::Engine(engine::Error::Corrupt { .. }) => format!(
            "`tinykv check --path {path}` tells all that is damaged, and `tinykv salvage --path \
             {path} --out NEW_DIR` copies what is whole to a new folder"
        ),
        StartError::Engine(engine::Error::WrongEngine { found, wanted, .. })
            if wanted != "memory" =>
        {
            format!(
                "Start with `--engine {found}`, or convert the folder: `tinykv convert --path {path} --to {wanted}`"
            )
        }
        _ => String::new(),
    }
}

/// Returns the line that tells the addresses of a server that is ready.
fn ready_line(addresses: Addresses, engine: EngineKind, path: Option<String>) -> String {
    let at = |address: Option<std::net::SocketAddr>| {
        address.map_or_else(|| "off".to_owned(), |address| address.to_string())
    };
    let path = path.unwrap_or_else(|| "none".to_owned());
    let mut line = format!(
        "ready native={} resp={} status={} engine={engine} path={path}",
        at(addresses.native),
        at(addresses.resp),
        at(addresses.status),
    );
    if let Some(peer) = addresses.peer {
        line.push_str(&format!(" peer={peer}"));
    }
    line
}

/// Returns the options of the configured log output.
fn log_options(config: &Config) -> Result<Options> {
    let default = Options::default();
    Ok(Options {
        filter: config.log.log_level.parse::<Filter>().context("--log-level")?,
        format: match config.log.log_format {
            LogFormat::Text => default.format,
            LogFormat::Json => Format::Json,
        },
        destination: match config.log.log_file.as_str() {
            "" => Destination::Stderr,
            file => Destination::File(FileOptions::new(file)),
        },
        ..default
    })
}

/// Prints the text of a request such as `--print-config`.
fn print(text: &str) -> ExitCode {
    match std::io::stdout().write_all(text.as_bytes()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    }
}
