//! Observation of a server over HTTP.
//!
//! - `/live`: the process runs. A supervisor restarts it if it does not respond.
//! - `/ready`: clients are served. A load balancer sends them elsewhere otherwise: while the store
//!   recovers, has no leader it can reach, or is being stopped.
//! - `/health`: clients are served, and writes succeed. Somebody should look otherwise. A scheduler answers for
//!   the whole cluster.
//! - `/metrics` for Prometheus, `/status` as JSON.
//! - `/`: the console. `/pd/api/v1`: what a scheduler knows.

mod alarms;
mod collect;
mod console;
mod json;
mod listener;
mod placement;
mod recorder;

use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use net::tls::{Accept, Tls};
use proto::monitor::{Health, Verdict};
use tokio::net::TcpListener;

use crate::doors::{Context, Remote};
use crate::drive::{Detail, Inspection, Mode};
use listener::Bounded;

pub(crate) use recorder::record;

/// Content type of Prometheus' text format.
const OPENMETRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Maximum number of key ranges in a line of `/health`.
const RANGES_MAX: usize = 10;

/// The server, once it has recovered its data.
pub(crate) type Observed = Arc<OnceLock<Arc<Context>>>;

/// Serves requests until the server has ended.
pub(crate) async fn serve(listener: TcpListener, tls: Option<(Tls, Accept)>, observed: Observed) {
    let pages = router(observed).into_make_service_with_connect_info::<Remote>();
    if let Err(error) = axum::serve(Bounded(net::Bounded::new(listener, tls)), pages).await {
        log::error!("the status address failed"; "error" => error.to_string());
    }
}

/// Returns all pages.
pub(crate) fn router(observed: Observed) -> Router {
    let router = Router::new()
        .route("/metrics", get(metrics))
        .route("/live", get(async || answer(None)))
        .route("/ready", get(ready))
        .route("/health", get(health))
        .route("/status", get(status));
    placement::routes(console::routes(router)).with_state(observed)
}

/// Answers whether all is well, or what is not.
fn answer(problem: Option<String>) -> Response {
    match problem {
        None => (StatusCode::OK, "ok\n".to_owned()).into_response(),
        Some(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")).into_response(),
    }
}

/// Answers a request that comes before the data is recovered.
fn recovering() -> Response {
    answer(Some("the store recovers its data".to_owned()))
}

async fn metrics(State(observed): State<Observed>) -> Response {
    let Some(context) = observed.get() else { return recovering() };
    let inspection = inspect(context, Detail::Summary).await;
    match collect::text(context, inspection, placement::overview(&observed).await) {
        Ok(text) => ([(header::CONTENT_TYPE, OPENMETRICS)], text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

async fn ready(State(observed): State<Observed>) -> Response {
    let Some(context) = observed.get() else { return recovering() };
    answer(unready(context, inspect(context, Detail::Summary).await.as_ref()))
}

async fn health(State(observed): State<Observed>) -> Response {
    let Some(context) = observed.get() else { return recovering() };
    let inspection = inspect(context, Detail::Summary).await;
    let refuses = || match &inspection {
        None => context.failure(),
        Some(Inspection { status, .. }) => status
            .shortage
            .filter(|_| status.raft.leaders > 0)
            .map(|it| format!("the disk is {it}: writes that need space are refused")),
    };
    let damage = alarms::damage(context, inspection.as_ref());
    let mut problem = unready(context, inspection.as_ref()).or_else(refuses);
    // The store goes on serving what is sound, and in a cluster the rest through other stores.
    let mut concerns = Vec::from_iter(damage);
    if let (None, Some(scheduling)) = (&problem, context.scheduling.get()) {
        match scheduling.health().await {
            Ok(health) if health.verdict == Verdict::Healthy => {}
            Ok(health) if health.verdict == Verdict::Unavailable => {
                problem = Some(describe(&health))
            }
            Ok(health) => concerns.push(describe(&health)),
            Err(error) => problem = Some(format!("the cluster's health is unknown: {error}")),
        }
    }
    match problem {
        None if !concerns.is_empty() => {
            format!("ok, but {}\n", concerns.join("; ")).into_response()
        }
        problem => answer(problem),
    }
}

/// Describes a cluster that is not healthy, with the affected keys.
fn describe(health: &Health) -> String {
    let keys = [("unavailable", &health.unavailable), ("at risk", &health.at_risk)];
    let keys = keys.into_iter().filter(|(_, keys)| keys.regions > 0);
    let lines = keys.map(|(name, keys)| format!("\nkeys {name}: {}", keys.describe(RANGES_MAX)));
    lines.fold(health.summary.clone(), |text, line| text + &line)
}

/// Returns the reason why clients are not served; `None` if they are.
fn unready(context: &Context, inspection: Option<&Inspection>) -> Option<String> {
    if context.is_draining() {
        return Some("the store is being stopped".to_owned());
    }
    context.halt.reason().or_else(|| match (&context.mode, inspection) {
        (Mode::Solo, _) => None,
        (Mode::Cluster(_), Some(inspection)) => inspection.status.unready.clone(),
        (Mode::Cluster(_), None) => Some("the raft thread does not answer".to_owned()),
    })
}

async fn status(State(observed): State<Observed>) -> Response {
    let Some(context) = observed.get() else { return recovering() };
    let inspection = inspect(context, Detail::Regions).await;
    axum::Json(json::status(context, inspection.as_ref())).into_response()
}

/// Returns the status of raft; `None` for a stand-alone store, or if the raft thread does not answer.
async fn inspect(context: &Context, detail: Detail) -> Option<Inspection> {
    match &context.mode {
        Mode::Solo => None,
        Mode::Cluster(cluster) => cluster.inspect(detail).await,
    }
}
