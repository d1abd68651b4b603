//! Union of two neighbouring regions: [`MergeEntry`] in their logs, and [`MergeState`] in between.
//!
//! ```text
//!   target, g to p                          source, p to z
//!     | Begin: no other change until the end  |
//!     |                                       | Prepare: no later entry is executed
//!     | Commit: has the keys g to z           | is no more
//! ```
//!
//! Both have peers on the same stores, and no message is sent for a merge: the source's leader finds
//! `Begin` with the target's peer on its own store, and the target's leader finds `Prepare` with the
//! source's.
//!
//! - **Begin** names the source at its present epoch. Until the end the target neither splits nor changes
//!   its members, so that the stores stay the same.
//! - **Prepare** has no effect if the source has changed since. It contains the entries that some peer of the
//!   source may lack, and `Commit` repeats them. So a store that has `Commit` can apply it without the other peers
//!   of the source. One that lacks more gets a snapshot of the target.
//! - **Cancel** ends a merge whose source has changed.
//!
//! The source's log alone decides. Once `Prepare` is applied, the source never changes again. While it is
//! not, a later epoch of the source proves that it never will be. A target's leader whose store has no copy of the
//! source can tell neither, and hands over to another voter.
//!
//! A majority has all of the source, and a majority has `Commit`. If a minority of the stores is lost, one of the first
//! remains, and gets `Commit` from the others. But a store that needs a snapshot of the target gives up its source first.
//! So while one store lags in the source and another in the target, the keys may be on the third alone. The scheduler
//! begins a merge only if no peer lags.

use bytes::Bytes;
use proto::peer::{Epoch, Region, RegionError, RegionId, StoreId};
use raft::{Entries, Entry, EntryId, Index, Payload};
use serde::{Deserialize, Serialize};

use crate::format::{self, MergeState};

/// Version byte of a raft entry of a merge; commands and splits have other ones.
const VERSION: u8 = 3;

/// Entry of a merge.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum MergeEntry {
    /// In the log of the target.
    Begin {
        /// The target's epoch; any change in between voids the merge.
        epoch: Epoch,
        source: Region,
    },
    /// In the log of the source.
    Prepare {
        /// The source's epoch; any change in between voids the merge.
        epoch: Epoch,
        into: RegionId,
        /// Time of the source. Nobody is told a later one before the target has its keys.
        time: u64,
        /// The entry before the tail.
        after: EntryId,
        /// The entries before this one that some peer may lack.
        tail: Vec<Entry>,
    },
    /// In the log of the target.
    Commit {
        source: RegionId,
        /// The applied entry with `Prepare`.
        prepare: Entry,
    },
    /// In the log of the target.
    Cancel { source: RegionId },
}

impl MergeEntry {
    /// ```text
    ///  0          1
    /// +----------+-------------------------+
    /// | version  | MergeEntry, MessagePack |
    /// | u8 = 3   |                         |
    /// +----------+-------------------------+
    /// ```
    pub(crate) fn encode(&self) -> Bytes {
        format::encode_entry(VERSION, self)
    }

    /// Whether an entry belongs to a merge.
    pub(crate) fn is_in(entry: &[u8]) -> bool {
        entry.first() == Some(&VERSION)
    }

    /// Decodes an entry. Returns `None` if it is not valid, on every replica alike.
    pub(crate) fn decode(entry: &[u8]) -> Option<MergeEntry> {
        format::decode_entry(VERSION, entry)
    }
}

impl MergeState {
    /// Returns the region whose keys this one will get.
    pub(crate) fn source(&self) -> Option<&Region> {
        match self {
            MergeState::Target(source) => Some(source),
            MergeState::None | MergeState::Source { .. } => None,
        }
    }

    /// Whether the region is a merge source, and so no longer serves requests.
    pub(crate) fn is_source(&self) -> bool {
        matches!(self, MergeState::Source { .. })
    }

