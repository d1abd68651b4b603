//! Consecutive scripts in the input of a connection, which run together: [`Scripts`].

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;

use bytes::BytesMut;
use proto::resp::{Command, Writer};

use crate::doors::resp::attempt::Halt;
use crate::doors::resp::batch::{Batches, Verdict};
use crate::doors::resp::render::Render;
use crate::doors::resp::script::Eval;
use crate::doors::resp::script::runner::Ran;
use crate::doors::resp::session::Session;
use crate::doors::resp::spec::Spec;

/// Number of scripts at which they are run.
const SCRIPTS_MAX: usize = 128;

/// Bytes of arguments at which the scripts are run, and of answers at which these are sent.
const BYTES_MAX: usize = 1 << 20;

/// The scripts of a connection that have not been answered.
#[derive(Debug, Default)]
pub(super) struct Scripts {
    /// Each with the index of its command in the table.
    scripts: VecDeque<(usize, Arc<Eval>)>,
    bytes: usize,
}

impl Scripts {
    pub(super) fn is_empty(&self) -> bool {
        self.scripts.is_empty()
    }

    /// Appends `EVAL`, `FCALL` or one of their kin, and runs the scripts once there are enough.
    pub(super) async fn add(
        &mut self,
        session: &mut Session<'_>,
        batches: &Arc<Batches>,
        (spec, command): (&Spec, &Command),
        output: &mut BytesMut,
    ) {
        match Eval::parse(session, command).await {
            Ok(script) => {
                self.bytes += command.iter().map(<[u8]>::len).sum::<usize>();
                self.scripts.push_back((spec.index, Arc::new(script)));
                if self.scripts.len() >= SCRIPTS_MAX || self.bytes >= BYTES_MAX {
                    self.run(session, batches, output).await;
                }
            }
            Err(problem) => {
                self.run(session, batches, output).await;
                problem.write(&mut Writer::new(output, session.version));
                session.count_one(spec.index, false, output);
            }
        }
    }

    /// Runs the scripts, and appends their answers.
    pub(super) async fn run(
        &mut self,
        session: &mut Session<'_>,
        batches: &Arc<Batches>,
        output: &mut BytesMut,
    ) {
        self.bytes = 0;
        let (since, mut is_alone) = (Instant::now(), false);
        while !self.scripts.is_empty() {
            let count = if is_alone { 1 } else { self.scripts.len() };
            let scripts = self.scripts.iter().take(count).map(|it| Arc::clone(&it.1)).collect();
            match batches.run(session, scripts, since, is_alone).await {
                Verdict::Done(results) => {
                    results.into_iter().for_each(|it| self.answer(session, it, output));
                }
                Verdict::Separate => is_alone = true,
                Verdict::Failed(halt) => {
                    (0..count).for_each(|_| self.answer(session, Err(halt.clone()), output));
                }
            }
            let may_send = output.len() >= BYTES_MAX && !self.scripts.is_empty();
            if may_send && session.write(output).await.is_err() {
                session.is_over = true;
                self.scripts.clear();
            }
        }
    }

    /// Appends the answer of the first script, and removes it.
    fn answer(
        &mut self,
        session: &mut Session<'_>,
        result: Result<Ran, Halt>,
        output: &mut BytesMut,
    ) {
        let (index, _) = self.scripts.pop_front().expect("each result has its script");
        let outcome = result.map_or_else(Halt::into_outcome, |Ran { responses, error_code }| {
            session.script_error = error_code;
            Ok(responses)
        });
        let is_ok = session.answer_all(Render::Called, &outcome, output);
        session.count_one(index, is_ok, output);
    }
}
