//! `tinykv backup`, and what it shares with the other commands on a folder of backups.

mod expiries;
mod recover;
mod remote;
mod restore;
mod tables;
mod verify;

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, SystemTime};

use anyhow::Context;
use backup::{Image, Manifest, Records, Repository, WriteOptions};
use proto::monitor::{BackupNote, Query};
use serde_json::{Value, json};

use crate::cli::clock::now_ms;
use crate::cli::output::Output;
use crate::cli::{Global, block_on, progress, table};
pub(crate) use recover::Recover;
pub(crate) use restore::Restore;
pub(crate) use verify::Verify;

/// Backs up a running store or cluster to a folder
///
/// The backup has raw keys with their column families and expiries, and the committed keys of
/// transactions, all as of one moment. In a cluster, writes wait while that moment is fixed, not while
/// data is copied. A leaderless cluster has no common moment: each key is at least as new as its last
/// write that a quorum acknowledged.
#[derive(clap::Args)]
#[command(after_help = "\
Examples:
  tinykv backup --path backups
  tinykv backup --path backups --incremental
  tinykv backup --path backups --keep 4
  tinykv backup --path backups --list")]
pub(crate) struct Backup {
    #[command(flatten)]
    folder: Folder,
    /// Store only what differs from the newest backup in the folder, if there is one
    #[arg(long)]
    incremental: bool,
    /// Afterwards, remove the backups before the newest COUNT full ones
    #[arg(long, value_name = "COUNT")]
    keep: Option<NonZeroUsize>,
    /// List the backups in the folder instead
    #[arg(long, conflicts_with_all = ["incremental", "keep"])]
    list: bool,
}

#[derive(clap::Args)]
struct Folder {
    /// The folder of backups
    #[arg(long, value_name = "DIR")]
    path: PathBuf,
}

const COLUMNS: &[&str] = &["number", "base", "time", "consistency", "keys", "changes", "bytes"];

impl Backup {
    pub(super) fn run(self, global: &Global, mut out: Output) -> anyhow::Result<ExitCode> {
        let repository = self.folder.repository();
        let answer = if self.list {
            let manifests = repository.numbers()?.into_iter().map(|it| repository.manifest(it));
            manifests.map(|it| Ok(row(&it?))).collect::<backup::Result<Value>>()?
        } else {
            let manifest =
                remote::with_image(global, |image| write(&repository, image, self.incremental))?;
            if let Some(keep) = self.keep {
                // Nothing is removed in favour of a backup that cannot be read back.
                verify(&repository, manifest.number)?;
                repository.prune(keep)?;
            }
            // The backup is complete, whether or not the console hears of it.
            let _ = block_on(self.announce(global, &manifest));
            row(&manifest)
        };
        table::print(&mut out, &answer, COLUMNS, false)?;
        Ok(ExitCode::SUCCESS)
    }

    /// Tells a store of the backup, for the console.
    async fn announce(&self, global: &Global, manifest: &Manifest) -> anyhow::Result<()> {
        let mut note = BackupNote::default();
        note.folder = std::path::absolute(&self.folder.path)?.display().to_string();
        (note.time_ms, note.number) = (manifest.time_ms, manifest.number);
        (note.keys, note.bytes) = (manifest.totals.keys(), manifest.bytes);
        note.is_incremental = manifest.base.is_some();
        global.connect().await?.query(&Query::Backup(note)).await?;
        Ok(())
    }
}

impl Folder {
    fn repository(&self) -> Repository {
        Repository::new(wal::RealFs::shared(), &self.path)
    }

    /// Returns the number that the user chose, or that of the newest backup.
    fn choose(&self, number: Option<u64>) -> anyhow::Result<u64> {
        let newest = self.repository().numbers()?.pop();
        number.or(newest).with_context(|| format!("there is no backup in {}", self.path.display()))
    }
}

fn write(
    repository: &Repository,
    image: &Image<'_>,
    incremental: bool,
) -> backup::Result<Manifest> {
    let options = WriteOptions { incremental, time_ms: now_ms(), consistency: image.consistency() };
    // The newest backup is the best estimate of the number of keys.
    let newest = repository.numbers().ok().and_then(|mut numbers| numbers.pop());
    let keys = newest.and_then(|it| repository.manifest(it).ok()).map(|it| it.totals.keys());
    repository.write(with_progress(image.records(), keys), options)
}

/// Checks a backup as [`Repository::verify`] does, and shows the progress.
fn verify(repository: &Repository, number: u64) -> backup::Result<Manifest> {
    let (records, manifest) = (repository.records(number)?, repository.manifest(number)?);
    with_progress(records, Some(manifest.totals.keys())).try_for_each(|record| record.map(drop))?;
    Ok(manifest)
}

/// Counts the records on stderr while they are read, if that is a terminal.
fn with_progress(records: Records<'_>, total: Option<u64>) -> Records<'_> {
    Box::new(progress::bar(total, "keys").wrap_iter(records))
}

fn row(manifest: &Manifest) -> Value {
    json!({
        "number": manifest.number,
        "base": manifest.base,
        "time": time(manifest.time_ms),
        "consistency": manifest.consistency.to_string(),
        "keys": manifest.totals.keys(),
        "changes": manifest.changes,
        "bytes": manifest.bytes,
    })
}

/// Formats milliseconds since the Unix epoch.
fn time(ms: u64) -> String {
    /// The end of the year 9999, the last that RFC 3339 has.
    const MS_MAX: u64 = 253_402_300_799_000;
    let time = SystemTime::UNIX_EPOCH + Duration::from_millis(ms.min(MS_MAX));
    humantime::format_rfc3339_seconds(time).to_string()
}
