//! The interface between the world and a store's program: the trait [`Process`].
//!
//! A program has no thread, clock or socket. Whatever it wants done comes out of
//! [`Process::output`], which the world calls after everything it did to it.

use rand::rngs::SmallRng;
use wal::ErrFs;

use crate::ask::{Ask, Reply};
use crate::clock::Shown;
use crate::disk::Gauge;
use crate::network::Place;
use crate::scenario::Scenario;

pub use crate::scenario::Features;

/// Startup parameters of a program.
#[derive(Clone, Debug)]
pub struct Setup<'a> {
    /// Seeds all randomness in the program.
    pub seed: u64,
    /// This store.
    pub store: Place,
    /// Number of stores; ids start at 1.
    pub stores: u64,
    /// Number of previous starts.
    pub life: u32,
    /// Seed-derived settings shared by all stores.
    pub features: &'a Features,
    /// Its clock readings.
    pub clock: Shown,
    /// Its disk's free-space gauge.
    pub gauge: Gauge,
    /// Its disk was lost and replaced by a new one.
    pub is_replaced: bool,
}

/// Kinds of work that a program does beside its own steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Lane {
    /// Writing the log.
    Log,
    /// Applying entries.
    Apply,
    /// Reading pieces of snapshots.
    Snapshot,
    /// Reads, and work in the background.
    Read,
    /// Collecting the program's output after several inputs.
    Round,
}

/// The program of a store.
pub trait Process: Sized {
    /// A message between programs.
    type Message: Clone;

    /// Draws what differs from run to run.
    fn features(rng: &mut SmallRng) -> Features;

    /// Whether the members of its groups can be changed.
    fn has_members() -> bool {
        false
    }

    /// Whether clients may ask for several things at once.
    fn has_asks() -> bool {
        false
    }

    /// Whether it knows of connections to others.
    fn has_links() -> bool {
        false
    }

    /// Removes from a scenario the faults and conditions that the program does not claim to tolerate.
    fn adapt(_scenario: &mut Scenario) {}

    /// The group that a key belongs to.
    fn group(_features: &Features, _key: &str) -> u64 {
        1
    }

    /// The number of clients with transactions.
    fn transactions(_features: &Features) -> u64 {
        0
    }

    /// Whether these clients seldom die. The locks of a dead one hold up the others for seconds.
    fn has_sturdy_clients(_features: &Features) -> bool {
        false
    }

    /// Whether these clients are SQL servers.
    fn has_sql(_features: &Features) -> bool {
        false
    }

    /// Whether those servers take turns to write.
    fn has_shifts(_features: &Features) -> bool {
        false
    }

    /// Whether they use the collections of Redis instead of transactions.
    fn has_collections(_features: &Features) -> bool {
        false
    }

    /// Starts with what is on the disk.
    ///
    /// # Errors
    /// Why it does not start. It may be tried again.
    fn start(setup: &Setup<'_>, fs: ErrFs) -> Result<Self, String>;

    /// Advances time by one tick.
    fn tick(&mut self, clock: Shown);

    /// Handles a message.
    fn receive(&mut self, from: Place, message: Self::Message, clock: Shown);

    /// Takes a request of a client, which is named by its call.
    fn request(&mut self, call: u64, ask: &Ask, clock: Shown);

    /// Takes a scan with a [program](proto::txn::pushdown), which it may ignore.
    fn request_with(&mut self, call: u64, ask: &Ask, _program: bytes::Bytes, clock: Shown) {
        self.request(call, ask, clock);
    }

    /// There is a connection to another store.
    fn connected(&mut self, _store: Place, _clock: Shown) {}

    /// The connection to another store is lost.
    fn disconnected(&mut self, _store: Place, _clock: Shown) {}

    /// A message was not sent, since there is no connection.
    fn unsent(&mut self, _to: Place, _message: Self::Message, _clock: Shown) {}

    /// Whether a message may arrive twice.
    fn may_repeat(_message: &Self::Message) -> bool {
        true
    }

    /// Does a piece of work of a lane; nothing if there is none.
    fn work(&mut self, lane: Lane, clock: Shown);

    /// Takes the pending output.
    fn output(&mut self) -> Output<Self::Message>;

    /// Whether it considers itself the leader of any group.
    fn is_leader(&self) -> bool;

    /// Returns the applied index and data digest of each undamaged group.
    ///
    /// # Errors
    /// If the data cannot be read.
    fn states(&self) -> Result<Vec<State>, String>;

    /// The folders of its disk, whose files may rot, each as often as it is named; with whether that may
    /// happen while the program runs.
    fn folders() -> &'static [(&'static str, bool)];

    /// Returns the end of the readable log on an idle disk; `None` if unknown.
    fn log_end(_fs: ErrFs) -> Option<u64> {
        None
    }

    /// Returns the local value of a key, whether or not the store may serve it.
    ///
    /// # Errors
    /// If the data cannot be read.
    fn peek(&self, key: &str) -> Result<Option<String>, String>;

    /// Returns why the program does not report itself as ready; `None` if it does.
    fn unready(&self) -> Option<String> {
        None
    }

    /// Returns the ticks until all repairs that it has put off go on; `None` if it has put off none.
    fn repair_pause(&self) -> Option<u64> {
        None
    }

    /// Returns the marks that a run of this scenario must not leave, such as those of repairs where nothing fails.
    #[must_use]
    fn forbidden_marks(_scenario: &Scenario) -> &'static [&'static str] {
        &[]
    }

    /// Returns the local log of each group, for assessing damage.
    fn logs(&self) -> Vec<Log> {
        Vec::new()
    }

    /// Returns the stores of the incoming and the outgoing voters, if it has a group in a joint configuration.
    fn joint_voters(&self, _group: u64) -> Option<[Vec<Place>; 2]> {
        None
    }

    /// Whether it was removed from a group, and has given up its log.
    fn has_left(&self, _group: u64) -> bool {
        false
    }

    /// Does what an operator wants, if it leads the group.
    fn admin(&mut self, _admin: &Admin, _clock: Shown) {}

    /// Corrupts a message in a way that its receiver must detect. Returns whether it did: most messages are
    /// protected by the transport.
    fn damage(_message: &mut Self::Message, _rng: &mut SmallRng) -> bool {
        false
    }

    /// Applied entries that its longest log still has.
    fn log_entries(&self) -> u64 {
        0
    }

    /// A few words on a message, for pictures.
    fn describe(message: &Self::Message) -> String;

    /// A number that tells messages apart, for the hash of the trace.
    fn digest(message: &Self::Message) -> u64;
}

