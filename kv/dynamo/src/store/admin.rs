//! Changes of the membership by an operator, on any store: staged by role, planned, and committed.

use std::collections::BTreeMap;

use proto::dynamo::{Health, Ring, Role};
use proto::peer::StoreId;

use super::Store;
use crate::claim::claim;
use crate::members::wanted;

/// A ring that is not in force yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The ring.
    pub ring: Ring,
    /// Partitions that each store gets.
    pub gains: BTreeMap<StoreId, Vec<u16>>,
    /// Partitions that each store hands off.
    pub losses: BTreeMap<StoreId, Vec<u16>>,
}

/// Reason why a change of the membership is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The store is unknown, or was removed.
    #[error("store {0} is not a member")]
    NotMember(StoreId),
    /// The ring has changed since the plan was made: plan again.
    #[error("the ring has changed since the plan was made; make another one")]
    Stale,
    /// The store does not know the ring yet: ask another one.
    #[error("this store does not know the cluster yet")]
    NoRing,
    /// No store would remain.
    #[error("the cluster would have no stores")]
    Empty,
}

impl Store {
    /// Marks a store as leaving: it hands off its partitions with the next plan, and leaves once others have its data.
    ///
    /// # Errors
    /// [`Refusal::NotMember`]; [`Refusal::Empty`] if no other store would stay.
    pub fn leave(&mut self, store: StoreId) -> Result<(), Refusal> {
        self.set_role(store, Role::Leaving)
    }

    /// Marks `old` as leaving; the next plan assigns its partitions to `new`.
    ///
    /// # Errors
    /// [`Refusal::NotMember`] for either.
    pub fn replace_store(&mut self, old: StoreId, new: StoreId) -> Result<(), Refusal> {
        self.check_member(new)?;
        self.set_role(old, Role::ReplacedBy(new))
    }

    /// Cancels a store's pending departure or replacement.
    ///
    /// # Errors
    /// [`Refusal::NotMember`], also if it has left already.
    pub fn stay(&mut self, store: StoreId) -> Result<(), Refusal> {
        let role = self.local.state.members.get(&store).map(|member| member.role);
        match role {
            Some(Role::Joining | Role::Member) => Ok(()),
            _ => self.set_role(store, Role::Member),
        }
    }

    /// Removes a store that will not come back. Its replicas are made anew from the others, with the next plan.
    ///
    /// # Errors
    /// [`Refusal::NotMember`]; [`Refusal::Empty`] if no other store would stay.
    pub fn remove(&mut self, store: StoreId) -> Result<(), Refusal> {
        self.set_role(store, Role::Removed)?;
        // That tells it from a store that has left by itself.
        self.rumour(store, Health::Alive, Health::Dead);
        Ok(())
    }

    /// Declares a store dead without waiting for the failure detector. It refutes that if it is alive.
    ///
    /// # Errors
    /// [`Refusal::NotMember`]
    pub fn mark_down(&mut self, store: StoreId) -> Result<(), Refusal> {
        self.check_member(store)?;
        self.rumour(store, Health::Alive, Health::Dead);
        self.rumour(store, Health::Suspect, Health::Dead);
        Ok(())
    }

    /// Returns the ring that the staged changes lead to.
    ///
    /// # Errors
    /// [`Refusal::NoRing`], [`Refusal::Empty`]
    pub fn plan(&self) -> Result<Plan, Refusal> {
        let old = &self.local.state.ring;
        if self.partitions().is_none() {
            return Err(Refusal::NoRing);
        }
        let claims = wanted(&self.local.state, self.options.copies, self.options.partitions);
        if claims.stores.is_empty() {
            return Err(Refusal::Empty);
        }
        let ring = claim(old, &claims);
        let (gains, losses) = (moves(old, &ring), moves(&ring, old));
        Ok(Plan { ring, gains, losses })
    }

    /// Puts a plan into force. Stores learn of it by gossip, and move the data while they serve.
    ///
    /// # Errors
    /// [`Refusal::Stale`]
    pub fn commit(&mut self, plan: Plan) -> Result<(), Refusal> {
        if plan.ring.version != self.local.state.ring.version + 1 {
            return Err(Refusal::Stale);
        }
        let old = self.local.state.clone();
        for store in plan.ring.replicas.iter().flatten() {
            if let Some(member) = self.local.state.members.get_mut(store)
                && member.role == Role::Joining
            {
                (member.role, member.role_version) = (Role::Member, member.role_version + 1);
            }
        }
        self.local.state.ring = plan.ring;
        self.changed(&old);
        self.announce();
        Ok(())
    }

    /// Fetches a partition of this store again from the other replicas, after its data was lost or damaged.
    pub fn repair_partition(&mut self, partition: u16) {
        self.local.complete.remove(&partition);
        self.fills.remove(&partition);
        self.storage.set_local(&self.local);
    }

    /// Leaves the cluster once others have all of this store's data.
    pub(super) fn tick_leaving(&mut self) {
        let is_leaving = matches!(self.role(), Some(Role::Leaving | Role::ReplacedBy(_)));
        let has_partition =
            self.local.state.ring.replicas.iter().flatten().any(|it| *it == self.id());
        let has_data = self.trees.values().any(|tree| tree.objects > 0);
        if is_leaving && !has_partition && !has_data && !self.has_requests() {
            let left = self.set_role(self.id(), Role::Removed);
            left.expect("a store that leaves is a member");
        }
    }

    fn check_member(&self, store: StoreId) -> Result<(), Refusal> {
        let member = self.local.state.members.get(&store);
        let member = member.filter(|member| member.role != Role::Removed);
        member.map(|_| ()).ok_or(Refusal::NotMember(store))
    }

    fn set_role(&mut self, store: StoreId, role: Role) -> Result<(), Refusal> {
        self.check_member(store)?;
        let stays = |role: Role| matches!(role, Role::Joining | Role::Member);
        let members = &self.local.state.members;
        if stays(members[&store].role)
            && !stays(role)
            && !members.iter().any(|(id, it)| *id != store && stays(it.role))
        {
            return Err(Refusal::Empty);
        }
        let old = self.local.state.clone();
        if let Some(member) = self.local.state.members.get_mut(&store) {
            (member.role, member.role_version) = (role, member.role_version + 1);
        }
        self.changed(&old);
        self.announce();
        Ok(())
    }
}

/// Returns the partitions that each store has in the ring `to`, and not in `from`.
fn moves(from: &Ring, to: &Ring) -> BTreeMap<StoreId, Vec<u16>> {
    let mut moves: BTreeMap<StoreId, Vec<u16>> = BTreeMap::new();
    for (partition, (before, after)) in (0..).zip(from.replicas.iter().zip(&to.replicas)) {
        for store in after.iter().filter(|store| !before.contains(store)) {
            moves.entry(*store).or_default().push(partition);
        }
    }
    moves
}
