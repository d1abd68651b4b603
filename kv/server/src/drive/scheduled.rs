//! A store of a cluster with a scheduler: its registration at the start, and its heartbeats.

use std::fs;
use std::io;
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use net::transport::Peers;
use node::Report;
use proto::packet::Packet;
use proto::peer::StoreId;
use proto::scheduler::{
    Addresses, Registered, Registration, Request, Response, StoreInfo, StoreState,
};
use tokio::sync::mpsc;

use super::inbox::{Event, Inbox};
use super::open::{self, Beginning, Opened, native_address};
use super::roster::Roster;
use crate::config::Config;
use crate::error::StartError;
use crate::link::{Link, LinkError};
use crate::peer::{Disks, Gossip};
use crate::small_file;

/// The file with the numbers of the cluster and of the store: `CLUSTER STORE`.
const FILE: &str = "CLUSTER";

/// Why a folder with a log and without [`FILE`] is refused.
const NO_FILE: &str = "the folder has data and no file CLUSTER. If it is of a cluster with fixed members, use --cluster \
     or another --path. If the file was lost, write the numbers of the cluster and of the store in it, as `tinykv \
     admin status` and `tinykv admin stores` show them";

/// Delay between attempts to reach a scheduler.
const RETRY: Duration = Duration::from_millis(200);

/// Interval between messages that say what a store waits for.
const TELL_EVERY: Duration = Duration::from_secs(10);

/// Time after which a heartbeat cannot be one that a dead process had left in flight.
const IN_FLIGHT: Duration = Duration::from_secs(1);

/// Listeners of a store, whose addresses the scheduler is told.
pub(crate) struct Listening {
    /// The one for other stores, as they reach it.
    pub(crate) peer: String,
    pub(crate) native: Option<SocketAddr>,
    pub(crate) resp: Option<SocketAddr>,
    pub(crate) status: Option<SocketAddr>,
}

/// Opens the folder of a store and registers it, which completes the configuration. It waits for a scheduler as long as
/// there is none, unless it has registered the same addresses before. Whatever can be checked is checked first, so that a start that fails leaves no store behind.
pub(crate) fn open(config: &mut Config, at: Listening) -> Result<Opened, StartError> {
    let path = config.path.clone();
    let folder = |source| StartError::Folder { folder: path.clone(), source };
    let (known, is_new) = (load(&path).map_err(folder)?, !path.join("wal").exists());
    if known.is_none() && !is_new {
        return Err(StartError::Cluster { reason: NO_FILE.to_owned() });
    }
    let native = at.native;
    let registration = registration(config, at, known.unwrap_or_default())?;
    let engine = open::open_engine(config)?;
    let mut registrar = Registrar::new(config)?;
    let roster = Roster::load(&path).filter(|it| !is_new && it.has(&registration));
    if let Some(((cluster, store), roster)) = known.zip(roster).filter(|_| registrar.is_away()) {
        log::warn!("no scheduler answers: this store starts with the addresses that it knows");
        (config.cluster_id, config.store_id) = (cluster, store);
        config.cluster.0.insert(store, registration.addresses.peer.clone());
        // The roster may lag. DISKS names every store that can have a copy of a torn entry.
        let disks = Disks::open(store, &path)
            .map_err(|source| StartError::Disks { folder: path.clone(), source })?;
        let is_alone = roster.others.is_empty() && !disks.has_met();
        let first = Box::new(move || match roster.is_joiner {
            true => Ok(Vec::new()),
            false => Ok(Vec::from_iter(registrar.register(&registration)?.first)),
        });
        return open::open(config, engine, Beginning { first, is_alone }, native);
    }
    registrar.refuse_twin(&registration)?;
    let mut registered = registrar.register(&registration)?;
    let (cluster, store) = (registered.cluster, registered.store);
    if known != Some((cluster, store.0)) {
        small_file::replace(&path, FILE, &format!("{cluster} {}\n", store.0)).map_err(folder)?;
    }
    log::info!("the scheduler knows this store"; "cluster" => cluster, "store" => store.0,
        "others" => registered.stores.len());
    // Until there is a first region, this store may have to found it in the place of one that never came up.
    while is_new && registered.first.is_none() && !registrar.has_regions()? {
        registered = registrar.register(&registration)?;
    }
    (config.cluster_id, config.store_id) = (cluster, store.0);
    config.cluster.0.insert(store.0, registration.addresses.peer.clone());
    Roster::new(&registration, &registered).save(&path);
    let is_alone = registered.stores.is_empty();
    let first = Box::new(move || match registered.first {
        Some(_) => Ok(Vec::from_iter(
            registrar.register(&Registration { cluster, store, ..registration })?.first,
        )),
        None => Ok(Vec::new()),
    });
    open::open(config, engine, Beginning { first, is_alone }, native)
}

