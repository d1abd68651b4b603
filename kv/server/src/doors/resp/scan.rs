//! `KEYS` and `SCAN`.

use bytes::{Bytes, BytesMut};
use engine::{Cf, Direction};
use node::format::KEY_BYTES_MAX;
use node::{
    Chunk, Command as NodeCommand, Cursor, Op, Read, RequestError, Response, Scan, Walk,
    end_of_prefix,
};
use proto::resp::{Command, Writer, parse_integer};
use types::{glob, layout};

use super::args::{NOT_INTEGER, SYNTAX, is, kept};
use super::problem::Problem;
use super::render::{Render, write_error};
use super::session::Session;
use super::spec::{Answer, KeyScan, Step};

/// Maximum number of keys that one `SCAN` examines.
const SCAN_KEYS_MAX: usize = 100_000;

/// Maximum size in bytes of the keys that one `SCAN` examines.
const SCAN_BYTES_MAX: usize = 16 << 20;

/// Limits of the keys that `KEYS` examines at a time, if it reads them in pages.
const PAGE_KEYS: usize = 32_768;
const PAGE_BYTES: usize = 4 << 20;

/// `KEYS pattern`
pub(super) fn keys(session: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    let pattern = Some(kept(command, 1));
    Ok(Step::Scan(KeyScan {
        cursor: None,
        pattern,
        count: None,
        kind: None,
        database: session.database,
    }))
}

/// `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`
pub(super) fn scan(session: &mut Session<'_>, command: &Command, _: &mut Writer<'_>) -> Answer {
    let cursor = std::str::from_utf8(&command[1]).ok().and_then(|text| {
        text.parse::<u64>().ok().or_else(|| text.parse::<i64>().ok().map(i64::cast_unsigned))
    });
    let number = cursor.ok_or(Problem::Text("ERR invalid cursor"))?;
    // As in redis, a number that no scan returns is not an error: the scan is at its end.
    let cursor = (number > 0).then(|| Cursor::from_number(number).unwrap_or(Cursor::END));
    let mut scan =
        KeyScan { cursor, pattern: None, count: Some(10), kind: None, database: session.database };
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
            scan.kind = Some(kept(command, index + 1));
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
    let listed = if scan.count.is_none() && !session.mailbox.reads_one_moment() {
        scan.all_in_pages(session).await.map(|names| {
            write_names(&names, &mut Writer::new(output, session.version));
            true
        })
    } else {
        let read = scan.begin(session).await;
        match session.execute(Op::from(Chunk::from(vec![read]))).await {
            Ok(responses) => Ok(scan.write(&responses[0], session, output).await),
            Err(error) => Err(error),
        }
    };
    listed
        .inspect_err(|it| write_error(it, &mut Writer::new(output, session.version)))
        .unwrap_or(false)
}

fn write_names(names: &[Bytes], writer: &mut Writer<'_>) {
    writer.array(names.len());
    names.iter().for_each(|name| writer.bulk(name));
}

impl KeyScan {
    /// Returns the keys that can match. A pattern that begins with literal text matches only those with that prefix.
    fn range(&self) -> (Cf, Bytes, Option<Bytes>) {
        let prefix = self.pattern.as_ref().map(|it| glob::prefix(it)).unwrap_or_default();
        let (cf, mut start) = layout::key(self.database, &prefix.into());
        start.truncate(KEY_BYTES_MAX);
        let end = end_of_prefix(&start);
        (cf, start, end)
    }

    /// Returns the names that match the pattern.
    fn matching(&self, pairs: &[(Bytes, Bytes)]) -> impl Iterator<Item = Bytes> {
        let prefix_bytes = layout::bounds(self.database).1.len();
        let names = pairs.iter().map(move |(key, _)| key.slice(prefix_bytes..));
        names.filter(|name| self.pattern.as_ref().is_none_or(|it| glob::matches(it, name)))
    }

    /// Returns all names that match. No request has more than a page, so neither its memory nor its time grows with the data.
    async fn all_in_pages(&self, session: &mut Session<'_>) -> Result<Vec<Bytes>, RequestError> {
        let ((cf, mut start, end), mut found) = (self.range(), Vec::new());
        loop {
            let scan = Scan {
                cf,
                start,
                end: end.clone(),
                direction: Direction::Forward,
                keys_only: true,
                pairs_max: PAGE_KEYS,
                bytes_max: PAGE_BYTES,
            };
            let (mut pairs, has_more) = session.page(scan).await?;
            // The next page begins with it.
            let next = pairs.pop_if(|_| has_more);
            // A slice could keep its whole page in memory.
            found.extend(self.matching(&pairs).map(|name| Bytes::copy_from_slice(&name)));
            let Some((next, _)) = next else { return Ok(found) };
            start = next;
        }
    }

    /// Returns the command that reads the keys to examine.
    pub(super) async fn begin(&mut self, session: &mut Session<'_>) -> NodeCommand {
        let (cf, start, end) = self.range();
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
    pub(super) async fn write(
        &self,
        response: &Response,
        session: &mut Session<'_>,
        output: &mut BytesMut,
    ) -> bool {
        let Response::Page { pairs, has_more } = response else {
            return session.answer(Render::Plain, response, output);
        };
        let (pairs, next) = match pairs.split_last() {
            Some(((next, _), pairs)) if *has_more => (pairs, Some(next)),
            _ => (&pairs[..], None),
        };
        let names = self.of_kind(session, self.matching(pairs).collect()).await;
        let mut writer = Writer::new(output, session.version);
        let Ok(names) = names.inspect_err(|error| write_error(error, &mut writer)) else {
            return false;
        };
        if self.count.is_some() {
            let next = next.map_or(0, |key| self.cursor.unwrap_or_default().of(key).number());
            writer.array(2);
            writer.bulk(next.to_string().as_bytes());
        }
        write_names(&names, &mut writer);
        true
    }

    /// Returns the names of the keys that have the requested type, which only their values tell.
    async fn of_kind(
        &self,
        session: &mut Session<'_>,
        names: Vec<Bytes>,
    ) -> Result<Vec<Bytes>, RequestError> {
        let Some(kind) = &self.kind else { return Ok(names) };
        let (mut rest, mut found) = (&names[..], Vec::new());
        while !rest.is_empty() {
            let keys = rest.iter().take(1024).map(|name| layout::key(self.database, name));
            let gets: Vec<NodeCommand> =
                keys.map(|(cf, key)| Read::Get { cf, key }.into()).collect();
            for response in session.execute(Chunk::from(gets).into()).await? {
                let is_wanted = matches!(response, Response::Value(Some(it)) if kind.eq_ignore_ascii_case(layout::type_name(&it).as_bytes()));
                found.extend(rest.split_off_first().filter(|_| is_wanted).cloned());
            }
        }
        Ok(found)
    }
}
