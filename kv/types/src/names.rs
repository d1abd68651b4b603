//! Finds a command by its name, in any case: [`Names`].

/// Number of slots, a few times that of the commands of Redis.
const SLOTS: usize = 1024;

/// The positions of the names in a table of commands. Every request looks one up, which takes about one comparison.
#[derive(Debug)]
#[non_exhaustive]
pub struct Names {
    /// Each name after its [`ending`].
    names: Vec<(u64, &'static str)>,
    /// Positions by hash, with linear probing. An empty slot is beyond the names.
    slots: [u16; SLOTS],
}

impl Names {
    /// Indexes the names of a table.
    ///
    /// # Panics
    /// If there are more than 512.
    pub fn new(names: impl IntoIterator<Item = &'static str>) -> Names {
        let names = Vec::from_iter(names.into_iter().map(|name| (ending(name.as_bytes()), name)));
        let mut slots = [u16::MAX; SLOTS];
        assert!(names.len() <= SLOTS / 2, "a table has {} commands", names.len());
        for ((ending, _), position) in names.iter().zip(0..) {
            let free = probes(*ending).find(|at| slots[*at] == u16::MAX);
            slots[free.expect("half of the slots are free")] = position;
        }
        Names { names, slots }
    }

    /// Returns the position of a name.
    #[must_use]
    pub fn position(&self, name: &[u8]) -> Option<usize> {
        let ending = ending(name);
        for position in probes(ending).map(|at| usize::from(self.slots[at])) {
            let (its_ending, it) = self.names.get(position)?;
            let is_same =
                || name.len() <= size_of::<u64>() || name.eq_ignore_ascii_case(it.as_bytes());
            if *its_ending == ending && it.len() == name.len() && is_same() {
                return Some(position);
            }
        }
        None
    }
}

/// Returns the last eight bytes of a name in lower case, as a number.
fn ending(name: &[u8]) -> u64 {
    let last = name.iter().rev().take(size_of::<u64>());
    last.fold(0, |number, byte| number << 8 | u64::from(byte.to_ascii_lowercase()))
}

/// Returns the slots in which a name may be, by Fibonacci hashing.
fn probes(ending: u64) -> impl Iterator<Item = usize> {
    let first =
        (ending.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (u64::BITS - SLOTS.ilog2())) as usize;
    (first..first + SLOTS).map(|at| at % SLOTS)
}
