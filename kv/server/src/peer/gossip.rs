//! The way of messages between the connections of a store and its doors: [`Gossip`].

use std::collections::BTreeSet;

use parking_lot::Mutex;
use proto::doors::DoorMessage;
use proto::monitor::UserGossip;
use tokio::sync::mpsc;

use super::Releases;

/// Maximum number of queued messages about users. Others are dropped, and sent again.
const USERS_MAX: usize = 64;

/// Maximum number of queued messages of Redis doors. Their senders wait for the answers to the large ones.
const DOORS_MAX: usize = 1 << 16;

/// What other stores read, and the messages that they have sent.
#[derive(Debug)]
pub(crate) struct Gossip {
    /// The stores that announced users when this one last connected to them.
    pub(crate) stores: Mutex<BTreeSet<u64>>,
    pub(crate) releases: Releases,
    pub(crate) users: Queue<UserGossip>,
    pub(crate) doors: Queue<DoorMessage>,
}

/// Messages with their senders.
#[derive(Debug)]
pub(crate) struct Queue<T> {
    sender: mpsc::Sender<(u64, T)>,
    receiver: tokio::sync::Mutex<mpsc::Receiver<(u64, T)>>,
}

impl Gossip {
    /// Begins with what a data folder knows of the other stores.
    pub(crate) fn open(folder: &std::path::Path) -> std::io::Result<Gossip> {
        Ok(Gossip { releases: Releases::open(folder)?, ..Gossip::default() })
    }
}

impl Default for Gossip {
    fn default() -> Gossip {
        let (users, doors) = (Queue::new(USERS_MAX), Queue::new(DOORS_MAX));
        Gossip { stores: Mutex::default(), releases: Releases::default(), users, doors }
    }
}

impl<T> Queue<T> {
    fn new(len_max: usize) -> Queue<T> {
        let (sender, receiver) = mpsc::channel(len_max);
        Queue { sender, receiver: receiver.into() }
    }

    /// Queues a message, unless the queue is full.
    pub(crate) fn deliver(&self, from: u64, message: T) {
        let _ = self.sender.try_send((from, message));
    }

    /// Waits for a message.
    pub(crate) async fn receive(&self) -> (u64, T) {
        self.receiver.lock().await.recv().await.expect("this holds a sender")
    }
}
