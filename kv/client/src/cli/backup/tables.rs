//! SQL tables in a backup: [`Tables`]. `kv/sql/src/catalog.rs` describes their keys.
//!
//! Rows, indexes and the catalog fit together only as of one moment, so they are never written over others. A table
//! that is restored alone gets a new id: its rows are written where nobody looks, and one transaction then puts it
//! into the catalog, in the place of the table of that name.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use backup::{Key, Records, Space, Value};
use bytes::Bytes;
use serde_json::{Value as Json, json};
use tinykv_client::{Client, Error, Transaction};

const VERSION: &[u8] = b"m_version";
const OBJECTS: &str = "m_object/";
const COUNTERS: [&str; 2] = ["m_next/", "m_floor/"];

/// The prefixes of the keys that a SQL server can do without.
const BOOKKEEPING: [&str; 4] = ["m_history", "m_stats", "m_lock/", "m_writer"];

/// The counter of the handles of all rows without a primary key.
const HANDLES: &[u8] = b"m_next/0";

/// Bytes of `t` and a table id.
const PREFIX_BYTES: usize = 9;

/// Time after which no SQL server uses an earlier catalog.
const LEASE: Duration = Duration::from_millis(250);

/// Attempts of a change of the catalog that conflicts with others.
const ATTEMPTS: u32 = 10;

/// Whether a key belongs to the SQL server.
pub(super) fn is_sql(key: &Key) -> bool {
    is_content(key)
        || key.space == Space::Txn
            && BOOKKEEPING.iter().any(|it| key.bytes.starts_with(it.as_bytes()))
}

/// Whether it is the key whose change makes the SQL servers read the catalog.
pub(super) fn is_version(key: &Key) -> bool {
    key.space == Space::Txn && key.bytes == VERSION
}

/// Whether a key is a part of the catalog or of a table.
fn is_content(key: &Key) -> bool {
    let is_catalog =
        || [OBJECTS].iter().chain(&COUNTERS).any(|it| key.bytes.starts_with(it.as_bytes()));
    key.space == Space::Txn
        && (key.bytes == VERSION || is_catalog() || table_of(&key.bytes).is_some())
}

/// Whether a key holds a user of the SQL server.
pub(super) fn is_account(key: &Key) -> bool {
    key.space == Space::Txn
        && key.bytes.strip_prefix(OBJECTS.as_bytes()).is_some_and(|it| it.starts_with(b"user/"))
}

/// Whether writing a whole backup would mix its SQL data with other SQL data of the target. That is not so if the target
/// has a part of the backup, from an interrupted restore, or only what a SQL server creates at its first start.
pub(super) fn would_mix(backup: Records<'_>, target: Records<'_>) -> backup::Result<bool> {
    let only_sql = |record: &backup::Result<(Key, Value)>| {
        record.as_ref().map_or(true, |(key, _)| is_content(key))
    };
    let (mut has_sql, mut differs, mut differs_beyond_setup, mut is_unused) =
        (false, false, false, false);
    for aligned in
        backup::align(Box::new(backup.filter(only_sql)), Box::new(target.filter(only_sql)))
    {
        let (key, (ours, theirs)) = aligned?;
        has_sql |= ours.is_some();
        let is_foreign = theirs.is_some() && theirs != ours;
        differs |= is_foreign;
        differs_beyond_setup |= is_foreign && !is_setup(&key);
        // An interrupted restore leaves this version too.
        is_unused |= key.bytes == VERSION && theirs == Some(Value::Plain("1".into()));
    }
    Ok(has_sql && if is_unused { differs_beyond_setup } else { differs })
}

/// Whether a key is of a kind that a SQL server creates at its first start.
fn is_setup(key: &Key) -> bool {
    let is_initial = |name: &[u8]| name.starts_with(b"database/") || name == b"lessee";
    is_version(key)
        || is_account(key)
        || key.bytes.strip_prefix(OBJECTS.as_bytes()).is_some_and(is_initial)
}

/// The objects of a database, or one of its tables, from a backup.
pub(super) struct Tables {
    /// The keys and definitions of the database and its views.
    database: (Bytes, Bytes),
    views: Vec<(Bytes, Json)>,
    /// The definitions of the tables, by their ids in the backup.
    tables: BTreeMap<u64, Json>,
    /// All keys of the backup's catalog.
    catalog: BTreeMap<Bytes, Bytes>,
    /// The new id of each table, once it is reserved.
    ids: BTreeMap<u64, u64>,
    overwrites: bool,
}

