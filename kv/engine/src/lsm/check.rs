//! Examines a folder.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use wal::{DirLock, Fs};

use super::VERSION;
use super::logfile::LogFile;
use super::manifest::Manifest;
use super::replay::Replay;
use super::table::Table;
use super::version::Tree;
use crate::damage::{Damage, Severity};
use crate::folder::{Folder, failed};
use crate::{Cf, Error, Result};

/// The result of [`check`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Tables that were read.
    pub tables: u64,
    /// Logs that were read.
    pub logs: u64,
    /// Bytes in them that are right.
    pub bytes: u64,
    /// The newest batch that was read.
    pub last_seq: u64,
    /// The damage found, by file and offset.
    pub damage: Vec<Damage>,
}

impl Report {
    /// Whether no stored data is damaged: the folder can be opened and served.
    #[must_use]
    pub fn is_sound(&self) -> bool {
        self.damage.iter().all(|damage| damage.severity != Severity::Data)
    }

    pub(super) fn note(&mut self, file: PathBuf, offset: u64, reason: String, severity: Severity) {
        self.damage.push(Damage { file, offset, reason, severity });
    }

    /// Notes damage of stored data.
    pub(super) fn note_data(&mut self, file: &Path, offset: u64, reason: &str) {
        self.note(file.to_path_buf(), offset, reason.to_owned(), Severity::Data);
    }

    /// Records corruption as a finding; propagates any other error.
    pub(super) fn absorb<T>(&mut self, result: Result<T>) -> Result<Option<T>> {
        match result {
            Ok(value) => Ok(Some(value)),
            Err(Error::Corrupt { file, offset, reason }) => {
                self.note(file, offset, reason, Severity::Data);
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}

/// Opens and locks a folder that exists.
pub(super) fn enter(fs: Arc<dyn Fs>, path: &Path) -> Result<(Folder, Box<dyn DirLock>)> {
    let folder = Folder { fs, path: path.to_path_buf() };
    if !folder.fs.exists(path).map_err(|e| failed("find the folder", path, e))? {
        return Err(failed("find the folder", path, std::io::ErrorKind::NotFound.into()));
    }
    let lock = folder.lock()?;
    Ok((folder, lock))
}

/// Reads everything in a folder, which must not be in use, and lists what is damaged. It changes
/// nothing.
///
/// # Errors
/// `Locked` if the folder is in use, `WrongEngine` or `Format` if it is not one that this version
/// reads, `Io` if it cannot be read.
pub fn check(fs: Arc<dyn Fs>, path: impl AsRef<Path>) -> Result<Report> {
    let (folder, _lock) = enter(fs, path.as_ref())?;
    let mut report = Report::default();
    let marker = folder.read_format("lsm", VERSION);
    let uid = match report.absorb(marker)? {
        Some(Some(uid)) => uid,
        Some(None) => {
            report.note(folder.format(), 0, "the file is missing".to_owned(), Severity::Data);
            return Ok(report);
        }
        None => return Ok(report),
    };
    let files = folder.read_files();
    let Some(files) = report.absorb(files)? else { return Ok(report) };
    let files = files.unwrap_or_default();
    check_tables(&folder, uid, &files, &mut report)?;
    check_logs(&folder, uid, &files, &mut report)?;
    report.damage.sort_by(|a, b| (&a.file, a.offset).cmp(&(&b.file, b.offset)));
    Ok(report)
}

fn check_tables(folder: &Folder, uid: u64, files: &Manifest, report: &mut Report) -> Result<()> {
    let mut levels: [Vec<(usize, Arc<Table>)>; Cf::ALL.len()] = Default::default();
    for listed in &files.tables {
        let opened = Table::open(folder, listed.id, uid);
        let Some(table) = report.absorb(opened)? else { continue };
        report.tables += 1;
        report.last_seq = report.last_seq.max(table.facts.newest);
        if table.facts.cf != listed.cf {
            let reason = "the table is of another column family".to_owned();
            report.note(table.path.clone(), 0, reason, Severity::Data);
        }
        let mut found = Vec::new();
        report.bytes += table.verify(|offset, reason| found.push((offset, reason)))?;
        for (offset, reason) in found {
            report.note(table.path.clone(), offset, reason, Severity::Data);
        }
        levels[table.facts.cf.index()].push((listed.level, Arc::new(table)));
    }
    if !levels.iter().all(|tables| Tree::default().edited(&[], tables).is_ordered()) {
        let reason = "tables of a level overlap".to_owned();
        report.note(folder.lsm_manifest(), 0, reason, Severity::Data);
    }
    Ok(())
}

fn check_logs(folder: &Folder, uid: u64, files: &Manifest, report: &mut Report) -> Result<()> {
    let mut replay = Replay::new(files.flushed);
    for &id in &files.logs {
        let opened = LogFile::open(folder, uid, id);
        let Some(log) = report.absorb(opened)? else { continue };
        report.absorb(log.check_head(uid))?;
        replay.read(&log, |_, _| {})?;
        report.logs += 1;
    }
    report.bytes += replay.bytes;
    report.last_seq = report.last_seq.max(replay.next - 1);
    if let Some(found) = replay.lost() {
        report.note(found.file, found.offset, found.reason, Severity::Data);
    } else if let Some(found) = replay.broken {
        report.note(found.file, found.offset, found.reason, Severity::Tail);
    }
    Ok(())
}
