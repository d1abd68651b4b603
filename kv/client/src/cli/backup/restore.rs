//! `tinykv restore`: writes a backup through the API of any client, so the cluster splits and places it itself.

use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use backup::{Consistency, Key, Manifest, Records, Repository, Space, Value};
use bytes::Bytes;
use engine::Cf;
use serde_json::json;
use tinykv_client::{Client, CommitProtocol, Error, Level, Pair, Seen, TxnOptions, Update};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use types::layout;

use super::expiries::Expiries;
use super::tables::{self, Tables};
use super::{Folder, now_ms, remote, with_progress};
use crate::cli::output::{Output, complain};
use crate::cli::{Global, block_on, table};

/// Maximum bytes of a batch of several pairs.
const BATCH_BYTES: usize = 128 << 10;

/// Overhead in bytes charged per pair.
const PAIR_BYTES: usize = 64;

/// Maximum bytes in flight, and the minimum charged per request.
const FLIGHT_BYTES: usize = 1 << 20;
const REQUEST_BYTES_MIN: usize = 8 << 10;

/// Delay before a failed write is repeated.
const RETRY: Duration = Duration::from_millis(100);

const INCOMPLETE: &str = "the restore is incomplete; repeat it with --overwrite";

/// Writes a backup to an empty store or cluster, of any size and engine
///
/// The backup is verified first. Keys expire when they would have, and those that already have are left
/// out. Keep clients away until it is done. A database or a table can be restored into a cluster that is in
/// use: it appears whole, at one moment.
#[derive(clap::Args)]
#[command(after_help = "\
Examples:
  tinykv restore --path backups
  tinykv restore --path backups --number 3
  tinykv restore --path backups --prefix session:
  tinykv restore --path backups --database shop --table orders --overwrite")]
pub(crate) struct Restore {
    #[command(flatten)]
    folder: Folder,
    /// The backup [default: the newest]
    #[arg(long)]
    number: Option<u64>,
    /// Accept a target that has keys, as after an interrupted restore; those not in the backup stay. With
    /// --database, replace tables of the same names
    #[arg(long)]
    overwrite: bool,
    /// Only the keys that begin with this, and no SQL data
    #[arg(long, conflicts_with = "database")]
    prefix: Option<String>,
    /// Only the tables and views of this SQL database
    #[arg(long, value_name = "NAME")]
    database: Option<String>,
    /// Only this table of the database
    #[arg(long, value_name = "NAME", requires = "database")]
    table: Option<String>,
}

/// A write that may be repeated.
enum Write {
    Pairs(Space, Vec<Pair>),
    /// A raw key with its expiry in milliseconds since the Unix epoch.
    Expiring(Cf, Pair, u64),
    Object(Bytes, Vec<Update>),
    Removal(Cf, Bytes),
    /// The removal of the elements within these bounds.
    Elements(Bytes, Bytes),
}

/// Writes in flight.
struct Flight {
    client: Client,
    timeout: Duration,
    bytes: Arc<Semaphore>,
    tasks: JoinSet<Result<(), Error>>,
}

impl Restore {
    pub(in crate::cli) fn run(self, global: &Global, mut out: Output) -> anyhow::Result<ExitCode> {
        let (repository, number) = (self.folder.repository(), self.folder.choose(self.number)?);
        let manifest = super::verify(&repository, number)?;
        let records =
            || repository.records(number).map(|it| with_progress(it, Some(manifest.totals.keys())));
        let (restored, expired) = match &self.database {
            Some(database) => {
                ensure!(
                    manifest.consistency == Consistency::Moment,
                    "this backup is not of one moment, so its tables may not be whole: restore it into an empty \
                     cluster, and run CHECK TABLE there"
                );
                let tables = Tables::find(
                    repository.records(number)?,
                    database,
                    self.table.as_deref(),
                    self.overwrite,
                )?;
                block_on(load_tables(global, tables, records()?))?
            }
            None => {
                if self.check_target(global, &repository, &manifest)? {
                    block_on(self.remove_collections(global, repository.records(number)?))?;
                }
                block_on(self.load_keys(global, records()?))?
            }
        };
        let row = json!({ "number": number, "restored": restored, "expired": expired });
        table::print(&mut out, &row, &["number", "restored", "expired"], false)?;
        Ok(ExitCode::SUCCESS)
    }

    /// Leaves out the keys that are not asked for.
    fn chosen<'a>(&'a self, records: Records<'a>) -> Records<'a> {
        let Some(prefix) = &self.prefix else { return records };
        let is_chosen =
            |key: &Key| key.user_key().starts_with(prefix.as_bytes()) && !tables::is_sql(key);
        Box::new(
            records.filter(move |record| record.as_ref().map_or(true, |(key, _)| is_chosen(key))),
        )
    }

