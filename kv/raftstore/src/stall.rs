//! A store whose output is not carried out: [`Stall`].
//!
//! A leader limits the entries in flight for each region, not for the store. A follower whose disk hangs would keep that much
//! of every region in memory. So it takes only so much during a stall, and drops further appends, which raft repeats.

/// Bytes of appends that are taken during a stall.
const BYTES_MAX: usize = 32 << 20;

/// Bytes that an append counts beyond its size: for its answer, and the records of its write.
const APPEND_BYTES: usize = 512;

/// The present stall. One begins when nothing has been carried out from one tick to the next.
#[derive(Debug, Default)]
pub(crate) struct Stall {
    /// Whether the driver had no room for work when it last took output.
    pub(crate) is_refused: bool,
    /// The oldest write of the log in flight at the last tick.
    write: Option<u64>,
    /// Bytes taken since it began; `None` without a stall.
    taken: Option<usize>,
}

impl Stall {
    /// Takes a tick, given the oldest write in flight.
    pub(crate) fn tick(&mut self, oldest: Option<u64>) {
        self.taken = self.goes_on(oldest).then(|| self.taken.unwrap_or(0));
        self.write = oldest;
    }

    /// Counts an append, whose size is asked for only during a stall. Returns whether it is taken.
    pub(crate) fn admits(&mut self, oldest: Option<u64>, bytes: impl FnOnce() -> usize) -> bool {
        let goes_on = self.taken.is_some() && self.goes_on(oldest);
        let Some(taken) = self.taken.as_mut().filter(|_| goes_on) else { return true };
        let has_room = *taken < BYTES_MAX;
        *taken = taken.saturating_add(APPEND_BYTES + bytes());
        has_room
    }

    fn goes_on(&self, oldest: Option<u64>) -> bool {
        self.is_refused || oldest.is_some() && oldest == self.write
    }
}
