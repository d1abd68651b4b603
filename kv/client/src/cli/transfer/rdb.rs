//! The keys in a dump of Redis: [`Reader`].

mod streams;

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io::{self, BufReader, Read};
use std::rc::Rc;

use anyhow::{anyhow, bail, ensure};
use bytes::Bytes;
use crc::{CRC_64_REDIS, Crc, Digest};
use rdb::{Filter, RdbDecoder, RdbValue, Type};
use types::layout::Kind;
use types::rdb::STREAM_ENCODINGS;

use super::record::{Expiry, Record};
use streams::Tape;

static CRC: Crc<u64> = Crc::<u64>::new(&CRC_64_REDIS);

/// The encodings of hashes whose fields expire.
const EXPIRING_FIELDS: std::ops::RangeInclusive<u8> = 22..=25;

/// The part of a dump that is imported.
#[derive(Clone, Copy, Default, clap::Args)]
#[command(next_help_heading = "RDB")]
pub(super) struct Selection {
    /// Import only this database, into database 0 [default: each into its own]
    #[arg(long, value_name = "N")]
    db: Option<u32>,
    /// Leave out keys that are not strings
    #[arg(long)]
    pub(super) strings_only: bool,
    /// Leave out the values of modules and hashes whose fields expire, instead of refusing the file
    #[arg(long)]
    skip_unreadable: bool,
}

pub(super) struct Reader {
    decoder: RdbDecoder<Summed, Types>,
    selection: Selection,
    seen: Rc<Seen>,
    database: u32,
    /// Records that are decoded, and not yet returned.
    ready: VecDeque<Record>,
}

/// The facts that the decoder does not report.
struct Seen {
    digest: RefCell<Digest<'static, u64>>,
    /// The number of keys that were skipped, and the encoding of the last one.
    others: Cell<(u64, u8)>,
    /// `None` while no stream can be wanted.
    tape: RefCell<Option<Tape>>,
    /// The place on the tape of the current key's encoding.
    encoding_at: Cell<usize>,
}

/// The input, whose checksum is computed as it is read.
struct Summed(BufReader<Box<dyn Read>>, Rc<Seen>);

/// Skips and counts the keys of the types that are not imported.
struct Types(Selection, Rc<Seen>);

impl Reader {
    pub(super) fn open(input: Box<dyn Read>, selection: Selection) -> anyhow::Result<Reader> {
        let seen = Rc::new(Seen {
            digest: RefCell::new(CRC.digest()),
            others: Cell::default(),
            tape: RefCell::default(),
            encoding_at: Cell::default(),
        });
        let (input, filter) =
            (Summed(BufReader::new(input), seen.clone()), Types(selection, seen.clone()));
        Ok(Reader {
            decoder: RdbDecoder::new(input, filter).map_err(|it| damaged(&it))?,
            selection,
            seen,
            database: 0,
            ready: VecDeque::new(),
        })
    }

    /// Returns the number of keys that were left out for their type.
    pub(super) fn left_out(&self) -> u64 {
        self.seen.others.get().0
    }

    /// Returns the next record; `None` at the end of the file, whose checksum is then verified.
    pub(super) fn read(&mut self) -> anyhow::Result<Option<Record>> {
        while self.ready.is_empty()
            && let Some(value) = self.next_value()?
        {
            if let ((1.., encoding), false) = (
                self.seen.others.get(),
                self.selection.strings_only || self.selection.skip_unreadable,
            ) {
                let kind = Type::from_encoding(encoding).map_err(|it| damaged(&it))?;
                bail!(
                    "it has a key of the type {}, which cannot be read from a dump; --skip-unreadable or --strings-only leaves such keys out",
                    name(&kind)
                );
            }
            match value {
                RdbValue::SelectDb(database) => self.database = database,
                // Versions before 5 have no checksum, and zeros stand for `rdbchecksum no`. The sum over a file that ends
                // with its own is zero.
                RdbValue::Checksum(stored) if self.decoder.version() >= 5 && stored != [0; 8] => {
                    let sum = self.seen.digest.borrow().clone().finalize();
                    ensure!(
                        stored.len() == 8 && sum == 0,
                        "its checksum is wrong: the file is damaged or cut off"
                    );
                }
                value => self.ready.extend(record(value, self.target()).transpose()?),
            }
        }
        Ok(self.ready.pop_front())
    }

