//! Reads that find the bounds of gaps. No write runs meanwhile.

use bytes::Bytes;
use engine::gaps::{Gap, GapMap, Span};
use engine::{Cf, Direction, Range, Result, View};
use parking_lot::Mutex;
use proto::txn::{ReadPoint, RecordKind, Timestamp};

use crate::keys::{after_versions, all_keys, invalid, split_version};
use crate::record::Record;
use crate::versions::{STEPS_MAX, deciding, record_keys, records};

/// Number of records after which a survey ends in one direction, since writers wait for it. The next one goes on from there.
const RECORDS_MAX: u64 = 1024;

/// The number of records that a seek counts for.
const SEEK_RECORDS: u64 = 16;

/// Consecutive deleted keys, in one direction.
pub(super) struct Run {
    /// Its parts that were not known.
    pub(super) gaps: Vec<Gap>,
    /// Its far end.
    pub(super) bound: Bytes,
    /// The encoded key that ends it with a value or a lock.
    pub(super) live: Option<Bytes>,
}

/// Follows the deleted keys from an encoded key on, past known gaps.
pub(super) fn run(
    view: &dyn View,
    known: &Mutex<GapMap>,
    key: &Bytes,
    direction: Direction,
) -> Result<Run> {
    let is_forward = direction == Direction::Forward;
    let mut rest =
        if is_forward { key.clone()..all_keys().end } else { all_keys().start..key.clone() };
    let (mut gaps, mut budget) = (Vec::new(), RECORDS_MAX);
    loop {
        let near = if is_forward { rest.start.clone() } else { rest.end.clone() };
        let (unknown, beyond) = known.lock().split(rest, direction, |_| true);
        if !unknown.is_empty() {
            let (gap, end) = deleted_keys(view, &unknown, direction, budget)?;
            budget = budget.saturating_sub(gap.weight + SEEK_RECORDS);
            if end != End::Span || beyond.is_none() {
                let bound = if is_forward { gap.span.end.clone() } else { gap.span.start.clone() };
                gaps.extend((!gap.span.is_empty()).then_some(gap));
                let live = if let End::Live(key) = end { Some(key) } else { None };
                return Ok(Run { gaps, bound, live });
            }
            gaps.push(Gap::new(unknown, gap.from, gap.weight));
        }
        let Some(beyond) = beyond else { return Ok(Run { gaps, bound: near, live: None }) };
        rest = beyond;
    }
}

/// The reason why a pass over deleted keys has ended.
#[derive(PartialEq, Eq)]
enum End {
    /// The span has no other keys.
    Span,
    Budget,
    /// This encoded key has a value or a lock.
    Live(Bytes),
}

/// Returns the gap with which a span begins, up to its last deleted key. The empty range beyond that key is left out, since
/// new keys tend to be inserted there.
fn deleted_keys(
    view: &dyn View,
    span: &Span,
    direction: Direction,
    records_max: u64,
) -> Result<(Gap, End)> {
    let is_forward = direction == Direction::Forward;
    let near = if is_forward { &span.start } else { &span.end };
    let mut gap = Gap::new(near.clone()..near.clone(), 0, 0);
    let mut end = End::Span;
    for key in keys(view, span, direction) {
        let Key { encoded, newest, records } = key?;
        let is_live = newest.is_some_and(|(_, kind)| kind == RecordKind::Put);
        if is_live || gap.weight >= records_max {
            end = if is_live { End::Live(encoded) } else { End::Budget };
            break;
        }
        gap.weight += records;
        gap.from = gap.from.max(newest.map_or(0, |(ts, _)| ts.0));
        match is_forward {
            true => gap.span.end = after_versions(&encoded),
            false => gap.span.start = encoded,
        }
    }
    let checked = if end == End::Span { span } else { &gap.span };
    let Some(locked) = first_key(view, Cf::Lock, checked, direction)? else {
        return Ok((gap, end));
    };
    match is_forward {
        true => gap.span.end = gap.span.end.min(locked.clone()),
        false => gap.span.start = gap.span.start.max(after_versions(&locked)),
    }
    Ok((gap, End::Live(locked)))
}

