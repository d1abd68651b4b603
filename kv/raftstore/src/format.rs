//! Layout of the store's own state in the wal and in the engine.
//!
//! In the wal each region is a group, and group 0 is the store itself. Keys of a group:
//!
//! | group | key | value |
//! |---|---|---|
//! | 0 | `s` | [`Ident`], MessagePack |
//! | region | `p` | [`LocalState`], MessagePack |
//! | region | `h` | the hard state, [`encode_hard_state`] |
//! | region | `t` | the last truncated entry, [`encode_id`] |
//!
//! In the engine, in `Cf::Raft`:
//!
//! | key | value |
//! |---|---|
//! | [`region_key`] with `a` | [`AppliedState`] |
//! | [`region_key`] with `r` | [`RegionState`], MessagePack |
//! | [`region_key`] with `i` | [`SnapshotMeta`] of a snapshot that is being installed, MessagePack |
//! | [`region_key`] with `m` | the `Region` that this one was merged into, MessagePack, until the wal has the tombstone |
//! | [`staged_key`] | a chunk of a snapshot that is not installed |
//! | `h`, and a number u64 BE | nothing: the largest is the [`horizon`] |

use bytes::{BufMut, Bytes, BytesMut};
use engine::{Batch, Cf, Direction, Range, View};
use proto::peer::{Peer, Region, RegionId, StoreId};
use raft::{Entry, EntryId, HardState, Index, Membership, NodeId, Term};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use wal::GroupId;

/// The group of the store itself.
pub const STORE_GROUP: GroupId = GroupId(0);

/// Group 0: owner of the log.
pub const IDENT_KEY: &[u8] = b"s";
/// A region's group: identity of the peer.
pub const LOCAL_KEY: &[u8] = b"p";
/// A region's group: term, vote, commit.
pub const HARD_STATE_KEY: &[u8] = b"h";
/// A region's group: the last truncated entry.
pub const TRUNCATED_KEY: &[u8] = b"t";

/// Id of the entry before a region's first. It is not 0, so that a peer that is added later needs a
/// snapshot.
pub(crate) const FIRST: EntryId = EntryId::new(5, 5);

/// Returns the group of a region.
#[must_use]
pub fn group(region: RegionId) -> GroupId {
    GroupId(region.0)
}

/// Owner of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ident {
    /// The cluster.
    pub cluster_id: u64,
    /// The store.
    pub store: StoreId,
}

/// Identity of a region's peer on this store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocalState {
    /// The peer; in a tombstone the removed one.
    pub peer: Peer,
    /// Whether the peer was removed: no peer of this or a smaller id may be created again.
    pub tombstone: bool,
    /// The region when the peer was created, valid until the engine has a newer state; in a tombstone
    /// the region when the peer was removed, or its merge target. Has no peers if the region was unknown.
    pub region: Region,
    /// In a tombstone the last entry that the peer knew to be committed.
    #[serde(default)]
    pub last: EntryId,
}

impl LocalState {
    /// Returns the identity of a peer that lives.
    pub(crate) fn alive(peer: Peer, region: Region) -> LocalState {
        LocalState { peer, tombstone: false, region, last: EntryId::default() }
    }
}

/// Applied state of a region, written in the batch of the data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AppliedState {
    /// The last applied entry.
    pub id: EntryId,
    /// The latest time of a command so far.
    pub time: u64,
}

/// State of a region as of the applied entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegionState {
    /// The region.
    pub region: Region,
    /// The members of its raft group.
    pub membership: Membership,
    /// Its part in a merge.
    #[serde(default)]
    pub merge: MergeState,
    /// Before it, the region's history is gone: [`Executed::horizon`](crate::Executed::horizon).
    #[serde(default)]
    pub horizon: u64,
}

/// Part of a region in a merge, as of its applied entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum MergeState {
    /// It has none.
    #[default]
    None,
    /// It will get the keys of this region, which is described as of the beginning.
    Target(Box<Region>),
    /// It serves no requests: its keys pass to the target once that has committed the merge.
    Source {
        /// The target.
        into: RegionId,
        /// The entry that prepared the merge.
        prepare: Box<Entry>,
    },
}

/// Metadata of a snapshot, which travels as the data of the raft snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotMeta {
    /// The sender's name for it.
    pub snapshot: u64,
    /// The last entry that it replaces.
    pub last: EntryId,
    /// The latest time of a command so far.
    pub time: u64,
    /// Region and membership.
    pub state: RegionState,
}

