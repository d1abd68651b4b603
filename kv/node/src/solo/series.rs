//! Consecutive chunks that write one collection, executed as a [`Series`].

use std::collections::VecDeque;
use std::sync::Arc;

use proto::outcome::Response;
use types::{Call, Series};

use crate::raw::command::{Chunk, Command, Write};
use crate::raw::write::Writer;

/// Maximum size of the calls of a series in bytes.
const CALL_BYTES_MAX: usize = 1 << 20;

/// Chunks of a group, with their replies and responses.
pub(super) type Group<R> = Vec<(Arc<Chunk>, R, Vec<Response>)>;

/// Finds series in the queue.
#[derive(Debug, Default)]
pub(super) struct SeriesFinder {
    /// Number of chunks at the front of the queue that have failed as a series.
    failed: usize,
}

impl SeriesFinder {
    /// Moves the chunks at the front of the queue that form a series to the group, up to `count` chunks in all. Returns
    /// whether it has executed any.
    pub(super) fn take<R>(
        &mut self,
        queue: &mut VecDeque<(Arc<Chunk>, R)>,
        writer: &mut Writer<'_>,
        group: &mut Group<R>,
        count: usize,
    ) -> bool {
        if self.failed > 0 {
            self.failed -= 1;
            return false;
        }
        let len = series_len(queue.iter().take(count - group.len()).map(|(it, _)| &**it));
        let commands = queue.iter().take(len).flat_map(|(chunk, _)| &chunk.commands);
        if commands.clone().nth(1).is_none() {
            return false;
        }
        let Some(mut responses) = writer.run_series(commands.filter_map(Command::call).collect())
        else {
            self.failed = len - 1;
            return false;
        };
        group.extend(queue.drain(..len).map(|(chunk, reply)| {
            let responses = responses.by_ref().take(chunk.commands.len()).collect();
            (chunk, reply, responses)
        }));
        true
    }
}

/// Returns the number of leading chunks whose commands all belong to one series.
fn series_len<'a>(chunks: impl Iterator<Item = &'a Chunk>) -> usize {
    let (mut first, mut bytes) = (None, 0);
    let mut admits = |call: &'a Call| {
        bytes += call.bytes();
        Series::admits(first.get_or_insert(call), call) && bytes <= CALL_BYTES_MAX
    };
    let is_whole = |chunk: &&'a Chunk| {
        prefetch_calls(chunk);
        !chunk.commands.is_empty()
            && chunk.commands.iter().all(|it| it.call().is_some_and(&mut admits))
    };
    chunks.take_while(is_whole).count()
}

/// Starts to load the leading calls of a chunk, which may be in the cache of the core that decoded them.
fn prefetch_calls(chunk: &Chunk) {
    for command in &chunk.commands {
        let Command::Write(Write::Hold(step)) = command else { break };
        engine::prefetch(&**step);
    }
    for call in chunk.commands.iter().map_while(Command::call) {
        call.keys().iter().for_each(|(_, key)| engine::prefetch(&key[..]));
    }
}
