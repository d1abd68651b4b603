//! Reads that this store coordinates, with read repair.
//!
//! ```text
//!   ask N holders ──> R answered: merge ──> R hold the result? ──yes──> answer
//!                                    │               ^
//!                                    └─ push it to those that differ
//! ```
//!
//! The answer waits until R replicas hold what it says, so that a later read cannot see less. Replicas that
//! answer late are repaired too, and nothing is sent where replicas agree.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use proto::dynamo::{Message, Receipt};
use proto::peer::StoreId;

use super::Store;
use super::requests::Job;
use crate::error::Error;
use crate::object::Object;
use crate::request::{Op, Reply};

/// A read in progress.
#[derive(Debug)]
pub(super) struct Read {
    job: Job,
    asked: Vec<StoreId>,
    replies: BTreeMap<StoreId, Replica>,
    /// All replies, merged.
    merged: Object,
    /// Tick from which on replies of incomplete replicas count.
    retry_at: u64,
    /// Whether the other stores have been [searched](super::search).
    is_searched: bool,
    is_answered: bool,
}

/// A replica as its store returned it.
#[derive(Debug)]
struct Replica {
    object: Bytes,
    /// Whether it has all data of the partition.
    is_complete: bool,
    /// The object that was sent to it last.
    repaired_to: Option<Bytes>,
}

/// A repair that its replica has not confirmed. Each has a number of its own, since a replica may need
/// several, and a late confirmation says nothing of the last one.
#[derive(Debug)]
pub(super) struct Repair {
    read: u64,
    object: Bytes,
}

impl Read {
    fn has_all(&self) -> bool {
        self.replies.len() == self.asked.len()
    }
}

impl Store {
    /// Asks the holders of a key. `searched` is what a search has found, if there was one.
    pub(super) fn begin_read(&mut self, job: Job, searched: Option<Object>) {
        let id = self.next_id();
        let asked = self.holders(job.partition);
        let key = job.request.key.clone();
        let read = Read {
            job,
            asked: asked.clone(),
            replies: BTreeMap::new(),
            is_searched: searched.is_some(),
            merged: searched.unwrap_or_default(),
            retry_at: self.tick + self.options.retry_ticks,
            is_answered: false,
        };
        self.reads.insert(id, read);
        for store in asked {
            self.send(store, Message::Read { id, key: key.clone() });
        }
    }

    /// Handles a replica's answer.
    pub(super) fn found(&mut self, from: StoreId, id: u64, object: Bytes, is_complete: bool) {
        let Some(mut read) = self.reads.remove(&id) else { return };
        if let Some(decoded) = Object::decode(&object)
            && !read.replies.contains_key(&from)
        {
            self.join(&read.job.request.key, &mut read.merged, &decoded);
            read.replies.insert(from, Replica { object, is_complete, repaired_to: None });
        }
        self.reads.insert(id, read);
        self.search_or_check(id);
    }

    /// Advances a read, or turns it into a search.
    fn search_or_check(&mut self, id: u64) {
        let others = self.reads.get(&id).map(|it| self.stores_to_search(it)).unwrap_or_default();
        if others.is_empty() {
            self.check_read(id);
        } else if let Some(Read { job, merged, .. }) = self.reads.remove(&id) {
            self.begin_search(job, merged, others);
        }
    }

    /// Returns the stores that a read has not asked, if it would now have to believe a replica that is still being filled.
    fn stores_to_search(&self, read: &Read) -> BTreeSet<StoreId> {
        let replicas = self.replicas(read.job.partition);
        let is_due = read.has_all() || read.retry_at <= self.tick;
        let complete = read.replies.values().filter(|it| it.is_complete).count();
        let is_short = complete < read.job.request.quorum.replies.of(replicas.len());
        let is_new = |store| read.replies.get(store).is_some_and(|it| !it.is_complete);
        if read.is_searched
            || read.is_answered
            || !is_due
            || !is_short
            || !replicas.iter().any(is_new)
        {
            return BTreeSet::new();
        }
        let all = self.living_others().into_iter().chain([self.id()]);
        all.filter(|store| !read.asked.contains(store)).collect()
    }

    /// Handles the confirmation of a repair.
    pub(super) fn repair_pushed(&mut self, from: StoreId, id: u64, receipt: Receipt) {
        if receipt != Receipt::Durable {
            return;
        }
        let Some(Repair { read: id, object }) = self.repairs.remove(&id) else { return };
        let read = self.reads.get_mut(&id);
        if let Some(replica) = read.and_then(|read| read.replies.get_mut(&from)) {
            replica.object = object;
            self.check_read(id);
        }
    }

