//! Scripts, and commands on collections in several regions: they run in a draft, again and again until it commits.

use std::collections::BTreeSet;
use std::slice::from_ref;
use std::sync::Arc;
use std::time::{Duration, Instant};

use node::{Chunk, Command, Failure, Outcome, RequestError, Response};
use types::layout::Key;

use super::args::is;
use super::attempt::{Attempt, Halt};
use super::function::{Management, catalog};
use super::problem::Problem;
use super::script::{Eval, runner};
use super::session::Session;
use super::swap;
use crate::doors::context::Context;
use crate::doors::hub::Reservation;

/// Shortest time for which an attempt keeps other stores from its keys.
const LEASE_MIN: Duration = Duration::from_millis(500);

/// Number of attempts that are made even if they take longer than a request may.
const ATTEMPTS_MIN: u32 = 4;

/// Maximum bytes of a commit: well below those at which a node fails the rest of an atomic chunk.
const COMMIT_BYTES_MAX: usize = 64 << 20;

/// A part of what is executed atomically.
#[derive(Debug)]
pub(super) enum Item {
    Command(Command),
    /// Answered as a call is.
    Script(Arc<Eval>),
    /// Answered as a call is.
    Function(Management),
    /// `SWAPDB`.
    Swap([u8; 2]),
}

impl Item {
    /// Parses a command whose step is [`Script`](super::spec::Step::Script).
    pub(super) async fn of_scripting(
        session: &Session<'_>,
        command: &proto::resp::Command,
    ) -> Result<Item, Problem> {
        match is(command, 0, "function") {
            true => Management::parse(session, command).await.map(Item::Function),
            false => Eval::parse(session, command).await.map(|it| Item::Script(Arc::new(it))),
        }
    }
}

/// Commands or scripts that [`Attempts`] runs on a new draft until it commits.
pub(super) trait Work {
    type Done;

    /// Executes it on a new attempt. It will probably read these keys.
    fn execute(
        &self,
        session: &mut Session<'_>,
        attempt: &mut Attempt,
        keys: &BTreeSet<Key>,
    ) -> impl Future<Output = Result<Self::Done, Halt>> + Send;
}

/// Items, with a response for each.
impl Work for [Item] {
    type Done = Vec<Response>;

    async fn execute(
        &self,
        session: &mut Session<'_>,
        attempt: &mut Attempt,
        keys: &BTreeSet<Key>,
    ) -> Result<Vec<Response>, Halt> {
        attempt.fetch(session, attempt.draft.fetch(keys)).await?;
        let mut responses = Vec::with_capacity(self.len());
        for item in self {
            responses.push(match item {
                Item::Command(command) => attempt.execute(session, command).await?,
                Item::Swap(databases) => swap::run(session, attempt, *databases).await?,
                Item::Function(it) => Response::Values(vec![Some(it.run(session, attempt).await?)]),
                Item::Script(eval) => {
                    let mut ran = runner::run(session, attempt, from_ref(eval)).await?.remove(0)?;
                    session.script_error = ran.error_code;
                    ran.responses.remove(0)
                }
            });
        }
        Ok(responses)
    }
}

/// The scripts of a batch.
impl Work for [Arc<Eval>] {
    type Done = runner::Results;

    async fn execute(
        &self,
        session: &mut Session<'_>,
        attempt: &mut Attempt,
        keys: &BTreeSet<Key>,
    ) -> Result<runner::Results, Halt> {
        attempt.prefetch(session, keys).await?;
        runner::run(session, attempt, self).await
    }
}

/// Executes items atomically, if the conditions of `WATCH` hold. Returns what a chunk of both would.
pub(super) async fn run(
    session: &mut Session<'_>,
    watched: Vec<Command>,
    items: &[Item],
) -> Outcome {
    let named = |item: &Item| match item {
        Item::Command(command) => command.keys(),
        Item::Script(eval) => eval.keys(),
        Item::Function(_) => vec![catalog::KEY],
        Item::Swap(_) => Vec::new(),
    };
    let attempts = Attempts::new(session.context, items.iter().flat_map(named).collect());
    match attempts.commit(session, &watched, items).await {
        Ok(Some(responses)) => {
            Ok([vec![Response::Changed(true); watched.len()], responses].concat())
        }
        Ok(None) => Ok(vec![Response::Changed(false)]),
        Err(halt) => halt.into_outcome(),
    }
}

