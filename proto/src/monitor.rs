//! The monitoring API: a [`Query`] and its [`Report`].
//!
//! On the wire they are the family `m` of native requests and responses. A server of an earlier release answers
//! [`ErrorCode::Unsupported`](crate::ErrorCode). Each query can be repeated.

mod activity;
mod health;
mod users;

use std::collections::BTreeMap;

use bytes::BytesMut;
use serde::{Deserialize, Serialize};

use crate::family::Family;
use crate::frame::{Frame, FrameError, Kind, SizeLimits};

pub use activity::{BackupNote, Sample, SlowRequest, Statement};
pub use health::{Health, Pulse, Ranges, Verdict};
pub use users::{UserChanges, UserGossip, UserList, UserVersion};

/// Request of the monitoring API. A scheduler that does not lead redirects those about the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Query {
    /// A store's sign of life, for the scheduler. Answered by [`Report::Done`] or [`Report::Superseded`].
    Pulse(Pulse),
    /// Asks the scheduler for the health of the cluster. Answered by [`Report::Health`].
    Health,
    /// Asks the scheduler why recent operators failed. Answered by [`Report::Causes`].
    Causes,
    /// Reports the start timestamp of an open transaction, so that garbage collection keeps its versions.
    /// It must be repeated within 30 seconds. Answered by [`Report::Done`].
    Reading(crate::scheduler::Timestamp),
    /// Asks a store for its activity. Answered by [`Report::Sample`].
    Sample,
    /// Tells a store of a finished backup, for the console. Answered by [`Report::Done`].
    Backup(BackupNote),
    /// Tells a scheduler of the most expensive statements of an SQL server, which the number identifies. Answered by
    /// [`Report::Done`].
    Statements(u64, Vec<Statement>),
    /// Asks the scheduler for the users of the cluster, and waits a moment for a change. Answered by [`Report::Users`],
    /// or by [`Report::Done`] if they still have this version.
    Users {
        /// A random number that identifies the asking process.
        watcher: u64,
        /// The version that it has put in force.
        version: u64,
    },
    /// Changes users. Answered by [`Report::Users`] once the running processes have taken the new list.
    ChangeUsers {
        /// The asking process, which takes it from the answer.
        watcher: u64,
        /// The changes.
        changes: UserChanges,
    },
}

/// Response to a [`Query`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Report {
    /// The query was recorded.
    Done,
    /// Another process has registered with the id of the store, at this address. The store must stop.
    Superseded(String),
    /// The health of the cluster.
    Health(Box<Health>),
    /// The cause of each failure in words, by the id of the operator.
    Causes(BTreeMap<u64, String>),
    /// The activity of a store.
    Sample(Box<Sample>),
    /// The users of the cluster.
    Users(UserList),
}

const FAMILY: Family = Family(b"\x81\xa1m");

impl Query {
    /// Appends it to `out` as request `id`.
    ///
    /// # Errors
    /// [`FrameError::TooLarge`] if it is beyond the limits. `out` is then unchanged.
    pub fn encode(
        &self,
        id: u64,
        limits: SizeLimits,
        out: &mut BytesMut,
    ) -> Result<(), FrameError> {
        FAMILY.encode((Kind::Request, self), id, limits, out)
    }

    /// Decodes a frame; `None` if it holds anything but a known query.
    #[must_use]
    pub fn of_frame(frame: &Frame) -> Option<Query> {
        FAMILY.decode(frame, Kind::Request)
    }
}

impl Report {
    /// Appends it to `out` as the response to request `id`.
    ///
    /// # Errors
    /// [`FrameError::TooLarge`] if it is beyond the limits. `out` is then unchanged.
    pub fn encode(
        &self,
        id: u64,
        limits: SizeLimits,
        out: &mut BytesMut,
    ) -> Result<(), FrameError> {
        FAMILY.encode((Kind::Response, self), id, limits, out)
    }

    /// Decodes a frame; `None` if it holds anything but a known report.
    #[must_use]
    pub fn of_frame(frame: &Frame) -> Option<Report> {
        FAMILY.decode(frame, Kind::Response)
    }
}
