//! Shared and exclusive locks on the keys to which foreign keys refer.
//!
//! The cluster has only exclusive locks. So a key has several *guards*: a transaction that relies on the key locks one
//! of them, and one that removes the key locks all. Two of the first kind wait for each other only if they have the same
//! stripe, and a server spreads its transactions evenly over the stripes.
//!
//! A committed lock leaves a record, which makes a statement with an older snapshot run again. So the statement that
//! comes second sees the new child, or that the parent is gone. A parent that its transaction has inserted needs no guard: nobody
//! else sees it before its children.

use std::sync::Arc;

use parking_lot::Mutex;

/// The number of guards of a key.
pub(super) const STRIPES: u8 = 8;

/// The number of this server's open transactions on each stripe.
#[derive(Debug, Default)]
pub(super) struct Stripes(Mutex<[u32; STRIPES as usize]>);

/// The stripe of one transaction.
#[derive(Debug)]
pub(super) struct Stripe {
    all: Arc<Stripes>,
    pub(super) number: u8,
}

impl Stripes {
    /// Takes the least used stripe. `seed` breaks ties, so that servers make different choices.
    pub(super) fn take(self: &Arc<Stripes>, seed: u64) -> Stripe {
        let (mut counts, first) =
            (self.0.lock(), (seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 57) as u8);
        let numbers = (0..STRIPES).map(|it| (first + it) % STRIPES);
        let number = numbers.min_by_key(|it| counts[usize::from(*it)]).unwrap_or_default();
        counts[usize::from(number)] += 1;
        Stripe { all: self.clone(), number }
    }
}

impl Drop for Stripe {
    fn drop(&mut self) {
        self.all.0.lock()[usize::from(self.number)] -= 1;
    }
}
