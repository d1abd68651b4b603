//! Framing: [`Packets`].
//!
//! ```text
//!  | length (3 bytes, little-endian) | sequence number (1 byte) | payload |
//! ```
//!
//! A packet of the greatest length is continued by the next one.

use std::io::{self, Read, Write};
use std::time::Duration;

use crate::error::{Result, bail};

const PAYLOAD_BYTES_MAX: usize = 0xff_ffff;

/// Output is sent when it has reached this size, so a slow client slows its query down.
const FLUSH_BYTES: usize = 32 << 10;

/// The stream of a connection. Reads are small, so it should buffer them.
pub trait Transport: Read + Write {
    /// Limits the time until all of the next request has arrived, and the time of each write.
    fn set_timeouts(&mut self, _request: Duration, _write: Duration) {}

    /// Whether the client must switch to TLS before it logs in.
    fn requires_tls(&self) -> bool {
        false
    }

    /// Encrypts all further bytes.
    ///
    /// # Errors
    /// The transport has no TLS.
    fn start_tls(&mut self) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

pub(super) struct Packets<'a> {
    pub(super) transport: &'a mut dyn Transport,
    /// The number of the next packet.
    pub(super) sequence: u8,
    output: Vec<u8>,
}

impl Packets<'_> {
    pub(super) fn new(transport: &mut dyn Transport) -> Packets<'_> {
        Packets { transport, sequence: 0, output: Vec::new() }
    }

    /// Sends the pending output, and reads a payload. Memory grows only as bytes arrive.
    pub(super) fn receive(&mut self, limit: usize) -> Result<Vec<u8>> {
        self.flush()?;
        let mut payload = Vec::new();
        loop {
            let mut header = [0; 4];
            self.transport.read_exact(&mut header)?;
            self.sequence = header[3].wrapping_add(1);
            let length = u32::from_le_bytes(header) as usize & PAYLOAD_BYTES_MAX;
            if payload.len() + length > limit {
                bail!(PacketTooLarge, "Got a packet bigger than {limit} bytes");
            }
            if (&mut *self.transport).take(length as u64).read_to_end(&mut payload)? < length {
                return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
            }
            if length < PAYLOAD_BYTES_MAX {
                return Ok(payload);
            }
        }
    }

    pub(super) fn send(&mut self, payload: &[u8]) -> Result<()> {
        let (full, rest) = payload.as_chunks::<PAYLOAD_BYTES_MAX>();
        for part in full.iter().map(|it| it.as_slice()).chain([rest]) {
            let header = part.len() as u32 | u32::from(self.sequence) << 24;
            self.output.extend_from_slice(&header.to_le_bytes());
            self.output.extend_from_slice(part);
            self.sequence = self.sequence.wrapping_add(1);
        }
        if self.output.len() < FLUSH_BYTES { Ok(()) } else { self.flush() }
    }

    pub(super) fn flush(&mut self) -> Result<()> {
        let written = self.transport.write_all(&self.output);
        self.output.clear();
        self.output.shrink_to(2 * FLUSH_BYTES);
        written?;
        Ok(self.transport.flush()?)
    }
}
