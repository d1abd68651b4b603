//! TLS at the doors: the handshake, the answer to clients that try without, and requests that only a store
//! may make.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use net::tls::{Certificate, Role, is_handshake};
use proto::peer::StoreId;
use proto::scheduler::Request as SchedulerRequest;
use proto::{Error, ErrorCode, Message, Request};
use tokio::net::TcpStream;

use crate::doors::connection::{Connection, Door};
use crate::doors::context::Context;
use crate::doors::grpc;
use crate::doors::socket::Socket;
use crate::doors::stream::Stream;

/// Maximum time for a handshake.
const HANDSHAKE_MAX: Duration = Duration::from_secs(10);

/// Answer to a client without TLS.
const TLS_ONLY: &str = "this server speaks TLS only";

/// Performs the handshake of a new connection, if the server speaks TLS.
pub(super) async fn accept(
    socket: TcpStream,
    connection: &Arc<Connection>,
    context: &Arc<Context>,
) -> io::Result<net::Stream> {
    let Some((tls, accept)) = context.config.tls.door(connection.door.protocols()) else {
        return Ok(socket.into());
    };
    let handshake = async {
        let mut first = [0];
        if socket.peek(&mut first).await? == 0 || is_handshake(first[0]) {
            return net::Stream::accept(socket, &tls, accept).await;
        }
        let socket = Socket::Direct(socket.into());
        let mut stream = Stream::new(socket, Arc::clone(connection), Arc::clone(context));
        stream.finish(&mut tls_only(connection.door, first[0])).await?;
        Err(io::Error::other(TLS_ONLY))
    };
    let accepted = tokio::time::timeout(HANDSHAKE_MAX, handshake).await;
    accepted.unwrap_or_else(|elapsed| Err(elapsed.into())).inspect_err(|_| {
        context.metrics.rejected.tls.inc();
    })
}

/// Returns the answer to a client without TLS, in the protocol that begins with `first`.
fn tls_only(door: Door, first: u8) -> BytesMut {
    let text = match door {
        Door::Resp => format!("-ERR {TLS_ONLY}\r\n"),
        Door::Native if grpc::is_http(first) => {
            format!("HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n{TLS_ONLY}\n")
        }
        Door::Native => {
            let error =
                Error::reject(ErrorCode::InvalidRequest, format!("{TLS_ONLY}: see --tls-ca"));
            let mut out = BytesMut::new();
            Message::Error(error).encode(0, usize::MAX, &mut out).expect("a short text fits");
            return out;
        }
    };
    text.as_str().into()
}

/// Returns the refusal of a registration or heartbeat whose caller has not proved to be that store.
pub(super) fn refuse_impostor(
    message: &Message,
    caller: Option<&Certificate>,
    context: &Context,
) -> Option<Message> {
    let Message::Request(Request::Scheduler(request)) = message else { return None };
    let (store, address) = match request {
        SchedulerRequest::Register(it) => (it.store, Some(it.addresses.peer.as_str())),
        SchedulerRequest::Heartbeat(it) => (it.store, None),
        _ => return None,
    };
    refuse_other_store(store, address, caller, context)
}

/// Returns a refusal unless the caller has proved to be `store`, at `address` if there is one.
pub(super) fn refuse_other_store(
    store: StoreId,
    address: Option<&str>,
    caller: Option<&Certificate>,
    context: &Context,
) -> Option<Message> {
    // If the authority states no roles, stores have none either.
    let role = context.config.tls.opened()?.certificate()?.role.map(|_| Role::Store);
    let check = || -> Result<(), String> {
        let caller = caller.ok_or("a store needs a certificate")?;
        if store.0 == 0 && caller.id.is_some() {
            return Err("a new store has no number yet: issue its certificate without --id".into());
        }
        caller.check_identity(role, store.0)?;
        address.map_or(Ok(()), |address| caller.check_address(address))
    };
    let reason = check().err()?;
    context.metrics.rejected.tls.inc();
    Some(Message::Error(Error::reject(ErrorCode::InvalidRequest, reason)))
}
