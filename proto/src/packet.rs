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

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use raft::{Body, Entries, Entry, EntryId, Index, NodeId, Payload, Term};

    use super::*;
    use crate::link::Follower;
    use crate::peer::{Epoch, Peer, PeerBody, RegionId};

    fn number() -> impl Strategy<Value = u64> {
        prop_oneof![0..300_u64, any::<u64>()]
    }

    fn body() -> impl Strategy<Value = Body> {
        let entry = (number(), number(), any::<Vec<u8>>()).prop_map(|(term, index, data)| Entry {
            term: Term(term),
            index: Index(index),
            payload: Payload::Normal(data.into()),
        });
        (0..6, number(), number(), prop::collection::vec(entry, 0..3)).prop_map(
            |(kind, one, other, entries)| match kind {
                0 => Body::Append {
                    prev: EntryId::new(one, other),
                    commit: Index(other),
                    entries: Entries::new(entries),
                },
                1 => Body::AppendAccepted { index: Index(one) },
                2 => Body::Commit { index: Index(one) },
                3 => Body::Heartbeat { commit: Index(one), round: other },
                4 => Body::HeartbeatResponse { round: one },
                _ => Body::TimeoutNow,
            },
        )
    }

    fn message() -> impl Strategy<Value = PeerMessage> {
        (prop::array::uniform9(number()), any::<[bool; 3]>(), body()).prop_map(|(n, is, body)| {
            let from = Peer { learner: is[0], ..Peer::voter(n[0], n[1]) };
            let to = Peer { learner: is[1], ..Peer::voter(n[2], n[3]) };
            let sender = if is[2] { from.id } else { NodeId(7) };
            let raft = raft::Message { from: sender, to: to.id, term: Term(n[4]), body };
            let epoch = Epoch { conf_ver: n[5], version: n[6] };
            let (region, time) = (RegionId(n[7]), n[8]);
            PeerMessage { region, from, to, epoch, time, body: PeerBody::Raft(raft) }
        })
    }

    fn encoded(packet: &Packet) -> Bytes {
        let mut out = BytesMut::new();
        packet.encode(&mut out);
        out.freeze()
    }

    proptest! {
        #[test]
        fn packed_messages_are_read_as_written(messages in prop::collection::vec(message(), 0..4)) {
            let packet = Packet::Peers(messages);
            prop_assert_eq!(Packet::decode(&encoded(&packet)).ok(), Some(packet));
        }

        #[test]
        fn a_packet_that_is_cut_or_damaged_causes_no_panic(message in message(), at: usize, byte: u8) {
            let bytes = encoded(&Packet::Peers(vec![message]));
            let at = 1 + at % (bytes.len() - 1);
            prop_assert_eq!(Packet::decode(&bytes.slice(..at)).is_ok(), at == 1);
            let mut damaged = bytes.to_vec();
            damaged[at] = byte;
            drop(Packet::decode(&damaged.into()));
        }
    }

    #[test]
    fn an_older_store_refuses_the_new_packets_and_reads_the_others() {
        let commits = vec![(Follower::new(RegionId(1), NodeId(2), Term(3)), Index(4))];
        let link = Packet::Link(LinkMessage::Heartbeat { hears: true, commits });
        assert_eq!(Packet::decode(&encoded(&link)).ok().as_ref(), Some(&link));
        assert!(matches!(
            StoreMessage::decode(&encoded(&link)),
            Err(StoreMessageError::Version(5))
        ));
        let message = StoreMessage::Locate { keys: vec![Bytes::from("k")] };
        let bytes = encoded(&Packet::Store(message.clone()));
        assert_eq!(StoreMessage::decode(&bytes).ok(), Some(message));
    }
}
