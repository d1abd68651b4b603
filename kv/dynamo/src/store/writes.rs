//! Writes that this store coordinates.
//!
//! ```text
//!   change own replica ──> durable here ──> push to the other holders ──> W, PW, DW confirm: answer
//!                                                    │
//!                                                    └─ silent or busy: the next store keeps it for them
//! ```
//!
//! The other stores get a write only once it is durable here. Else this store might crash, forget it, and give
//! its name to another write, which the others would take for the first one.

use std::collections::BTreeSet;

use bytes::Bytes;
use proto::dynamo::{Message, Receipt};
use proto::peer::StoreId;
use rand::RngExt;

use super::requests::Job;
use super::{AfterWrite, Store};
use crate::error::{Error, Result};
use crate::object::Object;
use crate::request::{Op, Reply, Seen};
use crate::ring::{clockwise, place_of};
use crate::storage::Record;
use crate::update::{Event, Update};
use crate::version::{Actor, VersionVector};

/// A write in progress.
#[derive(Debug)]
pub(super) struct Write {
    pub(super) job: Job,
    object: Bytes,
    reply: Reply,
    /// Stores to which it was sent.
    asked: BTreeSet<StoreId>,
    /// Stores that have it.
    received: BTreeSet<StoreId>,
    /// Stores on which it is durable.
    durable: BTreeSet<StoreId>,
    /// Stores for which another one keeps it.
    replaced: BTreeSet<StoreId>,
    /// Tick at which silent stores are replaced.
    retry_at: u64,
    is_answered: bool,
}

impl Store {
    /// Changes this store's replica. `latest` is what a read before the write returned.
    pub(super) fn begin_write(&mut self, job: Job, latest: Option<&Object>) {
        let (reply, number) = match self.change(&job, latest) {
            Ok(changed) => changed,
            Err(error) => return self.answer(job.client, Err(error)),
        };
        let id = self.next_id();
        let write = Write {
            object: reply.object.encode(),
            reply,
            asked: BTreeSet::from([self.id()]),
            received: BTreeSet::new(),
            durable: BTreeSet::new(),
            replaced: BTreeSet::new(),
            retry_at: self.tick + self.options.retry_ticks,
            is_answered: false,
            job,
        };
        self.writes.insert(id, write);
        self.after_write.entry(number).or_default().push(AfterWrite::Replicate(id));
    }

    /// Applies a job's update to this store's replica. Returns the reply, and the number of its
    /// batch.
    ///
    /// Read the key's record (at `place_of`) with `record_with`. The event's context depends on
    /// `Seen`: a `Context` is decoded with `VersionVector::from_context`; `Nothing` is empty,
    /// unless the update `needs_read`; otherwise it is all that the object has seen.
    ///
    /// The actor is this store with the record's `epoch`. If that is 0, draw a random non-zero one
    /// from `self.rng` and keep it in the record, so that no dot is ever reused.
    ///
    /// Use `Update::apply_last` if the key `is_last_write_wins`, and `Update::apply` otherwise.
    /// Call `check_limits` before `write_record`, which takes the object as it was stored. An error
    /// must write nothing.
    fn change(&mut self, job: &Job, latest: Option<&Object>) -> Result<(Reply, u64)> {
        // stage 5b
        let Op::Update { update, seen } = &job.request.op else {
            unreachable!("a read changes nothing")
        };
        let key = &job.request.key;
        let place = place_of(key);
        let (old, mut record) = self.record_with(key, &place, latest);
        let seen = match seen {
            Seen::Context(context) => VersionVector::from_context(context)?,
            Seen::Nothing if !update.needs_read() => VersionVector::default(),
            Seen::Nothing | Seen::Latest => record.object.seen.clone(),
        };
        if record.epoch == 0 {
            record.epoch = self.rng.random_range(1..=u64::MAX);
        }
        let actor = Actor { store: self.id(), epoch: record.epoch };
        let event = Event { actor, time: self.now, seen: &seen };
        let changed = match self.is_last_write_wins(key) {
            true => update.apply_last(&mut record.object, &event)?,
            false => update.apply(&mut record.object, &event)?,
        };
        self.check_limits(update, &record.object)?;
        let number = self.write_record(&place, &old, &record);
        Ok((Reply { object: record.object, changed }, number))
    }

    /// Returns a key's object as it is stored, and its record joined with what a read has returned.
    fn record_with(
        &mut self,
        key: &Bytes,
        place: &Bytes,
        latest: Option<&Object>,
    ) -> (Object, Record) {
        let mut record = self.record(place);
        let old = record.object.clone();
        if let Some(latest) = latest {
            self.join(key, &mut record.object, latest);
        }
        (old, record)
    }

