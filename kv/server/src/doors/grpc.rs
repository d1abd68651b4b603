//! The protocol of TiKV and PD over gRPC, so that their clients work unchanged.
//!
//! It is spoken at the native address: a client of HTTP begins with a letter, which is no length of a frame. A store
//! serves `tikvpb.Tikv` and a scheduler `pdpb.PD`; at the paths of its status page it answers here, too.
//!
//! - [`methods`]: the methods of a store. [`raw`], [`txn`], [`split`]: their requests. [`store`]: their execution.
//! - [`placement`]: the methods of a scheduler.
//! - [`health`]: health checks of both. [`intake`]: the limit of messages that have begun to arrive.
//! - [`auth`]: the user of a connection.
//! - [`keys`]: keys and regions as each kind of client writes them. [`refusal`], [`responses`]: errors.
//!
//! `proto/tikv` has the messages, and `make grpc` makes the crate [`grpc`] from them.

mod auth;
mod health;
mod intake;
mod keys;
mod methods;
mod placement;
mod raw;
mod refusal;
mod responses;
mod split;
mod store;
mod txn;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::extract::ConnectInfo;
use axum::response::Response;
use futures_util::{FutureExt, TryFutureExt, future};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::{Request, header};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use tonic::codegen::Service;
use tonic::service::Routes;
use tonic::{Code, Status};

use crate::doors::connection::Connection;
use crate::doors::console::Remote;
use crate::doors::context::Context;
use crate::service::Mailbox;
use auth::Authentication;
use grpc::etcdserverpb::cluster_server::ClusterServer;
use grpc::etcdserverpb::kv_server::KvServer;
use grpc::health::health_server::HealthServer;
use grpc::keyspacepb::keyspace_server::KeyspaceServer;
use grpc::meta_storagepb::meta_storage_server::MetaStorageServer;
use grpc::pdpb::pd_server::PdServer;
use grpc::tikvpb::tikv_server::TikvServer;
use health::Checks;
use placement::Placement;
use store::Store;

/// Whether a connection that begins with this byte speaks HTTP.
pub(super) fn is_http(first: u8) -> bool {
    first.is_ascii_uppercase()
}

/// Serves one connection until it ends.
pub(super) async fn serve(
    socket: net::Stream,
    connection: &Arc<Connection>,
    context: &Arc<Context>,
    mailbox: &Arc<Mailbox>,
    pages: axum::Router,
) -> io::Result<()> {
    let requests_max = context.config.max_request_size.bytes();
    let activity = Activity::new(connection, context);
    let caller = Arc::clone(&activity);
    let grpc = match context.scheduling.get() {
        Some(_) => {
            let placement = Placement::new(Arc::clone(context), activity);
            let placement = Arc::new(placement);
            Routes::new(PdServer::from_arc(Arc::clone(&placement)))
                .add_service(KvServer::from_arc(Arc::clone(&placement)))
                .add_service(ClusterServer::from_arc(Arc::clone(&placement)))
                .add_service(MetaStorageServer::from_arc(Arc::clone(&placement)))
                .add_service(KeyspaceServer::from_arc(placement))
        }
        None => {
            let store = Store::new(Arc::clone(context), activity, Arc::clone(mailbox));
            Routes::new(TikvServer::new(store).max_decoding_message_size(requests_max))
        }
    };
    let grpc = grpc.add_service(HealthServer::new(Checks::new(pages.clone())));
    let grpc = grpc.prepare().into_axum_router();
    let limits = Arc::clone(context);
    let service = service_fn(move |mut request: Request<Incoming>| {
        if let Err(status) = caller.auth.check(&request, &caller.context, &caller.connection) {
            return future::ok(auth::refusal(status, is_grpc(&request))).left_future();
        }
        let method = request.uri().clone();
        if !is_grpc(&request) {
            request.extensions_mut().insert(ConnectInfo(Remote(caller.connection.peer.ip())));
        }
        let response = match is_grpc(&request) {
            true => grpc.clone().call(request.map(|body| intake::limited(body, &limits))),
            false => pages.clone().call(request),
        };
        response.map_ok(move |response| name_absent(response, method.path())).right_future()
    });
    let mut server = auto::Builder::new(TokioExecutor::new());
    let streams_max = u32::try_from(context.config.max_connection_inflight).unwrap_or(u32::MAX);
    server.http2().max_concurrent_streams(streams_max);
    server.serve_connection(TokioIo::new(socket), service).await.map_err(io::Error::other)
}

/// Adds the name of the method to a bare `UNIMPLEMENTED`.
fn name_absent(response: Response, method: &str) -> Response {
    match Status::from_header_map(response.headers()) {
        Some(status) if status.code() == Code::Unimplemented && status.message().is_empty() => {
            Status::unimplemented(format!("tinykv does not implement {method}")).into_http()
        }
        _ => response,
    }
}

pub(super) fn is_grpc(request: &Request<Incoming>) -> bool {
    let kind = request.headers().get(header::CONTENT_TYPE);
    kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"))
}

/// Counter of a connection's requests in flight: the connection is idle once all are answered.
pub(super) struct Activity {
    connection: Arc<Connection>,
    context: Arc<Context>,
    auth: Authentication,
    /// Number of [`InFlight`] that exist.
    requests: AtomicUsize,
}

/// Guard of a request in flight.
pub(super) struct InFlight(Arc<Activity>);

impl Activity {
    fn new(connection: &Arc<Connection>, context: &Arc<Context>) -> Arc<Activity> {
        let (connection, context) = (Arc::clone(connection), Arc::clone(context));
        Arc::new(Activity {
            connection,
            context,
            auth: Authentication::default(),
            requests: AtomicUsize::new(0),
        })
    }

    fn begin(self: &Arc<Activity>) -> InFlight {
        self.requests.fetch_add(1, Ordering::Relaxed);
        self.connection.begin();
        InFlight(Arc::clone(self))
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        if self.0.requests.fetch_sub(1, Ordering::Relaxed) == 1 {
            self.0.connection.finish(self.0.context.now());
        }
    }
}
