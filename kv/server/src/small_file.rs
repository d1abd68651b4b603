//! Small files that are replaced as a whole, such as `DISKS` and `CLUSTER` in the folder of a store.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

/// Replaces a file durably, and keeps its permissions. After a crash it has the old content or the new one.
///
/// # Errors
/// If the folder cannot be written. The old content stays.
pub(crate) fn replace(folder: &Path, name: &str, content: &str) -> io::Result<()> {
    let next = folder.join(format!("{name}.new"));
    let mut file = File::create(&next)?;
    if let Ok(old) = fs::metadata(folder.join(name)) {
        file.set_permissions(old.permissions())?;
    }
    file.write_all(content.as_bytes())?;
    file.sync_all()?;
    fs::rename(&next, folder.join(name))?;
    File::open(folder)?.sync_all()
}
