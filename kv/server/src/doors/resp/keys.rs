//! Commands on keys of any type, and on the whole key space.

use bytes::{Bytes, BytesMut};
use node::format::KEY_BYTES_MAX;
use node::{Chunk, Command as NodeCommand, Cursor, Op, Read, Response, Walk, Write, end_of_prefix};
use proto::resp::{Command, Writer, parse_integer};

use super::args::{NOT_INTEGER, SYNTAX, bytes, is, kept, rest};
use super::problem::Problem;
use super::render::{Render, write_error};
use super::session::Session;
use super::spec::{Answer, CF, KeyScan, Step, read, write};
use crate::glob;

/// Maximum number of keys that one `SCAN` examines.
const SCAN_KEYS_MAX: usize = 100_000;

/// Maximum size in bytes of the keys that one `SCAN` examines.
const SCAN_BYTES_MAX: usize = 16 << 20;

pub(super) fn del(_: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    write(Write::Delete { cf: CF, keys: rest(command, 1) }, Render::Plain)
}

pub(super) fn exists(_: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    read(Read::Exists { cf: CF, keys: rest(command, 1) }, Render::Plain)
}

pub(super) fn rename(_: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    copy_key(command, (true, true), Render::Ok)
}

pub(super) fn renamenx(_: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    copy_key(command, (false, true), Render::Plain)
}

/// `COPY source destination [DB 0] [REPLACE]`
pub(super) fn copy(_: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    let (mut index, mut replaces) = (3, false);
    while index < command.len() {
        if is(command, index, "replace") {
            replaces = true;
        } else if is(command, index, "db") && index + 1 < command.len() {
            index += 1;
            match parse_integer(&command[index]) {
                Some(0) => {}
                Some(_) => return Err(Problem::Text("ERR DB index is out of range")),
                None => return Err(NOT_INTEGER),
            }
        } else {
            return Err(SYNTAX);
        }
        index += 1;
    }
    if command[1] == command[2] {
        return Err(Problem::Text("ERR source and destination objects are the same"));
    }
    copy_key(command, (replaces, false), Render::Plain)
}

fn copy_key(command: &Command, (replaces, moves): (bool, bool), render: Render) -> Answer {
    let (from, to) = (bytes(command, 1), bytes(command, 2));
    write(Write::CopyKey { cf: CF, from, to, replaces, moves }, render)
}

pub(super) fn type_(_: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    read(Read::Exists { cf: CF, keys: rest(command, 1) }, Render::Type)
}

pub(super) fn dbsize(_: &mut Session<'_>, _: &Command, _: &mut Writer<'_>) -> Answer {
    Ok(Step::Size)
}

/// Counts all keys, and appends the answer. Returns whether that succeeded.
pub(super) async fn run_size(session: &mut Session<'_>, output: &mut BytesMut) -> bool {
    let outcome = session.execute(Op::Count(CF)).await;
    let mut writer = Writer::new(output, session.version);
    match &outcome {
        Ok(responses) => {
            return responses.iter().all(|it| Render::Plain.write(it, session.wall(), &mut writer));
        }
        Err(error) => write_error(error, &mut writer),
    }
    false
}

/// `FLUSHALL [ASYNC | SYNC]` and `FLUSHDB`
pub(super) fn flush(_: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    match command.len() {
        1 => {}
        2 if is(command, 1, "async") || is(command, 1, "sync") => {}
        _ => return Err(SYNTAX),
    }
    write(Write::DeleteRange { cf: CF, start: Bytes::new(), end: None }, Render::Ok)
}

/// `KEYS pattern`
pub(super) fn keys(_: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    let pattern = Some(kept(command, 1));
    Ok(Step::Scan(KeyScan { cursor: None, pattern, count: None, strings: true }))
}

