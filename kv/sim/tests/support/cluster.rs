//! Helpers for suites that script a cluster.

use node::{Op as NodeOp, Outcome, Response};
use proto::admin::{self, Member, Membership};
use proto::peer::{Epoch, Peer, RegionId, StoreId};
use sim::Script;
use sim::history::{Answer, Op};
use sim::queue::{MILLI, SECOND};
use sim::scenario::Scenario;
use sim::store::Store;

pub type Cluster<'a> = Script<'a, Store>;

/// The region that most scenarios have.
pub const REGION: RegionId = RegionId(1);

/// Three stores with a region, and a fourth without one.
pub fn four_stores(seed: u64) -> Scenario {
    let mut scenario = Scenario::calm(seed, 4);
    scenario.features.insert("spread".to_owned(), 2);
    scenario
}

pub fn put(key: &str, value: &str) -> Op {
    Op::Put { key: key.to_owned(), value: value.to_owned() }
}

pub fn get(key: &str) -> Op {
    Op::Get { key: key.to_owned() }
}

/// A write as a client of the node sends it.
pub fn write(key: &str, value: &str) -> NodeOp {
    let (key, value) = (key.to_owned().into(), value.to_owned().into());
    let put = node::Write::Put { cf: engine::Cf::Default, key, value, expiry: node::Expiry::Never };
    node::Chunk::from(vec![put.into()]).into()
}

/// A read as a client of the node sends it.
pub fn read(key: &str) -> NodeOp {
    let get = node::Read::Get { cf: engine::Cf::Default, key: key.to_owned().into() };
    node::Chunk::from(vec![get.into()]).into()
}

pub fn found(value: &str) -> Answer {
    Answer::Value(Some(value.to_owned()))
}

/// Lets a store become the leader of a region that has none yet.
pub fn lead(script: &mut Cluster<'_>, store: u64) {
    for _ in 0..50 {
        // Its vote requests are lost until it is connected.
        script.pass(100 * MILLI);
        if script.leaders() == [store] {
            return;
        }
        script.with(store, |program| program.campaign(REGION));
    }
    panic!("store {store} never leads");
}

/// Whether a store has the region.
pub fn has_region(script: &Cluster<'_>, store: u64) -> bool {
    let regions = script.store(store).regions().expect("it is one of a cluster");
    regions.region(REGION).is_some()
}

/// The peer of the region on a store.
pub fn peer(script: &Cluster<'_>, store: u64) -> Option<Peer> {
    let regions = script.store(store).regions().expect("it is one of a cluster");
    Some(regions.status(REGION)?.peer)
}

/// Whether a store runs and no longer has the region.
pub fn is_gone(script: &Cluster<'_>, store: u64) -> bool {
    script.is_up(store) && !has_region(script, store)
}

/// Returns one of stores 1 to 3 that leads no region.
pub fn follower(script: &mut Cluster<'_>) -> u64 {
    let leader = script.leader();
    (1..=3).find(|store| *store != leader).expect("one of three leads")
}

/// Asks a store, and waits for the outcome.
pub fn ask(
    script: &mut Cluster<'_>,
    store: u64,
    op: NodeOp,
    region: Option<(RegionId, Epoch)>,
) -> Option<Outcome> {
    let call = script.with(store, |program| program.probe(op, region));
    for _ in 0..140 {
        if !script.is_up(store) {
            return None;
        }
        if let Some(outcome) = script.store(store).probed(call) {
            return Some(outcome.clone());
        }
        script.pass(50 * MILLI);
    }
    panic!("store {store} does not answer");
}

/// Makes an operator's request to a store.
pub fn operate(script: &mut Cluster<'_>, store: u64, request: admin::Request) -> Option<Outcome> {
    ask(script, store, NodeOp::Admin(request), None)
}

/// Changes what a store is to the region until it is that.
pub fn must_be(script: &mut Cluster<'_>, store: u64, wanted: Membership) {
    for _ in 0..200 {
        for leader in script.leaders() {
            let region = script.store(leader).regions().and_then(|it| it.region(REGION)).cloned();
            let Some(region) = region else { continue };
            let request = match wanted {
                Membership::None if leader == store => {
                    let other = |peer: &&Peer| !peer.learner && peer.store != StoreId(store);
                    let Some(other) = region.peers.iter().find(other) else { continue };
                    admin::Request::TransferLeader { region: REGION.0, store: other.store.0 }
                }
                Membership::None => admin::Request::RemovePeer { region: REGION.0, store },
                Membership::Learner | Membership::Voter => admin::Request::AddPeer {
                    region: REGION.0,
                    store,
                    learner: wanted == Membership::Learner,
                },
            };
            let outcome = operate(script, leader, request);
            if member_of(outcome).is_some_and(|member| member.is == wanted) {
                return;
            }
        }
        script.pass(100 * MILLI);
    }
    panic!("store {store} never becomes {wanted:?}");
}

fn member_of(outcome: Option<Outcome>) -> Option<Member> {
    match outcome?.ok()?.pop()? {
        Response::Admin(response) => match *response {
            admin::Response::Member(member) => Some(member),
            _ => None,
        },
        _ => None,
    }
}

/// Splits the four stores.
pub fn leave_alone(script: &mut Cluster<'_>, far: u64) {
    let others: Vec<u64> = (1..=4).filter(|store| *store != far).collect();
    script.split(&[&[far], &others]);
}

/// Long enough for an election, and for a member to ask whether it is still one.
pub const LONG: u64 = 8 * SECOND;
