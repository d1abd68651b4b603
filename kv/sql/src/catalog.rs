//! Databases, tables, views and users: [`Catalog`]. It is stored in the cluster, as the rows are.
//!
//! ```text
//!  "m_version"              -> counter that every change raises; also the source of table ids
//!  "m_history"              -> its [`History`] as MessagePack; it is ignored if it cannot be decoded
//!  "m_object/" kind "/" id  -> an [`Object`] as JSON
//!  "m_next/" counter id     -> the next value of AUTO_INCREMENT, or the next handle
//!  "m_floor/" counter id    -> an explicit value of AUTO_INCREMENT, up to which none may be generated
//!  "m_owner/" table id         never has a value: the server that alters the table holds its lock
//!  "m_lock/" name           -> the lease of the session that has called GET_LOCK: its id, and two timestamps
//!  "m_queue/" name             never has a value: the sessions that wait for that lease queue for its lock
//!  "m_stats/" table id      -> its [`Statistics`] as MessagePack; they are ignored if they cannot be decoded
//!  "m_stats"                -> timestamp of their last change
//!  "m_stats_history"        -> their [`History`], with those timestamps as its versions
//!  "m_writer"               -> the state of the write lease as JSON
//! ```
//!
//! `tinykv restore` knows these keys too, and the fields of a table that name it and its keys.

mod check;
mod foreign_key;
mod history;
mod references;
mod statistics;
mod table;
mod user;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use client::Timestamp;
use serde::{Deserialize, Serialize};

use crate::datum::Collation;
use crate::error::{Error, Result, bail, error};

pub(crate) use foreign_key::{Action, ForeignKey};
pub(crate) use history::{HISTORY_KEY, History};
pub(crate) use references::{Link, Parent, References};
pub(crate) use statistics::{AllStatistics, Distribution, Sizes, Statistics};
pub(crate) use table::{Check, Column, Generated, Index, IndexState, Limits, PartStyle, Table};
pub(crate) use user::{AccountName, Level, Password, Privilege, User};

pub(crate) const VERSION_KEY: Bytes = Bytes::from_static(b"m_version");
pub(crate) const WRITER_KEY: Bytes = Bytes::from_static(b"m_writer");
const FLOOR_PREFIX: &str = "m_floor/";
pub(crate) const OBJECT_PREFIX: &str = "m_object/";
const TABLE_PREFIX: &str = "m_object/table/";

/// The user that a new cluster has.
pub(crate) const ROOT: &str = "root";

/// The database whose tables describe the others.
pub(crate) const INFORMATION_SCHEMA: &str = "information_schema";

/// The objects of a cluster at one version. It shares the kinds that have not changed with the version before.
#[derive(Clone, Debug, Default)]
pub(crate) struct Catalog {
    /// 0 until the first server has started.
    pub(crate) version: u64,
    pub(crate) history: History,
    /// The default collation of each database.
    pub(crate) databases: Arc<BTreeMap<String, Collation>>,
    pub(crate) tables: Arc<Tables>,
    pub(crate) views: Arc<BTreeMap<Name, View>>,
    pub(crate) users: Arc<BTreeMap<String, User>>,
    /// Prefixes of dropped tables and indexes whose keys are still to be deleted.
    pub(crate) garbage: Arc<BTreeSet<Vec<u8>>>,
    /// `None` in a cluster from version 0.1.0, whose servers would not respect a claim.
    pub(crate) lessee: Option<Lessee>,
    /// Derived from the tables when it is first needed.
    references: OnceLock<Arc<References>>,
}

/// Full name of a table or a view. Case matters, as in MySQL on Linux.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Name {
    pub(crate) database: String,
    pub(crate) table: String,
}

/// Tables by their names.
pub(crate) type Tables = BTreeMap<Name, Arc<Table>>;