impl RegionState {
    /// Decodes the value of a [`region_key`] with `r`.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<RegionState> {
        unpack(bytes)
    }

    /// Returns the state of a new region.
    pub(crate) fn new(region: Region) -> RegionState {
        let ids = |learner: bool| {
            region.peers.iter().filter(move |peer| peer.learner == learner).map(|peer| peer.id.0)
        };
        let membership = Membership::of_voters(ids(false)).with_learners(ids(true));
        RegionState { region, membership, merge: MergeState::None, horizon: 0 }
    }
}

impl AppliedState {
    /// ```text
    ///  0              8             16            24
    /// +--------------+-------------+-------------+
    /// | index u64 BE | term u64 BE | time u64 BE |
    /// +--------------+-------------+-------------+
    /// ```
    #[must_use]
    pub fn encode(self) -> Bytes {
        let mut out = BytesMut::with_capacity(24);
        out.put_slice(&encode_id(self.id));
        out.put_u64(self.time);
        out.freeze()
    }

    /// Decodes what [`AppliedState::encode`] wrote.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<AppliedState> {
        let [index, term, time] = numbers(bytes)?;
        Some(AppliedState { id: EntryId { term: Term(term), index: Index(index) }, time })
    }
}

/// Encodes the id of an entry.
///
/// ```text
///  0              8             16
/// +--------------+-------------+
/// | index u64 BE | term u64 BE |
/// +--------------+-------------+
/// ```
#[must_use]
pub fn encode_id(id: EntryId) -> Vec<u8> {
    [id.index.0.to_be_bytes(), id.term.0.to_be_bytes()].concat()
}

/// Decodes what [`encode_id`] wrote.
#[must_use]
pub fn decode_id(bytes: &[u8]) -> Option<EntryId> {
    let [index, term] = numbers(bytes)?;
    Some(EntryId { term: Term(term), index: Index(index) })
}

/// Encodes a hard state.
///
/// ```text
///  0             8             16              24
/// +-------------+-------------+---------------+
/// | term u64 BE | vote u64 BE | commit u64 BE |    vote 0: none
/// +-------------+-------------+---------------+
/// ```
#[must_use]
pub fn encode_hard_state(state: HardState) -> Vec<u8> {
    hard_state_bytes(state).to_vec()
}

/// The same without an allocation.
pub(crate) fn hard_state_bytes(state: HardState) -> [u8; 24] {
    let numbers = [state.term.0, state.vote.unwrap_or(NodeId(0)).0, state.commit.0];
    numbers.map(u64::to_be_bytes).as_flattened().try_into().expect("three numbers have 24 bytes")
}

/// Decodes what [`encode_hard_state`] wrote.
#[must_use]
pub fn decode_hard_state(bytes: &[u8]) -> Option<HardState> {
    let [term, vote, commit] = numbers(bytes)?;
    let vote = (vote != 0).then_some(NodeId(vote));
    Some(HardState { term: Term(term), vote, commit: Index(commit) })
}

/// Decodes exactly `N` numbers.
fn numbers<const N: usize>(bytes: &[u8]) -> Option<[u64; N]> {
    let (chunks, rest) = bytes.as_chunks::<8>();
    let chunks: &[[u8; 8]; N] = chunks.try_into().ok().filter(|_| rest.is_empty())?;
    Some(chunks.map(u64::from_be_bytes))
}

/// Encodes the key of a region's own state in `Cf::Raft`.
///
/// ```text
///  0     1               9
/// +-----+---------------+------+
/// | 'r' | region u64 BE | kind |     kind: 'a', 'r', 'i', 'm'
/// +-----+---------------+------+
/// ```
#[must_use]
pub fn region_key(region: RegionId, kind: u8) -> Bytes {
    let mut key = BytesMut::with_capacity(10);
    key.put_u8(b'r');
    key.put_u64(region.0);
    key.put_u8(kind);
    key.freeze()
}

/// Returns the range of a region's own state.
#[must_use]
pub fn region_keys(region: RegionId) -> Range {
    Range::new(region_key(region, 0), region_key(region, u8::MAX))
}

/// Returns the range of all regions' own states.
#[must_use]
pub fn all_region_keys() -> Range {
    Range::new(vec![b'r'], vec![b'r' + 1])
}

/// Decodes the region and the kind of a key that [`region_key`] encoded.
#[must_use]
pub fn decode_region_key(key: &[u8]) -> Option<(RegionId, u8)> {
    let [b'r', id @ .., kind] = key else { return None };
    let [id] = numbers(id)?;
    Some((RegionId(id), *kind))
}

