//! A client's socket, whose reads and writes share system calls with those of its worker's other clients: [`Socket`].
//!
//! A task queues its transfer and yields. By its next turn all other tasks that were ready have queued theirs, and the first
//! to come back submits the whole queue. No transfer blocks: tokio still reports which sockets are ready.

mod queue;
#[cfg_attr(not(target_os = "linux"), path = "socket/no_ring.rs")]
mod ring;
mod transfer;

use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::net::Shutdown;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BytesMut};
use net::tls::Certificate;
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;

pub(crate) use queue::IoQueue;
use queue::Ticket;
use transfer::{Kind, Transfer};

/// Maximum size of queued output in bytes. Larger output is sent at once, while it is in the processor's cache.
const QUEUED_BYTES_MAX: usize = 8 << 10;

/// A client's socket.
#[derive(Debug)]
pub(crate) enum Socket {
    /// Makes its own system calls.
    Direct(net::Stream),
    Queued(Queued),
}

/// A socket without TLS that uses a queue.
#[derive(Debug)]
pub(crate) struct Queued {
    socket: Arc<TcpStream>,
    queue: Arc<IoQueue>,
    /// The queued read. If its future is dropped, the next read returns its bytes.
    reading: Option<Ticket>,
    /// Whether the last read filled its buffer. If so, transfers do not yield: a yield resets the cooperative budget
    /// of the task, and a client that never stops sending could then starve the others.
    is_bulk: bool,
}

/// Chooses when to read from a ready socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Turn {
    /// After the other tasks that are ready have run.
    Shared,
    /// In the first poll, for a `select!` that must see the end of the stream before its other branches.
    Now,
}

impl Socket {
    /// Wraps a stream. A queue serves the sockets of one single-threaded runtime.
    pub(crate) fn new(stream: net::Stream, queue: Option<Arc<IoQueue>>) -> Socket {
        let Some(queue) = queue else { return Socket::Direct(stream) };
        stream.into_plain().map_or_else(Socket::Direct, |socket| {
            Socket::Queued(Queued {
                socket: Arc::new(socket),
                queue,
                reading: None,
                is_bulk: false,
            })
        })
    }

    pub(crate) fn certificate(&self) -> Option<&Certificate> {
        match self {
            Socket::Direct(stream) => stream.certificate(),
            Socket::Queued(_) => None,
        }
    }

    /// Appends to `input`, which must have spare capacity. Returns 0 at the end of the stream. It is cancel safe.
    pub(crate) async fn read(&mut self, input: &mut BytesMut, turn: Turn) -> io::Result<usize> {
        match self {
            Socket::Direct(stream) => stream.read_buf(input).await,
            Socket::Queued(it) => it.read(input, turn).await,
        }
    }

    /// Sends what it can of a small `output` through the queue, without waiting for the client, and advances it. It is not cancel safe.
    pub(crate) async fn offer(&mut self, output: &mut BytesMut) -> io::Result<()> {
        let Socket::Queued(Queued { socket, queue, is_bulk: false, .. }) = self else {
            return Ok(());
        };
        if output.is_empty() || output.len() > QUEUED_BYTES_MAX {
            return Ok(());
        }
        let ticket = queue.push(Transfer::new(socket, Kind::Write, std::mem::take(output)));
        requeue().await;
        let result;
        (*output, result) = ticket.redeem();
        match result {
            Err(error) if error.kind() != ErrorKind::WouldBlock => Err(error),
            _ => Ok(()),
        }
    }

    /// Writes and flushes as much of `output` as the socket takes, and advances it.
    pub(crate) fn poll_write_all(
        &mut self,
        cx: &mut Context<'_>,
        output: &mut BytesMut,
    ) -> Poll<io::Result<()>> {
        while !output.is_empty() {
            let written = match self {
                Socket::Direct(stream) => ready!(Pin::new(stream).poll_write(cx, output)),
                Socket::Queued(it) => ready!(it.poll_write(cx, output)),
            };
            match written? {
                0 => return Poll::Ready(Err(ErrorKind::WriteZero.into())),
                written => output.advance(written),
            }
        }
        match self {
            Socket::Direct(stream) => Pin::new(stream).poll_flush(cx),
            Socket::Queued(_) => Poll::Ready(Ok(())),
        }
    }

    /// Ends the output.
    pub(crate) async fn shutdown(&mut self) -> io::Result<()> {
        match self {
            Socket::Direct(stream) => stream.shutdown().await,
            Socket::Queued(it) => socket2::SockRef::from(&*it.socket).shutdown(Shutdown::Write),
        }
    }
}

impl Queued {
    async fn read(&mut self, input: &mut BytesMut, turn: Turn) -> io::Result<usize> {
        loop {
            if let Some(ticket) = self.reading.take() {
                let (buffer, result) = ticket.redeem();
                self.is_bulk = buffer.len() == buffer.capacity();
                input.unsplit(buffer);
                if !result.as_ref().is_err_and(|it| it.kind() == ErrorKind::WouldBlock) {
                    return result;
                }
            }
            poll_fn(|cx| self.socket.poll_read_ready(cx)).await?;
            let room =
                if input.is_empty() { std::mem::take(input) } else { input.split_off(input.len()) };
            self.reading = Some(self.queue.push(Transfer::new(&self.socket, Kind::Read, room)));
            if turn == Turn::Shared && !self.is_bulk {
                requeue().await;
            }
        }
    }

    fn poll_write(&self, cx: &mut Context<'_>, output: &[u8]) -> Poll<io::Result<usize>> {
        loop {
            ready!(self.socket.poll_write_ready(cx))?;
            match self.socket.try_write(output) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                result => return Poll::Ready(result),
            }
        }
    }
}

/// Moves the task to the end of the run queue. tokio's `yield_now` would also poll for events, which is a system call.
async fn requeue() {
    let mut has_yielded = false;
    poll_fn(|cx| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

#[cfg(test)]
mod tests;