/// Narrows the gaps on both sides of a cut to their records, so that further keys at that place cut nothing.
pub(super) fn trim(view: &dyn View, known: &Mutex<GapMap>, cut: &Span) -> Result<()> {
    let below = known.lock().ending_at(&cut.start).cloned();
    let gaps = [below, known.lock().containing(&cut.end).cloned()];
    let mut parts = [None, None];
    for (side, direction) in [Direction::Backward, Direction::Forward].into_iter().enumerate() {
        let Some(mut gap) = gaps[side].clone() else { continue };
        let Some(version) = first_key(view, Cf::Write, &gap.span, direction)? else { continue };
        let (encoded, _) = split_version(&version)?;
        match direction {
            Direction::Backward => gap.span.end = after_versions(&encoded),
            Direction::Forward => gap.span.start = encoded,
        }
        parts[side] = Some(gap);
    }
    // The cut has shared the records evenly, but one side may have them all.
    if let [Some(only), None] | [None, Some(only)] = &mut parts {
        only.weight = gaps.iter().flatten().map(|gap| gap.weight).sum();
    }
    for (gap, part) in gaps.iter().zip(parts) {
        if let Some(gap) = gap {
            known.lock().shrink(gap, part);
        }
    }
    Ok(())
}

/// A key that has records.
struct Key {
    encoded: Bytes,
    /// Its newest put or delete.
    newest: Option<(Timestamp, RecordKind)>,
    /// Number of records that were passed.
    records: u64,
}

impl Key {
    /// Updates `newest` if this record is a newer put or delete.
    fn consider(&mut self, (version, bytes): &(Bytes, Bytes)) -> Result<()> {
        let (_, ts) = split_version(version)?;
        let (record, _) = Record::parse(bytes).ok_or_else(|| invalid("a record"))?;
        if record.is_visible() && self.newest.is_none_or(|(newest, _)| newest < ts) {
            self.newest = Some((ts, record.kind));
        }
        Ok(())
    }
}

fn keys<'a>(
    view: &'a dyn View,
    span: &Span,
    direction: Direction,
) -> Box<dyn Iterator<Item = Result<Key>> + 'a> {
    match view.has_keys_in_memory() {
        true => Box::new(indexed_keys(view, span, direction)),
        false => Box::new(scanned_keys(view, span, direction)),
    }
}

/// Reads only the newest record of each key. Every older one would be a read of the disk, for which all writers wait.
fn indexed_keys<'a>(
    view: &'a dyn View,
    span: &Span,
    direction: Direction,
) -> impl Iterator<Item = Result<Key>> + use<'a> {
    let mut versions = record_keys(view, range(span), direction).peekable();
    std::iter::from_fn(move || {
        Some(versions.next()?.and_then(|mut newest| {
            let ((encoded, _), mut records) = (split_version(&newest)?, 1);
            let is_of_key =
                |it: &Result<Bytes>| it.as_ref().map_or(true, |it| it.starts_with(&encoded));
            while let Some(version) = versions.next_if(is_of_key) {
                (newest, records) = (newest.min(version?), records + 1);
            }
            let mut key = Key { encoded, newest: None, records };
            // Of a key with more records, the newest may not be listed.
            if records < STEPS_MAX as u64
                && let Some(bytes) = view.get(Cf::Write, &newest)?
            {
                key.consider(&(newest, bytes))?;
            }
            if key.newest.is_none()
                && let Some(pair) = deciding(view, &key.encoded, ReadPoint::LATEST)?
            {
                key.consider(&pair)?;
            }
            Ok(key)
        }))
    })
}

fn scanned_keys<'a>(
    view: &'a dyn View,
    span: &Span,
    direction: Direction,
) -> impl Iterator<Item = Result<Key>> + use<'a> {
    let mut pairs = records(view, range(span), direction, ReadPoint::LATEST).peekable();
    std::iter::from_fn(move || {
        let mut key: Option<Key> = None;
        let is_of = |key: &Option<Key>, pair: &Result<(Bytes, Bytes)>| match (key, pair) {
            (Some(key), Ok((version, _))) => version.starts_with(&key.encoded),
            _ => true,
        };
        while let Some(pair) = pairs.next_if(|pair| is_of(&key, pair)) {
            if let Err(error) = pair.and_then(|pair| add_record(&mut key, &pair)) {
                return Some(Err(error));
            }
        }
        key.map(Ok)
    })
}

fn add_record(key: &mut Option<Key>, pair: &(Bytes, Bytes)) -> Result<()> {
    let (encoded, _) = split_version(&pair.0)?;
    let key = key.get_or_insert(Key { encoded, newest: None, records: 0 });
    key.records += 1;
    key.consider(pair)
}

fn first_key(view: &dyn View, cf: Cf, span: &Span, direction: Direction) -> Result<Option<Bytes>> {
    if span.is_empty() {
        return Ok(None);
    }
    view.keys(cf, range(span), direction).next().transpose()
}

fn range(span: &Span) -> Range {
    Range::new(span.start.clone(), span.end.clone())
}
