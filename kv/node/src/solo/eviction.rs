//! Enforcement of a [`MemoryLimit`] before each group of writes, and at each tick: keys are evicted, or else writes are refused.
//!
//! Redis samples random keys, which an ordered engine cannot do. Instead a hand moves around the key space. It ranks a
//! window of keys at a time, and the worst eighth of them become the next victims. So an eviction costs eight looks at
//! a key on average, and the order is exact while all keys fit one window.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use engine::{Batch, Cf, Direction, Range, View};
use proto::outcome::{Failure, Response, Time};
use types::layout::{self, DATABASES, FAMILIES, Header};

use super::Solo;
use crate::memory::{EvictionPolicy, KEY_OVERHEAD_BYTES, MemoryLimit, Order, USES_MAX, hash};
use crate::raw::command::{Chunk, Command, Write};
use crate::raw::elements::removal::removal;
use crate::raw::format::{
    decode_expiry, decode_key, decode_value, encode_range, expiry_range_all, index_entry,
};
use crate::raw::typed::step::Typed;
use crate::removals::Cause;

/// Maximum number of keys in a window, and their maximum size in bytes. Writes wait while it is ranked.
const WINDOW_KEYS_MAX: usize = 1 << 15;
const WINDOW_BYTES_MAX: usize = 16 << 20;

/// One key in this many of a window becomes a victim.
const VICTIM_SHARE: usize = 8;

/// Bytes that an element of a collection is taken to free.
const ELEMENT_BYTES: u64 = 4096;

/// State of the eviction.
#[derive(Debug, Default)]
pub(super) struct Eviction {
    pub(super) limit: Arc<MemoryLimit>,
    /// Whether the last engine write failed. Nothing is evicted before the next group then, so that a failing
    /// eviction is not repeated for ever.
    pub(super) is_suspended: bool,
    /// The policy to which `hands` and `victims` belong.
    policy: EvictionPolicy,
    /// Start of the next window, in each of [`FAMILIES`].
    hands: [Bytes; FAMILIES.len()],
    /// The next victim is the last.
    victims: Vec<Victim>,
}

#[derive(Debug)]
struct Victim {
    cf: Cf,
    /// The key in the engine.
    key: Bytes,
    /// Its entry in [`Cf::Expiry`], under a volatile policy.
    entry: Option<Bytes>,
    /// Its counter when it was ranked; a key that was used since is spared.
    counter: Option<u32>,
}

impl<R> Solo<R> {
    /// Enforces the limit. Returns whether queued chunks may be executed now.
    pub(super) fn make_room(&mut self) -> bool {
        let excess = match self.eviction.limit.bytes_max() {
            0 => return true,
            max => MemoryLimit::used_bytes(&self.engine.stats()).saturating_sub(max),
        };
        let is_suspended = std::mem::take(&mut self.eviction.is_suspended);
        // An engine that cannot be read has nothing to evict; the reads of clients report why.
        if excess > 0
            && !is_suspended
            && let Ok(batch) =
                self.engine.view().and_then(|view| self.eviction.evict(&*view, excess))
            && !batch.is_empty()
        {
            self.begin_removal(Cause::Evicted, batch, false);
            return false;
        }
        self.eviction.limit.is_exhausted.store(excess > 0, Relaxed);
        if excess > 0 {
            self.refuse_growth();
        }
        !self.queue.is_empty()
    }

    /// Fails the commands at the front of each queued chunk that add data, or cuts the chunk before the first such
    /// command. The door requests the rest again.
    fn refuse_growth(&mut self) {
        for (chunk, reply) in std::mem::take(&mut self.queue) {
            let commands = &chunk.commands;
            // A draft writes all as puts. Its commands were admitted one by one.
            let is_draft =
                commands.iter().any(|it| matches!(it.typed(), Some(Typed::Unchanged { .. })));
            let refused = match commands.iter().position(grows).filter(|_| !is_draft) {
                Some(_) if chunk.is_atomic => commands.len(),
                Some(0) => commands.iter().take_while(|command| grows(command)).count(),
                first => {
                    let front = first.map(|end| Arc::new(Chunk::from(commands[..end].to_vec())));
                    self.queue.push_back((front.unwrap_or(chunk), reply));
                    continue;
                }
            };
            self.out
                .answers
                .push((reply, Ok(vec![Response::Failed(Failure::OutOfMemory); refused])));
        }
    }
}

impl Eviction {
    /// Returns removals that free up to about `bytes`; none if the policy finds no key.
    fn evict(&mut self, view: &dyn View, bytes: u64) -> engine::Result<Batch> {
        let policy = self.limit.policy();
        if policy != self.policy {
            *self = Eviction { limit: Arc::clone(&self.limit), policy, ..Eviction::default() };
        }
        let batch = self.remove_victims(view, bytes, true);
        let Some(order) = policy.order().filter(|_| batch.is_empty()) else { return Ok(batch) };
        let mut window = Vec::new();
        for (family, cf) in FAMILIES.into_iter().enumerate() {
            window.extend(self.next_window(view, family, order)?.into_iter().map(|key| (cf, key)));
        }
        self.choose_victims(window, order);
        Ok(self.remove_victims(view, bytes, false))
    }

