//! Peers that send anything: no message makes a store panic, or go on without its log.

use bytes::BytesMut;
use proto::peer::{
    Epoch, MergedInto, Peer, PeerBody, PeerMessage, Region, RegionId, SnapshotChunk,
};
use proto::store::StoreMessage;
use raft::{Body, Entries, Entry, EntryId, Index, Message, NodeId, Payload, Term, Vote};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tinykv_sim::queue::SECOND;
use tinykv_sim::scenario::Scenario;

use crate::cluster::{Cluster, REGION, found, get, put};

/// A number that is likely to matter.
fn number(rng: &mut SmallRng) -> u64 {
    match rng.random_range(0..8) {
        0 => 0,
        1 => u64::MAX,
        2 => u64::MAX - 1,
        3 => 1 << 63,
        _ => rng.random_range(0..12),
    }
}

fn id(rng: &mut SmallRng) -> EntryId {
    EntryId::new(number(rng), number(rng))
}

fn entries(rng: &mut SmallRng) -> Entries {
    let first = number(rng);
    let count = rng.random_range(0..3);
    let entries = (0..count)
        .map(|at| Entry {
            term: Term(number(rng)),
            index: match rng.random_range(0..8) {
                0 => Index(number(rng)),
                _ => Index(first.wrapping_add(at)),
            },
            payload: Payload::Normal(vec![0; rng.random_range(0..30)].into()),
        })
        .collect();
    Entries::new(entries)
}

fn body(rng: &mut SmallRng) -> Body {
    match rng.random_range(0..15) {
        0 => Body::RequestPreVote { last: id(rng) },
        1 => Body::PreVoteResponse(Vote { granted: rng.random(), committed: id(rng) }),
        2 => Body::RequestVote { last: id(rng), transfer: rng.random() },
        3 => Body::VoteResponse(Vote { granted: rng.random(), committed: id(rng) }),
        4 => Body::Append { prev: id(rng), commit: Index(number(rng)), entries: entries(rng) },
        5 => Body::AppendAccepted { index: Index(number(rng)) },
        6 => Body::AppendRejected {
            rejected: Index(number(rng)),
            hint: id(rng),
            damaged: rng.random(),
        },
        7 => Body::Heartbeat { commit: Index(number(rng)), round: number(rng) },
        8 => Body::HeartbeatResponse { round: number(rng) },
        9 => Body::Commit { index: Index(number(rng)) },
        10 => Body::Snapshot(Box::default()),
        11 => Body::TimeoutNow,
        12 => Body::RequestEntries { first: Index(number(rng)) },
        13 => Body::EntriesResponse {
            prev_term: id(rng).term,
            commit: Index(number(rng)),
            entries: entries(rng),
        },
        _ => Body::ReadIndexResponse { token: number(rng), index: Index(number(rng)) },
    }
}

fn message(rng: &mut SmallRng) -> PeerMessage {
    let peer = |rng: &mut SmallRng| Peer::voter(rng.random_range(0..6), rng.random_range(1..4));
    let (from, to) = (peer(rng), Peer::voter(rng.random_range(1..5), 1));
    let raft = |rng: &mut SmallRng| Message {
        from: if rng.random_bool(0.9) { from.id } else { NodeId(number(rng)) },
        to: if rng.random_bool(0.9) { to.id } else { NodeId(number(rng)) },
        term: Term(number(rng)),
        body: body(rng),
    };
    let body = match rng.random_range(0..8) {
        0 => PeerBody::Chunk(SnapshotChunk {
            snapshot: rng.random_range(0..3),
            number: rng.random_range(0..3),
            last: rng.random(),
            crc: rng.random(),
            message: rng.random::<bool>().then(|| raft(rng)),
            data: vec![0; rng.random_range(0..20)].into(),
        }),
        1 => PeerBody::ChunkAck { snapshot: number(rng), next: rng.random() },
        2 => PeerBody::SnapshotRefused { snapshot: number(rng) },
        _ => PeerBody::Raft(raft(rng)),
    };
    let epoch = Epoch { conf_ver: rng.random_range(0..3), version: rng.random_range(0..3) };
    let region = if rng.random_bool(0.9) { REGION } else { RegionId(rng.random_range(0..5)) };
    PeerMessage { region, from, to, epoch, time: number(rng), body }
}

