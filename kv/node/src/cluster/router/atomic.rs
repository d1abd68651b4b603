//! Atomic chunks whose keys are in several regions: [`AtomicChunk`].
//!
//! The store that a client asked takes all steps, each in a job of its own that finds its region as others do. The
//! commands themselves are executed here, on the values of the held keys:
//!
//! ```text
//!   Take, in all regions ────> execute ──> Decide ──> Settle, all other keys ──> answer ──> Settle, the first key
//!        │                        │           └── no: another store took the chunk for abandoned
//!        └── no                   └── nothing changes: Decide only confirms that the holds still stand
//!            └────────────────────────┴──> the keys are free again, and the client is answered
//! ```
//!
//! [`takes`] has the order in which keys are held. A chunk that only reads tries [`looks`] first. What the steps do in the
//! regions, and what happens if this store is lost: see [`crate::raw::hold`].

mod chunk;
mod copies;
mod looks;
mod takes;

use std::ops::Range;

use mark::mark;
use proto::outcome::{Effect, Outcome, RequestError, Response};
use proto::peer::RegionId;

use super::topology::Topology;
use crate::cluster::directory::Directory;
use crate::cluster::job::Now;
use crate::raw::command::{Chunk, Command};
use crate::raw::format::encode_key;
use crate::raw::hold::{Change, HoldAction, HoldId, Key, decode_changes};
use crate::raw::span::for_keys;
use chunk::Phase;

pub(super) use chunk::AtomicChunk;

/// The continuation of an atomic chunk.
#[derive(Debug)]
pub(super) enum Next {
    /// These steps begin, and it waits for their outcomes.
    Steps(Vec<HoldAction>),
    /// It is answered, and these steps end its remaining holds.
    End { outcome: Outcome, release: Vec<HoldAction> },
    /// A step was lost before anything was decided. These steps end its holds, and its commands begin again under
    /// another id, so that the lost step can do no harm if it arrives after all.
    Restart { commands: Chunk, release: Vec<HoldAction> },
    /// It is decided, or may be. The client gets the error, and the first key is asked what became of it.
    Leave { first: Key, error: RequestError },
}

impl AtomicChunk {
    /// Begins to execute an atomic chunk whose keys are in several regions.
    pub(super) fn begin(
        id: HoldId,
        chunk: Chunk,
        topology: &Topology,
        now: Now,
    ) -> (Box<AtomicChunk>, Next) {
        let mut keys = Vec::new();
        for command in &chunk.commands {
            for_keys(command, &mut |cf, key| keys.push((cf, key.clone())));
        }
        let mut atomic = AtomicChunk::new(id, chunk, keys, Phase::Taking(Vec::new()));
        let next = match atomic.chunk.is_read() && topology.stores().have_announced() {
            true => atomic.begin_looks(topology, now),
            false => atomic.take_next(topology, now),
        };
        (atomic, next)
    }

    /// Begins to find out what became of a chunk, in order to settle its keys, or at least those that are named.
    pub(super) fn resolve(id: HoldId, first: Key, keys: Vec<Key>) -> (Box<AtomicChunk>, Next) {
        let phase = Phase::Resolving { first: first.clone() };
        let atomic = AtomicChunk::new(id, Chunk::default(), keys, phase);
        (atomic, Next::Steps(vec![HoldAction::Resolve { first }]))
    }

    pub(super) fn id(&self) -> HoldId {
        self.id
    }

    /// Returns its commands, as long as it may [restart](Self::restart).
    pub(super) fn undecided_commands(&self) -> &[Command] {
        match self.phase {
            Phase::Looking(_) | Phase::Taking(_) => &self.chunk.commands,
            _ => &[],
        }
    }

