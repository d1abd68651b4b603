//! The folder of a cluster: one folder for each member, with its data and its log.
//!
//! ```text
//!  cluster/scheduler/{data,log}
//!          store-1/{data,log}
//!          store-4/log            a store that was removed, and whose number is never used again
//!          control                the socket of the running cluster
//! ```

use std::io;
use std::path::{Path, PathBuf};

use anyhow::Context;

use super::member::Member;

/// The folder of a member.
pub(super) fn of_member(folder: &Path, member: Member) -> PathBuf {
    folder.join(member.to_string().replace(' ', "-"))
}

/// Returns the numbers of the stores that have data, ascending.
pub(super) fn stores(folder: &Path) -> anyhow::Result<Vec<u64>> {
    let mut stores = numbers(folder)?;
    stores.retain(|id| {
        let data = of_member(folder, Member::Store(*id)).join("data");
        data.join("DISKS").exists() || data.join("CLUSTER").exists()
    });
    Ok(stores)
}

/// Returns the numbers of all current and former stores, ascending.
pub(super) fn numbers(folder: &Path) -> anyhow::Result<Vec<u64>> {
    let entries = match std::fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.with_context(|| format!("cannot read {}", folder.display()))?,
    };
    let mut numbers = Vec::new();
    for entry in entries {
        let name = entry?.file_name();
        numbers.extend(name.to_str().and_then(|it| it.strip_prefix("store-")?.parse::<u64>().ok()));
    }
    numbers.sort_unstable();
    Ok(numbers)
}

/// Whether the cluster has a scheduler, according to the folder of `store`.
pub(super) fn has_scheduler(folder: &Path, store: u64) -> bool {
    of_member(folder, Member::Store(store)).join("data/CLUSTER").exists()
}

/// Whether the cluster is leaderless, according to the folder of `store`.
pub(super) fn is_leaderless(folder: &Path, store: u64) -> bool {
    of_member(folder, Member::Store(store)).join("data/ring").exists()
}

/// Removes the data of a store whose regions are on other stores. Its log stays.
pub(super) fn remove_data(folder: &Path, store: u64) -> io::Result<()> {
    std::fs::remove_dir_all(of_member(folder, Member::Store(store)).join("data"))
}
