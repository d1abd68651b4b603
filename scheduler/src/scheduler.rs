//! The interface: inputs are calls, output is a [`Ready`].

use bytes::Bytes;
use proto::monitor::{Query, Report};
use proto::outcome::Time;
use proto::scheduler::{Config, Request, Timestamp};
use rand::SeedableRng as _;
use rand::rngs::SmallRng;

use crate::error::{DecodeError, Error};
use crate::leadership::Leadership;
use crate::options::Options;
use crate::ready::{Answer, Notice, Ready};
use crate::state::State;

/// A scheduler. Of all that a cluster has one leads, and the others are idle.
///
/// After each call, or after several, the shell takes [`Scheduler::ready`] if there is one, and does what it
/// says.
#[derive(Debug)]
pub struct Scheduler {
    options: Options,
    rng: SmallRng,
    now: Time,
    /// Number of saves and questions so far, which is never reset: a late report meets nothing.
    numbers: u64,
    leadership: Option<Box<Leadership>>,
    /// Answers and events of a scheduler that does not lead.
    answers: Vec<Answer>,
    notices: Vec<Notice>,
}

impl Scheduler {
    /// Creates an idle scheduler, which refuses all requests with [`Error::NotLeading`]. The seed must differ
    /// from process to process and from start to start.
    #[must_use]
    pub fn new(options: Options, seed: u64) -> Scheduler {
        Scheduler {
            options,
            rng: SmallRng::seed_from_u64(seed),
            now: Time(0),
            numbers: 0,
            leadership: None,
            answers: Vec::new(),
            notices: Vec::new(),
        }
    }

    /// Begins to lead. `stored` is the value that is saved now; `None` if nothing has ever been
    /// saved. Call [`Scheduler::set_time`] before. The first save is that of a new generation, and
    /// no request is answered before it is done. If it already leads, it resigns first.
    ///
    /// # Errors
    /// The value cannot be read. The scheduler stays idle.
    pub fn lead(&mut self, stored: Option<Bytes>) -> Result<(), DecodeError> {
        self.resign();
        let state = match &stored {
            Some(stored) => State::decode(stored)?,
            None => State::new(self.options.config.clone()),
        };
        let rng = SmallRng::from_rng(&mut self.rng);
        let new = Leadership::new(state, stored, self.now, rng, self.numbers);
        self.leadership = Some(Box::new(new));
        Ok(())
    }

    /// Ceases to lead. All requests that wait are answered with [`Error::NotLeading`].
    pub fn resign(&mut self) {
        if let Some(leadership) = self.leadership.take() {
            self.answers.extend(leadership.end());
            self.notices.push(Notice::Resigned);
        }
    }

    /// Whether it leads: from [`Scheduler::lead`] until it resigns, or learns that another scheduler leads.
    #[must_use]
    pub fn is_leading(&self) -> bool {
        self.leadership.is_some()
    }

    /// Returns the id of the cluster while this scheduler leads: 0 until a store has registered. A shell must give out
    /// no timestamps until then, since the folder may be an empty replacement for that of a running cluster.
    #[must_use]
    pub fn cluster(&self) -> Option<u64> {
        self.leadership.as_ref().map(|leadership| leadership.cluster())
    }

    /// Returns the configuration of the cluster while this scheduler leads.
    #[must_use]
    pub fn config(&self) -> Option<&Config> {
        self.leadership.as_deref().map(Leadership::config)
    }

    /// Sets the time of the wall clock, which timestamps follow. It may jump in both directions.
    pub fn set_time(&mut self, now: Time) {
        self.now = now;
        if let Some(leadership) = &mut self.leadership {
            leadership.set_time(now);
        }
    }

    /// Lets time pass, by a clock that never jumps. Time-outs depend on it, and placement is checked here:
    /// call it every 100 ms or so.
    pub fn tick(&mut self, elapsed_ms: u64) {
        if let Some(leadership) = &mut self.leadership {
            leadership.tick(elapsed_ms);
        }
    }

    /// Takes a request. Its answer comes with the same tag in some later [`Ready::answers`].
    pub fn request(&mut self, tag: u64, request: Request) {
        match &mut self.leadership {
            Some(leadership) => leadership.request(tag, request),
            None => self.answers.push((tag, Err(Error::NotLeading))),
        }
    }

    /// Returns the first of `count` timestamps at once, without checking that it still leads. Call it only if no other
    /// scheduler can lead while this process runs. After `None`, use [`Scheduler::request`].
    pub fn timestamps_alone(&mut self, count: u32) -> Option<Timestamp> {
        self.leadership.as_mut()?.take_timestamps(count)
    }

    /// Answers a query of the monitoring API at once, since none depends on a save.
    ///
    /// # Errors
    /// [`Error::NotLeading`], or the refusal of a store's pulse.
    pub fn query(&mut self, query: Query) -> Result<Report, Error> {
        self.leadership.as_mut().ok_or(Error::NotLeading)?.query(query)
    }

    /// Reports the result of [`Ready::save`]: whether the value is stored, or a new leader has
    /// saved another one since. If the outcome is unknown, retry the save or read the value.
    pub fn saved(&mut self, number: u64, is_ours: bool) {
        match &mut self.leadership {
            Some(leadership) if is_ours => leadership.saved(number),
            _ => self.lose(number),
        }
    }

    /// Reports the answer to [`Ready::confirm`]: whether this process led when the question was asked, or
    /// later.
    pub fn confirmed(&mut self, number: u64, is_leading: bool) {
        match &mut self.leadership {
            Some(leadership) if is_leading => leadership.confirmed(number),
            _ => self.lose(number),
        }
    }

    /// Reports the result of [`Ready::collect`]: the safe point that it reached, or why it failed.
    pub fn collected(&mut self, result: Result<Timestamp, String>) {
        if let Some(leadership) = &mut self.leadership {
            leadership.collector.ended(result);
        }
    }

    /// Whether [`Scheduler::ready`] returns any work.
    #[must_use]
    pub fn has_ready(&self) -> bool {
        let is_idle = self.answers.is_empty() && self.notices.is_empty();
        !is_idle || self.leadership.as_ref().is_some_and(|it| it.has_ready())
    }

    /// Returns the work for the shell.
    pub fn ready(&mut self) -> Ready {
        let mut ready = match &mut self.leadership {
            Some(leadership) => leadership.ready(&mut self.numbers),
            None => Ready::default(),
        };
        ready.answers.splice(0..0, self.answers.drain(..));
        ready.notices.splice(0..0, self.notices.drain(..));
        ready
    }

    /// Resigns if a report that another scheduler leads is about the present leadership, and not an earlier one.
    fn lose(&mut self, number: u64) {
        if self.leadership.as_ref().is_some_and(|it| it.has_asked(number)) {
            self.resign();
        }
    }
}
