//! Opening the engine that the configuration names.

use std::path::Path;
use std::sync::Arc;

use engine::{Durability, Engine, Memory, bitcask, lsm};
use wal::{Fs, RealFs};

use crate::config::{Config, EngineKind, Sync};

/// In a cluster an engine leaves less space free, by this factor: committed entries must find room where new
/// writes are refused already.
const CLUSTER_PART: u64 = 2;

/// Opens the engine.
pub(crate) fn open(config: &Config) -> engine::Result<Arc<dyn Engine>> {
    match config.engine {
        EngineKind::Memory => open_memory(&config.path),
        EngineKind::Bitcask => {
            Ok(Arc::new(bitcask::open(RealFs::shared(), &config.path, bitcask_options(config))?))
        }
        EngineKind::Lsm => {
            Ok(Arc::new(lsm::open(RealFs::shared(), &config.path, lsm_options(config))?))
        }
        EngineKind::RocksDb => open_rocksdb(config),
    }
}

/// Returns the bytes of the disk that the engine keeps free.
pub(crate) fn margin_bytes(config: &Config) -> u64 {
    match config.engine {
        EngineKind::Bitcask => bitcask_options(config).free_bytes,
        EngineKind::Lsm => lsm_options(config).free_bytes,
        #[cfg(feature = "rocksdb")]
        EngineKind::RocksDb => rocksdb_options(config).free_bytes,
        _ => 0,
    }
}

fn bitcask_options(config: &Config) -> bitcask::Options {
    let options = bitcask::Options {
        uid: rand::random(),
        segment_bytes: config.segment_size.0,
        cache_bytes: config.cache_size.0,
        ..bitcask::Options::default()
    };
    let disk_bytes = disk_bytes(&config.path);
    let mut options = options.for_disk(disk_bytes);
    if config.is_clustered() {
        options.free_bytes /= CLUSTER_PART;
        options.merge_below_bytes = wanted_free_bytes(config, disk_bytes);
    }
    options
}

/// Returns the free space that an engine in a cluster works for: the store takes writes again only once more
/// than its reserve is free.
fn wanted_free_bytes(config: &Config, disk_bytes: u64) -> u64 {
    let reserve = config.disk_reserve.map(|size| size.0);
    let reserve = reserve.unwrap_or_else(|| node::disk_reserve(disk_bytes));
    reserve.saturating_add(reserve / 4)
}

/// Returns the size of the disk of a folder, which need not exist.
pub(crate) fn disk_bytes(folder: &Path) -> u64 {
    let folders = folder.ancestors().filter(|it| !it.as_os_str().is_empty());
    let room = folders.chain([Path::new(".")]).find_map(|it| RealFs.room(it).ok());
    room.map_or(u64::MAX, |room| room.total)
}

fn lsm_options(config: &Config) -> lsm::Options {
    let defaults = lsm::Options::default();
    // A memtable of lsm corresponds to a segment of bitcask: it becomes one file.
    let memtable_bytes = usize::try_from(config.segment_size.0).unwrap_or(usize::MAX);
    let options = lsm::Options {
        uid: rand::random(),
        memtable_bytes: memtable_bytes.clamp(1 << 20, defaults.memtable_bytes),
        allocate_bytes: defaults.allocate_bytes.min(config.segment_size.0),
        reserve_bytes: defaults.reserve_bytes.min(config.segment_size.0 / 4),
        cache_bytes: config.cache_size.0,
        ..defaults
    };
    let disk_bytes = disk_bytes(&config.path);
    let mut options = options.for_disk(disk_bytes);
    if config.is_clustered() {
        options.free_bytes /= CLUSTER_PART;
        options.merge_below_bytes = wanted_free_bytes(config, disk_bytes);
    }
    options
}

/// Creates the engine in memory. A folder of another engine is refused, since its data would be
/// invisible.
fn open_memory(path: &Path) -> engine::Result<Arc<dyn Engine>> {
    let format = path.join("FORMAT");
    if format.exists() {
        let text = std::fs::read_to_string(&format).unwrap_or_default();
        let found = text.lines().find_map(|line| line.strip_prefix("engine "));
        return Err(engine::Error::WrongEngine {
            folder: path.to_owned(),
            found: found.unwrap_or("unknown").to_owned(),
            wanted: "memory".into(),
        });
    }
    Ok(Arc::new(Memory::new()))
}

#[cfg(feature = "rocksdb")]
fn open_rocksdb(config: &Config) -> engine::Result<Arc<dyn Engine>> {
    Ok(Arc::new(engine::rocksdb::RocksDb::open(&config.path, &rocksdb_options(config))?))
}

#[cfg(feature = "rocksdb")]
fn rocksdb_options(config: &Config) -> engine::rocksdb::Options {
    use engine::rocksdb::Options;

    let bytes = |size: u64| usize::try_from(size).unwrap_or(usize::MAX);
    let defaults = Options::default();
    let options = Options {
        block_cache_bytes: bytes(config.cache_size.0),
        // A memtable of RocksDB corresponds to a segment of bitcask: it becomes one file.
        write_buffer_bytes: bytes(config.segment_size.0)
            .clamp(1 << 20, defaults.write_buffer_bytes),
        ..defaults
    };
    let disk_bytes = disk_bytes(&config.path);
    let mut options = options.for_disk(disk_bytes);
    if config.is_clustered() {
        // A compaction takes space for a while, and must not take it from committed entries.
        options.free_bytes /= 2 * CLUSTER_PART;
        options.compact_below_bytes = wanted_free_bytes(config, disk_bytes);
    }
    options
}

#[cfg(not(feature = "rocksdb"))]
fn open_rocksdb(_: &Config) -> engine::Result<Arc<dyn Engine>> {
    Err(engine::Error::Invalid(
        "this program was built without RocksDB: `make run ENGINE=rocksdb`, or \
         `cargo build --release --package tinykv-server --features rocksdb`, builds one with it"
            .to_owned(),
    ))
}

/// Returns the configured durability; none for the engine in memory.
pub(crate) fn durability(config: &Config) -> Durability {
    match config.sync {
        _ if config.engine == EngineKind::Memory => Durability::Never,
        Sync::Always => Durability::Always,
        Sync::Interval => Durability::Interval,
        Sync::Never => Durability::Never,
    }
}
