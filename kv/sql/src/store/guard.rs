//! Shared and exclusive locks on the keys to which foreign keys refer.
//!
//! The cluster has only exclusive locks. So a key has several *guards*: a transaction that relies on the key locks one
//! of them, and one that removes the key locks all. Two of the first kind wait for each other only if they have the same
//! stripe. A server gives each transaction a *home* stripe, and spreads them evenly. If another of its transactions has taken that
//! guard of a key, the transaction takes the key's least used one instead.
//!
//! A committed lock leaves a record, which makes a statement with an older snapshot run again. So the statement that
//! comes second sees the new child, or that the parent is gone. A parent that its transaction has inserted needs no guard: nobody
//! else sees it before its children.

use std::sync::Arc;

use bytes::Bytes;
use foldhash::HashMap;
use parking_lot::Mutex;

/// The number of guards of a key.
pub(super) const STRIPES: u8 = 8;

/// Maximum number of keys for which a transaction chooses a stripe. For all further keys it takes its home stripe.
const CHOICES_MAX: usize = 256;

/// Stands for all keys beyond [`CHOICES_MAX`]. No real key is empty.
const FURTHER_KEYS: Bytes = Bytes::new();

/// A number of open transactions for each stripe.
type Counts = [u32; STRIPES as usize];

/// The stripes that this server's open transactions use.
#[derive(Debug, Default)]
pub(super) struct Stripes(Mutex<Usage>);

#[derive(Debug, Default)]
struct Usage {
    homes: Counts,
    by_key: HashMap<Bytes, Counts>,
}

/// The stripes of one transaction.
#[derive(Debug)]
pub(super) struct OwnStripes {
    all: Arc<Stripes>,
    home: u8,
    by_key: HashMap<Bytes, u8>,
}

impl Stripes {
    /// Takes the least used home stripe. `seed` breaks ties, so that servers make different choices.
    pub(super) fn take(self: &Arc<Stripes>, seed: u64) -> OwnStripes {
        let (homes, first) =
            (&mut self.0.lock().homes, (seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 57) as u8);
        let home = least_used(first, |it| homes[it]);
        homes[usize::from(home)] += 1;
        OwnStripes { all: self.clone(), home, by_key: HashMap::default() }
    }
}

impl OwnStripes {
    /// Returns the stripe of a key, which stays the same until the transaction ends.
    pub(super) fn of(&mut self, key: &Bytes) -> u8 {
        let is_chosen = self.by_key.len() < CHOICES_MAX || self.by_key.contains_key(key);
        let key = if is_chosen { key.clone() } else { FURTHER_KEYS };
        *self.by_key.entry(key).or_insert_with_key(|key| {
            let by_key = &mut self.all.0.lock().by_key;
            let further = by_key.get(&FURTHER_KEYS).copied().unwrap_or_default();
            let users = by_key.entry(key.clone()).or_default();
            let stripe = match is_chosen {
                true => least_used(self.home, |it| users[it] + further[it]),
                false => self.home,
            };
            users[usize::from(stripe)] += 1;
            stripe
        })
    }
}

impl Drop for OwnStripes {
    fn drop(&mut self) {
        let mut usage = self.all.0.lock();
        usage.homes[usize::from(self.home)] -= 1;
        for (key, stripe) in &self.by_key {
            let users = usage.by_key.get_mut(key).expect("each choice is counted");
            users[usize::from(*stripe)] -= 1;
            if *users == Counts::default() {
                usage.by_key.remove(key);
            }
        }
    }
}

/// Returns the stripe with the fewest users. Of several, it returns the first one from `first` on.
fn least_used(first: u8, users: impl Fn(usize) -> u32) -> u8 {
    let stripes = (0..STRIPES).map(|it| (first + it) % STRIPES);
    stripes.min_by_key(|it| users(usize::from(*it))).unwrap_or_default()
}