    /// Advances a read after a reply, a confirmed repair or a timeout. The read may be gone.
    ///
    /// Do nothing until the replies form a quorum (`has_quorum`). From then on, `repair` the
    /// replicas that differ from the encoded `merged` object. Call `end_read`, once, when those
    /// that hold exactly that object form a quorum too, so that no later read can see less.
    ///
    /// Keep the read in `self.reads` to repair late replies, until it `has_all` and all agree.
    fn check_read(&mut self, id: u64) {
        // stage 5b
        let Some(mut read) = self.reads.remove(&id) else { return };
        if self.has_quorum(&read, |_| true) {
            let merged = read.merged.encode();
            self.repair(id, &mut read, &merged);
            let holds = |replica: &Replica| replica.object == merged;
            if !read.is_answered && self.has_quorum(&read, holds) {
                read.is_answered = true;
                self.end_read(&read);
            }
            if read.has_all() && read.replies.values().all(holds) {
                return;
            }
        }
        self.reads.insert(id, read);
    }

    /// Returns whether the replies selected by `is_meant` meet the request's `replies` and
    /// `primaries` levels, each `Level::of` the partition's replicas.
    ///
    /// A primary is a complete replica on one of the partition's own stores (`replicas`). A replica
    /// that is not `is_complete` may simply lack the key. It never counts as a primary, and counts
    /// as a reply only once all have answered (`has_all`) or `retry_at` is reached.
    fn has_quorum(&self, read: &Read, is_meant: impl Fn(&Replica) -> bool) -> bool {
        // stage 5b
        let replicas = self.replicas(read.job.partition);
        let quorum = read.job.request.quorum;
        let meant = read.replies.iter().filter(|(_, replica)| is_meant(replica));
        let complete = meant.clone().filter(|(_, replica)| replica.is_complete);
        let primaries = complete.clone().filter(|(store, _)| replicas.contains(store)).count();
        let takes_all = read.has_all() || self.tick >= read.retry_at;
        let replies = if takes_all { meant.count() } else { complete.count() };
        replies >= quorum.replies.of(replicas.len())
            && primaries >= quorum.primaries.of(replicas.len())
    }

    /// Sends the merged object to replicas that answered otherwise, each once.
    fn repair(&mut self, id: u64, read: &mut Read, merged: &Bytes) {
        let is_old = self.is_old_tombstone(&read.merged);
        let key = &read.job.request.key;
        for (store, replica) in &mut read.replies {
            if is_old && replica.object.is_empty() {
                // It has forgotten the tombstone already.
                replica.object.clone_from(merged);
            }
            if replica.object == *merged || replica.repaired_to.as_ref() == Some(merged) {
                continue;
            }
            replica.repaired_to = Some(merged.clone());
            let repair = self.next_id();
            self.repairs.insert(repair, Repair { read: id, object: merged.clone() });
            self.push(*store, repair, vec![(key.clone(), merged.clone())]);
        }
    }

    /// Sends objects to a store.
    pub(super) fn push(&mut self, to: StoreId, id: u64, objects: Vec<(Bytes, Bytes)>) {
        self.send(to, Message::Push { id, early: false, objects });
    }

    fn end_read(&mut self, read: &Read) {
        let job = read.job.clone();
        match job.request.op {
            Op::Get => {
                let reply = Reply { object: read.merged.clone(), changed: 0 };
                self.answer(job.client, Ok(reply));
            }
            Op::Update { .. } => self.begin_write(job, Some(&read.merged)),
        }
    }

    pub(super) fn tick_reads(&mut self) {
        let now = self.tick;
        let due = self.reads.iter().filter(|(_, read)| read.retry_at == now);
        for id in due.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.search_or_check(id);
        }
        // A silent replica must not keep answered reads until their deadlines.
        self.reads.retain(|_, read| !read.is_answered || now < read.retry_at);
        let late = self.reads.iter().filter(|(_, read)| read.job.deadline <= now);
        let late: Vec<u64> = late.map(|(id, _)| *id).collect();
        for id in late {
            if let Some(read) = self.reads.remove(&id)
                && !read.is_answered
            {
                self.answer(read.job.client, Err(Error::TimedOut));
            }
        }
        self.repairs.retain(|_, repair| self.reads.contains_key(&repair.read));
    }
}
