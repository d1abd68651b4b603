//! Forwarded writes that outlive their leader: [`TrackedWrite`].
//!
//! ```text
//!   write with a ticket ──> responses
//!        ├── refused ──> write without a ticket
//!        └── lost ──> inquiry ──> responses, from a receipt
//!                       ^  ├── unexecuted, and the window is over ──> write with a new ticket
//!                       └──┴── unexecuted so far
//! ```
//!
//! Commands on collections and the commits of scripts are tracked: a client cannot repeat a pop, and the element is gone
//! with a lost answer. See [`crate::raw::ticket`] for how a region handles tickets.

use std::collections::BTreeMap;
use std::sync::Arc;

use mark::mark;
use proto::outcome::{Effect, Outcome, RequestError, Time};
use proto::peer::RegionId;

use crate::cluster::job::{Tracking, Work};
use crate::raw::command::{Chunk, Condition, Write};
use crate::raw::hold::{HoldId, Key};
use crate::raw::ticket::{NoReceipt, Ticket};

/// Milliseconds by which the window of a ticket extends to both sides of the estimated time. A lost write waits that
/// long before it is repeated, which is about as long as an election takes.
const SLACK_MS: u64 = 1000;

/// Maximum number of regions whose offset is remembered.
const OFFSETS_MAX: usize = 1 << 16;

/// Issues tickets, by estimates of the regions' times.
#[derive(Debug, Default)]
pub(super) struct Tickets {
    /// Region time minus this store's time, of regions that have refused a ticket.
    offsets_ms: BTreeMap<RegionId, i64>,
}

/// A write whose outcome is awaited, or inquired about.
#[derive(Debug)]
pub(super) struct TrackedWrite {
    chunk: Arc<Chunk>,
    /// Its first key, and that key's region when it was forwarded.
    key: Key,
    region: RegionId,
    ticket: Ticket,
}

/// The continuation of a tracked write.
#[derive(Debug)]
pub(super) enum Sequel {
    Answer(Outcome),
    /// Its [next request](TrackedWrite::request) is sent at once, or once it has been parked for this region.
    Ask(Option<RegionId>),
    /// The write was not executed, and is sent again.
    Repeat(Tracking),
    /// The region of this key has split, so the write is sent again without a ticket.
    Divided(Key),
}

impl Tickets {
    /// Begins to track a write, if it is of a kind that is tracked.
    pub(super) fn issue(
        &self,
        id: HoldId,
        chunk: &Arc<Chunk>,
        region: RegionId,
        now: Time,
    ) -> Option<TrackedWrite> {
        if chunk.is_read() || chunk.commands.iter().all(|it| it.typed().is_none()) {
            return None;
        }
        let key = chunk.commands[0].keys().into_iter().next()?;
        let time = now.0.saturating_add_signed(self.offsets_ms.get(&region).copied().unwrap_or(0));
        let window = Time(time.saturating_sub(SLACK_MS))..=Time(time).after_ms(SLACK_MS);
        let ticket = Ticket { id, window, is_inquiry: false };
        Some(TrackedWrite { chunk: Arc::clone(chunk), key, region, ticket })
    }

    fn refused(&mut self, region: RegionId, time: Time, now: Time) {
        if self.offsets_ms.len() >= OFFSETS_MAX {
            self.offsets_ms.pop_first();
        }
        self.offsets_ms.insert(region, time.0.checked_signed_diff(now.0).unwrap_or(0));
    }
}

impl TrackedWrite {
    /// Returns the write itself.
    pub(super) fn work(&self) -> Work {
        Work::Commands { chunk: Arc::clone(&self.chunk), encoded: None }
    }

    /// Returns the write or, once that is lost, the inquiry.
    pub(super) fn request(&self) -> (Work, Tracking) {
        let tracking = Tracking::On(Box::new(self.ticket.clone()));
        if !self.ticket.is_inquiry {
            return (self.work(), tracking);
        }
        let (cf, key) = self.key.clone();
        let command = Write::Expect { cf, key, condition: Condition::Always };
        (Chunk::from(vec![command.into()]).into(), tracking)
    }

    /// Handles the outcome of its request.
    pub(super) fn answered(
        &mut self,
        outcome: Outcome,
        tickets: &mut Tickets,
        now: Time,
    ) -> Sequel {
        match (outcome.as_deref().map(NoReceipt::decode), self.ticket.is_inquiry) {
            (Err(error), false) if error.effect() == Effect::Unknown => {
                self.ticket.is_inquiry = true;
                Sequel::Ask(None)
            }
            (Ok(None) | Err(_), false) => Sequel::Answer(outcome),
            (Ok(Some(NoReceipt::Unexecuted(time))), false) => {
                mark!("a write misses the window of its ticket");
                tickets.refused(self.region, time, now);
                Sequel::Repeat(Tracking::Off)
            }
            (Ok(Some(NoReceipt::Divided)), false) => Sequel::Divided(self.key.clone()),
            (Ok(None), true) => {
                mark!("a lost write is answered from a receipt");
                Sequel::Answer(outcome)
            }
            (Ok(Some(NoReceipt::Unexecuted(time))), true) if time > *self.ticket.window.end() => {
                mark!("a lost write was not executed, and is repeated");
                Sequel::Repeat(Tracking::Allowed)
            }
            (Ok(Some(NoReceipt::Unexecuted(_))), true) => Sequel::Ask(Some(self.region)),
            _ => {
                let reason = "the leader did not answer, and no other store could tell".to_owned();
                Sequel::Answer(Err(RequestError::Undetermined(reason)))
            }
        }
    }
}
