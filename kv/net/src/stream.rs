//! A TCP connection, with or without TLS: [`Stream`].

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

use crate::tls::{Accept, Certificate, Session, Tls};

/// A TCP connection, with or without TLS.
///
/// Writes must be flushed. An end without TLS's closing alert, which many clients omit, reads as the end of
/// the stream: a protocol on it must delimit its messages. Nothing here has a timeout.
#[derive(Debug)]
pub struct Stream(Inner);

#[derive(Debug)]
enum Inner {
    Plain(TcpStream),
    Tls(Box<Session>),
}

impl Stream {
    /// Connects to `HOST:PORT`, with Nagle's delay off. With `tls` the server must prove that host.
    ///
    /// # Errors
    /// Those of the network, and a [`Refusal`](crate::tls::Refusal). If the server refuses the certificate of
    /// this side, the first read fails instead.
    pub async fn connect(address: &str, tls: Option<&Tls>) -> io::Result<Stream> {
        let socket = TcpStream::connect(address).await?;
        socket.set_nodelay(true)?;
        let Some(tls) = tls else { return Ok(socket.into()) };
        // A handshake has kilobytes of state, for which the tasks of plain connections need no room.
        let session = Box::pin(Session::connect(socket, address, tls)).await?;
        Ok(Stream(Inner::Tls(Box::new(session))))
    }

    /// Performs the server's side of a handshake.
    ///
    /// # Errors
    /// Those of the network, and a [`Refusal`](crate::tls::Refusal).
    pub async fn accept(socket: TcpStream, tls: &Tls, accept: Accept) -> io::Result<Stream> {
        let session = Box::pin(Session::accept(socket, tls, accept)).await?;
        Ok(Stream(Inner::Tls(Box::new(session))))
    }

    /// Returns the verified certificate of the other side, if it has presented one.
    #[must_use]
    pub fn certificate(&self) -> Option<&Certificate> {
        match &self.0 {
            Inner::Plain(_) => None,
            Inner::Tls(session) => session.certificate.as_ref(),
        }
    }

    /// Returns the socket of a stream without TLS.
    ///
    /// # Errors
    /// The stream itself, if it has TLS.
    pub fn into_plain(self) -> Result<TcpStream, Stream> {
        match self.0 {
            Inner::Plain(socket) => Ok(socket),
            tls @ Inner::Tls(_) => Err(Stream(tls)),
        }
    }

    /// Waits for the next byte, and leaves it to be read; `None` at the end of the stream.
    ///
    /// # Errors
    /// Those of a read.
    pub async fn peek(&mut self) -> io::Result<Option<u8>> {
        match &mut self.0 {
            Inner::Plain(socket) => {
                let mut first = [0];
                Ok((socket.peek(&mut first).await? > 0).then_some(first[0]))
            }
            Inner::Tls(session) => session.peek().await,
        }
    }
}

impl From<TcpStream> for Stream {
    fn from(socket: TcpStream) -> Stream {
        Stream(Inner::Plain(socket))
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match &mut self.0 {
            Inner::Plain(socket) => Pin::new(socket).poll_read(cx, buf),
            Inner::Tls(session) => match session.poll(|it| it.poll_read(cx, buf)) {
                Poll::Ready(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => {
                    Poll::Ready(Ok(()))
                }
                other => other,
            },
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        match &mut self.0 {
            Inner::Plain(socket) => Pin::new(socket).poll_write(cx, buf),
            Inner::Tls(session) => session.poll(|it| it.poll_write(cx, buf)),
        }
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match &mut self.0 {
            Inner::Plain(socket) => Pin::new(socket).poll_write_vectored(cx, bufs),
            Inner::Tls(session) => session.poll(|it| it.poll_write_vectored(cx, bufs)),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.0 {
            Inner::Plain(socket) => Pin::new(socket).poll_flush(cx),
            Inner::Tls(session) => session.poll(|it| it.poll_flush(cx)),
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.0 {
            Inner::Plain(socket) => Pin::new(socket).poll_shutdown(cx),
            Inner::Tls(session) => session.poll(|it| it.poll_shutdown(cx)),
        }
    }
}
