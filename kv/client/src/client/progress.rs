//! The state of a request's attempts: [`Progress`]. It determines the error of a timeout, and which server is to blame.

use std::io;
use std::sync::Arc;

use super::Call;
use crate::error::{Cause, Error};
use crate::servers::Server;

/// The state of a request's attempts.
pub(super) struct Progress {
    pub(super) stage: Stage,
    /// The server of the last attempt, with its number of [responses](Server::responses) when that began.
    asked: Option<(Arc<Server>, u64)>,
}

/// The step at which a request is waiting.
pub(super) enum Stage {
    /// It waits for a connection. Holds the last failure, if there was one.
    Connecting(Option<Error>),
    /// It waits for an in-flight slot, or backs off before a retry.
    Waiting(Option<Error>),
    /// It waits for its response.
    Sent,
}

impl Progress {
    pub(super) fn new() -> Progress {
        Progress { stage: Stage::Connecting(None), asked: None }
    }

    /// Records the beginning of an attempt.
    pub(super) fn ask(&mut self, server: &Arc<Server>) {
        self.asked = Some((Arc::clone(server), server.responses()));
    }

    /// Returns the server of the last attempt.
    pub(super) fn asked(&self) -> Option<&Arc<Server>> {
        self.asked.as_ref().map(|(server, _)| server)
    }

    /// Whether the server of the last attempt has executed other requests since. Then it works, and a failure concerns
    /// only the region of this request.
    pub(super) fn were_others_served(&self) -> bool {
        self.asked.as_ref().is_some_and(|(server, before)| server.responses() > *before)
    }

    /// Returns the error of a request to `server` whose time has run out.
    pub(super) fn expired(self, server: &Server, Call { writes, timeout, .. }: Call<'_>) -> Error {
        match self.stage {
            Stage::Connecting(Some(error)) | Stage::Waiting(Some(error)) => error,
            Stage::Connecting(None) => Error::Unreachable {
                address: server.address.clone(),
                source: Arc::new(io::ErrorKind::TimedOut.into()),
            },
            Stage::Sent if writes => Error::Undetermined { cause: Cause::Deadline { timeout } },
            Stage::Sent | Stage::Waiting(None) => {
                Error::Unfinished { cause: Cause::Deadline { timeout } }
            }
        }
    }
}
