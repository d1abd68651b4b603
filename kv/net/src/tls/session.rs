//! One encrypted connection, which notices when its other side is no longer trusted: [`Session`].

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use rustls::pki_types::{ServerName, UnixTime};
use tokio::io::{AsyncBufReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use super::certificate::{Certificate, server_name};
use super::error::Refusal;
use super::{Accept, Tls};

/// Maximum time for which the input of a refused client is discarded.
const LINGER_MAX: Duration = Duration::from_secs(1);

/// A connection after its handshake.
#[derive(Debug)]
pub(crate) struct Session {
    /// The verified certificate of the other side.
    pub(crate) certificate: Option<Certificate>,
    stream: TlsStream<TcpStream>,
    tls: Tls,
    /// Name of the other side, if that is the server.
    server: Option<ServerName<'static>>,
    /// Time of the handshake. A certificate that expires later does not end the connection.
    established: UnixTime,
    /// Value of [`Tls::reloads`] before the other side was last verified.
    verified: u64,
}

impl Session {
    pub(crate) async fn connect(
        socket: TcpStream,
        address: &str,
        tls: &Tls,
    ) -> io::Result<Session> {
        let name = server_name(address).ok_or_else(|| {
            io::Error::new(io::ErrorKind::InvalidInput, format!("{address} has no valid host"))
        })?;
        let verified = tls.reloads();
        let connector = TlsConnector::from(tls.settings().client()?);
        let stream = connector.connect(name.clone(), socket).await.map_err(Refusal::explain)?;
        Session::new(stream.into(), tls, Some(name), verified)
    }

    pub(crate) async fn accept(
        socket: TcpStream,
        tls: &Tls,
        accept: Accept,
    ) -> io::Result<Session> {
        let verified = tls.reloads();
        let acceptor = TlsAcceptor::from(tls.server_config(accept)?);
        match acceptor.accept(socket).into_fallible().await {
            Ok(stream) => Session::new(stream.into(), tls, None, verified),
            Err((error, mut socket)) => {
                // Closing with unread input resets the connection, and the client may lose the alert.
                let discard = async {
                    socket.shutdown().await?;
                    tokio::io::copy(&mut socket, &mut tokio::io::sink()).await
                };
                let _ = tokio::time::timeout(LINGER_MAX, discard).await;
                Err(Refusal::explain(error))
            }
        }
    }

    fn new(
        stream: TlsStream<TcpStream>,
        tls: &Tls,
        server: Option<ServerName<'static>>,
        verified: u64,
    ) -> io::Result<Session> {
        let leaf = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let certificate = leaf.map(Certificate::parse).transpose().map_err(io::Error::other)?;
        let (tls, established) = (tls.clone(), UnixTime::now());
        Ok(Session { certificate, stream, tls, server, established, verified })
    }

    pub(crate) async fn peek(&mut self) -> io::Result<Option<u8>> {
        Ok(self.stream.fill_buf().await.map_err(Refusal::explain)?.first().copied())
    }

    /// Polls an operation on the stream, if the other side is still trusted.
    pub(crate) fn poll<T>(
        &mut self,
        operation: impl FnOnce(Pin<&mut TlsStream<TcpStream>>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let reloads = self.tls.reloads();
        if reloads != self.verified {
            let chain = self.stream.get_ref().1.peer_certificates().unwrap_or_default();
            let verdict = self.tls.settings().verify(chain, self.server.as_ref(), self.established);
            verdict.map_err(Refusal)?;
            self.verified = reloads;
        }
        operation(Pin::new(&mut self.stream)).map_err(Refusal::explain)
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        // Best effort: OpenSSL reports an end without this alert as an error.
        let mut cx = Context::from_waker(Waker::noop());
        let _ = Pin::new(&mut self.stream).poll_shutdown(&mut cx);
    }
}