    /// Returns, for each of its present steps that pins or holds keys, the steps that free them.
    pub(super) fn undoing(&self, directory: &Directory) -> Vec<Vec<HoldAction>> {
        match &self.phase {
            Phase::Looking(copies) => {
                self.unpinning(copies).into_iter().map(|step| vec![step]).collect()
            }
            Phase::Taking(parts) => {
                parts.iter().map(|part| freeing(&self.keys[part.clone()], directory)).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Returns the regions that it reads or has asked for holds, as long as it may restart.
    pub(super) fn awaited_regions<'a>(
        &'a self,
        directory: &'a Directory,
    ) -> impl Iterator<Item = RegionId> + 'a {
        let asked = match self.phase {
            Phase::Looking(_) => self.keys.len(),
            Phase::Taking(_) => self.asked,
            _ => 0,
        };
        by_region(&self.keys[..asked], 0, directory)
            .filter_map(|part| region_of(&self.keys[part.start], directory))
    }

    /// Takes the steps that end its pins. It does not wait for them.
    pub(super) fn take_unpins(&mut self) -> Vec<HoldAction> {
        std::mem::take(&mut self.unpins)
    }

    /// Handles the outcomes of its steps. Each way that the chunk can take from here ends with an answer.
    pub(super) fn steps_done(
        &mut self,
        mut outcomes: Vec<Outcome>,
        topology: &mut Topology,
        now: Now,
    ) -> Next {
        if let Some(next) = self.decision_in_doubt(&outcomes[0]) {
            return next;
        }
        match std::mem::replace(&mut self.phase, Phase::Taking(Vec::new())) {
            Phase::Looking(copies) => self.looked(copies, outcomes, topology, now),
            Phase::Taking(parts) => self.taken(&parts, outcomes, topology, now),
            Phase::Settling { first, responses } => settled(&outcomes, first, responses),
            phase => self.first_answered(phase, outcomes.remove(0), topology.directory()),
        }
    }

    /// Handles the outcome of a step in the region of the first key.
    fn first_answered(&mut self, phase: Phase, outcome: Outcome, directory: &Directory) -> Next {
        match (phase, outcome.map(|mut responses| responses.pop())) {
            (Phase::Confirming(responses), Ok(Some(Response::Changed(true)))) => {
                self.give_up(Ok(responses), directory)
            }
            (Phase::Deciding { changes, responses, .. }, Ok(Some(Response::Changed(true)))) => {
                mark!("an atomic chunk over several regions is decided");
                self.settle(changes, responses, directory)
            }
            (Phase::Resolving { first }, Ok(Some(Response::Value(decided)))) => {
                match decided.and_then(decode_changes) {
                    Some(changes) => {
                        mark!("a decided chunk of a lost store is settled");
                        self.settle(changes, Vec::new(), directory)
                    }
                    None => {
                        self.keys.retain(|key| *key != first);
                        self.asked = self.keys.len();
                        self.give_up(Ok(Vec::new()), directory)
                    }
                }
            }
            (Phase::Resolving { .. }, Err(error)) => {
                Next::End { outcome: Err(error), release: Vec::new() }
            }
            (_, other) => self.fail(other, directory),
        }
    }

    /// Handles a step that has failed while nothing is decided.
    fn fail(
        &mut self,
        result: Result<Option<Response>, RequestError>,
        directory: &Directory,
    ) -> Next {
        let outcome = match result {
            Ok(Some(response @ Response::Failed(_))) => {
                Ok(vec![response; self.chunk.commands.len()])
            }
            // Nothing is changed yet, whatever became of the step.
            Err(error) if error.effect() == Effect::Unknown => return self.restart(directory),
            Err(error) => Err(error),
            Ok(_) => {
                Err(RequestError::Busy("the keys could not be changed together in time".to_owned()))
            }
        };
        self.give_up(outcome, directory)
    }

    pub(super) fn restart(&mut self, directory: &Directory) -> Next {
        mark!("an atomic chunk loses a step, and begins again");
        if let Phase::Looking(copies) = &self.phase {
            self.unpins = self.unpinning(copies);
        }
        Next::Restart {
            release: self.release(directory),
            commands: std::mem::take(&mut self.chunk),
        }
    }

    /// Handles the outcome of `Decide` if it leaves the decision in doubt. A lost one is repeated, which changes nothing
    /// if it has arrived. A refusal of the repetition proves nothing: another store may have settled the chunk.
    fn decision_in_doubt(&mut self, outcome: &Outcome) -> Option<Next> {
        let Phase::Deciding { changes, lost, .. } = &mut self.phase else { return None };
        let first = changes[0].key.clone();
        match outcome.as_deref() {
            Ok([Response::Changed(true)]) => None,
            Err(error) if error.effect() == Effect::Unknown => {
                *lost = Some(error.clone());
                Some(Next::Steps(vec![HoldAction::Decide { first, changes: changes.clone() }]))
            }
            _ => lost.take().map(|error| {
                mark!("nobody knows whether an atomic chunk is decided");
                Next::Leave { first, error }
            }),
        }
    }

    /// Executes the commands on the values of the held keys, and has the region of the first key decide on the
    /// changes.
    fn decide(&mut self, directory: &Directory, now: Now) -> Next {
        let (responses, mut changes) = match self.execute(now.time, now.ahead_ms) {
            Ok(executed) => executed,
            Err(error) => return self.give_up(Err(error), directory),
        };
        let Some(first) = changes.first().map(|change| change.key.clone()) else {
            return self.give_up(Ok(responses), directory);
        };
        if changes.iter().all(|change| change.value.is_none()) {
            mark!("an atomic chunk over several regions changes nothing");
            changes.truncate(1);
            self.phase = Phase::Confirming(responses);
        } else {
            self.phase = Phase::Deciding { changes: changes.clone(), responses, lost: None };
        }
        Next::Steps(vec![HoldAction::Decide { first, changes }])
    }

    /// Settles a decided chunk: its first key last, since it tells what was decided.
    fn settle(
        &mut self,
        mut changes: Vec<Change>,
        responses: Vec<Response>,
        directory: &Directory,
    ) -> Next {
        let first = changes.remove(0);
        let steps = settling(changes, directory);
        if steps.is_empty() {
            return settled(&[], first, responses);
        }
        self.phase = Phase::Settling { first, responses };
        Next::Steps(steps)
    }

    /// Ends an undecided chunk: its keys are free again, with their values.
    fn give_up(&self, outcome: Outcome, directory: &Directory) -> Next {
        Next::End { outcome, release: self.release(directory) }
    }

    /// Returns the steps that free the keys which it has asked for.
    fn release(&self, directory: &Directory) -> Vec<HoldAction> {
        freeing(&self.keys[..self.asked], directory)
    }
}

/// Returns the steps that end the holds of keys, and leave their values.
fn freeing(keys: &[Key], directory: &Directory) -> Vec<HoldAction> {
    settling(keys.iter().map(|key| Change { key: key.clone(), value: None }), directory)
}

fn is_done(outcome: &Outcome) -> bool {
    matches!(outcome.as_deref(), Ok([Response::Done]))
}

/// Answers a decided chunk and settles its first key, given the outcomes of settling the others.
fn settled(outcomes: &[Outcome], first: Change, responses: Vec<Response>) -> Next {
    if !outcomes.iter().all(is_done) {
        mark!("a decided chunk is left to be settled later");
        let text = "it is decided, and not visible everywhere yet".to_owned();
        return Next::Leave { first: first.key, error: RequestError::Undetermined(text) };
    }
    Next::End { outcome: Ok(responses), release: vec![HoldAction::Settle { changes: vec![first] }] }
}

/// Returns the steps that settle changes, one for each region. Keys whose regions are unknown share a step, which is
/// divided once they are known: a collection must become free together with its elements.
fn settling(changes: impl IntoIterator<Item = Change>, directory: &Directory) -> Vec<HoldAction> {
    let mut changes: Vec<Change> = changes.into_iter().collect();
    changes.sort_by(|one, other| one.key.1.cmp(&other.key.1));
    let region = |change: &Change| region_of(&change.key, directory);
    let parts = changes.chunk_by(|one, next| region(one) == region(next));
    parts.map(|changes| HoldAction::Settle { changes: changes.to_vec() }).collect()
}

/// Divides sorted keys, from a position on, by their regions. A key whose region is unknown stands alone.
fn by_region<'a>(
    keys: &'a [Key],
    mut from: usize,
    directory: &'a Directory,
) -> impl Iterator<Item = Range<usize>> + 'a {
    std::iter::from_fn(move || {
        let (next, others) = keys[from..].split_first()?;
        let region = directory.region_of(&encode_key(&next.1));
        let is_there = |(_, key): &&Key| region.is_some_and(|it| it.contains(&encode_key(key)));
        let part = from..from + 1 + others.iter().take_while(is_there).count();
        from = part.end;
        Some(part)
    })
}

pub(super) fn region_of((_, key): &Key, directory: &Directory) -> Option<RegionId> {
    directory.region_of(&encode_key(key)).map(|region| region.id)
}

#[cfg(test)]
mod tests {
    use engine::Cf;
    use types::layout::{ELEMENTS, element_key};

    use super::*;

    #[test]
    fn a_collection_in_an_unknown_region_is_settled_with_its_elements() {
        let keys = [(Cf::Default, "list".into()), (ELEMENTS, element_key(b"list", 1, b"0"))];
        let changes = keys.map(|key| Change { key, value: None }).to_vec();
        let steps = settling(changes.clone(), &Directory::default());
        assert_eq!(steps, [HoldAction::Settle { changes }]);
    }
}
