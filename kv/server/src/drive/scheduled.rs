//! A store of a cluster with a scheduler: its registration at the start, and its heartbeats.

use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use net::transport::Peers;
use node::Report;
use proto::peer::StoreId;
use proto::scheduler::{Addresses, Registered, Registration, Request, Response};
use proto::store::StoreMessage;
use tokio::sync::mpsc;

use super::inbox::{Event, Inbox};
use super::open::native_address;
use crate::config::Config;
use crate::error::StartError;
use crate::link::{Link, LinkError};
use crate::small_file;

/// The file with the numbers of the cluster and of the store: `CLUSTER STORE`.
const FILE: &str = "CLUSTER";

/// Delay between attempts to reach a scheduler.
const RETRY: Duration = Duration::from_millis(200);

/// Interval between messages that say what a store waits for.
const TELL_EVERY: Duration = Duration::from_secs(10);

/// Listeners of a store, whose addresses the scheduler is told.
pub(crate) struct Listening {
    /// The one for other stores, as they reach it.
    pub(crate) peer: String,
    pub(crate) native: Option<SocketAddr>,
    pub(crate) resp: Option<SocketAddr>,
    pub(crate) status: Option<SocketAddr>,
}

/// Registers a store, and waits for a scheduler as long as there is none.
pub(crate) fn register(config: &Config, at: Listening) -> Result<Registered, StartError> {
    let folder = |source| StartError::Folder { folder: config.path.clone(), source };
    fs::create_dir_all(&config.path).map_err(folder)?;
    let (cluster, store) = load(&config.path).map_err(folder)?.unwrap_or_default();
    let reached =
        |address: Option<SocketAddr>| address.map(|at| reached_at(config, at)).transpose();
    let registration = Registration {
        cluster,
        store: StoreId(store),
        nonce: rand::random(),
        addresses: Addresses {
            peer: at.peer,
            native: native_address(config, at.native),
            resp: reached(at.resp)?,
            status: reached(at.status)?,
        },
        labels: config.labels.0.clone(),
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let registered = runtime.block_on(wait(config, registration))?;
    if (registered.cluster, registered.store.0) != (cluster, store) {
        let numbers = format!("{} {}\n", registered.cluster, registered.store.0);
        small_file::replace(&config.path, FILE, &numbers).map_err(folder)?;
    }
    log::info!("the scheduler knows this store"; "cluster" => registered.cluster,
        "store" => registered.store.0, "others" => registered.stores.len());
    Ok(registered)
}

/// Returns where other stores reach the listener for them.
pub(crate) fn peer_address(config: &Config, listener: SocketAddr) -> Result<String, StartError> {
    match &config.advertise_peer_addr.0 {
        Some(address) => Ok(address.clone()),
        None => reached_at(config, listener),
    }
}

/// Returns where a listener is reached from other machines: at the host of `advertise_addr`, if there is one.
fn reached_at(config: &Config, address: SocketAddr) -> Result<String, StartError> {
    match config.advertise_addr.0.as_ref().and_then(|advertised| advertised.rsplit_once(':')) {
        Some((host, _)) => Ok(format!("{host}:{}", address.port())),
        None if address.ip().is_unspecified() => {
            let reason = format!(
                "others cannot reach {address}: say by --advertise-addr where this store is reached"
            );
            Err(StartError::Cluster { reason })
        }
        None => Ok(address.to_string()),
    }
}

async fn wait(config: &Config, registration: Registration) -> Result<Registered, StartError> {
    let mut link = Link::new(config.scheduler.0.clone(), config.client_options());
    let mut told: Option<Instant> = None;
    loop {
        let reason = match link.call(Request::Register(registration.clone())).await {
            Ok(Response::Registered(registered)) => return Ok(registered),
            Ok(_) => "an answer to another request".to_owned(),
            Err(error @ LinkError::Refused(_)) => {
                return Err(StartError::Cluster { reason: error.to_string() });
            }
            Err(LinkError::Unreached(reason)) => reason,
        };
        if told.is_none_or(|told| told.elapsed() >= TELL_EVERY) {
            told = Some(Instant::now());
            log::warn!("waiting for the scheduler: start tinyscheduler-server, or correct --scheduler";
                "scheduler" => config.scheduler.to_string(), "error" => reason);
        }
        tokio::time::sleep(RETRY).await;
    }
}

/// Reads the numbers of the cluster and of the store; `None` if the folder is new.
fn load(folder: &Path) -> io::Result<Option<(u64, u64)>> {
    let text = match fs::read_to_string(folder.join(FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        text => text?,
    };
    let numbers = text.trim().split_once(' ');
    let numbers = numbers.and_then(|(one, other)| Some((one.parse().ok()?, other.parse().ok()?)));
    let damaged = || {
        let text = "CLUSTER is damaged: write the numbers of the cluster and of the store in it, as \
                    `tinykv admin stores` shows them";
        io::Error::new(io::ErrorKind::InvalidData, text)
    };
    numbers.map(Some).ok_or_else(damaged)
}

/// Sends requests of the store to the scheduler, and makes the other stores known that it names.
pub(super) async fn report(
    mut link: Link,
    mut requests: mpsc::UnboundedReceiver<Request>,
    inbox: Arc<Inbox>,
    peers: Arc<Peers<StoreMessage>>,
) {
    let mut is_reached = true;
    while let Some(request) = requests.recv().await {
        let response = link.call(request).await;
        if response.is_ok() != is_reached {
            is_reached = response.is_ok();
            match &response {
                Ok(_) => log::info!("the scheduler is reached again"),
                Err(error) => {
                    log::warn!("the scheduler is not reached: nothing is moved, and clients \
                    are served as before"; "error" => error.to_string())
                }
            }
        }
        match &response {
            Ok(Response::Heard(heard)) => {
                for store in &heard.stores {
                    peers.meet(store.store.0, &store.addresses.peer);
                }
            }
            Ok(_) => {}
            Err(_) => tokio::time::sleep(RETRY).await,
        }
        inbox.push(Event::Report(Report::Scheduler(response.ok())));
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[test]
    fn others_are_told_an_address_that_they_can_reach() {
        let reached = |flags: &[&str], address: &str| {
            let config = Config::parse_from([&["tinykv-server"], flags].concat());
            peer_address(&config, address.parse().unwrap()).map_err(|error| error.to_string())
        };
        assert_eq!(reached(&[], "10.0.0.1:7"), Ok("10.0.0.1:7".to_owned()));
        let named = ["--advertise-addr=store1:20160"];
        assert_eq!(reached(&named, "0.0.0.0:20161"), Ok("store1:20161".to_owned()));
        let named = ["--advertise-addr=store1:20160", "--advertise-peer-addr=nat:7"];
        assert_eq!(reached(&named, "0.0.0.0:20161"), Ok("nat:7".to_owned()));
        let error = reached(&[], "0.0.0.0:20161").unwrap_err();
        assert!(error.contains("--advertise-addr"), "{error}");
    }
}