/// A program's pending work and reported events.
#[derive(Debug)]
pub struct Output<M> {
    /// To send.
    pub messages: Vec<(Place, M)>,
    /// To tell clients: each call at most once.
    pub replies: Vec<(u64, Reply)>,
    /// Pieces of work that are there now, one for each piece.
    pub work: Vec<Lane>,
    /// Facts for the invariant checks.
    pub facts: Vec<Fact>,
    /// Human-readable notes for diagrams.
    pub notes: Vec<String>,
    /// Non-fatal conditions that should never occur.
    pub alarms: Vec<String>,
    /// The reason for a fatal stop. The world restarts the program after a delay.
    pub stopped: Option<String>,
}

impl<M> Default for Output<M> {
    fn default() -> Output<M> {
        Output {
            messages: Vec::new(),
            replies: Vec::new(),
            work: Vec::new(),
            facts: Vec::new(),
            notes: Vec::new(),
            alarms: Vec::new(),
            stopped: None,
        }
    }
}

/// An action of a program, reported to the invariant checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fact {
    /// The raft group (region).
    pub group: u64,
    /// The action.
    pub deed: Deed,
}

/// An action of a program within a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deed {
    /// It became the leader of a term.
    Leads {
        /// The term.
        term: u64,
    },
    /// It wrote an entry to its log.
    Appended {
        /// The entry's index.
        index: u64,
        /// The entry's term.
        term: u64,
        /// The term of the entry before it, if known.
        before: Option<u64>,
        /// Digest of the entry's payload.
        digest: u64,
    },
    /// It knows that entries up to this one are committed.
    Committed {
        /// The commit index.
        index: u64,
    },
    /// It applied an entry.
    Applied {
        /// The entry's index.
        index: u64,
        /// The entry's term.
        term: u64,
        /// Digest of the entry's payload.
        digest: u64,
    },
    /// It replaced its state by a snapshot.
    Restored {
        /// The last entry that the snapshot replaces.
        index: u64,
    },
    /// It forgot its log up to an entry.
    Compacted {
        /// The last entry that is gone.
        index: u64,
    },
    /// It has forgotten the group, of which it is no member any more. It may still apply entries of it.
    Gone,
    /// It has removed the data of the group.
    Destroyed,
}

/// The state machine of a group at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct State {
    /// The raft group (region).
    pub group: u64,
    /// The last entry that was applied.
    pub applied: u64,
    /// Digest of all keys and values and of the group's metadata.
    pub digest: u64,
    /// The stores that hold the group.
    pub members: Vec<Place>,
    /// An inconsistency in the stored data, if any.
    pub flaw: Option<String>,
}

/// A store's copy of a group's log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Log {
    /// The raft group (region).
    pub group: u64,
    /// The stores that vote in it, as far as this one knows.
    pub voters: Vec<Place>,
    /// The last entry that is applied.
    pub applied: u64,
    /// The entries, ascending, without gaps; the first is the last one that was cut off.
    pub entries: Vec<Held>,
}

/// An entry of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Held {
    /// The entry's index.
    pub index: u64,
    /// The entry's term.
    pub term: u64,
    /// It can be read.
    pub sound: bool,
}

/// An operator's request to the leader of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admin {
    /// Hand over to the voter on a store.
    Transfer {
        /// The group.
        group: u64,
        /// The store.
        to: Place,
    },
    /// Change the member on a store: if there is none, it comes; a learner becomes a voter or
    /// leaves; a voter leaves.
    Member {
        /// The group.
        group: u64,
        /// The store.
        store: Place,
        /// A number that no member ever had.
        peer: u64,
    },
}
