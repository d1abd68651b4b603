//! The socket of one connection, which counts bytes and detects a stalled client: [`Stream`].

use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::BytesMut;
use net::tls::Certificate;
use tokio::task::coop::unconstrained;

use crate::doors::connection::Connection;
use crate::doors::context::Context;
use crate::doors::pacer::{Pace, Pacer};
use crate::doors::socket::{Socket, Turn};
use crate::service::{IntakeShare, NO_ROOM};

/// Wanted free space of the buffer for a read, in bytes.
const READ_BYTES: usize = 16 << 10;

/// Capacity in bytes beyond which an empty buffer is released.
const KEEP_BYTES: usize = 64 << 10;

/// Maximum time for which the input of a connection is discarded after its last answer.
const LINGER_MAX: Duration = Duration::from_secs(10);

/// A connection's socket.
#[derive(Debug)]
pub(crate) struct Stream {
    socket: Socket,
    pub(crate) connection: Arc<Connection>,
    context: Arc<Context>,
    share: IntakeShare,
    pace: Option<Pace>,
    /// Bytes of the unfinished request beside the input, such as queued commands.
    pub(crate) kept_bytes: usize,
}

/// Time for which a client sends no more of a large request. It ends when it is dropped.
struct Silence<'a>(&'a Connection);

impl Drop for Silence<'_> {
    fn drop(&mut self) {
        self.0.set_stalled(None);
    }
}

impl Stream {
    pub(crate) fn new(
        socket: Socket,
        connection: Arc<Connection>,
        context: Arc<Context>,
    ) -> Stream {
        let share = context.intake.share();
        Stream { socket, connection, context, share, pace: None, kept_bytes: 0 }
    }

    /// Makes the stream report each read to `pacer`, if one is given.
    pub(crate) fn paced(self, pacer: Option<&Arc<Pacer>>) -> Stream {
        Stream { pace: pacer.map(Pacer::connection), ..self }
    }

    /// Returns the verified certificate of the client, if it has presented one.
    pub(crate) fn certificate(&self) -> Option<&Certificate> {
        self.socket.certificate()
    }

    /// Reads available bytes, at least one. Returns false at the end of the stream.
    ///
    /// # Errors
    /// Those of the socket, and one if too many bytes of large requests have arrived over all connections.
    pub(crate) async fn read(&mut self, input: &mut BytesMut) -> io::Result<bool> {
        self.read_in(input, Turn::Shared).await
    }

    /// Reads like [`Stream::read`]. `turn` decides whether other tasks run first.
    pub(crate) async fn read_in(&mut self, input: &mut BytesMut, turn: Turn) -> io::Result<bool> {
        if input.is_empty() && input.capacity() > KEEP_BYTES {
            *input = BytesMut::new();
        }
        // The buffer of a large request grows as it arrives, never ahead of it.
        let room = READ_BYTES.max(input.len().min(1 << 20));
        self.share.resize(input.len() + self.kept_bytes + room).await;
        net::reserve_for_read(input, room);
        let _silence = self.share.is_held().then(|| {
            self.connection.set_stalled(Some(self.context.now()));
            Silence(&self.connection)
        });
        let bytes = self.socket.read(input, turn).await?;
        self.context.metrics.bytes_in.inc_by(bytes as u64);
        self.pace.iter_mut().for_each(Pace::count_read);
        Ok(bytes > 0)
    }

    /// Writes the last answers, and waits until the client has closed the connection too: what it still
    /// sends is discarded. Closing a socket with unread input would reset the connection, and the
    /// client might lose the answers.
    pub(crate) async fn finish(&mut self, output: &mut BytesMut) -> io::Result<()> {
        self.write(output).await?;
        self.socket.shutdown().await?;
        self.connection.finish(self.context.now());
        let mut rest = BytesMut::new();
        let discard = async {
            while self.read(&mut rest).await? {
                rest.clear();
            }
            Ok(())
        };
        tokio::time::timeout(LINGER_MAX, discard).await.unwrap_or(Ok(()))
    }

    /// Writes all of `output`, and clears it.
    pub(crate) async fn write(&mut self, output: &mut BytesMut) -> io::Result<()> {
        self.context.metrics.bytes_out.inc_by(output.len() as u64);
        self.socket.offer(output).await?;
        let (mut held, mut left) = (None, None);
        let write = poll_fn(|cx| {
            if let Poll::Ready(result) = self.socket.poll_write_all(cx, output) {
                self.connection.set_stalled(None);
                return Poll::Ready(result);
            }
            // The client does not read: the bytes count in the backlog, and the sweep limits the time.
            if held.is_none() {
                held = self.context.backlog.try_hold(output.len());
            }
            if held.is_none() {
                self.context.metrics.rejected.answers.inc();
                return Poll::Ready(Err(io::Error::other(NO_ROOM)));
            }
            if left.replace(output.len()) != Some(output.len()) {
                self.connection.set_stalled(Some(self.context.now()));
            }
            Poll::Pending
        });
        // Otherwise a task that has used up its turn would look like a client that does not read.
        unconstrained(write).await?;
        if output.capacity() > KEEP_BYTES {
            *output = BytesMut::new();
        } else {
            output.clear();
        }
        Ok(())
    }
}
