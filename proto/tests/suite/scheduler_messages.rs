//! Messages of the scheduler: each variant comes back as it was sent, and its names stay short.

use std::collections::BTreeMap;
use std::fmt::Debug;

use bytes::{Bytes, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tinykv_proto::frame::{FRAME_BYTES_MAX, FrameDecoder};
use tinykv_proto::peer::{Epoch, Peer, Region, RegionId, StoreId};
use tinykv_proto::scheduler::{
    Action, Addresses, Config, Heard, Heartbeat, KeyRange, Operation, OperatorEnd, OperatorInfo,
    Reason, RegionReport, Regions, Registered, Registration, Request, Response, SafePoints,
    ServiceSafePoint, Status, Step, StoreAddress, StoreInfo, StoreState, Timestamp,
};
use tinykv_proto::{Message, Request as AnyRequest, Response as AnyResponse};

fn b(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

fn region() -> Region {
    Region {
        id: RegionId(7),
        start: b("a"),
        end: b(""),
        epoch: Epoch { conf_ver: 2, version: 3 },
        peers: vec![Peer::voter(71, 1), Peer { learner: true, ..Peer::voter(72, 2) }],
    }
}

fn report() -> RegionReport {
    let region = region();
    RegionReport {
        leader: region.peers[0],
        term: 5,
        bytes: 96 << 20,
        keys: 1000,
        is_measured: true,
        written_bytes: 1,
        pending: vec![region.peers[1]],
        down: vec![region.peers[1]],
        region,
    }
}

fn addresses() -> Addresses {
    Addresses { peer: "h:1".into(), native: Some("h:2".into()), resp: None, status: None }
}

fn labels() -> BTreeMap<String, String> {
    BTreeMap::from([("zone".into(), "a".into())])
}

fn service() -> ServiceSafePoint {
    ServiceSafePoint { service: "backup".into(), safe_point: Timestamp(9), ttl_ms: u64::MAX }
}

/// All actions, as steps.
fn actions() -> Vec<Action> {
    let peer = Peer::voter(73, 3);
    vec![
        Action::TransferLeader { to: peer },
        Action::AddLearner { peer },
        Action::Promote { peer, instead_of: None },
        Action::Promote { peer, instead_of: Some(Peer::voter(71, 1)) },
        Action::Remove { peer },
        Action::Split { keys: vec![b("g"), b("p")] },
        Action::Merge { source: RegionId(8) },
    ]
}

/// One request of every variant.
fn requests() -> Vec<Request> {
    let (region, store) = (RegionId(7), StoreId(1));
    let (from, to) = (StoreId(1), StoreId(3));
    let operations = [
        Operation::TransferLeader { region, to },
        Operation::MovePeer { region, from, to },
        Operation::AddPeer { region, to },
        Operation::RemovePeer { region, from },
        Operation::Split { region, keys: vec![b("g")] },
        Operation::Merge { region, source: RegionId(8) },
        Operation::Scatter { region },
    ];
    let registration =
        Registration { cluster: 1, store, nonce: 2, addresses: addresses(), labels: labels() };
    let heartbeat =
        Heartbeat { store, generation: 3, reports: vec![report()], ids: 4, ..Heartbeat::default() };
    let mut requests = vec![
        Request::Register(registration),
        Request::Heartbeat(Box::new(heartbeat)),
        Request::Timestamps { count: 1 << 18 },
        Request::Ids { count: 1 },
        Request::RegionOfKey { key: b("k") },
        Request::Region { region },
        Request::Regions { start: b(""), limit: u32::MAX },
        Request::Stores,
        Request::Operators,
        Request::Cancel { region },
        Request::Drain { store },
        Request::CancelDrain { store },
        Request::RemoveTombstone { store },
        Request::EvictLeaders { store, evict: true },
        Request::Config,
        Request::Configure(Box::new(Config { replicas: 5, ..Config::default() })),
        Request::SafePoints,
        Request::HoldSafePoint(service()),
        Request::Status,
    ];
    requests.extend(operations.into_iter().map(Request::Operate));
    requests
}

/// One response of every variant.
fn responses() -> Vec<Response> {
    let (region, store) = (RegionId(7), StoreId(1));
    let address = || StoreAddress { store, addresses: addresses() };
    let step = |action| Step { region, epoch: Epoch::FIRST, action };
    let heard = Heard {
        generation: 3,
        steps: actions().into_iter().map(step).collect(),
        stores: vec![address()],
        first_id: 5,
        ids: 6,
    };
    let info = StoreInfo {
        store,
        addresses: addresses(),
        labels: labels(),
        state: StoreState::Offline,
        silent_ms: Some(1),
        ..StoreInfo::default()
    };
    let operator = |end| OperatorInfo {
        id: 1,
        region,
        reason: Reason::Size,
        steps: actions(),
        done: 2,
        age_ms: 3,
        end,
    };
    let status = Status {
        cluster: u64::MAX,
        uncovered: vec![KeyRange { start: b("a"), end: b("") }],
        ..Status::default()
    };
    let registered =
        Registered { cluster: 1, store, stores: vec![address()], first: Some(self::region()) };
    vec![
        Response::Registered(registered),
        Response::Heard(Box::new(heard)),
        Response::Timestamps { first: Timestamp::of_ms(1_700_000_000_000), count: 2 },
        Response::Ids { first: 1, count: 2 },
        Response::Regions(Regions { regions: vec![report()], stores: vec![address()] }),
        Response::Stores(vec![info]),
        Response::Operators(vec![operator(None), operator(Some(OperatorEnd::Done))]),
        Response::Operator { id: None },
        Response::Done,
        Response::Config(Box::default()),
        Response::SafePoints(SafePoints { safe_point: Timestamp(9), services: vec![service()] }),
        Response::Status(Box::new(status)),
    ]
}

#[test]
fn every_message_comes_back_as_it_was() {
    let requests = requests().into_iter().map(|it| Message::Request(AnyRequest::Scheduler(it)));
    let responses = responses().into_iter().map(|it| Message::Response(AnyResponse::Scheduler(it)));
    for message in requests.chain(responses) {
        let mut wire = BytesMut::new();
        message.encode(7, FRAME_BYTES_MAX, &mut wire).unwrap();
        let frame = FrameDecoder::default().decode(&mut wire).unwrap().unwrap();
        assert_eq!(Message::decode(&frame).unwrap(), message);
    }
}

#[test]
fn every_reason_and_state_has_a_name_of_its_own() {
    let reasons = [
        Reason::ByHand,
        Reason::MissingPeer,
        Reason::ExtraPeer,
        Reason::DownPeer,
        Reason::Draining,
        Reason::Spread,
        Reason::Size,
        Reason::Leaders,
        Reason::Flow,
        Reason::EvictLeaders,
    ];
    let ends = [
        OperatorEnd::Done,
        OperatorEnd::Cancelled,
        OperatorEnd::RegionChanged,
        OperatorEnd::TimedOut,
        OperatorEnd::StoreLost,
    ];
    let states = [
        StoreState::Up,
        StoreState::Disconnected,
        StoreState::Down,
        StoreState::Offline,
        StoreState::Tombstone,
    ];
    fn check<T: Serialize + DeserializeOwned + PartialEq + Debug>(all: &[T]) {
        for it in all {
            let bytes = rmp_serde::to_vec_named(it).unwrap();
            assert_eq!(&rmp_serde::from_slice::<T>(&bytes).unwrap(), it);
        }
    }
    check(&reasons);
    check(&ends);
    check(&states);
}

#[test]
fn a_configuration_of_an_older_client_has_defaults() {
    let older = BTreeMap::from([("replicas", 5)]);
    let config: Config = rmp_serde::from_slice(&rmp_serde::to_vec_named(&older).unwrap()).unwrap();
    assert_eq!(config, Config { replicas: 5, ..Config::default() });
}

#[test]
fn a_timestamp_is_a_time_and_a_number() {
    let timestamp = Timestamp(Timestamp::of_ms(1_700_000_000_000).0 + 5);
    assert_eq!((timestamp.physical_ms(), timestamp.logical()), (1_700_000_000_000, 5));
}
