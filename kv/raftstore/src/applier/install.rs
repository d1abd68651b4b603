//! Installation of snapshots, and removal of regions.
//!
//! A snapshot may be larger than a batch, so its installation takes several. A mark is durable before
//! the first of them, and the chunks before the mark, so that after a crash the next start repeats the
//! installation:
//!
//! ```text
//!   chunks staged -> flush -> mark (synced) -> old data gone, chunks put -> state (synced)
//!                               |                                             | unmarks, unstages
//!                               `------- a crash here: repeated --------------'
//! ```

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use engine::{Batch, Cf, Direction, Durability, Range};
use mark::mark;
use proto::peer::{Region, RegionId};

use super::{AppliedRegion, Applier, load, put_applied, put_region};
use crate::error::{Error, Result};
use crate::format::{self, AppliedState, RegionState, SnapshotMeta};
use crate::machine::{StateMachine, range_of};
use crate::snapshot::{Pair, take_pair};

/// Number of keys that one batch removes from an index in memory, while other writers wait.
const PIECE_KEYS: usize = 16 << 10;

impl<M: StateMachine> Applier<M> {
    /// Whether a snapshot of a region is to be installed. It is not if another region has taken its keys in a merge, which
    /// the store did not know yet.
    ///
    /// # Errors
    /// If another region has some of its keys. The store never accepts such a snapshot; going on would erase them.
    pub(super) fn may_install(&self, region: &Region) -> Result<bool> {
        if self.engine.get(Cf::Raft, &format::region_key(region.id, b'm'))?.is_some() {
            return Ok(false);
        }
        let others = self.regions.values().map(|it| &it.state.region);
        match others.filter(|it| it.id != region.id && it.overlaps(region)).min_by_key(|it| it.id) {
            Some(other) => {
                let reason = format!("its snapshot has keys of region {}", other.id);
                Err(Error::inconsistent(region.id, &reason))
            }
            None => Ok(true),
        }
    }

    /// Installs a snapshot whose chunks are staged in the engine.
    ///
    /// First `flush` the engine, so that the chunks are durable. Then write the mark with
    /// `Durability::Always`: the packed `meta`, in `Cf::Raft` under `format::region_key` with
    /// `b'i'`. Only then call `install_marked`. No old data may be touched before the mark is
    /// durable.
    pub(super) fn install(&mut self, meta: &SnapshotMeta) -> Result<()> {
        // stage 2c
        let region = meta.state.region.id;
        self.engine.flush()?;
        let mut mark = Batch::new();
        mark.put(Cf::Raft, format::region_key(region, b'i'), format::pack(meta));
        self.engine.write(mark, Durability::Always)?;
        self.install_marked(meta)
    }

    /// Repeats installations that a crash interrupted.
    pub(super) fn finish_installs(&mut self) -> Result<()> {
        let view = self.engine.view()?;
        for pair in view.iter(Cf::Raft, format::all_region_keys(), Direction::Forward) {
            let (key, value) = pair?;
            let Some((region, b'i')) = format::decode_region_key(&key) else { continue };
            let meta: SnapshotMeta = format::unpack(&value).ok_or_else(|| {
                Error::inconsistent(region, "the mark of a snapshot cannot be read")
            })?;
            mark!("an installation is done again");
            self.install_marked(&meta)?;
        }
        Ok(())
    }

