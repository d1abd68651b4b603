//! The load of a region, from the bytes that are written to it and the commands that it serves: [`Flow`].

/// Time over which written bytes are averaged. Those of a region may be reported only every minute.
const WRITTEN_SPAN_MS: u64 = 60_000;

/// Time over which commands are averaged. They are reported every second.
const COMMANDS_SPAN_MS: u64 = 10_000;

/// Written bytes that cost a store about as much as one command.
const COMMAND_BYTES: u64 = 1 << 10;

/// Largest rate that is told apart from a larger one.
const RATE_MAX: u64 = 1 << 40;

/// The load of a region.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Flow {
    written: Rate<WRITTEN_SPAN_MS>,
    commands: Rate<COMMANDS_SPAN_MS>,
}

impl Flow {
    pub(crate) fn new(now_ms: u64) -> Flow {
        let written = Rate { known_ms: WRITTEN_SPAN_MS, ..Rate::new(now_ms) };
        Flow { written, commands: Rate::new(now_ms) }
    }

    /// Returns the flow after a split or a merge. The commands from before belong to other keys.
    pub(crate) fn of_new_range(self, now_ms: u64) -> Flow {
        Flow { commands: Rate::new(now_ms), ..self }
    }

    /// Returns the flow after more bytes were written.
    pub(crate) fn after(self, written_bytes: u64, now_ms: u64) -> Flow {
        Flow { written: self.written.after(written_bytes, now_ms), ..self }
    }

    /// Counts commands that were served.
    pub(crate) fn serve(&mut self, commands: u64, now_ms: u64) {
        self.commands = self.commands.after(commands.min(RATE_MAX), now_ms);
    }

    /// Returns the load in bytes a second, if nothing has happened since the last reports.
    pub(crate) fn at(self, now_ms: u64) -> u64 {
        let commands = match now_ms - self.commands.at_ms < COMMANDS_SPAN_MS {
            true => self.commands.after(0, now_ms).per_second.saturating_mul(COMMAND_BYTES),
            // An idle region is not reported.
            false => 0,
        };
        self.written.after(0, now_ms).per_second + commands.min(RATE_MAX)
    }
}

/// A moving average, in which what is older than `SPAN_MS` counts less and less.
#[derive(Clone, Copy, Debug)]
struct Rate<const SPAN_MS: u64> {
    per_second: u64,
    /// When that was right.
    at_ms: u64,
    /// The time that it is an average of, at most `SPAN_MS`.
    known_ms: u64,
}

impl<const SPAN_MS: u64> Rate<SPAN_MS> {
    fn new(now_ms: u64) -> Self {
        Rate { per_second: 0, at_ms: now_ms, known_ms: 0 }
    }

    fn after(self, amount: u64, now_ms: u64) -> Self {
        // Reports every second of 1000 each keep 1000 a second as they are. The first one stands for a second.
        let known_ms = (self.known_ms + now_ms - self.at_ms).max(1000);
        let sum = self.per_second * self.known_ms + amount * 1000;
        let per_second = (sum / known_ms).min(RATE_MAX);
        Rate { per_second, at_ms: now_ms, known_ms: known_ms.min(SPAN_MS) }
    }
}
