//! The ACL file: a line `user NAME RULE ...` for each user, as in Redis. Lines that begin with `#` are comments.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::catalog::Operation;
use super::user::User;
use crate::small_file;

/// Reason why users cannot be loaded or saved. It never quotes a rule, which may be a password.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FileError {
    #[error("This Redis instance is not configured to use an ACL file. Start it with --aclfile")]
    NotConfigured,
    #[error("{}: {error}", path.display())]
    Io { path: PathBuf, error: io::Error },
    #[error("{}:{line}: {reason}", path.display())]
    Invalid { path: PathBuf, line: usize, reason: String },
}

/// Reads all users of a file.
pub(super) fn read(
    path: &Path,
    catalog: &[Operation],
) -> Result<BTreeMap<String, User>, FileError> {
    let text = fs::read(path).and_then(|file| Ok(proto::text::decode(&file)?.to_owned()));
    let text = text.map_err(|error| FileError::Io { path: path.to_owned(), error })?;
    let mut users = BTreeMap::new();
    for (line, text) in (1..).zip(text.lines()) {
        let invalid = |reason| FileError::Invalid { path: path.to_owned(), line, reason };
        let mut words = text.split_ascii_whitespace();
        let name = match (words.next().filter(|first| !first.starts_with('#')), words.next()) {
            (None, _) => continue,
            (Some("user"), Some(name)) => name,
            _ => return Err(invalid("a line must begin with `user` and a name".to_owned())),
        };
        let rules: Vec<&[u8]> = words.map(str::as_bytes).collect();
        let user = User::default().with(&rules, catalog);
        let user = user.map_err(|it| invalid(format!("rule {}: {}", it.index + 1, it.error)))?;
        if users.insert(name.to_owned(), user).is_some() {
            return Err(invalid(format!("Duplicate user '{name}' found")));
        }
    }
    Ok(users)
}

/// Replaces a file atomically.
pub(super) fn write(path: &Path, lines: &[String]) -> Result<(), FileError> {
    let write = || {
        let path = std::path::absolute(path)?;
        let parts = path.parent().zip(path.file_name().and_then(|name| name.to_str()));
        let (folder, name) = parts.ok_or(io::ErrorKind::InvalidFilename)?;
        small_file::replace(folder, name, &(lines.join("\n") + "\n"))
    };
    write().map_err(|error| FileError::Io { path: path.to_owned(), error })
}
