//! Short writes of one key that are executed together: [`Series`].
//!
//! They share a workspace, so the header of their collection is read and written once, and so are the counts of a sorted
//! set. The replies and the stored data are the same as if the calls had been executed one by one.

mod read_ahead;

use std::ops::Range;

use bytes::{Bytes, BytesMut};

use crate::call::Call;
use crate::changes::Changes;
use crate::layout::generation;
use crate::peeked::Peeked;
use crate::view::View;
use crate::workspace::Workspace;
use crate::{members, zset};
use read_ahead::ReadAhead;

/// Maximum size of the replies of a series in bytes.
const REPLY_BYTES_MAX: usize = 4 << 20;

/// The result of several calls.
#[derive(Debug)]
#[non_exhaustive]
pub struct Series {
    /// For each call, its reply in RESP, and whether it has changed the key.
    pub replies: Vec<(Bytes, bool)>,
    /// The writes of all calls.
    pub changes: Changes,
}

impl Series {
    /// Whether a call may be in a series that begins with `first`.
    #[must_use]
    pub fn admits(first: &Call, call: &Call) -> bool {
        // No fast write reads ranks, which are out of date until the series ends.
        matches!(call.spec.flags, ["write", "fast"] | ["write", "denyoom", "fast"])
            && !call.has_events
            && call.keys().len() == 1
            && call.keys() == first.keys()
    }

    /// Executes calls that it [admits](Series::admits). Returns `None` if one of them fails or the replies are large: then
    /// execute them one by one.
    pub fn execute<'a>(
        calls: impl IntoIterator<Item = &'a Call>,
        view: &dyn View,
        value_bytes_max: usize,
    ) -> Option<Series> {
        let calls = Vec::from_iter(calls);
        let view = ReadAhead::new(view);
        let mut space = Workspace::new(&view, 0, 0, value_bytes_max);
        space.peeked = peek_members(&view, &calls).unwrap_or_default();
        let (mut out, mut ends) = (BytesMut::new(), Vec::with_capacity(calls.len()));
        let runs = calls.chunk_by(|one, next| std::ptr::eq(one.spec, next.spec));
        for (call, following) in runs.flat_map(|run| run.iter().zip((0..run.len()).rev())) {
            view.announce(call.spec.name, following);
            space.peeked.advance(members_of(call).count());
            let revision = space.changes.revision();
            space.begin(call.database, call.seed);
            (call.spec.run)(&mut space, &call.words).ok()?.write(&mut out, call.version);
            ends.push((out.len(), space.changes.revision() != revision));
            if out.len() > REPLY_BYTES_MAX {
                return None;
            }
            // The others are likely to be as long.
            if ends.len() == 1 {
                out.reserve(REPLY_BYTES_MAX.min(out.len() * following));
            }
        }
        zset::update_ranks(&mut space);
        let (out, mut start) = (out.freeze(), 0);
        let reply = |(end, is_changed)| {
            (reply_at(&out, std::mem::replace(&mut start, end)..end), is_changed)
        };
        Some(Series { replies: ends.into_iter().map(reply).collect(), changes: space.changes })
    }
}

/// Returns a reply of a series. The most common ones are constants, so that two threads need not share a reference count.
fn reply_at(replies: &Bytes, range: Range<usize>) -> Bytes {
    match &replies[range.clone()] {
        b":0\r\n" => Bytes::from_static(b":0\r\n"),
        b":1\r\n" => Bytes::from_static(b":1\r\n"),
        _ => replies.slice(range),
    }
}

/// Looks up the members of calls that have the same key. Returns `None` if it holds no collection.
fn peek_members<'a>(view: &dyn View, calls: &[&'a Call]) -> Option<Peeked<'a>> {
    let key = calls.first()?.keys().first()?;
    let generation = generation(&view.value(key).ok()??.data)?;
    let mut members = Vec::with_capacity(calls.len());
    for call in calls {
        members.extend(members_of(call).map(|it| (it, members::subkey(it))));
    }
    Some(Peeked::new(view, key, generation, members))
}

/// Returns the words of a call that are members. A wrong guess only costs time.
fn members_of(call: &Call) -> impl Iterator<Item = &[u8]> {
    let len = call.words.len();
    let (first, step) = match call.spec.name {
        "sadd" | "srem" | "hdel" | "zrem" => (2, 1),
        "hset" | "hmset" => (2, 2),
        // Options come first, and the last word is a member.
        "zadd" | "zincrby" => (3 + len % 2, 2),
        _ => (len, 1),
    };
    (0..).map_while(move |number| Some(&call.words.get(first + number * step)?[..]))
}
