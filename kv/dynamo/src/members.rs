//! Membership and ring, as stores gossip them, and the merge of two views: [`State`].
//!
//! Each piece has a version that only grows, and the greater one wins, so that all stores end with the same
//! state in whatever order they hear of it:
//!
//! | piece | version | raised by |
//! |---|---|---|
//! | ring | its version, then the ring itself | a committed plan |
//! | role of a store | `role_version` | an operator, on any store |
//! | health of a store | `incarnation`, then the worse news | the store alone, to refute a rumour |

use proto::dynamo::{Health, Member, Role, State};
use proto::peer::StoreId;

use crate::claim::Claim;
use crate::hash::hash;

/// Merges what another store knows into `state`. The result must not depend on the order of merges.
///
/// The greater ring wins, and unknown members are copied. For a known member, two parts are merged
/// independently: the greater pair of `role_version` and `role` wins; and if theirs `is_newer`,
/// take its `incarnation`, `health`, `rack` and `address`.
pub(crate) fn merge(state: &mut State, other: &State) {
    // stage 5a
    if other.ring > state.ring {
        state.ring = other.ring.clone();
    }
    for (store, theirs) in &other.members {
        let Some(mine) = state.members.get_mut(store) else {
            state.members.insert(*store, theirs.clone());
            continue;
        };
        if (theirs.role_version, theirs.role) > (mine.role_version, mine.role) {
            (mine.role_version, mine.role) = (theirs.role_version, theirs.role);
        }
        if is_newer(theirs, mine) {
            (mine.incarnation, mine.health) = (theirs.incarnation, theirs.health);
            (mine.rack, mine.address) = (theirs.rack.clone(), theirs.address.clone());
        }
    }
}

/// Returns whether `theirs` has newer news of a store's health than `mine`.
///
/// The higher incarnation wins. At the same incarnation the worse health does, which is the greater
/// one in the order of `Health`.
fn is_newer(theirs: &Member, mine: &Member) -> bool {
    // stage 5a
    (theirs.incarnation, theirs.health) > (mine.incarnation, mine.health)
}

/// Returns the hash by which stores notice that they know different things.
pub(crate) fn digest(state: &State) -> u64 {
    hash(&rmp_serde::to_vec(state).expect("writing to memory does not fail"))
}

/// Whether a store is considered reachable. A suspected store still counts.
pub(crate) fn is_alive(state: &State, store: StoreId) -> bool {
    let member = state.members.get(&store);
    member.is_some_and(|it| it.health != Health::Dead && it.role != Role::Removed)
}

/// Returns the division of partitions that the roles ask for.
pub(crate) fn wanted(state: &State, copies: usize, partitions: u16) -> Claim {
    let mut claim = Claim { partitions, copies, ..Claim::default() };
    for (store, member) in &state.members {
        match member.role {
            Role::Joining | Role::Member => {
                claim.stores.insert(*store, member.rack.clone());
            }
            Role::ReplacedBy(new) => {
                claim.replaced.insert(*store, new);
            }
            Role::Leaving | Role::Removed => {}
        }
    }
    claim
}
