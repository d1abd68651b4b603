//! Frames on a socket: [`Reader`], [`Writer`].

use std::io;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use proto::peer_frame::{PEER_FRAME_BYTES_MAX, PeerFrame, PeerFrameError};
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};

use crate::buffer::reserve_for_read;
use crate::stream::Stream;

/// Maximum size of a greeting in bytes.
const GREETING_BYTES_MAX: usize = 64 << 10;

/// Maximum size of a stranger's request in bytes.
pub(super) const CALL_BYTES_MAX: usize = 1 << 20;

/// Wanted free space of the buffer for a read, in bytes.
const READ_BYTES: usize = 64 << 10;

/// Capacity in bytes beyond which a buffer is released.
const KEEP_BYTES: usize = 8 << 20;

/// Error that ended or prevented a connection.
#[derive(Debug, thiserror::Error)]
pub(super) enum WireError {
    #[error("the connection failed: {0}")]
    Io(#[from] io::Error),
    #[error(transparent)]
    Frame(#[from] PeerFrameError),
    #[error("refused: {0}")]
    Refused(String),
    #[error("the other side breaks the protocol: {0}")]
    Protocol(&'static str),
    #[error("the other side is silent")]
    Silent,
}

/// Divides a connection before its greetings.
pub(super) fn split(stream: Stream, patience: Duration) -> (Reader, Writer) {
    let (read, write) = tokio::io::split(stream);
    (
        Reader { socket: read, input: BytesMut::new(), frame_bytes_max: GREETING_BYTES_MAX },
        Writer { socket: write, out: BytesMut::new(), patience },
    )
}

/// Incoming frames of a socket.
#[derive(Debug)]
pub(super) struct Reader {
    socket: ReadHalf<Stream>,
    input: BytesMut,
    pub(super) frame_bytes_max: usize,
}

impl Reader {
    /// Reads a frame with exactly one message.
    pub(super) async fn single(&mut self, patience: Duration) -> Result<Bytes, WireError> {
        match self.next(patience).await? {
            PeerFrame::Messages(mut messages) if messages.len() == 1 => Ok(messages.remove(0)),
            _ => Err(WireError::Protocol("a call has one message each way")),
        }
    }

    /// Reads the next frame. The other side may be silent for `patience`.
    pub(super) async fn next(&mut self, patience: Duration) -> Result<PeerFrame, WireError> {
        loop {
            if let Some(frame) = PeerFrame::decode(&mut self.input, self.frame_bytes_max)? {
                return Ok(frame);
            }
            reserve_for_read(&mut self.input, READ_BYTES);
            let read = self.socket.read_buf(&mut self.input);
            match tokio::time::timeout(patience, read).await {
                Err(_) => return Err(WireError::Silent),
                Ok(Ok(0)) => return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into()),
                Ok(result) => result?,
            };
        }
    }
}

/// Outgoing frames of a socket.
#[derive(Debug)]
pub(super) struct Writer {
    socket: WriteHalf<Stream>,
    pub(super) out: BytesMut,
    patience: Duration,
}

impl Writer {
    /// Writes one frame.
    pub(super) async fn send(&mut self, frame: &PeerFrame) -> Result<(), WireError> {
        frame.encode(PEER_FRAME_BYTES_MAX, &mut self.out)?;
        self.flush().await.map(drop)
    }

    /// Writes the bytes in `out`, and returns their number. Each write must make progress within the
    /// patience.
    pub(super) async fn flush(&mut self) -> Result<usize, WireError> {
        let mut written = 0;
        while written < self.out.len() {
            let write = self.socket.write(&self.out[written..]);
            match tokio::time::timeout(self.patience, write).await {
                Err(_) => return Err(WireError::Silent),
                Ok(Ok(0)) => return Err(io::Error::from(io::ErrorKind::WriteZero).into()),
                Ok(result) => written += result?,
            }
        }
        let flush = tokio::time::timeout(self.patience, self.socket.flush());
        flush.await.map_err(|_| WireError::Silent)??;
        if self.out.capacity() > KEEP_BYTES {
            self.out = BytesMut::new();
        }
        self.out.clear();
        Ok(written)
    }
}
