//! An operator's requests about a leaderless cluster: [`Membership`].

use std::collections::BTreeMap;

use dynamo::{Refusal, Store};
use proto::dynamo::{Health, Ring, Role};
use proto::peer::StoreId;
use proto::ring::{self, Change, Request, Response};

/// The plans that this store has shown.
#[derive(Debug, Default)]
pub(super) struct Membership {
    /// The ring of the last one. A commit names only its version, which stays the same while further changes are staged.
    shown: Option<Ring>,
}

impl Membership {
    /// Executes a request about the cluster. The error is for people.
    pub(super) fn administer(
        &mut self,
        store: &mut Store,
        request: &Request,
    ) -> Result<Response, String> {
        if let Request::Stage(Change::Remove { store: id }) = request
            && may_have_only_copy(store, StoreId(*id))
        {
            return Err(format!(
                "store {id} is alive, and may have the only copy of some keys: let it leave, or stop it first"
            ));
        }
        self.execute(store, request).map_err(|refusal| refusal.to_string())
    }

    fn execute(&mut self, store: &mut Store, request: &Request) -> Result<Response, Refusal> {
        match request {
            Request::Get { .. } | Request::Update { .. } => unreachable!("these are for objects"),
            Request::Status => return Ok(Response::Status(status(store))),
            Request::Stage(Change::Leave { store: id }) => store.leave(StoreId(*id))?,
            Request::Stage(Change::Stay { store: id }) => store.stay(StoreId(*id))?,
            Request::Stage(Change::Remove { store: id }) => store.remove(StoreId(*id))?,
            Request::Stage(Change::Replace { store: id, by }) => {
                store.replace_store(StoreId(*id), StoreId(*by))?;
            }
            Request::Plan => {}
            Request::Commit { version } => {
                let plan = store.plan()?;
                let shown = self.shown.as_ref().filter(|it| it.version == *version);
                if plan.ring.version != *version || shown.is_some_and(|it| *it != plan.ring) {
                    return Err(Refusal::Stale);
                }
                let committed = plan_of(&plan, true);
                store.commit(plan)?;
                return Ok(committed);
            }
        }
        let plan = store.plan()?;
        self.shown = Some(plan.ring.clone());
        Ok(plan_of(&plan, false))
    }
}

/// Whether a living store is the last replica of a partition, or is still handing its data off.
fn may_have_only_copy(store: &Store, id: StoreId) -> bool {
    let state = store.state();
    let member = |id: &StoreId| state.members.get(id).filter(|it| it.role != Role::Removed);
    let Some(role) = member(&id).filter(|it| it.health != Health::Dead).map(|it| it.role) else {
        return false;
    };
    let mut owned = state.ring.replicas.iter().filter(|replicas| replicas.contains(&id)).peekable();
    match owned.peek() {
        None => matches!(role, Role::Leaving | Role::ReplacedBy(_)),
        Some(_) => {
            owned.any(|replicas| replicas.iter().all(|it| *it == id || member(it).is_none()))
        }
    }
}

/// Returns the reason why a store refuses all requests, if it does.
pub(super) fn unready(store: &Store) -> Option<&'static str> {
    let state = store.state();
    if state.ring.version == 0 {
        return Some("the store has not heard of its cluster yet");
    }
    let is_removed = state.members.get(&store.id()).is_some_and(|it| it.role == Role::Removed);
    is_removed.then_some("the store has left its cluster, or was removed from it")
}

fn plan_of(plan: &dynamo::Plan, committed: bool) -> Response {
    let count = |moves: &BTreeMap<StoreId, Vec<u16>>| {
        moves.iter().map(|(store, partitions)| (store.0, partitions.len() as u64)).collect()
    };
    Response::Plan(ring::Plan {
        version: plan.ring.version,
        committed,
        gains: count(&plan.gains),
        losses: count(&plan.losses),
    })
}

/// Describes the cluster as a store knows it.
pub(super) fn status(store: &Store) -> ring::Status {
    let (state, own) = (store.state(), store.status());
    let partitions = |id: &StoreId| {
        state.ring.replicas.iter().filter(|replicas| replicas.contains(id)).count() as u64
    };
    let stores = state.members.iter().map(|(id, member)| ring::Member {
        id: id.0,
        peer_address: member.address.clone(),
        role: role_name(member.role),
        health: health_name(member.health).to_owned(),
        partitions: partitions(id),
    });
    let replicas = (0_u16..).zip(&state.ring.replicas);
    let owned = replicas.filter(|(_, replicas)| replicas.contains(&store.id()));
    let hash = |partition| own.roots.get(&partition).copied().unwrap_or_default();
    ring::Status {
        hashes: owned.map(|(partition, _)| (partition.into(), hash(partition))).collect(),
        store: store.id().0,
        ring_version: state.ring.version,
        partitions: state.ring.replicas.len() as u64,
        incomplete: own.incomplete as u64,
        hints: own.hints as u64,
        stores: stores.collect(),
    }
}

fn role_name(role: Role) -> String {
    match role {
        Role::Joining => "joining".to_owned(),
        Role::Member => "member".to_owned(),
        Role::Leaving => "leaving".to_owned(),
        Role::ReplacedBy(store) => format!("replaced by {store}"),
        Role::Removed => "removed".to_owned(),
    }
}

fn health_name(health: Health) -> &'static str {
    match health {
        Health::Alive => "alive",
        Health::Suspect => "suspect",
        Health::Dead => "dead",
    }
}
