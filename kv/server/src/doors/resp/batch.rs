//! Group commit for scripts: [`Batches`].
//!
//! Scripts that name the same key must take turns, and each turn costs a fetch and a synced commit. So those that wait
//! together form a batch, which takes one turn: they run one after the other on one draft, and commit as one chunk.
//!
//! ```text
//!   connections ── jobs ──> open batch ── its turn ──> fetch ──> run each script ──> commit ──> a verdict for each job
//! ```

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Instant;

use node::{Command, Outcome, RequestError};
use parking_lot::Mutex;
use proto::outcome::Effect;
use tokio::sync::oneshot;
use types::layout::Key;

use super::attempt::Halt;
use super::attempts::Attempts;
use super::script::Eval;
use super::script::runner::Results;
use super::session::Session;
use crate::doors::context::Context;
use crate::doors::hub::Handover;
use crate::service::Mailbox;

/// Number of scripts at which a batch takes no further job.
const SCRIPTS_MAX: usize = 512;

/// The batches of a store that wait for their turn, by the keys that their scripts declare.
#[derive(Debug, Default)]
pub(crate) struct Batches {
    open: Mutex<HashMap<Key, Arc<Mutex<Batch>>>>,
}

#[derive(Debug, Default)]
struct Batch {
    jobs: Vec<Job>,
    keys: BTreeSet<Key>,
    scripts: usize,
}

/// Consecutive scripts of one connection.
#[derive(Debug)]
struct Job {
    scripts: Vec<Arc<Eval>>,
    /// When the connection first submitted them. The oldest job runs first.
    since: Instant,
    /// Takes the verdict, and the wait for the blocked clients that the batch has woken.
    verdict: oneshot::Sender<(Verdict, Option<Handover>)>,
}

/// What became of a job.
#[derive(Debug)]
pub(super) enum Verdict {
    /// The results of its first scripts, if any; the others have had no effect.
    Done(Results),
    /// The batch has failed without an effect, which may be the fault of any one script.
    Separate,
    /// Each script has failed so.
    Failed(Halt),
}

impl Verdict {
    fn halt(&self) -> Option<&Halt> {
        match self {
            Verdict::Done(results) => results.last()?.as_ref().err(),
            Verdict::Separate => None,
            Verdict::Failed(halt) => Some(halt),
        }
    }
}

impl Batches {
    /// Runs scripts in a batch, with others unless `is_alone`.
    pub(super) async fn run(
        self: &Arc<Self>,
        session: &mut Session<'_>,
        scripts: Vec<Arc<Eval>>,
        since: Instant,
        is_alone: bool,
    ) -> Verdict {
        if session.is_leaderless {
            return Verdict::Failed(Halt::Error(RequestError::NoLeader));
        }
        let (verdict, receiver) = oneshot::channel();
        if let Some(batch) = self.add(Job { scripts, since, verdict }, is_alone) {
            // The batch outlives a connection that is killed.
            let (context, mailbox) = (Arc::clone(session.context), Arc::clone(session.mailbox));
            tokio::spawn(Arc::clone(self).take_turn(batch, context, mailbox));
        }
        let lost = || (Verdict::Failed(Halt::Error(RequestError::lost())), None);
        let (verdict, handover) = receiver.await.unwrap_or_else(|_| lost());
        if let Some(handover) = handover {
            session.wakes.add_handover(handover);
        }
        session.is_leaderless = matches!(verdict.halt(), Some(Halt::Error(RequestError::NoLeader)));
        session.now = session.context.now();
        verdict
    }

    /// Executes commands atomically in a batch. Returns what a chunk of them would.
    pub(super) async fn execute(
        self: &Arc<Self>,
        session: &mut Session<'_>,
        commands: Vec<Command>,
    ) -> Outcome {
        let script = Arc::new(Eval::of_commands(session, commands));
        let (since, mut is_alone) = (Instant::now(), false);
        loop {
            match self.run(session, vec![Arc::clone(&script)], since, is_alone).await {
                Verdict::Done(results) if results.is_empty() => {}
                Verdict::Done(mut results) => {
                    return results
                        .remove(0)
                        .map_or_else(Halt::into_outcome, |ran| Ok(ran.responses));
                }
                Verdict::Separate => is_alone = true,
                Verdict::Failed(halt) => return halt.into_outcome(),
            }
        }
    }

