//! The way of messages about users between the connections of a store and its doors: [`Gossip`].

use std::collections::BTreeSet;

use parking_lot::Mutex;
use proto::monitor::UserGossip;
use tokio::sync::mpsc;

/// Maximum number of queued messages. Others are dropped, and sent again.
const QUEUED_MAX: usize = 64;

/// The stores that exchange users, and the messages that they have sent.
#[derive(Debug)]
pub(crate) struct Gossip {
    /// The stores that announced it when this one last connected to them.
    pub(crate) stores: Mutex<BTreeSet<u64>>,
    sender: mpsc::Sender<(u64, UserGossip)>,
    receiver: tokio::sync::Mutex<mpsc::Receiver<(u64, UserGossip)>>,
}

impl Default for Gossip {
    fn default() -> Gossip {
        let (sender, receiver) = mpsc::channel(QUEUED_MAX);
        Gossip { stores: Mutex::default(), sender, receiver: receiver.into() }
    }
}

impl Gossip {
    pub(crate) fn deliver(&self, from: u64, message: UserGossip) {
        let _ = self.sender.try_send((from, message));
    }

    /// Waits for a message, and returns it with its sender.
    pub(crate) async fn receive(&self) -> (u64, UserGossip) {
        self.receiver.lock().await.recv().await.expect("this holds a sender")
    }
}
