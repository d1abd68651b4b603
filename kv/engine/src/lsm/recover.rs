//! Opens the files of a folder: the tables that the manifest names, and the batches of the logs.

use std::sync::Arc;

use super::logfile::LogFile;
use super::manifest::Manifest;
use super::memtable::Memtable;
use super::replay::Replay;
use super::table::Table;
use super::version::Tree;
use crate::folder::{Folder, corrupt};
use crate::{Cf, Result};

/// A folder that was read.
#[derive(Debug)]
pub(super) struct Recovered {
    pub(super) files: Manifest,
    pub(super) trees: [Arc<Tree>; Cf::ALL.len()],
    /// Memtables replayed from the logs, oldest first; none is empty.
    pub(super) mems: Vec<Arc<Memtable>>,
    /// The logs that hold nothing that counts.
    pub(super) empty_logs: Vec<u64>,
    /// The newest batch.
    pub(super) last_seq: u64,
}

/// Reads a folder whose lock is held. Its only change is to remove unreferenced files.
pub(super) fn recover(folder: &Folder, uid: u64, memtable_bytes: usize) -> Result<Recovered> {
    let mut files = folder.read_files()?.unwrap_or_default();
    let swept = folder.sweep_files(&mut files)?;
    if swept > 0 {
        log::info!("removed files of an unfinished start or job"; "files" => swept);
    }
    // The manifest may have been renamed by a process that was stopped before it synced the folder.
    folder.sync()?;
    let trees = open_tables(folder, uid, &files)?;
    let mut replay = Replay::new(files.flushed);
    let (mut mems, mut empty_logs) = (Vec::new(), Vec::new());
    for &id in &files.logs {
        let log = LogFile::open(folder, uid, id)?;
        log.check_head(uid)?;
        let mem = Memtable::new(id, memtable_bytes);
        let mut writer = mem.write();
        replay.read(&log, |seq, plan| writer.apply(&plan, seq))?;
        drop(writer);
        match mem.last_seq() {
            0 => empty_logs.push(id),
            _ => mems.push(Arc::new(mem)),
        }
    }
    replay.finish()?;
    files.logs.retain(|log| !empty_logs.contains(log));
    let last_seq = replay.next - 1;
    Ok(Recovered { files, trees, mems, empty_logs, last_seq })
}

fn open_tables(folder: &Folder, uid: u64, files: &Manifest) -> Result<[Arc<Tree>; Cf::ALL.len()]> {
    let mut opened: [Vec<(usize, Arc<Table>)>; Cf::ALL.len()] = Default::default();
    for listed in &files.tables {
        let table = Table::open(folder, listed.id, uid)?;
        if table.facts.cf != listed.cf {
            return Err(corrupt(&table.path, 0, "the table is of another column family"));
        }
        opened[listed.cf.index()].push((listed.level, Arc::new(table)));
    }
    let trees = opened.map(|tables| Arc::new(Tree::default().edited(&[], &tables)));
    match trees.iter().all(|tree| tree.is_ordered()) {
        true => Ok(trees),
        false => Err(corrupt(&folder.lsm_manifest(), 0, "tables of a level overlap")),
    }
}
