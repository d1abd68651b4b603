//! Consecutive transactions of a connection, which are executed as one: [`Transactions`].

use std::sync::Arc;

use bytes::BytesMut;
use node::{Chunk, Command, Outcome, RequestError, Response};
use proto::outcome::Effect;
use proto::store::outcome_bytes;

use crate::doors::resp::batch::Batches;
use crate::doors::resp::exec::{self, Answers};
use crate::doors::resp::render::Render;
use crate::doors::resp::session::Session;

/// Maximum number of transactions that are executed as one.
const WINDOW_MAX: usize = 64;

/// Number of commands, and their bytes, at which the transactions are executed.
const COMMANDS_MAX: usize = 512;
const BYTES_MAX: usize = 1 << 20;

/// Bytes of responses that the transactions aim at, going by those before them. A node allows far more.
const RESPONSE_BYTES: usize = 1 << 20;

/// Transactions without conditions whose commands name their keys. One after the other, they do what one atomic chunk of all
/// their commands does.
#[derive(Debug, Default)]
pub(in crate::doors::resp) struct Transactions {
    pending: Vec<Pending>,
    commands: usize,
    bytes: usize,
    /// Number of transactions at which they are executed. It is 0 until the size of their responses is known.
    window: usize,
}

#[derive(Debug)]
struct Pending {
    /// The index in the table of `EXEC`, or of the command that stands alone.
    index: usize,
    commands: Vec<Command>,
    /// `None` for a command on collections outside of `MULTI`.
    answers: Option<Answers>,
    /// Where its answer belongs in the output, which goes on with the `OK` and `QUEUED` of the next.
    position: usize,
}

impl Transactions {
    pub(super) fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// Appends a transaction whose answer belongs at the end of `output`. Nothing may be sent until they have run.
    pub(in crate::doors::resp) async fn add(
        &mut self,
        session: &mut Session<'_>,
        batches: &Arc<Batches>,
        (index, commands, answers): (usize, Vec<Command>, Option<Answers>),
        output: &mut BytesMut,
    ) {
        self.commands += commands.len();
        self.bytes += commands.iter().map(Command::bytes).sum::<usize>();
        self.pending.push(Pending { index, commands, answers, position: output.len() });
        if self.pending.len() >= self.window
            || self.commands >= COMMANDS_MAX
            || self.bytes >= BYTES_MAX
        {
            self.run(session, batches, output).await;
        }
    }

    /// Executes the transactions, and puts their answers in their places.
    pub(super) async fn run(
        &mut self,
        session: &mut Session<'_>,
        batches: &Arc<Batches>,
        output: &mut BytesMut,
    ) {
        let pending = std::mem::take(&mut self.pending);
        (self.commands, self.bytes) = (0, 0);
        let mut shared = match pending.len() {
            1 => Vec::new(),
            _ => together(session, batches, &pending).await,
        }
        .into_iter();
        let mut position = pending[0].position;
        let (mut later, mut largest) = (output.split_off(position), 1);
        for it in pending {
            output.extend_from_slice(&later.split_to(it.position - position));
            position = it.position;
            let outcome = match shared.next() {
                Some(outcome) => outcome,
                None => execute(session, batches, it.commands, it.answers.is_some()).await,
            };
            largest = largest.max(outcome_bytes(&outcome));
            let is_ok = match it.answers {
                Some(answers) => answers.write(session, outcome, output).await,
                None => session.answer_all(Render::Called, &outcome, output),
            };
            session.count_one(it.index, is_ok, output);
        }
        output.extend_from_slice(&later);
        self.window = WINDOW_MAX.min(RESPONSE_BYTES / largest);
    }
}

async fn execute(
    session: &mut Session<'_>,
    batches: &Arc<Batches>,
    commands: Vec<Command>,
    is_atomic: bool,
) -> Outcome {
    exec::in_any_regions(session, batches, Chunk { commands, is_atomic }).await
}

/// Executes transactions as one, and returns the outcome of each. Returns none if that has failed without an effect, since
/// some may succeed by themselves.
async fn together(
    session: &mut Session<'_>,
    batches: &Arc<Batches>,
    pending: &[Pending],
) -> Vec<Outcome> {
    let commands: Vec<Command> = pending.iter().flat_map(|it| &it.commands).cloned().collect();
    let len = commands.len();
    match execute(session, batches, commands, true).await {
        Err(error) if error == RequestError::NoLeader || error.effect() != Effect::None => {
            vec![Err(error); pending.len()]
        }
        Ok(responses)
            if exec::abort_of(&responses, len).is_none()
                && !responses.iter().all(|it| matches!(it, Response::Failed(_))) =>
        {
            let mut responses = responses.into_iter();
            pending
                .iter()
                .map(|it| Ok(responses.by_ref().take(it.commands.len()).collect()))
                .collect()
        }
        _ => Vec::new(),
    }
}
