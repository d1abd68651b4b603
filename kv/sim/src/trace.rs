//! The trace of a run: always a hash, and optionally a list of events.

use crate::network::Place;
use crate::queue::Micros;
use crate::random::mix;

/// The most events that are kept; older ones are forgotten.
const EVENTS_MAX: usize = 20_000;

/// Something that happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Happened {
    /// The time of the event.
    pub at: Micros,
    /// The event.
    pub what: What,
}

/// A traced event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum What {
    /// A message was delivered or lost.
    Message {
        /// The sender.
        from: Place,
        /// The receiver.
        to: Place,
        /// When it was sent.
        sent: Micros,
        /// Whether it arrived.
        arrived: bool,
        /// A summary of the message.
        text: String,
    },
    /// Something at one place.
    Note {
        /// The store or client.
        place: Place,
        /// Whether it is a fault, or an end of one.
        fault: bool,
        /// The description.
        text: String,
    },
    /// Something that concerns all.
    All {
        /// The description.
        text: String,
    },
}

/// A record of a run.
#[derive(Debug)]
pub struct Trace {
    hash: u64,
    /// `None` if only the hash is kept.
    events: Option<Vec<Happened>>,
    forgotten: usize,
}

impl Trace {
    /// An empty record.
    #[must_use]
    pub fn new(keeps: bool) -> Trace {
        Trace { hash: 0, events: keeps.then(Vec::new), forgotten: 0 }
    }

    /// Mixes numbers into the hash.
    pub fn count(&mut self, numbers: &[u64]) {
        self.hash = numbers.iter().fold(self.hash, |hash, number| mix(hash, *number));
    }

    /// The hash of all that was counted: equal for equal runs.
    #[must_use]
    pub fn hash(&self) -> u64 {
        self.hash
    }

    /// Adds an event, if events are wanted.
    pub fn add(&mut self, at: Micros, what: impl FnOnce() -> What) {
        let Some(events) = &mut self.events else { return };
        if events.len() >= 2 * EVENTS_MAX {
            events.drain(..EVENTS_MAX);
            self.forgotten += EVENTS_MAX;
        }
        events.push(Happened { at, what: what() });
    }

    /// The events that are kept, in order.
    #[must_use]
    pub fn events(&self) -> &[Happened] {
        self.events.as_deref().unwrap_or_default()
    }

    /// Returns the number of older events dropped.
    #[must_use]
    pub fn forgotten(&self) -> usize {
        self.forgotten
    }
}
