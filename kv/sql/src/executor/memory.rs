//! Accounting of the memory of a statement: [`Reservation`].

use std::cell::Cell;
use std::rc::Rc;

use crate::datum::Value;
use crate::error::{Result, bail};

/// Approximate overhead of a row or a key in a collection, in bytes.
const ELEMENT_BYTES: usize = 48;

/// A share of a statement's memory. It is given back when dropped.
pub(super) struct Reservation {
    /// Bytes of all reservations of the statement.
    total: Rc<Cell<usize>>,
    limit: usize,
    own: usize,
}

impl Reservation {
    pub(super) fn new(limit: usize) -> Reservation {
        Reservation { total: Rc::default(), limit, own: 0 }
    }

    /// Returns an empty reservation of the same statement.
    pub(super) fn sibling(&self) -> Reservation {
        Reservation { total: self.total.clone(), limit: self.limit, own: 0 }
    }

    /// Whether it has used up a share of the limit, or is a notable part of a statement that is near the limit.
    pub(super) fn is_beyond(&self, share: usize) -> bool {
        self.own > self.limit / share
            || self.total.get() > self.limit / 4 * 3 && self.own > self.limit / 64
    }

    /// Fails unless `bytes` more bytes fit within the limit.
    pub(super) fn check(&self, bytes: usize) -> Result<()> {
        if self.total.get() + bytes > self.limit {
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
        self.total.update(|total| total + bytes + ELEMENT_BYTES);
        self.check(0)
    }

    pub(super) fn add_row(&mut self, row: &[Value]) -> Result<()> {
        self.add(row.iter().map(Value::memory_bytes).sum())
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.total.update(|total| total - self.own);
    }
}
