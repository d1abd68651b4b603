//! A store of a cluster that has no region itself: it learns where keys live, and forwards.

use bytes::Bytes;
use engine::Cf;
use proto::outcome::{Failure, Outcome, Time};
use proto::peer::{Epoch, LeaderHint, Peer, Region, RegionError, RegionId, StoreId};
use proto::store::{Operation, StoreMessage};
use tinykv_node::format::encode_key;
use tinykv_node::{
    Chunk, ClusterOptions, Command, Expiry, Node, Op, Read, Report, Request, RequestError,
    Response, Write,
};

use crate::raft_store;

/// The store, which has number 9, and what it wants.
struct Store {
    node: Node<&'static str>,
    messages: Vec<(u64, StoreMessage)>,
    answers: Vec<(&'static str, Outcome)>,
}

impl Store {
    /// Opens it on an empty disk, with connections to the stores 1 and 2.
    fn open(life: u32) -> Store {
        let raft_store::Opened { store: raft, engine, .. } = raft_store::open(9);
        let options = ClusterOptions { life, ..ClusterOptions::default() };
        let node = Node::raft(raft, engine, options);
        let mut store = Store { node, messages: Vec::new(), answers: Vec::new() };
        for other in [1, 2] {
            let peer = format!("peer-{other}");
            store.report(Report::Connected { store: StoreId(other), native: None, peer });
        }
        store
    }

    fn drain(&mut self) {
        while self.node.has_ready() {
            let ready = self.node.ready();
            self.messages.extend(ready.messages.into_iter().map(|(to, it)| (to.0, it)));
            self.answers.extend(ready.answers);
            self.node.link_messages();
        }
    }

    fn report(&mut self, report: Report<&'static str>) {
        self.node.report(report);
        self.drain();
    }

    fn hears(&mut self, from: u64, message: StoreMessage) {
        self.node.step(StoreId(from), message);
        self.drain();
    }

    fn tick(&mut self) {
        self.node.tick();
        self.drain();
    }

    fn asks(&mut self, reply: &'static str, command: impl Into<Command>) {
        let op = Op::from(Chunk::from(vec![command.into()]));
        self.node.request(Request::new(op, 20, reply));
        self.drain();
    }

