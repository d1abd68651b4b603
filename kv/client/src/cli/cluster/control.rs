//! The commands that other terminals send to a running `cluster start`.
//!
//! ```text
//!  tinykv cluster kill 2 ── a line of JSON ──> FOLDER/control ──> cluster start
//!                        <── the members, or an error ──┘
//! ```
//!
//! `cluster start` owns the processes, and listens at a socket in the cluster's folder.

use std::collections::BTreeSet;
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use anyhow::Context;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt};
use tokio::net::UnixListener;
use tokio::sync::{mpsc, oneshot};

use super::member::{Member, MemberStatus, State};

/// Name of the socket in the cluster's folder.
const SOCKET: &str = "control";

/// A command for `cluster start`. It is carried out at once: none waits for a process to be ready.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Request {
    Status,
    Kill(Member),
    Restart(Member),
    Pause(Member),
    Resume(Member),
    /// Partitions these stores from the others; an empty set heals the network.
    Partition {
        side: BTreeSet<u64>,
    },
    /// Starts a new store.
    Add {
        store: u64,
    },
    /// Stops a store permanently and removes its data.
    Remove {
        store: u64,
    },
}

impl Request {
    /// The member that the command is about.
    pub(super) fn member(&self) -> Option<Member> {
        match *self {
            Request::Status | Request::Partition { .. } => None,
            Request::Add { store } | Request::Remove { store } => Some(Member::Store(store)),
            Request::Kill(member)
            | Request::Restart(member)
            | Request::Pause(member)
            | Request::Resume(member) => Some(member),
        }
    }
}

/// All members after the command, by name.
pub(super) type Answer = Result<Vec<MemberStatus>, ClusterError>;

/// Reason why a command was refused.
#[derive(Clone, Debug, thiserror::Error, Serialize, Deserialize)]
pub(super) enum ClusterError {
    #[error(
        "no cluster runs in the folder {}: start one with `tinykv cluster start`, or name its folder by --path",
        folder.display()
    )]
    NoCluster { folder: PathBuf },
    #[error(
        "a cluster runs in the folder {} already: `tinykv cluster status` shows it; another one needs \
         another --path", folder.display()
    )]
    AlreadyRuns { folder: PathBuf },
    #[error("there is no {member} in this cluster: `tinykv cluster status` lists the members")]
    NoMember { member: Member },
    #[error(
        "{member} does not run, it is {state}: start it with `tinykv cluster restart {}`",
        member.argument()
    )]
    Ended { member: Member, state: State },
    #[error(
        "this cluster was begun without a scheduler, so its stores are fixed: begin another one, in another \
         folder"
    )]
    Fixed,
    #[error("{member}: {reason}")]
    System { member: Member, reason: String },
}

/// The socket of a running cluster, which is removed when this is dropped.
pub(super) struct Control {
    calls: mpsc::Receiver<Call>,
    socket: PathBuf,
}

/// A command, and where its answer goes.
type Call = (Request, oneshot::Sender<Answer>);

impl Control {
    /// Listens in the folder of a cluster. Called within a runtime.
    pub(super) fn listen(folder: &Path) -> anyhow::Result<Control> {
        let socket = folder.join(SOCKET);
        if UnixStream::connect(&socket).is_ok() {
            return Err(ClusterError::AlreadyRuns { folder: folder.to_path_buf() }.into());
        }
        // A cluster that was killed leaves its socket behind.
        let _ = std::fs::remove_file(&socket);
        let listener = UnixListener::bind(&socket)
            .with_context(|| format!("cannot listen at {}", socket.display()))?;
        let (send, calls) = mpsc::channel(1);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, send.clone()));
            }
        });
        Ok(Control { calls, socket })
    }

    /// Waits for the next command.
    pub(super) async fn next(&mut self) -> Option<Call> {
        self.calls.recv().await
    }
}

impl Drop for Control {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.socket);
    }
}

/// Serves one command. A connection that sends anything else is closed.
async fn serve(stream: tokio::net::UnixStream, calls: mpsc::Sender<Call>) {
    let (read, mut write) = stream.into_split();
    let line = tokio::io::BufReader::new(read).lines().next_line().await;
    let Some(request) = line.ok().flatten().and_then(|line| serde_json::from_str(&line).ok())
    else {
        return;
    };
    let (send, answer) = oneshot::channel();
    if calls.send((request, send)).await.is_err() {
        return;
    }
    if let Some(mut line) = answer.await.ok().and_then(|answer| serde_json::to_vec(&answer).ok()) {
        line.push(b'\n');
        let _ = write.write_all(&line).await;
    }
}

/// Sends a command to the cluster in a folder.
pub(super) fn ask(folder: &Path, request: Request) -> anyhow::Result<Vec<MemberStatus>> {
    let none = |_: io::Error| ClusterError::NoCluster { folder: folder.to_path_buf() };
    let mut stream = UnixStream::connect(folder.join(SOCKET)).map_err(none)?;
    writeln!(stream, "{}", serde_json::to_string(&request)?).map_err(none)?;
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line).map_err(none)?;
    if line.is_empty() {
        // The cluster was stopped meanwhile.
        return Err(ClusterError::NoCluster { folder: folder.to_path_buf() }.into());
    }
    let answer: Answer =
        serde_json::from_str(&line).context("`cluster start` is of another version")?;
    Ok(answer?)
}
