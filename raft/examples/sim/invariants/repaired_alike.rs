//! A repaired entry equals the original. The node cannot read the original, but simulated storage still has it.

use super::super::member::Member;
use super::Check;

pub(crate) fn check(member: &Member) -> Check {
    let Some(node) = &member.node else { return Ok(()) };
    for copy in &member.ready.repaired {
        let stood = node.storage().all().find(|entry| entry.index == copy.index);
        if stood.as_ref() != Some(copy) {
            let stood = stood.map(|entry| entry.id());
            return Err(format!("damage: {} has {stood:?} repaired by {}", node.id(), copy.id()));
        }
    }
    Ok(())
}
