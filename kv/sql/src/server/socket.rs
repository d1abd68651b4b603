//! A blocking TCP stream with deadlines: [`Socket`].

use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::{Duration, Instant};

use socket2::{SockRef, TcpKeepalive};

use crate::mysql::Transport;

/// Interval at which a blocked call checks its deadline. It saves setting a timeout for each call.
const TICK: Duration = Duration::from_secs(1);

/// Silence after which a client is probed. One that has vanished must not hold its locks for hours.
const KEEPALIVE: Duration = Duration::from_secs(10);

pub(super) struct Socket(BufReader<Timed>);

struct Timed {
    stream: Arc<TcpStream>,
    read_deadline: Instant,
    write_timeout: Duration,
}

impl Socket {
    pub(super) fn new(stream: Arc<TcpStream>) -> io::Result<Socket> {
        stream.set_nonblocking(false)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(TICK))?;
        stream.set_write_timeout(Some(TICK))?;
        SockRef::from(&*stream).set_tcp_keepalive(
            &TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE),
        )?;
        Ok(Socket(BufReader::new(Timed {
            stream,
            read_deadline: Instant::now(),
            write_timeout: TICK,
        })))
    }
}

impl Transport for Socket {
    fn set_timeouts(&mut self, request: Duration, write: Duration) {
        let timed = self.0.get_mut();
        (timed.read_deadline, timed.write_timeout) = (Instant::now() + request, write);
    }
}

impl Read for Socket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl Write for Socket {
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
