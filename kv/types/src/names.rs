//! Finds a command by its name, in any case: [`Names`].

/// Number of slots, a few times that of the commands of Redis.
const SLOTS: usize = 1024;

/// Number of bytes of a name that are hashed.
const HASHED_BYTES: usize = 16;

/// The positions of the names in a table of commands. Every request looks one up, which takes about one comparison.
#[derive(Debug)]
#[non_exhaustive]
pub struct Names {
    names: Vec<&'static str>,
    /// Positions by hash, with linear probing. An empty slot is beyond the names.
    slots: [u16; SLOTS],
}

impl Names {
    /// Indexes the names of a table.
    ///
    /// # Panics
    /// If there are more than 512.
    pub fn new(names: impl IntoIterator<Item = &'static str>) -> Names {
        let (names, mut slots) = (Vec::from_iter(names), [u16::MAX; SLOTS]);
        assert!(names.len() <= SLOTS / 2, "a table has {} commands", names.len());
        for (name, position) in names.iter().zip(0..) {
            let free = probes(name.as_bytes()).find(|at| slots[*at] == u16::MAX);
            slots[free.expect("half of the slots are free")] = position;
        }
        Names { names, slots }
    }

    /// Returns the position of a name.
    #[must_use]
    pub fn position(&self, name: &[u8]) -> Option<usize> {
        probes(name)
            .map(|at| usize::from(self.slots[at]))
            .take_while(|position| *position < self.names.len())
            .find(|position| name.eq_ignore_ascii_case(self.names[*position].as_bytes()))
    }
}

/// Returns the slots in which a name may be.
fn probes(name: &[u8]) -> impl Iterator<Item = usize> {
    let lower = name.iter().take(HASHED_BYTES).map(|byte| usize::from(byte | 0x20));
    let first = lower.fold(0, |hash, byte| (hash * 31 + byte) % SLOTS);
    (first..first + SLOTS).map(|at| at % SLOTS)
}
