//! Commands on collections that run by themselves: those with several keys, and those that block.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::FutureExt;
use futures_util::future::OptionFuture;
use node::{Called, Chunk, Command, Outcome, Read, Response};
use proto::outcome::Effect;
use proto::resp::Writer;
use tokio::time::{Instant, sleep_until, timeout_at};
use types::layout::Key;
use types::{Call, Group, Waiting};

use super::attempt::Attempt;
use super::batch::Batches;
use super::exec::is_divided;
use super::render::Render;
use super::session::{Session, connected};
use super::subscribe;
use crate::doors::hub::{Baton, Place, Rivalry, Subscriber, Unblocked, Wake};
use crate::doors::socket::Turn;

/// Interval at which a blocked client looks at its keys although nobody has woken it.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Longest time for which a client leaves an element to an older one at another store.
const COURTESY: Duration = Duration::from_millis(50);

/// Bytes of further commands that are read from a blocked client, in order to notice that it leaves.
const EARLY_BYTES_MAX: usize = 1 << 20;

/// Executes a call, waits if it blocks, and appends its answer. Returns whether that is no error.
pub(super) async fn run(
    session: &mut Session<'_>,
    batches: &Arc<Batches>,
    call: Call,
    output: &mut BytesMut,
) -> bool {
    let waiters = &session.context.hub.waiters;
    let may_block = call.may_block();
    let place =
        may_block.then(|| waiters.enter(awaited(&call), rivalry(&call), session.connection.id));
    let mut outcome = execute(session, batches, &call, may_block).await;
    if let Some((place, waiting)) = place.zip(waiting_of(&outcome)) {
        session.count();
        session.connection.names.lock().is_blocked = true;
        let ended = wait(session, batches, place, (&call, &waiting), output).await;
        session.connection.names.lock().is_blocked = false;
        // The wait counts neither as latency nor as a slow request.
        session.begin();
        let mut writer = Writer::new(output, session.version);
        outcome = match ended {
            Ok(outcome) => outcome,
            Err(Unblocked::Timeout) => {
                // A server that stops closes the connection instead.
                (!session.is_over).then(|| writer.null_array());
                return true;
            }
            Err(Unblocked::Error) => {
                writer.error("UNBLOCKED client unblocked via CLIENT UNBLOCK");
                return false;
            }
        };
    }
    session.answer_all(Render::Called, &outcome, output)
}

/// Executes a call in the region of its keys, or in a draft if they are in several. With `may_find_nothing` it first looks
/// whether it would block.
async fn execute(
    session: &mut Session<'_>,
    batches: &Arc<Batches>,
    call: &Call,
    may_find_nothing: bool,
) -> Outcome {
    let command = Command::from(call.clone());
    if !call.needs_draft() {
        let outcome = session.execute(Chunk::from(vec![command.clone()]).into()).await;
        if !is_divided(&outcome) {
            return outcome;
        }
    }
    // Finding nothing needs no commit, which would hold the keys: any write since the client was queued wakes it.
    if may_find_nothing
        && is_pop(call)
        && let Ok(response) = Attempt::default().execute(session, &command).await
        && Called::of(&response).is_some_and(|it| it.waiting.is_some())
    {
        return Ok(vec![response]);
    }
    batches.execute(session, vec![command]).await
}

fn waiting_of(outcome: &Outcome) -> Option<Waiting> {
    Called::of(outcome.as_ref().ok()?.first()?)?.waiting
}

/// Returns the keys whose elements a call waits for.
fn awaited(call: &Call) -> &[Key] {
    if matches!(call.spec().name, "blmove" | "brpoplpush") {
        &call.keys()[..1]
    } else {
        call.keys()
    }
}

/// Whether a blocking call removes what it finds, so that it waits only while its keys are absent.
fn is_pop(call: &Call) -> bool {
    call.spec().group != Group::Stream
}

/// Returns what a call competes for with other clients; `None` for `XREAD`, which leaves the entries to all.
fn rivalry(call: &Call) -> Option<Rivalry> {
    match is_pop(call) {
        true => Some(Rivalry::Elements(call.spec().group)),
        false => call.consumer_group().map(|it| Rivalry::Entries(Bytes::copy_from_slice(it))),
    }
}

