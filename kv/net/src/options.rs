//! Identity, members and limits of a node: [`Options`].

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::error::{Error, Result};
use crate::keyring::Keyring;
use crate::tls::Tls;

/// Options of a [`Node`](crate::Node) or an [`Endpoint`](crate::Endpoint).
#[derive(Clone, Debug)]
pub struct Options {
    /// Id of the cluster. Nodes of another one are refused.
    pub cluster_id: u64,
    /// Id of this node, not 0.
    pub id: u64,
    /// The `HOST:PORT` of all nodes by id, this one too.
    pub members: BTreeMap<u64, String>,
    /// Number of this run of the node. It must be greater than that of every earlier run, or the others take
    /// its packets for replays.
    pub incarnation: u64,
    /// Certificates for mutually authenticated, encrypted connections; `None` for plain TCP.
    pub tls: Option<Tls>,
    /// Keys that protect single messages.
    pub keyring: Keyring,
    /// Duration of a tick. Each tick sends a heartbeat to every other node.
    pub tick: Duration,
    /// Ticks of silence after which a node is considered down, at least 2.
    pub down_ticks: u32,
    /// Ticks for which a request waits for its answer, and a sender for room, at least 1.
    pub request_ticks: u32,
    /// Maximum bytes queued for one node, which a single message may exceed. Callers wait beyond half of it;
    /// the rest is for handlers, which cannot wait.
    pub queue_bytes_max: usize,
}

impl Options {
    /// Creates options without protection: down after 2 s, 5 s for a request, 64 MiB of queue. The incarnation
    /// is the wall clock in microseconds; keep a counter on disk instead if the clock may be set back.
    #[must_use]
    pub fn new(id: u64, members: BTreeMap<u64, String>) -> Options {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Options {
            cluster_id: 1,
            id,
            members,
            incarnation: u64::try_from(now.as_micros()).unwrap_or(u64::MAX),
            tls: None,
            keyring: Keyring::default(),
            tick: Duration::from_millis(100),
            down_ticks: 20,
            request_ticks: 50,
            queue_bytes_max: 64 << 20,
        }
    }

    /// Checks that every option has a legal value.
    ///
    /// # Errors
    /// [`Error::Invalid`] names the option.
    pub fn validate(&self) -> Result<()> {
        let require = |holds: bool, rule| holds.then_some(()).ok_or_else(|| Error::invalid(rule));
        require(self.members.contains_key(&self.id), "members must contain this node")?;
        require(!self.members.contains_key(&0), "the id 0 stands for strangers")?;
        require(self.incarnation > 0, "incarnation must be at least 1")?;
        require(!self.tick.is_zero(), "tick must be more than 0")?;
        require(self.down_ticks >= 2, "down_ticks must be at least 2")?;
        require(self.request_ticks >= 1, "request_ticks must be at least 1")?;
        require(self.queue_bytes_max >= 2, "queue_bytes_max must be at least 2")
    }
}
