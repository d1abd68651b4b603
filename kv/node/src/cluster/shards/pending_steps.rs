//! Steps of transactions that are proposed and may not be applied yet: [`PendingSteps`].
//!
//! Entries of earlier terms are not tracked: a confirmed read index covers them.

use std::collections::BTreeMap;

use proto::peer::RegionId;
use proto::txn::Target;
use raft::{Index, Term};

use super::Regions;
use super::key_index::{KeyIndex, steps};
use crate::raw::command::Chunk;

/// Tracks the keys whose state in the engine is about to change.
#[derive(Debug, Default)]
pub(super) struct PendingSteps {
    keys: KeyIndex,
    /// The regions of the unanswered proposals, by tag.
    proposed: BTreeMap<u64, RegionId>,
    /// Tags of proposals whose outcome is unknown, with the term and the index that decide it.
    unknown: Vec<(u64, RegionId, Term, Index)>,
}

impl PendingSteps {
    /// Records a proposal.
    pub(super) fn proposes(&mut self, tag: u64, chunk: &Chunk, region: RegionId) {
        for step in steps(chunk) {
            self.keys.insert(tag, &step.target());
            self.proposed.insert(tag, region);
        }
    }

    /// Records the answer to a proposal. One with an unknown outcome may still be in the log of this leader.
    pub(super) fn ended(&mut self, regions: &Regions, tag: u64, is_known: bool) {
        let Some(region) = self.proposed.remove(&tag) else { return };
        let term = regions.leading_term(region).filter(|_| !is_known);
        match term.and_then(|term| Some((term, regions.status(region)?.last.index))) {
            Some((term, last)) => self.unknown.push((tag, region, term, last)),
            None => self.keys.remove(tag),
        }
    }

    /// Forgets the proposals with an unknown outcome that are applied by now, or whose term is over.
    pub(super) fn tick(&mut self, regions: &Regions) {
        let is_over = |(_, region, term, last): &mut (u64, RegionId, Term, Index)| {
            regions.leading_term(*region) != Some(*term) || *last <= regions.readable_index(*region)
        };
        self.unknown.extract_if(.., is_over).for_each(|(tag, ..)| self.keys.remove(tag));
    }

    pub(super) fn touches(&self, target: &Target<'_>) -> bool {
        !self.touching(target).is_empty()
    }

    /// Returns the tags of the steps on these keys.
    pub(super) fn touching(&self, target: &Target<'_>) -> Vec<u64> {
        self.keys.touching(target)
    }
}
