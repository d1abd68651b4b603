//! One read or write of a socket, which never blocks: [`Transfer`].

use std::io::{self, ErrorKind};
use std::sync::Arc;

use bytes::{Buf, BytesMut};
use tokio::io::Interest;
use tokio::net::TcpStream;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// Fills the spare capacity of the buffer.
    Read,
    /// Takes bytes from the front of the buffer.
    Write,
}

/// A read or a write. It owns what the kernel touches.
#[derive(Debug)]
pub(super) struct Transfer {
    pub(super) socket: Arc<TcpStream>,
    pub(super) kind: Kind,
    pub(super) buffer: BytesMut,
    /// The number of bytes, once it is done.
    pub(super) result: Option<io::Result<usize>>,
}

impl Transfer {
    pub(super) fn new(socket: &Arc<TcpStream>, kind: Kind, buffer: BytesMut) -> Transfer {
        assert!(buffer.capacity() > 0, "a result of 0 means the end of the stream");
        Transfer { socket: Arc::clone(socket), kind, buffer, result: None }
    }

    /// Performs it with a system call of its own.
    pub(super) fn perform(&mut self) {
        let result = match self.kind {
            Kind::Read => self.socket.try_read_buf(&mut self.buffer),
            Kind::Write => self.socket.try_write(&self.buffer),
        };
        self.complete(result);
    }

    /// Records the result. The runtime must not have polled for events since the system call, or one could be lost.
    pub(super) fn complete(&mut self, result: io::Result<usize>) {
        match (self.kind, &result) {
            (Kind::Write, Ok(bytes)) => self.buffer.advance(*bytes),
            (Kind::Read, _) if self.buffer.len() < self.buffer.capacity() => {
                // The socket is drained. This makes tokio wait for its next event.
                let _ = self
                    .socket
                    .try_io::<()>(Interest::READABLE, || Err(ErrorKind::WouldBlock.into()));
            }
            _ => {}
        }
        self.result = Some(result);
    }
}
