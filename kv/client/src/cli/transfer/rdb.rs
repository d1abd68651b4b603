//! The strings of one database in a dump of Redis: [`Reader`].

use std::cell::{Cell, RefCell};
use std::io::{self, BufReader, Read};
use std::rc::Rc;

use anyhow::{anyhow, bail, ensure};
use crc::{CRC_64_REDIS, Crc, Digest};
use rdb::{Filter, RdbDecoder, RdbValue, Type};

use super::record::{Expiry, Record};

static CRC: Crc<u64> = Crc::<u64>::new(&CRC_64_REDIS);

/// The part of a dump that is imported.
#[derive(Clone, Copy, Default, clap::Args)]
#[command(next_help_heading = "RDB")]
pub(super) struct Selection {
    /// Import this database and leave the others [default: 0, and the others must be empty]
    #[arg(long, value_name = "N")]
    db: Option<u32>,
    /// Leave out keys that are not strings, instead of refusing the file
    #[arg(long)]
    strings_only: bool,
}

pub(super) struct Reader {
    decoder: RdbDecoder<Summed, Strings>,
    selection: Selection,
    seen: Rc<Seen>,
    database: u32,
}

/// The facts that the decoder does not report.
struct Seen {
    digest: RefCell<Digest<'static, u64>>,
    /// The number of keys that are not strings, and the encoding of the last one.
    others: Cell<(u64, u8)>,
}

/// The input, whose checksum is computed as it is read.
struct Summed(BufReader<Box<dyn Read>>, Rc<Seen>);

/// Skips and counts the keys of other types.
struct Strings(Option<u32>, Rc<Seen>);

impl Reader {
    pub(super) fn open(input: Box<dyn Read>, selection: Selection) -> anyhow::Result<Reader> {
        let seen = Rc::new(Seen { digest: RefCell::new(CRC.digest()), others: Cell::default() });
        let (input, filter) =
            (Summed(BufReader::new(input), seen.clone()), Strings(selection.db, seen.clone()));
        Ok(Reader {
            decoder: RdbDecoder::new(input, filter).map_err(|it| damaged(&it))?,
            selection,
            seen,
            database: 0,
        })
    }

    /// Returns the number of keys that were left out for their type.
    pub(super) fn left_out(&self) -> u64 {
        self.seen.others.get().0
    }

    /// Returns the next record; `None` at the end of the file, whose checksum is then verified.
    pub(super) fn read(&mut self) -> anyhow::Result<Option<Record>> {
        while let Some(value) = self.decoder.next().transpose().map_err(|it| damaged(&it))? {
            if let ((1.., encoding), false) = (self.seen.others.get(), self.selection.strings_only)
            {
                let kind = Type::from_encoding(encoding).map_err(|it| damaged(&it))?;
                bail!(
                    "it has a key of the type {}, and tinykv stores only strings; --strings-only leaves such keys out",
                    name(&kind)
                );
            }
            match value {
                RdbValue::SelectDb(database) => self.database = database,
                RdbValue::String { key, value, expiry } => {
                    let database = self.database;
                    ensure!(
                        database == self.selection.db.unwrap_or(0),
                        "it has keys in database {database}; choose one with --db"
                    );
                    return Record::new(
                        key.into(),
                        value.into(),
                        expiry.map_or(Expiry::Never, Expiry::At),
                    )
                    .map(Some);
                }
                // Versions before 5 have no checksum, and zeros stand for `rdbchecksum no`. The sum over a file that ends
                // with its own is zero.
                RdbValue::Checksum(stored) if self.decoder.version() >= 5 && stored != [0; 8] => {
                    let sum = self.seen.digest.borrow().clone().finalize();
                    ensure!(
                        stored.len() == 8 && sum == 0,
                        "its checksum is wrong: the file is damaged or cut off"
                    );
                }
                _ => {}
            }
        }
        Ok(None)
    }
}

impl Read for Summed {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).inspect(|count| self.1.digest.borrow_mut().update(&buffer[..*count]))
    }
}

impl Filter for Strings {
    fn matches_db(&self, db: u32) -> bool {
        self.0.is_none_or(|wanted| wanted == db)
    }

    fn matches_type(&self, encoding: u8) -> bool {
        let is_string = Type::from_encoding(encoding).is_ok_and(|it| it == Type::String);
        if !is_string {
            self.1.others.update(|(count, _)| (count + 1, encoding));
        }
        is_string
    }
}

fn name(kind: &Type) -> &'static str {
    match kind {
        Type::String => "string",
        Type::List => "list",
        Type::Set => "set",
        Type::SortedSet => "zset",
        Type::Hash => "hash",
        Type::Stream => "stream",
        Type::Module => "module",
    }
}

fn damaged(error: &rdb::RdbError) -> anyhow::Error {
    match error {
        rdb::RdbError::Io(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
            anyhow!("the file is cut off")
        }
        error => anyhow!("{error}"),
    }
}
