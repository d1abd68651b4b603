//! Small files that are replaced as a whole, such as `DISKS` and `CLUSTER` in the folder of a store.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use wal::{Fs, RealFs};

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

/// Creates a folder for such files, with its missing parents, durably: the name of a folder is in its parent.
///
/// # Errors
/// If a parent cannot be written.
pub(crate) fn create_folder(folder: &Path) -> io::Result<()> {
    let is_missing = |path: &&Path| matches!(RealFs.exists(path), Ok(false));
    let missing: Vec<&Path> = folder.ancestors().skip(1).take_while(is_missing).collect();
    // Also if it is there and empty: whoever made it may not have synced its parent.
    let is_new = fs::read_dir(folder).map_or(true, |mut names| names.next().is_none());
    RealFs.create_dir_all(folder)?;
    let mut parents = is_new.then_some(folder).into_iter().chain(missing).filter_map(Path::parent);
    parents.try_for_each(|parent| match RealFs.sync_dir(parent) {
        // A parent that this user cannot read was not changed by this program.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        synced => synced,
    })
}
