//! `RANDOMKEY`.
//!
//! An ordered store cannot count to the n-th key cheaply. So the search descends through the prefixes of the keys,
//! by a random byte wherever they differ, until few keys are left. Keys in sparse parts of the key space are
//! therefore more likely than others.

use bytes::{Bytes, BytesMut};
use engine::Direction;
use node::{RequestError, Scan, end_of_prefix};
use proto::resp::{Command, Writer};
use rand::seq::IndexedRandom;
use types::layout;

use super::render::{Render, write_error};
use super::session::Session;
use super::spec::{Answer, KeyScan, Step};

/// Number of keys among which one is chosen uniformly.
const PAGE_KEYS: usize = 128;

/// Maximum number of steps of the descent.
const DEPTH_MAX: usize = 32;

pub(super) fn randomkey(_: &mut Session<'_>, _: &Command, _: &mut Writer<'_>) -> Answer {
    Ok(Step::RandomKey)
}

/// Finds a key, and appends the answer. Returns whether that succeeded.
pub(super) async fn run(session: &mut Session<'_>, output: &mut BytesMut) -> bool {
    let page = descend(session).await;
    let mut out = Writer::new(output, session.version);
    match &page {
        Ok(keys) => out.bulk_or_null(keys.choose(&mut rand::rng()).map(|key| &key[..])),
        Err(error) => write_error(error, &mut out),
    }
    page.is_ok()
}

/// Returns a read among whose keys one is chosen. A descent takes several requests, and a transaction is one.
pub(super) async fn in_one_request(session: &mut Session<'_>) -> (node::Command, Render) {
    let database = session.database;
    let mut scan =
        KeyScan { cursor: None, pattern: None, count: Some(PAGE_KEYS), kind: None, database };
    (scan.begin(session).await, Render::RandomKey(layout::bounds(database).1.len()))
}

/// Returns some keys with a random prefix; none only if there are no keys.
async fn descend(session: &mut Session<'_>) -> Result<Vec<Bytes>, RequestError> {
    let mut page = keys(session, b"", None, Direction::Forward).await?;
    let mut end = None;
    for _ in 0..DEPTH_MAX {
        let Some(first) = page.first().filter(|_| page.len() == PAGE_KEYS) else { break };
        let last =
            keys(session, first, end.clone(), Direction::Backward).await?.pop().unwrap_or_default();
        let common = engine::shared_len(first, &last);
        // Keys may have been removed meanwhile.
        let Some(&highest) = last.get(common) else { break };
        let lowest = match first.get(common) {
            Some(&byte) => byte,
            // The first key is the prefix itself, which no further step would find.
            None if rand::random_range(0..PAGE_KEYS) == 0 => return Ok(vec![first.clone()]),
            None => page[1].get(common).map_or(0, |&byte| byte.min(highest)),
        };
        let start = [&last[..common], &[rand::random_range(lowest..=highest)]].concat();
        let mut found = keys(session, &start, end, Direction::Forward).await?;
        let Some(prefix) = found.first().and_then(|key| key.get(..=common)).map(Vec::from) else {
            break;
        };
        found.retain(|key| key.starts_with(&prefix));
        (page, end) = (found, end_of_prefix(&prefix));
    }
    Ok(page)
}

/// Returns the first page of the keys of a range or, backward, its last key.
async fn keys(
    session: &mut Session<'_>,
    start: &[u8],
    end: Option<Bytes>,
    direction: Direction,
) -> Result<Vec<Bytes>, RequestError> {
    let ((cf, first, behind), database) = (layout::bounds(session.database), session.database);
    let located = |name: Bytes| layout::key(database, &name).1;
    let (start, end) = (located(Bytes::copy_from_slice(start)), end.map(located).or(behind));
    let pairs_max = if direction == Direction::Forward { PAGE_KEYS } else { 1 };
    let scan =
        Scan { cf, start, end, direction, keys_only: true, pairs_max, bytes_max: usize::MAX };
    let (pairs, _) = session.page(scan).await?;
    Ok(pairs.into_iter().map(|(key, _)| key.slice(first.len()..)).collect())
}
