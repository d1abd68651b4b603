//! Why a server did not start: [`StartError`].

use std::io;
use std::path::PathBuf;

/// Why a server did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data folder cannot be used.
    #[error("cannot open the data folder")]
    Engine(#[from] engine::Error),
    /// An address cannot be listened at.
    #[error("cannot listen at {address}")]
    Listen {
        /// The address.
        address: String,
        /// Error of the system.
        source: io::Error,
    },
    /// The certificates cannot be used.
    #[error("cannot use TLS")]
    Tls(#[from] net::tls::TlsError),
    /// The configuration of the cluster does not fit.
    #[error("cannot be a store of a cluster: {reason}")]
    Cluster {
        /// Why not.
        reason: String,
    },
    /// The data folder cannot be made.
    #[error("cannot make the folder {}", folder.display())]
    Folder {
        /// The folder.
        folder: PathBuf,
        /// Error of the system.
        source: io::Error,
    },
    /// The file that tells the disks of the stores apart cannot be used.
    #[error("cannot use the file DISKS in {}", folder.display())]
    Disks {
        /// The folder.
        folder: PathBuf,
        /// Error of the system, or description of the damage.
        source: io::Error,
    },
    /// The ACL file cannot be read, or is invalid.
    #[error("cannot load the users: {reason}")]
    Users {
        /// The file, the line and the mistake.
        reason: String,
    },
    /// The raft store cannot be opened.
    #[error("cannot take up what is stored of the cluster")]
    Raft(#[from] raftstore::Error),
    /// A thread cannot be started.
    #[error("cannot start a thread")]
    Thread(#[from] io::Error),
}
