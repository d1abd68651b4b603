//! Execution of the entries of a merge.

use std::sync::Arc;

use engine::{Cf, Durability};
use mark::mark;
use proto::peer::{RegionError, RegionId};
use raft::Entry;

use super::{AppliedRegion, Applier, changed};
use crate::format::{self, MergeState};
use crate::machine::StateMachine;
use crate::merge::{self, MergeEntry};
use crate::task::{ChangeKind, Changed, Done};

impl<M: StateMachine> Applier<M> {
    /// Executes an entry of a merge on its region. Returns `None` if this store lacks the keys of the source: the
    /// region then needs a snapshot.
    pub(super) fn merge(
        &mut self,
        entry: &Entry,
        data: &[u8],
        loaded: &mut AppliedRegion,
    ) -> Option<Changed> {
        let result = match MergeEntry::decode(data) {
            Some(MergeEntry::Commit { source, .. })
                if loaded.state.merge.source().is_some_and(|it| it.id == source) =>
            {
                match self.take_keys(source, loaded) {
                    Some(result) => result,
                    None => {
                        self.miss_keys(loaded.state.region.id);
                        return None;
                    }
                }
            }
            Some(other) => advance(entry, other, loaded),
            None => Err(invalid("the entry of a merge cannot be read")),
        };
        let (kind, refused) = match result {
            Ok(kind) => (kind, None),
            Err(error) => (ChangeKind::Merging, Some(error)),
        };
        Some(changed(entry, kind, refused, &loaded.state))
    }

    /// Stops the execution of a region until a snapshot brings the keys of its source.
    fn miss_keys(&mut self, target: RegionId) {
        mark!("a merge finds no data of its source");
        self.damaged.insert(target);
        self.group.done.push(Done::Incomplete(target));
    }

    /// Extends the target by the range of its source. The engine moves no keys.
    fn take_keys(
        &mut self,
        source: RegionId,
        target: &mut AppliedRegion,
    ) -> Option<Result<ChangeKind, RegionError>> {
        let into = target.state.region.id;
        let is_prepared = |it: &&AppliedRegion| matches!(it.state.merge, MergeState::Source { into: its, .. } if its == into);
        let taken = self.regions.get(&source).filter(is_prepared)?;
        let region = match merge::union(&target.state.region, &taken.state.region) {
            Ok(region) => region,
            Err(error) => return Some(Err(error)),
        };
        target.applied.time = target.applied.time.max(taken.applied.time);
        let state = Arc::make_mut(&mut target.state);
        (state.merge, state.region) = (MergeState::None, region);
        state.horizon = state.horizon.max(taken.state.horizon);
        self.regions.remove(&source);
        let batch = &mut self.group.batch;
        batch.delete(Cf::Raft, format::region_key(source, b'r'));
        batch.delete(Cf::Raft, format::region_key(source, b'a'));
        let region = format::pack(&target.state.region);
        batch.put(Cf::Raft, format::region_key(source, b'm'), region);
        // Were it lost after the source's log is gone, the source could not be applied again.
        self.group.durability = Durability::Always;
        Some(Ok(ChangeKind::Merged(source)))
    }
}

/// Executes the other entries, which change one region only.
fn advance(
    entry: &Entry,
    decoded: MergeEntry,
    loaded: &mut AppliedRegion,
) -> Result<ChangeKind, RegionError> {
    let state = Arc::make_mut(&mut loaded.state);
    let region = &mut state.region;
    let is_present = |epoch| match region.epoch == epoch {
        true => Ok(()),
        false => Err(RegionError::EpochNotMatch { current: vec![region.clone()] }),
    };
    match decoded {
        // A merge freezes the members, and the leader must be able to leave.
        _ if state.membership.voters.is_joint() => {
            return Err(invalid("the members of the region are changing"));
        }
        MergeEntry::Begin { epoch, source } => {
            is_present(epoch)?;
            state.merge.check_none()?;
            merge::union(region, &source)?;
            state.merge = MergeState::Target(Box::new(source));
        }
        MergeEntry::Prepare { epoch, into, time, .. } => {
            is_present(epoch)?;
            if !state.merge.may_become_source(region.id, into) {
                return Err(invalid("the region is being merged with another one"));
            }
            region.epoch.version += 1;
            state.merge = MergeState::Source { into, prepare: Box::new(entry.clone()) };
            loaded.applied.time = loaded.applied.time.max(time);
        }
        MergeEntry::Cancel { source } => {
            if state.merge.source().is_none_or(|it| it.id != source) {
                return Err(invalid("the merge is over"));
            }
            state.merge = MergeState::None;
        }
        MergeEntry::Commit { .. } => return Err(invalid("the merge is over")),
    }
    Ok(ChangeKind::Merging)
}

fn invalid(reason: &str) -> RegionError {
    RegionError::ServerIsBusy { reason: reason.to_owned() }
}
