//! A leader's per-follower state: `nextIndex` and `matchIndex` of the paper (figure 2), and flow control.
//!
//! ```text
//!              accepted                     entries are compacted
//!   Probe  ----------------->  Replicate  ------------------------>  Snapshot
//!     ^  \_____________________________________________________________^  |
//!     |       rejected, unreachable |        accepted (enough), failed    |
//!     +-----------------------------+-------------------------------------+
//! ```
//!
//! - **Probe**: where the logs match is unknown; one message at a time asks.
//! - **Replicate**: entries are sent ahead of the answers, as far as the window allows.
//! - **Snapshot**: a snapshot is on its way; nothing else is sent.

use crate::inflights::Inflights;
use crate::types::{Index, NodeId};

/// A leader's view of one member, itself included.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Progress {
    /// Whose progress this is.
    pub id: NodeId,
    /// The last index known to be durable on the member and equal to ours. Falls only when the
    /// member reports damage.
    pub matched: Index,
    /// The next index to send. Always above `matched`: what is known to match is never sent again.
    pub next: Index,
    /// How entries are sent.
    pub state: ProgressState,
    /// The member was heard in the present check-quorum interval; without check-quorum, in this term.
    pub recent_active: bool,
    /// Nothing is sent until the member answers.
    pub paused: bool,
    /// The highest commit index sent; below `next`. Spares messages that tell nothing new.
    pub sent_commit: Index,
    /// The latest round of heartbeats that the member answered.
    pub round: u64,
    /// Ticks since a snapshot was sent, in [`ProgressState::Snapshot`].
    pub snapshot_age: u32,
    /// The in-flight append messages, in [`ProgressState::Replicate`].
    pub inflights: Inflights,
}

/// How entries are sent to a member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ProgressState {
    /// One message at a time, to find where the logs match.
    Probe,
    /// Pipelined, without waiting for responses.
    Replicate,
    /// Not at all: a snapshot that ends at this index is in flight.
    Snapshot(Index),
}

impl Progress {
    /// Starts a member whose log is unknown, with `next` as the first guess.
    pub fn new(id: NodeId, next: Index) -> Progress {
        Progress {
            id,
            matched: Index(0),
            next: next.max(Index(1)),
            state: ProgressState::Probe,
            recent_active: false,
            paused: false,
            sent_commit: Index(0),
            round: 0,
            snapshot_age: 0,
            inflights: Inflights::default(),
        }
    }

    /// Returns whether nothing may be sent.
    pub fn is_paused(&self) -> bool {
        match self.state {
            ProgressState::Probe | ProgressState::Replicate => self.paused,
            ProgressState::Snapshot(_) => true,
        }
    }

    /// Goes back to probing. After a snapshot, assumes that it was installed.
    pub fn become_probe(&mut self) {
        let next = match self.state {
            ProgressState::Snapshot(pending) => self.matched.max(pending).next(),
            _ => self.matched.next(),
        };
        self.enter(ProgressState::Probe, next);
        self.sent_commit = self.sent_commit.min(next.prev());
    }

    /// Starts pipelining from just after `matched`.
    pub fn become_replicate(&mut self) {
        self.enter(ProgressState::Replicate, self.matched.next());
    }

    /// Enters the `Snapshot` state for a snapshot that ends at `index`, which is also its commit
    /// index.
    pub fn become_snapshot(&mut self, index: Index) {
        self.enter(ProgressState::Snapshot(index), index.next());
        self.sent_commit = index;
        self.snapshot_age = 0;
    }

    fn enter(&mut self, state: ProgressState, next: Index) {
        self.paused = false;
        self.state = state;
        self.next = next;
        self.inflights.reset();
    }

    /// Records that the member's log matches up to `index`. Returns whether `matched` advanced.
    ///
    /// A stale or duplicate response changes nothing. Otherwise keep `next` above `matched`,
    /// without ever lowering it, and clear `paused`.
    pub fn maybe_update(&mut self, index: Index) -> bool {
        // stage 2ab
        if index <= self.matched {
            return false;
        }
        self.matched = index;
        self.next = self.next.max(index.next());
        self.paused = false;
        true
    }

    /// Records the rejection of an append whose `prev` was at `rejected`. `hint` is the last index
    /// that may match. Returns whether this is news, in which case a probe should follow.
    ///
    /// - In `Replicate`, a rejection at or below `matched` is stale. Otherwise `next` goes back to
    ///   just after `matched`.
    /// - In other states, only a rejection of the index just before `next` counts. `next` goes back
    ///   to `rejected` or to just after `hint`, whichever is lower, and `paused` is cleared. If
    ///   `next` does not move, return `false`, or the same probe would repeat for ever.
    ///
    /// `next` must stay above `matched`, and `sent_commit` below `next`.
    pub fn maybe_decrease(&mut self, rejected: Index, hint: Index) -> bool {
        // stage 2ab
        if self.state == ProgressState::Replicate {
            if rejected <= self.matched {
                return false;
            }
            self.next = self.matched.next();
            self.sent_commit = self.sent_commit.min(self.next.prev());
            return true;
        }
        // A probe is a single message, so a rejection of anything else is old.
        if self.next.prev() != rejected {
            return false;
        }
        let next = rejected.min(hint.next()).max(self.matched.next());
        // The follower lacks entries that it acknowledged: the response is stale, or its disk lost durable
        // data. Retrying immediately would loop forever.
        if next == self.next {
            return false;
        }
        self.next = next;
        self.sent_commit = self.sent_commit.min(self.next.prev());
        self.paused = false;
        true
    }

    /// Records that the member holds a damaged entry just after `intact`; returns whether that is new
    /// information, in which case a probe should follow. The member repeats the report until it has a good
    /// copy.
    pub fn damaged_after(&mut self, intact: Index) -> bool {
        let known = match self.state {
            ProgressState::Probe => self.matched <= intact && self.next == intact.next(),
            ProgressState::Replicate => false,
            ProgressState::Snapshot(pending) => pending > intact,
        };
        if !known {
            self.matched = self.matched.min(intact);
            self.enter(ProgressState::Probe, intact.next());
            self.sent_commit = self.sent_commit.min(intact);
        }
        !known
    }

    /// Records that an append with `count` entries and `bytes` was sent.
    ///
    /// - `Replicate` does not wait for the answer. If there were entries, advance `next` past them
    ///   and `Inflights::add` their last index. Pause exactly if the window `is_full` under
    ///   `limits`.
    /// - `Probe` allows one append at a time: pause if it had entries, and leave `next` alone.
    /// - `Snapshot` changes nothing.
    pub fn sent_entries(&mut self, count: usize, bytes: u64, limits: (usize, u64)) {
        // stage 2ab
        match self.state {
            ProgressState::Replicate => {
                if count > 0 {
                    self.next = self.next.plus(count as u64);
                    self.inflights.add(self.next.prev(), bytes);
                }
                // A message into a full window is a probe: an answer must come before another.
                self.paused = self.inflights.is_full(limits);
            }
            ProgressState::Probe => self.paused |= count > 0,
            ProgressState::Snapshot(_) => {}
        }
    }

    /// Returns whether telling the commit index could move the member's own.
    pub fn can_bump_commit(&self, commit: Index) -> bool {
        commit > self.sent_commit && self.sent_commit < self.next.prev()
    }
}
