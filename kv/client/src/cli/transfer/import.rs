//! `tinykv import`.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, ensure};
use futures_util::future::try_join_all;
use serde_json::json;
use tinykv_client::{Error, Raw};
use types::layout;

use super::checkpoint::{Checkpoint, Position};
use super::lines::Lines;
use super::record::Record;
use super::{Format, collection, csv, jsonl, named, rdb};
use crate::cli::clock::now_ms;
use crate::cli::output::{Output, complain};
use crate::cli::{Global, progress};

/// Maximum number and bytes of the records that are written at the same time.
const BATCH_RECORDS: usize = 1000;
const BATCH_BYTES: usize = 4 << 20;

/// Number of times that a write with an unknown outcome is sent.
const ATTEMPTS: usize = 3;

/// Sets the keys of a file: JSON lines, CSV, or a dump of Redis
///
/// A file is checked as a whole before any key is written. Existing keys are overwritten, and
/// keys that have already expired are left out.
#[derive(clap::Args)]
#[command(after_help = "\
Examples:
  tinykv import keys.jsonl           {\"key\":\"a\",\"value\":\"1\",\"ttl\":60}
  tinykv import keys.csv             a header such as key,value,ttl, and a row for each key
  tinykv import dump.rdb
  gunzip < keys.csv.gz | tinykv import - --format csv

A key expires by `ttl` (seconds), `ttl_ms`, or `expires_at_ms` (milliseconds since 1970).")]
pub(crate) struct Import {
    /// The file; - for stdin
    file: PathBuf,
    /// Its format [default: by its name; jsonl for stdin]
    #[arg(long, ignore_case = true)]
    format: Option<Format>,
    /// The column family
    #[arg(long, default_value = "default")]
    cf: String,
    /// Continue an interrupted import of the same file
    #[arg(long)]
    resume: bool,
    /// Only check the file
    #[arg(long, conflicts_with = "resume")]
    dry_run: bool,
    #[command(flatten)]
    layout: csv::Layout,
    #[command(flatten)]
    selection: rdb::Selection,
}

/// The records of a file in any format.
enum Source {
    Jsonl(Lines),
    Csv(csv::Reader),
    Rdb(rdb::Reader),
}

impl Import {
    pub(crate) async fn run(self, global: &Global, mut out: Output) -> anyhow::Result<ExitCode> {
        let name = named(&self.file).map_or("stdin".into(), Path::to_string_lossy);
        let metadata = named(&self.file)
            .map(std::fs::metadata)
            .transpose()
            .with_context(|| format!("cannot read {name}"))?;
        // A pipe can be read only once.
        let metadata = metadata.filter(std::fs::Metadata::is_file);
        ensure!(
            metadata.is_some() || !self.resume,
            "--resume needs a file; importing a stream again is harmless"
        );
        let total = (metadata.is_some() || self.dry_run).then(|| self.check()).transpose();
        let total = total.with_context(|| format!("nothing was imported from {name}"))?;
        if let (true, Some(total)) = (self.dry_run, total) {
            report(&mut out, &json!({ "keys": total }), &format!("{name} has {total} keys"))?;
            return Ok(ExitCode::SUCCESS);
        }
        let job = |it: std::fs::Metadata| {
            format!("{} {} {} {:?}", global.addr, self.cf, it.len(), it.modified().ok())
        };
        let mut checkpoint = metadata.map(|it| Checkpoint::beside(&self.file, job(it)));
        let mut position = checkpoint
            .as_ref()
            .filter(|_| self.resume)
            .map(Checkpoint::load)
            .transpose()?
            .unwrap_or_default();
        let (raw, skipped) = (global.connect().await?.raw().with_cf(&self.cf), position.records);
        let mut source =
            self.open().with_context(|| format!("nothing was imported from {name}"))?;
        let expired = load(&mut source, &raw, total, &mut position, &mut checkpoint)
            .await
            .with_context(|| {
                let is_saved = checkpoint.as_mut().is_some_and(|it| it.save(&position).is_ok());
                let advice = if is_saved { ", and --resume continues there" } else { "" };
                format!(
                    "at least the first {} keys of {name} are imported{advice}",
                    position.records
                )
            })?;
        checkpoint.inspect(Checkpoint::remove);
        let (keys, left_out) = (position.records - skipped - expired, source.left_out());
        let notes = [
            (expired, "had expired"),
            (
                left_out,
                if self.selection.strings_only { "were not strings" } else { "could not be read" },
            ),
            (skipped, "were imported before"),
        ];
        let notes: String = notes
            .iter()
            .filter(|it| it.0 > 0)
            .map(|(count, why)| format!("; {count} {why}"))
            .collect();
        let counts = json!({ "keys": keys, "expired": expired, "not_strings": left_out, "resumed_after": skipped });
        report(&mut out, &counts, &format!("imported {keys} keys{notes}"))?;
        if let Source::Csv(csv::Reader { titles: titles @ 1.., .. }) = source {
            complain(&format!("lines with text before the header were skipped: {titles}"));
        }
        Ok(ExitCode::SUCCESS)
    }

    /// Reads the whole file, and returns its number of records.
    fn check(&self) -> anyhow::Result<u64> {
        let (mut source, bar) = (self.open()?, progress::bar(None, "keys checked"));
        while source.read()?.is_some() {
            bar.inc(1);
        }
        Ok(bar.position())
    }

    fn open(&self) -> anyhow::Result<Source> {
        let input: Box<dyn Read> = match named(&self.file) {
            Some(file) => Box::new(File::open(file)?),
            None => Box::new(std::io::stdin()),
        };
        Ok(match Format::choose(self.format, named(&self.file))? {
            Format::Jsonl => Source::Jsonl(Lines::new(input)?),
            Format::Csv => Source::Csv(csv::Reader::open(Lines::new(input)?, &self.layout)?),
            Format::Rdb => Source::Rdb(rdb::Reader::open(input, self.selection)?),
        })
    }
}

impl Source {
    fn read(&mut self) -> anyhow::Result<Option<Record>> {
        match self {
            Source::Jsonl(lines) => jsonl::read(lines),
            Source::Csv(reader) => reader.read(),
            Source::Rdb(reader) => reader.read(),
        }
    }

    fn read_batch(&mut self) -> anyhow::Result<Vec<Record>> {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while batch.len() < BATCH_RECORDS
            && bytes < BATCH_BYTES
            && let Some(record) = self.read()?
        {
            bytes += record.bytes();
            batch.push(record);
        }
        Ok(batch)
    }

    fn left_out(&self) -> u64 {
        if let Source::Rdb(reader) = self { reader.left_out() } else { 0 }
    }
}

/// Writes the records after a position, and advances it. Returns the number of those that had expired.
async fn load(
    source: &mut Source,
    raw: &Raw,
    total: Option<u64>,
    position: &mut Position,
    checkpoint: &mut Option<Checkpoint>,
) -> anyhow::Result<u64> {
    (0..position.records).try_for_each(|_| source.read().map(drop))?;
    let (bar, mut expired) = (progress::bar(total, "keys").with_position(position.records), 0);
    loop {
        let (batch, now) = (source.read_batch()?, now_ms());
        if batch.is_empty() {
            return Ok(expired);
        }
        let live = || batch.iter().filter(|it| it.expiry.ttl_ms(now) != Some(0));
        // The writes of a batch have no order, so only the last record of a key is sent.
        let last: BTreeMap<_, _> = live().map(|it| ((it.database, &it.key), it)).collect();
        try_join_all(last.into_values().map(|it| put(raw, it, now))).await?;
        expired += (batch.len() - live().count()) as u64;
        position.records += batch.len() as u64;
        bar.set_position(position.records);
        if let Some(Err(error)) =
            checkpoint.as_mut().filter(|it| it.is_due()).map(|it| it.save(position))
        {
            bar.suspend(|| {
                complain(&format!(
                    "this import cannot be resumed, since its progress is not saved: {error}"
                ))
            });
            *checkpoint = None;
        }
    }
}

async fn put(raw: &Raw, record: &Record, now_ms: u64) -> anyhow::Result<()> {
    let (cf, key) = layout::key(record.database, &record.key);
    let is_of_redis = record.database > 0 || record.collection.is_some();
    let raw = &if is_of_redis { raw.clone().with_cf(cf.name()) } else { raw.clone() };
    let value = match record.assemble()? {
        Some(patch) => collection::write(raw, &key, patch).await?,
        None => record.value.clone(),
    };
    let expiring =
        record.expiry.ttl_ms(now_ms).map(|ms| raw.clone().with_ttl(Duration::from_millis(ms)));
    let mut attempts = 0;
    loop {
        attempts += 1;
        match expiring.as_ref().unwrap_or(raw).put(key.clone(), value.clone()).await {
            Err(Error::Undetermined { .. }) if attempts < ATTEMPTS => {}
            result => {
                return result.with_context(|| {
                    format!("key {:.80}", crate::cli::encoding::escape(&record.key))
                });
            }
        }
    }
}

fn report(out: &mut Output, counts: &serde_json::Value, text: &str) -> std::io::Result<()> {
    if out.json { out.json(counts) } else { out.line(text) }.and_then(|()| out.flush())
}