    /// Returns whether the target has keys, if the backup may be written to it.
    fn check_target(
        &self,
        global: &Global,
        repository: &Repository,
        manifest: &Manifest,
    ) -> anyhow::Result<bool> {
        let may_mix = self.prefix.is_none() && manifest.totals.txn > 0;
        let (target, has_keys, mixes) = remote::with_image(global, |image| {
            let has_keys = self.chosen(image.records()).next().transpose()?.is_some();
            let mixes = has_keys
                && may_mix
                && tables::would_mix(repository.records(manifest.number)?, image.records())?;
            Ok((image.consistency(), has_keys, mixes))
        })?;
        ensure!(
            (target == Consistency::PerKey) == (manifest.consistency == Consistency::PerKey),
            "a backup of a leaderless cluster fits only a leaderless cluster, and no other backup does"
        );
        ensure!(
            !mixes,
            "{} has other SQL data, and a mix of both would be corrupt. Nothing was written. Restore into an empty \
             cluster, or restore parts: tables with --database, other keys with --prefix ''",
            global.addr
        );
        ensure!(
            !has_keys || self.overwrite,
            "{} has keys already: restore into an empty store or cluster, or pass --overwrite",
            global.addr
        );
        if manifest.totals.txn > 0
            && self
                .chosen(repository.records(manifest.number)?)
                .flatten()
                .any(|(key, _)| key.space == Space::Txn)
        {
            let needs =
                "the backup has keys of transactions, which need a cluster with a scheduler";
            block_on(async { global.connect().await?.timestamp().await.context(needs) })?;
        }
        Ok(has_keys)
    }

    /// Removes the collections that will be written. Their newer elements would stay under the old headers.
    async fn remove_collections(
        &self,
        global: &Global,
        records: Records<'_>,
    ) -> anyhow::Result<()> {
        let flight = Flight::new(global.connect().await?, global);
        flight.remove_collections(self.chosen(records)).await.context(INCOMPLETE)
    }

    async fn load_keys(&self, global: &Global, records: Records<'_>) -> anyhow::Result<(u64, u64)> {
        let flight = Flight::new(global.connect().await?, global);
        flight.load(self.chosen(records)).await.context(INCOMPLETE)
    }
}

async fn load_tables(
    global: &Global,
    mut tables: Tables,
    records: Records<'_>,
) -> anyhow::Result<(u64, u64)> {
    let client = global.connect().await?;
    tables.reserve(&client).await?;
    let moved = records.filter_map(|record| {
        record.map(|(key, value)| Some((tables.moved(&key)?, value))).transpose()
    });
    let loaded = Flight::new(client.clone(), global).load(Box::new(moved)).await;
    if loaded.is_err() && tables.abandon(&client).await.is_err() {
        complain("the rows that were written take space, and belong to no table");
    }
    let counts = loaded.context("no table was changed; repeat the restore")?;
    tables.publish(&client).await.map(|()| counts)
}

impl Flight {
    fn new(client: Client, global: &Global) -> Flight {
        let (bytes, tasks) = (Arc::new(Semaphore::new(FLIGHT_BYTES)), JoinSet::new());
        Flight { client, timeout: global.options().timeout, bytes, tasks }
    }

    /// Writes all records. Returns the numbers of those that were written and of those that had expired.
    async fn load(mut self, records: Records<'_>) -> anyhow::Result<(u64, u64)> {
        let (mut space, mut batch, mut batch_bytes) = (Space::Default, Vec::new(), 0);
        let (mut all, mut expired, mut last) = (0, 0, Vec::new());
        let (mut expiries, began_ms, mut has_accounts) = (Expiries::default(), now_ms(), false);
        for record in records {
            let (key, value) = record?;
            all += 1;
            has_accounts |= tables::is_account(&key);
            if expiries.has_passed(&key, &value) {
                expired += 1;
                continue;
            }
            match value {
                // A running SQL server must not read a part of the catalog.
                Value::Plain(value) if tables::is_version(&key) => last.push((key.bytes, value)),
                Value::Plain(value) => {
                    let bytes = key.bytes.len() + value.len() + PAIR_BYTES;
                    if key.space != space || batch_bytes + bytes > BATCH_BYTES {
                        self.start(batch_bytes, Write::Pairs(space, std::mem::take(&mut batch)))
                            .await?;
                        (space, batch_bytes) = (key.space, 0);
                    }
                    batch.push((key.bytes, value));
                    batch_bytes += bytes;
                }
                Value::Expiring(value, at) => {
                    let cf = key.space.cf().context("a key that cannot expire has an expiry")?;
                    self.start(value.len(), Write::Expiring(cf, (key.bytes, value), at)).await?;
                }
                Value::Object(updates) => {
                    self.start(0, Write::Object(key.user_key(), updates)).await?
                }
            }
        }
        self.start(batch_bytes, Write::Pairs(space, batch)).await?;
        self.finish().await?;
        self.start(0, Write::Pairs(Space::Txn, last)).await?;
        // Elements that were written after their collection had expired would stay for ever.
        for (start, end) in expiries.since(began_ms) {
            self.start(0, Write::Elements(start, end)).await?;
        }
        self.finish().await?;
        if has_accounts {
            complain("the SQL accounts, with the password of root, are now those of the backup");
        }
        Ok((all - expired, expired))
    }