/// A stored query.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct View {
    pub(crate) name: Name,
    pub(crate) columns: Vec<Column>,
    pub(crate) query: String,
    /// The user with whose privileges the query runs.
    pub(crate) definer: String,
    #[serde(default)]
    pub(crate) definer_id: u64,
    /// Whether `DEFINER` has named `localhost`, which a dump should show again. Any host means the account of the name.
    #[serde(default)]
    pub(crate) has_local_definer: bool,
    /// Whether the query runs with the privileges of its reader instead.
    #[serde(default)]
    pub(crate) is_invoker: bool,
    /// The database of the tables that the query names without one.
    pub(crate) default_database: Option<String>,
    /// The collation of its literals.
    #[serde(default)]
    pub(crate) collation: Collation,
    /// The columns that its tables had when `*` and `NATURAL` in the query were spelled out. `None` in a view of
    /// version 0.1.0, until the next change of a schema does that.
    pub(crate) sources: Option<Vec<(Name, Vec<String>)>>,
}

/// An entry of the catalog.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Object {
    Database(String, Collation),
    Table(Arc<Table>),
    View(View),
    User(User),
    Garbage(Vec<u8>),
    Lessee(Lessee),
}

/// The servers that may take a lease on the catalog.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Lessee {
    Any,
    /// From this timestamp on, only the server that has made the claim.
    Claimant(Timestamp),
}

impl Object {
    pub(crate) fn key(&self) -> Bytes {
        match self {
            Object::Database(name, _) => database_key(name),
            Object::Table(table) => format!("{TABLE_PREFIX}{}", table.id).into(),
            Object::View(view) => view_key(&view.name),
            Object::User(user) => user_key(&user.name),
            Object::Garbage(prefix) => garbage_key(prefix),
            Object::Lessee(_) => format!("{OBJECT_PREFIX}lessee").into(),
        }
    }

    pub(crate) fn encode(&self) -> Bytes {
        serde_json::to_vec(self).expect("objects contain no maps").into()
    }
}

impl Catalog {
    /// Decodes the objects of a version. Tables that have not changed since `older` are shared with it.
    pub(crate) fn decode(
        (version, history): (u64, History),
        objects: impl Iterator<Item = Bytes>,
        older: &Catalog,
    ) -> Result<Catalog> {
        let known: BTreeMap<&Bytes, &Arc<Table>> =
            older.tables.values().map(|it| (&it.stored, it)).collect();
        let mut catalog = Catalog { version, history, ..Catalog::default() };
        for stored in objects {
            match known.get(&stored) {
                Some(table) => insert(&mut catalog.tables, table.name.clone(), Arc::clone(table)),
                // A slice would keep all of its response in memory.
                None => catalog.add(Bytes::copy_from_slice(&stored))?,
            }
        }
        Ok(catalog)
    }

    /// Returns the catalog of a later version, in which only these keys have other values.
    pub(crate) fn patched(
        &self,
        (version, history): (u64, History),
        changed: BTreeMap<Bytes, Option<Bytes>>,
    ) -> Result<Catalog> {
        let mut catalog = Catalog { version, history, ..self.clone() };
        let has_kind = |kind: &str| {
            let prefix = format!("{OBJECT_PREFIX}{kind}/");
            changed.keys().any(|it| it.starts_with(prefix.as_bytes()))
        };
        let stays = |key: Bytes| !changed.contains_key(&key);
        if has_kind("table") {
            let table_id =
                |key: &Bytes| str::from_utf8(key).ok()?.strip_prefix(TABLE_PREFIX)?.parse().ok();
            let ids: BTreeSet<u64> = changed.keys().filter_map(table_id).collect();
            Arc::make_mut(&mut catalog.tables).retain(|_, table| !ids.contains(&table.id));
            catalog.references = OnceLock::new();
        }
        if has_kind("database") {
            Arc::make_mut(&mut catalog.databases).retain(|name, _| stays(database_key(name)));
        }
        if has_kind("view") {
            Arc::make_mut(&mut catalog.views).retain(|name, _| stays(view_key(name)));
        }
        if has_kind("user") {
            Arc::make_mut(&mut catalog.users).retain(|name, _| stays(user_key(name)));
        }
        if has_kind("garbage") {
            Arc::make_mut(&mut catalog.garbage).retain(|prefix| stays(garbage_key(prefix)));
        }
        for stored in changed.into_values().flatten() {
            catalog.add(Bytes::copy_from_slice(&stored))?;
        }
        Ok(catalog)
    }

    /// Returns the foreign keys between its tables.
    pub(crate) fn references(&self) -> &Arc<References> {
        self.references.get_or_init(|| Arc::new(References::new(&self.tables)))
    }

