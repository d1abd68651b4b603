//! The state machine of a region: [`StateMachine`], and its range of keys: [`range_of`].

use std::fmt::Debug;

use bytes::Bytes;
use engine::{Batch, Cf, Engine, Range};
use proto::peer::{Region, RegionError};

/// A command with the time of its execution, which is the same on every replica, and never before
/// that of an earlier command of the region.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timed<L> {
    /// The time, in the state machine's unit.
    pub time: u64,
    /// The command as it was proposed.
    pub command: Bytes,
    /// Local part of the command; `None` on stores that did not propose it.
    pub local: Option<L>,
    /// Whether it is the first command of its entry of the log. Entries are the same on every replica,
    /// unlike the groups in which they are executed.
    pub begins_entry: bool,
}

/// Result of executing commands.
#[derive(Clone, Debug)]
pub struct Executed<R, L> {
    /// Writes, to be applied atomically.
    pub batch: Batch,
    /// Results of the executed commands in order. A command with an error changed nothing.
    pub responses: Vec<Result<R, RegionError>>,
    /// The other commands, from the beginning of an entry on: the batch has become so large that it
    /// must be written before they are executed.
    pub rest: Vec<Timed<L>>,
    /// A number of the machine's own that never falls: the history before it is gone from the region. It
    /// stays with the data in splits, merges and snapshots, and every view has it: see
    /// [`format::horizon`](crate::format::horizon). Zero if nothing is ever missing.
    pub horizon: u64,
}

/// Returns the range of a region's keys in the engine.
#[must_use]
pub fn range_of(region: &Region) -> Range {
    let end = (!region.end.is_empty()).then(|| region.end.clone());
    Range { start: region.start.clone(), end }
}

/// Executes the commands of regions on an engine. It must be deterministic: the same commands at
/// the same times on the same state of the region result in the same batch.
pub trait StateMachine: Debug + Send + 'static {
    /// Response of a command.
    type Response: Debug + Send + 'static;

    /// Local part of a command, which the proposing store keeps and passes to
    /// [`StateMachine::execute`]. It may determine the response of the command, but never its writes,
    /// since other replicas do not have it.
    type Local: Debug + Send + 'static;

    /// Column families of the regions' keys.
    const FAMILIES: &'static [Cf];

    /// Executes commands of a region, one after the other; each sees the writes before it. A
    /// command with a key outside of the region changes nothing. `horizon` is the region's up to now.
    ///
    /// A short command may write much. So that memory is bounded, the machine bounds what one entry
    /// writes, and stops between two entries once the batch is large. It executes at least one entry.
    ///
    /// # Errors
    /// If the engine cannot be read. The replica must stop then: the failure is not an outcome of the
    /// command.
    fn execute(
        &mut self,
        engine: &dyn Engine,
        region: &Region,
        horizon: u64,
        commands: Vec<Timed<Self::Local>>,
    ) -> engine::Result<Executed<Self::Response, Self::Local>>;

    /// Announces commands that are about to be executed, of any regions and with about `bytes` in all. The machine may
    /// load what they will read, so that it does not wait for the disk once for each. They are decoded on demand.
    fn read_ahead(
        &mut self,
        _engine: &dyn Engine,
        _bytes: usize,
        _commands: impl Iterator<Item = Bytes> + Clone,
    ) {
    }

    /// Whether a command may take lasting space. A follower that has none left still takes the others.
    fn adds_data(_command: &Bytes) -> bool {
        true
    }

    /// Whether the writes of a key are reported in [`Applied::key_hashes`](crate::Applied::key_hashes).
    fn reports(_key: &[u8]) -> bool {
        true
    }

    /// Returns a machine that executes commands of some regions while other forks execute those of others. `None`, the
    /// default, keeps all regions on one thread.
    fn fork(&self) -> Option<Self>
    where
        Self: Sized,
    {
        None
    }

    /// Takes back the cached knowledge of forks. This machine has executed nothing since it made them.
    fn join(&mut self, forks: Vec<Self>)
    where
        Self: Sized,
    {
        drop(forks);
    }

    /// Reloads cached knowledge of the engine after a region's data was replaced or removed.
    ///
    /// # Errors
    /// If the engine cannot be read.
    fn reset(&mut self, engine: &dyn Engine) -> engine::Result<()>;

    /// Reports that the engine has the effects of commands up to a region's `time` that this machine has not executed:
    /// those from before the start, or those of a snapshot.
    fn skipped(&mut self, _time: u64) {}

    /// Returns the pair that is derived from a pair of a region, such as an entry of an index.
    /// Snapshots do not contain it: the receiver derives it again. When a region's data is removed, its
    /// derived pairs stay, stale, until [`StateMachine::collect`] removes them.
    fn derive(cf: Cf, key: &Bytes, value: &Bytes) -> Option<(Cf, Bytes, Bytes)>;

    /// Returns the removal of the stale ones of these derived keys. It is local to this store and
    /// changes no replicated state.
    ///
    /// # Errors
    /// If the engine cannot be read.
    fn collect(&mut self, engine: &dyn Engine, derived: &[Bytes]) -> engine::Result<Batch>;
}
