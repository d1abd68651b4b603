//! `tinykv export`.

use std::ffi::OsString;
use std::fs::{self, OpenOptions};
use std::io::{BufWriter, Seek, SeekFrom, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, bail, ensure};
use engine::Cf;
use futures_util::future::try_join_all;
use proto::raw::Ttl;
use serde_json::json;
use tinykv_client::{Pages, Raw, Scan};
use types::layout::{self, DATABASES};

use super::checkpoint::{Checkpoint, Position, with_suffix};
use super::record::{Expiry, Record};
use super::{Format, collection, csv, jsonl, named};
use crate::cli::clock::now_ms;
use crate::cli::output::Output;
use crate::cli::{Global, input, progress};

/// Maximum number of keys of a request.
const PAGE_KEYS: u32 = 1000;

/// Writes keys with their values and expiries as JSON lines or CSV
///
/// It covers the keys of Redis clients and of `tinykv raw`, in ascending order. It is no snapshot:
/// a key that is written meanwhile has its old or its new value. For that, use `tinykv backup`.
#[derive(clap::Args)]
#[command(after_help = "\
Examples:
  tinykv export keys.jsonl
  tinykv export users.csv --prefix user:
  tinykv export | tinykv --addr 192.0.2.7:20160 import -")]
pub(crate) struct Export {
    /// The file, which gets its name when it is complete; - for stdout
    #[arg(default_value = "-")]
    file: PathBuf,
    /// Its format [default: by its name; jsonl for stdout]
    #[arg(long, ignore_case = true)]
    format: Option<Format>,
    /// Only the keys that begin with this
    #[arg(long, default_value = "")]
    prefix: OsString,
    /// The column family
    #[arg(long, default_value = "default")]
    cf: String,
    /// The database of Redis clients
    #[arg(long, value_name = "N", default_value_t = 0, conflicts_with = "cf", value_parser = clap::value_parser!(u8).range(..i64::from(DATABASES)))]
    db: u8,
    /// Continue an interrupted export to the same file
    #[arg(long)]
    resume: bool,
    /// Replace the file if it exists
    #[arg(long)]
    overwrite: bool,
}

/// The keys that are left to write.
struct Remaining<'a> {
    raw: Raw,
    reader: collection::Reader<'a>,
    pages: Pages,
    format: Format,
    database: u8,
    position: Position,
}

impl Export {
    pub(crate) async fn run(self, global: &Global, mut out: Output) -> anyhow::Result<ExitCode> {
        let format = Format::choose(self.format, named(&self.file))?;
        ensure!(format != Format::Rdb, "dumps of Redis can only be imported; export jsonl or csv");
        // Renaming a file over a device or a pipe would replace that.
        let Some(file) =
            named(&self.file).filter(|it| fs::metadata(it).map_or(true, |it| it.is_file()))
        else {
            ensure!(!self.resume, "--resume needs a file");
            let stream: Box<dyn Write> = match named(&self.file) {
                Some(path) => Box::new(
                    fs::File::create(path)
                        .with_context(|| format!("cannot write {}", path.display()))?,
                ),
                None => Box::new(std::io::stdout()),
            };
            let (mut keys, mut stream) =
                (self.keys(global, format, Position::default()).await?, BufWriter::new(stream));
            while keys.write_page(&mut stream).await? {}
            stream.flush()?;
            return Ok(ExitCode::SUCCESS);
        };
        ensure!(
            self.overwrite || !file.exists(),
            "{} exists; add --overwrite to replace it",
            file.display()
        );
        let count = self.write_file(global, format, file).await?;
        match out.json {
            true => out.json(&json!({ "keys": count }))?,
            false => out.line(&format!("exported {count} keys to {}", file.display()))?,
        }
        out.flush()?;
        Ok(ExitCode::SUCCESS)
    }

