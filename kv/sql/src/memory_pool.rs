//! The memory that all statements and transactions of a server share: [`MemoryPool`].
//!
//! A holder spills once it has more than is still free. So one alone gets half of the pool, each of `n` equal ones
//! gets `1 / (n + 1)` of it, and a newcomer always finds room. Nobody waits for memory or is refused it: what cannot spill only leaves
//! less to the others.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Default size of a pool, in bytes.
pub(crate) const DEFAULT_BYTES: usize = 1 << 30;

/// Bytes that a holder may keep whatever the others have. Smaller runs would take more memory to merge than they save.
pub(crate) const ASSURED_BYTES: usize = 1 << 20;

/// The pool counts loans in whole multiples of this, so small statements never touch the shared counter.
const STEP_BYTES: usize = 64 << 10;

#[derive(Debug)]
pub(crate) struct MemoryPool {
    size: AtomicUsize,
    lent: AtomicUsize,
}

/// The part of a pool that one holder uses. It is given back when dropped.
#[derive(Debug)]
pub(crate) struct Loan {
    pool: Arc<MemoryPool>,
    bytes: usize,
}

impl Default for MemoryPool {
    fn default() -> MemoryPool {
        MemoryPool { size: DEFAULT_BYTES.into(), lent: 0.into() }
    }
}

impl MemoryPool {
    pub(crate) fn resize(&self, bytes: usize) {
        self.size.store(bytes, Ordering::Relaxed);
    }

    pub(crate) fn lent_bytes(&self) -> usize {
        self.lent.load(Ordering::Relaxed)
    }

    /// Returns an empty loan.
    pub(crate) fn loan(self: &Arc<Self>) -> Loan {
        Loan { pool: self.clone(), bytes: 0 }
    }

    /// Whether a holder of this many bytes should spill them.
    pub(crate) fn wants_back(&self, bytes: usize) -> bool {
        bytes > self.size.load(Ordering::Relaxed).saturating_sub(self.lent_bytes())
    }
}

impl Loan {
    pub(crate) fn pool(&self) -> &Arc<MemoryPool> {
        &self.pool
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn resize(&mut self, bytes: usize) {
        let [before, after] = [self.bytes, bytes].map(|it| it - it % STEP_BYTES);
        if after != before {
            // It wraps around, so this also subtracts.
            self.pool.lent.fetch_add(after.wrapping_sub(before), Ordering::Relaxed);
        }
        self.bytes = bytes;
    }
}

impl Drop for Loan {
    fn drop(&mut self) {
        self.resize(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lets some holders grow in turn, until each should spill.
    fn grow(pool: &Arc<MemoryPool>, count: usize) -> Vec<Loan> {
        let mut loans: Vec<_> = (0..count).map(|_| pool.loan()).collect();
        while !loans.iter().all(|it| pool.wants_back(it.bytes)) {
            for loan in loans.iter_mut().filter(|it| !pool.wants_back(it.bytes)) {
                loan.resize(loan.bytes + STEP_BYTES);
            }
        }
        loans
    }

    #[test]
    fn holders_share_a_pool_and_leave_room_for_the_next() {
        let pool = Arc::<MemoryPool>::default();
        let mebibytes = |loans: &[Loan]| Vec::from_iter(loans.iter().map(|it| it.bytes >> 20));
        let first = grow(&pool, 1);
        assert_eq!(mebibytes(&first), [512]);
        let later = grow(&pool, 4);
        assert_eq!(mebibytes(&later), [102; 4]);
        drop((first, later));
        assert_eq!(pool.lent_bytes(), 0);
    }
}
