//! The servers that a client knows, and which of them it asks.
//!
//! The list starts with the user's addresses. A redirect makes its target the current server. If that is unreachable,
//! the client fails over to the next one, preferring servers that are connected and have not been silent.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::bulk::BulkSteps;
use crate::channel::Channel;
use crate::error::{Error, Result};
use crate::options::Options;

/// Maximum number of addresses from the user.
const GIVEN_MAX: usize = 64;

/// Number of discovered servers beyond which idle ones are evicted. An idle server has no connection and no request.
const FURTHER_KEPT: usize = 64;

/// Maximum number of discovered servers: that of a cluster's stores. A new one then evicts the oldest.
const FURTHER_MAX: usize = 10_000;

/// One server, and the connections to it.
pub(crate) struct Server {
    pub(crate) address: String,
    pub(crate) bulk_steps: BulkSteps,
    channels: Vec<Channel>,
    /// Round-robin counter for the channels.
    turn: AtomicUsize,
    /// Number of requests that it has executed.
    responses: AtomicU64,
    /// When the last of them was answered, or else when the server was added.
    last_response: Mutex<Instant>,
}

/// All servers.
pub(crate) struct Servers {
    state: Mutex<State>,
    /// Number of servers from the user. They come first and are never evicted.
    given: usize,
    options: Options,
}

struct State {
    known: Vec<Arc<Server>>,
    /// Index of the current server; always valid in `known`.
    current: usize,
}

impl Server {
    fn new(address: &str, options: &Options) -> Arc<Server> {
        let channels = (0..options.connections).map(|_| Channel::new(options)).collect();
        let (turn, responses) = (AtomicUsize::new(0), AtomicU64::new(0));
        let last_response = Mutex::new(Instant::now());
        Arc::new(Server {
            address: address.to_owned(),
            bulk_steps: BulkSteps::default(),
            channels,
            turn,
            responses,
            last_response,
        })
    }

    /// Returns the next channel, round-robin.
    pub(crate) fn channel(&self) -> &Channel {
        &self.channels[self.turn.fetch_add(1, Ordering::Relaxed) % self.channels.len()]
    }

    pub(crate) fn responses(&self) -> u64 {
        self.responses.load(Ordering::Relaxed)
    }

    pub(crate) fn last_response(&self) -> Instant {
        *self.last_response.lock()
    }

    pub(crate) fn count_response(&self) {
        *self.last_response.lock() = Instant::now();
        self.responses.fetch_add(1, Ordering::Relaxed);
    }

    /// Whether it is a store of a cluster, which locates regions. `false` without a connection.
    pub(crate) fn has_regions(&self) -> bool {
        self.channels.iter().find_map(Channel::open).is_some_and(|it| it.has_regions)
    }

    fn is_connected(&self) -> bool {
        self.channels.iter().any(Channel::is_open)
    }

    /// Whether it is connected and owes no response. The connections to a paused process stay open.
    fn is_responsive(&self) -> bool {
        let mut open = self.channels.iter().filter_map(Channel::open);
        self.is_connected() && !open.any(|connection| connection.is_overdue())
    }
}

impl Servers {
    /// The servers of a list, `HOST:PORT,HOST:PORT`.
    ///
    /// # Errors
    /// [`Error::Invalid`] if it names none.
    pub(crate) fn new(addresses: &str, options: &Options) -> Result<Servers> {
        let mut known: Vec<Arc<Server>> = Vec::new();
        for address in addresses.split(',').map(str::trim).filter(|address| !address.is_empty()) {
            if known.iter().all(|server| server.address != address) {
                known.push(Server::new(address, options));
            }
        }
        if known.is_empty() || known.len() > GIVEN_MAX {
            return Err(Error::Invalid(format!("name 1 to {GIVEN_MAX} addresses HOST:PORT")));
        }
        let (given, options) = (known.len(), options.clone());
        Ok(Servers { state: Mutex::new(State { known, current: 0 }), given, options })
    }

    /// Returns the server that requests currently go to.
    pub(crate) fn current(&self) -> Arc<Server> {
        let state = self.state.lock();
        Arc::clone(&state.known[state.current])
    }

    /// Returns the server at `address`, without making it current.
    pub(crate) fn at(&self, address: &str) -> Arc<Server> {
        let mut state = self.state.lock();
        let place = self.place_of(&mut state, address);
        Arc::clone(&state.known[place])
    }

    /// Returns the index of the server at `address`, adding it if it is new.
    fn place_of(&self, state: &mut State, address: &str) -> usize {
        let place = state.known.iter().position(|server| server.address == address);
        place.unwrap_or_else(|| {
            if state.known.len() >= self.given + FURTHER_KEPT {
                self.forget_one(state);
            }
            state.known.push(Server::new(address, &self.options));
            state.known.len() - 1
        })
    }

    /// Evicts a discovered server other than the current one, if one is idle or there is no room.
    fn forget_one(&self, state: &mut State) {
        let mut others = (self.given..state.known.len()).filter(|place| *place != state.current);
        let oldest =
            others.clone().next().filter(|_| state.known.len() >= self.given + FURTHER_MAX);
        let is_idle = |it: &Arc<Server>| Arc::strong_count(it) == 1 && !it.is_connected();
        if let Some(place) = others.find(|place| is_idle(&state.known[*place])).or(oldest) {
            state.known.remove(place);
            state.current -= usize::from(state.current > place);
        }
    }

    /// Number of known servers.
    pub(crate) fn len(&self) -> usize {
        self.state.lock().known.len()
    }

    /// Makes the server at `address` current. Returns whether it differs from `asked`.
    pub(crate) fn follow(&self, asked: &Server, address: &str) -> bool {
        let mut state = self.state.lock();
        state.current = self.place_of(&mut state, address);
        asked.address != address
    }

    /// Fails over from `asked` to the next server, unless another caller already has.
    pub(crate) fn leave(&self, asked: &Server) {
        let mut state = self.state.lock();
        let count = state.known.len();
        if state.known[state.current].address != asked.address {
            return;
        }
        let others = (1..count).map(|step| (state.current + step) % count);
        let responsive = others.clone().find(|place| state.known[*place].is_responsive());
        if let Some(next) = responsive.or_else(|| others.clone().next()) {
            state.current = next;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_in_use_do_not_evict_each_other() {
        let servers = Servers::new("given:1", &Options::default()).unwrap();
        let at = |port: usize| servers.at(&format!("store:{port}"));
        (1000..2000).for_each(|port| drop(at(port)));
        assert_eq!(servers.len(), 1 + FURTHER_KEPT, "those that are gone do not pile up");
        let used = Vec::from_iter((0..200).map(at));
        assert!((0..200).all(|port| Arc::ptr_eq(&at(port), &used[port])));
        assert_eq!(servers.len(), 1 + 200);
    }
}
