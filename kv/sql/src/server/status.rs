//! The HTTP pages for monitoring: `/status`, `/ready` and `/metrics`.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use axum::routing::get;
use axum::{Json, Router};
use serde_json::json;
use tokio::net::TcpListener;

use crate::instance::Instance;
use crate::session::VERSION;

/// A listener with limits on the number of its connections and on their idle time.
struct Bounded(net::Bounded);

impl axum::serve::Listener for Bounded {
    type Io = net::Timed;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (net::Timed, SocketAddr) {
        self.0.accept(|_| true).await
    }

    fn local_addr(&self) -> std::io::Result<SocketAddr> {
        self.0.local_addr()
    }
}

pub(super) async fn serve(listener: TcpListener, instance: Arc<Instance>) -> std::io::Result<()> {
    let router = Router::new()
        .route("/status", get(status))
        .route("/ready", get(ready))
        .route("/metrics", get(metrics));
    axum::serve(Bounded(net::Bounded::new(listener, None)), router.with_state(instance)).await
}

async fn status(State(instance): State<Arc<Instance>>) -> impl IntoResponse {
    Json(json!({
        "version": VERSION,
        "connections": instance.metrics.connections.get(),
        "schema_version": instance.store.cached_catalog().version,
        "uptime_seconds": instance.started.elapsed().as_secs(),
    }))
}

/// Tells a load balancer whether this server takes connections, and can read from the cluster.
async fn ready(State(instance): State<Arc<Instance>>) -> impl IntoResponse {
    let is_ready = instance.stopping.check().is_ok() && instance.store.probe().await.is_ok();
    if is_ready {
        (StatusCode::OK, "ready\n")
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, "not ready\n")
    }
}

async fn metrics(State(instance): State<Arc<Instance>>) -> impl IntoResponse {
    (
        [(CONTENT_TYPE, "application/openmetrics-text; version=1.0.0; charset=utf-8")],
        instance.metrics.encode(&instance.store),
    )
}
