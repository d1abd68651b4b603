//! Offline replay of a store's logs, for a cluster that has lost a majority.
//!
//! A follower learns of a commit after the client does. So the last entries of a log may be acknowledged although
//! the store takes them for uncommitted, and all are applied. The store cannot rejoin its cluster afterwards.

use std::collections::BTreeSet;
use std::sync::Arc;

use engine::Engine;
use proto::peer::RegionId;
use raft::{Entry, Payload};
use wal::{Durability, GroupId, RecoveryReport, Wal, WalReader};

use crate::applier::{Applier, load};
use crate::config::Config;
use crate::entry::LogEntry;
use crate::error::Result;
use crate::format::{self, Ident, MergeState};
use crate::machine::StateMachine;
use crate::merge::MergeEntry;
use crate::split::Split;
use crate::store::Store;
use crate::task::Task;

/// Maximum bytes of entries that are applied at a time.
const STEP_BYTES: u64 = 4 << 20;

/// Result of [`replay`].
#[derive(Debug, Default)]
pub struct Replayed {
    /// Owner of the log; `None` if the log is empty.
    pub ident: Option<Ident>,
    /// Regions whose log could not be applied to its end.
    pub unfinished: BTreeSet<RegionId>,
}

/// Applies all entries of all logs to the engine, committed or not, as far as they are intact.
///
/// # Errors
/// Those of [`Applier::open`], [`Store::open`] and [`Applier::run`].
pub fn replay<M: StateMachine>(
    engine: &Arc<dyn Engine>,
    machine: M,
    wal: &mut Wal<LogEntry>,
    report: &RecoveryReport,
) -> Result<Replayed> {
    replay_among(engine, machine, wal, report, &[])
}

/// The same for one of several stores, whose `logs` may show that a split or a merge was never committed. That entry
/// would make this store's copy of the region pass for the newest, so the region's replay ends before it.
///
/// # Errors
/// Those of [`replay`].
pub fn replay_among<M: StateMachine>(
    engine: &Arc<dyn Engine>,
    machine: M,
    wal: &mut Wal<LogEntry>,
    report: &RecoveryReport,
    logs: &[WalReader<LogEntry>],
) -> Result<Replayed> {
    let mut applier = Applier::open(Arc::clone(engine), machine)?;
    let (reader, engine) = (wal.reader(), engine.as_ref());
    let ident = reader.get(format::STORE_GROUP, format::IDENT_KEY);
    let Some(ident) = ident.and_then(|bytes| format::unpack::<Ident>(&bytes)) else {
        return Ok(Replayed::default());
    };
    let config = Config { cluster_id: ident.cluster_id, ..Config::new(ident.store) };
    let write = |batch| wal.write(batch, Durability::Synced).map(drop);
    // Opening the store reconciles engine and log after a crash.
    applier.run(Store::<M>::open(config, reader.clone(), report, engine, write)?.out.tasks)?;
    // A split creates regions, and a merge waits for its source: so all take turns until none advances.
    loop {
        let (mut unfinished, mut has_advanced) = (BTreeSet::new(), false);
        for group in reader.groups() {
            let region = RegionId(group.0);
            let applied = || load(engine, region).map(|it| it.map(|(it, _)| it.id.index.0));
            let (Some(before), Some(last)) = (applied()?, reader.last_index(group)) else {
                continue;
            };
            if before < last {
                unfinished.insert(region);
                let mut entries = applicable(engine, &reader, region, before + 1..last + 1)?;
                let refuted = entries.iter().position(|it| is_refuted(it, group, &reader, logs));
                entries.truncate(refuted.unwrap_or(usize::MAX));
                let entries = vec![entries.into()];
                applier.run(vec![Task::Apply { region, entries, locals: Vec::new() }])?;
                has_advanced |= applied()? != Some(before);
            }
        }
        if !has_advanced {
            return Ok(Replayed { ident: Some(ident), unfinished });
        }
    }
}

/// Whether an entry of the log `own` changes a range, and a log with a later term lacks it.
fn is_refuted(
    entry: &Entry,
    group: GroupId,
    own: &WalReader<LogEntry>,
    logs: &[WalReader<LogEntry>],
) -> bool {
    let last_term = |log: &WalReader<LogEntry>| {
        let truncated = || Some(format::decode_id(&log.get(group, format::TRUNCATED_KEY)?)?.term.0);
        log.last_index(group).and_then(|last| log.term(group, last)).or_else(truncated)
    };
    let lacks_it = |log: &WalReader<LogEntry>| log.term(group, entry.index.0) != Some(entry.term.0);
    matches!(&entry.payload, Payload::Normal(data) if Split::is_in(data) || MergeEntry::is_in(data))
        && logs.iter().any(|log| last_term(log) > last_term(own) && lacks_it(log))
}

/// Returns the first entries of a range, up to a damaged one or a merge whose source is not at its end.
fn applicable(
    engine: &dyn Engine,
    reader: &WalReader<LogEntry>,
    region: RegionId,
    range: std::ops::Range<u64>,
) -> Result<Vec<Entry>> {
    let fetch = |range| reader.fetch(format::group(region), range, STEP_BYTES);
    let first = range.start..range.start + 1;
    let mut entries = Vec::new();
    for LogEntry(entry) in fetch(range).or_else(|_| fetch(first)).unwrap_or_default() {
        if let Payload::Normal(data) = &entry.payload
            && MergeEntry::is_in(data)
            && let Some(MergeEntry::Commit { source, .. }) = MergeEntry::decode(data)
            && let Some((_, state)) = load(engine, source)?
            && !matches!(state.merge, MergeState::Source { .. })
        {
            break;
        }
        entries.push(entry);
    }
    Ok(entries)
}
