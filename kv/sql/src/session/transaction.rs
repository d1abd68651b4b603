//! Which transaction a statement runs in, and the statements that begin and end one.

use std::time::{Duration, Instant};

use super::Session;
use crate::error::{Error, Kind, Result, bail, error};
use crate::store::{Isolation, Txn, TxnOptions};
use crate::syntax::ast::{Control, Locking, TableName};

/// Pause between attempts to write a table that is being altered.
const FROZEN_PAUSE: Duration = Duration::from_millis(20);

/// Maximum number of savepoints of a transaction.
const SAVEPOINTS_MAX: usize = 65_536;

/// The kind of row access that a statement needs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    Read,
    Lock(Locking),
    Write,
}

impl Session {
    pub(super) fn control(&mut self, control: &Control) -> Result<()> {
        match control {
            Control::Begin { is_optimistic, is_read_only, has_snapshot } => {
                self.has_skipped_locks = false;
                self.commit()?;
                let options = self.begin(*is_optimistic, *is_read_only);
                self.txn = Some(match *has_snapshot || options.is_optimistic {
                    true => Txn::with_snapshot(&self.instance.store, options)?,
                    false => Txn::deferred(&self.instance.store, options),
                });
            }
            Control::Commit | Control::Rollback if self.has_table_locks => {}
            // They also end a transaction that `SET TRANSACTION` has only prepared.
            Control::Commit | Control::Rollback if self.txn.is_none() => {
                self.next_transaction = None
            }
            Control::Commit => self.commit()?,
            Control::Rollback => drop(self.take_transaction()),
            Control::Savepoint(name) => {
                self.begin_implicitly();
                self.savepoints.retain(|(other, _)| !other.eq_ignore_ascii_case(name));
                if self.savepoints.len() == SAVEPOINTS_MAX || name.len() > 256 {
                    bail!(TransactionTooLarge, "Too many savepoints, or too long a name");
                }
                let mark = |txn: &Txn| txn.has_started().then(|| txn.mark());
                self.savepoints.extend(self.txn.as_ref().map(|txn| (name.clone(), mark(txn))));
            }
            Control::Release(name) => self.savepoints.truncate(self.savepoint(name)?),
            Control::RollbackTo(name) => {
                let at = self.savepoint(name)?;
                self.savepoints.truncate(at + 1);
                match (&mut self.txn, self.savepoints[at].1) {
                    (Some(txn), Some(mark)) => txn.undo_to(mark),
                    // As in InnoDB, its snapshot and its locks go too.
                    (Some(txn), None) => *txn = Txn::deferred(&txn.store, txn.options.clone()),
                    (None, _) => {}
                }
            }
        }
        Ok(())
    }

    /// Tables that are locked for reading do not change for the session, which a snapshot achieves without making
    /// writers wait.
    pub(super) fn lock_tables(&mut self, names: &[TableName], is_read_only: bool) -> Result<()> {
        if !is_read_only {
            // Dumps switch the checks off, and lock tables only to be loaded faster.
            if self.settings().checks_foreign_keys {
                return Err(Error::unsupported("LOCK TABLES ... WRITE; use a transaction"));
            }
            self.warnings.push(Error::unsupported("LOCK TABLES ... WRITE; it was skipped"));
            self.has_skipped_locks = true;
            return self.commit();
        }
        let catalog = self.instance.store.current_catalog()?;
        names.iter().try_for_each(|it| self.visible(&catalog, it).map(drop))?;
        self.commit()?;
        let options =
            TxnOptions { isolation: Isolation::RepeatableRead, ..self.take_options(true) };
        self.txn = Some(Txn::with_snapshot(&self.instance.store, options)?);
        (self.is_read_only, self.has_table_locks) = (true, true);
        Ok(())
    }

    /// Ends `LOCK TABLES`, which commits.
    pub(super) fn unlock_tables(&mut self) -> Result<()> {
        let has_skipped = std::mem::take(&mut self.has_skipped_locks);
        if self.has_table_locks {
            self.take_transaction();
        }
        if has_skipped { self.commit() } else { Ok(()) }
    }

    pub(super) fn commit(&mut self) -> Result<()> {
        let Some(mut txn) = self.take_transaction() else { return Ok(()) };
        txn.options.lock_wait = self.settings().lock_wait;
        txn.options.local.clone_from(&self.local_rows);
        txn.commit()
    }