    fn check_limits(&self, update: &Update, object: &Object) -> Result<()> {
        let (bytes, limit) = (object.encode().len(), self.options.object_bytes_max);
        let siblings = object.siblings().len();
        let may_shrink =
            matches!(update, Update::Delete | Update::RemoveMembers(_) | Update::RemoveFields(_));
        if bytes > limit && !may_shrink {
            return Err(Error::TooLarge { bytes, limit });
        }
        if siblings > self.options.siblings_max && !may_shrink {
            return Err(Error::TooManySiblings { siblings });
        }
        Ok(())
    }

    /// Sends a write to the other holders, now that it is durable here.
    pub(super) fn replicate(&mut self, id: u64) {
        let Some(write) = self.writes.get_mut(&id) else { return };
        write.received.insert(self.options.store);
        write.durable.insert(self.options.store);
        let partition = write.job.partition;
        for store in self.holders(partition) {
            self.push_write(store, id);
        }
        self.check_write(id);
    }

    fn push_write(&mut self, to: StoreId, id: u64) {
        let Some(write) = self.writes.get_mut(&id) else { return };
        if !write.asked.insert(to) {
            return;
        }
        let objects = vec![(write.job.request.key.clone(), write.object.clone())];
        let quorum = write.job.request.quorum;
        let early = quorum.durable != quorum.replies;
        self.send(to, Message::Push { id, early, objects });
    }

    pub(super) fn write_pushed(&mut self, from: StoreId, id: u64, receipt: Receipt) {
        let Some(write) = self.writes.get_mut(&id) else { return };
        match receipt {
            Receipt::Busy => {
                self.replace(id, from);
                return self.check_write(id);
            }
            Receipt::Received => {}
            Receipt::Durable => {
                write.durable.insert(from);
            }
        }
        write.received.insert(from);
        self.check_write(id);
    }

    /// Answers a write once it has its quorum, exactly once, and forgets it when it is complete.
    ///
    /// All three levels must be met, each `Level::of` the partition's replicas: `replies` by the
    /// stores in `received`, `primaries` by those of them that are among `replicas`, and `durable`
    /// by the stores in `durable`. Then `answer` with the write's reply, without waiting for the
    /// rest.
    ///
    /// Keep the write until, in addition, every store in `asked` is durable or `replaced`: a silent
    /// one may still need a fallback.
    fn check_write(&mut self, id: u64) {
        // stage 5b
        let Some(write) = self.writes.get(&id) else { return };
        let replicas = self.replicas(write.job.partition);
        let quorum = write.job.request.quorum;
        let primaries = write.received.iter().filter(|store| replicas.contains(store)).count();
        let is_met = write.received.len() >= quorum.replies.of(replicas.len())
            && primaries >= quorum.primaries.of(replicas.len())
            && write.durable.len() >= quorum.durable.of(replicas.len());
        let is_over =
            write.asked.iter().all(|it| write.durable.contains(it) || write.replaced.contains(it));
        if is_met && !write.is_answered {
            let (client, reply) = (write.job.client, write.reply.clone());
            self.answer(client, Ok(reply));
            self.writes.entry(id).and_modify(|write| write.is_answered = true);
        }
        if is_met && is_over {
            self.writes.remove(&id);
        }
    }

    /// Sends a write to a fallback for the `silent` or busy store, once for each such store
    /// (`replaced`).
    ///
    /// The fallback is the first living store in `clockwise` order that was not `asked` yet; send
    /// with `push_write`. There may be none, and the write may be gone.
    fn replace(&mut self, id: u64, silent: StoreId) {
        // before 5c: let _ = (id, silent);
        let Some(write) = self.writes.get_mut(&id) else { return };
        if !write.replaced.insert(silent) {
            return;
        }
        let write = &self.writes[&id];
        let may_keep = |store: &StoreId| self.is_alive(*store) && !write.asked.contains(store);
        let next = clockwise(&self.local.state.ring, write.job.partition).find(may_keep);
        if let Some(next) = next {
            self.push_write(next, id);
        }
    }

    pub(super) fn tick_writes(&mut self) {
        let now = self.tick;
        let mut silent = Vec::new();
        for (id, write) in &mut self.writes {
            if write.retry_at <= now {
                write.retry_at = now + self.options.retry_ticks;
                let missing = write.asked.difference(&write.received);
                silent.extend(missing.map(|store| (*id, *store)));
            }
        }
        for (id, store) in silent {
            if store != self.id() {
                self.replace(id, store);
                self.check_write(id);
            }
        }
        let late = self.writes.iter().filter(|(_, write)| write.job.deadline <= now);
        let late: Vec<u64> = late.map(|(id, _)| *id).collect();
        for id in late {
            if let Some(write) = self.writes.remove(&id)
                && !write.is_answered
            {
                self.answer(write.job.client, Err(Error::Unknown));
            }
        }
    }
}
