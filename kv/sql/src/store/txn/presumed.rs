//! New keys that an autocommit `INSERT` presumes absent instead of reading them: [`Txn::presume_absent`].
//!
//! Its prewrite checks them, so the statement takes a single request. If one exists, or the statement fails for any other reason,
//! it runs again and reads them. So its error is the one that it would have had anyway.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use bytes::Bytes;

use super::{Txn, changed};
use crate::error::{Kind, Result};

/// Maximum number of keys that a statement presumes.
const KEYS_MAX: usize = 1 << 15;

/// Number of inserts that read their keys after one has presumed in vain, which costs two rounds of raft.
const DOUBTED_INSERTS: u32 = 32;

/// Keeps a server from presuming while its inserts often fail.
#[derive(Default)]
pub(in crate::store) struct Doubt(AtomicU32);

impl Doubt {
    pub(super) fn raise(&self) {
        self.0.store(DOUBTED_INSERTS, Relaxed);
    }

    /// Whether the next insert has to read its keys.
    fn remains(&self) -> bool {
        self.0.try_update(Relaxed, Relaxed, |left| left.checked_sub(1)).is_ok()
    }
}

impl Txn {
    /// Does what [`Txn::prefetch`] does for a statement that writes all its claims or fails, and reads them only if it must.
    pub(crate) fn presume_absent(&mut self, claims: Vec<Bytes>, others: Vec<Bytes>) -> Result<()> {
        // The mistake of a guest would void the statements of its whole group.
        let is_host = self.sharing.as_ref().is_some_and(|it| !it.is_guest);
        let fits = self.presumed.len() + claims.len() <= KEYS_MAX;
        if !(is_host && self.options.is_optimistic && fits) || self.store.doubt.remains() {
            return self.prefetch(claims, others);
        }
        self.begin_batch(&claims)?;
        self.prefetch_more(&others)?;
        claims.iter().for_each(|key| self.prefetched.insert(key.clone(), None));
        self.presumed.extend(claims);
        Ok(())
    }

    /// Turns the error of a statement that has presumed keys into a conflict: one of them may be the real cause.
    pub(super) fn check_presumed<T>(&self, result: Result<T>) -> Result<T> {
        result.map_err(|error| match error.kind {
            Kind::Interrupted | Kind::OutOfMemory | Kind::Unavailable => error,
            _ if self.presumed.is_empty() => error,
            _ => changed(),
        })
    }
}
