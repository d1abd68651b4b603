//! Recovery from a lost majority: the newest copy of each range in the folders of stopped stores.
//!
//! An acknowledged write is in the logs of a majority. So nothing of a region is lost if at least half of its voters
//! survive. With fewer, the last writes may be missing, and there is no way to tell whether there were any.

use std::path::Path;
use std::sync::Arc;

use engine::{Cf, Engine, Range, View};
use node::RawMachine;
use proto::backup::Page;
use proto::peer::{Peer, RegionId};
use raftstore::{LogEntry, Replayed};
use wal::{Fs, RecoveryReport, TailPolicy, Wal, WalReader};

use crate::cover::{Replica, cover, replicas};
use crate::error::{Error, Result};
use crate::image::{Content, Image};
use crate::record::Consistency;
use crate::views::{Part, Source, Views};

/// The engine and the log of a stopped store.
#[derive(Debug)]
pub struct Survivor {
    engine: Arc<dyn Engine>,
    wal: Wal<LogEntry>,
    report: RecoveryReport,
}

/// A survivor whose logs are applied to their ends.
struct Applied {
    view: Arc<dyn View>,
    replayed: Replayed,
    /// Kept open for the view.
    _engine: Arc<dyn Engine>,
}

/// Result of the recovery of a range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Keys of the engine.
    pub range: Range,
    /// The region from which they are taken, if there is one.
    pub region: Option<RegionId>,
    /// Acknowledged writes that may be missing.
    pub loss: Loss,
}

/// Acknowledged writes of a range that may be missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// None.
    Nothing,
    /// Writes after the last surviving one, whose time this is, in milliseconds since the Unix epoch.
    After(u64),
    /// All: no survivor has a copy.
    Everything,
}

impl Survivor {
    /// Opens the log in the folder `log`, which [`recover`] applies to the engine. Both change for good, so pass
    /// copies. If the log is lost, the engine is taken as it is.
    ///
    /// # Errors
    /// If the log cannot be opened.
    pub fn open(engine: Arc<dyn Engine>, fs: Arc<dyn Fs>, log: &Path) -> Result<Survivor> {
        // Opening the log reports again what is wrong with it, unless it is absent.
        let options = wal::options_of(Arc::clone(&fs), log).unwrap_or_default();
        let options = wal::Options { tail: TailPolicy::Replicated, pool_segments: 1, ..options };
        let (wal, report) = Wal::open(fs, log, options).map_err(raftstore::Error::Wal)?;
        Ok(Survivor { engine, wal, report })
    }

    /// Applies its log, as far as the `logs` of all survivors allow.
    fn apply(&mut self, logs: &[WalReader<LogEntry>]) -> Result<Applied> {
        let Survivor { engine, wal, report } = self;
        let replayed = raftstore::replay_among(engine, RawMachine::default(), wal, report, logs)?;
        Ok(Applied { view: engine.view()?, replayed, _engine: Arc::clone(engine) })
    }
}

impl Applied {
    /// Whether it is the store of a peer, and has applied all that the peer has acknowledged.
    fn speaks_for(&self, region: RegionId, peer: &Peer) -> bool {
        let Replayed { ident, unfinished } = &self.replayed;
        ident.is_some_and(|it| it.store == peer.store) && !unfinished.contains(&region)
    }
}

impl Source for Vec<Applied> {
    fn page(&self, store: usize, cf: Cf, range: Range) -> Result<Page> {
        Ok(node::read_page(&*self[store].view, cf, range)?)
    }
}

/// Returns what the survivors have, and what may be missing of each range.
///
/// # Errors
/// If a log does not belong to its engine, they belong to different clusters, or the states of their regions cannot
/// be read.
pub fn recover(mut survivors: Vec<Survivor>) -> Result<(Image<'static>, Vec<Finding>)> {
    let logs: Vec<_> = survivors.iter().map(|it| it.wal.reader()).collect();
    let survivors: Vec<_> =
        survivors.iter_mut().map(|it| it.apply(&logs)).collect::<Result<_>>()?;
    let clusters = survivors.iter().filter_map(|it| Some(it.replayed.ident?.cluster_id));
    if clusters.clone().min() != clusters.max() {
        return Err(Error::Invalid("the folders belong to different clusters".to_owned()));
    }
    let mut found = Vec::new();
    for store in 0..survivors.len() {
        found.extend(replicas(&survivors, store)?);
    }
    let (mut parts, mut findings) = (Vec::new(), Vec::new());
    for (range, replicas) in cover(&found) {
        if let Some(newest) = replicas.first() {
            let same = replicas.iter().filter(|it| it.applied.id == newest.applied.id);
            let stores = same.map(|it| it.store).collect();
            parts.push(Part { range: range.clone(), stores, ahead_ms: 0 });
        }
        let (region, loss) =
            (replicas.first().map(|it| it.region.id), loss(&survivors, &range, &replicas));
        findings.push(Finding { range, region, loss });
    }
    let consistency = match findings.iter().all(|it| it.loss == Loss::Nothing) {
        true => Consistency::Recovered,
        false => Consistency::Partial,
    };
    let content = Content::Keys(Views { source: Box::new(survivors), parts });
    Ok((Image { content, consistency }, findings))
}

fn loss(survivors: &[Applied], range: &Range, replicas: &[&Replica]) -> Loss {
    let Some(Replica { region, applied, voters, .. }) = replicas.first() else {
        return Loss::Everything;
    };
    let survives =
        |peer: &&Peer| replicas.iter().any(|it| survivors[it.store].speaks_for(region.id, peer));
    // A region of which a newer one has a part is out of date, and so is its list of voters.
    let is_whole = raftstore::range_of(region) == *range;
    let has_half = |voters: &Vec<Peer>| 2 * voters.iter().filter(survives).count() >= voters.len();
    match is_whole && voters.iter().all(has_half) {
        true => Loss::Nothing,
        false => Loss::After(applied.time),
    }
}