    /// Adds a job to an open batch with one of its keys, or else returns a new batch.
    fn add(&self, job: Job, is_alone: bool) -> Option<Arc<Mutex<Batch>>> {
        let keys: Vec<Key> = job.scripts.iter().flat_map(|it| it.keys()).collect();
        let mut open = self.open.lock();
        let mut sharing = keys.iter().filter(|_| !is_alone).filter_map(|key| open.get(key));
        let found = sharing.find(|it| it.lock().admits(&job)).cloned();
        let shared = found.clone().unwrap_or_default();
        let mut batch = shared.lock();
        for key in keys {
            if batch.keys.insert(key.clone()) && !is_alone {
                open.insert(key, Arc::clone(&shared));
            }
        }
        batch.scripts += job.scripts.len();
        batch.jobs.push(job);
        drop(batch);
        found.is_none().then_some(shared)
    }

    /// Takes the contents of a batch, which no job can find afterwards.
    fn close(&self, shared: &Arc<Mutex<Batch>>) -> Batch {
        let mut open = self.open.lock();
        let batch = std::mem::take(&mut *shared.lock());
        for key in &batch.keys {
            if open.get(key).is_some_and(|it| Arc::ptr_eq(it, shared)) {
                open.remove(key);
            }
        }
        batch
    }

    /// Waits for the turn of a batch, commits it, and gives each job its verdict.
    async fn take_turn(
        self: Arc<Self>,
        batch: Arc<Mutex<Batch>>,
        context: Arc<Context>,
        mailbox: Arc<Mailbox>,
    ) {
        let keys = batch.lock().keys.clone();
        let mut attempts = Attempts::new(&context, keys);
        attempts.wait_for_turn().await;
        // Every script has arrived before the fetch, so each sees all that was acknowledged before it was sent.
        let Batch { mut jobs, keys, .. } = self.close(&batch);
        attempts.add_keys(keys);
        jobs.sort_by_key(|job| job.since);
        let scripts: Vec<Arc<Eval>> = jobs.iter().flat_map(|job| &job.scripts).cloned().collect();
        let mut session = Session::detached(&context, &mailbox, scripts[0].caller.clone());
        match attempts.commit(&mut session, &[], &scripts[..]).await {
            Ok(results) => {
                let results = results.expect("nothing is watched");
                answer(jobs, results, session.wakes.take_handover()).await;
            }
            Err(halt) => {
                let is_common = matches!(&halt, Halt::Error(error)
                    if *error == RequestError::NoLeader || error.effect() == Effect::Unknown);
                for job in jobs {
                    let verdict = match is_common || scripts.len() == 1 {
                        true => Verdict::Failed(halt.clone()),
                        false => Verdict::Separate,
                    };
                    drop(job.verdict.send((verdict, None)));
                }
            }
        }
    }
}

impl Batch {
    /// Whether a job may join. What a batch reads counts against the quota of one user.
    fn admits(&self, job: &Job) -> bool {
        let is_same_user =
            |first: &Job| first.scripts[0].caller.gate.user() == job.scripts[0].caller.gate.user();
        self.scripts < SCRIPTS_MAX && self.jobs.first().is_some_and(is_same_user)
    }
}

/// Divides the results among the jobs, and lets each connection wait for the clients that were woken.
async fn answer(jobs: Vec<Job>, results: Results, woken: Option<Handover>) {
    let (mut results, mut waiting) = (results.into_iter(), Vec::new());
    for job in jobs {
        let handover = woken.is_some().then(Handover::default);
        waiting.extend(handover.as_ref().map(|it| it.sender.clone()));
        let own = results.by_ref().take(job.scripts.len()).collect();
        drop(job.verdict.send((Verdict::Done(own), handover)));
    }
    if let Some(woken) = woken {
        woken.finish().await;
    }
}
