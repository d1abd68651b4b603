//! Execution of the commands of entries, many at a time: [`CommandRun`].

use std::sync::Arc;

use bytes::Bytes;
use proto::peer::RegionError;
use raft::{EntryId, Payload};

use super::{AppliedRegion, Applier, put_region};
use crate::collections::Few;
use crate::envelope::Envelope;
use crate::error::Result;
use crate::format::AppliedState;
use crate::machine::{StateMachine, Timed};
use crate::task::{Applied, CommandResult, Task};

/// Local parts of commands, by entry.
pub(super) type Locals<L> = Vec<(EntryId, Vec<Option<L>>)>;

/// Commands of several entries that are executed at once.
#[derive(Debug)]
pub(super) struct CommandRun<L> {
    commands: Vec<Timed<L>>,
    /// State after each entry.
    entries: Few<(AppliedState, Kind)>,
}

impl<L> Default for CommandRun<L> {
    fn default() -> CommandRun<L> {
        CommandRun { commands: Vec::new(), entries: Few::new() }
    }
}

/// Whether the commands of an entry are executed.
#[derive(Clone, Copy, Debug)]
enum Kind {
    /// This number is executed.
    Run(usize),
    /// This number is refused, since the region has changed.
    Refused(usize),
}

impl<L> CommandRun<L> {
    /// Adds the commands of an entry, each with its local part, if there is one.
    /// `locals` is empty on a store that did not propose the entry. `loaded.applied.id` is already
    /// this entry's.
    ///
    /// An entry that `Envelope::decode` rejects, such as a no-op, adds nothing. If the envelope's
    /// epoch version is not the region's, the region has changed since the proposal: record
    /// `Kind::Refused`, and add no commands.
    ///
    /// Otherwise advance `loaded.applied.time` to the envelope's time, never backwards. Add each
    /// command as `Timed` with that time, the first with `begins_entry`, and record `Kind::Run`.
    /// Either kind is recorded with the applied state after the entry.
    pub(super) fn add(
        &mut self,
        (data, locals): (&Bytes, Vec<Option<L>>),
        loaded: &mut AppliedRegion,
    ) {
        // stage 2b
        // The first entry of a term is empty. An entry without an envelope belongs to no request.
        let Some(envelope) = Envelope::decode(data) else { return };
        let count = envelope.commands.len();
        if envelope.epoch.version != loaded.state.region.epoch.version {
            self.entries.push((loaded.applied, Kind::Refused(count)));
            return;
        }
        let time = loaded.applied.time.max(envelope.time);
        loaded.applied.time = time;
        let mut locals = locals.into_iter();
        let timed = |(place, command)| {
            let local = locals.next().flatten();
            Timed { time, command, local, begins_entry: place == 0 }
        };
        self.commands.extend(envelope.commands.into_iter().enumerate().map(timed));
        self.entries.push((loaded.applied, Kind::Run(count)));
    }
}

impl<M: StateMachine> Applier<M> {
    /// Announces the commands of the queued tasks to the machine.
    pub(super) fn read_ahead(&mut self) {
        let entries = self.queue.iter().filter_map(|task| match task {
            Task::Apply { entries, .. } => Some(entries.iter().flatten()),
            _ => None,
        });
        let payloads = entries.flatten().filter_map(|entry| match &entry.payload {
            Payload::Normal(data) => Some(data),
            Payload::Change(_) => None,
        });
        let bytes = payloads.clone().map(Bytes::len).sum();
        let commands = payloads.filter_map(Envelope::decode).flat_map(|it| it.commands);
        self.machine.read_ahead(self.engine.as_ref(), bytes, commands);
    }

    /// Appends the writes of commands to the group's batch, and counts them.
    fn add_batch(&mut self, batch: engine::Batch, done: &mut Applied<M::Response>) {
        done.add_writes::<M>(&batch);
        self.group.bytes += batch.bytes();
        self.group.batch.append(batch);
    }

    /// Executes and empties `pending`, and adds the outcomes of each entry to `done`, in order.
    ///
    /// Pass all commands to one `StateMachine::execute`; return its error, and never turn that into
    /// a command's outcome. Pass its batch to `add_batch`. If it raises the `horizon`, update
    /// `loaded.state` and `put_region`.
    ///
    /// An entry of `Kind::Run` takes its number of responses. One of `Kind::Refused` gets
    /// `EpochNotMatch` with the current region for each command.
    ///
    /// If its batch grows large, the machine stops between two entries and returns the `rest`. The
    /// first entry without responses and all after it then get no outcome, and `loaded.applied`
    /// goes back to the last entry that has one. Returns those unexecuted entries of `Kind::Run`,
    /// with their local parts.
    pub(super) fn execute(
        &mut self,
        pending: &mut CommandRun<M::Local>,
        loaded: &mut AppliedRegion,
        done: &mut Applied<M::Response>,
    ) -> Result<Locals<M::Local>> {
        // stage 2b
        let CommandRun { commands, entries } = std::mem::take(pending);
        let (mut responses, mut rest) = (Vec::new(), Vec::new());
        if !commands.is_empty() {
            let (region, count) = (&loaded.state.region, commands.len());
            let horizon = loaded.state.horizon;
            let executed = self.machine.execute(self.engine.as_ref(), region, horizon, commands)?;
            let answered = executed.responses.len();
            assert_eq!(answered + executed.rest.len(), count, "one response a command");
            self.add_batch(executed.batch, done);
            (responses, rest) = (executed.responses, executed.rest);
            if executed.horizon > horizon {
                Arc::make_mut(&mut loaded.state).horizon = executed.horizon;
                put_region(&mut self.group.batch, &loaded.state);
            }
        }
        let is_cut = !rest.is_empty();
        let (mut responses, mut rest) = (responses.into_iter(), rest.into_iter());
        let mut unexecuted = Vec::new();
        for (applied, kind) in entries {
            let outcome: Few<CommandResult<M::Response>> = match kind {
                Kind::Run(count) if responses.len() < count || !unexecuted.is_empty() => {
                    let locals = rest.by_ref().take(count).map(|it| it.local).collect();
                    unexecuted.push((applied.id, locals));
                    continue;
                }
                Kind::Run(count) => responses.by_ref().take(count).collect(),
                Kind::Refused(_) if !unexecuted.is_empty() => continue,
                Kind::Refused(count) => {
                    let current = vec![loaded.state.region.clone()];
                    let error = RegionError::EpochNotMatch { current };
                    (0..count).map(|_| Err(error.clone())).collect()
                }
            };
            done.outcomes.push((applied.id, outcome));
            if is_cut {
                loaded.applied = applied;
            }
        }
        Ok(unexecuted)
    }
}
