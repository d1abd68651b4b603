//! Replicated commands: their encoding in the log of a region, and their execution.

mod bulk;
mod commit;
mod conflict;
mod gc;
mod pessimistic;
mod prewrite;
mod resolve;
mod rollback;
mod secondaries;
mod status;

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use engine::{Batch, Cf, View};
use proto::txn::keys::KEY_BYTES_MAX;
use proto::txn::{KeyError, Response, Target, Timestamp, Write};
use serde::{Deserialize, Serialize};

use crate::error::{Result, into_response};
use crate::keys::range_of;
use crate::mvcc::MvccTxn;
use crate::vacancies::Vacancies;

pub(crate) use pessimistic::needs_values;

/// Version of the encoding.
const VERSION: u8 = 1;

/// Bytes that the encoding of a command with a few keys takes beside its keys and values.
const FRAMING_BYTES: usize = 256;

/// A write as it stands in the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    /// The write.
    #[serde(rename = "w")]
    pub write: Write,
    /// The largest timestamp at which anybody had read in the region when its leader proposed the command;
    /// `None` if the leader does not know it. Only prewrites need it: without it they have two phases.
    #[serde(rename = "r", default, skip_serializing_if = "Option::is_none")]
    pub max_read_ts: Option<Timestamp>,
}

/// Result of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Executed {
    /// The writes, to be applied atomically. Empty if the command changes nothing.
    pub batch: Batch,
    /// The response.
    pub response: Response,
}

impl Command {
    /// Encodes the command.
    ///
    /// ```text
    /// +----------+--------------------------------+
    /// | version  | MessagePack with names, as in  |
    /// | u8 = 1   | the native protocol            |
    /// +----------+--------------------------------+
    /// ```
    ///
    /// Replicas must execute the same: a field that a former version would ignore needs a new version byte.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(FRAMING_BYTES + self.write.bytes());
        out.push(VERSION);
        let mut serializer = rmp_serde::Serializer::new(&mut out).with_struct_map();
        self.serialize(&mut serializer).expect("memory takes all bytes");
        out.into()
    }

    /// Decodes a command; `None` if the bytes are not valid, on every replica alike.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Command> {
        match bytes.split_first() {
            Some((&VERSION, rest)) => rmp_serde::from_slice(rest).ok(),
            _ => None,
        }
    }
}

/// Executes a command on the state that the commands before it in the log left.
///
/// # Errors
/// If the engine cannot be read: this replica must stop. That a command fails is a response.
pub fn execute(view: &dyn View, command: &Command) -> engine::Result<Executed> {
    let mut txn = MvccTxn::new(view, command.write.start_ts());
    match into_response(run(&mut txn, command))? {
        failed @ Response::Failed(_) => Ok(Executed { batch: Batch::new(), response: failed }),
        response => Ok(Executed { batch: txn.into_batch(), response }),
    }
}

/// Does the same as [`execute`], with fewer lookups if the command has many keys.
///
/// # Errors
/// As there.
pub fn execute_on(view: Arc<dyn View>, command: &Command) -> engine::Result<Executed> {
    if let Some(executed) = bulk::execute(&*view, command) {
        return Ok(executed);
    }
    match Vacancies::for_keys(&view, &command.write.target()) {
        Some(vacancies) => execute(&vacancies, command),
        None => execute(&*view, command),
    }
}

fn run(txn: &mut MvccTxn<'_>, command: &Command) -> Result<Response> {
    check_lengths(&command.write)?;
    match &command.write {
        Write::Prewrite(prewrite) => prewrite::prewrite(txn, prewrite, command.max_read_ts),
        Write::Commit { keys, commit_ts, .. } => {
            commit::commit_keys(txn, distinct(keys), *commit_ts)
        }
        Write::Rollback { keys, .. } => rollback::roll_back_keys(txn, distinct(keys)),
        Write::Cleanup { key, current_ts, .. } => rollback::cleanup(txn, key, *current_ts),
        Write::CheckTxnStatus(question) => status::check_txn_status(txn, question),
        Write::ResolveLocks { start, end, limit, txns } => {
            resolve::resolve_locks(txn, range_of(start, end.as_deref()), *limit, txns)
        }
        Write::Heartbeat { primary, ttl_ms, .. } => status::heartbeat(txn, primary, *ttl_ms),
        Write::PessimisticLock(request) => pessimistic::lock(txn, request),
        Write::PessimisticRollback { keys, for_update_ts, .. } => {
            pessimistic::unlock_keys(txn, distinct(keys), *for_update_ts)
        }
        Write::CheckSecondaryLocks { keys, .. } => {
            secondaries::check_secondary_locks(txn, distinct(keys))
        }
        Write::CollectGarbage { start, end, limit, safe_point } => {
            gc::collect(txn, range_of(start, end.as_deref()), *limit, *safe_point)
        }
        Write::DestroyRange { start, end } => {
            for cf in [Cf::Lock, Cf::Write, Cf::Default] {
                txn.batch.delete_range(cf, range_of(start, end.as_deref()));
            }
            Ok(Response::Next(None))
        }
    }
}

/// Returns each key once, in order.
fn distinct(keys: &[Bytes]) -> impl Iterator<Item = &Bytes> + use<'_> {
    keys.iter().collect::<BTreeSet<_>>().into_iter()
}

/// Checks the length of all keys: the engine of every replica would refuse a longer one.
fn check_lengths(write: &Write) -> Result<()> {
    let keys = match write.target() {
        Target::Keys(keys) => keys,
        Target::Range(start, end) => [Some(start), end].into_iter().flatten().collect(),
    };
    match keys.iter().map(|key| key.len()).find(|bytes| *bytes > KEY_BYTES_MAX) {
        Some(bytes) => Err(KeyError::KeyTooLong { bytes, limit: KEY_BYTES_MAX }.into()),
        None => Ok(()),
    }
}
