//! Steps of transactions that are proposed and may not be applied yet: [`PendingSteps`].
//!
//! Entries of earlier terms are not tracked: a confirmed read index covers them.

use std::collections::BTreeMap;
use std::sync::Arc;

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
    /// The unanswered proposals, by tag.
    proposed: BTreeMap<u64, Proposed>,
    /// Proposals whose outcome is unknown, with their tags, and the term and the index that decide it.
    unknown: Vec<(u64, Proposed, Term, Index)>,
}

#[derive(Debug)]
struct Proposed {
    region: RegionId,
    chunk: Arc<Chunk>,
}

impl PendingSteps {
    /// Records a proposal.
    pub(super) fn proposes(&mut self, tag: u64, chunk: &Arc<Chunk>, region: RegionId) {
        for step in steps(chunk) {
            self.keys.insert(tag, &step.target());
            self.proposed.insert(tag, Proposed { region, chunk: Arc::clone(chunk) });
        }
    }

    /// Records the answer to a proposal. One with an unknown outcome may still be in the log of this leader.
    pub(super) fn ended(&mut self, regions: &Regions, tag: u64, is_known: bool) {
        let Some(proposed) = self.proposed.remove(&tag) else { return };
        let term = regions.leading_term(proposed.region).filter(|_| !is_known);
        match term.and_then(|term| Some((term, regions.status(proposed.region)?.last.index))) {
            Some((term, last)) => self.unknown.push((tag, proposed, term, last)),
            None => self.keys.remove(tag),
        }
    }

    /// Forgets the proposals with an unknown outcome that are applied by now, or whose term is over.
    pub(super) fn tick(&mut self, regions: &Regions) {
        let is_over = |(_, Proposed { region, .. }, term, last): &mut (u64, _, Term, Index)| {
            regions.leading_term(*region) != Some(*term) || *last <= regions.readable_index(*region)
        };
        self.unknown.extract_if(.., is_over).for_each(|(tag, ..)| self.keys.remove(tag));
    }

    /// Returns the chunks of a region.
    pub(super) fn in_region(&self, region: RegionId) -> impl Iterator<Item = &Chunk> {
        let all = self.proposed.values().chain(self.unknown.iter().map(|it| &it.1));
        all.filter(move |it| it.region == region).map(|it| &*it.chunk)
    }

    pub(super) fn touches(&self, target: &Target<'_>) -> bool {
        !self.touching(target).is_empty()
    }

    /// Returns the tags of the steps on these keys.
    pub(super) fn touching(&self, target: &Target<'_>) -> Vec<u64> {
        self.keys.touching(target)
    }
}
