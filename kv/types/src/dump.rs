//! `DUMP` and `RESTORE`, whose [payloads](crate::rdb) Redis reads and writes too.

use bytes::Bytes;
use proto::outcome::{Failure, Time};

use crate::args::{Args, integer};
use crate::layout::{Header, Kind};
use crate::rdb::{self, Input, Value};
use crate::reply::{Error, INCOMPLETE, Reply, Result, SYNTAX, failed, refused};
use crate::rows;
use crate::view::Stored;
use crate::workspace::{READ_BYTES_MAX, Workspace};

const BAD_DATA: Error = refused("ERR Bad data format");

/// The options of `RESTORE`. `IDLETIME` and `FREQ` are only checked, since no key has either.
#[derive(Clone, Copy, Default)]
struct Options {
    replaces: bool,
    is_absolute: bool,
}

impl Options {
    fn parse(words: &[Bytes]) -> Result<Options> {
        let (mut args, mut options) = (Args(&words[4..]), Options::default());
        let (mut has_idle_time, mut has_frequency) = (false, false);
        while !args.is_empty() {
            if args.eat("replace") {
                options.replaces = true;
            } else if args.eat("absttl") {
                options.is_absolute = true;
            } else if !has_frequency && let Some(seconds) = args.option("idletime") {
                has_idle_time = true;
                if integer(seconds)? < 0 {
                    return Err(refused("ERR Invalid IDLETIME value, must be >= 0"));
                }
            } else if !has_idle_time && let Some(count) = args.option("freq") {
                has_frequency = true;
                if u8::try_from(integer(count)?).is_err() {
                    return Err(refused("ERR Invalid FREQ value, must be >= 0 and <= 255"));
                }
            } else {
                return Err(SYNTAX);
            }
        }
        Ok(options)
    }
}

pub(crate) fn dump(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let key = space.key(&words[1]);
    let value = match space.value(&key)? {
        None => return Ok(Reply::Null),
        Some(stored) if Header::decode(&stored.data).is_none() => Value::String(stored.data),
        Some(_) => {
            let collection = space.open_any(key)?.ok_or(INCOMPLETE)?;
            Value::Collection(collection.header.kind, rows::read(space, &collection)?)
        }
    };
    Ok(Reply::Bulk(rdb::sealed(value.encode().ok_or(INCOMPLETE)?).into()))
}

pub(crate) fn restore(space: &mut Workspace<'_>, words: &[Bytes]) -> Result {
    let (options, key) = (Options::parse(words)?, space.key(&words[1]));
    if !options.replaces && space.value(&key)?.is_some() {
        return Err(refused("BUSYKEY Target key name already exists."));
    }
    let ttl = u64::try_from(integer(&words[2])?)
        .map_err(|_| refused("ERR Invalid TTL value, must be >= 0"))?;
    let start = if options.is_absolute { 0 } else { space.now().0 };
    let expiry = (ttl > 0).then(|| Time(start.saturating_add(ttl).min(i64::MAX.cast_unsigned())));
    let value = decode(&words[3])?;
    space.remove(key.clone())?;
    match value {
        _ if expiry.is_some_and(|it| it <= space.now()) => {}
        Value::String(string) => {
            space.check_new_string(&string)?;
            space.changes.set(key, Some(Stored::new(string, expiry)));
        }
        Value::Collection(kind, rows) => {
            // The commands that add the rows cause no events of their own.
            let noted = space.noted.take();
            rows::write(space, &words[1], kind, &rows)?;
            space.noted = noted;
            let mut collection = space.open_any(key)?.ok_or(BAD_DATA)?;
            if kind != Kind::Stream && collection.len() != rows.len() as u64 {
                return Err(BAD_DATA);
            }
            collection.expiry = expiry;
            space.save(&collection);
        }
    }
    Ok(Reply::Ok)
}

fn decode(payload: &[u8]) -> Result<Value> {
    let body =
        rdb::body(payload).ok_or(refused("ERR DUMP payload version or checksum are wrong"))?;
    let mut input = Input::new(body, READ_BYTES_MAX);
    match Value::decode(&mut input) {
        Some(value) => Ok(value),
        None if input.is_exhausted() => Err(failed(&Failure::TooMuch { limit: READ_BYTES_MAX })),
        None => Err(BAD_DATA),
    }
}

/// Returns the position of the time of day in a `RESTORE`, if it has one.
pub(crate) fn time_position(words: &[Bytes]) -> Option<usize> {
    Options::parse(words).is_ok_and(|it| it.is_absolute).then_some(2)
}
