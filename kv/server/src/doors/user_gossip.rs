//! The exchange of users between the stores of a cluster without a scheduler: [`MemberSync`].
//!
//! A store that has changed users repeats a digest of them to every other store, and stores that differ swap their
//! versions. So no store is needed for a change, and one that was away catches up from any other.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use net::transport::Peers;
use parking_lot::Mutex;
use proto::monitor::UserGossip;
use proto::packet::Packet;
use sha2::{Digest, Sha256};
use tokio::sync::watch;
use tokio::time::{interval, timeout};

use super::user_local::{Local, adopt};
use crate::acl::{Replica, Versions};
use crate::clock::Clock;
use crate::drive::raft::Cluster;
use crate::peer::Gossip;

/// Interval between digests.
const EVERY: Duration = Duration::from_millis(250);

/// Time for which a change waits for the connected stores.
const SPREAD: Duration = Duration::from_secs(1);

/// Maximum size of the versions in bytes.
const BYTES_MAX: usize = 1 << 20;

/// The replication of one store's users.
#[derive(Debug)]
pub(crate) struct MemberSync {
    replica: Mutex<Replica>,
    peers: Arc<Peers<Packet>>,
    gossip: Arc<Gossip>,
    clock: Arc<Clock>,
    /// The last digest of each other store.
    digests: watch::Sender<BTreeMap<u64, u64>>,
}

impl MemberSync {
    pub(super) fn new(replica: Replica, cluster: &Cluster, clock: Arc<Clock>) -> MemberSync {
        let (peers, gossip) = (Arc::clone(&cluster.peers), Arc::clone(&cluster.gossip));
        MemberSync {
            replica: replica.into(),
            peers,
            gossip,
            clock,
            digests: watch::Sender::default(),
        }
    }

    /// Takes part in the exchange for the life of the server.
    pub(super) async fn follow(&self, local: Local<'_>) {
        let mut ticks = interval(EVERY);
        loop {
            tokio::select! {
                _ = ticks.tick() => {
                    let versions = self.stamp(local);
                    if !versions.is_empty() {
                        self.broadcast(&UserGossip::Digest(digest(&versions)));
                    }
                }
                (from, message) = self.gossip.users.receive() => self.answer(local, from, message),
            }
        }
    }

    /// Sends the changes of this store, and returns once the connected stores have them.
    ///
    /// # Errors
    /// The users are too large to be sent.
    pub(super) async fn push(&self, local: Local<'_>) -> Result<(), String> {
        let message = UserGossip::Versions(self.stamp(local));
        if message.size_bytes() > BYTES_MAX {
            return Err(format!("the users take more than {BYTES_MAX} bytes"));
        }
        let (mut digests, stores) = (self.digests.subscribe(), self.broadcast(&message));
        let spread = async {
            loop {
                let own = digest(self.replica.lock().versions());
                let is_spread = stores.iter().all(|it| self.digests.borrow().get(it) == Some(&own));
                if is_spread || digests.changed().await.is_err() {
                    return;
                }
            }
        };
        let _ = timeout(SPREAD, spread).await;
        Ok(())
    }

    /// Gives the changes of this store their versions, and returns all versions.
    fn stamp(&self, local: Local<'_>) -> Versions {
        let mut replica = self.replica.lock();
        replica.stamp(local.users, self.clock.now().0);
        replica.save(local.users);
        replica.versions().clone()
    }

    fn answer(&self, local: Local<'_>, from: u64, message: UserGossip) {
        let mut own = self.stamp(local);
        let (theirs, is_answer_due) = match message {
            UserGossip::Digest(theirs) => (theirs, false),
            UserGossip::Versions(theirs) => {
                let mut replica = self.replica.lock();
                if let Some(list) = replica.merge(&theirs) {
                    adopt(local, &mut replica, &list);
                    own = replica.versions().clone();
                }
                (digest(&theirs), true)
            }
            _ => return,
        };
        self.digests.send_modify(|digests| _ = digests.insert(from, theirs));
        if theirs != digest(&own) {
            self.send(from, UserGossip::Versions(own));
        } else if is_answer_due {
            self.send(from, UserGossip::Digest(theirs));
        }
    }

    /// Sends a message to the stores that read it, and returns those that are connected.
    fn broadcast(&self, message: &UserGossip) -> Vec<u64> {
        let connected = self.peers.status().into_iter().filter(|it| it.connected).map(|it| it.id);
        let stores: Vec<u64> =
            connected.filter(|it| self.gossip.stores.lock().contains(it)).collect();
        stores.iter().for_each(|store| self.send(*store, message.clone()));
        stores
    }

    fn send(&self, to: u64, message: UserGossip) {
        if message.size_bytes() <= BYTES_MAX {
            // The next digest makes up for a lost message.
            drop(self.peers.send(to, vec![Packet::Users(message)]));
        }
    }
}

fn digest(versions: &Versions) -> u64 {
    let hash = Sha256::digest(serde_json::to_vec(versions).expect("its keys are strings"));
    u64::from_be_bytes(std::array::from_fn(|at| hash[at]))
}
