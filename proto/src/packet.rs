//! The unit that a connection between stores carries: [`Packet`].
//!
//! ```text
//!  0        1
//! +--------+-------------------------------------------------+
//! | u8 = 4 | MessagePack of a StoreMessage                   |  every release since d10279d reads it
//! | u8 = 5 | MessagePack of a LinkMessage                    |  only for stores that announce links
//! | u8 = 6 | peer messages, packed one after the other       |  the same
//! | u8 = 7 | MessagePack of a UserGossip                     |  only for stores that announce users
//! | u8 = 8 | MessagePack of a DoorMessage                    |  only for stores that announce collections
//! +--------+-------------------------------------------------+
//! ```

mod packed;

use bytes::{BufMut, Bytes, BytesMut};

use crate::doors::DoorMessage;
use crate::link::LinkMessage;
use crate::message::read_whole;
use crate::monitor::UserGossip;
use crate::peer::PeerMessage;
use crate::store::{StoreMessage, StoreMessageError, put_serialized};

const LINK: u8 = 5;
const PACKED: u8 = 6;
const USERS: u8 = 7;
const DOORS: u8 = 8;

/// Bytes after which a packet takes no further peer message, so that it stays far below the limit of a frame.
const PACKED_BYTES: usize = 1 << 20;

/// One or many messages from one store to another.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Packet {
    /// A single message.
    Store(StoreMessage),
    /// A message about all regions of the two stores.
    Link(LinkMessage),
    /// Messages of peers, in order, in a compact encoding.
    Peers(Vec<PeerMessage>),
    /// A message about the users of the cluster.
    Users(UserGossip),
    /// A message between the Redis doors.
    Doors(DoorMessage),
}

impl Packet {
    /// Adds a message to the packets for a store that has announced links. Consecutive peer messages share a packet;
    /// `open_bytes` is the size of the last one, and 0 at first.
    pub fn pack(packets: &mut Vec<Packet>, open_bytes: &mut usize, message: StoreMessage) {
        let StoreMessage::Peer(message) = message else {
            return packets.push(Packet::Store(message));
        };
        let bytes = message.size_bytes();
        match packets.last_mut() {
            Some(Packet::Peers(open)) if *open_bytes + bytes <= PACKED_BYTES => {
                *open_bytes += bytes;
                open.push(message);
            }
            _ => {
                *open_bytes = bytes;
                packets.push(Packet::Peers(vec![message]));
            }
        }
    }

    /// Returns the store messages in it; messages about links, users and doors are none.
    #[must_use]
    pub fn unpack(self) -> Vec<StoreMessage> {
        match self {
            Packet::Store(message) => vec![message],
            Packet::Link(_) | Packet::Users(_) | Packet::Doors(_) => Vec::new(),
            Packet::Peers(messages) => messages.into_iter().map(StoreMessage::Peer).collect(),
        }
    }

    /// Appends the packet to `out`.
    pub fn encode(&self, out: &mut BytesMut) {
        match self {
            Packet::Store(message) => message.encode(out),
            Packet::Link(message) => {
                out.put_u8(LINK);
                put_serialized(message, out);
            }
            Packet::Users(message) => {
                out.put_u8(USERS);
                put_serialized(message, out);
            }
            Packet::Doors(message) => {
                out.put_u8(DOORS);
                put_serialized(message, out);
            }
            Packet::Peers(messages) => {
                out.put_u8(PACKED);
                messages.iter().for_each(|message| packed::put(message, out));
            }
        }
    }

    /// Decodes what [`Packet::encode`] wrote. The entries of appends are slices of `bytes`.
    ///
    /// # Errors
    /// The first byte is unknown, or the bytes are not a packet.
    pub fn decode(bytes: &Bytes) -> Result<Packet, StoreMessageError> {
        match bytes.split_first() {
            Some((&LINK, rest)) => read_whole(rest)
                .map(Packet::Link)
                .map_err(|error| StoreMessageError::Damaged(error.to_string())),
            Some((&USERS, rest)) => read_whole(rest)
                .map(Packet::Users)
                .map_err(|error| StoreMessageError::Damaged(error.to_string())),
            Some((&DOORS, rest)) => read_whole(rest)
                .map(Packet::Doors)
                .map_err(|error| StoreMessageError::Damaged(error.to_string())),
            Some((&PACKED, _)) => packed::take_all(bytes, 1).map(Packet::Peers).ok_or_else(|| {
                StoreMessageError::Damaged("a packed peer message is invalid".to_owned())
            }),
            _ => StoreMessage::decode(bytes).map(Packet::Store),
        }
    }

    /// Returns its approximate size in bytes, for limits of queues.
    #[must_use]
    pub fn size_bytes(&self) -> usize {
        match self {
            Packet::Store(message) => message.size_bytes(),
            Packet::Link(message) => message.size_bytes(),
            Packet::Users(message) => message.size_bytes(),
            Packet::Doors(message) => message.size_bytes(),
            Packet::Peers(messages) => messages.iter().map(PeerMessage::size_bytes).sum(),
        }
    }
}
