//! [`ConfigError`].

use std::path::PathBuf;

/// Error of a configuration.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// Error of the command line, or its request for help. It prints itself.
    #[error("{0}")]
    Flags(Box<clap::Error>),
    /// The file cannot be read.
    #[error("{}: cannot read the configuration", file.display())]
    Unreadable {
        /// The file.
        file: PathBuf,
        /// Error of the system.
        source: std::io::Error,
    },
    /// The file is not valid TOML.
    #[error("{}: {message}", file.display())]
    Syntax {
        /// The file.
        file: PathBuf,
        /// Description, with the line.
        message: String,
    },
    /// A key that does not exist.
    #[error("{}:{line}: there is no key `{key}`{}", file.display(), nearest(near.as_deref()))]
    UnknownKey {
        /// The file.
        file: PathBuf,
        /// The line in the file, from 1.
        line: usize,
        /// The key.
        key: String,
        /// The most similar key, if any.
        near: Option<String>,
    },
    /// An invalid value.
    #[error("{}:{line}: `{key}`: {reason}", file.display())]
    Value {
        /// The file.
        file: PathBuf,
        /// The line in the file, from 1.
        line: usize,
        /// The key.
        key: String,
        /// Description.
        reason: String,
    },
    /// Values that contradict each other.
    #[error("{0}")]
    Together(String),
}

/// Returns the part of a message that names the most similar key.
fn nearest(near: Option<&str>) -> String {
    near.map(|near| format!("; did you mean `{near}`?")).unwrap_or_default()
}
