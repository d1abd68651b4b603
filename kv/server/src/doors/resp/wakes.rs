//! Waking the clients that are blocked on the keys that a connection writes: [`Wakes`].

use std::collections::BTreeSet;
use std::sync::Arc;

use node::{Called, Chunk, Command, Failure, Outcome, Response, Write};
use tokio::sync::mpsc;
use types::layout::{ELEMENTS, Key};

use crate::doors::hub::{Baton, Handover, Waiters};

/// The clients that a connection has woken.
#[derive(Debug, Default)]
pub(super) struct Wakes {
    handover: Option<Handover>,
    /// While it has a baton: the key, and the writer that waits for it.
    turn: Option<(Key, Option<mpsc::Sender<()>>)>,
    /// The awaited keys to which the pending chunk adds.
    pending: BTreeSet<Key>,
}

/// Whether a command only adds to a collection, so that it takes nothing from a blocked client.
fn is_push(command: &Command) -> bool {
    let name = command.call().map(|it| it.spec().name);
    matches!(name, Some("lpush" | "rpush" | "zadd" | "zincrby" | "xadd"))
}

impl Wakes {
    /// Records a command that joins the pending chunk.
    pub(super) fn note_pending(&mut self, waiters: &Waiters, command: &Command) {
        if !waiters.is_empty() && is_push(command) {
            self.pending.extend(command.keys().into_iter().filter(|it| waiters.is_awaited(it)));
        }
    }

    pub(super) fn clear_pending(&mut self) {
        self.pending.clear();
    }

    /// Whether a command would overtake the clients that are blocked on a key to which the pending chunk pushes.
    pub(super) fn would_overtake(&self, command: &Command) -> bool {
        !self.pending.is_empty()
            && !is_push(command)
            && command.keys().iter().any(|it| self.pending.contains(it))
    }

    /// Wakes the clients of the keys that a chunk may have changed.
    pub(super) fn note(&mut self, waiters: &Arc<Waiters>, chunk: &Chunk, outcome: &Outcome) {
        if waiters.is_empty()
            || outcome
                .as_ref()
                .is_ok_and(|it| it.last() == Some(&Response::Failed(Failure::Conflict)))
        {
            return;
        }
        let mut keys = BTreeSet::new();
        for (at, command) in chunk.commands.iter().enumerate().filter(|(_, it)| !it.is_read()) {
            let called = || Called::of(outcome.as_ref().ok()?.get(at)?);
            match (command, command.call()) {
                (_, Some(call)) => {
                    keys.extend(called().iter().flat_map(|it| it.changed(call)).cloned())
                }
                (Command::Write(Write::DeleteRange { .. }), _) => keys.extend(waiters.keys()),
                (Command::Write(Write::Hold(_) | Write::Expect { .. }), _) => {}
                _ => keys.extend(command.keys().into_iter().filter(|(cf, _)| *cf != ELEMENTS)),
            }
        }
        for key in keys {
            match &self.turn {
                // The baton goes on to the others.
                Some((own, _)) if *own == key => {}
                Some((_, writer)) => waiters.wake(&key, || writer.clone()),
                None => waiters
                    .wake(&key, || Some(self.handover.get_or_insert_default().sender.clone())),
            }
        }
    }

    /// Records that the writes from now on are made with a baton, or without.
    pub(super) fn set_turn(&mut self, baton: Option<&Baton>) {
        self.turn = baton.map(|it| (it.key().clone(), it.writer.clone()));
    }

    /// Adds the wait for the clients that a batch of scripts has woken. With a baton, it is the baton's writer that waits.
    pub(super) fn add_handover(&mut self, handover: Handover) {
        let Some((_, writer)) = &self.turn else { return self.handover = Some(handover) };
        if let Some(writer) = writer.clone() {
            tokio::spawn(async move {
                handover.finish().await;
                drop(writer);
            });
        }
    }

    /// Takes the wait for the woken clients, if there are any. As in Redis, they are served before the next command.
    pub(super) fn take_handover(&mut self) -> Option<Handover> {
        self.handover.take()
    }
}
