//! The server as a running script sees it: [`Host`].

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use proto::resp::{Value, Version};
use tokio::runtime::Handle;
use tokio::sync::watch;

use super::interpreter::Server;
use super::{Rights, calls};
use crate::doors::context::Context;
use crate::doors::hub::Run;
use crate::doors::resp::attempt::{Attempt, Halt};
use crate::doors::resp::session::{Caller, Session};
use crate::service::Mailbox;

/// Why a script was stopped that nobody waits for.
pub(super) const GONE: &str = "the client is gone";

/// Executes the commands of scripts on their own thread. Only what the draft lacks goes through the worker.
#[derive(Debug)]
pub(super) struct Host {
    pub(super) context: Arc<Context>,
    pub(super) mailbox: Arc<Mailbox>,
    /// Closed once no task waits for the scripts.
    pub(super) awaited: watch::Receiver<()>,
    pub(super) attempt: Attempt,
    /// The client of the running script, with the database that the script has selected.
    pub(super) caller: Caller,
    pub(super) rights: Rights,
    /// Bytes that the draft had written before the running script.
    pub(super) written_before: usize,
    /// The error code of the script's last command.
    pub(super) error_code: Option<String>,
    /// Why a command has stopped the script.
    pub(super) halt: Option<Halt>,
}

impl Host {
    /// Runs an action in a session of the caller, and blocks while it waits for the node.
    pub(super) fn block_on<T>(
        &mut self,
        action: impl AsyncFnOnce(&mut Session<'_>, &mut Attempt) -> Result<T, Halt>,
    ) -> Result<T, Halt> {
        let mut session = Session::detached(&self.context, &self.mailbox, self.caller.clone());
        let result = Handle::current().block_on(async {
            tokio::select! {
                biased;
                result = action(&mut session, &mut self.attempt) => result,
                // A worker that has stopped would never answer.
                _ = self.awaited.changed() => Err(Halt::refused(GONE)),
            }
        });
        session.count_lookups();
        (self.caller.database, self.error_code) = (session.database, session.script_error);
        result
    }

    /// Whether nobody could get the reply of the running script.
    pub(super) fn is_abandoned(&self) -> bool {
        self.awaited.has_changed().is_err() || self.caller.gate.connection().has_ended()
    }
}

impl Server for Host {
    fn call(&mut self, words: &[Bytes], version: Version) -> Option<Value> {
        let has_written = self.attempt.draft.written_bytes() > self.written_before;
        // As in Redis, a script that has begun to write may go on.
        let rights = Rights { allows_oom: self.rights.allows_oom || has_written, ..self.rights };
        self.caller.version = version;
        self.block_on(async |session, attempt| calls::call(session, attempt, words, rights).await)
            .map_err(|halt| self.halt = Some(halt))
            .ok()
    }

    fn may_call(&self, words: &[Bytes]) -> Result<bool, String> {
        let session = Session::detached(&self.context, &self.mailbox, self.caller.clone());
        calls::may_call(&session, words)
    }

    fn poll(&self, run: &Run, age: Duration) -> bool {
        self.context.hub.runs.note_age(run, age);
        !self.is_abandoned()
    }
}
