//! Group commit for autocommit statements that write the same keys: [`Store::autocommit`].
//!
//! Alone, each would wait for the commit of the one before it, and a hot row would take one statement per round of raft.
//! So a statement claims the [turns](crate::store::turns) of its first keys, and waits if another has one:
//!
//! ```text
//!  host     turn ── timestamp ── runs ──┐ ....................... waits ..........┌─ answers
//!  guest    waits for the turn ........ └─ runs ──┐ ............. waits ..........├─ answers
//!  guest    waits for the turn .................. └─ runs ── commits for all ─────┴─ answers, passes the turn on
//! ```
//!
//! The transaction goes from session to session, and each runs its own statement in it. One that fails undoes only its
//! own writes. Nobody answers before the commit, not even with an error, which may be due to another member's write. If
//! the commit meets a conflict, all run again.
//!
//! A guest is one that arrived before the snapshot was taken, so it sees all that it must. It never waits for a lock,
//! and is evicted if it takes long: either would delay the others for rows that they do not need.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::Timestamp;
use foldhash::{HashMap, HashMapExt};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::{Isolation, Txn, TxnOptions, changed};
use crate::error::{Kind, Result, error};
use crate::store::guard::OwnStripes;
use crate::store::reserved::Generated;
use crate::store::turns::{Held, Ticket, Woken};
use crate::store::{ATTEMPTS_MAX, Interrupt, Store};

/// Maximum number of statements of a group.
const MEMBERS_MAX: usize = 64;

/// Memory of writes in bytes from which a group takes no further guest.
const GROUP_BYTES: usize = 128 << 10;

/// Maximum number of turns that a statement claims.
const CLAIMS_MAX: usize = 8;

/// Maximum number of queues in which a statement waits. Two that need the same two keys could otherwise
/// keep giving way to each other.
const WAITS_MAX: usize = 3;

/// Longest time that all guests of a group may take together.
const GUESTS_TIME: Duration = Duration::from_millis(100);

/// Longest time for which a holder keeps a turn that others wait for.
const STALL_TIME: Duration = Duration::from_millis(200);

/// Maximum number of remembered reads of a group, and bytes of each.
const READS_MAX: usize = 256;
const READ_BYTES_MAX: usize = 16 << 10;

type Turn = Held<Box<Group>>;

/// A transaction with the statements that have run in it, and wait for its commit.
pub(in crate::store) struct Group {
    txn: Txn,
    members: Vec<oneshot::Sender<Result<()>>>,
    /// The host's limit, which applies to the commit.
    lock_wait: Duration,
    /// `None` until it has a guest.
    watch: Option<Arc<Mutex<Watch>>>,
}

/// Lets the host evict a guest.
#[derive(Default)]
struct Watch {
    running: Option<Interrupt>,
    is_late: bool,
}

/// The turns and the remembered reads of a transaction that autocommit statements share.
pub(super) struct Sharing {
    held: Turn,
    /// The number of held turns from which the running statement claims no more.
    claims_end: usize,
    /// Whether it stops at a key whose turn another has, and that key.
    may_wait: bool,
    busy: Option<Bytes>,
    pub(super) is_guest: bool,
    /// Values that guests have read, and their snapshot.
    reads: (HashMap<Bytes, Option<Bytes>>, Timestamp),
}

/// The end of a statement's run.
enum Ran<T> {
    /// It stands if the group is committed.
    Ended(Result<T>),
    /// It must wait for the turn of a key.
    Busy(Bytes),
    /// It cannot be a guest.
    Evicted,
}

/// A statement between its runs.
struct Member<'a> {
    store: &'a Arc<Store>,
    options: &'a TxnOptions,
    /// The number of runs that have met a conflict.
    attempts: usize,
    waits_left: usize,
    /// The time that it has spent in queues, which counts as waiting for a lock.
    waited: Duration,
    /// The snapshot of its first run.
    began: Option<Timestamp>,
    /// The turns that it keeps for its next attempt.
    held: Option<Turn>,
    /// Its choices among guards, for whose turns it may have waited.
    stripes: Option<OwnStripes>,
    /// Whether its last run has [presumed](super::presumed) keys, and the ids that it has taken.
    has_presumed: bool,
    generated: Option<Generated>,
}

impl Store {
    /// Does what [`Store::transact`] does, in one transaction with other statements if they write the same keys.
    pub(crate) fn autocommit<T>(
        self: &Arc<Store>,
        options: &TxnOptions,
        mut body: impl FnMut(&mut Txn) -> Result<T>,
    ) -> Result<T> {
        if !options.is_optimistic
            || options.isolation == Isolation::Serializable
            || options.local.is_some()
        {
            return self.transact(options, body);
        }
        let mut member = Member {
            store: self,
            options,
            attempts: 0,
            waits_left: WAITS_MAX,
            waited: Duration::ZERO,
            began: None,
            held: None,
            stripes: None,
            has_presumed: false,
            generated: None,
        };
        let mut group = member.host()?;
        loop {
            // Optimistic attempts and guests do not wait for locks, so their timeouts are no reason to give up.
            let is_hasty = group.txn.options.is_optimistic || !group.members.is_empty();
            group = match member.run_in(group, &mut body) {
                Ran::Ended(Err(error))
                    if (error.is_conflict() || (error.kind == Kind::LockTimeout && is_hasty))
                        && member.attempts + 1 < ATTEMPTS_MAX =>
                {
                    if member.has_presumed {
                        self.doubt.raise();
                    }
                    member.attempts += 1;
                    member.host()?
                }
                Ran::Ended(result) => return result,
                Ran::Busy(key) => member.wait_for(&key)?,
                Ran::Evicted => {
                    member.waits_left = 0;
                    member.host()?
                }
            };
            member.generated.take().into_iter().for_each(Generated::give_back);
        }
    }
}

