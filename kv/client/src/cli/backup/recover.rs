//! `tinykv recover`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, ensure};
use backup::{Consistency, Finding, Loss, Survivor};
use bytes::Bytes;
use proto::peer::Region;
use serde_json::{Value, json};
use wal::{Fs, RealFs};

use super::{COLUMNS, Folder, row, time, write};
use crate::cli::encoding::escape;
use crate::cli::folder::EngineKind;
use crate::cli::output::Output;
use crate::cli::table;

/// Makes a backup from the stores that are left of a cluster that lost a majority
///
/// Takes the newest copy of each region, with every write in its log, and tells which acknowledged writes
/// may be missing. If some may be, nothing is written without --accept-loss. Restore the backup into a new
/// cluster. The stores must be stopped. Their folders stay as they are: the work is done on copies in the
/// folder of backups.
#[derive(clap::Args)]
#[command(after_help = "\
Examples:
  tinykv recover --path backups store-1 store-4
  tinykv recover --path backups store-1 store-4 --accept-loss
  tinykv restore --path backups")]
pub(crate) struct Recover {
    #[command(flatten)]
    folder: Folder,
    /// The data folders of all stores that are left
    #[arg(required = true, value_name = "STORE_DIR")]
    stores: Vec<PathBuf>,
    /// Write the backup although acknowledged writes may be missing
    #[arg(long)]
    accept_loss: bool,
}

impl Recover {
    pub(in crate::cli) fn run(self, mut out: Output) -> anyhow::Result<ExitCode> {
        let path = &self.folder.path;
        let copies = fs::create_dir_all(path)
            .and_then(|()| tempfile::TempDir::with_prefix_in("recover-", path));
        let copies = copies.with_context(|| format!("cannot use {}", path.display()))?;
        let survivors = self.stores.iter().enumerate().map(|(place, store)| {
            let copy = copies.path().join(place.to_string());
            open_copy(store, &copy)
                .with_context(|| format!("cannot use the store in {}", store.display()))
        });
        let (image, findings) = backup::recover(survivors.collect::<anyhow::Result<_>>()?)?;
        let rows = findings.iter().map(finding_row).collect();
        table::print(&mut out, &rows, &["region", "keys", "may_be_missing"], false)?;
        ensure!(
            image.consistency() == Consistency::Recovered || self.accept_loss,
            "acknowledged writes may be missing, so no backup was written: name the folders of more stores, \
             or pass --accept-loss"
        );
        let manifest = write(&self.folder.repository(), &image, false)?;
        table::print(&mut out, &row(&manifest), COLUMNS, false)?;
        Ok(ExitCode::SUCCESS)
    }
}

/// Copies the engine and the log of a store, and opens the copies.
fn open_copy(store: &Path, copy: &Path) -> anyhow::Result<Survivor> {
    let engine = store.join("engine");
    ensure!(engine.is_dir(), "it is not the data folder of a store of a cluster with regions");
    node::check_version(&RealFs, store)?;
    let _lock = RealFs.lock(&engine.join("LOCK")).context("it cannot be locked; is it stopped?")?;
    for name in ["engine", "wal"].into_iter().filter(|name| store.join(name).exists()) {
        fs::create_dir_all(copy.join(name))?;
        for file in fs::read_dir(store.join(name))? {
            let file = file?;
            fs::copy(file.path(), copy.join(name).join(file.file_name()))?;
        }
    }
    let engine = EngineKind::of(&engine)?.open(&copy.join("engine"))?;
    Ok(Survivor::open(engine, RealFs::shared(), &copy.join("wal"))?)
}

fn finding_row(Finding { range, region, loss }: &Finding) -> Value {
    let (start, end) = (range.start.clone(), range.end.clone().unwrap_or_default());
    let bounds = Region { start, end, ..Region::default() };
    let text = |space: &str, (start, end): (Bytes, Option<Bytes>)| {
        format!("{space} {}..{}", escape(&start), escape(&end.unwrap_or_default()))
    };
    let raw = proto::keys::decode_bounds(&bounds).map(|it| text("raw", it));
    let txn = proto::txn::keys::decode_bounds(&bounds).map(|it| text("txn", it));
    let missing = match loss {
        Loss::Nothing => "nothing".to_owned(),
        Loss::After(0) => "any write: the copy is empty".to_owned(),
        Loss::After(ms) => format!("writes after {}", time(*ms)),
        Loss::Everything => "ALL KEYS: no copy is left".to_owned(),
    };
    let keys = raw.into_iter().chain(txn).collect::<Vec<_>>().join(", ");
    json!({ "region": region.map(|it| it.0), "keys": keys, "may_be_missing": missing })
}
