//! Scripts, and commands on collections in several regions: they run in a draft, again and again until it commits.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use node::{Chunk, Command, Failure, Outcome, RequestError, Response};
use types::layout::Key;

use super::args::is;
use super::attempt::{Attempt, Halt};
use super::function::{Management, catalog};
use super::problem::Problem;
use super::script::{self, Eval};
use super::session::Session;
use super::swap;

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
    Script(Eval),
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
            false => Eval::parse(session, command).await.map(Item::Script),
        }
    }
}

/// Executes items atomically, if the conditions of `WATCH` hold. Returns what a chunk of both would.
pub(super) async fn run(
    session: &mut Session<'_>,
    watched: Vec<Command>,
    items: &[Item],
) -> Outcome {
    let context = session.context;
    let named = |item: &Item| match item {
        Item::Command(command) => command.keys(),
        Item::Script(eval) => eval.keys(),
        Item::Function(_) => vec![catalog::KEY],
        Item::Swap(_) => Vec::new(),
    };
    let mut keys: BTreeSet<Key> = items.iter().flat_map(named).collect();
    let (mut reservation, mut lease) = (context.hub.reservations.begin(), LEASE_MIN);
    let deadline = Instant::now() + context.config.request_timeout.0;
    for number in 0.. {
        reservation.renew(&keys, lease, number > 0).await;
        let (begun, mut attempt) = (Instant::now(), Attempt::default());
        let executed = execute(session, &mut attempt, &keys, items).await;
        keys.extend(attempt.draft.keys().cloned());
        let publications = std::mem::take(&mut attempt.publications);
        let events = std::mem::take(&mut attempt.events);
        let committed = match executed {
            Ok(responses) => {
                commit(session, attempt, &watched).await.map(|is_done| is_done.then_some(responses))
            }
            Err(halt) => Err(halt),
        };
        match committed {
            Ok(Some(responses)) => {
                context.hub.notifier.publish(events);
                drop(reservation);
                for publication in publications {
                    context.hub.ask(publication).await;
                }
                return Ok([vec![Response::Changed(true); watched.len()], responses].concat());
            }
            Ok(None) => return Ok(vec![Response::Changed(false)]),
            Err(Halt::Failed(failure)) => return Ok(vec![Response::Failed(failure)]),
            Err(Halt::Error(error)) => return Err(error),
            Err(Halt::Conflict) if number >= ATTEMPTS_MIN && Instant::now() >= deadline => break,
            Err(Halt::Conflict) => lease = lease.max(3 * begun.elapsed()),
        }
    }
    Err(RequestError::Busy(
        "others kept changing the keys, and nothing was done: try again".to_owned(),
    ))
}

async fn execute(
    session: &mut Session<'_>,
    attempt: &mut Attempt,
    keys: &BTreeSet<Key>,
    items: &[Item],
) -> Result<Vec<Response>, Halt> {
    let fetch = attempt.draft.fetch(keys);
    attempt.fetch(session, fetch).await?;
    let mut responses = Vec::with_capacity(items.len());
    for item in items {
        responses.push(match item {
            Item::Command(command) => attempt.execute(session, command).await?,
            Item::Swap(databases) => swap::run(session, attempt, *databases).await?,
            Item::Function(it) => Response::Values(vec![Some(it.run(session, attempt).await?)]),
            Item::Script(eval) => {
                Response::Values(vec![Some(script::run(session, attempt, eval).await?)])
            }
        });
    }
    Ok(responses)
}

/// Commits an attempt. Returns false if a watched key was written.
async fn commit(
    session: &mut Session<'_>,
    attempt: Attempt,
    watched: &[Command],
) -> Result<bool, Halt> {
    let chunk =
        Chunk { commands: [watched.to_vec(), attempt.draft.commit()].concat(), is_atomic: true };
    if attempt.fetched <= 1 && chunk.is_read() {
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
