//! The means of a handler to send: [`Context`].

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use crate::contact::Contact;
use crate::error::{Error, Result};
use crate::keyring::{Keyring, Route};
use crate::message::{Message, Request, encode};
use crate::options::Options;
use crate::packet::{Kind, Packet};

/// Maximum number of requests in flight, and of messages that a node has queued for itself.
const WAITING_MAX: usize = 1 << 16;

/// The node as its handlers see it. `S` is the state of the protocol.
pub struct Context<S> {
    pub(crate) options: Options,
    pub(crate) contacts: BTreeMap<u64, Contact>,
    pub(crate) counters: Counters,
    pub(crate) ticks: u64,
    /// Packets for other nodes, which the driver takes after each call.
    pub(crate) outgoing: Vec<(u64, Packet)>,
    /// Packets for this node.
    pub(crate) local: VecDeque<Packet>,
    /// Requests in flight by number, which is also the order of their deadlines.
    pub(crate) requests: BTreeMap<u64, InFlight<S>>,
    last_request: u64,
}

/// A request that waits for its answer.
pub(crate) struct InFlight<S> {
    pub(crate) to: u64,
    /// Last tick at which it still waits.
    pub(crate) deadline: u64,
    pub(crate) then: Callback<S>,
}

type Callback<S> = Box<dyn FnOnce(&mut S, &mut Context<S>, Result<Packet>) + Send>;

/// Counters of a node's messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Messages and requests that a handler has completed.
    pub handled: u64,
    /// Those without a handler, that could not be decoded, or whose handler panicked.
    pub failed: u64,
    /// Packets that were malformed, not authentic, or from an unknown node.
    pub rejected: u64,
    /// Authentic packets that were received before, or belong to an earlier incarnation of either side.
    pub stale: u64,
    /// Packets that were not sent: too large, or for a node that has never been heard.
    pub unsent: u64,
}

impl<S> Context<S> {
    pub(crate) fn new(options: Options) -> Context<S> {
        let others = options.members.keys().filter(|id| **id != options.id);
        Context {
            contacts: others.map(|id| (*id, Contact::default())).collect(),
            options,
            counters: Counters::default(),
            ticks: 0,
            outgoing: Vec::new(),
            local: VecDeque::new(),
            requests: BTreeMap::new(),
            last_request: 0,
        }
    }

    /// Returns the id of this node.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.options.id
    }

    /// Returns the ids of all nodes in order, this one too.
    #[must_use]
    pub fn members(&self) -> Vec<u64> {
        self.options.members.keys().copied().collect()
    }

    /// Returns the number of ticks since the start.
    #[must_use]
    pub fn ticks(&self) -> u64 {
        self.ticks
    }

    /// Whether the failure detector considers a node up. It can err either way.
    #[must_use]
    pub fn is_up(&self, node: u64) -> bool {
        node == self.id() || self.contacts.get(&node).is_some_and(|it| it.heard.is_some())
    }

    /// Returns the counters.
    #[must_use]
    pub fn counters(&self) -> Counters {
        self.counters
    }

    /// Returns the keys, to rotate or revoke one. Changes apply from the next packet on.
    pub fn keyring(&mut self) -> &mut Keyring {
        &mut self.options.keyring
    }

    /// Sends a message, which arrives at most once. A node may send to itself.
    pub fn send<M: Message>(&mut self, to: u64, message: &M) {
        self.multicast([to], message);
    }

    /// Sends a message to several nodes, and encodes it once.
    pub fn multicast<M: Message>(&mut self, to: impl IntoIterator<Item = u64>, message: &M) {
        match encode(message) {
            Ok(body) => {
                let packet = Packet::new(Kind::Message, M::OPCODE, 0, body);
                to.into_iter().for_each(|to| self.post(to, packet.clone()));
            }
            Err(error) => {
                self.counters.unsent += 1;
                log::error!("a message is dropped"; "error" => error.to_string());
            }
        }
    }

    /// Sends a request. `then` runs once, like a handler, with the answer or the reason why there is none.
    ///
    /// # Errors
    /// [`Error::Invalid`] and [`Error::Unavailable`]; `then` does not run.
    pub fn request<R: Request>(
        &mut self,
        to: u64,
        request: &R,
        then: impl FnOnce(&mut S, &mut Context<S>, Result<R::Answer>) + Send + 'static,
    ) -> Result<()> {
        if self.requests.len() >= WAITING_MAX {
            return Err(Error::Unavailable(to));
        }
        self.last_request += 1;
        let number = self.last_request;
        self.try_post(to, Packet::new(Kind::Request, R::OPCODE, number, encode(request)?))?;
        let then: Callback<S> = Box::new(|state, context, packet| {
            then(state, context, packet.and_then(Packet::into_answer));
        });
        let deadline = self.ticks + u64::from(self.options.request_ticks);
        self.requests.insert(number, InFlight { to, deadline, then });
        Ok(())
    }

    pub(crate) fn heartbeat(&mut self, to: u64) {
        self.post(to, Packet::new(Kind::Heartbeat, 0, 0, Bytes::new()));
    }

    /// Queues a packet, or counts it as unsent.
    pub(crate) fn post(&mut self, to: u64, packet: Packet) {
        if self.try_post(to, packet).is_err() {
            self.counters.unsent += 1;
        }
    }

    /// Numbers, seals and queues a packet.
    pub(crate) fn try_post(&mut self, to: u64, mut packet: Packet) -> Result<()> {
        if to == self.id() && self.local.len() < WAITING_MAX {
            self.local.push_back(packet);
            return Ok(());
        }
        let is_heartbeat = packet.head.kind == Kind::Heartbeat;
        let contact = self.contacts.get_mut(&to).filter(|it| it.incarnation > 0 || is_heartbeat);
        let contact = contact.ok_or(Error::Unavailable(to))?;
        contact.sent += 1;
        packet.head.sequence = contact.sent;
        packet.head.receiver_incarnation = contact.incarnation;
        packet.head.incarnation = self.options.incarnation;
        let route = Route { cluster: self.options.cluster_id, from: self.id(), to };
        self.options.keyring.seal(route, &mut packet)?;
        self.outgoing.push((to, packet));
        Ok(())
    }
}
