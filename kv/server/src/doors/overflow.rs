//! Refusal of connections beyond the limit, each in the protocol that its client speaks: [`Overflow`].

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use proto::{Error, ErrorCode, Message};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tonic::Status;

use super::connection::Door;
use super::context::Context;
use super::grpc;

/// Maximum number of connections that are being refused. Others get a plain answer at once.
const REFUSALS_MAX: usize = 16;

/// Time that a refused client gets for its handshake, its request and the answer.
const REFUSAL_TIME: Duration = Duration::from_secs(1);

const REASON: &str = "the server has as many connections as it takes, try again later";

/// The refusals in progress at one listener.
#[derive(Debug)]
pub(super) struct Overflow {
    door: Door,
    places: Arc<Semaphore>,
}

impl Overflow {
    pub(super) fn new(door: Door) -> Overflow {
        Overflow { door, places: Arc::new(Semaphore::new(REFUSALS_MAX)) }
    }

    /// Refuses a connection in the background.
    pub(super) fn refuse(&self, socket: TcpStream, context: &Arc<Context>) {
        let Ok(place) = Arc::clone(&self.places).try_acquire_owned() else {
            return self.refuse_at_once(&socket);
        };
        let refusal = converse(self.door, socket, Arc::clone(context));
        tokio::spawn(async move { drop((timeout(REFUSAL_TIME, refusal).await, place)) });
    }

    /// Refuses a connection without waiting for its client, for when its descriptor cannot be spared.
    pub(super) fn refuse_at_once(&self, socket: &TcpStream) {
        // Best effort: the connection is closed anyway.
        let _ = socket2::SockRef::from(socket).send(&plain(self.door));
    }
}

async fn converse(door: Door, socket: TcpStream, context: Arc<Context>) -> io::Result<()> {
    let mut socket = match context.config.tls.door(door.protocols()) {
        Some((tls, accept)) => net::Stream::accept(socket, &tls, accept).await?,
        None => socket.into(),
    };
    if door == Door::Native && socket.peek().await?.is_some_and(grpc::is_http) {
        let service = service_fn(|request| async move { Ok::<_, !>(http(&request)) });
        let mut server = auto::Builder::new(TokioExecutor::new());
        server.http1().keep_alive(false);
        return server
            .serve_connection(TokioIo::new(socket), service)
            .await
            .map_err(io::Error::other);
    }
    socket.write_all(&plain(door)).await?;
    socket.shutdown().await?;
    // Closing with an unread request would reset the connection, and discard the answer.
    tokio::io::copy(&mut socket, &mut tokio::io::sink()).await.map(drop)
}

fn http(request: &Request<Incoming>) -> Response<String> {
    if grpc::is_grpc(request) {
        return Status::unavailable(REASON).into_http();
    }
    let mut response = Response::new(format!("{REASON}\n"));
    *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
    response
}

/// Returns the refusal in the main protocol of a door.
fn plain(door: Door) -> BytesMut {
    let mut out = BytesMut::new();
    match door {
        Door::Resp => out.extend_from_slice(b"-ERR max number of clients reached\r\n"),
        Door::Native => {
            let error = Error::retry(ErrorCode::ServerIsBusy, 1000, REASON);
            Message::Error(error).encode(0, usize::MAX, &mut out).expect("a short text fits");
        }
    }
    out
}
