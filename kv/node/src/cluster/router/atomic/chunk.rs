//! Execution state of an atomic chunk: [`AtomicChunk`].

use std::convert::Infallible;

use bytes::Bytes;
use engine::{Batch, Cf, Durability, Engine, Memory};
use proto::outcome::{RequestError, Response, Time};

use crate::clock::conversion_ms;
use crate::raw::command::{Chunk, Command, Condition, Write};
use crate::raw::error::Error;
use crate::raw::format::{
    CLUSTER_VALUE_BYTES_MAX, absent_value, decode_value, encode_key, encode_value,
};
use crate::raw::hold::{Change, HoldId, Key};
use crate::raw::read::Source;
use crate::raw::typed::step::{Typed, digest_of};
use crate::raw::write::Writer;

/// An atomic chunk whose keys are in several regions.
#[derive(Debug)]
pub(in crate::cluster::router) struct AtomicChunk {
    pub(super) id: HoldId,
    /// The commands; none if another store began to execute them, and was lost.
    pub(super) chunk: Chunk,
    /// Its keys, by [`rank`].
    pub(super) keys: Vec<Key>,
    /// The values of the keys held so far, in the order of `keys`, each with its region's time when it was read.
    pub(super) values: Vec<(Time, Option<Bytes>)>,
    /// Number of keys, from the front of `keys`, for which a hold has been requested.
    pub(super) asked: usize,
    pub(super) phase: Phase,
}

#[derive(Debug)]
pub(super) enum Phase {
    /// The chunk waits for the holds on this many more keys.
    Taking(usize),
    Deciding {
        changes: Vec<Change>,
        responses: Vec<Response>,
        /// The error of an earlier attempt, whose outcome is unknown.
        lost: Option<RequestError>,
    },
    /// The chunk changes nothing. Its responses are of one moment if its holds still stand, which the first key tells.
    Confirming(Vec<Response>),
    /// The chunk is decided. `left` regions have still to answer.
    Settling { left: usize, is_settled: bool, first: Change, responses: Vec<Response> },
    /// The first key is asked what was decided.
    Resolving { first: Key },
}

impl AtomicChunk {
    pub(super) fn new(id: HoldId, chunk: Chunk, mut keys: Vec<Key>, phase: Phase) -> Box<Self> {
        keys.sort_unstable_by(|one, other| rank(one).cmp(&rank(other)));
        keys.dedup();
        Box::new(AtomicChunk { id, chunk, keys, values: Vec::new(), asked: 0, phase })
    }

    /// Executes the commands on the values of the held keys, at the time of the last region. Returns the responses,
    /// and what becomes of each key. `now` is `ahead_ms` ahead of the wall clock.
    pub(super) fn execute(
        &self,
        now: Time,
        ahead_ms: i64,
    ) -> engine::Result<(Vec<Response>, Vec<Change>)> {
        let held: Vec<(&Key, Time, &Option<Bytes>)> = self
            .keys
            .iter()
            .zip(&self.values)
            .map(|(key, (time, value))| (key, *time, value))
            .collect();
        let checked = self.without_checks();
        let time = held.iter().map(|(_, time, _)| *time).max().unwrap_or(now);
        let ahead = |time: Time, of: Time| time.0.checked_signed_diff(of.0).unwrap_or(0);
        let (engine, mut batch) = (Memory::new(), Batch::new());
        let mut shifts = Vec::with_capacity(held.len());
        for ((cf, key), at, value) in &held {
            let expiry = value.as_ref().map(decode_value).transpose()?.and_then(|it| it.expiry);
            // A key that lives by its region's time must not look expired here: a later read would find it again.
            let is_in_doubt = expiry.is_some_and(|expiry| (*at..=time).contains(&expiry));
            let ms = if is_in_doubt { ahead(time, *at) } else { conversion_ms(ahead(time, *at)) };
            if let Some(value) = value {
                batch.put(*cf, encode_key(key), later(value, ms)?);
            }
            shifts.push(ms);
        }
        engine.write(batch, Durability::Never)?;
        let chunk = checked.later(conversion_ms(ahead(time, now) + ahead_ms));
        let (may_expire, limit) = ([true; Cf::ALL.len()], CLUSTER_VALUE_BYTES_MAX);
        let mut writer = Writer::new(&engine, time, may_expire, limit);
        let Ok(responses) =
            writer.execute_chunk(chunk.as_ref().unwrap_or(&checked), |writer, command| {
                Ok::<_, Infallible>(writer.execute(command).unwrap_or_else(Error::into_response))
            });
        let mut changes = Vec::with_capacity(held.len());
        for ((key, _, _), ms) in held.into_iter().zip(shifts) {
            let engine_key = encode_key(&key.1);
            let value = writer.overlay.get(key.0, &engine_key)?;
            // Also with the value that it had, since it may be watched.
            let is_changed = writer.overlay.is_written(key.0, &engine_key);
            let value = value.map(|value| later(&value, -ms)).transpose()?;
            let value = is_changed.then(|| value.unwrap_or_else(absent_value));
            changes.push(Change { key: key.clone(), value });
        }
        Ok((responses, changes))
    }

    /// Whether the `values` of the keys that a region has just held differ, at its `time`, from what a draft read.
    /// A value that cannot be decoded is left to [`AtomicChunk::execute`], which reports it.
    pub(super) fn has_conflict(&self, time: Time, values: &[Option<Bytes>]) -> bool {
        let keys = &self.keys[self.values.len()..];
        let is_changed = |command: &Command| {
            let Typed::Unchanged { key, digest, .. } = command.typed()? else { return None };
            let value = values.get(keys.binary_search_by_key(&rank(key), rank).ok()?)?;
            let value = value.as_ref().map(decode_value).transpose().ok()?;
            Some(digest_of(value.filter(|it| it.is_alive(time)).as_ref()) != digest)
        };
        self.chunk.commands.iter().any(|command| is_changed(command) == Some(true))
    }

    /// Returns the chunk with conditions that always hold in place of the checks of a draft.
    fn without_checks(&self) -> Chunk {
        let mut chunk = self.chunk.clone();
        for command in &mut chunk.commands {
            let Some(Typed::Unchanged { key, .. }) = command.typed() else { continue };
            let (cf, key) = key.clone();
            *command = Write::Expect { cf, key, condition: Condition::Always }.into();
        }
        chunk
    }
}

/// Returns the sort key by which holds are taken. The column family comes last, so each region is visited once.
pub(super) fn rank((cf, key): &Key) -> (&Bytes, Cf) {
    (key, *cf)
}

/// Returns an engine's value as a region has it whose time is ahead by `ms`.
fn later(value: &Bytes, ms: i64) -> engine::Result<Bytes> {
    let decoded = decode_value(value)?;
    Ok(match (decoded.expiry, ms) {
        (None, _) | (_, 0) => value.clone(),
        (Some(expiry), ms) => {
            encode_value(&decoded.data, Some(Time(expiry.0.saturating_add_signed(ms))))
        }
    })
}
