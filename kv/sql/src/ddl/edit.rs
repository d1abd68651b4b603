//! Transactions on the catalog: [`Editor`].

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

use crate::catalog::{self, Catalog, Lessee, Level, Object, Password, Privilege, Table, User};
use crate::codec::key;
use crate::datum::Collation;
use crate::error::{Error, Kind, Result, bail, error};
use crate::store::{Interrupt, Store, Txn, TxnOptions};

/// Runs the transactions of a schema change.
pub(crate) struct Editor<'a> {
    pub(crate) store: &'a Arc<Store>,
    pub(crate) options: TxnOptions,
}

/// The writes of one change.
pub(super) struct Edit<'a> {
    pub(super) txn: &'a mut Txn,
    version: u64,
    /// The keys of the objects that it has written.
    objects: BTreeSet<Bytes>,
    /// Whether servers with an older catalog would act wrongly.
    is_disruptive: bool,
}

impl Editor<'_> {
    /// Returns an editor that `KILL` does not stop, for what must follow a step that is committed.
    pub(super) fn unstoppable(&self) -> Self {
        let options = TxnOptions { interrupt: Interrupt::default(), ..self.options.clone() };
        Editor { store: self.store, options }
    }

    /// Creates the user `root` and the database `test`, unless another server has done so.
    pub(crate) fn bootstrap(&self, root_password: &str) -> Result<()> {
        self.change(|catalog, edit| {
            if catalog.version > 0 {
                return Ok(());
            }
            let (grants, password) =
                (Privilege::ALL.map(|it| (Level::Global, it)).into(), Password::new(root_password));
            edit.add(&Object::User(User {
                id: 0,
                name: catalog::ROOT.to_owned(),
                is_local: false,
                password,
                grants,
            }))?;
            edit.add(&Object::Lessee(Lessee::Any))?;
            edit.add(&Object::Database("test".to_owned(), Collation::default()))
        })
    }

    /// Changes the newest catalog. When it returns, all servers act on the change.
    pub(super) fn change<T>(
        &self,
        mut change: impl FnMut(&Catalog, &mut Edit<'_>) -> Result<T>,
    ) -> Result<T> {
        let (result, is_disruptive, lessee) = self.store.transact(&self.options, |txn| {
            let (catalog, mark) = (self.store.catalog_at(txn.read_ts)?, txn.mark());
            let mut edit = Edit {
                txn,
                version: catalog.version,
                objects: BTreeSet::new(),
                is_disruptive: false,
            };
            let result = change(&catalog, &mut edit)?;
            let lessee = edit
                .is_disruptive
                .then(|| self.store.claim_lease(&catalog, edit.txn.read_ts))
                .flatten();
            if let Some(new) = lessee.filter(|it| Some(*it) != catalog.lessee) {
                edit.add(&Object::Lessee(new))?;
            }
            if edit.txn.mark() > mark {
                let version = edit.version.max(catalog.version + 1);
                edit.txn.set(catalog::VERSION_KEY, Some(version.to_string().into()))?;
                let history = catalog.history.extended(version, edit.txn.read_ts, edit.objects);
                edit.txn.set(catalog::HISTORY_KEY, Some(history))?;
            }
            Ok((result, edit.is_disruptive, lessee))
        })?;
        if is_disruptive {
            let unknown = |cause: Error| {
                error!(Undetermined, "The change may have taken effect: {}", cause.message)
            };
            self.store.outlast_leases(lessee).map_err(unknown)?;
        }
        Ok(result)
    }

    /// Applies one step of a schema change, unless the table was changed concurrently. Returns the new definition.
    pub(super) fn step(
        &self,
        old: &Table,
        mut change: impl FnMut(&mut Table, &Catalog, &mut Edit<'_>) -> Result<()>,
    ) -> Result<Arc<Table>> {
        self.change(|catalog, edit| {
            if !catalog.is_current(old) {
                bail!(
                    TableRebuilt,
                    "Table '{}' was changed by another statement meanwhile",
                    old.name
                );
            }
            let mut new = old.clone();
            change(&mut new, catalog, edit)?;
            let object = Object::Table(Arc::new(new.clone()));
            // Writers that find a table frozen look at the catalog again, so thawing needs no wait.
            if old.is_frozen && !new.is_frozen {
                edit.add(&object)
            } else {
                edit.replace(&object)
            }?;
            Ok(Arc::new(Table { stored: object.encode(), ..new }))
        })
    }

    /// Becomes the only one who alters a table, until the transaction is dropped or this server dies.
    pub(super) fn own(&self, table: u64) -> Result<Txn> {
        let mut txn =
            Txn::begin(self.store, TxnOptions { is_optimistic: false, ..self.options.clone() })?;
        txn.write(|txn| txn.lock(catalog::owner_key(table))).map(|()| txn)
    }

    /// The same, unless another one keeps the table for longer than locks are waited for.
    pub(super) fn try_own(&self, table: u64) -> Result<Option<Txn>> {
        match self.own(table) {
            Err(error) if error.kind == Kind::LockTimeout => Ok(None),
            result => result.map(Some),
        }
    }
}

impl Edit<'_> {
    /// Returns an id that no table or counter has ever had.
    pub(super) fn new_id(&mut self) -> u64 {
        self.version += 1;
        self.version
    }

    pub(super) fn add(&mut self, object: &Object) -> Result<()> {
        self.write(object.key(), Some(object.encode()))
    }

    pub(super) fn replace(&mut self, object: &Object) -> Result<()> {
        self.is_disruptive = true;
        self.add(object)
    }

    pub(super) fn remove(&mut self, object: &Object) -> Result<()> {
        self.is_disruptive |= !matches!(object, Object::Garbage(_));
        self.write(object.key(), None)
    }

    fn write(&mut self, key: Bytes, value: Option<Bytes>) -> Result<()> {
        self.objects.insert(key.clone());
        self.txn.set(key, value)
    }

    /// Leaves the keys with a table id to the cleanup.
    pub(super) fn discard(&mut self, table: u64) -> Result<()> {
        self.add(&Object::Garbage(key::table_prefix(table)))
    }

    pub(super) fn drop_table(&mut self, table: &Arc<Table>) -> Result<()> {
        table.copy_id.into_iter().chain([table.id]).try_for_each(|id| self.discard(id))?;
        self.txn.set(catalog::counter_key(table.counter_id), None)?;
        self.txn.set(catalog::floor_key(table.counter_id), None)?;
        self.remove(&Object::Table(table.clone()))
    }
}
