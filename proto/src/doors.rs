//! What the Redis doors of a cluster's stores tell each other: [`DoorMessage`].
//!
//! None of it is stored or repeated. A lost message loses a publication, or delays a client; it never harms data.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The place of a client in a queue: microseconds since the Unix epoch, and its store.
pub type Ticket = (u64, u64);

/// A raw key with the number of its column family.
pub type Key = (u8, Bytes);

/// A message from the door of one store to that of another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DoorMessage {
    /// A question with its number.
    Ask(u64, Question),
    /// The answer to the question with a number.
    Answer(u64, Counts),
    /// The ticket of the client that has been blocked on a key for longest at the sender; `None` if there is none left.
    Waiting(Key, Option<Ticket>),
    /// A key on which clients of the receiver are blocked may have changed.
    Wake(Key),
    /// A script keeps meeting conflicts: younger writes of these keys should wait, for at most some milliseconds.
    Reserve(Ticket, Vec<Key>, u64),
    /// That script has ended.
    Release(Ticket),
    /// Keyspace events to publish: the name of each, and its key.
    Events(Vec<(Bytes, Key)>),
    /// Asks for a lease on the receiver's subscriptions, under a number. One that has too many does not answer.
    AskLease(u64),
    /// The lease with a number: all names that have subscribers at the sender.
    Lease(u64, Vec<(Topic, Bytes)>),
    /// Repeats [`DoorMessage::Waiting`] for many keys.
    StillWaiting(Vec<(Key, Ticket)>),
}

/// Names with a number each.
pub type Counts = Vec<(Bytes, u64)>;

/// The kind of a subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Topic {
    /// `SUBSCRIBE`.
    Channel,
    /// `PSUBSCRIBE`.
    Pattern,
    /// `SSUBSCRIBE`.
    Shard,
}

/// What one store asks of all others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Question {
    /// Delivers a message on a channel, and counts its receivers. Without a message it only counts them.
    Publish(Topic, Bytes, Option<Bytes>),
    /// Counts the subscribers of these names.
    Subscribers(Topic, Vec<Bytes>),
    /// Counts the subscribers of all names that match a pattern.
    Subscriptions(Topic, Bytes),
    /// Asks for the source of the script with a digest.
    Script(Bytes),
    /// Forgets all scripts.
    FlushScripts,
    /// Sets the classes of keyspace events that are published, unless they were set later than the ticket.
    Notify(String, Ticket),
    /// Ends the leases that the sender has granted, and those that are on their way.
    EndLease,
}

impl DoorMessage {
    /// The word by which a store announces that it reads these messages, and executes the commands on collections.
    pub const ANNOUNCEMENT: &str = "collections";

    /// Returns its approximate size in bytes.
    #[must_use]
    pub fn size_bytes(&self) -> usize {
        const EACH: usize = 16;
        EACH + match self {
            DoorMessage::Ask(_, Question::Publish(_, channel, message)) => {
                channel.len() + message.as_ref().map_or(0, Bytes::len)
            }
            DoorMessage::Ask(_, Question::Subscribers(_, names)) => {
                names.iter().map(|it| it.len() + EACH).sum()
            }
            DoorMessage::Ask(_, Question::Subscriptions(_, bytes) | Question::Script(bytes))
            | DoorMessage::Waiting((_, bytes), _)
            | DoorMessage::Wake((_, bytes)) => bytes.len(),
            DoorMessage::Answer(_, counts) => counts.iter().map(|it| it.0.len() + EACH).sum(),
            DoorMessage::Reserve(_, keys, _) => keys.iter().map(|it| it.1.len() + EACH).sum(),
            DoorMessage::Events(events) => {
                events.iter().map(|(name, (_, key))| name.len() + key.len() + EACH).sum()
            }
            DoorMessage::StillWaiting(list) => list.iter().map(|it| it.0.1.len() + EACH).sum(),
            DoorMessage::Lease(_, names) => names.iter().map(|it| it.1.len() + EACH).sum(),
            DoorMessage::Ask(
                _,
                Question::FlushScripts | Question::Notify(..) | Question::EndLease,
            )
            | DoorMessage::AskLease(_)
            | DoorMessage::Release(_) => 0,
        }
    }
}
