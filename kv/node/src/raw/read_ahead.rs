//! Overlaps the disk reads of commands that run one after the other: [`load`], and [`ReadAhead`] for writes.
//!
//! A command that waits for each of its keys keeps one read in flight, though a disk serves dozens at once. A read that
//! refuses to wait [starts](View::starts_reads) all the same. So all lookups are first tried that way, and the commands then
//! find their data cached or on its way. The lookups have no other effect, and their results and errors are dropped.

mod lookup;

use std::borrow::Borrow;
use std::sync::Arc;

use bytes::Bytes;
use engine::{Cf, Engine, NoWait, View};
use mark::mark;

use super::command::Chunk;
use lookup::{Lookup, MayExpire};

/// Maximum number of lookups that are loaded together, and of the bytes that they return. More could evict each other.
const LOOKUPS_MAX: usize = 16 << 10;
const BYTES_MAX: usize = 16 << 20;

/// Number of times that a lookup is tried. Each try starts one read, such as of a header and then of an element.
const TRIES_MAX: usize = 4;

/// Bytes of writes for which one lookup is probed while the data is in memory, and the maximum probes of a group.
const PROBE_BYTES: usize = 8 << 10;
const PROBES_MAX: usize = 16;

/// Bytes of writes without a disk read after which the data counts as being in memory.
const COLD_BYTES: usize = 128 << 10;

/// Loads the data of groups of writes while they need the disk. Otherwise it only probes a few, since a lookup that finds
/// its data in memory is wasted.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ReadAhead {
    /// Bytes of writes that are still loaded without a probe.
    cold_bytes: usize,
    /// Bytes of writes since the last probe.
    unprobed_bytes: usize,
}

impl ReadAhead {
    /// Prepares for a group of chunks with about `bytes` in all.
    pub(crate) fn prepare(
        &mut self,
        (engine, may_expire): (&dyn Engine, MayExpire),
        bytes: usize,
        chunks: impl Iterator<Item = impl Borrow<Chunk>> + Clone,
    ) {
        let is_cold = self.cold_bytes > 0;
        let unprobed = self.unprobed_bytes + bytes;
        self.cold_bytes = self.cold_bytes.saturating_sub(bytes);
        self.unprobed_bytes = unprobed % PROBE_BYTES;
        let load_first = |count| {
            let lookups = lookup::first(count, chunks.clone(), may_expire);
            let view = (!lookups.is_empty()).then(|| engine.view().ok()).flatten();
            let view = view.filter(|view| view.starts_reads());
            view.is_some_and(|view| {
                Loader { view: &view, engine: Some(engine), bytes: 0 }.load(lookups)
            })
        };
        let probes = PROBES_MAX.min(unprobed / PROBE_BYTES);
        let is_probed_cold = !is_cold && probes > 0 && load_first(probes);
        let has_missed = (is_cold || is_probed_cold) && load_first(LOOKUPS_MAX);
        if is_probed_cold || has_missed {
            self.cold_bytes = COLD_BYTES;
        }
    }
}

/// Whether [`load`] may save a chunk a wait.
pub(crate) fn may_help(view: &dyn View, chunk: &Chunk) -> bool {
    view.starts_reads() && lookup::has_several(chunk)
}

/// Loads the data of a chunk that is known to need the disk, and runs on a view.
pub(crate) fn load(view: &Arc<dyn View>, chunk: &Chunk) {
    if may_help(&**view, chunk) {
        let lookups = lookup::first(LOOKUPS_MAX, std::iter::once(chunk), [true; Cf::ALL.len()]);
        Loader { view, engine: None, bytes: 0 }.load(lookups);
    }
}

/// Loads the values of raw keys, of which some are known to need the disk.
pub(crate) fn load_keys(view: &Arc<dyn View>, keys: &[(Cf, Bytes)]) {
    let lookups = keys.iter().take(LOOKUPS_MAX).map(|(cf, key)| Lookup::Value(*cf, key.clone()));
    Loader { view, engine: None, bytes: 0 }.load(lookups.collect());
}

/// Runs lookups within the limit of bytes.
struct Loader<'a> {
    view: &'a Arc<dyn View>,
    /// The engine, if the commands will peek at it.
    engine: Option<&'a dyn Engine>,
    bytes: usize,
}

impl Loader<'_> {
    /// Starts the reads of all lookups. Returns whether any needed the disk.
    fn load(&mut self, mut lookups: Vec<Lookup>) -> bool {
        lookups.retain(|it| !self.is_in_memory(it));
        let needs_disk = !lookups.is_empty();
        for _ in 1..TRIES_MAX {
            let [_, .., last] = &lookups[..] else { break };
            mark!("the reads of several keys overlap");
            // Once the read that began last has ended, most of the others have too.
            self.bytes += last.run(&**self.view, self.engine);
            lookups.retain(|it| !self.is_in_memory(it));
        }
        needs_disk
    }

    /// Tries a lookup without waiting. Past the limit of bytes, all count as being in memory.
    fn is_in_memory(&mut self, lookup: &Lookup) -> bool {
        self.bytes >= BYTES_MAX
            || NoWait::run(self.view, |view| self.bytes += lookup.run(view, self.engine)).is_some()
    }
}