    /// Returns the database into which the current keys go.
    fn target(&self) -> u32 {
        if self.selection.db.is_some() { 0 } else { self.database }
    }

    /// Decodes the next item, and queues the streams before it.
    fn next_value(&mut self) -> anyhow::Result<Option<RdbValue>> {
        let is_wanted =
            !self.selection.strings_only && self.selection.db.is_none_or(|it| it == self.database);
        self.seen.tape.replace(is_wanted.then(Tape::default));
        let value = self.decoder.next().transpose().map_err(|it| damaged(&it))?;
        for (key, expiry, rows) in self.seen.tape.take().unwrap_or_default().streams()? {
            let record =
                Record::new(key.into(), Bytes::new(), expiry.map_or(Expiry::Never, Expiry::At))?;
            self.ready.push_back(record.with(self.target(), Some((Kind::Stream, rows)))?);
        }
        Ok(value)
    }
}

/// Converts a value of the dump, if it is a key.
fn record(value: RdbValue, database: u32) -> Option<anyhow::Result<Record>> {
    let single = |values: Vec<Vec<u8>>| values.into_iter().map(|it| vec![it.into()]).collect();
    let (key, value, expiry, collection) = match value {
        RdbValue::String { key, value, expiry } => (key, value, expiry, None),
        RdbValue::Set { key, members, expiry } => {
            (key, Vec::new(), expiry, Some((Kind::Set, single(members))))
        }
        RdbValue::List { key, values, expiry } => {
            (key, Vec::new(), expiry, Some((Kind::List, single(values))))
        }
        RdbValue::Hash { key, values, expiry } => {
            let rows = values.into_iter().map(|(field, value)| vec![field.into(), value.into()]);
            (key, Vec::new(), expiry, Some((Kind::Hash, rows.collect())))
        }
        RdbValue::SortedSet { key, values, expiry } => {
            let rows = values
                .into_iter()
                .map(|(score, member)| vec![member.into(), score.to_string().into()]);
            (key, Vec::new(), expiry, Some((Kind::SortedSet, rows.collect())))
        }
        _ => return None,
    };
    let record = Record::new(key.into(), value.into(), expiry.map_or(Expiry::Never, Expiry::At));
    Some(record.and_then(|it| it.with(database, collection)))
}

impl Read for Summed {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(buffer)?;
        self.1.digest.borrow_mut().update(&buffer[..count]);
        if let Some(tape) = &mut *self.1.tape.borrow_mut() {
            tape.bytes.extend_from_slice(&buffer[..count]);
        }
        Ok(count)
    }
}

impl Filter for Types {
    fn matches_db(&self, db: u32) -> bool {
        // It is asked right after the encoding is read, and `matches_type` right after the key.
        self.1.encoding_at.set(self.1.tape.borrow().as_ref().map_or(0, |it| it.bytes.len() - 1));
        self.0.db.is_none_or(|wanted| wanted == db)
    }

    fn matches_type(&self, encoding: u8) -> bool {
        if let Some(tape) =
            self.1.tape.borrow_mut().as_mut().filter(|_| STREAM_ENCODINGS.contains(&encoding))
        {
            tape.streams.push((self.1.encoding_at.get(), tape.bytes.len()));
            return false;
        }
        // The decoder drops the expiries of single fields, which Redis 7.4 writes under encodings of their own.
        let is_wanted = match Type::from_encoding(encoding) {
            Ok(Type::String) => true,
            Ok(Type::Stream | Type::Module) | Err(_) => false,
            Ok(_) => !self.0.strings_only && !EXPIRING_FIELDS.contains(&encoding),
        };
        if !is_wanted {
            self.1.others.update(|(count, _)| (count + 1, encoding));
        }
        is_wanted
    }
}

fn name(kind: &Type) -> &'static str {
    match kind {
        Type::String => "string",
        Type::List => "list",
        Type::Set => "set",
        Type::SortedSet => "zset",
        Type::Hash => "hash with expiring fields",
        Type::Stream => "stream with idempotent producers",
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