    /// Takes the one question to execute something: to whom, and its name.
    fn forwarded(&mut self) -> (u64, u64, StoreMessage) {
        let (to, message) = self.messages.pop().expect("something is forwarded");
        match message {
            StoreMessage::Forward { id, .. } => (to, id, message),
            other => panic!("{other:?} is no question to execute something"),
        }
    }
}

/// All keys, led by a store, if it is known.
fn located(leader: Option<u64>) -> StoreMessage {
    let region = Region {
        id: RegionId(1),
        epoch: Epoch::FIRST,
        peers: [1, 2].map(|store| Peer::voter(store, store)).to_vec(),
        ..Region::default()
    };
    StoreMessage::Located { regions: vec![(region, leader.map(|it| Peer::voter(it, it)))] }
}

fn get() -> Read {
    Read::Get { cf: Cf::Default, key: Bytes::from_static(b"k") }
}

fn put() -> Write {
    let (key, value) = (Bytes::from_static(b"k"), Bytes::from_static(b"v"));
    Write::Put { cf: Cf::Default, key, value, expiry: Expiry::Never }
}

fn done(id: u64, response: Response) -> StoreMessage {
    StoreMessage::Forwarded { id, outcomes: vec![Ok(vec![response])] }
}

/// The stores that are asked where keys live.
fn located_at(store: &mut Store) -> Vec<u64> {
    let asked = store.messages.drain(..).filter_map(|(to, message)| match message {
        StoreMessage::Locate { .. } => Some(to),
        _ => None,
    });
    asked.collect()
}

#[test]
fn it_asks_where_keys_live_and_forwards() {
    let mut store = Store::open(0);
    store.asks("read", get());
    assert_eq!(located_at(&mut store), [1, 2], "it asks at once");
    assert!(store.answers.is_empty());
    store.tick();
    assert_eq!(located_at(&mut store), [1, 2], "it asks again, once at each tick");
    store.hears(1, located(Some(2)));
    let (to, id, _) = store.forwarded();
    assert_eq!(to, 2);
    store.hears(1, done(id, Response::Value(None)));
    assert!(store.answers.is_empty(), "it is not for this store to answer");
    store.hears(2, done(id, Response::Value(None)));
    store.hears(2, done(id, Response::Value(None)));
    assert_eq!(store.answers, [("read", Ok(vec![Response::Value(None)]))]);
}

#[test]
fn it_asks_for_the_key_whose_region_it_lacks() {
    let mut store = Store::open(0);
    let StoreMessage::Located { mut regions } = located(Some(1)) else { unreachable!() };
    regions[0].0.end = encode_key(b"m");
    store.hears(1, StoreMessage::Located { regions });
    store.asks("read", Read::GetMany { cf: Cf::Default, keys: vec!["a".into(), "z".into()] });
    store.tick();
    let asks = |message: &StoreMessage| matches!(message, StoreMessage::Locate { keys } if keys.contains(&encode_key(b"z")));
    assert!(store.messages.iter().any(|(_, message)| asks(message)), "{:?}", store.messages);
}

/// The old leader refuses a key of a region that has split off, which this store does not know.
#[test]
fn a_split_elsewhere_costs_no_tick() {
    let mut store = Store::open(0);
    store.hears(1, located(Some(1)));
    store.asks("write", put());
    let (_, id, _) = store.forwarded();
    let refusal = RegionError::NotLeader { region: RegionId(2), leader: None };
    store.hears(
        1,
        StoreMessage::Forwarded { id, outcomes: vec![Err(RequestError::Region(refusal))] },
    );
    assert_eq!(located_at(&mut store), [1, 2]);
    store.hears(2, located(Some(2)));
    assert_eq!(store.forwarded().0, 2);
}

#[test]
fn it_asks_only_a_few_times_between_ticks() {
    let mut store = Store::open(0);
    for key in 0..100u8 {
        store.asks("read", Read::Get { cf: Cf::Default, key: vec![key].into() });
    }
    assert_eq!(located_at(&mut store).len(), 4 * 2);
}

#[test]
fn it_asks_who_leads_when_nobody_knew() {
    let mut store = Store::open(0);
    store.asks("read", get());
    store.hears(1, located(None));
    store.tick();
    store.messages.clear();
    store.tick();
    assert_eq!(located_at(&mut store), [1, 2], "there may be a leader by now");
    store.hears(2, located(Some(1)));
    assert_eq!(store.forwarded().0, 1);
}

/// It led the region, and another store has not heard that its peer was removed.
#[test]
fn it_does_not_believe_that_it_leads_a_region_that_is_elsewhere() {
    let mut store = Store::open(0);
    store.asks("read", get());
    store.hears(1, located(Some(9)));
    store.tick();
    store.messages.clear();
    store.tick();
    assert_eq!(located_at(&mut store), [1, 2], "by now they may know better");
    store.hears(2, located(Some(1)));
    let (to, id, _) = store.forwarded();
    assert_eq!(to, 1);
    let region = RegionId(1);
    let leader = Some(LeaderHint { peer: Peer::voter(9, 9), address: None });
    let refused = Err(RequestError::Region(RegionError::NotLeader { region, leader }));
    store.hears(1, StoreMessage::Forwarded { id, outcomes: vec![refused] });
    store.tick();
    assert_eq!(located_at(&mut store), [1, 2]);
}

#[test]
fn it_forgets_a_leader_that_it_cannot_reach() {
    for is_told in [true, false] {
        let mut store = Store::open(0);
        store.hears(1, located(Some(2)));
        store.asks("read", get());
        let (_, _, message) = store.forwarded();
        match is_told {
            true => store.report(Report::Unsent(StoreId(2), vec![message])),
            false => store.report(Report::Disconnected(StoreId(2))),
        }
        store.tick();
        assert!(located_at(&mut store).contains(&1), "it goes on to ask store 2");
        store.hears(1, located(Some(1)));
        assert_eq!(store.forwarded().0, 1);
    }
}

#[test]
fn it_reaches_a_leader_through_a_store_that_does() {
    let mut store = Store::open(0);
    store.report(Report::Disconnected(StoreId(2)));
    store.asks("write", put());
    store.hears(1, located(Some(2)));
    assert!(matches!(store.forwarded(), (1, _, StoreMessage::Forward { relay: true, .. })));
    store.report(Report::Connected { store: StoreId(2), native: None, peer: String::new() });
    store.asks("write", put());
    assert!(matches!(store.forwarded(), (2, _, StoreMessage::Forward { relay: false, .. })));
}

#[test]
fn it_looks_for_the_successor_of_a_leader_that_it_reaches_through_a_relay() {
    let mut store = Store::open(0);
    store.node.announced(StoreId(2), true);
    (0..10).for_each(|_| store.tick());
    store.hears(1, located(Some(2)));
    store.messages.clear();
    (0..20).for_each(|_| store.tick());
    assert!(located_at(&mut store).contains(&1));
}

/// The leader's machine has frozen, so its connection still stands.
#[test]
fn it_sends_nothing_to_a_leader_whose_heartbeats_have_stopped() {
    let mut store = Store::open(0);
    store.node.announced(StoreId(2), true);
    store.hears(1, located(Some(2)));
    store.asks("read", get());
    assert_eq!(store.forwarded().0, 2);
    (0..10).for_each(|_| store.tick());
    store.asks("write", put());
    assert!(store.messages.iter().all(|it| matches!(it.1, StoreMessage::Locate { .. })));
    store.hears(1, located(Some(1)));
    assert_eq!([store.forwarded().0, store.forwarded().0], [1, 1]);
}

#[test]
fn regions_without_a_leader_keep_no_other_from_being_found() {
    let mut store = Store::open(0);
    let name = |id: u64| format!("{id:03}");
    for id in 1..=600 {
        let (region, _) = between(id, (&name(id), &name(id + 1)), 1);
        store.hears(1, StoreMessage::Located { regions: vec![(region, None)] });
        store.asks("read", Read::Get { cf: Cf::Default, key: name(id).into() });
    }
    store.messages.clear();
    (0..3).for_each(|_| store.tick());
    let asked = store.messages.iter().filter_map(|(_, message)| match message {
        StoreMessage::Locate { keys } => Some(keys),
        _ => None,
    });
    assert_eq!(asked.flatten().collect::<std::collections::BTreeSet<_>>().len(), 600);
}

#[test]
fn a_read_whose_answer_is_too_large_has_no_unknown_outcome() {
    let mut store = Store::open(0);
    store.hears(1, located(Some(1)));
    store.asks("read", get());
    let (_, id, _) = store.forwarded();
    let outcomes = vec![Err(RequestError::Undetermined("too large".to_owned()))];
    store.hears(1, StoreMessage::Forwarded { id, outcomes });
    assert_eq!(store.answers, [("read", Err(RequestError::Refused("too large".to_owned())))]);
}

#[test]
fn a_write_is_made_again_only_if_it_was_not_sent() {
    let mut store = Store::open(0);
    store.hears(1, located(Some(2)));
    store.asks("unsent", put());
    let (_, _, message) = store.forwarded();
    store.report(Report::Unsent(StoreId(2), vec![message]));
    assert!(store.answers.is_empty());
    store.hears(1, located(Some(2)));
    store.forwarded();
    store.report(Report::Disconnected(StoreId(2)));
    let (reply, outcome) = store.answers.pop().unwrap();
    assert_eq!(reply, "unsent");
    assert!(matches!(outcome, Err(RequestError::Undetermined(_))), "{outcome:?}");
    store.tick();
    assert!(store.messages.iter().all(|(_, it)| !matches!(it, StoreMessage::Forward { .. })));
}

#[test]
fn an_answer_to_an_earlier_life_answers_nothing() {
    let mut before = Store::open(1);
    before.hears(1, located(Some(2)));
    before.asks("read", get());
    let (_, old, _) = before.forwarded();
    let mut store = Store::open(2);
    store.hears(1, located(Some(2)));
    store.asks("other read", get());
    let (_, new, _) = store.forwarded();
    store.hears(2, done(old, Response::Value(Some(Bytes::from_static(b"old")))));
    assert!(store.answers.is_empty());
    store.hears(2, done(new, Response::Value(None)));
    assert_eq!(store.answers, [("other read", Ok(vec![Response::Value(None)]))]);
}

fn sent_back(id: u64, region: u64, leader: u64) -> StoreMessage {
    let leader = Some(LeaderHint { peer: Peer::voter(leader, leader), address: None });
    let refusal = RegionError::NotLeader { region: RegionId(region), leader };
    StoreMessage::Forwarded { id, outcomes: vec![Err(RequestError::Region(refusal))] }
}

/// The keys from "a" on have split off into region 2, which store 2 leads.
fn split_off() -> StoreMessage {
    let StoreMessage::Located { mut regions } = located(Some(2)) else { unreachable!() };
    let region = &mut regions[0].0;
    (region.id, region.start) = (RegionId(2), encode_key(b"a"));
    region.epoch.version += 1;
    StoreMessage::Located { regions }
}

#[test]
fn a_refusal_that_is_no_news_costs_no_tick() {
    for (region, news) in [(1, located(Some(2))), (2, split_off())] {
        let mut store = Store::open(0);
        store.hears(1, located(Some(1)));
        store.asks("write", put());
        let (_, id, _) = store.forwarded();
        store.hears(2, news);
        store.hears(1, sent_back(id, region, 2));
        assert_eq!(store.forwarded().0, 2, "region {region}");
    }
}

/// Forwarded requests succeed after a split, so only clients that name the region notice that it is stale.
#[test]
fn the_lookup_of_a_client_refreshes_a_region_that_is_elsewhere() {
    let mut store = Store::open(0);
    store.hears(1, located(Some(1)));
    let lookup = Op::Admin(proto::admin::Request::Locate { key: "k".into() });
    store.node.request(Request::new(lookup, 20, "lookup"));
    store.drain();
    assert_eq!(store.answers.len(), 1, "the client does not wait for other stores");
    assert_eq!(located_at(&mut store), [1], "only the leader is asked");
}

/// A region on store 1 with the keys from `start` to before `end`.
fn between(id: u64, (start, end): (&str, &str), version: u64) -> (Region, Option<Peer>) {
    let (start, end) = (encode_key(start.as_bytes()), encode_key(end.as_bytes()));
    let (epoch, leader) = (Epoch { version, ..Epoch::FIRST }, Peer::voter(id, 1));
    (Region { id: RegionId(id), start, end, epoch, peers: vec![leader] }, Some(leader))
}

/// Takes the forwarded steps of an atomic chunk, each with its id and those of these keys that it names.
fn steps(store: &mut Store, keys: &[&'static str]) -> Vec<(u64, Vec<&'static str>)> {
    let step = |(_, message)| {
        let StoreMessage::Forward { id, operations, .. } = message else { return None };
        let [Operation::Commands(bytes)] = &operations[..] else { panic!("{operations:?}") };
        let is_named = |key: &&str| bytes.windows(key.len()).any(|it| it == key.as_bytes());
        Some((id, keys.iter().copied().filter(is_named).collect()))
    };
    store.messages.drain(..).filter_map(step).collect()
}

/// The later keys of the chunk of [`refused_in_the_second_region`].
const LATER: [&str; 2] = ["b-busy", "c-free"];

fn held() -> Response {
    Response::Held { time: Time(0), values: vec![None] }
}

/// Begins a write in three regions, of which the second refuses its take. Returns the id of the third one's.
fn refused_in_the_second_region(store: &mut Store) -> u64 {
    [1, 2].into_iter().for_each(|other| store.node.announced(StoreId(other), true));
    let regions = [(1, ("a", "b")), (2, ("b", "c")), (3, ("c", "d"))];
    let regions = regions.map(|(id, range)| between(id, range, 1)).to_vec();
    store.hears(1, StoreMessage::Located { regions });
    let pairs = ["a-first", "b-busy", "c-free"].map(|key| (key.into(), Bytes::new())).to_vec();
    store.asks("write", Write::PutMany { cf: Cf::Default, pairs, expiry: Expiry::Never });
    let (_, first, _) = store.forwarded();
    store.hears(1, done(first, held()));
    let [(busy, _), (free, _)] = steps(store, &LATER)[..] else { panic!("two takes") };
    store.hears(1, done(busy, Response::Failed(Failure::Conflict)));
    free
}

/// The chunk that holds the busy key may be waiting for the one that was not yielded.
#[test]
fn a_chunk_whose_yield_fails_does_not_go_on_waiting() {
    let freed_after = |answer: Response| {
        let mut store = Store::open(0);
        let free = refused_in_the_second_region(&mut store);
        store.hears(1, done(free, held()));
        let [_, (yielded, _)] = steps(&mut store, &LATER)[..] else { panic!("a take and a yield") };
        store.hears(1, done(yielded, answer));
        store.tick();
        steps(&mut store, &LATER).iter().any(|(_, keys)| keys.contains(&"c-free"))
    };
    assert!(freed_after(Response::Failed(Failure::SeveralRegions)));
    assert!(!freed_after(Response::Done));
}

/// The yield could arrive after the take, and end the hold that the chunk's write depends on.
#[test]
fn a_chunk_does_not_take_a_key_while_it_yields_it() {
    let mut store = Store::open(0);
    let free = refused_in_the_second_region(&mut store);
    // The two regions are merged.
    store.hears(1, StoreMessage::Located { regions: vec![between(2, ("b", "d"), 3)] });
    store.hears(1, done(free, held()));
    let named: Vec<_> = steps(&mut store, &LATER).into_iter().map(|(_, keys)| keys).collect();
    assert_eq!(named, [["b-busy"], ["c-free"]], "a take that waits, and a yield");
}

/// Store 1 answers as a store does: with 64 regions from the key on.
#[test]
fn it_learns_thousands_of_regions_without_a_tick() {
    let name = |id: u64| format!("{id:04}");
    let mut all: Vec<_> = (1..=2000).map(|id| between(id, (&name(id), &name(id + 1)), 1)).collect();
    (all[0].0.start, all[1999].0.end) = (Bytes::new(), Bytes::new());
    let (mut store, mut lookups) = (Store::open(0), 0);
    store.asks("count", Read::CountRange { cf: Cf::Default, start: Bytes::new(), end: None });
    let is_lookup = |it: &(u64, StoreMessage)| matches!(it, (1, StoreMessage::Locate { .. }));
    while let Some(at) = store.messages.iter().position(is_lookup) {
        let (_, StoreMessage::Locate { keys }) = store.messages.remove(at) else { unreachable!() };
        let regions = all.iter().skip_while(|it| !it.0.contains(&keys[0])).take(64).cloned();
        store.hears(1, StoreMessage::Located { regions: regions.collect() });
        lookups += 1;
    }
    assert_eq!(lookups, 2000_u32.div_ceil(64));
    assert_eq!(store.forwarded().0, 1, "the count has begun");
}

/// Store 2 has not heard of a split. Asked again for the other half, it would answer the same.
#[test]
fn a_stale_answer_is_not_asked_for_again() {
    let mut store = Store::open(0);
    store.hears(1, StoreMessage::Located { regions: vec![between(1, ("a", "m"), 2)] });
    store.messages.clear();
    store.hears(2, StoreMessage::Located { regions: vec![between(1, ("a", "z"), 1)] });
    assert_eq!(store.messages, [(2, StoreMessage::Locate { keys: vec![encode_key(b"z")] })]);
}
