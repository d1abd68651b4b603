//! The files of a source tree: read, written as a copy elsewhere, and compared.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

/// Files by their paths from the root of a tree.
pub(crate) type Files = BTreeMap<PathBuf, Vec<u8>>;

/// Lists the files of the tree below `root`: those that git tracks, and the new ones it does not ignore.
pub(crate) fn list(root: &Path) -> Result<Vec<PathBuf>> {
    let output = Command::new("git")
        .args(["ls-files", "--cached", "--others", "--exclude-standard", "-z"])
        .current_dir(root)
        .output()
        .context("cannot run git")?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let names = String::from_utf8(output.stdout).context("a file name is not UTF-8")?;
    let mut files: Vec<PathBuf> = names
        .split_terminator('\0')
        .map(PathBuf::from)
        .filter(|f| root.join(f).is_file())
        .collect();
    files.sort();
    files.dedup();
    Ok(files)
}

/// Reads the files of the tree below `root`.
pub(crate) fn read(root: &Path) -> Result<Files> {
    let read = |file: PathBuf| {
        let content = fs::read(root.join(&file)).with_context(|| file.display().to_string())?;
        Ok((file, content))
    };
    list(root)?.into_iter().map(read).collect()
}

/// Makes the folder `root` hold these files and no others.
///
/// Files are written only if they differ, so that cargo builds again what has changed and nothing
/// else.
pub(crate) fn write(root: &Path, files: &Files) -> Result<()> {
    for (file, content) in files {
        write_file(&root.join(file), content).with_context(|| file.display().to_string())?;
    }
    fs::create_dir_all(root)?;
    remove_others(root, Path::new(""), files)
}

/// Writes a file, unless it is as it should be.
pub(crate) fn write_file(file: &Path, content: &[u8]) -> Result<()> {
    if fs::read(file).is_ok_and(|old| old == content) {
        return Ok(());
    }
    if let Some(folder) = file.parent() {
        fs::create_dir_all(folder)?;
    }
    fs::write(file, content)?;
    if content.starts_with(b"#!/") {
        fs::set_permissions(file, fs::Permissions::from_mode(0o755))?;
    }
    Ok(())
}

fn remove_others(root: &Path, folder: &Path, files: &Files) -> Result<()> {
    for entry in fs::read_dir(root.join(folder))? {
        let entry = entry?;
        let path = folder.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            remove_others(root, &path, files)?;
        } else if !files.contains_key(&path) {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

/// Compares two trees as git does, with whole functions.
pub(crate) fn compare(old: &Files, new: &Files, is_coloured: bool) -> Result<String> {
    let folder = tempfile::tempdir()?;
    for (name, files) in [("before", old), ("after", new)] {
        let changed = files.iter().filter(|(file, _)| old.get(*file) != new.get(*file));
        let changed: Files = changed.map(|(file, bytes)| (file.clone(), bytes.clone())).collect();
        write(&folder.path().join(name), &changed)?;
    }
    let colour = if is_coloured { "--color=always" } else { "--color=never" };
    let output = Command::new("git")
        .args(["diff", "--no-index", "--no-prefix", "--patience", "--function-context", colour])
        .args(["before", "after"])
        .current_dir(folder.path())
        .output()
        .context("cannot run git")?;
    // 1 says that there is a difference.
    let is_compared = output.status.code().is_some_and(|code| code <= 1);
    ensure!(is_compared, "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8_lossy_owned(output.stdout))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::PathBuf;

    use super::{Files, compare, write};

    fn files(content: &[(&str, &str)]) -> Files {
        content.iter().map(|(file, text)| (PathBuf::from(file), text.as_bytes().to_vec())).collect()
    }

    #[test]
    fn a_file_that_is_as_it_should_be_is_left_alone() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path();
        write(root, &files(&[("a/b", "x"), ("c", "y")])).unwrap();
        let first = fs::metadata(root.join("a/b")).unwrap().modified().unwrap();
        write(root, &files(&[("a/b", "x")])).unwrap();
        assert_eq!(fs::metadata(root.join("a/b")).unwrap().modified().unwrap(), first);
        assert!(!root.join("c").exists());
        write(root, &files(&[("a/b", "z")])).unwrap();
        assert_eq!(fs::read(root.join("a/b")).unwrap(), b"z");
    }

    #[test]
    fn only_what_changed_is_compared() {
        let old = files(&[("same", "1\n"), ("other", "1\n")]);
        let new = files(&[("same", "1\n"), ("other", "2\n")]);
        let patch = compare(&old, &new, false).unwrap();
        assert!(patch.contains("-1\n+2\n") && !patch.contains("same"), "{patch}");
        assert_eq!(compare(&old, &old, false).unwrap(), "");
    }
}
