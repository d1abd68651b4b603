//! Execution of the commands of several shards side by side.
//!
//! Each shard gets an applier for one round, with its regions and a fork of the state machine. Their batches share the
//! engine's group commit. Splits, merges, snapshots and flushes run alone, after all that came before them.

use mark::mark;

use super::Applier;
use crate::error::Result;
use crate::machine::StateMachine;
use crate::sharding::{ShardJob, Sharding, shard_of};
use crate::task::Task;

impl<M: StateMachine> Applier<M> {
    /// Divides the regions into shards. It has no effect on a machine that does not [fork](StateMachine::fork).
    pub fn set_sharding(&mut self, sharding: Sharding) {
        self.sharding = Some(sharding);
    }

    /// Executes the first queued tasks that have only commands, if they are enough for several threads.
    pub(super) fn run_shards(&mut self) -> Result<()> {
        let Some(sharding) = self.sharding.clone().filter(|it| it.is_worth(self.queue.len()))
        else {
            return Ok(());
        };
        let count = self.queue.iter().take_while(|task| task.commands_of().is_some()).count();
        if !sharding.is_worth(count) {
            return Ok(());
        }
        // A batch that met a full disk comes first.
        self.write()?;
        let Some(mut shards) = self.fork(sharding.shards, count) else { return Ok(()) };
        let mut results: Vec<Result<()>> = shards.iter().map(|_| Ok(())).collect();
        let mut jobs: Vec<ShardJob<'_>> = Vec::with_capacity(shards.len());
        for (shard, result) in
            shards.iter_mut().zip(&mut results).filter(|it| !it.0.queue.is_empty())
        {
            jobs.push(Box::new(move || *result = shard.run_queue()));
        }
        mark!("shards apply entries side by side");
        sharding.run(jobs);
        self.join(shards);
        // A full disk must not hide an error that stops the store.
        let errors = results.into_iter().filter_map(Result::err);
        errors.min_by_key(|error| error.is_disk_full()).map_or(Ok(()), Err)
    }

    /// Moves the first `count` tasks to the appliers of their shards.
    fn fork(&mut self, shards: usize, count: usize) -> Option<Vec<Applier<M>>> {
        let mut forks: Vec<Applier<M>> =
            (0..shards).map(|_| self.empty_fork()).collect::<Option<_>>()?;
        for task in self.queue.drain(..count) {
            let Task::Apply { region, .. } = task else { unreachable!("the tasks have commands") };
            let fork = &mut forks[shard_of(region, shards)];
            fork.regions.extend(self.regions.get(&region).map(|it| (region, it.clone())));
            fork.damaged.extend(self.damaged.get(&region));
            fork.queue.push_back(task);
        }
        Some(forks)
    }

    /// Takes back the regions of the shards, their results, and whatever a full disk has left undone.
    fn join(&mut self, shards: Vec<Applier<M>>) {
        let mut machines = Vec::with_capacity(shards.len());
        for Applier { machine, regions, damaged, queue, mut group, .. } in shards {
            machines.push(machine);
            self.regions.extend(regions);
            self.damaged.extend(damaged);
            queue.into_iter().rev().for_each(|task| self.queue.push_front(task));
            self.group.batch.append(group.batch);
            self.group.bytes += group.bytes;
            self.group.regions.extend(group.regions);
            self.group.done.append(&mut group.done);
        }
        self.machine.join(machines);
    }
}
