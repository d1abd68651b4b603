//! Bounds the records that locks leave on a key which is never written.
//!
//! A committed lock leaves a record without a value, and every read steps over all of them to the last write. A row that
//! serves as a mutex collects thousands before the safe point passes. So a share of the transactions write the value
//! of such a key again, which conflicts with others exactly as the lock does.

use bytes::Bytes;
use proto::txn::Op;

use super::Transaction;
use crate::error::Result;

/// One transaction in two to this power rewrites its keys.
const SHARE_BITS: u32 = 5;

/// Maximum number of keys that a transaction rewrites.
const KEYS_MAX: usize = 16;

/// Maximum bytes of a value that is rewritten.
const VALUE_BYTES_MAX: usize = 16 << 10;

impl Transaction {
    /// In one transaction of about 32, turns locks of unwritten keys into writes of their present values. Call it before
    /// the commit of transactions that lock the same keys again and again: it keeps reads of those keys fast.
    ///
    /// # Errors
    /// See [`Error`](crate::Error). The transaction is unchanged then.
    pub async fn rewrite_locked_keys(&mut self) -> Result<()> {
        let hash = self.start_ts().0.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        if hash.leading_zeros() < SHARE_BITS {
            return Ok(());
        }
        let unwritten = self.writes.iter().filter(|(_, it)| it.op == Op::Lock);
        let keys: Vec<Bytes> = unwritten.take(KEYS_MAX).map(|(key, _)| key.clone()).collect();
        if keys.is_empty() {
            return Ok(());
        }
        // A later version makes the commit fail. A read without a timestamp would pass an earlier commit in flight.
        let locked = self.snapshot.txns().snapshot(self.start_ts().max(self.for_update_ts));
        let values = Box::pin(locked.batch_get(keys.iter().cloned())).await?;
        for (key, value) in keys.into_iter().zip(values) {
            match value {
                Some(value) if value.len() > VALUE_BYTES_MAX => {}
                Some(value) => self.put(key, value),
                None => self.delete(key),
            }
        }
        Ok(())
    }
}
