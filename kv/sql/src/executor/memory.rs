//! Accounting of the memory of a statement: [`Reservation`].

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use crate::datum::Value;
use crate::error::{Result, bail};
use crate::memory_pool::{ASSURED_BYTES, Loan, MemoryPool};

/// Approximate overhead of a row or a key in a collection, in bytes.
const ELEMENT_BYTES: usize = 48;

/// A share of a statement's memory. It is given back when dropped.
pub(super) struct Reservation {
    /// That of all reservations of the statement.
    loan: Rc<RefCell<Loan>>,
    limit: usize,
    own: usize,
}

impl Reservation {
    pub(super) fn new(pool: &Arc<MemoryPool>, limit: usize) -> Reservation {
        Reservation { loan: Rc::new(RefCell::new(pool.loan())), limit, own: 0 }
    }

    /// Returns an empty reservation of the same statement.
    pub(super) fn sibling(&self) -> Reservation {
        Reservation { loan: self.loan.clone(), limit: self.limit, own: 0 }
    }

    /// Returns the bytes of all reservations of the statement.
    fn total(&self) -> usize {
        self.loan.borrow().bytes()
    }

    /// Whether it should stop growing, for the sake of its own statement or of the others.
    pub(super) fn is_beyond(&self, share: usize) -> bool {
        self.fills(share) || self.crowds_server()
    }

    /// Whether it has used up a share of the limit, or is a notable part of a statement that is near the limit.
    pub(super) fn fills(&self, share: usize) -> bool {
        self.own > self.limit / share
            || self.total() > self.limit / 4 * 3 && self.own > self.limit / 64
    }

    /// Whether it has more than its part of the server's memory.
    pub(super) fn crowds_server(&self) -> bool {
        self.own > ASSURED_BYTES.min(self.limit / 64)
            && self.loan.borrow().pool().wants_back(self.own)
    }

    /// Fails unless `bytes` more bytes fit within the limit.
    pub(super) fn check(&self, bytes: usize) -> Result<()> {
        if self.total() + bytes > self.limit {
            bail!(
                OutOfMemory,
                "The statement needs more than {} bytes; add an index or a LIMIT, or raise --query-memory",
                self.limit
            );
        }
        Ok(())
    }

    /// Accounts for an element of a collection.
    pub(super) fn add(&mut self, bytes: usize) -> Result<()> {
        self.own += bytes + ELEMENT_BYTES;
        let total = self.total() + bytes + ELEMENT_BYTES;
        self.loan.borrow_mut().resize(total);
        self.check(0)
    }

    pub(super) fn add_row(&mut self, row: &[Value]) -> Result<()> {
        self.add(row.iter().map(Value::memory_bytes).sum())
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let total = self.total() - self.own;
        self.loan.borrow_mut().resize(total);
    }
}
