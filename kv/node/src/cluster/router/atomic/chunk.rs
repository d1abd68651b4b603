//! Execution state of an atomic chunk: [`AtomicChunk`].

use std::ops::Range;

use bytes::Bytes;
use engine::Cf;
use proto::outcome::{RequestError, Response, Time};

use super::copies::Copies;
use crate::clock::conversion_ms;
use crate::raw::command::{Chunk, Command, Condition, Write};
use crate::raw::error::{Error, engine_failure};
use crate::raw::format::{absent_value, decode_value, encode_key, encode_value};
use crate::raw::hold::{Change, HoldAction, HoldId, Key};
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
    /// Maximum number of regions in which it takes keys at once.
    pub(super) width: usize,
    pub(super) phase: Phase,
    /// Steps that end its pins, and that have not begun.
    pub(super) unpins: Vec<HoldAction>,
}

#[derive(Debug)]
pub(super) enum Phase {
    /// The chunk only reads, and holds nothing.
    Looking(Copies),
    /// The chunk waits for the holds on these parts of its keys.
    Taking(Vec<Range<usize>>),
    Deciding {
        changes: Vec<Change>,
        responses: Vec<Response>,
        /// The error of an earlier attempt, whose outcome is unknown.
        lost: Option<RequestError>,
    },
    /// The chunk changes nothing. Its responses are of one moment if its holds still stand, which the first key tells.
    Confirming(Vec<Response>),
    /// The chunk is decided. The keys other than the first are being settled.
    Settling { first: Change, responses: Vec<Response> },
    /// The first key is asked what was decided.
    Resolving { first: Key },
}

impl AtomicChunk {
    pub(super) fn new(id: HoldId, chunk: Chunk, mut keys: Vec<Key>, phase: Phase) -> Box<Self> {
        keys.sort_unstable_by(|one, other| rank(one).cmp(&rank(other)));
        keys.dedup();
        Box::new(AtomicChunk {
            id,
            chunk,
            keys,
            values: Vec::new(),
            asked: 0,
            width: usize::MAX,
            phase,
            unpins: Vec::new(),
        })
    }

    /// Executes the commands on the values of the held keys, at the time of the last region. Returns the responses,
    /// and what becomes of each key. `now` is `ahead_ms` ahead of the wall clock.
    pub(super) fn execute(
        &self,
        now: Time,
        ahead_ms: i64,
    ) -> Result<(Vec<Response>, Vec<Change>), RequestError> {
        self.execute_in_memory(now, ahead_ms)
            .map_err(|error| RequestError::Engine(engine_failure(&error)))
    }

    fn execute_in_memory(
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
        let mut writer = Writer::in_memory(time);
        let mut shifts = Vec::with_capacity(held.len());
        for ((cf, key), at, value) in &held {
            let expiry = value.as_ref().map(decode_value).transpose()?.and_then(|it| it.expiry);
            // A key that lives by its region's time must not look expired here: a later read would find it again.
            let is_in_doubt = expiry.is_some_and(|expiry| (*at..=time).contains(&expiry));
            let ms = if is_in_doubt { ahead(time, *at) } else { conversion_ms(ahead(time, *at)) };
            if let Some(value) = value {
                writer.overlay.batch.put(*cf, encode_key(key), later(value, ms)?);
            }
            shifts.push(ms);
        }
        let given = writer.overlay.batch.len();
        let chunk = checked.later(conversion_ms(ahead(time, now) + ahead_ms));
        let Ok(responses) =
            writer.execute_chunk(chunk.as_ref().unwrap_or(&checked), |writer, command| {
                Ok::<_, !>(writer.execute(command).unwrap_or_else(Error::into_response))
            });
        let mut changes = Vec::with_capacity(held.len());
        for ((key, _, _), ms) in held.into_iter().zip(shifts) {
            let engine_key = encode_key(&key.1);
            let value = writer.overlay.get(key.0, &engine_key)?;
            // Also with the value that it had, since it may be watched.
            let is_changed = writer.overlay.is_written_since(given, key.0, &engine_key);
            let value = value.map(|value| later(&value, -ms)).transpose()?;
            let value = is_changed.then(|| value.unwrap_or_else(absent_value));
            changes.push(Change { key: key.clone(), value });
        }
        Ok((responses, changes))
    }

    /// Whether a value, from a position of `values` on, differs from what a draft read.
    /// A value that cannot be decoded is left to [`AtomicChunk::execute`], which reports it.
    pub(super) fn has_conflict(&self, from: usize) -> bool {
        let (keys, values) = (&self.keys[from..self.values.len()], &self.values[from..]);
        let is_changed = |command: &Command| {
            let Typed::Unchanged { key, digest, .. } = command.typed()? else { return None };
            let (time, value) = &values[keys.binary_search_by_key(&rank(key), rank).ok()?];
            let value = value.as_ref().map(decode_value).transpose().ok()?;
            Some(digest_of(value.filter(|it| it.is_alive(*time)).as_ref()) != digest)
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
