//! Regions in which garbage collection has nothing to look for: [`Collected`].
//!
//! Each replica reads all versions of a region to collect it, on its apply thread. Most regions of a large cluster have not
//! been written since the last time. Once a region has been collected from end to end at a safe point after all its
//! records, its leader proposes further collections with an empty range, which only moves the safe point.
//!
//! This is a cache in the leader's memory. A mistake in it can only leave old versions for longer.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use mark::mark;
use proto::outcome::Response;
use proto::peer::RegionId;
use proto::txn::{self, Timestamp, Write as Step, keys};

use super::Core;
use super::commit_ts::{Leadership, latest_timestamp, leadership};
use super::key_index::steps;
use crate::cluster::trial::only_step;
use crate::raw::command::Chunk;

/// The led regions in which no transaction has taken a step since a collection.
#[derive(Debug, Default)]
pub(super) struct Collected {
    regions: BTreeMap<RegionId, Unwritten>,
    /// The latest timestamp of all steps of transactions that this store has proposed.
    latest: Timestamp,
}

#[derive(Debug)]
struct Unwritten {
    leadership: Leadership,
    /// No record of the region is later.
    newest: Timestamp,
    /// The first key that may have garbage; `None` if no key has any.
    rest: Option<Bytes>,
    /// The key after the last one of the region.
    end: Option<Bytes>,
    /// The tag of a proposed collection that goes on at `rest`.
    advancing: Option<u64>,
}

impl Collected {
    /// Records a proposal. Returns the chunk to propose instead, if it would search in vain.
    pub(super) fn proposes<R>(
        &mut self,
        core: &Core<R>,
        tag: u64,
        chunk: &Chunk,
        region: RegionId,
    ) -> Option<Arc<Chunk>> {
        steps(chunk).next()?;
        let Some(Step::CollectGarbage { start, end, limit, safe_point }) =
            only_step(chunk).map(|it| &it.write)
        else {
            self.latest = chunk.commands.iter().map(latest_timestamp).fold(self.latest, Ord::max);
            self.forget(region);
            return None;
        };
        let unwritten = self.unwritten(core, region)?;
        let Some(rest) = &unwritten.rest else {
            mark!("garbage collection passes over a region that is unchanged");
            let (start, end) = (start.clone(), Some(start.clone()));
            let empty = Step::CollectGarbage { start, end, limit: *limit, safe_point: *safe_point };
            return Some(Arc::new(Chunk::from(vec![empty.into()])));
        };
        if *safe_point > unwritten.newest && start <= rest && *end == unwritten.end {
            unwritten.advancing = Some(tag);
        }
        None
    }

    /// Records the responses to a proposal.
    pub(super) fn executed(&mut self, tag: u64, region: RegionId, responses: &[Response]) {
        if let [Response::Txn(response)] = responses
            && let txn::Response::Next(next) = &**response
            && let Some(unwritten) = self.regions.get_mut(&region)
            && unwritten.advancing == Some(tag)
        {
            unwritten.rest.clone_from(next);
        }
    }

    pub(super) fn forget(&mut self, region: RegionId) {
        self.regions.remove(&region);
    }

    /// Returns the state of a region in its present leadership, which may begin now.
    fn unwritten<R>(&mut self, core: &Core<R>, region: RegionId) -> Option<&mut Unwritten> {
        let leadership = leadership(&core.regions, region)?;
        if self.regions.get(&region).is_none_or(|it| it.leadership != leadership) {
            let newest = core.commit_ts.after_reads(leadership)?.max(self.latest.next());
            let (start, end) = keys::decode_bounds(core.regions.region(region)?)?;
            let new = Unwritten { leadership, newest, rest: Some(start), end, advancing: None };
            self.regions.insert(region, new);
        }
        self.regions.get_mut(&region)
    }
}
