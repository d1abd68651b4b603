//! The members of a cluster on this machine: its scheduler and its stores.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A member, named as on the command line: `scheduler`, or the number of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(super) enum Member {
    Scheduler,
    Store(u64),
}

/// Condition of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum State {
    /// The process runs, and is not ready yet.
    Starting,
    Running,
    /// The process is stopped by SIGSTOP.
    Paused,
    /// A signal ended the process.
    Killed,
    /// The process exited without a signal. Its log has the reason.
    Failed,
}

/// A member as `cluster start` sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct MemberStatus {
    pub(super) member: Member,
    pub(super) state: State,
    /// `None` if the process has ended.
    pub(super) pid: Option<u32>,
    /// Addresses of the native protocol, of RESP and of the status page; empty if there is none, or none yet.
    pub(super) native: String,
    pub(super) resp: String,
    pub(super) status: String,
}

impl Member {
    /// Returns the number of a store.
    pub(super) fn store(self) -> Option<u64> {
        match self {
            Member::Scheduler => None,
            Member::Store(id) => Some(id),
        }
    }

    /// The form in arguments and tables.
    pub(super) fn argument(self) -> String {
        match self {
            Member::Scheduler => "scheduler".to_owned(),
            Member::Store(id) => id.to_string(),
        }
    }
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Member::Scheduler => f.write_str("scheduler"),
            Member::Store(id) => write!(f, "store {id}"),
        }
    }
}

impl FromStr for Member {
    type Err = String;

    fn from_str(text: &str) -> Result<Member, String> {
        match text.parse() {
            _ if text == "scheduler" => Ok(Member::Scheduler),
            Ok(id) if id > 0 => Ok(Member::Store(id)),
            _ => Err("name a store by its number, like 2, or say `scheduler`".to_owned()),
        }
    }
}

impl From<Member> for String {
    fn from(member: Member) -> String {
        member.argument()
    }
}

impl TryFrom<String> for Member {
    type Error = String;

    fn try_from(text: String) -> Result<Member, String> {
        text.parse()
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            State::Starting => "starting",
            State::Running => "running",
            State::Paused => "paused",
            State::Killed => "killed",
            State::Failed => "failed",
        })
    }
}
