//! Connections between stores, as seen by the dialing side: [`Links`].
//!
//! ```text
//!   start, heal ──> Connect ──> up ──> crash, cut ──> Disconnect, some time later ──> Connect ...
//! ```
//!
//! Without a connection, a message is not sent, and its sender may or may not be notified. With one, it can
//! still be lost.

use std::collections::BTreeMap;

use rand::RngExt;

use super::{Event, World};
use crate::network::Place;
use crate::outcome::Failure;
use crate::process::Process;
use crate::queue::{MILLI, SECOND};
use crate::trace::What;

/// The established connections.
#[derive(Debug, Default)]
pub(super) struct Links {
    up: BTreeMap<(Place, Place), Link>,
    made: u64,
}

/// A connection that the dialing side considers up.
#[derive(Clone, Copy, Debug)]
struct Link {
    number: u64,
    /// The life of the store at the other end when it was made.
    life: u32,
}

impl Links {
    pub(super) fn is_up(&self, from: Place, to: Place) -> bool {
        self.up.contains_key(&(from, to))
    }
}

impl<P: Process> World<'_, P> {
    /// A store starts: it connects to others, and they to it.
    pub(super) fn connect_all(&mut self, store: Place) {
        if !P::has_links() {
            return;
        }
        self.links.up.retain(|(from, _), _| *from != store);
        for other in (1..=self.scenario.stores).filter(|other| *other != store) {
            for (from, to) in [(store, other), (other, store)] {
                let delay = self.chance.random_range(0..30 * MILLI);
                self.queue.add(delay, Event::Connect { from, to });
            }
        }
    }

    /// A store tries to connect to another one; again later if that does not work.
    pub(super) fn connect(&mut self, from: Place, to: Place) -> Result<(), Failure> {
        let now = self.queue.now();
        let (one, other) = (&self.stores[&from], &self.stores[&to]);
        if one.program.is_none() || other.lost {
            return Ok(());
        }
        let (clock, paused) = (one.clock.read(now), one.paused_until > now);
        if let Some(link) = self.links.up.get(&(from, to)).copied() {
            // It has not noticed yet that the other one was down.
            return match link.life == other.life {
                true => Ok(()),
                false => self.disconnect(from, to, link.number),
            };
        }
        if paused || other.program.is_none() || self.network.is_cut(from, to) {
            let delay = self.chance.random_range(100 * MILLI..400 * MILLI);
            self.queue.add(delay, Event::Connect { from, to });
            return Ok(());
        }
        self.links.made += 1;
        let link = Link { number: self.links.made, life: other.life };
        self.links.up.insert((from, to), link);
        self.with(from, |program| program.connected(to, clock))
    }

    /// A store notices that a connection is lost.
    pub(super) fn disconnect(&mut self, from: Place, to: Place, link: u64) -> Result<(), Failure> {
        let now = self.queue.now();
        if self.links.up.get(&(from, to)).is_none_or(|it| it.number != link) {
            return Ok(());
        }
        let it = &self.stores[&from];
        let (clock, wait) = (it.clock.read(now), it.paused_until.saturating_sub(now));
        if wait > 0 {
            self.queue.add(wait, Event::Disconnect { from, to, link });
            return Ok(());
        }
        self.links.up.remove(&(from, to));
        let delay = self.chance.random_range(MILLI..100 * MILLI);
        self.queue.add(delay, Event::Connect { from, to });
        self.trace.add(now, || What::All { text: format!("{from} has no connection to {to}") });
        self.with(from, |program| program.disconnected(to, clock))
    }

    /// The other end of connections is gone: those who have one notice, sooner or later.
    pub(super) fn break_links_to(&mut self, store: Place) {
        for other in (1..=self.scenario.stores).filter(|other| *other != store) {
            self.break_link(other, store);
        }
        self.links.up.retain(|(from, _), _| *from != store);
    }

    /// Two stores cannot hear each other: the connections break, or wait until they can.
    pub(super) fn break_cut_links(&mut self) {
        for from in 1..=self.scenario.stores {
            for to in 1..=self.scenario.stores {
                if self.network.is_cut(from, to) && self.chance.random_bool(0.5) {
                    self.break_link(from, to);
                }
            }
        }
    }

    fn break_link(&mut self, from: Place, to: Place) {
        let Some(Link { number: link, .. }) = self.links.up.get(&(from, to)).copied() else {
            return;
        };
        let longest = [MILLI, 100 * MILLI, SECOND][self.chance.random_range(0..3)];
        let delay = self.chance.random_range(0..=longest);
        self.queue.add(delay, Event::Disconnect { from, to, link });
    }

    /// Drops a message that has no connection, and sometimes notifies the sender.
    pub(super) fn do_not_send(&mut self, from: Place, to: Place, message: P::Message) {
        if self.chance.random_bool(0.5) {
            let (life, delay) = (self.stores[&from].life, self.chance.random_range(0..5 * MILLI));
            self.queue.add(delay, Event::Unsent { from, life, to, message });
        }
    }

    /// A store is told that a message was not sent.
    pub(super) fn unsent(
        &mut self,
        from: Place,
        life: u32,
        to: Place,
        message: P::Message,
    ) -> Result<(), Failure> {
        let now = self.queue.now();
        let it = &self.stores[&from];
        if it.life != life {
            return Ok(());
        }
        let wait = it.paused_until.saturating_sub(now);
        if wait > 0 {
            self.queue.add(wait, Event::Unsent { from, life, to, message });
            return Ok(());
        }
        let clock = it.clock.read(now);
        self.with(from, |program| program.unsent(to, message, clock))
    }
}
