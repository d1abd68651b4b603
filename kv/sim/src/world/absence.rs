//! Stores that stay away when the faults end. Every group must do without them as long as it has a quorum.
//!
//! A change of members that is under way may turn out to need them. They then return, so that the run is still judged.

use rand::RngExt;

use super::{Event, World};
use crate::marks::mark;
use crate::network::Place;
use crate::outcome::Failure;
use crate::process::Process;
use crate::queue::{Micros, SECOND};

/// Time between two checks whether a group needs the absent stores.
const ROLL_CALL_EVERY: Micros = SECOND / 2;

impl<P: Process> World<'_, P> {
    /// Stops a minority that all groups can spare, in some scenarios.
    pub(super) fn choose_who_stays(&mut self) {
        if !self.scenario.minority_stays_away {
            return;
        }
        let stores = self.scenario.stores;
        let lost = self.stores.values().filter(|it| it.lost || it.damaged).count() as u64;
        for _ in 0..((stores - 1) / 2).saturating_sub(lost) {
            let store = self.chance.random_range(1..=stores);
            if self.stores[&store].program.is_none() {
                continue;
            }
            // It still runs, so the groups that it alone knows of count too.
            self.store(store).lost = true;
            if self.has_quorums() {
                self.note(store, true, || "stays away".to_owned());
                self.crash(store, 0);
                self.absent.push(store);
            } else {
                self.store(store).lost = false;
            }
        }
        self.plan_roll_call();
    }

    /// Starts the absent stores if a group has no quorum without them.
    pub(super) fn call_the_roll(&mut self) -> Result<(), Failure> {
        if self.has_quorums() {
            self.plan_roll_call();
            return Ok(());
        }
        mark("an absent store is needed");
        for store in std::mem::take(&mut self.absent) {
            self.store(store).lost = false;
            self.start(store)?;
        }
        Ok(())
    }

    fn plan_roll_call(&mut self) {
        if !self.absent.is_empty() {
            self.queue.add(ROLL_CALL_EVERY, Event::RollCall);
        }
    }

    /// Whether the stores that stay are a quorum of every group, as any running store knows it.
    fn has_quorums(&self) -> bool {
        self.stores.values().filter_map(|it| it.program.as_ref()).all(|program| {
            program.logs().iter().all(|log| match program.joint_voters(log.group) {
                Some(halves) => halves.iter().all(|half| self.has_quorum(log.group, half)),
                None => self.has_quorum(log.group, &log.voters),
            })
        })
    }

    /// Whether most of some voters stay. One that has left the group does not, though the others may not know that.
    fn has_quorum(&self, group: u64, voters: &[Place]) -> bool {
        let present = voters.iter().filter_map(|store| self.stores.get(store));
        let staying = present
            .filter(|it| !it.lost && !it.program.as_ref().is_some_and(|it| it.has_left(group)));
        voters.is_empty() || staying.count() > voters.len() / 2
    }
}
