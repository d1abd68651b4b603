//! Connections of the status address, with limits: [`Bounded`].

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::extract::connect_info::Connected;
use axum::serve::IncomingStream;
use net::Stream;
use net::tls::{Accept, Tls};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;
use tokio::time::{Instant, Sleep, sleep, timeout};

use crate::descriptors::{self, Peer};
use crate::doors::Remote;

/// Maximum number of connections; more are closed at once.
const CONNECTIONS_MAX: usize = 64;

/// Time without a byte in either direction after which a connection is closed.
const IDLE: Duration = Duration::from_secs(10);

/// Delay after a failed accept.
const PAUSE: Duration = Duration::from_millis(100);

/// A listener that bounds the number of its connections, and the time that each is idle.
#[derive(Debug)]
pub(super) struct Bounded {
    listener: TcpListener,
    places: Arc<Semaphore>,
    tls: Option<(Tls, Accept)>,
    /// Connections before the end of their handshake, which must not delay others.
    opening: JoinSet<io::Result<(Timed, SocketAddr)>>,
}

impl Bounded {
    pub(super) fn new(listener: TcpListener, tls: Option<(Tls, Accept)>) -> Bounded {
        let places = Arc::new(Semaphore::new(CONNECTIONS_MAX));
        Bounded { listener, places, tls, opening: JoinSet::new() }
    }

    /// Starts the handshake of a connection, if there is room for it.
    fn open(&mut self, socket: TcpStream, from: SocketAddr) {
        let Ok(place) = Arc::clone(&self.places).try_acquire_owned() else { return };
        let tls = self.tls.clone();
        self.opening.spawn(async move {
            let socket = match tls {
                Some((tls, accept)) => {
                    timeout(IDLE, Stream::accept(socket, &tls, accept)).await??
                }
                None => socket.into(),
            };
            Ok((Timed { socket, idle: Box::pin(sleep(IDLE)), _place: place }, from))
        });
    }
}

impl axum::serve::Listener for Bounded {
    type Io = Timed;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Timed, SocketAddr) {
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
                Ok((socket, from)) if descriptors::leaves_enough(&socket, Peer::Client) => {
                    self.open(socket, from);
                }
                Ok(_) => {}
                Err(error) => {
                    log::warn!("cannot take a connection"; "error" => error.to_string());
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

impl Connected<IncomingStream<'_, Bounded>> for Remote {
    fn connect_info(stream: IncomingStream<'_, Bounded>) -> Remote {
        Remote(stream.remote_addr().ip())
    }
}

/// A connection that fails once it is idle for too long.
#[derive(Debug)]
pub(super) struct Timed {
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
