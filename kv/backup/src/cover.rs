//! Choice of the newest copy of each range, among the regions in the views of several stores.
//!
//! Splits and merges raise the version of every region that they involve, so of two overlapping regions the one
//! with the higher version is newer. Within a version, the later entry is newer, as in an election.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use engine::{Cf, Range};
use proto::peer::{Peer, Region};
use raftstore::format::{self, AppliedState, RegionState};

use crate::error::{Error, Result};
use crate::views::{Source, scan};

/// A region in the view of a store.
#[derive(Debug)]
pub(crate) struct Replica {
    pub(crate) store: usize,
    pub(crate) region: Region,
    pub(crate) applied: AppliedState,
    /// The voters, and those that a joint change replaces.
    pub(crate) voters: [Vec<Peer>; 2],
}

/// Reads which regions the view of a store has. One whose snapshot is half installed is left out.
pub(crate) fn replicas(source: &dyn Source, store: usize) -> Result<Vec<Replica>> {
    let pairs = scan(source, vec![store], Cf::Raft, format::all_region_keys());
    let pairs: BTreeMap<Bytes, Bytes> = pairs.collect::<Result<_>>()?;
    let mut replicas = Vec::new();
    for (key, state) in &pairs {
        let Some((id, b'r')) = format::decode_region_key(key) else { continue };
        if pairs.contains_key(&format::region_key(id, b'i')) {
            continue;
        }
        let applied =
            pairs.get(&format::region_key(id, b'a')).and_then(|it| AppliedState::decode(it));
        let (state, applied) =
            RegionState::decode(state).zip(applied).ok_or_else(|| Error::undecodable(key))?;
        let joint = &state.membership.voters;
        let voters = [&joint.incoming, &joint.outgoing].map(|half| {
            state.region.peers.iter().filter(|it| half.contains(it.id)).copied().collect()
        });
        replicas.push(Replica { store, region: state.region, applied, voters });
    }
    Ok(replicas)
}

/// Divides all keys into ranges, each with the replicas of the newest region that has it, the newest replica
/// first. A range has none if no store has it.
pub(crate) fn cover(replicas: &[Replica]) -> Vec<(Range, Vec<&Replica>)> {
    let mut newest: Vec<&Replica> = replicas.iter().collect();
    newest.sort_by_key(|it| {
        Reverse((it.region.epoch.version, it.applied.id.term, it.applied.id.index))
    });
    let bounds = replicas.iter().flat_map(|it| [it.region.start.clone(), it.region.end.clone()]);
    let bounds: BTreeSet<Bytes> = bounds.chain([Bytes::new()]).collect();
    let mut owners = BTreeMap::new();
    let mut by_region: BTreeMap<_, Vec<&Replica>> = BTreeMap::new();
    for replica in newest {
        let region = &replica.region;
        by_region.entry(region.id).or_default().push(replica);
        for start in bounds.range(region.start.clone()..).take_while(|it| region.contains(it)) {
            owners.entry(start).or_insert((region.id, region.epoch.version));
        }
    }
    let mut starts: Vec<&Bytes> = bounds.iter().collect();
    starts.dedup_by_key(|start| owners.get(*start));
    let ends = starts.iter().skip(1).map(|end| Some((*end).clone())).chain([None]);
    let ranges = starts.iter().zip(ends).map(|(start, end)| {
        // A later version of the region has lost the range to a region of which no store has a copy.
        let replicas = owners.get(*start).into_iter().flat_map(|(id, version)| {
            by_region[id].iter().copied().filter(move |it| it.region.epoch.version <= *version)
        });
        (Range { start: (*start).clone(), end }, replicas.collect())
    });
    ranges.collect()
}
