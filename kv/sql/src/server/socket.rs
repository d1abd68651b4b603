//! A blocking TCP stream with deadlines, which may switch to TLS: [`Socket`].

use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustls::{ServerConfig, ServerConnection};
use socket2::{SockRef, TcpKeepalive};

use crate::mysql::Transport;

/// Interval at which a blocked call checks its deadline. It saves setting a timeout for each call.
const TICK: Duration = Duration::from_secs(1);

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
    stream: Arc<TcpStream>,
    read_deadline: Instant,
    write_timeout: Duration,
}

impl Socket {
    pub(super) fn new(
        stream: Arc<TcpStream>,
        config: Option<Arc<ServerConfig>>,
    ) -> io::Result<Socket> {
        stream.set_nonblocking(false)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(TICK))?;
        stream.set_write_timeout(Some(TICK))?;
        SockRef::from(&*stream).set_tcp_keepalive(
            &TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE),
        )?;
        let timed = Timed { stream, read_deadline: Instant::now(), write_timeout: TICK };
        Ok(Socket { plain: Buffered(BufReader::new(timed)), config, tls: None })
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
        until(Instant::now() + timed.write_timeout, || (&*timed.stream).write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Read for Timed {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        until(self.read_deadline, || (&*self.stream).read(buffer))
    }
}

fn until(deadline: Instant, mut call: impl FnMut() -> io::Result<usize>) -> io::Result<usize> {
    while Instant::now() < deadline {
        match call() {
            Err(error)
                if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
            result => return result,
        }
    }
    Err(ErrorKind::TimedOut.into())
}
