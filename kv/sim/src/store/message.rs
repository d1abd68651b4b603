//! Messages between simulated stores: [`Message`].

use proto::link::LinkMessage;
use proto::scheduler::{Request, Response};
use proto::store::StoreMessage;

/// A message between stores, or between a store and the scheduler on another one.
#[derive(Clone, Debug)]
pub enum Message {
    /// From node to node.
    Store(StoreMessage),
    /// From raft store to raft store, about all their regions.
    Link(LinkMessage),
    /// A request to the scheduler, with its number.
    ToScheduler(u64, Box<Request>),
    /// The answer to the request of this number; `None` if the scheduler there does not lead.
    FromScheduler(u64, Option<Response>),
}

impl From<StoreMessage> for Message {
    fn from(message: StoreMessage) -> Message {
        Message::Store(message)
    }
}