    fn remove_victims(&mut self, view: &dyn View, mut bytes: u64, spares_used: bool) -> Batch {
        let mut batch = Batch::default();
        while bytes > 0
            && let Some(Victim { cf, key, entry, counter }) = self.victims.pop()
        {
            let is_used = |before| self.limit.counter(&decode_key(&key)).load(Relaxed) != before;
            if spares_used && counter.is_some_and(is_used) {
                continue;
            }
            // Damage to one value does not keep others from being evicted.
            let Ok(value) = view.get(cf, &key) else { continue };
            let present = value.as_ref().and_then(|value| index_entry(cf, &key, value));
            let is_stale = entry.is_some() && entry != present;
            if let Some(entry) = entry.or(present) {
                batch.delete(Cf::Expiry, entry);
            }
            if let Some(value) = value.filter(|_| !is_stale) {
                bytes = bytes.saturating_sub((key.len() + value.len()) as u64 + KEY_OVERHEAD_BYTES);
                self.limit.evicted.fetch_add(1, Relaxed);
                let header = decode_value(&value).ok().and_then(|it| Header::decode(&it.data));
                let elements =
                    header.and_then(|it| removal(view, &decode_key(&key), it.generation, b"").ok());
                // A guess that is too low would evict more than is needed, and one too high only takes another round.
                bytes = bytes
                    .saturating_sub(header.map_or(0, |it| it.len.saturating_mul(ELEMENT_BYTES)));
                batch.append(elements.unwrap_or_default());
                batch.delete(cf, key);
            }
        }
        batch
    }

    /// Returns the keys from the hand on, and advances it. Under a volatile policy they are entries of
    /// [`Cf::Expiry`], which are sorted by time.
    fn next_window(
        &mut self,
        view: &dyn View,
        family: usize,
        order: Order,
    ) -> engine::Result<Vec<Bytes>> {
        let (cf, all) = match self.policy.is_volatile() {
            true => (Cf::Expiry, expiry_range_all(FAMILIES[family])),
            false if family == 0 => (Cf::Default, encode_range(b"", None)),
            false => {
                let ((cf, start, _), (.., end)) =
                    (layout::bounds(1), layout::bounds(DATABASES - 1));
                (cf, encode_range(&start, end.as_deref()))
            }
        };
        let hand = std::mem::take(&mut self.hands[family]).max(all.start.clone());
        let ranges = [Range { start: hand.clone(), end: all.end }, Range::new(all.start, hand)];
        let (mut window, mut bytes) = (Vec::new(), 0);
        for key in ranges.into_iter().flat_map(|range| view.keys(cf, range, Direction::Forward)) {
            let key = key?;
            bytes += key.len();
            if window.len() == WINDOW_KEYS_MAX || bytes > WINDOW_BYTES_MAX {
                if order != Order::NearestExpiry {
                    self.hands[family] = key;
                }
                break;
            }
            window.push(key);
        }
        Ok(window)
    }

    fn choose_victims(&mut self, window: Vec<(Cf, Bytes)>, order: Order) {
        let victim = |(cf, found): (Cf, Bytes)| {
            let ((expiry, key), entry) = match self.policy.is_volatile() {
                true => (decode_expiry(&found)?, Some(found)),
                false => ((Time::default(), found), None),
            };
            let raw = (cf, decode_key(&key));
            layout::name(&raw)?;
            let (rank, counter) = self.rank(&raw.1, order);
            Some(((rank, expiry), Victim { cf, key, entry, counter }))
        };
        let mut ranked: Vec<_> = window.into_iter().filter_map(victim).collect();
        ranked.sort_by_key(|(rank, _)| *rank);
        ranked.truncate(ranked.len().div_ceil(VICTIM_SHARE));
        self.victims = ranked.into_iter().rev().map(|(_, victim)| victim).collect();
    }

    /// Returns the rank of a user's key, of which the lowest is evicted first, and its counter.
    fn rank(&self, key: &[u8], order: Order) -> (u32, Option<u32>) {
        match order {
            Order::LeastRecent => {
                let used = self.limit.counter(key).load(Relaxed);
                (u32::MAX - self.limit.epoch.load(Relaxed).wrapping_sub(used), Some(used))
            }
            Order::LeastFrequent => {
                // Each visit of the hand forgets an eighth of the uses.
                let counter = self.limit.counter(key);
                let uses = counter.load(Relaxed).min(USES_MAX);
                counter.store(uses * 7 / 8, Relaxed);
                (uses, Some(uses * 7 / 8))
            }
            Order::Random => (hash((key, self.limit.evicted_keys())), None),
            // Equal ranks are ordered by expiry.
            Order::NearestExpiry => (0, None),
        }
    }
}

/// Whether a command may add data: those with the flag `denyoom` in Redis.
fn grows(command: &Command) -> bool {
    let Command::Write(write) = command else { return false };
    if let Some(call) = command.call() {
        return call.grows();
    }
    !matches!(
        write,
        Write::Delete { .. }
            | Write::GetDelete { .. }
            | Write::DeleteRange { .. }
            | Write::SetExpiry { .. }
            | Write::GetSetExpiry { .. }
            | Write::Expect { .. }
            | Write::Hold(_)
            | Write::CopyKey { moves: true, .. }
    )
}
