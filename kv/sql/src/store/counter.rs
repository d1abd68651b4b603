//! Counters for `AUTO_INCREMENT` and for handles. A server reserves a batch of values in a transaction of its own, so
//! values are unique, but ascend only within one server.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;

use super::txn::{Isolation, Txn, TxnOptions};
use crate::catalog::{counter_key, decode_counter};
use crate::datum::Type;
use crate::error::{Error, Kind, Result, error};

/// Maximum number of values that are reserved at once.
const BATCH_MAX: i128 = 4000;

/// The values that this server has left, by counter.
pub(super) type Batches = Mutex<HashMap<u64, Arc<Mutex<Range<i128>>>>>;

impl Txn {
    /// Takes `count` consecutive values above `floor` for a column of a type, and returns the first one.
    pub(crate) fn allocate(
        &self,
        counter: u64,
        ty: &Type,
        floor: i128,
        count: usize,
    ) -> Result<i128> {
        let batch = self.store.counters.lock().entry(counter).or_default().clone();
        let (mut batch, count) = (batch.lock(), count as i128);
        batch.start = batch.start.max(floor + 1);
        if batch.start + count > batch.end {
            // A restart loses the rest of a batch, which must not exhaust a narrow type.
            let spare = ty.range().map_or(0, |it| it.end() / 1000).min(BATCH_MAX - 1);
            let options = TxnOptions {
                isolation: Isolation::default(),
                is_optimistic: true,
                ..self.options.clone()
            };
            let reserved = self.store.transact(&options, |txn| {
                let next = i128::from(decode_counter(txn.get(&counter_key(counter))?)?);
                let start = if next == batch.end { batch.start } else { batch.start.max(next) };
                let end = (start + count + spare).min(u64::MAX.into());
                txn.set(counter_key(counter), Some(end.to_string().into()))?;
                Ok(start..end)
            });
            *batch = reserved.map_err(unreserved)?;
        }
        batch.start += count;
        Ok(batch.start - count)
    }
}

/// Whatever became of the reservation, the statement that needed it has had no effect.
fn unreserved(cause: Error) -> Error {
    match cause.kind {
        Kind::Undetermined => {
            error!(Unavailable, "The cluster did not confirm new values for AUTO_INCREMENT")
        }
        _ => cause,
    }
}