impl Member<'_> {
    /// Begins a group of its own.
    fn host(&mut self) -> Result<Box<Group>> {
        let mut txn = Txn::begin(self.store, self.options.for_attempt(self.attempts))?;
        let lock_wait = txn.options.lock_wait.saturating_sub(self.waited);
        txn.options.lock_wait = lock_wait;
        self.began.get_or_insert(txn.read_ts);
        txn.sharing = Some(Sharing {
            held: self.held.take().unwrap_or_else(|| Held::new(&self.store.turns)),
            claims_end: 0,
            may_wait: false,
            busy: None,
            is_guest: false,
            reads: Default::default(),
        });
        Ok(Box::new(Group { txn, members: Vec::new(), lock_wait, watch: None }))
    }

    /// Waits in the queue of a key. Returns the group in which it runs next.
    fn wait_for(&mut self, key: &Bytes) -> Result<Box<Group>> {
        let Store { turns, cluster, runtime, .. } = &**self.store;
        (self.held, self.waits_left) = (None, self.waits_left - 1);
        let began = self.began.expect("it has run");
        let (mut receiver, mut mark) =
            turns.join(key, Ticket { began, is_optimistic: self.attempts == 0 });
        let (since, mut slept) = (cluster.clock(), Duration::ZERO);
        let elapsed = |slept| cluster.clock().zip(since).map_or(slept, |(now, since)| now - since);
        let limit = self.options.lock_wait.saturating_sub(self.waited);
        let waited = self.options.interrupt.block_on(runtime, async {
            while elapsed(slept) < limit {
                tokio::select! {
                    biased;
                    woken = &mut receiver => return woken.ok(),
                    () = cluster.sleep(STALL_TIME) => turns.check_progress(key, &mut mark),
                }
                slept += STALL_TIME;
            }
            None
        });
        self.waited += elapsed(slept);
        // A group that arrives with the interrupt or the timeout must be handed on.
        receiver.close();
        let woken = receiver.try_recv().map(Some).or(waited);
        match woken? {
            Some(Woken::Handed(group)) => return Ok(group),
            Some(Woken::Turn(held)) => self.held = Some(held),
            None => self.waits_left = 0,
        }
        self.host()
    }

    /// Runs the statement in a group, and hands that on or ends it.
    fn run_in<T>(
        &mut self,
        mut group: Box<Group>,
        body: impl FnMut(&mut Txn) -> Result<T>,
    ) -> Ran<T> {
        group.txn.stripes = group.txn.stripes.take().or(self.stripes.take());
        let sharing = group.sharing();
        sharing.claims_end = sharing.held.len() + CLAIMS_MAX;
        sharing.may_wait = self.waits_left > 0;
        let is_host = group.members.is_empty();
        let ran = if is_host { group.run(body) } else { group.run_guest(self.options, body) };
        self.has_presumed = is_host && !group.txn.presumed.is_empty();
        self.generated = group.txn.generated.take();
        let is_over = match &ran {
            Ran::Ended(Ok(_)) => false,
            Ran::Ended(Err(error)) => is_host || error.is_conflict(),
            Ran::Busy(_) | Ran::Evicted => is_host,
        };
        if is_over {
            self.stripes = group.txn.stripes.take();
            self.held = group.txn.sharing.take().map(|it| it.held);
            group.members.drain(..).for_each(|it| drop(it.send(Err(changed()))));
            return ran;
        }
        let Ran::Ended(result) = ran else {
            self.hand_on(group);
            return ran;
        };
        let outcome = self.finish(group, is_host);
        // Its error may be due to a write that was never committed.
        let is_void = result.is_err() && outcome.is_err();
        Ran::Ended(if is_void { Err(changed()) } else { outcome.and(result) })
    }

    /// Returns the outcome of a group in which the statement has run.
    fn finish(&mut self, mut group: Box<Group>, is_host: bool) -> Result<()> {
        let Some(guest) = group.next_guest() else { return self.commit(*group) };
        let (sender, mut outcome) = oneshot::channel();
        group.members.push(sender);
        let watch = group.watch.get_or_insert_default().clone();
        if let Err(Woken::Handed(group)) = guest.send(Woken::Handed(group)) {
            self.hand_on(group);
        }
        // Not interruptible: the outcome would be unknown.
        let outcome = self.store.block_on(async {
            if is_host {
                tokio::select! {
                    biased;
                    outcome = &mut outcome => return outcome,
                    () = self.store.cluster.sleep(GUESTS_TIME) => watch.lock().expire(),
                }
            }
            outcome.await
        });
        outcome.unwrap_or_else(|_| {
            Err(error!(Undetermined, "The transaction may or may not have been committed"))
        })
    }

    /// Sends the transaction to the next waiting statement. If none may join, commits it for those that have run.
    fn hand_on(&mut self, mut group: Box<Group>) {
        while let Some(guest) = group.next_guest() {
            let Err(Woken::Handed(returned)) = guest.send(Woken::Handed(group)) else { return };
            group = returned;
        }
        // The members get the outcome.
        let _ = self.commit(*group);
    }

    fn commit(&mut self, group: Group) -> Result<()> {
        let Group { mut txn, members, lock_wait, .. } = group;
        if !members.is_empty() {
            (txn.options.interrupt, txn.options.lock_wait) = (Interrupt::default(), lock_wait);
        }
        let held = txn.sharing.take().map(|it| it.held);
        let outcome = txn.commit_statement();
        self.held = held.filter(|_| outcome.is_err());
        members.into_iter().for_each(|it| drop(it.send(outcome.clone())));
        outcome
    }
}