    /// Commits implicitly, for a statement that keeps the snapshot of `LOCK TABLES`.
    pub(super) fn commit_unless_locked(&mut self) -> Result<()> {
        if self.has_table_locks { Ok(()) } else { self.commit() }
    }

    pub(super) fn take_transaction(&mut self) -> Option<Txn> {
        self.savepoints.clear();
        self.has_table_locks = false;
        self.txn.take()
    }

    pub(super) fn check_writable(&self) -> Result<()> {
        if if self.txn.is_some() { self.is_read_only } else { self.next_is_read_only() } {
            bail!(ReadOnlyTransaction, "Cannot execute statement in a READ ONLY transaction.");
        }
        Ok(())
    }

    /// Runs a statement in the open transaction, or in one of its own. Unless it only reads, `body` may be called
    /// several times.
    pub(super) fn in_transaction<T>(
        &mut self,
        access: Access,
        mut body: impl FnMut(&Session, &mut Txn) -> Result<T>,
    ) -> Result<T> {
        self.begin_implicitly();
        if access != Access::Read {
            self.check_writable()?;
        }
        let (mut options, start) = (self.take_options(access == Access::Write), Instant::now());
        if access == Access::Lock(Locking::NoWait) {
            options.lock_wait = Duration::ZERO;
        }
        loop {
            let error = match self.attempt(access, &options, &mut body) {
                Ok(value) => return Ok(value),
                Err(error) => error,
            };
            match error.kind {
                Kind::TableFrozen if start.elapsed() < self.settings().table_wait => {
                    self.instance.store.sleep(FROZEN_PAUSE, &options.interrupt)?;
                    self.instance.store.current_catalog()?;
                }
                // The table was replaced just after the snapshot was taken.
                Kind::TableRebuilt if self.txn.is_none() => {}
                Kind::LockTimeout if access == Access::Lock(Locking::NoWait) => {
                    bail!(
                        LockNowait,
                        "Statement aborted because lock(s) could not be acquired immediately and NOWAIT is set."
                    )
                }
                _ => return Err(error),
            }
        }
    }

    fn attempt<T>(
        &mut self,
        access: Access,
        options: &TxnOptions,
        body: &mut impl FnMut(&Session, &mut Txn) -> Result<T>,
    ) -> Result<T> {
        let (open, store) = (self.txn.take(), &self.instance.store);
        let body = |txn: &mut Txn| body(self, txn);
        let Some(mut txn) = open else {
            return if access == Access::Read {
                Txn::begin(store, options.clone())?.read(body)
            } else {
                store.autocommit(options, body)
            };
        };
        txn.options.lock_wait = options.lock_wait;
        txn.options.local.clone_from(&options.local);
        let result = if access == Access::Read { txn.read(body) } else { txn.write(body) };
        self.txn = Some(txn);
        if result.as_ref().is_err_and(|it| it.is_conflict()) {
            self.take_transaction();
        }
        result
    }

    pub(super) fn begin_implicitly(&mut self) {
        if self.txn.is_none() && !self.settings().is_autocommit {
            let options = self.begin(None, None);
            self.txn = Some(Txn::deferred(&self.instance.store, options));
        }
    }

    /// Sets the access mode of a new transaction, and returns its options.
    fn begin(&mut self, is_optimistic: Option<bool>, is_read_only: Option<bool>) -> TxnOptions {
        self.is_read_only = is_read_only.unwrap_or_else(|| self.next_is_read_only());
        self.take_options(is_optimistic.unwrap_or_else(|| self.settings().is_optimistic))
    }

    fn next_is_read_only(&self) -> bool {
        self.next_transaction.as_deref().unwrap_or(&self.variables).settings().is_read_only
    }

    /// Returns the options of a new transaction, and forgets those that were set for it alone.
    pub(super) fn take_options(&mut self, is_optimistic: bool) -> TxnOptions {
        TxnOptions {
            isolation: self
                .next_transaction
                .take()
                .as_deref()
                .unwrap_or(&self.variables)
                .settings()
                .isolation,
            is_optimistic,
            lock_wait: self.settings().lock_wait,
            bytes_max: self.instance.options.txn_bytes_max,
            interrupt: self.process.interrupt.clone(),
            local: self.local_rows.clone(),
        }
    }

    fn savepoint(&self, name: &str) -> Result<usize> {
        let found = self.savepoints.iter().position(|(other, _)| other.eq_ignore_ascii_case(name));
        found.ok_or_else(|| error!(DoesNotExist, "SAVEPOINT {name} does not exist"))
    }
}