/// Tries a call again whenever its keys may have changed, until it has an outcome or its time is up.
async fn wait(
    session: &mut Session<'_>,
    batches: &Arc<Batches>,
    mut place: Place,
    (call, waiting): (&Call, &Waiting),
    output: &mut BytesMut,
) -> Result<Outcome, Unblocked> {
    let deadline = waiting.timeout.and_then(|it| Instant::now().checked_add(it));
    let mut look = Instant::now() + LOOK_EVERY;
    place.block();
    session.is_over |= session.write(output).await.is_err();
    while !session.is_over {
        let mut baton = tokio::select! {
            biased;
            read = connected(&mut session.stream).read_in(&mut session.early, Turn::Now), if session.early.len() < EARLY_BYTES_MAX => {
                session.is_over = !read.unwrap_or(false);
                continue;
            }
            () = sleep_until(deadline.map_or(look, |it| it.min(look))) => {
                session.is_over = session.context.is_stopping();
                if session.is_over || deadline.is_some_and(|it| it <= Instant::now()) {
                    break;
                }
                look = Instant::now() + LOOK_EVERY;
                None
            }
            Some(()) = OptionFuture::from(session.subscriber.as_ref().map(Subscriber::filled)) => {
                subscribe::deliver(session, output);
                session.is_over |= session.write(output).await.is_err();
                continue;
            }
            Some(wake) = place.wakes.recv() => match wake {
                Wake::Turn(baton) => Some(baton),
                Wake::Unblocked(how) => return Err(how),
            },
        };
        if let Some(baton) = baton.as_mut().filter(|it| is_pop(call) && it.defers()) {
            look = look.min(Instant::now() + COURTESY);
            baton.lacks(rivalry(call));
            continue;
        }
        // Those who take nothing need not take turns. The writer still waits for them.
        let _writer = baton.take_if(|_| call.is_read()).map(|it| it.writer.clone());
        session.begin();
        // An attempt is a write, and most that no local writer has caused would find nothing.
        if is_pop(call) && baton.as_ref().is_none_or(|it| it.writer.is_none()) {
            // The look may wait for a leader. Meanwhile the time may run out, or the client may leave.
            let is_found = match deadline {
                Some(deadline) => timeout_at(deadline, has_key(session, call)).await,
                None => Ok(has_key(session, call).await),
            };
            session.is_over |= has_left(session);
            match is_found {
                Ok(true) if !session.is_over => {}
                Ok(false) => {
                    baton.iter_mut().for_each(|it| it.lacks(rivalry(call)));
                    continue;
                }
                _ => break,
            }
        }
        if let Some(outcome) =
            retry(session, batches, &call.resumed(waiting, rand::random()), baton.as_ref()).await
        {
            // It no longer counts as blocked when the baton goes on.
            drop(place);
            return Ok(outcome);
        }
        baton.iter_mut().for_each(|it| it.lacks(rivalry(call)));
    }
    Err(Unblocked::Timeout)
}

/// Whether one of the keys that a call waits for exists.
async fn has_key(session: &mut Session<'_>, call: &Call) -> bool {
    let look = |(cf, key): &Key| Read::Exists { cf: *cf, keys: vec![key.clone()] }.into();
    let looks: Vec<Command> = awaited(call).iter().map(look).collect();
    let found = session.execute(Chunk::from(looks).into()).await;
    found.is_ok_and(|it| it.iter().any(|it| *it != Response::Count(0)))
}

/// Whether the client has closed its connection. It keeps the input that has arrived, and waits for none.
fn has_left(session: &mut Session<'_>) -> bool {
    while session.early.len() < EARLY_BYTES_MAX {
        match connected(&mut session.stream).read_in(&mut session.early, Turn::Now).now_or_never() {
            Some(Ok(true)) => {}
            Some(_) => return true,
            None => break,
        }
    }
    false
}

/// Makes another attempt; `None` if the client goes on waiting, as it does while a leader is missing.
async fn retry(
    session: &mut Session<'_>,
    batches: &Arc<Batches>,
    call: &Call,
    baton: Option<&Baton>,
) -> Option<Outcome> {
    session.wakes.set_turn(baton);
    let outcome = execute(session, batches, call, false).await;
    session.wakes.set_turn(None);
    let had_no_effect = outcome.as_ref().is_err_and(|it| it.effect() == Effect::None);
    (!had_no_effect && waiting_of(&outcome).is_none()).then_some(outcome)
}
