//! Watched keys in a standalone store: see [`crate::raw::watch`].
//!
//! Stamps are checked before a group and voided after it. So a chunk that depends on a key which an earlier chunk of
//! the group may write is left for the next group.

use std::collections::BTreeSet;
use std::sync::Arc;

use proto::outcome::Response;
use proto::peer::StoreId;

use super::{GROUP_CHUNKS_MAX, Solo};
use crate::raw::command::Chunk;
use crate::raw::hold::Stamp;
use crate::raw::watch::{Watches, guards, involves_watches, written_keys};

/// The watched keys, and the number of stamps so far.
#[derive(Debug, Default)]
pub(super) struct Watching {
    table: Watches<()>,
    stamps: u64,
}

impl<R> Solo<R> {
    /// Begins a group, and keeps the table of watched keys up to date.
    pub(super) fn begin_watched_group(&mut self) {
        let is_involved =
            self.queue.iter().take(GROUP_CHUNKS_MAX).any(|(it, _)| involves_watches(it));
        if !is_involved && self.watching.table.is_empty() {
            return self.begin_group();
        }
        let count =
            if is_involved { self.check_stamps() } else { self.queue.len().min(GROUP_CHUNKS_MAX) };
        if count == 0 {
            return;
        }
        let mut later = self.queue.split_off(count);
        let chunks: Vec<Arc<Chunk>> = self.queue.iter().map(|(it, _)| Arc::clone(it)).collect();
        let answered = self.out.answers.len();
        self.begin_group();
        self.queue.append(&mut later);
        // A group that writes nothing is answered at once.
        let written =
            self.writing.iter_mut().flat_map(|it| &mut it.group).map(|(.., responses)| responses);
        let unwritten =
            self.out.answers[answered..].iter_mut().filter_map(|(_, it)| it.as_mut().ok());
        let Watching { table, stamps } = &mut self.watching;
        for (chunk, responses) in chunks.iter().zip(written.chain(unwritten)) {
            table.executed(chunk, responses, Some(()), || {
                *stamps += 1;
                Stamp { store: StoreId(1), job: *stamps }
            });
        }
    }

    /// Answers the queued chunks whose stamps are void. Returns the number of chunks that the next group may take.
    fn check_stamps(&mut self) -> usize {
        let (mut written, mut count) = (BTreeSet::new(), 0);
        while let Some((chunk, _)) = self.queue.get(count).filter(|_| count < GROUP_CHUNKS_MAX) {
            if !self.watching.table.admits(chunk, ()) {
                let aborted = self.queue.remove(count).map(|(_, reply)| reply);
                self.out
                    .answers
                    .extend(aborted.map(|reply| (reply, Ok(vec![Response::Changed(false)]))));
                continue;
            }
            if guards(chunk).any(|(key, _)| written.contains(key)) {
                break;
            }
            for command in &chunk.commands {
                written_keys(command, &mut |key| written.extend([key]));
            }
            count += 1;
        }
        count
    }
}