    /// Whether a region may be merged into another one. If two try to absorb each other, the higher id yields.
    pub(crate) fn may_become_source(&self, own: RegionId, into: RegionId) -> bool {
        match self {
            MergeState::None => true,
            MergeState::Target(source) => source.id == into && own > into,
            MergeState::Source { .. } => false,
        }
    }

    /// Refuses other changes of the region while it is being merged.
    pub(crate) fn check_none(&self) -> Result<(), RegionError> {
        match self {
            MergeState::None => Ok(()),
            _ => Err(busy("the region is being merged")),
        }
    }
}

/// Returns the region that results from a merge.
///
/// # Errors
/// They are no neighbours, or have peers on different stores.
pub(crate) fn union(target: &Region, source: &Region) -> Result<Region, RegionError> {
    let stores = |region: &Region| {
        let mut stores: Vec<StoreId> = region.peers.iter().map(|peer| peer.store).collect();
        stores.sort_unstable();
        stores
    };
    if stores(target) != stores(source) {
        return Err(busy("regions are merged once they have peers on the same stores"));
    }
    let follows = |one: &Region, next: &Region| !one.end.is_empty() && one.end == next.start;
    let (start, end) = match (follows(target, source), follows(source, target)) {
        (true, _) => (&target.start, &source.end),
        (_, true) => (&source.start, &target.end),
        _ => return Err(busy("only neighbours are merged")),
    };
    let version = target.epoch.version.max(source.epoch.version) + 1;
    let epoch = Epoch { version, ..target.epoch };
    Ok(Region { start: start.clone(), end: end.clone(), epoch, ..target.clone() })
}

fn busy(reason: &str) -> RegionError {
    RegionError::ServerIsBusy { reason: reason.to_owned() }
}

/// Returns the entries that end merges: the index of each, its source, and the source's last entry.
pub(crate) fn merge_commits(
    entries: &[Entries],
) -> impl Iterator<Item = (Index, RegionId, Entry)> + '_ {
    entries.iter().flatten().filter_map(|entry| {
        let Payload::Normal(data) = &entry.payload else { return None };
        match MergeEntry::is_in(data).then(|| MergeEntry::decode(data))?? {
            MergeEntry::Commit { source, prepare } => Some((entry.index, source, prepare)),
            _ => None,
        }
    })
}

#[cfg(test)]
mod tests {
    use proto::peer::Peer;

    use super::*;

    fn region(id: u64, start: &'static str, end: &'static str, version: u64) -> Region {
        Region {
            id: RegionId(id),
            start: Bytes::from(start),
            end: Bytes::from(end),
            epoch: Epoch { conf_ver: id, version },
            peers: vec![Peer::voter(id * 10 + 1, 1), Peer::voter(id * 10 + 2, 2)],
        }
    }

    #[test]
    fn neighbours_become_one_region_on_either_side() {
        let (left, right) = (region(1, "", "m", 3), region(2, "m", "", 5));
        let whole = union(&left, &right).unwrap();
        let expected = Epoch { conf_ver: 1, version: 6 };
        assert_eq!((&whole.start[..], &whole.end[..], whole.epoch), (&b""[..], &b""[..], expected));
        assert_eq!((whole.id, &whole.peers), (left.id, &left.peers));
        let whole = union(&right, &left).unwrap();
        assert_eq!((&whole.start[..], &whole.end[..], whole.id), (&b""[..], &b""[..], right.id));
    }

    #[test]
    fn others_are_not_merged() {
        let first = region(1, "a", "c", 1);
        for other in [region(2, "d", "f", 1), region(2, "", "", 1), first.clone()] {
            assert!(union(&first, &other).is_err(), "{other:?}");
        }
        let mut elsewhere = region(2, "c", "f", 1);
        elsewhere.peers[1].store = StoreId(3);
        assert!(union(&first, &elsewhere).is_err());
    }
}
