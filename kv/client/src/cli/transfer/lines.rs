//! The numbered lines of a text file: [`Lines`].

use std::io::{BufRead, BufReader, Read};

use anyhow::{anyhow, ensure};

/// Maximum size of a line, or of a row that spans lines, in bytes.
pub(super) const RECORD_BYTES_MAX: usize = 256 << 20;

pub(super) struct Lines {
    input: Box<dyn BufRead>,
    /// The number of the last line that was returned, from 1.
    pub(super) number: u64,
}

impl Lines {
    pub(super) fn new(input: impl Read + 'static) -> anyhow::Result<Lines> {
        Ok(Lines { input: Box::new(BufReader::new(proto::text::skip_mark(input)?)), number: 0 })
    }

    /// Returns the next line with its ending; `None` at the end of the file.
    pub(super) fn next(&mut self) -> anyhow::Result<Option<String>> {
        let mut line = Vec::new();
        if self.input.by_ref().take(RECORD_BYTES_MAX as u64 + 1).read_until(b'\n', &mut line)? == 0
        {
            return Ok(None);
        }
        self.number += 1;
        ensure!(line.len() <= RECORD_BYTES_MAX, "line {}: it is longer than 256 MiB", self.number);
        let wrong = |_| {
            anyhow!(
                "line {}: it is not UTF-8; save the file as UTF-8 (\"CSV UTF-8\" in Excel)",
                self.number
            )
        };
        String::from_utf8(line).map(Some).map_err(wrong)
    }
}