#[test]
fn no_message_makes_a_store_panic() {
    for seed in 0..60 {
        let mut rng = SmallRng::seed_from_u64(seed);
        let scenario = Scenario::calm(seed, 3);
        let mut script = Cluster::new(&scenario);
        script.call(&[1, 2, 3], &put("k", "v"));
        script.forgive();
        for _ in 0..200 {
            let message = message(&mut rng);
            let mut bytes = BytesMut::new();
            StoreMessage::Peer(message).encode(&mut bytes);
            if let Ok(message) = StoreMessage::decode(&bytes) {
                script.hand(rng.random_range(1..4), 1, message.into());
            }
            if rng.random_bool(0.2) {
                script.pass(SECOND / 20);
            }
        }
        script.pass(SECOND);
        // The messages may contradict its promises, in which case it stops and reports that.
        let stopped = script.complaints().iter().any(|it| it.starts_with("store 1 stops"));
        assert!(script.is_up(1) || stopped, "seed {seed}: {:?}", script.complaints());
    }
}

/// Creates a message with a forged sender.
fn forged(to: u64, body: PeerBody) -> StoreMessage {
    let epoch = Epoch { conf_ver: u64::MAX, version: 1 };
    let (from, to) = (Peer::voter(to % 3 + 1, to % 3 + 1), Peer::voter(to, to));
    StoreMessage::Peer(PeerMessage { region: REGION, from, to, epoch, time: 0, body })
}

fn raft(to: u64, term: u64, body: Body) -> PeerBody {
    PeerBody::Raft(Message { from: NodeId(to % 3 + 1), to: NodeId(to), term: Term(term), body })
}

/// One message to each store, of anybody who reaches the port for stores: the cluster goes on, and has all
/// its data.
#[test]
fn one_message_does_no_lasting_harm() {
    let heartbeat = |to| raft(to, u64::MAX, Body::Heartbeat { commit: Index(0), round: 1 });
    let vote =
        |to| raft(to, u64::MAX, Body::RequestVote { last: EntryId::new(9, 99), transfer: true });
    let forgeries: [&dyn Fn(u64) -> StoreMessage; 7] = [
        &|to| forged(to, PeerBody::Gone { question: 0, into: None }),
        &|to| forged(to, PeerBody::Gone { question: 7, into: None }),
        &|to| {
            let into = Some(MergedInto { region: RegionId(77), version: 9 });
            forged(to, PeerBody::Gone { question: 0, into })
        },
        &|to| forged(to, heartbeat(to)),
        &|to| forged(to, vote(to)),
        // The store has a newer peer, it says.
        &|to| {
            let StoreMessage::Peer(message) = forged(to, heartbeat(to)) else { unreachable!() };
            StoreMessage::Peer(PeerMessage { to: Peer::voter(1 << 40, to), ..message })
        },
        &|to| {
            let epoch = Epoch { conf_ver: u64::MAX, version: u64::MAX };
            let peers = vec![Peer::voter(9, 9)];
            let region = Region { id: RegionId(9), epoch, peers, ..Region::default() };
            let _ = to;
            StoreMessage::Located { regions: vec![(region, Some(Peer::voter(9, 9)))] }
        },
    ];
    for (number, forge) in forgeries.iter().enumerate() {
        // Also to stores that miss their leader.
        for is_leader_down in [false, true] {
            let scenario = Scenario::calm(number as u64, 3);
            let mut script = Cluster::new(&scenario);
            script.call(&[1, 2, 3], &put("k", "v"));
            let leader = script.leader();
            script.forgive();
            if is_leader_down {
                (1..=3).filter(|it| *it != leader % 3 + 1).for_each(|it| script.stop(it));
                script.pass(2 * SECOND);
            }
            for _ in 0..3 {
                for to in (1..=3).filter(|to| script.is_up(*to)).collect::<Vec<_>>() {
                    script.hand(to % 3 + 1, to, forge(to).into());
                }
                script.pass(SECOND / 10);
            }
            (1..=3).for_each(|store| script.start(store));
            assert_eq!(script.call(&[1, 2, 3], &get("k")), found("v"), "forgery {number}");
            script.call(&[1, 2, 3], &put("k", "w"));
            script.until("it is on all", |script| {
                (1..=3).all(|store| script.peek(store, "k").as_deref() == Some("w"))
            });
        }
    }
}
