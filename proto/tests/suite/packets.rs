//! Packets between stores: their compact form, and their compatibility with older stores.

use bytes::{Bytes, BytesMut};
use proptest::prelude::*;
use raft::{Body, Entries, Entry, EntryId, Index, NodeId, Payload, Term};
use tinykv_proto::link::{Follower, LinkMessage};
use tinykv_proto::packet::Packet;
use tinykv_proto::peer::{Epoch, Peer, PeerBody, PeerMessage, RegionId};
use tinykv_proto::store::{StoreMessage, StoreMessageError};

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
    let link = Packet::Link(LinkMessage::Heartbeat { hears: true, commits, is_slow: true });
    assert_eq!(Packet::decode(&encoded(&link)).ok().as_ref(), Some(&link));
    assert!(matches!(StoreMessage::decode(&encoded(&link)), Err(StoreMessageError::Version(5))));
    let message = StoreMessage::Locate { keys: vec![Bytes::from("k")] };
    let bytes = encoded(&Packet::Store(message.clone()));
    assert_eq!(StoreMessage::decode(&bytes).ok(), Some(message));
}
