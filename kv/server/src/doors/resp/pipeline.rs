//! Consecutive commands of one kind in the input of a connection, which share their waits: [`Pipeline`].
//!
//! Client libraries send the calls of a whole program over one connection. If each command waited for the disk or for other
//! stores by itself, that connection would get one answer for each such wait. Plain commands on keys share the
//! [chunk](super::session) of the session; this file has the other kinds.

mod scripts;
mod transactions;

use std::sync::Arc;

use bytes::BytesMut;
use proto::doors::Question;
use proto::resp::{Command, Writer};

use super::batch::Batches;
use super::publish;
use super::session::Session;
use super::spec::Spec;
use scripts::Scripts;
use transactions::Transactions;

/// Number of publications at which they are sent.
const PUBLICATIONS_MAX: usize = 128;

/// The commands of a connection that have not been answered. They are of one kind: any other
/// [completes](Pipeline::complete) them first.
#[derive(Debug)]
pub(super) struct Pipeline<'a> {
    pub(super) batches: &'a Arc<Batches>,
    scripts: Scripts,
    pub(super) transactions: Transactions,
    /// Each with the index of its command in the table.
    publications: Vec<(usize, Question)>,
}

/// The commands that can be pending together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Scripts,
    /// `MULTI`, the commands that it queues, `EXEC`, and commands on several collections.
    Transactions,
    Publications,
}

impl Kind {
    pub(super) fn of(session: &Session<'_>, spec: &Spec) -> Option<Kind> {
        match spec.name {
            // There a command on a set runs at once, and so would overtake pending transactions.
            _ if session.context.config.is_leaderless() => None,
            "discard" | "watch" | "quit" | "reset" => None,
            _ if session.transaction.is_some() => Some(Kind::Transactions),
            "multi" | "rpoplpush" | "lmove" | "smove" => Some(Kind::Transactions),
            "publish" | "spublish" => Some(Kind::Publications),
            _ => spec.is_script().then_some(Kind::Scripts),
        }
    }
}

impl<'a> Pipeline<'a> {
    pub(super) fn new(batches: &'a Arc<Batches>) -> Pipeline<'a> {
        let (scripts, transactions, publications) = Default::default();
        Pipeline { batches, scripts, transactions, publications }
    }

    /// Returns the kind of the pending commands, if there are any.
    pub(super) fn pending(&self) -> Option<Kind> {
        if !self.scripts.is_empty() {
            Some(Kind::Scripts)
        } else if !self.transactions.is_empty() {
            Some(Kind::Transactions)
        } else {
            (!self.publications.is_empty()).then_some(Kind::Publications)
        }
    }

    /// Appends `EVAL`, `FCALL` or one of their kin.
    pub(super) async fn add_script(
        &mut self,
        session: &mut Session<'_>,
        (spec, command): (&Spec, &Command),
        output: &mut BytesMut,
    ) {
        self.scripts.add(session, self.batches, (spec, command), output).await;
    }

    /// Appends `PUBLISH` or `SPUBLISH`.
    pub(super) async fn add_publication(
        &mut self,
        session: &mut Session<'_>,
        (spec, command): (&Spec, &Command),
        output: &mut BytesMut,
    ) {
        match publish::publication(session, command) {
            Ok(question) => {
                self.publications.extend(question.map(|it| (spec.index, it)));
                if self.publications.len() >= PUBLICATIONS_MAX {
                    self.publish(session, output).await;
                }
            }
            Err(problem) => {
                self.publish(session, output).await;
                problem.write(&mut Writer::new(output, session.version));
                session.count_one(spec.index, false, output);
            }
        }
    }

    /// Executes the pending commands, and adds their answers.
    pub(super) async fn complete(&mut self, session: &mut Session<'_>, output: &mut BytesMut) {
        match self.pending() {
            None => {}
            Some(Kind::Scripts) => Box::pin(self.scripts.run(session, self.batches, output)).await,
            Some(Kind::Transactions) => {
                Box::pin(self.transactions.run(session, self.batches, output)).await
            }
            Some(Kind::Publications) => Box::pin(self.publish(session, output)).await,
        }
    }

    async fn publish(&mut self, session: &mut Session<'_>, output: &mut BytesMut) {
        let (indexes, questions): (Vec<_>, Vec<_>) = self.publications.drain(..).unzip();
        let counts = session.context.hub.publish(questions).await;
        for (index, receivers) in indexes.into_iter().zip(counts) {
            Writer::new(output, session.version).integer(receivers.cast_signed());
            session.count_one(index, true, output);
        }
    }
}