fn registration(
    config: &Config,
    at: Listening,
    (cluster, store): (u64, u64),
) -> Result<Registration, StartError> {
    let reached =
        |address: Option<SocketAddr>| address.map(|at| reached_at(config, at)).transpose();
    Ok(Registration {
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
    })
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

/// The way to the scheduler while a store starts.
struct Registrar {
    runtime: tokio::runtime::Runtime,
    link: Link,
    addresses: String,
    /// When the log said last what the store waits for.
    told: Option<Instant>,
}

impl Registrar {
    fn new(config: &Config) -> io::Result<Registrar> {
        Ok(Registrar {
            runtime: tokio::runtime::Builder::new_current_thread().enable_all().build()?,
            link: Link::new(config.scheduler.0.clone(), config.client_options()),
            addresses: config.scheduler.to_string(),
            told: None,
        })
    }

    fn register(&mut self, registration: &Registration) -> Result<Registered, StartError> {
        match self.call(&Request::Register(registration.clone()))? {
            Response::Registered(registered) => Ok(registered),
            _ => Err(StartError::Cluster {
                reason: "the scheduler answers another request".to_owned(),
            }),
        }
    }

    /// Whether no scheduler that leads answers at the first attempt.
    fn is_away(&mut self) -> bool {
        matches!(
            self.runtime.block_on(self.link.call(Request::Config)),
            Err(LinkError::Unreached(_))
        )
    }

    /// Fails if a process with this store's id still sends heartbeats from another address. It waits until that is
    /// known: at once if nothing listens there, otherwise until the next heartbeat, or until the store is silent.
    fn refuse_twin(&mut self, own: &Registration) -> Result<(), StartError> {
        let mut began = None;
        while own.store != StoreId(0) {
            let Response::Stores(stores) = self.call(&Request::Stores)? else { break };
            let is_twin = |it: &StoreInfo| {
                it.store == own.store
                    && matches!(it.state, StoreState::Up | StoreState::Offline)
                    && ![own.addresses.peer.as_str(), ""].contains(&it.addresses.peer.as_str())
            };
            let Some(twin) = stores.into_iter().find(is_twin) else { break };
            let waited = began.get_or_insert_with(Instant::now).elapsed();
            if twin.silent_ms.is_some_and(|ms| Duration::from_millis(ms) + IN_FLIGHT < waited) {
                let reason = format!(
                    "store {} is running already, at {}: this folder is a copy of its own. Start a further store \
                     with an empty folder",
                    own.store, twin.addresses.peer
                );
                return Err(StartError::Cluster { reason });
            }
            if waited >= TELL_EVERY || waited < RETRY && is_closed(&twin.addresses.peer) {
                break;
            }
            self.pause(RETRY);
        }
        Ok(())
    }

    /// Whether the scheduler knows a region. If not, this pauses.
    fn has_regions(&mut self) -> Result<bool, StartError> {
        if !matches!(self.call(&Request::Status)?, Response::Status(status) if status.regions == 0)
        {
            return Ok(true);
        }
        if self.told.get_or_insert_with(Instant::now).elapsed() >= TELL_EVERY {
            self.told = Some(Instant::now());
            log::warn!(
                "waiting for a region: start the other stores. If the first store was lost before it \
                served anything, `tinykv admin drain` it"
            );
        }
        self.pause(RETRY / 4);
        Ok(false)
    }

    /// Repeats a request until a scheduler answers or refuses it.
    fn call(&mut self, request: &Request) -> Result<Response, StartError> {
        loop {
            let reason = match self.runtime.block_on(self.link.call(request.clone())) {
                Ok(response) => return Ok(response),
                Err(error @ LinkError::Refused(_)) => {
                    return Err(StartError::Cluster { reason: error.to_string() });
                }
                Err(LinkError::Unreached(reason)) => reason,
            };
            if self.told.is_none_or(|told| told.elapsed() >= TELL_EVERY) {
                self.told = Some(Instant::now());
                log::warn!("waiting for the scheduler: start tinyscheduler-server, or correct --scheduler";
                    "scheduler" => &self.addresses, "error" => reason);
            }
            self.pause(RETRY);
        }
    }

    fn pause(&self, time: Duration) {
        self.runtime.block_on(async { tokio::time::sleep(time).await });
    }
}

/// Whether an address refuses connections.
fn is_closed(address: &str) -> bool {
    let refuses = |at| {
        TcpStream::connect_timeout(&at, RETRY)
            .is_err_and(|it| it.kind() == io::ErrorKind::ConnectionRefused)
    };
    address.to_socket_addrs().is_ok_and(|mut all| all.all(refuses))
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
    (peers, gossip): (Arc<Peers<Packet>>, Arc<Gossip>),
    (mut roster, folder): (Roster, PathBuf),
) {
    // Whether the last request failed, and if so whether it was refused.
    let mut last = None;
    while let Some(request) = requests.recv().await {
        let response = link.call(request).await;
        let failure = response.as_ref().err().map(|error| matches!(error, LinkError::Refused(_)));
        if std::mem::replace(&mut last, failure) != failure {
            match &response {
                Ok(_) => log::info!("the scheduler is reached again"),
                Err(error @ LinkError::Refused(_)) => {
                    log::warn!("the scheduler does not take this store's reports"; "error" => error.to_string())
                }
                Err(error) => {
                    log::warn!("the scheduler is not reached: nothing is moved, transactions wait, and other \
                    requests are served as before"; "error" => error.to_string())
                }
            }
        }
        match &response {
            Ok(Response::Heard(heard)) => {
                for store in &heard.stores {
                    peers.meet(store.store.0, &store.addresses.peer);
                }
                let listed = (!heard.stores.is_empty()).then(|| roster.with(&heard.stores));
                if let Some(listed) = &listed {
                    peers.forget_unless(|store| listed.others.contains_key(&store));
                }
                if let Some(listed) = listed.filter(|it| *it != roster) {
                    roster = listed;
                    let (roster, folder, gossip) = (roster.clone(), folder.clone(), gossip.clone());
                    let save = move || {
                        roster.save(&folder);
                        gossip.releases.forget_unless(|store| roster.others.contains_key(&store));
                    };
                    let _ = tokio::task::spawn_blocking(save).await;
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
