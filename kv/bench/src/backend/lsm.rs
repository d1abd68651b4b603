//! lsm: our own log-structured merge tree, as the server has it.

use std::path::Path;
use std::sync::Arc;

use engine::Engine;
use engine::lsm::{self, Options};
use wal::RealFs;

use super::{Backend, Caveat, Matters, Settings};

pub(super) const BACKEND: Backend = Backend {
    name: "lsm",
    family: "LSM tree",
    caveats: &[Caveat::new(
        Matters::Space,
        "up to 5 MiB of its logs are reserved for the next writes, and empty",
    )],
    persistent: true,
    open,
};

fn open(path: &Path, settings: Settings) -> anyhow::Result<Arc<dyn Engine>> {
    let mut options = Options { cache_bytes: settings.cache_bytes as u64, ..Options::default() };
    options.memtable_bytes = settings.memtable_bytes.unwrap_or(options.memtable_bytes);
    Ok(Arc::new(lsm::open(Arc::new(RealFs), path, options)?))
}
