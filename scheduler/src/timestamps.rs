//! Timestamps that only grow, whoever leads and whatever the clocks do.
//!
//! ```text
//!            given out        reserved, durable      not reserved
//!  ──────────────────────┬────────────────────────┬───────────────────>
//!                       next                     end
//! ```
//!
//! A timestamp is a number; its upper bits follow the clock. The leader counts up from `next`,
//! never below the present time, and reserves the timestamps up to `end` by saving `end` before it
//! issues them. So one save serves several seconds of requests, and nothing is saved while idle.
//!
//! # Why they never repeat or fall
//!
//! Let a request be answered with `a`, and a later one, sent after that answer, with `b`. Then `a < b`:
//!
//! 1. *Both by the same leader*: `next` only grows.
//! 2. *`a` by an earlier leader than `b`.* Each save replaces the value before it, so all saves form one chain.
//!    The later leader began with a value of that chain that holds or follows every `end` that the earlier one
//!    had saved, since a save of the earlier one after that would have failed. Its first timestamp is that `end`
//!    or more, and `a` is below it.
//! 3. *`a` by a later leader than `b`.* It cannot be: the earlier leader answers only after a linearizable read
//!    that began when it had the request for `b`, and which says that it still leads. But by then the later
//!    leader had answered `a`, so it had saved its generation, and the read would have seen that. A scheduler
//!    that stands alone needs no such read: the lock of its folder keeps a later leader from starting.
//!
//! The clock is in none of these steps. If it jumps back, `next` stays ahead of it, and so it does after a change of
//! leaders, since the new one begins at `end`. Until the clock has caught up, `next` goes at half its pace: locks of
//! transactions expire by the physical part, so it must not stand still. If more than 2^18 are wanted in a millisecond,
//! counting carries into the physical part. All that a wrong clock can do is to move the physical part ahead for good.

use proto::outcome::Time;
use proto::scheduler::{Response, Timestamp};

use crate::error::Error;
use crate::ready::Answer;

/// Largest number of timestamps in one request.
pub(crate) const COUNT_MAX: u32 = 1 << Timestamp::LOGICAL_BITS;

/// Time for which timestamps are reserved.
const WINDOW_MS: u64 = 3000;

/// Longest time between two readings of the clock by which timestamps move that are ahead of it.
const STEP_MS_MAX: u64 = 1000;

/// The latest time that is believed, in the year 3084. It leaves half of all timestamps for a clock that is
/// wrong by a thousand years.
const TIME_MAX_MS: u64 = 1 << 45;

/// A request for timestamps.
#[derive(Clone, Copy, Debug)]
struct Wanted {
    tag: u64,
    count: u32,
}

/// The timestamps of one leadership.
#[derive(Debug)]
pub(crate) struct Timestamps {
    /// The smallest timestamp that is not given out.
    next: Timestamp,
    /// Timestamps below this may be given out.
    end: Timestamp,
    now_ms: u64,
    /// Requests that came after the question in flight was asked.
    new: Vec<Wanted>,
    /// Number of the question in flight whether this process still leads, and the requests that wait for the
    /// answer.
    asked: Option<(u64, Vec<Wanted>)>,
    /// Requests for which that is proven, and which wait for `end` to move.
    proven: Vec<Wanted>,
    /// Number of timestamps that they want.
    proven_count: u64,
}

impl Timestamps {
    /// Begins after all timestamps that earlier leaders may have given out.
    pub(crate) fn new(end: Timestamp, now: Time) -> Timestamps {
        let mut new = Timestamps {
            next: end,
            end,
            now_ms: 0,
            new: Vec::new(),
            asked: None,
            proven: Vec::new(),
            proven_count: 0,
        };
        new.set_time(now);
        new
    }

    /// Returns the `end` that is saved when a leadership begins.
    pub(crate) fn first_end(&self) -> Timestamp {
        let next = self.next.max(Timestamp::of_ms(self.now_ms));
        Timestamp(next.0 + Timestamp::of_ms(WINDOW_MS).0)
    }

    /// Returns the latest timestamp that may have been given out; 0 if there is none.
    pub(crate) fn last(&self) -> Timestamp {
        Timestamp(self.next.0.saturating_sub(1))
    }

    /// Returns the timestamp of the present time. Later ones may be given out already.
    pub(crate) fn now(&self) -> Timestamp {
        Timestamp::of_ms(self.now_ms)
    }