/// `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`
pub(super) fn scan(_: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    let cursor = std::str::from_utf8(&command[1]).ok().and_then(|text| {
        text.parse::<u64>().ok().or_else(|| text.parse::<i64>().ok().map(i64::cast_unsigned))
    });
    let number = cursor.ok_or(Problem::Text("ERR invalid cursor"))?;
    // As in redis, a number that no scan returns is not an error: the scan is at its end.
    let cursor = (number > 0).then(|| Cursor::from_number(number).unwrap_or(Cursor::END));
    let mut scan = KeyScan { cursor, pattern: None, count: Some(10), strings: true };
    let mut index = 2;
    while index < command.len() {
        if index + 1 == command.len() {
            return Err(SYNTAX);
        } else if is(command, index, "match") {
            scan.pattern = Some(kept(command, index + 1));
        } else if is(command, index, "count") {
            let count = parse_integer(&command[index + 1]).ok_or(NOT_INTEGER)?;
            let count = usize::try_from(count).ok().filter(|&count| count > 0).ok_or(SYNTAX)?;
            scan.count = Some(count.min(SCAN_KEYS_MAX));
        } else if is(command, index, "type") {
            scan.strings = is(command, index + 1, "string");
        } else {
            return Err(SYNTAX);
        }
        index += 2;
    }
    Ok(Step::Scan(scan))
}

/// Lists keys, and appends the answer. Returns whether that succeeded.
pub(super) async fn run_scan(
    session: &mut Session<'_>,
    mut scan: KeyScan,
    output: &mut BytesMut,
) -> bool {
    let read = scan.begin(session).await;
    match session.execute(Op::from(Chunk::from(vec![read]))).await {
        Ok(responses) => responses.iter().all(|response| scan.write(response, session, output)),
        Err(error) => {
            write_error(&error, &mut Writer::new(output, session.version));
            false
        }
    }
}

impl KeyScan {
    /// Returns the command that reads the keys to examine.
    pub(super) async fn begin(&mut self, session: &mut Session<'_>) -> NodeCommand {
        // A pattern that begins with literal text matches only keys with that prefix.
        let mut prefix = self.pattern.as_ref().map(|it| glob::prefix(it)).unwrap_or_default();
        prefix.truncate(KEY_BYTES_MAX);
        let (cf, end, start) = (CF, end_of_prefix(&prefix), Bytes::from(prefix));
        let cursor = match (self.cursor, self.count) {
            (Some(cursor), _) => cursor,
            (None, None) => Cursor::default(),
            (None, Some(_)) => {
                let begin = Read::BeginWalk { cf, start: start.clone(), end: end.clone() };
                let chosen = session.execute(Op::from(Chunk::from(vec![begin.into()]))).await;
                match chosen.as_deref() {
                    Ok([Response::Count(level)]) => Cursor::begin(*level),
                    // Every level is valid; the read of the page tells what is wrong.
                    _ => Cursor::default(),
                }
            }
        };
        self.cursor = Some(cursor);
        let keys_max = self.count.unwrap_or(usize::MAX);
        let bytes_max = self.count.map_or(usize::MAX, |_| SCAN_BYTES_MAX);
        Read::Walk(Walk { cf, start, end, cursor, keys_max, bytes_max }).into()
    }

    /// Appends the answer for the response to that command. Returns whether it is no error.
    pub(super) fn write(
        &self,
        response: &Response,
        session: &mut Session<'_>,
        output: &mut BytesMut,
    ) -> bool {
        let mut writer = Writer::new(output, session.version);
        let Response::Page { pairs, has_more } = response else {
            return Render::Plain.write(response, session.now, &mut writer);
        };
        let (pairs, next) = match pairs.split_last() {
            Some(((next, _), pairs)) if *has_more => (pairs, Some(next)),
            _ => (&pairs[..], None),
        };
        let is_asked_for = |key: &Bytes| {
            self.strings && self.pattern.as_ref().is_none_or(|pattern| glob::matches(pattern, key))
        };
        let keys: Vec<&Bytes> =
            pairs.iter().map(|(key, _)| key).filter(|key| is_asked_for(key)).collect();
        if self.count.is_some() {
            let next = next.map_or(0, |key| self.cursor.unwrap_or_default().of(key).number());
            writer.array(2);
            writer.bulk(next.to_string().as_bytes());
        }
        writer.array(keys.len());
        keys.into_iter().for_each(|key| writer.bulk(key));
        true
    }
}