/// The attempts at some work, with their place in the order of the store's scripts.
#[derive(Debug)]
pub(super) struct Attempts<'a> {
    reservation: Reservation<'a>,
    /// The keys that the work declares, and those that earlier attempts have read.
    keys: BTreeSet<Key>,
    deadline: Instant,
}

impl<'a> Attempts<'a> {
    pub(super) fn new(context: &'a Context, keys: BTreeSet<Key>) -> Attempts<'a> {
        let deadline = Instant::now() + context.config.request_timeout.0;
        Attempts { reservation: context.hub.reservations.begin(), keys, deadline }
    }

    /// Waits for older work on its keys.
    pub(super) async fn wait_for_turn(&mut self) {
        self.reservation.renew(&self.keys, LEASE_MIN, false).await;
    }

    pub(super) fn add_keys(&mut self, keys: BTreeSet<Key>) {
        self.keys.extend(keys);
    }

    /// Executes the work until it commits, and publishes its messages. Returns `None` if a watched key was written.
    pub(super) async fn commit<W: Work + ?Sized>(
        mut self,
        session: &mut Session<'_>,
        watched: &[Command],
        work: &W,
    ) -> Result<Option<W::Done>, Halt> {
        let (hub, mut lease, mut number) = (&session.context.hub, LEASE_MIN, 0);
        loop {
            self.reservation.renew(&self.keys, lease, number > 0).await;
            let (begun, mut attempt) = (Instant::now(), Attempt::default());
            let executed = work.execute(session, &mut attempt, &self.keys).await;
            self.keys.extend(attempt.draft.keys().cloned());
            let publications = std::mem::take(&mut attempt.publications);
            let events = std::mem::take(&mut attempt.events);
            let committed = match executed {
                Ok(done) => commit(session, attempt, watched).await.map(|it| it.then_some(done)),
                Err(halt) => Err(halt),
            };
            match committed {
                Ok(Some(done)) => {
                    hub.notifier.publish(events);
                    drop(self.reservation);
                    hub.publish(publications).await;
                    return Ok(Some(done));
                }
                Err(Halt::Conflict) if number < ATTEMPTS_MIN || Instant::now() < self.deadline => {
                    (lease, number) = (lease.max(3 * begun.elapsed()), number + 1);
                }
                other => return other,
            }
        }
    }
}

/// Commits an attempt. Returns false if a watched key was written.
async fn commit(
    session: &mut Session<'_>,
    attempt: Attempt,
    watched: &[Command],
) -> Result<bool, Halt> {
    let chunk =
        Chunk { commands: [watched.to_vec(), attempt.draft.commit()].concat(), is_atomic: true };
    if attempt.moments <= 1 && chunk.is_read() {
        session.context.service.memory.touch(&chunk);
        return Ok(true);
    }
    if chunk.bytes() > COMMIT_BYTES_MAX {
        return Err(Halt::Failed(Failure::TooMuch { limit: COMMIT_BYTES_MAX }));
    }
    let len = chunk.commands.len();
    let responses = session.execute_now(chunk.into()).await.map_err(Halt::Error)?;
    let failure = responses
        .iter()
        .find_map(|it| if let Response::Failed(failure) = it { Some(failure) } else { None });
    match failure {
        Some(Failure::Conflict) => Err(Halt::Conflict),
        Some(failure) => Err(Halt::Error(RequestError::Undetermined(failure.to_string()))),
        None if responses.contains(&Response::Changed(false)) => Ok(false),
        // The chunk was left for a later request.
        None if responses.len() < len => Err(Halt::Conflict),
        None => Ok(true),
    }
}
