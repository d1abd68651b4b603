//! Saves of the durable state, and the answers that wait for them.
//!
//! ```text
//!  change 1   change 2   change 3   change 4
//!     └── save 7 ──┘          └── waits ──┘
//!     answers of 1 and 2      answers of 3 and 4
//!     leave with its report   leave after save 8
//! ```
//!
//! At most one save is in flight; changes made meanwhile go into the next. An answer is sent only once all
//! changes that preceded it are saved. So clients never see state that the next leader lacks.

use std::collections::VecDeque;

use bytes::Bytes;
use proto::scheduler::{Response, Timestamp};

use crate::error::Error;
use crate::ready::{Answer, Save};
use crate::state::State;

/// The durable state and its saves.
#[derive(Debug)]
pub(crate) struct Saving {
    state: State,
    /// The value that was saved last.
    stored: Option<Bytes>,
    in_flight: Option<InFlight>,
    /// Whether the state differs from the value that was saved last or is being saved.
    is_due: bool,
    /// Number of changes on which answers depend.
    changes: u64,
    /// Number of those changes that are durable.
    saved: u64,
    /// Answers with the number of changes that they wait for, ascending.
    waiting: VecDeque<(u64, Answer)>,
    /// Answers that are ready to send.
    answers: Vec<Answer>,
}

#[derive(Debug)]
struct InFlight {
    number: u64,
    after: Bytes,
    changes: u64,
    timestamps_end: Timestamp,
}

impl Saving {
    /// Begins with the state of the last leader, and the value in which it was stored.
    pub(crate) fn new(state: State, stored: Option<Bytes>) -> Saving {
        Saving {
            state,
            stored,
            in_flight: None,
            is_due: false,
            changes: 0,
            saved: 0,
            waiting: VecDeque::new(),
            answers: Vec::new(),
        }
    }

    pub(crate) fn state(&self) -> &State {
        &self.state
    }

    /// Changes the state. All later answers wait until that is durable.
    pub(crate) fn change(&mut self) -> &mut State {
        self.changes += 1;
        self.reserve()
    }

    /// Changes something in the state on which no answer depends, unless its giver knows when it is durable.
    pub(crate) fn reserve(&mut self) -> &mut State {
        self.is_due = true;
        &mut self.state
    }

    /// Answers a request as soon as all changes so far are durable.
    pub(crate) fn answer(&mut self, tag: u64, result: Result<Response, Error>) {
        if self.saved == self.changes {
            self.answers.push((tag, result));
        } else {
            self.waiting.push_back((self.changes, (tag, result)));
        }
    }

    /// Whether there is a save to begin or an answer that can leave.
    pub(crate) fn has_work(&self) -> bool {
        !self.answers.is_empty() || (self.is_due && self.in_flight.is_none())
    }

    /// Returns the next save, if there is something to save and nothing in flight.
    pub(crate) fn next(&mut self, numbers: &mut u64) -> Option<Save> {
        if !self.is_due || self.in_flight.is_some() {
            return None;
        }
        self.is_due = false;
        self.state.saves += 1;
        *numbers += 1;
        let after = self.state.encode();
        self.in_flight = Some(InFlight {
            number: *numbers,
            after: after.clone(),
            changes: self.changes,
            timestamps_end: self.state.timestamps_end,
        });
        Some(Save { number: *numbers, before: self.stored.clone(), after })
    }

    /// Releases what waits for a save that is done. Returns the end of the timestamps that may be given out
    /// now, or `None` if that save is not in flight.
    pub(crate) fn saved(&mut self, number: u64) -> Option<Timestamp> {
        let done = self.in_flight.take_if(|it| it.number == number)?;
        self.stored = Some(done.after);
        self.saved = done.changes;
        while let Some((_, answer)) = self.waiting.pop_front_if(|(change, _)| *change <= self.saved)
        {
            self.answers.push(answer);
        }
        Some(done.timestamps_end)
    }

    pub(crate) fn take_answers(&mut self) -> Vec<Answer> {
        std::mem::take(&mut self.answers)
    }

    /// Ends the saves. Returns the answers that could leave already, and a refusal for each that waits.
    pub(crate) fn end(self) -> impl Iterator<Item = Answer> {
        let refused = self.waiting.into_iter().map(|(_, (tag, _))| (tag, Err(Error::NotLeading)));
        self.answers.into_iter().chain(refused)
    }
}
