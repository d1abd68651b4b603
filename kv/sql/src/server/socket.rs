//! A TCP stream for a [fiber], with deadlines, which may switch to TLS: [`Socket`].

use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustls::{ServerConfig, ServerConnection};
use socket2::{SockRef, TcpKeepalive};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::runtime::Handle;

use crate::fiber;
use crate::mysql::Transport;

/// Time for reads and writes until the connection sets its own.
const FIRST_TIMEOUT: Duration = Duration::from_secs(1);

/// Silence after which a client is probed. One that has vanished must not hold its locks for hours.
const KEEPALIVE: Duration = Duration::from_secs(10);

pub(super) struct Socket {
    plain: Buffered,
    /// `Some` if the client must switch to TLS.
    config: Option<Arc<ServerConfig>>,
    tls: Option<ServerConnection>,
}

/// The bytes on the wire. TLS reads through the same buffer, which may already hold the start of the handshake.
struct Buffered(BufReader<Timed>);

struct Timed {
    stream: AsyncFd<Arc<TcpStream>>,
    runtime: Handle,
    read_deadline: Instant,
    write_timeout: Duration,
}

impl Socket {
    pub(super) fn new(
        stream: Arc<TcpStream>,
        config: Option<Arc<ServerConfig>>,
    ) -> io::Result<Socket> {
        stream.set_nonblocking(true)?;
        stream.set_nodelay(true)?;
        SockRef::from(&*stream).set_tcp_keepalive(
            &TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE),
        )?;
        let timed = Timed {
            stream: register(stream)?,
            runtime: Handle::current(),
            read_deadline: Instant::now(),
            write_timeout: FIRST_TIMEOUT,
        };
        Ok(Socket { plain: Buffered(BufReader::new(timed)), config, tls: None })
    }

    /// Registers the socket with this thread's event loop. If that fails, the old registration stays and still wakes the fiber.
    pub(super) fn follow_thread(&mut self) {
        let timed = self.plain.0.get_mut();
        if let Ok(stream) = register(timed.stream.get_ref().clone()) {
            (timed.stream, timed.runtime) = (stream, Handle::current());
        }
    }
}

impl Transport for Socket {
    fn set_timeouts(&mut self, request: Duration, write: Duration) {
        let timed = self.plain.0.get_mut();
        (timed.read_deadline, timed.write_timeout) = (Instant::now() + request, write);
    }

    fn requires_tls(&self) -> bool {
        self.config.is_some()
    }

    fn start_tls(&mut self) -> io::Result<()> {
        let config = self.config.clone().ok_or(ErrorKind::Unsupported)?;
        self.tls = Some(ServerConnection::new(config).map_err(io::Error::other)?);
        Ok(())
    }
}

impl Read for Socket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match &mut self.tls {
            Some(tls) => rustls::Stream::new(tls, &mut self.plain).read(buffer),
            None => self.plain.read(buffer),
        }
    }
}

impl Write for Socket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut self.tls {
            Some(tls) => rustls::Stream::new(tls, &mut self.plain).write(bytes),
            None => self.plain.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        self.tls.as_mut().map_or(Ok(()), |tls| rustls::Stream::new(tls, &mut self.plain).flush())
    }
}

impl Read for Buffered {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl Write for Buffered {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let timed = self.0.get_ref();
        let deadline = Instant::now() + timed.write_timeout;
        timed
            .when_ready(Interest::WRITABLE, deadline, bytes.len(), |mut stream| stream.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Read for Timed {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.when_ready(Interest::READABLE, self.read_deadline, buffer.len(), |mut stream| {
            stream.read(buffer)
        })
    }
}

impl Timed {
    /// Reads or writes up to `len` bytes as soon as the socket is ready.
    fn when_ready(
        &self,
        interest: Interest,
        deadline: Instant,
        len: usize,
        mut call: impl FnMut(&TcpStream) -> io::Result<usize>,
    ) -> io::Result<usize> {
        let transfer = async {
            loop {
                let mut ready = self.stream.ready(interest).await?;
                match ready.try_io(|stream| call(stream.get_ref())) {
                    // A short transfer has exhausted the socket, so the next one can wait without trying.
                    Ok(Ok(count)) if (1..len).contains(&count) => {
                        ready.clear_ready();
                        return Ok(count);
                    }
                    Ok(Err(error)) if error.kind() == ErrorKind::Interrupted => {}
                    Ok(result) => return result,
                    Err(_would_block) => {}
                }
            }
        };
        fiber::share();
        let result = fiber::wait(&self.runtime, tokio::time::timeout_at(deadline.into(), transfer));
        result.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()))
    }
}

fn register(stream: Arc<TcpStream>) -> io::Result<AsyncFd<Arc<TcpStream>>> {
    // SAFETY: the stream owns its descriptor, and closes it only with its last reference.
    Ok(unsafe { AsyncFd::register(stream) }?)
}