impl Tables {
    /// Finds a database, or one table of it, in a backup.
    pub(super) fn find(
        records: Records<'_>,
        database: &str,
        table: Option<&str>,
        overwrites: bool,
    ) -> Result<Tables> {
        let mut catalog = BTreeMap::new();
        for record in records {
            match record? {
                (key, _) if key.space == Space::Txn && key.bytes[..] >= b"n"[..] => break,
                (key, Value::Plain(value)) if is_content(&key) => {
                    drop(catalog.insert(key.bytes, value))
                }
                _ => {}
            }
        }
        let key = Bytes::from(format!("{OBJECTS}database/{database}"));
        let stored = catalog
            .get(&key)
            .with_context(|| format!("the backup has no database `{database}`"))?;
        let (mut views, mut tables) = (Vec::new(), BTreeMap::new());
        for (key, object) in objects(&catalog)? {
            let is_chosen = |name: &Json| {
                name["database"] == database && table.is_none_or(|it| name["table"] == it)
            };
            if is_chosen(&object["table"]["name"]) {
                tables.insert(number(&object["table"]["id"])?, object["table"].clone());
            } else if is_chosen(&object["view"]["name"]) {
                views.push((key, object));
            }
        }
        if let Some(table) = table.filter(|_| tables.is_empty() && views.is_empty()) {
            bail!("the backup has no table `{table}` in the database `{database}`");
        }
        let database = (key, stored.clone());
        Ok(Tables { database, views, tables, catalog, ids: BTreeMap::new(), overwrites })
    }

    /// Takes ids for the tables from the cluster.
    pub(super) async fn reserve(&mut self, client: &Client) -> Result<()> {
        let count = self.tables.len() as u64;
        let before =
            change(client, count, async |txn| self.remove_namesakes(txn).await.map(drop)).await?;
        self.ids = self.tables.keys().copied().zip(before + 1..).collect();
        Ok(())
    }

    /// Returns the new key of a row or an index entry; `None` for all other keys.
    pub(super) fn moved(&self, key: &Key) -> Option<Key> {
        let id = self.ids.get(&table_of(&key.bytes).filter(|_| key.space == Space::Txn)?)?;
        Some(Key {
            space: Space::Txn,
            bytes: [&prefix(*id), &key.bytes[PREFIX_BYTES..]].concat().into(),
        })
    }

    /// Puts all objects into the catalog at once, when their rows are written.
    pub(super) async fn publish(&self, client: &Client) -> Result<()> {
        change(client, 1, async |txn| {
            for (key, value) in self.remove_namesakes(txn).await? {
                match value {
                    Some(value) => txn.put(key, value),
                    None => txn.delete(key),
                }
            }
            if txn.get(self.database.0.clone()).await?.is_none() {
                txn.put(self.database.0.clone(), self.database.1.clone());
            }
            let next = |stored: Option<&Bytes>| {
                stored.map_or(Ok(0), |it| serde_json::from_slice::<u64>(it))
            };
            let handles = next(self.catalog.get(HANDLES))?;
            if handles > next(txn.get(HANDLES).await?.as_ref())? {
                txn.put(HANDLES, handles.to_string());
            }
            self.views.iter().for_each(|(key, view)| txn.put(key.clone(), view.to_string()));
            self.ids.iter().try_for_each(|(old, new)| self.put_table(txn, *old, *new))
        })
        .await?;
        tokio::time::sleep(LEASE).await;
        Ok(())
    }

    /// Marks the written rows as garbage for the SQL servers to delete, after a failure before [`Tables::publish`].
    pub(super) async fn abandon(&self, client: &Client) -> Result<()> {
        let discard = async |txn: &mut Transaction| {
            self.ids
                .values()
                .map(|id| garbage(&prefix(*id)))
                .for_each(|(key, value)| txn.put(key, value));
            Ok(())
        };
        change(client, 1, discard).await.map(drop)
    }

