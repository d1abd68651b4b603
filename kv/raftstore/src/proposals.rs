//! Unanswered commands of a region: [`Proposals`].
//!
//! A command is queued, then proposed in an entry, then answered when an entry is applied at that
//! index: by its result if the term is the same, otherwise as overtaken. Each tag is answered once.

use std::collections::VecDeque;

use bytes::Bytes;
use mark::mark;
use proto::peer::{Epoch, RegionError};
use raft::{EntryId, Index, Term};

use crate::collections::Few;

/// Tag of a command, and its deadline in ticks of the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Tag {
    pub(crate) tag: u64,
    pub(crate) deadline: u64,
}

/// A command that has not been proposed.
#[derive(Debug)]
pub(crate) struct QueuedCommand<L> {
    pub(crate) tag: Tag,
    pub(crate) epoch: Epoch,
    pub(crate) command: Bytes,
    /// Local part of the command.
    pub(crate) local: Option<L>,
}

/// A proposed entry.
#[derive(Debug)]
struct ProposedEntry<L> {
    id: EntryId,
    /// Tags of the commands in order; `None` if answered.
    tags: Few<Option<Tag>>,
    /// Local parts of the commands in order; empty once handed to the applier.
    locals: Vec<Option<L>>,
}

/// Unanswered commands of a region.
#[derive(Debug)]
pub(crate) struct Proposals<L> {
    pub(crate) gathered: VecDeque<QueuedCommand<L>>,
    /// Ascending by index.
    proposed: VecDeque<ProposedEntry<L>>,
    /// Number of unanswered tags.
    len: usize,
}

/// A tag with its error.
pub(crate) type Failed = (u64, RegionError);

impl<L> Default for Proposals<L> {
    fn default() -> Proposals<L> {
        Proposals { gathered: VecDeque::new(), proposed: VecDeque::new(), len: 0 }
    }
}

impl<L> Proposals<L> {
    /// Returns the number of unanswered commands.
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Frees the unused memory of its queues.
    pub(crate) fn shrink(&mut self) {
        self.gathered.shrink_to_fit();
        self.proposed.shrink_to_fit();
    }

    pub(crate) fn gather(&mut self, gathered: QueuedCommand<L>) {
        self.len += 1;
        self.gathered.push_back(gathered);
    }

    /// Whether the gathered commands are proposed now: if they are at least as many as those in
    /// flight.
    ///
    /// An entry, with its messages and log writes, costs all replicas much the same, whatever it
    /// holds. Without the rule the commands of many clients, which wait for each other's entries,
    /// fall apart into ever smaller ones. With it about two entries are in flight, as large as the
    /// load allows; a command that comes alone never waits.
    pub(crate) fn is_batch(&self) -> bool {
        let gathered = self.gathered.len();
        gathered >= self.len - gathered
    }

    /// Records an entry that was proposed with queued commands.
    pub(crate) fn proposed(&mut self, id: EntryId, commands: Few<(Tag, Option<L>)>) {
        let (tags, locals) = commands.into_iter().map(|(tag, local)| (Some(tag), local)).unzip();
        self.proposed.push_back(ProposedEntry { id, tags, locals });
    }

    /// Takes the local parts of the commands in entries committed up to `last`.
    pub(crate) fn take_locals(&mut self, last: Index) -> Vec<(EntryId, Vec<Option<L>>)> {
        let committed = self.proposed.iter_mut().take_while(|it| it.id.index <= last);
        let kept = committed.filter(|it| it.locals.iter().any(Option::is_some));
        kept.map(|it| (it.id, std::mem::take(&mut it.locals))).collect()
    }

    /// Records that queued commands have failed.
    pub(crate) fn failed(&mut self, count: usize) {
        self.len -= count;
    }

    /// Answers the commands of the applied entry `id` with `outcomes`, which are in the order of
    /// the commands.
    ///
    /// Proposals at earlier indexes are `overtaken`. So is one at this index with another term: the
    /// outcomes belong to another leader's commands. There may be no proposal at all, as on a
    /// follower.
    ///
    /// Skip tags that are `None`, which have timed out, but keep the others aligned with their
    /// outcomes. Decrease `len` for each answer.
    pub(crate) fn applied<R>(
        &mut self,
        id: EntryId,
        outcomes: Few<Result<R, RegionError>>,
        answer: &mut impl FnMut(u64, Result<R, RegionError>),
    ) {
        // stage 2b
        self.overtaken(id.index.prev(), answer);
        let Some(front) = self.proposed.pop_front_if(|front| front.id == id) else {
            return self.overtaken(id.index, answer);
        };
        for (tag, outcome) in front.tags.into_iter().zip(outcomes) {
            if let Some(tag) = tag {
                self.len -= 1;
                answer(tag.tag, outcome);
            }
        }
    }