    /// Skips the timestamps up to some time from now.
    pub(crate) fn skip(&mut self, ms: u64) {
        self.next = self.next.max(Timestamp::of_ms(self.now_ms + ms));
    }

    pub(crate) fn set_time(&mut self, now: Time) {
        let before_ms = std::mem::replace(&mut self.now_ms, now.0.min(TIME_MAX_MS));
        let elapsed_ms = self.now_ms.saturating_sub(before_ms);
        // A longer time is a clock that was set.
        if elapsed_ms <= STEP_MS_MAX && self.next > Timestamp::of_ms(self.now_ms) {
            self.next = Timestamp(self.next.0 + Timestamp::of_ms(elapsed_ms).0 / 2);
        }
    }

    pub(crate) fn request(&mut self, tag: u64, count: u32) {
        self.new.push(Wanted { tag, count });
    }

    /// Allocates `count` timestamps and returns the first. It does not check the leadership. Returns `None` if less than
    /// half of [`WINDOW_MS`] would remain before `end`: an ordinary request must then save a new `end`.
    pub(crate) fn take(&mut self, count: u32) -> Option<Timestamp> {
        let first = self.next.max(self.now());
        let following = first.0 + u64::from(count);
        if following + Timestamp::of_ms(WINDOW_MS / 2).0 > self.end.0 {
            return None;
        }
        self.next = Timestamp(following);
        Some(first)
    }

    pub(crate) fn has_work(&self) -> bool {
        !self.new.is_empty() && self.asked.is_none()
    }

    /// Starts a leadership check and returns its number, if requests are waiting and no check is in flight.
    pub(crate) fn ask(&mut self, numbers: &mut u64) -> Option<u64> {
        if !self.has_work() {
            return None;
        }
        *numbers += 1;
        self.asked = Some((*numbers, std::mem::take(&mut self.new)));
        Some(*numbers)
    }

    /// Takes the answer that this process still leads.
    pub(crate) fn confirmed(&mut self, number: u64, answers: &mut Vec<Answer>) {
        if let Some((_, mut wanted)) = self.asked.take_if(|(asked, _)| *asked == number) {
            self.proven_count += wanted.iter().map(|it| u64::from(it.count)).sum::<u64>();
            self.proven.append(&mut wanted);
            self.give(answers);
        }
    }

    /// Takes the report that timestamps up to `end` are reserved.
    pub(crate) fn reserved(&mut self, end: Timestamp, answers: &mut Vec<Answer>) {
        self.end = end;
        self.give(answers);
    }

    /// Answers the requests that are proven, as far as timestamps are reserved.
    fn give(&mut self, answers: &mut Vec<Answer>) {
        if self.proven.is_empty() {
            return;
        }
        self.next = self.next.max(Timestamp::of_ms(self.now_ms));
        let mut given = 0;
        for Wanted { tag, count } in &self.proven {
            let after = Timestamp(self.next.0 + u64::from(*count));
            if after > self.end {
                break;
            }
            answers.push((*tag, Ok(Response::Timestamps { first: self.next, count: *count })));
            self.next = after;
            self.proven_count -= u64::from(*count);
            given += 1;
        }
        self.proven.drain(..given);
    }

    /// Returns a new `end` to save, if timestamps are wanted and less than half of the reserve is left.
    /// `planned` is the end that was saved last, or will be.
    pub(crate) fn wanted_end(&self, planned: Timestamp) -> Option<Timestamp> {
        let is_idle = self.new.is_empty() && self.asked.is_none() && self.proven.is_empty();
        let next = self.next.max(Timestamp::of_ms(self.now_ms)).0 + self.proven_count;
        let left = planned.0.saturating_sub(next);
        let is_short = left < Timestamp::of_ms(WINDOW_MS / 2).0;
        (!is_idle && is_short).then(|| Timestamp(next + Timestamp::of_ms(WINDOW_MS).0))
    }

    /// Refuses all that wait.
    pub(crate) fn end(self) -> impl Iterator<Item = Answer> {
        let asked = self.asked.into_iter().flat_map(|(_, wanted)| wanted);
        let wanted = self.proven.into_iter().chain(asked).chain(self.new);
        wanted.map(|it| (it.tag, Err(Error::NotLeading)))
    }
}
