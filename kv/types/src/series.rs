//! Short writes of one key that are executed together: [`Series`].
//!
//! They share a workspace, so the header of their collection is read and written once, and so are the counts of a sorted
//! set. The replies and the stored data are the same as if the calls had been executed one by one.

mod peeked;
mod read_ahead;

use bytes::{Bytes, BytesMut};

use crate::call::Call;
use crate::changes::Changes;
use crate::view::View;
use crate::workspace::Workspace;
use crate::zset;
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
        let view = ReadAhead::new(view, &calls);
        let mut space = Workspace::new(&view, 0, 0, value_bytes_max);
        let (mut out, mut ends) = (BytesMut::new(), Vec::with_capacity(calls.len()));
        let runs = calls.chunk_by(|one, next| std::ptr::eq(one.spec, next.spec));
        for (call, following) in runs.flat_map(|run| run.iter().zip((0..run.len()).rev())) {
            view.announce(call.spec.name, following);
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
        let reply =
            |(end, is_changed)| (out.slice(std::mem::replace(&mut start, end)..end), is_changed);
        Some(Series { replies: ends.into_iter().map(reply).collect(), changes: space.changes })
    }
}
