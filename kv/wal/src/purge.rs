//! Purge planning: which old segments to free, and which data to rewrite first. Does no I/O.
//!
//! Segments are freed oldest first, without gaps, so that replay never sees an entry without the
//! item that removed it. Small amounts of live data are rewritten at the end of the log; a group
//! with more is reported instead, so that its owner compacts it. All groups are reported when their
//! small amounts add up to more than a purge rewrites: the log would otherwise move them for ever,
//! and grow with their number.
//!
//! A rewritten run only moves entries that the group has. Replaying it once, twice or not at all
//! yields the same entries as long as the old segments are there, and these are removed only after
//! all of it is durable. So an interrupted rewrite needs no marks and no clean-up.

use std::collections::BTreeMap;

use crate::group::{Group, KeyValue};
use crate::id::GroupId;
use crate::options::Options;
use crate::store::State;

/// The result of a purge.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PurgeReport {
    /// Number of segments freed.
    pub freed: usize,
    /// Bytes of entries and keys that were written again.
    pub rewritten_bytes: u64,
    /// Groups that hold too much of the oldest segments to be rewritten, alone or together, with the
    /// oldest segment each of them needs. Compact these.
    pub blocked_by: Vec<(GroupId, u32)>,
}

/// The plan for one purge.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PurgePlan {
    /// Live data below this segment is rewritten.
    pub(crate) limit: u32,
    /// Groups with data below `limit`, in reverse order.
    pub(crate) rewrite: Vec<GroupId>,
    /// Maximum bytes to rewrite; the rest waits for the next purge.
    pub(crate) budget: u64,
    pub(crate) blocked_by: Vec<(GroupId, u32)>,
}

/// Plans a purge of the segments before `current`, with `credit` bytes for rewriting.
pub(crate) fn plan(state: &State, current: u32, options: &Options, credit: u64) -> PurgePlan {
    let total: u64 = state.segments.values().map(|segment| segment.bytes).sum();
    let wanted = wanted_limit(state, current, total, options);
    if state.index.usage().oldest().is_none_or(|oldest| oldest >= wanted) {
        // The segments to free hold no live data: no need to scan the groups.
        return PurgePlan { limit: wanted, ..PurgePlan::default() };
    }
    let rewriting = || plan_rewrite(state, (wanted, total), options, credit);
    match crowd(state, wanted, options) {
        None => rewriting(),
        Some(blocked_by) if is_forced(total, options) => PurgePlan { blocked_by, ..rewriting() },
        Some(blocked_by) => PurgePlan { blocked_by, ..PurgePlan::default() },
    }
}

/// Whether a log of `total` bytes has reached the bound that no group may break.
fn is_forced(total: u64, options: &Options) -> bool {
    total > 2 * options.purge_bytes
}

/// Returns all groups with data below `limit`, each with its oldest segment, if the stragglers among them hold more
/// entries together than one purge rewrites. Keys do not count, since compaction leaves them.
fn crowd(state: &State, limit: u32, options: &Options) -> Option<Vec<(GroupId, u32)>> {
    let live = state.segments.range(..limit).map(|(seq, _)| state.index.usage().of(*seq));
    if live.sum::<u64>() <= options.rewrite_bytes_max {
        return None;
    }
    let old_key_bytes = |id: GroupId| -> u64 {
        let keys = state.index.group(id).map(Group::keys).unwrap_or_default();
        keys.iter().filter(|kv| kv.seq < limit).map(KeyValue::bytes).sum()
    };
    let held = held_below(state, limit);
    let stragglers = held.iter().filter(|(_, (bytes, _))| *bytes <= options.straggler_bytes_max);
    let entry_bytes: u64 = stragglers.map(|(id, (bytes, _))| bytes - old_key_bytes(*id)).sum();
    let is_crowded = entry_bytes > options.rewrite_bytes_max;
    is_crowded.then(|| held.into_iter().map(|(id, (_, oldest))| (id, oldest)).collect())
}

/// Plans the purge of the segments below `wanted`, which hold live data, in a log of `total` bytes.
///
/// Groups that hold more than `straggler_bytes_max` there (`held_below`) go into `blocked_by`,
/// whether or not anything is rewritten, and the purge stops at the oldest segment that one of them
/// needs.
///
/// A log that `is_forced` is purged regardless of them, with `rewrite_bytes_max` as its
/// budget instead of `credit`. `affordable_limit` gives the final limit; `rewrite` lists the groups
/// with data below it, in descending order.
fn plan_rewrite(
    state: &State,
    (wanted, total): (u32, u64),
    options: &Options,
    credit: u64,
) -> PurgePlan {
    // stage 1d
    let held = held_below(state, wanted);
    let forced = is_forced(total, options);
    let blocks = |(bytes, _): &(u64, u32)| *bytes > options.straggler_bytes_max;
    let blocked_by: Vec<(GroupId, u32)> =
        held.iter().filter(|(_, held)| blocks(held)).map(|(id, held)| (*id, held.1)).collect();
    let free = match blocked_by.iter().map(|(_, oldest)| *oldest).min() {
        Some(oldest) if !forced => oldest,
        _ => wanted,
    };
    let budget = if forced { options.rewrite_bytes_max } else { credit };
    let limit = affordable_limit(state, free, budget);
    let rewrite = held.iter().rev().filter(|(_, held)| held.1 < limit).map(|(id, _)| *id).collect();
    PurgePlan { limit, rewrite, budget, blocked_by }
}

/// Returns each group's live bytes in the segments below `limit`, and the oldest of those segments.
///
/// Count both `Group::entries` and `Group::keys`. Leave out groups that have nothing there.
fn held_below(state: &State, limit: u32) -> BTreeMap<GroupId, (u64, u32)> {
    // stage 1d
    let mut held: BTreeMap<GroupId, (u64, u32)> = BTreeMap::new();
    for (id, group) in state.index.groups() {
        let entries = group.entries().map(|(_, _, slot)| (slot.seq, slot.bytes()));
        let keys = group.keys().iter().map(|kv| (kv.seq, kv.bytes()));
        for (seq, bytes) in entries.chain(keys).filter(|(seq, _)| *seq < limit) {
            let (sum, oldest) = held.entry(id).or_insert((0, seq));
            *sum += bytes;
            *oldest = seq.min(*oldest);
        }
    }
    held
}

/// Returns the segment below which to purge for the log to shrink from `total` bytes to
/// `purge_bytes`.
///
/// Go through the segments from the oldest, never including `current`. A segment without live bytes
/// (`Usage::of`) can always go; stop at the first live one once the rest is small enough. Returns
/// `state.first_seq` if nothing should go.
fn wanted_limit(state: &State, current: u32, total: u64, options: &Options) -> u32 {
    // stage 1d
    let mut left = total;
    let mut limit = state.first_seq;
    for (seq, segment) in state.segments.range(..current) {
        if state.index.usage().of(*seq) > 0 && left <= options.purge_bytes {
            break;
        }
        left -= segment.bytes;
        limit = seq + 1;
    }
    limit
}

/// Returns the highest limit, up to `free`, for which the live bytes below it fit `budget`. The
/// first segment with live data is always included, so that even one over the budget is eventually
/// freed.
fn affordable_limit(state: &State, free: u32, budget: u64) -> u32 {
    let mut cost = 0;
    let mut limit = state.first_seq;
    for (seq, _) in state.segments.range(..free) {
        let live = state.index.usage().of(*seq);
        if cost > 0 && cost + live > budget {
            break;
        }
        cost += live;
        limit = seq + 1;
    }
    limit
}
