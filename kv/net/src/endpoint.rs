//! A node without IO: [`Endpoint`]. Packets and ticks go in, handlers run, packets come out.
//!
//! A packet reaches a handler only if it is authentic, comes from the newest incarnation of its sender, has
//! a new sequence number, and names this incarnation of the receiver. The last rule defeats replays after a
//! restart, when the sequence numbers are forgotten. Nodes learn incarnations from heartbeats:
//!
//! ```text
//!  A ── heartbeat (A's incarnation, none) ──> B
//!  A <─ heartbeat (B's, A's) ──────────────── B     A: B is up
//!  A ── heartbeat (A's, B's) ───────────────> B     B: A is up
//! ```

use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::Bytes;

use crate::contact::{Contact, Window};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::keyring::Route;
use crate::options::Options;
use crate::packet::{Head, Kind, Packet};
use crate::router::{Event, Router};
use crate::transport::STRANGER;

/// A node as a state machine. [`Node`](crate::Node) drives it with sockets and a clock,
/// [`Simulation`](crate::Simulation) from a seed.
pub struct Endpoint<S> {
    state: S,
    router: Router<S>,
    context: Context<S>,
}

impl<S> Endpoint<S> {
    /// Creates a node with the state and the handlers of its protocol.
    ///
    /// # Errors
    /// [`Error::DuplicateOpcode`], and those of [`Options::validate`].
    pub fn new(options: Options, state: S, mut router: Router<S>) -> Result<Endpoint<S>> {
        options.validate()?;
        match router.conflict.take() {
            Some(error) => Err(error),
            None => Ok(Endpoint { state, router, context: Context::new(options) }),
        }
    }

    /// Returns the state of the protocol.
    pub fn state(&self) -> &S {
        &self.state
    }

    /// Returns the context.
    pub fn context(&self) -> &Context<S> {
        &self.context
    }

    /// Runs a function in the place of a handler.
    pub fn with<T>(&mut self, action: impl FnOnce(&mut S, &mut Context<S>) -> T) -> T {
        let result = action(&mut self.state, &mut self.context);
        self.dispatch_local();
        result
    }

    /// Handles bytes that claim to be a packet of the node `from`.
    pub fn receive(&mut self, from: u64, bytes: Bytes) {
        let Some(packet) = self.authenticate(from, bytes) else {
            self.context.counters.rejected += 1;
            return;
        };
        if self.admit(from, &packet.head) {
            self.dispatch(from, packet);
        } else if packet.head.receiver_incarnation != 0 {
            self.context.counters.stale += 1;
        }
        self.dispatch_local();
    }

    /// Advances time: sends heartbeats, detects failures, and ends overdue requests.
    pub fn tick(&mut self) {
        self.context.ticks += 1;
        let (now, down_ticks) = (self.context.ticks, u64::from(self.context.options.down_ticks));
        for id in self.context.contacts.keys().copied().collect::<Vec<_>>() {
            // Also to a node that is down, or two that suspect each other would do so for ever.
            self.context.heartbeat(id);
            if self.contact(id).heard.take_if(|heard| now - *heard > down_ticks).is_some() {
                self.notify(Event::Down(id));
            }
        }
        while let Some((&number, request)) = self.context.requests.first_key_value()
            && request.deadline < now
        {
            let reason = format!("node {} has sent none in time", request.to);
            self.complete(number, Err(Error::Unanswered(reason)));
        }
        self.notify(Event::Tick);
        self.dispatch_local();
    }

    /// Takes the packets to send, each with its receiver. The driver must take them after each other call.
    pub fn take_outgoing(&mut self) -> Vec<(u64, Packet)> {
        std::mem::take(&mut self.context.outgoing)
    }

    /// Answers the request of a stranger; `None` if it is no packet.
    pub(crate) fn answer_stranger(&mut self, bytes: Bytes) -> Option<Packet> {
        let packet = Packet::decode(bytes)?;
        let result = match self.context.options.keyring.is_empty() {
            true => self.handle(STRANGER, &packet),
            false => Err(Error::invalid("a node with a keyring answers no strangers")),
        };
        self.dispatch_local();
        Some(packet.answer(result))
    }

    fn authenticate(&self, from: u64, bytes: Bytes) -> Option<Packet> {
        let options = &self.context.options;
        let packet = Packet::decode(bytes).filter(|_| self.context.contacts.contains_key(&from))?;
        let route = Route { cluster: options.cluster_id, from, to: options.id };
        Some(Packet { body: options.keyring.open(route, &packet.head, packet.body)?, ..packet })
    }

    /// Decides whether an authentic packet is fresh. Only a fresh one is a sign of life.
    fn admit(&mut self, from: u64, head: &Head) -> bool {
        let (now, own) = (self.context.ticks, self.context.options.incarnation);
        let contact = self.contact(from);
        if head.incarnation > contact.incarnation {
            (contact.incarnation, contact.window) = (head.incarnation, Window::default());
            if contact.heard.take().is_some() {
                self.notify(Event::Down(from));
            }
            self.context.heartbeat(from);
        }
        let contact = self.contact(from);
        let is_fresh = head.incarnation == contact.incarnation
            && head.receiver_incarnation == own
            && contact.window.admit(head.sequence);
        if is_fresh && contact.heard.replace(now).is_none() {
            self.notify(Event::Up(from));
        }
        is_fresh
    }

    fn dispatch(&mut self, from: u64, packet: Packet) {
        match packet.head.kind {
            Kind::Heartbeat => {}
            Kind::Message => drop(self.handle(from, &packet)),
            Kind::Request => {
                let answer = packet.answer(self.handle(from, &packet));
                self.context.post(from, answer);
            }
            Kind::Answer | Kind::Failure => {
                let number = packet.head.request;
                if self.context.requests.get(&number).is_some_and(|it| it.to == from) {
                    self.complete(number, Ok(packet));
                }
            }
        }
    }

    /// Handles what this node has sent to itself.
    fn dispatch_local(&mut self) {
        while let Some(packet) = self.context.local.pop_front() {
            self.dispatch(self.context.id(), packet);
        }
    }

    fn handle(&mut self, from: u64, packet: &Packet) -> Result<Bytes> {
        let route = || self.router.route(&mut self.state, &mut self.context, from, packet);
        let result = isolate(route).unwrap_or_else(|| Err(Error::invalid("its handler panicked")));
        let counters = &mut self.context.counters;
        match &result {
            Ok(_) => counters.handled += 1,
            Err(error) => {
                counters.failed += 1;
                // Ever more rarely, since the sender decides how often it happens.
                if counters.failed.is_power_of_two() {
                    log::warn!("a message is not handled"; "from" => from,
                        "reason" => error.to_string(), "so_far" => counters.failed);
                }
            }
        }
        result
    }

    fn complete(&mut self, number: u64, answer: Result<Packet>) {
        if let Some(request) = self.context.requests.remove(&number) {
            isolate(|| (request.then)(&mut self.state, &mut self.context, answer));
        }
    }

    fn notify(&mut self, event: Event) {
        isolate(|| (self.router.on_event)(&mut self.state, &mut self.context, event));
    }

    fn contact(&mut self, id: u64) -> &mut Contact {
        self.context.contacts.get_mut(&id).expect("packets of unknown nodes are rejected")
    }
}

/// Runs code of the user; `None` if it panics, which the panic hook has reported.
fn isolate<T>(handler: impl FnOnce() -> T) -> Option<T> {
    catch_unwind(AssertUnwindSafe(handler)).ok()
}
