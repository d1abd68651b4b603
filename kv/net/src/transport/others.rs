//! The other nodes: those of the configuration, those that the application names, and those that have connected since.
//!
//! Without TLS anybody can greet, under any number. So there is always room for one more: of the nodes that are known only
//! by their greeting, the one without a connection that greeted first is forgotten, or else the first of all.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use tokio::runtime::Handle;
use tokio::task::AbortHandle;

use super::lane::Lane;
use super::outgoing::{self, Target};
use super::round_trip::RoundTrip;
use super::{Deliver, Incoming, Kind, Payload, PeerMetrics, PeersOptions};

/// Maximum number of nodes that are known only by their greeting.
const STRANGERS_MAX: usize = 64;

/// All other nodes.
pub(super) struct Others<M: Payload> {
    /// The runtime of the connections.
    runtime: Handle,
    pub(super) options: Arc<PeersOptions>,
    deliver: Deliver,
    metrics: Arc<PeerMetrics>,
    known: RwLock<BTreeMap<u64, Lanes<M>>>,
    /// Members, whether the configuration names them or not.
    members: Arc<Mutex<BTreeSet<u64>>>,
}

/// The source from which a node is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    Application,
    Greeting,
}

/// Lanes and connections to one node.
pub(super) struct Lanes<M: Payload> {
    pub(super) messages: Arc<Lane<M>>,
    /// For large messages that may be delayed.
    pub(super) bulk: Arc<Lane<M>>,
    /// Round trips of the node's incoming connection for messages.
    pub(super) round_trip: Arc<Mutex<RoundTrip>>,
    address: Arc<Mutex<String>>,
    source: Source,
    /// Counts the nodes in the order in which they became known.
    number: u64,
    /// The tasks that keep the connections.
    tasks: [Option<AbortHandle>; 2],
}

impl<M: Payload> std::fmt::Debug for Others<M> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Others").finish_non_exhaustive()
    }
}

impl<M: Payload> Clone for Lanes<M> {
    fn clone(&self) -> Lanes<M> {
        Lanes {
            messages: Arc::clone(&self.messages),
            bulk: Arc::clone(&self.bulk),
            round_trip: Arc::clone(&self.round_trip),
            address: Arc::clone(&self.address),
            source: self.source,
            number: self.number,
            tasks: self.tasks.clone(),
        }
    }
}

impl<M: Payload> Lanes<M> {
    /// Returns the `HOST:PORT` of the node.
    pub(super) fn address(&self) -> String {
        self.address.lock().clone()
    }

    /// Ends the connections.
    fn close(&self) {
        self.messages.close();
        self.bulk.close();
        self.tasks.iter().flatten().for_each(AbortHandle::abort);
    }
}

impl<M: Payload> Others<M> {
    pub(super) fn new(
        options: Arc<PeersOptions>,
        deliver: Deliver,
        metrics: Arc<PeerMetrics>,
    ) -> Others<M> {
        let (known, members) = (RwLock::default(), Arc::default());
        Others { runtime: Handle::current(), options, deliver, metrics, known, members }
    }

    /// Keeps connections to a node from now on. The configuration determines the address of a member;
    /// of another node, its last greeting does.
    pub(super) fn meet(&self, id: u64, address: &str, source: Source) {
        if id == self.options.id {
            return;
        }
        let mut known = self.known.write();
        if let Some(lanes) = known.get_mut(&id) {
            if source == Source::Application {
                lanes.source = source;
            }
            if !self.options.members.contains_key(&id) {
                *lanes.address.lock() = address.to_owned();
            }
            return;
        }
        let disconnected =
            (source == Source::Greeting).then(|| self.make_room(&mut known)).flatten();
        let number = known.values().map(|lanes| lanes.number + 1).max().unwrap_or(0);
        let lane = || Arc::new(Lane::new(&self.options, Arc::clone(&self.metrics)));
        let address = Arc::new(Mutex::new(address.to_owned()));
        let (messages, bulk) = (lane(), lane());
        let run = |kind, lane: &Arc<Lane<M>>, deliver| {
            let members = Arc::clone(&self.members);
            let target = Target { kind, id, address: Arc::clone(&address), members };
            let run = outgoing::run(target, Arc::clone(lane), Arc::clone(&self.options), deliver);
            self.runtime.spawn(run).abort_handle()
        };
        let tasks = [
            Some(run(Kind::Messages, &messages, Arc::clone(&self.deliver))),
            self.options.has_bulk.then(|| run(Kind::Bulk, &bulk, Arc::new(drop))),
        ];
        let round_trip = Arc::default();
        known.insert(id, Lanes { messages, bulk, round_trip, address, source, number, tasks });
        // The handler may send.
        drop(known);
        if let Some(id) = disconnected {
            (self.deliver)(Incoming::Disconnected(id));
        }
    }

    /// Forgets a node that has only greeted, if there are as many as may be. Returns it if it was connected.
    fn make_room(&self, known: &mut BTreeMap<u64, Lanes<M>>) -> Option<u64> {
        let members = self.members.lock();
        let strangers =
            known.iter().filter(|(id, it)| it.source == Source::Greeting && !members.contains(id));
        let (count, first) = (
            strangers.clone().count(),
            strangers.min_by_key(|(_, lanes)| (lanes.messages.is_connected(), lanes.number)),
        );
        let first = first.map(|(id, _)| *id).filter(|_| count >= STRANGERS_MAX);
        drop(members);
        let (id, lanes) = known.remove_entry(&first?)?;
        let is_connected = lanes.messages.is_connected();
        lanes.close();
        is_connected.then_some(id)
    }

    /// Stops connecting to the nodes that are not kept, unless they are connected or in the configuration.
    pub(super) fn forget_unless(&self, is_kept: impl Fn(u64) -> bool) {
        let is_gone = |id: &u64, lanes: &mut Lanes<M>| {
            !(is_kept(*id)
                || self.options.members.contains_key(id)
                || lanes.messages.is_connected())
        };
        self.known.write().extract_if(.., is_gone).for_each(|(_, lanes)| lanes.close());
    }

    /// Records that nodes are members.
    pub(super) fn are_members(&self, nodes: &[u64]) -> Result<(), String> {
        self.members.lock().extend(nodes);
        self.options.policy.are_members(nodes)
    }

    pub(super) fn get(&self, id: u64) -> Option<Lanes<M>> {
        self.known.read().get(&id).cloned()
    }

    pub(super) fn len(&self) -> usize {
        self.known.read().len()
    }

    /// Returns all nodes, by id.
    pub(super) fn all(&self) -> Vec<(u64, Lanes<M>)> {
        self.known.read().iter().map(|(id, lanes)| (*id, lanes.clone())).collect()
    }

    /// Returns the estimates of the connected nodes that have one.
    pub(super) fn round_trips(&self) -> BTreeMap<u64, Duration> {
        let (known, now) = (self.known.read(), Instant::now());
        let connected = known.iter().filter(|it| it.1.messages.is_connected());
        connected.filter_map(|(id, it)| Some((*id, it.round_trip.lock().estimate(now)?))).collect()
    }

    /// Closes all connections.
    pub(super) fn close(&self) {
        for lanes in self.known.read().values() {
            lanes.close();
        }
    }
}
