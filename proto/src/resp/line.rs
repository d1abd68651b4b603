//! Search for the end of a line that examines each byte once.

use memchr::memchr;

use super::ProtocolError;

/// Most lines are a short number, and end before `memchr` would have started.
const SHORT_BYTES: usize = 8;

/// State of the search for the end of a line.
///
/// All positions count from the front of the buffer. Invariant: no byte before `scanned` ends
/// the line that starts at `start`, and `start <= scanned`.
#[derive(Clone, Debug, Default)]
pub(super) struct LineScan {
    /// The first byte of the line.
    pub(super) start: usize,
    /// The first unexamined byte.
    pub(super) scanned: usize,
    /// Number of examined bytes in all lines.
    pub(super) examined: u64,
}

impl LineScan {
    /// Begins the search for the end of the line at `start`.
    pub(super) fn begin(&mut self, start: usize) {
        self.start = start;
        self.scanned = start;
    }

    /// Continues the search for `end` in `buffer`. Returns its position, or `None` if it has not
    /// arrived. `too_big` is the error when more than `limit` bytes come before it.
    #[inline]
    pub(super) fn find(
        &mut self,
        buffer: &[u8],
        end: u8,
        limit: usize,
        too_big: ProtocolError,
    ) -> Result<Option<usize>, ProtocolError> {
        // One byte more than the limit: the end of the longest line.
        let bound = buffer.len().min(self.start.saturating_add(limit).saturating_add(1));
        let unseen = &buffer[self.scanned..bound];
        let near = unseen.iter().take(SHORT_BYTES).position(|byte| *byte == end);
        match near.or_else(|| Some(SHORT_BYTES + memchr(end, unseen.get(SHORT_BYTES..)?)?)) {
            Some(offset) => {
                self.examined += offset as u64 + 1;
                let position = self.scanned + offset;
                self.scanned = position + 1;
                Ok(Some(position))
            }
            None => {
                self.examined += unseen.len() as u64;
                self.scanned = bound;
                if bound - self.start > limit {
                    return Err(too_big);
                }
                Ok(None)
            }
        }
    }

    /// Finds a line that ends in CRLF. Returns its bytes and the position after the CRLF.
    #[inline]
    pub(super) fn find_crlf<'a>(
        &mut self,
        buffer: &'a [u8],
        limit: usize,
        too_big: ProtocolError,
    ) -> Result<Option<(&'a [u8], usize)>, ProtocolError> {
        let Some(end) = self.find(buffer, b'\r', limit, too_big)? else { return Ok(None) };
        match buffer.get(end + 1) {
            Some(b'\n') => Ok(Some((&buffer[self.start..end], end + 2))),
            Some(_) => Err(ProtocolError::ExpectedCrlf),
            None => {
                // The line feed has not arrived: the next search starts at the carriage return.
                self.scanned = end;
                self.examined -= 1;
                Ok(None)
            }
        }
    }
}
