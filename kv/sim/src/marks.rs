//! Coverage marks: rare things that happened in a run.
//!
//! A search can only find bugs in what it reaches. The world leaves marks here, and the rare
//! branches of raft, raftstore and wal leave theirs (`mark!`, see the crate `tinykv-mark`); a
//! campaign tells which marks no run left, and the test `corpus` compares the list with the sources.

use std::collections::BTreeSet;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};

/// The marks of the world.
pub const WORLD: &[&str] = &[
    "a SQL server reads under the write lease",
    "a disk rots",
    "a log is compacted",
    "a member leaves for good",
    "a message is damaged",
    "a program stops by itself",
    "a snapshot is installed",
    "a store is lost for good",
    "an absent store is needed",
    "power fails at a mark",
    "power fails everywhere",
    "power fails in the middle of work",
    "refuses a damaged disk",
];

/// The marks of the product, as its crates leave them.
pub const PRODUCT: &[&str] = &[
    // raft
    "a campaign waits for a vote that is being written",
    "a candidate asks again in its term",
    "a candidate gets entries from a voter that cannot campaign",
    "a committed change stands against a campaign",
    "a damaged entry is fetched without a leader",
    "a damaged entry is replaced by a copy",
    "a damaged log does not campaign",
    "a leader steps down without a majority",
    "a majority waits for the candidate's own vote",
    "a snapshot brings only a commit index",
    "a snapshot is older than what is committed",
    "a transfer is given up",
    "a vote is refused because of a lease",
    "a vote is refused to a log that lacks entries",
    "an append comes late",
    "entries are replaced by those of a new leader",
    "entries of an earlier term wait for one of this term",
    "leadership is handed over",
    // raftstore
    "entries for a follower are read from the disk",
    "shards apply entries side by side",
    "shards run side by side",
    "a claim to lead is refused",
    "a follower asks its leader for a heartbeat",
    "a link wakes a region",
    "a round of reads is not answered",
    "a change of a region is overtaken",
    "a chunk comes again after the last one",
    "a chunk comes whose beginning is not known",
    "a chunk is refused",
    "a command is overtaken",
    "a command's entry is replaced",
    "a commit index is held back",
    "a follower has no room for more entries",
    "a follower that hibernated wakes the others",
    "a key of another region is refused",
    "a log is begun anew after its snapshot",
    "a log is cut off though a follower needs it",
    "a merge finds no data of its source",
    "a leader hands over to the peer that replaces it",
    "a merge is cancelled",
    "a merge is finished at the start",
    "a merged region stays until its target takes the keys",
    "a message came before the split that creates its region",
    "a newer peer waits for the place of a removed one",
    "a peer asks whether it is still a member",
    "a peer has voted before the split that creates it",
    "a peer is made by its first message",
    "a peer is told that it was removed",
    "a peer was removed before the split that creates it",
    "a read waits until more is applied",
    "a region begins at the start, since a crash followed the split",
    "a region hibernates",
    "a region is woken by a message",
    "a region leaves a joint configuration",
    "a region splits after its peer is gone",
    "a region that is merged into another one serves nobody",
    "a region waits for its turn to send a snapshot",
    "a region waits for its turn to wake",
    "a region wakes since a store is lost",
    "a region's log holds up the wal",
    "a removal is finished at the start",
    "a removed peer is spoken to",
    "a removed peer tells what is committed",
    "a removed region's data goes at the start",
    "a snapshot came that is no news",
    "a snapshot covers a command",
    "a snapshot is given up by its receiver",
    "a snapshot is given up by its sender",
    "a snapshot is in the engine and not in the log",
    "a snapshot is not needed",
    "a snapshot is sent to repair a region",
    "a snapshot repairs a region",
    "a snapshot takes the place of one on its way",
    "a snapshot waits for entries that may split its region",
    "a snapshot waits until the data of a removed region is gone",
    "a split is in the engine and not in the log",
    "a task waits until the log of a new peer is durable",
    "a transfer goes on where an earlier one ended",
    "a view that nobody wants is dropped",
    "an entry is repaired in its place",
    "an installation is done again",
    "an offer to hibernate is accepted too late",
    "an old epoch is refused",
    "chunks are sent again",
    "data of a region is damaged",
    "entries cannot be applied on damaged data",
    "no snapshot comes for a damaged region",
    "peers are compared without one of them",
    "the engine is told of a first region",
    "the keys of a snapshot have got another region meanwhile",
    "the last entry is repaired",
    "the proposer of a split leads a new region without an election",
    "the source of a merge cannot be brought to its end",
    "the source of a merge gets its last entries from the target",
    "two regions are merged",
    // node
    "a client asks for changes in a journal that has ended",
    "a client names a region that another store leads",
    "a client names a region that is not here",
    "a decided chunk is left to be settled later",
    "a decided chunk of a lost store is settled",
    "a follower that vouches gets its read index without a round",
    "a follower lags, and leaves a read to its leader",
    "a forwarded read is lost, and asked for again",
    "a forwarded request comes to a store that does not lead",
    "a forwarded request is sent back",
    "a forwarded request waits for votes",
    "a forwarded write is lost",
    "a lost write is answered from a receipt",
    "a lost write was not executed, and is repeated",
    "a write misses the window of its ticket",
    "an atomic chunk loses a step, and begins again",
    "an atomic chunk frees its keys while a region has no leader",
    "a leader does not know who has read, and a commit has two phases",
    "a learner becomes a voter",
    "a new scheduler is told of all regions",
    "a proposal is refused, and routed again",
    "a proposal is routed to a region that has split off",
    "a proposed write is given up",
    "a query for changes goes past a prewrite in flight",
    "a read goes elsewhere with its region",
    "a read goes past prewrites of other keys",
    "a read holds its keys since they keep changing",
    "a read is asked of the new leader",
    "a read is refused to a client that names its region",
    "a read is routed again since its region has changed",
    "a read meets damaged data",
    "a read of several regions goes past the writes of one",
    "a read waits for a prewrite that does not know of it",
    "a read waits for a region that has split meanwhile",
    "a read waits until a read index of another store is applied",
    "a region is split",
    "a removal is refused that would leave no majority",
    "a request could not be sent to the leader",
    "a request for a lock follows the holder's last step into the log",
    "a request for held keys leaves the queue since its chunk has given up",
    "a request is executed again since a lock is gone",
    "a request for locks relies on an earlier read index",
    "a request is given up",
    "a request is split over regions",
    "a request that is too large is not forwarded",
    "a request waits for a key that is held",
    "a request waits for the lock of a transaction",
    "a request waits since its region is unknown",
    "a scan goes on in other regions",
    "a scan goes to a store that has the region",
    "a scan reads the region that its client names",
    "a step of the scheduler comes too late",
    "a step that changes nothing is answered without an entry",
    "a task passes the installation or removal of another region",
    "a store learns where keys live",
    "a store of a cluster stops",
    "a store reaches a leader through another store",
    "a store that stands alone stops",
    "a store with a slow disk asks another one to lead",
    "a store without room asks another one to lead",
    "a value that cannot be read is overwritten",
    "a write fails in its regions, in one for certain",
    "a write is carried out in some of its regions",
    "a write is refused for want of room",
    "a write waits for a read of several regions",
    "a write waits while a store with room is asked to lead",
    "an answer comes to a question that nobody has",
    "an atomic chunk has keys in several regions",
    "an atomic chunk over several regions changes nothing",
    "an atomic chunk over several regions is decided",
    "an atomic chunk over several regions is given up for its store",
    "an atomic chunk yields keys while it waits for an earlier one",
    "atomic chunks with a common key run as one",
    "commands wait for keys that are held",
    "each region counts its keys",
    "expired keys are removed",
    "garbage collection passes over a region that is unchanged",
    "it is forgotten who leads a region that is elsewhere",
    "keys of several regions are read without holds",
    "nobody knows whether an atomic chunk is decided",
    "reads between writes are answered by the store that proposed them",
    "stale entries of expired keys are removed",
    "the applier finds the disk full",
    "the disk lacks room",
    "the holds of a lost store are ended",
    "the reads of several keys overlap",
    "there is room on the disk again",
    "writes are tried one by one on a full disk",
    // wal
    "a block is repaired from its mirror",
    "a durable block is damaged",
    "a torn block is cut off",
    "a torn block of a store alone is cut off",
    "a torn block's entries are kept as damaged",
];