    /// Installs a snapshot whose mark is durable. A restart may repeat it, so it must be
    /// idempotent.
    ///
    /// 1. `remove_data` of the region's range; from stage 3b on also of its old range, if it has
    ///    one (`state_of`).
    /// 2. Write the staged chunks (`format::staged_keys`) in order, each decoded by `put_chunk`
    ///    with one shared `cut` buffer. These writes need no sync.
    /// 3. In one batch with `Durability::Always`, delete the mark and `format::all_staged_keys`,
    ///    and `put_region` and `put_applied` as of the snapshot.
    ///
    /// Then update `self.regions`, and `reset` the state machine.
    fn install_marked(&mut self, meta: &SnapshotMeta) -> Result<()> {
        // stage 2c
        let state = &meta.state;
        let region = state.region.id;
        // since 3b: the region may have had more keys before a split that this store has missed
        if let Some(old) = self.state_of(region)? {
            self.remove_data(&old.region)?;
        }
        self.remove_data(&state.region)?;
        let view = self.engine.view()?;
        let staged = format::staged_keys(region, meta.snapshot);
        let mut cut = BytesMut::new();
        for pair in view.iter(Cf::Raft, staged, Direction::Forward) {
            let (_, chunk) = pair?;
            let batch = put_chunk::<M>(&state.region, chunk, &mut cut)?;
            self.engine.write(batch, Durability::Never)?;
        }
        let applied = AppliedState { id: meta.last, time: meta.time };
        let mut batch = Batch::new();
        batch.delete(Cf::Raft, format::region_key(region, b'i'));
        batch.delete_range(Cf::Raft, format::all_staged_keys(region));
        put_region(&mut batch, state);
        put_applied(&mut batch, region, applied);
        self.engine.write(batch, Durability::Always)?;
        let state = Arc::new(state.clone());
        self.regions.insert(region, AppliedRegion { applied, state });
        self.machine.reset(self.engine.as_ref())?;
        Ok(())
    }

    /// Removes a region with its data. A crash in between leaves the region's state, and the removal is
    /// repeated.
    pub(super) fn destroy(&mut self, region: RegionId) -> Result<()> {
        if let Some(old) = self.state_of(region)? {
            self.remove_data(&old.region)?;
        }
        let mut batch = Batch::new();
        batch.delete_range(Cf::Raft, format::region_keys(region));
        batch.delete_range(Cf::Raft, format::all_staged_keys(region));
        self.engine.write(batch, Durability::Always)?;
        self.regions.remove(&region);
        self.damaged.remove(&region);
        self.machine.reset(self.engine.as_ref())?;
        Ok(())
    }

    /// Returns the state of a region: as it is known, since its copy in the engine may be damaged, or
    /// from the engine while the store opens.
    fn state_of(&self, region: RegionId) -> Result<Option<RegionState>> {
        match self.regions.get(&region) {
            Some(known) => Ok(Some((*known.state).clone())),
            None => Ok(load(self.engine.as_ref(), region)?.map(|(_, state)| state)),
        }
    }

    /// Removes the data of a region. Derived pairs stay, stale.
    fn remove_data(&self, region: &Region) -> Result<()> {
        let mut batch = Batch::new();
        for cf in M::FAMILIES {
            let mut rest = range_of(region);
            while let Some(end) = self.end_of_piece(*cf, &rest)? {
                let start = std::mem::replace(&mut rest.start, end.clone());
                batch.delete_range(*cf, Range::new(start, end));
                self.engine.write(std::mem::take(&mut batch), Durability::Never)?;
            }
            batch.delete_range(*cf, rest);
        }
        self.engine.write(batch, Durability::Never)?;
        Ok(())
    }

    /// Returns the key before which one batch removes a range; `None` if it can remove all of it.
    fn end_of_piece(&self, cf: Cf, range: &Range) -> Result<Option<Bytes>> {
        let view = self.engine.view()?;
        let keys =
            view.has_keys_in_memory().then(|| view.keys(cf, range.clone(), Direction::Forward));
        Ok(keys.and_then(|mut it| it.nth(PIECE_KEYS)).transpose()?)
    }
}

/// Decodes the writes of a chunk; its layout is drawn in `snapshot::pairs`. `cut` has the first bytes of
/// a value that goes on in the next chunk.
fn put_chunk<M: StateMachine>(
    region: &Region,
    mut chunk: Bytes,
    cut: &mut BytesMut,
) -> Result<Batch> {
    let mut batch = Batch::new();
    while !chunk.is_empty() {
        let pair = take_pair(&mut chunk).ok_or_else(|| damaged(region.id))?;
        let Pair { cf, key, mut value, is_cut } = pair;
        if is_cut || !cut.is_empty() {
            cut.extend_from_slice(&value);
            if is_cut {
                continue;
            }
            value = std::mem::take(cut).freeze();
        }
        if M::FAMILIES.contains(&cf) && region.contains(&key) {
            if let Some((cf, key, value)) = M::derive(cf, &key, &value) {
                batch.put(cf, key, value);
            }
            batch.put(cf, key, value);
        }
    }
    Ok(batch)
}

fn damaged(region: RegionId) -> Error {
    Error::inconsistent(region, "a chunk of a snapshot is no list of pairs")
}
