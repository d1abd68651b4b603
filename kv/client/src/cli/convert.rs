//! `tinykv convert`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, ensure};
use engine::{Batch, Cf, Direction, Durability, Engine, Range, View};
use node::VERSION_FILE;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use serde_json::json;
use wal::{Fs, RealFs};

use crate::cli::folder::EngineKind;
use crate::cli::output::Output;

/// Bytes of keys and values after which a batch is written.
const BATCH_BYTES: usize = 1 << 20;

/// Converts the data folder of a stopped store to another engine
///
/// Copies all keys to a new folder beside the old one, reads them back, and exchanges the two in one
/// step. The old files are kept. A store of a cluster keeps its number and its log, so a cluster is
/// converted one store at a time. Run it as the user of the store.
#[derive(clap::Args)]
#[command(after_help = "\
Examples:
  tinykv convert --path data --to lsm
  tinykv-server --path data --engine lsm")]
pub(crate) struct Convert {
    /// The data folder of a store, alone or of a cluster
    #[arg(long, visible_alias = "data-dir", value_name = "DIR")]
    path: PathBuf,
    /// The new engine
    #[arg(long, value_name = "ENGINE")]
    to: EngineKind,
    /// Write the engine's files to this new folder, and exchange nothing: for a data folder that is a
    /// mount point, or a disk without room for both
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

impl Convert {
    pub(crate) fn run(self, mut out: Output) -> anyhow::Result<ExitCode> {
        let mut inner = ["engine", "ring"].into_iter().map(|name| self.path.join(name));
        let folder = inner.find(|it| it.is_dir()).unwrap_or_else(|| self.path.clone());
        let (from, to) = (EngineKind::of(&folder)?, self.to);
        ensure!(from != to, "{} has the engine {to} already", folder.display());
        let folder = folder.canonicalize()?;
        let other = self.out.clone().unwrap_or_else(|| folder.with_added_extension("old"));
        let other = std::path::absolute(other)?;
        ensure!(!other.exists(), "{} exists: move it aside first", other.display());
        let parent = other.parent().context("the root folder cannot be converted")?;

        // The old engine stays open, and so locked, while it is copied.
        let old = from.open(&folder)?;
        let new = tempfile::TempDir::with_prefix_in("convert-", parent)?;
        let pairs = write_copy(&*old.view()?, &folder, to, new.path())?;
        fs::rename(new.path(), &other)?;
        // Its background work opens files by path, and must not touch the new ones.
        drop(old);
        if self.out.is_none() {
            exchange(&folder, &other)?;
        }
        RealFs.sync_dir(parent)?;

        let (which, other) = (if self.out.is_some() { "new" } else { "old" }, other.display());
        match out.json {
            true => out.json(
                &json!({ "engine": to.to_string(), "pairs": pairs, which: other.to_string() }),
            )?,
            false => out.line(&format!(
                "{pairs} pairs converted from {from}: start the store with --engine {to}\n\
                 The {which} files are in {other}"
            ))?,
        }
        out.flush()?;
        Ok(ExitCode::SUCCESS)
    }
}

/// Writes the view of the folder `old` durably to the folder `new`, and checks it. Returns the number of pairs.
fn write_copy(view: &dyn View, old: &Path, kind: EngineKind, new: &Path) -> anyhow::Result<u64> {
    fs::set_permissions(new, fs::metadata(old)?.permissions())?;
    copy(view, &*kind.open(new)?)?;
    let reopened = kind.open(new)?;
    let pairs = compare(view, &*reopened.view()?)?;
    if old.join(VERSION_FILE).exists() {
        fs::copy(old.join(VERSION_FILE), new.join(VERSION_FILE))?;
        fs::File::open(new.join(VERSION_FILE))?.sync_all()?;
    }
    RealFs.sync_dir(new)?;
    Ok(pairs)
}

fn copy(from: &dyn View, to: &dyn Engine) -> engine::Result<()> {
    let (mut batch, mut bytes) = (Batch::new(), 0);
    for cf in Cf::ALL {
        for pair in from.iter(cf, Range::all(), Direction::Forward) {
            let (key, value) = pair?;
            bytes += key.len() + value.len();
            batch.put(cf, key, value);
            if bytes >= BATCH_BYTES {
                to.write(std::mem::take(&mut batch), Durability::Never)?;
                bytes = 0;
            }
        }
    }
    to.write(batch, Durability::Never)?;
    to.flush()
}

/// Checks that two views are equal, and returns their number of pairs.
fn compare(old: &dyn View, new: &dyn View) -> anyhow::Result<u64> {
    let mut count = 0;
    for cf in Cf::ALL {
        let [mut old, mut new] = [old, new].map(|it| it.iter(cf, Range::all(), Direction::Forward));
        loop {
            let pair = old.next().transpose()?;
            ensure!(pair == new.next().transpose()?, "the copy differs; nothing was changed");
            if pair.is_none() {
                break;
            }
            count += 1;
        }
    }
    Ok(count)
}

/// Exchanges two folders atomically: after a crash, a store finds the old data or the new, and never none.
fn exchange(folder: &Path, other: &Path) -> anyhow::Result<()> {
    let exchanged = RealFs
        .lock(&folder.join("LOCK"))
        .and_then(|_lock| Ok(renameat_with(CWD, folder, CWD, other, RenameFlags::EXCHANGE)?));
    if exchanged.is_err() {
        fs::remove_dir_all(other)?;
    }
    exchanged.with_context(|| {
        format!("cannot replace {}, which is unchanged; see --out", folder.display())
    })
}
