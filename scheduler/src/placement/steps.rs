//! The steps that a change takes.
//!
//! A new peer is a learner until it has the data, so that it never counts for a majority that it cannot help to
//! reach. A peer that leads hands its leadership over before it is removed.
//!
//! ```text
//!  replace 1 by 4, with 1 leading:   {1*,2,3} -> {1*,2,3,4L} -> {1*,2,3,4} -> {1,2*,3,4} -> {2*,3,4}
//!  the same after `make_joint`:      {1*,2,3} -> {1*,2,3,4L} -> {1L,2,3,4*} -> {2,3,4*} -> {2*,3,4}
//! ```

use proto::peer::{Peer, StoreId};
use proto::scheduler::Action;

use super::cluster::Cluster;
use crate::regions::Known;

/// Returns a peer that is to be created, and gets its id later.
pub(super) fn new_peer(store: StoreId) -> Peer {
    Peer { store, learner: true, ..Peer::default() }
}

/// Adds a voter on a store.
pub(super) fn add(to: StoreId) -> Vec<Action> {
    let peer = new_peer(to);
    vec![Action::AddLearner { peer }, Action::Promote { peer, instead_of: None }]
}

/// Removes a peer.
pub(super) fn remove(cluster: &Cluster<'_>, known: &Known, peer: Peer) -> Vec<Action> {
    let successor = cluster.successor(known, peer);
    let transfer = successor.filter(|_| known.report.leader.id == peer.id);
    let transfer = transfer.map(|to| Action::TransferLeader { to });
    transfer.into_iter().chain([Action::Remove { peer }]).collect()
}

/// Replaces a peer by one on another store.
pub(super) fn replace(
    cluster: &Cluster<'_>,
    known: &Known,
    peer: Peer,
    to: StoreId,
) -> Vec<Action> {
    let new = new_peer(to);
    [vec![Action::AddLearner { peer: new }], hand_over(cluster, known, peer, new)].concat()
}

/// Replaces a peer by a learner. If the peer leads, so does the learner if it may.
pub(super) fn hand_over(
    cluster: &Cluster<'_>,
    known: &Known,
    peer: Peer,
    learner: Peer,
) -> Vec<Action> {
    let mut steps = vec![Action::Promote { peer: learner, instead_of: None }];
    if known.report.leader.id == peer.id {
        let leaders = |store| cluster.row(store).filter(|row| row.takes_leaders());
        let new = leaders(learner.store).map(|row| (row.leaders, learner));
        let other = cluster.successor(known, peer);
        let other = other.and_then(|other| Some((leaders(other.store)?.leaders, other)));
        let successor = new.into_iter().chain(other).min_by_key(|(leaders, _)| *leaders);
        let (_, to) = successor.unwrap_or((0, learner));
        steps.push(Action::TransferLeader { to });
    }
    steps.push(Action::Remove { peer });
    steps
}

/// Replaces the leader by a new peer, which leads.
pub(super) fn take_over(leader: Peer, to: StoreId) -> Vec<Action> {
    let mut steps = add(to);
    steps.push(Action::TransferLeader { to: new_peer(to) });
    steps.push(Action::Remove { peer: leader });
    steps
}

/// Has each new voter take the vote of the peer that is removed next, so that the number of voters stays.
pub(crate) fn make_joint(steps: &mut [Action]) {
    for at in 0..steps.len() {
        // The new voter takes over from a leader, so the transfer to the planned successor comes last.
        if let [Action::Promote { .. }, Action::TransferLeader { .. }, Action::Remove { .. }, ..] =
            steps[at..]
        {
            steps.swap(at + 1, at + 2);
        }
        if let [Action::Promote { instead_of, .. }, Action::Remove { peer }, ..] = &mut steps[at..]
        {
            *instead_of = Some(*peer);
        }
    }
}
