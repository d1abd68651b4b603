//! Connections of an HTTP port for monitoring, with limits: [`Bounded`].

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;
use tokio::time::{Instant, Sleep, sleep, timeout};

use crate::stream::Stream;
use crate::tls::{Accept, Tls};

/// Maximum number of connections; more get [`REFUSAL`].
const CONNECTIONS_MAX: usize = 64;

/// Maximum number of connections that are being refused; more are closed at once.
const REFUSALS_MAX: usize = 16;

/// Time that a refused client gets for its handshake, and to read the answer.
const REFUSAL_TIME: Duration = Duration::from_secs(1);

const REFUSAL: &[u8] =
    b"HTTP/1.1 503 Service Unavailable\r\nretry-after: 1\r\nconnection: close\r\n\
    content-length: 21\r\n\r\ntoo many connections\n";

/// Time without a byte in either direction after which a connection is closed.
const IDLE: Duration = Duration::from_secs(10);

/// Delay after a failed accept.
const PAUSE: Duration = Duration::from_millis(100);

/// A listener that bounds the number of its connections, and the time that each is idle.
#[derive(Debug)]
pub struct Bounded {
    listener: TcpListener,
    places: Arc<Semaphore>,
    refusals: Arc<Semaphore>,
    tls: Option<(Tls, Accept)>,
    /// Connections before the end of their handshake, which must not delay others.
    opening: JoinSet<io::Result<(Timed, SocketAddr)>>,
}

impl Bounded {
    /// Wraps a listener. With certificates, its connections speak TLS.
    #[must_use]
    pub fn new(listener: TcpListener, tls: Option<(Tls, Accept)>) -> Bounded {
        let [places, refusals] =
            [CONNECTIONS_MAX, REFUSALS_MAX].map(|it| Arc::new(Semaphore::new(it)));
        Bounded { listener, places, refusals, tls, opening: JoinSet::new() }
    }

    /// Returns the next connection. One that `admits` refuses is closed at once.
    pub async fn accept(&mut self, admits: impl Fn(&TcpStream) -> bool) -> (Timed, SocketAddr) {
        loop {
            let accepted = tokio::select! {
                biased;
                Some(opened) = self.opening.join_next() => match opened {
                    Ok(Ok(connection)) => return connection,
                    _ => continue,
                },
                accepted = self.listener.accept() => accepted,
            };
            match accepted {
                Ok((socket, from)) if admits(&socket) => self.open(socket, from),
                Ok(_) => {}
                Err(error) => {
                    log::warn!("cannot take a connection"; "error" => error.to_string());
                    sleep(PAUSE).await;
                }
            }
        }
    }

    /// Returns the address at which it listens.
    ///
    /// # Errors
    /// Those of the system.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// Starts the handshake of a connection, or its refusal.
    fn open(&mut self, socket: TcpStream, from: SocketAddr) {
        let tls = self.tls.clone();
        let handshake = async move {
            match tls {
                Some((tls, accept)) => Stream::accept(socket, &tls, accept).await,
                None => Ok(socket.into()),
            }
        };
        if let Ok(place) = Arc::clone(&self.places).try_acquire_owned() {
            self.opening.spawn(async move {
                let socket = timeout(IDLE, handshake).await??;
                Ok((Timed { socket, idle: Box::pin(sleep(IDLE)), _place: place }, from))
            });
        } else if let Ok(place) = Arc::clone(&self.refusals).try_acquire_owned() {
            tokio::spawn(timeout(REFUSAL_TIME, async move {
                let (_place, mut socket) = (place, handshake.await?);
                socket.write_all(REFUSAL).await?;
                socket.shutdown().await?;
                // Closing with an unread request would reset the connection, and discard the answer.
                tokio::io::copy(&mut socket, &mut tokio::io::sink()).await
            }));
        }
    }
}

/// A connection that fails once it is idle for too long.
#[derive(Debug)]
pub struct Timed {
    socket: Stream,
    idle: Pin<Box<Sleep>>,
    _place: OwnedSemaphorePermit,
}

impl Timed {
    /// Passes progress on, and fails if there was none for too long.
    fn limit<T>(&mut self, cx: &mut Context<'_>, done: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if done.is_ready() {
            self.idle.as_mut().reset(Instant::now() + IDLE);
            return done;
        }
        ready!(self.idle.as_mut().poll(cx));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl AsyncRead for Timed {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let done = Pin::new(&mut self.socket).poll_read(cx, buf);
        self.limit(cx, done)
    }
}

impl AsyncWrite for Timed {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        let done = Pin::new(&mut self.socket).poll_write(cx, buf);
        self.limit(cx, done)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // A flush without anything to write is no progress.
        match Pin::new(&mut self.socket).poll_flush(cx) {
            Poll::Pending => self.limit(cx, Poll::Pending),
            done => done,
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let done = Pin::new(&mut self.socket).poll_shutdown(cx);
        self.limit(cx, done)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;

    use super::*;

    #[tokio::test]
    async fn a_connection_beyond_the_limit_is_told_so_and_an_idle_one_fails() {
        let mut listener = Bounded::new(TcpListener::bind("127.0.0.1:0").await.unwrap(), None);
        let (address, mut open) = (listener.local_addr().unwrap(), Vec::new());
        for _ in 0..CONNECTIONS_MAX {
            open.push((
                TcpStream::connect(address).await.unwrap(),
                listener.accept(|_| true).await.0,
            ));
        }
        let (mut refused, mut answer) = (TcpStream::connect(address).await.unwrap(), String::new());
        refused.write_all(b"GET / HTTP/1.1\r\n\r\n").await.unwrap();
        tokio::select! {
            _ = listener.accept(|_| true) => panic!("it is beyond the limit"),
            read = refused.read_to_string(&mut answer) => drop(read.unwrap()),
        }
        assert!(
            answer.starts_with("HTTP/1.1 503")
                && answer.ends_with("\r\n\r\ntoo many connections\n"),
            "{answer}"
        );

        tokio::time::pause();
        assert_eq!(open[0].1.read_u8().await.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }
}