    /// Removes the keys that are collections in the records.
    async fn remove_collections(mut self, records: Records<'_>) -> anyhow::Result<()> {
        for record in records {
            let (key, value) = record?;
            // The families with collections come first.
            let Some(cf) = key.space.cf().filter(|it| layout::FAMILIES.contains(it)) else { break };
            let header = match value {
                Value::Plain(value) => value,
                Value::Expiring(value, at) if at > now_ms() => value,
                _ => continue,
            };
            if layout::generation(&header).is_some() {
                self.start(0, Write::Removal(cf, key.bytes)).await?;
            }
        }
        self.finish().await
    }

    async fn finish(&mut self) -> anyhow::Result<()> {
        while let Some(result) = self.tasks.join_next().await {
            result??;
        }
        Ok(())
    }

    /// Starts a write once its `bytes` fit the in-flight limit. Fails if an earlier write has failed.
    async fn start(&mut self, bytes: usize, write: Write) -> anyhow::Result<()> {
        let bytes = bytes.clamp(REQUEST_BYTES_MIN, FLIGHT_BYTES) as u32;
        let permit = Arc::clone(&self.bytes).acquire_many_owned(bytes).await?;
        while let Some(result) = self.tasks.try_join_next() {
            result??;
        }
        let (client, timeout) = (self.client.clone(), self.timeout);
        self.tasks.spawn(async move {
            let (_permit, mut failing_since) = (permit, None);
            while let Err(error) = write.send(&client).await {
                let since = failing_since.get_or_insert_with(Instant::now);
                if !write.may_repeat(&error) || since.elapsed() >= timeout {
                    return Err(error);
                }
                tokio::time::sleep(RETRY).await;
            }
            Ok(())
        });
        Ok(())
    }
}

impl Write {
    async fn send(&self, client: &Client) -> Result<(), Error> {
        match self {
            Write::Pairs(_, pairs) if pairs.is_empty() => Ok(()),
            Write::Pairs(space, pairs) => {
                if let Some(cf) = space.cf() {
                    return client.raw().with_cf(cf.name()).batch_put(pairs.clone()).await;
                }
                let options =
                    TxnOptions { commit: CommitProtocol::TwoPhase, ..TxnOptions::default() };
                let mut txn = client.begin_with(options).await?;
                pairs.iter().for_each(|(key, value)| txn.put(key.clone(), value.clone()));
                txn.commit().await.map(drop)
            }
            Write::Expiring(cf, (key, value), at) => {
                let ttl = Duration::from_millis(at.saturating_sub(now_ms()).max(1));
                client.raw().with_cf(cf.name()).with_ttl(ttl).put(key.clone(), value.clone()).await
            }
            Write::Removal(cf, key) => {
                let raw = client.raw().with_cf(cf.name());
                // A delete passes over a collection that has expired, and would leave its elements.
                raw.put(key.clone(), Bytes::new()).await?;
                raw.delete(key.clone()).await.map(drop)
            }
            Write::Elements(start, end) => {
                let raw = client.raw().with_cf(layout::ELEMENTS.name());
                raw.delete_range(start.clone(), Some(end.clone())).await
            }
            Write::Object(key, updates) => {
                let ring = client.ring(Level::Quorum);
                // The updates would otherwise add to the leftovers of an earlier attempt.
                if ring.get(key.clone()).await?.content
                    != tinykv_client::Content::Values(Vec::new())
                {
                    ring.update(key.clone(), Update::Delete, Seen::Latest).await?;
                }
                for update in updates {
                    ring.update(key.clone(), update.clone(), Seen::Nothing).await?;
                }
                Ok(())
            }
        }
    }

    fn may_repeat(&self, error: &Error) -> bool {
        match error {
            Error::Invalid(_) | Error::Rejected(_) | Error::Protocol { .. } => false,
            // An increment that is still in flight would count twice, and a removal would hit what is restored.
            Error::Undetermined { .. } => !matches!(self, Write::Object(..) | Write::Removal(..)),
            _ => true,
        }
    }
}