/// Encodes the key of a staged chunk in `Cf::Raft`.
///
/// ```text
///  0     1               9                 17              21
/// +-----+---------------+-----------------+---------------+
/// | 's' | region u64 BE | snapshot u64 BE | number u32 BE |
/// +-----+---------------+-----------------+---------------+
/// ```
#[must_use]
pub fn staged_key(region: RegionId, snapshot: u64, number: u32) -> Bytes {
    let mut key = BytesMut::with_capacity(21);
    key.put_u8(b's');
    key.put_u64(region.0);
    key.put_u64(snapshot);
    key.put_u32(number);
    key.freeze()
}

/// Returns the range of all chunks of a snapshot.
#[must_use]
pub fn staged_keys(region: RegionId, snapshot: u64) -> Range {
    let mut end = BytesMut::from(&staged_key(region, snapshot, u32::MAX)[..]);
    end.put_u8(0);
    Range::new(staged_key(region, snapshot, 0), end.freeze())
}

/// Returns the range of the chunks of all snapshots of a region.
#[must_use]
pub fn all_staged_keys(region: RegionId) -> Range {
    let end = staged_keys(region, u64::MAX).end;
    Range { start: staged_key(region, 0, 0), end }
}

/// Returns the largest horizon of all regions that the store has or had when the view was taken. Who reads the
/// state of an earlier time finds some of it missing.
///
/// # Errors
/// If the engine cannot be read.
pub fn horizon(view: &dyn View) -> engine::Result<u64> {
    let largest = view.keys(Cf::Raft, horizon_keys(u64::MAX), Direction::Backward).next();
    Ok(largest.transpose()?.and_then(|key| numbers(&key[1..])).map_or(0, |[horizon]| horizon))
}

/// Adds the horizon of a region to a batch. It replaces smaller ones, not a larger one of another region.
pub(crate) fn put_horizon(batch: &mut Batch, horizon: u64) {
    if horizon > 0 {
        let keys = horizon_keys(horizon);
        let key = keys.end.clone().unwrap_or_default();
        batch.delete_range(Cf::Raft, keys);
        batch.put(Cf::Raft, key, Bytes::new());
    }
}

/// Returns the range of the smaller horizons.
fn horizon_keys(end: u64) -> Range {
    let key = |horizon: u64| [b"h", &horizon.to_be_bytes()[..]].concat();
    Range::new(key(0), key(end))
}

/// Encodes a state as MessagePack.
pub(crate) fn pack(state: &impl Serialize) -> Vec<u8> {
    rmp_serde::to_vec(state).expect("writing to memory does not fail")
}

/// Decodes a state that [`pack`] wrote, or that a peer sent.
pub(crate) fn unpack<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    rmp_serde::from_slice(bytes).ok()
}

/// Encodes a raft entry that is no command: a version byte, and MessagePack.
pub(crate) fn encode_entry(version: u8, entry: &impl Serialize) -> Bytes {
    let mut out = BytesMut::new();
    out.put_u8(version);
    out.put_slice(&pack(entry));
    out.freeze()
}

/// Decodes a raft entry of this version. Returns `None` if it is not valid, on every replica alike.
pub(crate) fn decode_entry<T: DeserializeOwned>(version: u8, entry: &[u8]) -> Option<T> {
    let (_, rest) = entry.split_first().filter(|(first, _)| **first == version)?;
    unpack(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_of_a_region_are_apart_from_those_of_others() {
        let keys = region_keys(RegionId(7));
        for kind in *b"ari" {
            assert!(keys.contains(&region_key(RegionId(7), kind)));
            assert!(!keys.contains(&region_key(RegionId(8), kind)));
            assert_eq!(
                decode_region_key(&region_key(RegionId(7), kind)),
                Some((RegionId(7), kind))
            );
        }
        let staged = staged_keys(RegionId(7), 1);
        assert!(staged.contains(&staged_key(RegionId(7), 1, u32::MAX)));
        assert!(!staged.contains(&staged_key(RegionId(7), 2, 0)));
        assert!(all_staged_keys(RegionId(7)).contains(&staged_key(RegionId(7), u64::MAX, 3)));
        assert!(!all_staged_keys(RegionId(7)).contains(&staged_key(RegionId(8), 0, 0)));
    }

    #[test]
    fn numbers_are_read_as_written_and_of_one_length_only() {
        let state = HardState { term: Term(3), vote: Some(NodeId(2)), commit: Index(9) };
        let bytes = encode_hard_state(state);
        assert_eq!(decode_hard_state(&bytes), Some(state));
        assert_eq!(decode_hard_state(&bytes[1..]), None);
        let applied = AppliedState { id: EntryId::new(4, 5), time: 6 };
        assert_eq!(AppliedState::decode(&applied.encode()), Some(applied));
        assert_eq!(decode_id(&encode_id(applied.id)), Some(applied.id));
    }
}