    /// Removes the proposals up to and including `index`, and answers their open tags with
    /// `StaleCommand`.
    ///
    /// Other entries were applied in their place, so they will never be applied, and a retry is
    /// safe. Decrease `len` for each answer.
    pub(crate) fn overtaken<R>(
        &mut self,
        index: Index,
        answer: &mut impl FnMut(u64, Result<R, RegionError>),
    ) {
        // stage 2b
        while let Some(front) = self.proposed.pop_front_if(|front| front.id.index <= index) {
            for tag in front.tags.into_iter().flatten() {
                mark!("a command is overtaken");
                self.len -= 1;
                answer(tag.tag, Err(RegionError::StaleCommand));
            }
        }
    }

    /// Fails the proposals whose entry is no longer in the log, as `term_of` tells. They form a
    /// suffix.
    ///
    /// Their open tags go into `failed` as `RegionError::Undetermined`, never as `StaleCommand`:
    /// another store may still have the entry, become leader, and commit it. Decrease `len` for
    /// each.
    pub(crate) fn retain(
        &mut self,
        term_of: impl Fn(Index) -> Option<Term>,
        failed: &mut Vec<Failed>,
    ) {
        // stage 2b
        let kept = self.proposed.partition_point(|it| term_of(it.id.index) == Some(it.id.term));
        for gone in self.proposed.drain(kept..) {
            for tag in gone.tags.into_iter().flatten() {
                mark!("a command's entry is replaced");
                self.len -= 1;
                let reason = "a new leader's entries took its place here".to_owned();
                failed.push((tag.tag, RegionError::Undetermined { reason }));
            }
        }
    }

    /// Fails commands whose deadline has passed at tick `now`.
    pub(crate) fn expire(&mut self, now: u64, failed: &mut Vec<Failed>) {
        let before = failed.len();
        self.gathered.retain(|it| {
            let late = it.tag.deadline <= now;
            if late {
                failed.push((it.tag.tag, RegionError::DeadlineExceeded));
            }
            !late
        });
        for tag in self.proposed.iter_mut().flat_map(|it| &mut it.tags) {
            if let Some(late) = tag.take_if(|tag| tag.deadline <= now) {
                let reason = "it was not confirmed within its time".to_owned();
                failed.push((late.tag, RegionError::Undetermined { reason }));
            }
        }
        self.len -= failed.len() - before;
    }

    /// Lets the deadline of some proposed commands pass.
    pub(crate) fn end_waits(&mut self, is_over: impl Fn(u64) -> bool) {
        let tags = self.proposed.iter_mut().flat_map(|it| &mut it.tags).flatten();
        tags.filter(|it| is_over(it.tag)).for_each(|it| it.deadline = 0);
    }

    /// Fails all commands: queued ones with the error, proposed ones as undetermined.
    pub(crate) fn give_up(
        &mut self,
        gathered: &RegionError,
        reason: &str,
        failed: &mut Vec<Failed>,
    ) {
        failed.extend(self.gathered.drain(..).map(|it| (it.tag.tag, gathered.clone())));
        for tag in self.proposed.drain(..).flat_map(|it| it.tags).flatten() {
            let reason = reason.to_owned();
            failed.push((tag.tag, RegionError::Undetermined { reason }));
        }
        self.len = 0;
    }

    /// Fails proposals up to `index` as undetermined: a snapshot replaced their entries.
    pub(crate) fn covered(&mut self, index: Index, failed: &mut Vec<Failed>) {
        while let Some(front) = self.proposed.pop_front_if(|front| front.id.index <= index) {
            for tag in front.tags.into_iter().flatten() {
                mark!("a snapshot covers a command");
                self.len -= 1;
                let reason = "a snapshot covers it".to_owned();
                failed.push((tag.tag, RegionError::Undetermined { reason }));
            }
        }
    }
}
