//! Reads the [changes](proto::txn::changes) of a region from a view: [`ChangesTask`].

use std::sync::Arc;

use bytes::Bytes;
use engine::{NoWait, View};
use proto::outcome::Response;
use proto::txn::changes::Changes;
use proto::txn::{Response as TxnResponse, Timestamp};

/// Maximum number of keys that a thread reads itself although it serves other clients.
const NOWAIT_KEYS_MAX: usize = 128;

/// The rest of a query's work after the journal's.
#[derive(Debug)]
pub(crate) struct ChangesTask {
    /// The answer so far. Its pending keys are those of the prewrites in flight.
    pub(crate) changes: Changes,
    /// The keys that may have changed; `None` for a first query.
    pub(crate) written: Option<Vec<Bytes>>,
    /// It has all other prewrites before the answer's position.
    pub(crate) view: Arc<dyn View>,
}

impl ChangesTask {
    /// Returns the answer. After an error the client drops its copies, and its own reads report the error.
    pub(crate) fn run(&self) -> Response {
        response(self.read(&*self.view).ok().flatten().as_ref())
    }

    /// The same if it needs no disk, and little time.
    pub(crate) fn run_nowait(&self) -> Option<Response> {
        self.written.as_ref().filter(|it| it.len() <= NOWAIT_KEYS_MAX)?;
        let changes = NoWait::run(&self.view, |view| self.read(view))?.ok()?;
        Some(response(changes.as_ref()))
    }

    fn read(&self, view: &dyn View) -> engine::Result<Option<Changes>> {
        let safe_point = Timestamp(raftstore::format::horizon(view)?);
        txn::describe_changes(view, self.changes.clone(), self.written.as_deref(), safe_point)
    }
}

fn response(changes: Option<&Changes>) -> Response {
    Response::Txn(Box::new(changes.map_or(TxnResponse::Done, Changes::to_response)))
}