/// Marks at which power may fail: each stands where the disk is left between two states.
pub const AMBUSHES: &[&str] = &[
    "a snapshot is in the engine and not in the log",
    "a split is in the engine and not in the log",
    "entries are replaced by those of a new leader",
    "a commit index is held back",
    "a peer is made by its first message",
    "a peer is told that it was removed",
    "a damaged entry is replaced by a copy",
    "an installation is done again",
    "a log is begun anew after its snapshot",
    "the engine is told of a first region",
    "leadership is handed over",
    "an atomic chunk over several regions is decided",
    "a log is cut off though a follower needs it",
];

/// A mark, by its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Spot(pub &'static str);

impl<'de> Deserialize<'de> for Spot {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Spot, D::Error> {
        let name = String::deserialize(from)?;
        let known = WORLD.iter().chain(PRODUCT).find(|it| **it == name);
        known
            .map(|known| Spot(known))
            .ok_or_else(|| D::Error::custom(format!("there is no mark `{name}`")))
    }
}

/// Leaves a mark in the run of this thread.
pub fn mark(name: &'static str) {
    let is_listed = || WORLD.contains(&name);
    assert!(!mark::ARE_RECORDED || is_listed(), "`{name}` is missing in the list of marks");
    mark::leave(name);
}

/// Begins a run: there are no marks.
pub(crate) fn begin() {
    mark::disarm();
    mark::take();
}

/// The marks of the run.
pub(crate) fn end() -> BTreeSet<&'static str> {
    mark::disarm();
    mark::take()
}