    fn add(&mut self, stored: Bytes) -> Result<()> {
        match serde_json::from_slice(&stored).map_err(|_| Error::corrupt("the catalog"))? {
            Object::Database(name, collation) => insert(&mut self.databases, name, collation),
            Object::Table(mut table) => {
                Arc::make_mut(&mut table).stored = stored;
                insert(&mut self.tables, table.name.clone(), table);
            }
            Object::View(view) => insert(&mut self.views, view.name.clone(), view),
            Object::User(user) => insert(&mut self.users, user.name.clone(), user),
            Object::Garbage(prefix) => drop(Arc::make_mut(&mut self.garbage).insert(prefix)),
            Object::Lessee(lessee) => self.lessee = Some(lessee),
        }
        Ok(())
    }

    pub(crate) fn table(&self, name: &Name) -> Result<&Arc<Table>> {
        if self.views.contains_key(name) {
            bail!(WrongObject, "'{name}' is not BASE TABLE");
        }
        self.tables.get(name).ok_or_else(|| error!(UnknownTable, "Table '{name}' doesn't exist"))
    }

    /// Returns the default collation of a database.
    pub(crate) fn database(&self, name: &str) -> Result<Collation> {
        self.databases
            .get(name)
            .copied()
            .ok_or_else(|| error!(UnknownDatabase, "Unknown database '{name}'"))
    }

    pub(crate) fn user(&self, account: &AccountName) -> Result<&User> {
        let user = self.users.get(&account.name).filter(|it| it.is_local == account.is_local);
        user.ok_or_else(|| error!(UserOperation, "User {account} does not exist"))
    }

    /// Returns the account of a session or a view, unless it was dropped. Another of its name is not the same.
    pub(crate) fn same_user(&self, name: &str, id: u64) -> Option<&User> {
        self.users.get(name).filter(|it| it.id == id)
    }

    /// Whether a table or a view has the name.
    pub(crate) fn contains(&self, name: &Name) -> bool {
        self.tables.contains_key(name) || self.views.contains_key(name)
    }

    /// Whether a table still has this definition.
    pub(crate) fn is_current(&self, table: &Table) -> bool {
        self.tables.get(&table.name).is_some_and(|it| it.stored == table.stored)
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.database, self.table)
    }
}

/// Returns a name in backticks.
pub(crate) fn quote_name(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

fn insert<K: Clone + Ord, V: Clone>(map: &mut Arc<BTreeMap<K, V>>, key: K, value: V) {
    Arc::make_mut(map).insert(key, value);
}

fn database_key(name: &str) -> Bytes {
    format!("{OBJECT_PREFIX}database/{name}").into()
}

fn view_key(name: &Name) -> Bytes {
    format!("{OBJECT_PREFIX}view/{}.{}", quote_name(&name.database), quote_name(&name.table)).into()
}

fn user_key(name: &str) -> Bytes {
    format!("{OBJECT_PREFIX}user/{name}").into()
}

fn garbage_key(prefix: &[u8]) -> Bytes {
    format!("{OBJECT_PREFIX}garbage/{}", hex::encode(prefix)).into()
}

pub(crate) fn counter_key(counter: u64) -> Bytes {
    format!("m_next/{counter}").into()
}

pub(crate) fn floor_key(counter: u64) -> Bytes {
    format!("{FLOOR_PREFIX}{counter}").into()
}

pub(crate) fn is_floor_key(key: &[u8]) -> bool {
    key.starts_with(FLOOR_PREFIX.as_bytes())
}

pub(crate) fn owner_key(table: u64) -> Bytes {
    format!("m_owner/{table}").into()
}

/// Returns the keys of a named lock: that of its lease, and that of its queue.
pub(crate) fn named_lock_keys(name: &str) -> (Bytes, Bytes) {
    (format!("m_lock/{name}").into(), format!("m_queue/{name}").into())
}

/// Decodes a counter, which is stored in decimal digits and is 0 if absent.
pub(crate) fn decode_counter(stored: Option<Bytes>) -> Result<u64> {
    stored.map_or(Ok(0), |it| serde_json::from_slice(&it).map_err(|_| Error::corrupt("a counter")))
}