    fn put_table(&self, txn: &mut Transaction, old: u64, new: u64) -> Result<()> {
        let mut table = self.tables[&old].clone();
        for name in COUNTERS {
            let key = format!("{name}{}", number(&table["counter_id"])?);
            if let Some(value) = self.catalog.get(key.as_bytes()) {
                txn.put(format!("{name}{new}"), value.clone());
            }
        }
        // An unfinished ALTER TABLE is given up. The SQL servers drop an index that was being built.
        (table["id"], table["counter_id"]) = (json!(new), json!(new));
        (table["is_frozen"], table["copy_id"]) = (json!(false), Json::Null);
        (table["readable_since"], table["linked_since"]) = (json!(txn.start_ts()), json!(0));
        txn.put(format!("{OBJECTS}table/{new}"), json!({ "table": table }).to_string());
        // The entries of dropped indexes came along.
        for (_, object) in objects(&self.catalog)? {
            let dropped: Vec<u8> =
                serde_json::from_value(object["garbage"].clone()).unwrap_or_default();
            if let Some(rest) = dropped.strip_prefix(&prefix(old)[..]) {
                let (key, value) = garbage(&[&prefix(new), rest].concat());
                txn.put(key, value);
            }
        }
        Ok(())
    }

    /// Returns the writes that drop the tables and views whose names are needed. Fails unless it may overwrite them.
    async fn remove_namesakes(&self, txn: &Transaction) -> Result<Vec<(Bytes, Option<Bytes>)>> {
        let stored = txn.scan(OBJECTS, Some("m_object0".into()), usize::MAX).await?;
        let views = self.views.iter().map(|(_, view)| &view["view"]["name"]);
        let names: Vec<&Json> =
            self.tables.values().map(|table| &table["name"]).chain(views).collect();
        let mut writes = Vec::new();
        for (key, object) in objects(&stored.into_iter().collect())? {
            let (table, view) = (&object["table"], &object["view"]);
            let Some(name) =
                [&table["name"], &view["name"]].into_iter().find(|it| names.contains(it))
            else {
                continue;
            };
            ensure!(
                self.overwrites,
                "the table {} exists in {}: rename it to keep it, or pass --overwrite to replace it",
                name["table"],
                name["database"]
            );
            writes.push((key, None));
            for id in [&table["id"], &table["copy_id"]].into_iter().filter_map(Json::as_u64) {
                let (key, value) = garbage(&prefix(id));
                writes.push((key, Some(value)));
            }
            let counter = table["counter_id"].as_u64();
            writes.extend(
                counter
                    .iter()
                    .flat_map(|id| COUNTERS.map(|name| (format!("{name}{id}").into(), None))),
            );
        }
        Ok(writes)
    }
}

/// Changes the catalog in a transaction that raises its version by `step`, at least 1. Returns the version before.
async fn change(
    client: &Client,
    step: u64,
    body: impl AsyncFn(&mut Transaction) -> Result<()>,
) -> Result<u64> {
    let mut attempts = 1;
    loop {
        let mut txn = client.begin().await?;
        let version = txn
            .get(VERSION)
            .await?
            .context("the cluster has no SQL catalog: start tinysql-server once")?;
        let version: u64 =
            serde_json::from_slice(&version).context("the SQL catalog is damaged")?;
        body(&mut txn).await?;
        txn.put(VERSION, (version + step.max(1)).to_string());
        match txn.commit().await {
            Err(Error::Conflict { .. }) if attempts < ATTEMPTS => attempts += 1,
            result => return Ok(result.map(|_| version)?),
        }
    }
}

fn objects(catalog: &BTreeMap<Bytes, Bytes>) -> Result<Vec<(Bytes, Json)>> {
    let stored = catalog.iter().filter(|(key, _)| key.starts_with(OBJECTS.as_bytes()));
    let decode = |(key, value): (&Bytes, &Bytes)| Ok((key.clone(), serde_json::from_slice(value)?));
    stored.map(decode).collect::<Result<_>>().context("the SQL catalog is damaged")
}

fn number(value: &Json) -> Result<u64> {
    value.as_u64().context("the SQL catalog is damaged")
}

/// Returns the entry of the catalog that has the keys with a prefix deleted.
fn garbage(prefix: &[u8]) -> (Bytes, Bytes) {
    (
        format!("{OBJECTS}garbage/{}", hex::encode(prefix)).into(),
        json!({ "garbage": prefix }).to_string().into(),
    )
}

fn prefix(table: u64) -> Vec<u8> {
    [&b"t"[..], &(table ^ 1 << 63).to_be_bytes()].concat()
}

/// Returns the id of the table of a row or an index entry.
fn table_of(key: &[u8]) -> Option<u64> {
    let (id, rest) = key.strip_prefix(b"t")?.split_first_chunk()?;
    (id[0] == 0x80 && matches!(rest, [b'_', b'r' | b'i', ..]))
        .then(|| u64::from_be_bytes(*id) ^ 1 << 63)
}
