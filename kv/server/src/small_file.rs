//! Small files that are replaced as a whole, such as `DISKS` and `CLUSTER` in the folder of a store.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// Replaces a file durably, and keeps its permissions. After a crash it has the old content or the new one.
///
/// # Errors
/// If the folder cannot be written. The old content stays.
pub(crate) fn replace(folder: &Path, name: &str, content: &str) -> io::Result<()> {
    let next = folder.join(format!("{name}.new"));
    let mut file =
        OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&next)?;
    if let Ok(old) = fs::metadata(folder.join(name)) {
        file.set_permissions(old.permissions())?;
    }
    file.write_all(content.as_bytes())?;
    file.sync_all()?;
    fs::rename(&next, folder.join(name))?;
    File::open(folder)?.sync_all()
}
