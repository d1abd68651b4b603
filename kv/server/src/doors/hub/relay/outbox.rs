//! A network for tests, which keeps the messages that a store sends: [`Outbox`].

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use proto::doors::DoorMessage;

use super::{Network, Relay};
use crate::peer::Gossip;

#[derive(Debug, Default)]
pub(in crate::doors::hub) struct Outbox {
    others: BTreeSet<u64>,
    sent: Mutex<Vec<(u64, DoorMessage)>>,
    gossip: Gossip,
}

impl Outbox {
    /// Returns the relay of one among the stores from 1 to `count`, and its outbox.
    pub(in crate::doors::hub) fn relay(store: u64, count: u64) -> (Arc<Relay>, Arc<Outbox>) {
        let others = (1..=count).filter(|it| *it != store).collect();
        let outbox = Arc::new(Outbox { others, ..Outbox::default() });
        (Relay::new(Some(outbox.clone()), store, Default::default()).into(), outbox)
    }

    /// Takes the messages with their receivers.
    pub(in crate::doors::hub) fn take(&self) -> Vec<(u64, DoorMessage)> {
        std::mem::take(&mut self.sent.lock())
    }
}

impl Network for Outbox {
    fn stores(&self) -> BTreeSet<u64> {
        self.others.clone()
    }

    fn is_member(&self, store: u64) -> bool {
        self.others.contains(&store)
    }

    fn send(&self, to: u64, message: DoorMessage) {
        self.sent.lock().push((to, message));
    }

    fn gossip(&self) -> &Gossip {
        &self.gossip
    }
}
