//! Keys that commands touch.

use std::ops::Bound;

use bytes::Bytes;
use engine::Cf;
use proto::keys::lookup_key;
use proto::peer::Region;
use proto::txn::{self, Target};
use raftstore::KeySpan;
use types::layout;

use super::command::{Command, Read, Write};
use super::format::{encode_key, encode_range};
use super::typed::step::Typed;
use super::walk::Walk;

/// Returns the span of the engine's keys that commands touch; an empty span of the region if they
/// touch none.
pub(crate) fn span_of<'a>(
    commands: impl Iterator<Item = &'a Command> + Clone,
    region: &Region,
) -> KeySpan {
    // The engine's keys sort as the users' do, so only those at the ends are copied.
    let mut ends: Option<(&Bytes, &Bytes)> = None;
    for command in commands.clone() {
        for_keys(command, &mut |_, key| {
            ends = Some(ends.map_or((key, key), |(first, last)| (first.min(key), last.max(key))));
        });
    }
    let named = ends.map(|(first, last)| {
        let key = encode_key(first);
        let last = if first == last { key.clone() } else { encode_key(last) };
        KeySpan { first: key, last: Bound::Included(last) }
    });
    let spans = named.into_iter().chain(commands.filter_map(span_apart));
    spans.reduce(joined).unwrap_or_else(|| KeySpan::none_in(region))
}

/// Returns a key that commands touch, and that is not in a region.
pub(crate) fn key_outside<'a>(
    commands: impl Iterator<Item = &'a Command> + Clone,
    region: &Region,
) -> Option<Bytes> {
    // Nearly always there is none, which takes no copy of a key to find out.
    let is_inside = |command: &Command| {
        let mut is_inside = span_apart(command).is_none_or(|span| span.outside(region).is_none());
        for_keys(command, &mut |_, key| is_inside &= region.contains(&lookup_key([key])));
        is_inside
    };
    if commands.clone().all(is_inside) { None } else { span_of(commands, region).outside(region) }
}

impl Command {
    /// Returns the raw keys that it names.
    #[must_use]
    pub fn keys(&self) -> Vec<(Cf, Bytes)> {
        let mut keys = Vec::new();
        for_keys(self, &mut |cf, key| keys.push((cf, key.clone())));
        keys
    }

    /// Returns the first key that it touches, as the engine has it.
    #[must_use]
    pub fn first_engine_key(&self) -> Option<Bytes> {
        let mut first = None;
        for_keys(self, &mut |_, key| _ = first.get_or_insert_with(|| encode_key(key)));
        first.or_else(|| Some(span_apart(self)?.first))
    }
}

/// Returns the span of a command that touches a range of raw keys, collections, or keys of transactions.
fn span_apart(command: &Command) -> Option<KeySpan> {
    let range = match command {
        Command::Write(Write::DeleteRange { start, end, .. })
        | Command::Read(
            Read::CountRange { start, end, .. }
            | Read::BeginWalk { start, end, .. }
            | Read::Walk(Walk { start, end, .. }),
        ) => encode_range(start, end.as_deref()),
        Command::Read(Read::Size { .. }) => encode_range(b"", None),
        Command::Read(Read::Txn(read)) => return txn_span(&read.target()),
        Command::Write(Write::Txn(command)) => return txn_span(&command.write.target()),
        _ => return typed_span(command.typed()?),
    };
    Some(KeySpan { first: range.start, last: range.end.map_or(Bound::Unbounded, Bound::Excluded) })
}

/// Returns the span of the keys of a step with their elements, if it may touch any.
fn typed_span(typed: &Typed) -> Option<KeySpan> {
    let keys = || typed.keys().iter().map(|(_, key)| key).filter(|_| typed.has_elements());
    let end = keys().map(|key| layout::end_of_elements(key)).max()?;
    Some(KeySpan { first: encode_key(keys().min()?), last: Bound::Excluded(encode_key(&end)) })
}

/// Returns the span of keys of transactions.
fn txn_span(target: &Target<'_>) -> Option<KeySpan> {
    match target {
        Target::Keys(keys) => {
            let (first, last) = (keys.iter().min()?, keys.iter().max()?);
            let last = Bound::Included(txn::keys::encode_key(last));
            Some(KeySpan { first: txn::keys::encode_key(first), last })
        }
        Target::Range(start, end) => {
            let end = end.map_or_else(txn::keys::end, |end| txn::keys::encode_key(end));
            Some(KeySpan { first: txn::keys::encode_key(start), last: Bound::Excluded(end) })
        }
    }
}

/// Returns the smallest span that contains both.
fn joined(one: KeySpan, other: KeySpan) -> KeySpan {
    let last = if is_beyond(&one.last, &other.last) { one.last } else { other.last };
    KeySpan { first: one.first.min(other.first), last }
}

/// Whether a bound ends after another one.
fn is_beyond(one: &Bound<Bytes>, other: &Bound<Bytes>) -> bool {
    match (one, other) {
        (_, Bound::Unbounded) => false,
        (Bound::Unbounded, _) => true,
        (Bound::Included(one), Bound::Included(other) | Bound::Excluded(other))
        | (Bound::Excluded(one), Bound::Excluded(other)) => one >= other,
        (Bound::Excluded(one), Bound::Included(other)) => one > other,
    }
}

/// Calls `f` with each raw key that a command names, and its column family.
pub(crate) fn for_keys<'a>(command: &'a Command, f: &mut impl FnMut(Cf, &'a Bytes)) {
    match command {
        Command::Read(Read::Get { cf, key } | Read::Ttl { cf, key })
        | Command::Write(
            Write::Put { cf, key, .. }
            | Write::PutIf { cf, key, .. }
            | Write::Expect { cf, key, .. }
            | Write::GetDelete { cf, key }
            | Write::Add { cf, key, .. }
            | Write::AddFloat { cf, key, .. }
            | Write::Append { cf, key, .. }
            | Write::SetRange { cf, key, .. }
            | Write::SetBit { cf, key, .. }
            | Write::SetExpiry { cf, key, .. }
            | Write::GetSetExpiry { cf, key, .. },
        ) => f(*cf, key),
        Command::Read(Read::GetMany { cf, keys } | Read::Exists { cf, keys })
        | Command::Write(Write::Delete { cf, keys }) => keys.iter().for_each(|key| f(*cf, key)),
        Command::Write(Write::PutMany { cf, pairs, .. } | Write::PutManyIfAbsent { cf, pairs }) => {
            pairs.iter().for_each(|(key, _)| f(*cf, key))
        }
        Command::Write(Write::CopyKey { cf, from, to, .. }) => {
            [from, to].into_iter().for_each(|key| f(*cf, key));
        }
        Command::Write(Write::Hold(step)) => step.keys().for_each(|(cf, key)| f(*cf, key)),
        Command::Write(Write::DeleteRange { .. } | Write::Txn(_))
        | Command::Read(
            Read::Size { .. }
            | Read::CountRange { .. }
            | Read::BeginWalk { .. }
            | Read::Walk(_)
            | Read::Txn(_),
        ) => {}
    }
}

/// Whether a command touches no other keys than those that it names.
pub(crate) fn names_all_keys(command: &Command) -> bool {
    span_apart(command).is_none()
}
