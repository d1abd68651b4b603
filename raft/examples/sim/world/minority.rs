//! A quorum elects a leader and commits while all other nodes stay down.
//!
//! With all nodes up, the one with the best log usually wins every vote. That hides what keeps a bare quorum from agreeing.

use rand::seq::SliceRandom;
use tinykv_raft::NodeId;
use tinykv_raft::quorum::VoteResult;

use super::super::invariants::Check;
use super::super::options::{NODES, TICK};
use super::World;

/// Stops as many nodes as every applied membership can spare, waits for the others to commit, and starts them again.
pub(super) fn do_without(world: &mut World, patience: u64) -> Check {
    let mut ids: Vec<u64> = (1..=NODES).collect();
    ids.shuffle(&mut world.rng);
    for id in ids {
        world.lost.insert(id);
        if has_quorums(world) {
            world.crash(id);
        } else {
            world.lost.remove(&id);
        }
    }
    let end = world.now + patience;
    // A change that was under way may turn out to need a lost node.
    while has_quorums(world) && !has_committed(world) {
        if world.now >= end {
            return Err(format!("liveness: no leader without {:?}", world.lost));
        }
        world.run_until(world.now + 10 * TICK)?;
    }
    std::mem::take(&mut world.lost).into_iter().try_for_each(|id| world.start(id))
}

/// Whether the nodes that are not lost are a quorum of every membership that a node has applied.
fn has_quorums(world: &World) -> bool {
    let vote = |id: NodeId| Some(!world.lost.contains(&id.0));
    let mut memberships = world.members.iter().map(|member| &member.disk.machine.membership);
    memberships.all(|it| it.voters.vote_result(vote) == VoteResult::Won)
}

/// Whether a leader of the latest term has committed all its entries.
fn has_committed(world: &World) -> bool {
    let nodes = || world.members.iter().filter_map(|member| member.node.as_ref());
    nodes().any(|node| {
        let is_latest =
            nodes().all(|it| it.term() <= node.term() || !node.membership().contains(it.id()));
        node.is_leader() && is_latest && node.committed() == node.last().index
    })
}
