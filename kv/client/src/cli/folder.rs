//! Offline access to a data folder, through the engine that created it.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, ensure};
use clap::ValueEnum;
use engine::{Damage, Engine, Severity, bitcask, lsm};

/// An engine that has a folder.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum EngineKind {
    Bitcask,
    Lsm,
    Rocksdb,
}

impl EngineKind {
    /// Returns the engine that made a folder.
    pub(crate) fn of(path: &Path) -> anyhow::Result<EngineKind> {
        let text = std::fs::read_to_string(path.join("FORMAT"));
        let text = text.with_context(|| {
            format!("cannot read FORMAT in {}; is it a data folder?", path.display())
        })?;
        let name = text.lines().find_map(|line| line.strip_prefix("engine "));
        let kind = name.and_then(|name| EngineKind::from_str(name, false).ok());
        kind.with_context(|| format!("FORMAT in {} names no known engine", path.display()))
    }

    /// Opens or creates a folder, with the default options.
    pub(crate) fn open(self, path: &Path) -> anyhow::Result<Arc<dyn Engine>> {
        let (fs, uid) = (wal::RealFs::shared(), rand::random());
        Ok(match self {
            EngineKind::Bitcask => {
                let disk_bytes = fs.room(path).map_or(u64::MAX, |room| room.total);
                let options = bitcask::Options { uid, ..Default::default() }.for_disk(disk_bytes);
                Arc::new(bitcask::open(fs, path, options)?)
            }
            EngineKind::Lsm => {
                Arc::new(lsm::open(fs, path, lsm::Options { uid, ..Default::default() })?)
            }
            #[cfg(feature = "rocksdb")]
            EngineKind::Rocksdb => {
                Arc::new(engine::rocksdb::RocksDb::open(path, &Default::default())?)
            }
            #[cfg(not(feature = "rocksdb"))]
            EngineKind::Rocksdb => anyhow::bail!(
                "this program was built without RocksDB: `cargo build --release --package tinykv-client \
                 --features rocksdb` builds one with it"
            ),
        })
    }
}

impl fmt::Display for EngineKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.to_possible_value().expect("no engine is hidden").get_name())
    }
}

/// Result of checking a folder.
pub(crate) struct Checked {
    /// Files of each kind that were read.
    pub(crate) files: Vec<(&'static str, u64)>,
    /// Intact bytes in those files.
    pub(crate) bytes: u64,
    /// The newest batch.
    pub(crate) last_seq: u64,
    pub(crate) damage: Vec<Damage>,
}

/// Result of salvaging a folder.
pub(crate) struct Rescued {
    /// The engine's unit (keys or versions), and the number copied.
    pub(crate) copied: (&'static str, u64),
    /// Bytes of keys and values.
    pub(crate) bytes: u64,
    /// Whether the list of files was lost, so that keys removed long ago may be back.
    pub(crate) list_lost: bool,
    pub(crate) damage: Vec<Damage>,
}

/// Whether no stored data is damaged.
pub(crate) fn is_sound(damage: &[Damage]) -> bool {
    damage.iter().all(|place| place.severity != Severity::Data)
}

/// Reads everything in a folder, and changes nothing.
pub(crate) fn check(path: &Path) -> anyhow::Result<Checked> {
    refuse_cluster(path)?;
    let fs = Arc::new(wal::RealFs);
    Ok(if is_lsm(path) {
        let lsm::Report { tables, logs, bytes, last_seq, damage } = lsm::check(fs, path)?;
        Checked { files: vec![("tables", tables), ("logs", logs)], bytes, last_seq, damage }
    } else {
        let bitcask::Report { segments, bytes, last_seq, damage } = bitcask::check(fs, path)?;
        Checked { files: vec![("segments", segments)], bytes, last_seq, damage }
    })
}

/// Copies what is intact to a new folder of the same engine.
pub(crate) fn salvage(path: &Path, out: &Path) -> anyhow::Result<Rescued> {
    refuse_cluster(path)?;
    let fs = Arc::new(wal::RealFs);
    Ok(if is_lsm(path) {
        let lsm::Salvaged { versions, bytes, list_lost, damage } = lsm::salvage(fs, path, out)?;
        Rescued { copied: ("versions", versions), bytes, list_lost, damage }
    } else {
        let bitcask::Salvaged { keys, bytes, list_lost, damage } = bitcask::salvage(fs, path, out)?;
        Rescued { copied: ("keys", keys), bytes, list_lost, damage }
    })
}

/// Whether the folder belongs to lsm. Falls back to the file names if `FORMAT` is lost.
fn is_lsm(path: &Path) -> bool {
    if let Ok(engine) = EngineKind::of(path) {
        return engine == EngineKind::Lsm;
    }
    let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
    let mut names = entries.map(|entry| entry.path());
    names.any(|name| name.extension().is_some_and(|it| it == "tab" || it == "log"))
}

/// Refuses the folder of a store of a cluster, whose data is in a folder of its own.
fn refuse_cluster(path: &Path) -> anyhow::Result<()> {
    ensure!(
        !path.join("ring/FORMAT").exists(),
        "{0} is the folder of a store of a leaderless cluster: its data is in {0}/ring",
        path.display()
    );
    ensure!(
        path.join("FORMAT").exists() || !path.join("DISKS").exists(),
        "{0} is the folder of a store of a cluster: its data is in {0}/engine, and `tinykv wal verify \
         --path {0}/wal` looks at its log. A store of a cluster that lost data is better replaced",
        path.display()
    );
    Ok(())
}
