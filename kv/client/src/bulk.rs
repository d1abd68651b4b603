//! Requests of transactions that keep a store busy for long, and the limit on such steps in flight: [`BulkSteps`].
//!
//! Many large commits at once would queue in the stores for longer than a request may take, and then be repeated. They wait in
//! the client instead, in order of arrival and before their timeout begins. Small steps pass them.

use std::sync::Arc;

use proto::Request;
use proto::txn::{Read, Write};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Bytes that cost a store about as much as handling a key does.
const KEY_COST: usize = 512;

/// Cost from which a request is large.
const LARGE_COST: usize = 64 << 10;

/// Maximum cost of the large steps in flight: about a second of work for a small store.
const IN_FLIGHT_COST_MAX: u32 = 16 << 20;

/// The large steps that a client has in flight at one store.
pub(crate) struct BulkSteps(Arc<Semaphore>);

impl Default for BulkSteps {
    fn default() -> BulkSteps {
        BulkSteps(Arc::new(Semaphore::new(IN_FLIGHT_COST_MAX as usize)))
    }
}

impl BulkSteps {
    /// Waits until a step of this cost may be sent.
    pub(crate) async fn admit(&self, cost: usize) -> Option<OwnedSemaphorePermit> {
        let cost = cost.min(IN_FLIGHT_COST_MAX as usize) as u32;
        Arc::clone(&self.0).acquire_many_owned(cost).await.ok()
    }
}

/// Returns the cost of a request that counts towards the limit. Requests for locks do not: one that waits for another
/// transaction would hold up that one's commit.
pub(crate) fn limited_cost(request: &Request) -> Option<usize> {
    let Request::TxnWrite(write @ (Write::Prewrite(_) | Write::Commit { .. })) = request else {
        return None;
    };
    Some(cost_of(write)).filter(|cost| *cost >= LARGE_COST)
}

/// Whether a request is a transaction's scan, or has many keys or bytes.
pub(crate) fn is_large(request: &Request) -> bool {
    match request {
        Request::TxnRead(Read::Scan { .. }) => true,
        Request::TxnRead(Read::BatchGet { keys, .. }) => keys.len() * KEY_COST >= LARGE_COST,
        Request::TxnWrite(write) => cost_of(write) >= LARGE_COST,
        _ => false,
    }
}

fn cost_of(write: &Write) -> usize {
    match write {
        Write::Prewrite(prewrite) => prewrite.mutations.len() * KEY_COST + write.bytes(),
        Write::PessimisticLock(lock) => lock.keys.len() * KEY_COST,
        Write::Commit { keys, .. }
        | Write::Rollback { keys, .. }
        | Write::PessimisticRollback { keys, .. } => keys.len() * KEY_COST,
        _ => 0,
    }
}