    /// Writes `FILE.partial`, and renames it. Returns the number of its keys.
    async fn write_file(
        &self,
        global: &Global,
        format: Format,
        file: &Path,
    ) -> anyhow::Result<u64> {
        let job = format!("{} {} {format:?} {}", global.addr, self.space(), self.prefix.display());
        let (mut checkpoint, partial) =
            (Checkpoint::beside(file, job), with_suffix(file, ".partial"));
        let position = if self.resume { checkpoint.load()? } else { Position::default() };
        let (start, mut keys) = (position.bytes, self.keys(global, format, position).await?);
        let unwritable = || format!("cannot write {}", partial.display());
        let opened =
            OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(&partial);
        let mut output = BufWriter::new(opened.with_context(unwritable)?);
        ensure!(
            output.get_ref().metadata()?.len() >= start,
            "{} is cut off; start again without --resume",
            partial.display()
        );
        checkpoint.save(&keys.position).with_context(unwritable)?;
        output
            .get_ref()
            .set_len(start)
            .and_then(|()| output.seek(SeekFrom::Start(start)))
            .with_context(unwritable)?;
        let bar = progress::bar(None, "keys");
        loop {
            let has_more = keys
                .write_page(&mut output)
                .await
                .context("the export is incomplete; --resume continues it")?;
            bar.set_position(keys.position.records);
            if !has_more || checkpoint.is_due() {
                keys.position.bytes = output.stream_position().with_context(unwritable)?;
                output
                    .get_ref()
                    .sync_data()
                    .and_then(|()| checkpoint.save(&keys.position))
                    .with_context(unwritable)?;
            }
            if !has_more {
                fs::rename(&partial, file)
                    .with_context(|| format!("cannot write {}", file.display()))?;
                checkpoint.remove();
                return Ok(keys.position.records);
            }
        }
    }

    async fn keys<'a>(
        &self,
        global: &'a Global,
        format: Format,
        position: Position,
    ) -> anyhow::Result<Remaining<'a>> {
        let (cf, prefix) = layout::key(self.db, &input::plain(&self.prefix));
        let (client, name) =
            (global.connect().await?, if self.db == 0 { &self.cf } else { cf.name() });
        // The store refuses an unknown name.
        let (raw, cf) = (client.raw().with_cf(name), Cf::from_name(name).unwrap_or(cf));
        let mut scan = Scan::prefix(prefix);
        scan.start = scan.start.max(position.next_key.clone().into());
        Ok(Remaining {
            pages: raw.pages(scan, PAGE_KEYS),
            raw,
            reader: collection::Reader { global, client, cf },
            format,
            database: self.db,
            position,
        })
    }

    /// Returns the name of the column family, or the number of the database.
    fn space(&self) -> String {
        if self.db == 0 { self.cf.clone() } else { self.db.to_string() }
    }
}

impl Remaining<'_> {
    /// Writes the next keys. Returns whether there were any.
    async fn write_page(&mut self, out: &mut impl Write) -> anyhow::Result<bool> {
        let pairs = self.pages.next().await?.unwrap_or_default();
        let (now, ttls) =
            (now_ms(), try_join_all(pairs.iter().map(|(key, _)| self.raw.ttl(key.clone()))).await?);
        if self.format == Format::Csv
            && self.position.next_key.is_empty()
            && self.position.bytes == 0
        {
            out.write_all(csv::HEADER.as_bytes())?;
        }
        let Some((last, _)) = pairs.last() else { return Ok(false) };
        self.position.next_key = [last, &[0][..]].concat();
        for ((key, value), ttl) in pairs.into_iter().zip(ttls) {
            let expiry = match ttl {
                Ttl::Absent => continue,
                Ttl::Forever => Expiry::Never,
                Ttl::Left(ms) => Expiry::At(now.saturating_add(ms)),
            };
            let write = if self.format == Format::Csv { csv::write } else { jsonl::write };
            let (database, name) =
                (self.database, key.slice(layout::bounds(self.database).1.len()..));
            let shown = || crate::cli::encoding::escape(&name);
            let read = self.reader.read(&key, value).await;
            let Some((value, collection)) = read.with_context(|| format!("key {:.80}", shown()))?
            else {
                continue;
            };
            if let Some((kind, _)) = collection.as_ref().filter(|_| self.format == Format::Csv) {
                bail!(
                    "key {:.80} is a {}, and CSV holds only strings; export jsonl",
                    shown(),
                    kind.name()
                );
            }
            if collection.as_ref().is_some_and(|(_, rows)| rows.is_empty()) {
                continue;
            }
            let record = Record { key: name, value, expiry, database, collection };
            write(&record, out)?;
            self.position.records += 1;
        }
        Ok(true)
    }
}