impl Group {
    fn sharing(&mut self) -> &mut Sharing {
        self.txn.sharing.as_mut().expect("a group has not ended")
    }

    fn run<T>(&mut self, body: impl FnMut(&mut Txn) -> Result<T>) -> Ran<T> {
        let mut result = self.txn.write(body);
        if self.members.is_empty() {
            result = self.txn.check_presumed(result);
        }
        // After a failure it may hold the lock of a row that is newer than the snapshot.
        self.txn.is_fresh = result.is_ok() && !self.txn.is_timeless;
        self.sharing().busy.take().map_or(Ran::Ended(result), Ran::Busy)
    }

    fn run_guest<T>(
        &mut self,
        options: &TxnOptions,
        body: impl FnMut(&mut Txn) -> Result<T>,
    ) -> Ran<T> {
        let (watch, mark) = (self.watch.get_or_insert_default().clone(), self.txn.mark());
        let is_optimistic = self.txn.options.is_optimistic;
        self.txn.options =
            TxnOptions { is_optimistic, lock_wait: Duration::ZERO, ..options.clone() };
        self.sharing().is_guest = true;
        watch.lock().enter(&options.interrupt);
        let ran = self.run(body);
        watch.lock().running = None;
        let is_locked_out = matches!(&ran, Ran::Ended(Err(it)) if it.kind == Kind::LockTimeout);
        if options.interrupt.take_eviction() || is_locked_out {
            self.txn.undo_to(mark);
            return Ran::Evicted;
        }
        ran
    }

    /// Takes the next waiter that may run in this group.
    fn next_guest(&mut self) -> Option<oneshot::Sender<Woken<Box<Group>>>> {
        let is_open = self.members.len() + 1 < MEMBERS_MAX
            && matches!(self.txn.buffer.memory_bytes(), Some(..GROUP_BYTES))
            && self.watch.as_ref().is_none_or(|it| !it.lock().is_late);
        let (read_ts, is_optimistic) = (self.txn.read_ts, self.txn.options.is_optimistic);
        // One that has met a conflict is sure to finish only under locks.
        let accepts = |it: Ticket| it.began <= read_ts && (it.is_optimistic || !is_optimistic);
        is_open.then(|| self.sharing().held.take_waiter(accepts))?
    }
}

impl Watch {
    fn enter(&mut self, guest: &Interrupt) {
        self.running = Some(guest.clone());
        if self.is_late {
            guest.evict();
        }
    }

    fn expire(&mut self) {
        self.is_late = true;
        self.running.iter().for_each(Interrupt::evict);
    }
}

impl Sharing {
    /// Claims the turn of a key that the running statement will write or lock. Fails if it should wait for it.
    pub(super) fn claim(&mut self, key: &Bytes) -> Result<()> {
        if self.held.len() < self.claims_end && !self.held.claim(key) && self.may_wait {
            self.busy = Some(key.clone());
            return Err(changed());
        }
        Ok(())
    }

    /// Returns the value of a key if a guest has read it at this timestamp.
    pub(super) fn read(&self, key: &Bytes, ts: Timestamp) -> Option<&Option<Bytes>> {
        (self.reads.1 == ts).then(|| self.reads.0.get(key))?
    }

    /// Keeps what a guest has read for the next ones.
    pub(super) fn remember(&mut self, keys: &[Bytes], values: &[Option<Bytes>], ts: Timestamp) {
        if !self.is_guest {
            return;
        }
        if self.reads.1 != ts {
            self.reads = (HashMap::new(), ts);
        }
        let is_small =
            |it: &(&Bytes, &Option<Bytes>)| it.1.iter().all(|it| it.len() <= READ_BYTES_MAX);
        let room = READS_MAX.saturating_sub(self.reads.0.len());
        let small = keys.iter().zip(values).filter(is_small).take(room);
        self.reads.0.extend(small.map(|(key, value)| (key.clone(), value.clone())));
    }
}
