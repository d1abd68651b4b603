//! The scheduler over HTTP: JSON at the paths of PD, for programs and for its page.

use std::collections::BTreeMap;

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response as HttpResponse};
use axum::routing::get;
use axum::{Json, Router};
use bytes::Bytes;
use node::RequestError;
use proto::monitor::{Health, Query, Report};
use proto::peer::{Region, RegionId, StoreId};
use proto::region::readable_bound;
use proto::scheduler::{OperatorInfo, RegionReport, Request, Response, StoreInfo, StoreState};
use serde_json::{Value, json};

use super::Observed;
use super::collect::Overview;
use crate::scheduling::Member;

/// Maximum number of regions in an answer.
const REGIONS_MAX: u32 = 10_000;

/// Adds the paths to a router.
pub(super) fn routes(router: Router<Observed>) -> Router<Observed> {
    router
        .route("/pd/api/v1/status", get(status))
        .route("/pd/api/v1/members", get(members))
        .route("/pd/api/v1/leader", get(leader))
        .route("/pd/api/v1/stores", get(stores))
        .route("/pd/api/v1/store/{id}", get(store))
        .route("/pd/api/v1/regions", get(regions))
        .route("/pd/api/v1/region/id/{id}", get(region))
        .route("/pd/api/v1/operators", get(operators))
        .route("/pd/api/v1/config", get(config))
        .route("/pd/api/v1/health", get(health))
        .route(
            "/pd/api/v1/version",
            get(async || Json(json!({ "version": env!("CARGO_PKG_VERSION") }))),
        )
}

/// Answers with the reason why there is no other answer.
struct Refusal(StatusCode, String);

impl IntoResponse for Refusal {
    fn into_response(self) -> HttpResponse {
        (self.0, Json(json!({ "error": self.1 }))).into_response()
    }
}

type Answer = Result<Json<Value>, Refusal>;

/// Asks the scheduler that leads.
async fn ask(observed: &Observed, request: Request) -> Result<Response, Refusal> {
    let starting = || Refusal(StatusCode::SERVICE_UNAVAILABLE, "it is starting".to_owned());
    let context = observed.get().ok_or_else(starting)?;
    let no_scheduler =
        || Refusal(StatusCode::NOT_FOUND, "this server is a store, and no scheduler".to_owned());
    let scheduling = context.scheduling.get().ok_or_else(no_scheduler)?;
    scheduling.ask_leader(&context.service, request).await.map_err(|error| match &error {
        RequestError::Refused(reason) => Refusal(StatusCode::BAD_REQUEST, reason.clone()),
        _ => Refusal(StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
    })
}

/// An answer to another request: a defect.
fn mismatch() -> Refusal {
    Refusal(StatusCode::INTERNAL_SERVER_ERROR, "the scheduler answered another request".to_owned())
}

async fn status(State(observed): State<Observed>) -> Answer {
    match ask(&observed, Request::Status).await? {
        Response::Status(status) => Ok(Json(json!({
            "cluster_id": status.cluster,
            "generation": status.generation,
            "regions": status.regions,
            "operators": status.operators,
            "missing_peers": status.missing_peers,
            "extra_peers": status.extra_peers,
            "down_peers": status.down_peers,
            "pending_peers": status.pending_peers,
            "is_planning": status.is_planning,
            "uncovered": status.uncovered.len(),
        }))),
        _ => Err(mismatch()),
    }
}

async fn members(State(observed): State<Observed>) -> Answer {
    // It is answered once there is a leader.
    ask(&observed, Request::Status).await?;
    let members = observed.get().ok_or_else(mismatch)?.schedulers().await;
    let row =
        |it: &Member| json!({ "name": it.name(), "member_id": it.id, "client_urls": [it.url] });
    let leader = members.iter().find(|it| it.is_leader).map(row);
    Ok(Json(json!({ "members": members.iter().map(row).collect::<Value>(), "leader": leader })))
}

async fn leader(observed: State<Observed>) -> Answer {
    Ok(Json(members(observed).await?["leader"].take()))
}

async fn all_stores(observed: &Observed) -> Result<Vec<StoreInfo>, Refusal> {
    match ask(observed, Request::Stores).await? {
        Response::Stores(stores) => Ok(stores),
        _ => Err(mismatch()),
    }
}

/// Returns what the metrics tell of the cluster; `None` unless this process is the scheduler that leads.
pub(super) async fn overview(observed: &Observed) -> Option<Overview> {
    let context = observed.get()?;
    let scheduling = context.scheduling.get()?;
    let own = scheduling.ask(&context.service, Request::Status).await;
    let Ok(Response::Status(status)) = own else { return None };
    let (stores, health) = (all_stores(observed).await.ok()?, scheduling.health().await.ok()?);
    Some(Overview { status, stores, health })
}

async fn stores(State(observed): State<Observed>) -> Answer {
    let stores = all_stores(&observed).await?;
    let rows: Vec<Value> = stores.iter().map(store_json).collect();
    Ok(Json(json!({ "count": rows.len(), "stores": rows })))
}

async fn store(State(observed): State<Observed>, Path(id): Path<u64>) -> Answer {
    let stores = all_stores(&observed).await?;
    let found = stores.iter().find(|it| it.store == StoreId(id));
    let missing = || Refusal(StatusCode::NOT_FOUND, format!("there is no store {id}"));
    found.map(|store| Json(store_json(store))).ok_or_else(missing)
}

fn store_json(store: &StoreInfo) -> Value {
    let state = match store.state {
        StoreState::Up => "Up",
        StoreState::Disconnected => "Disconnected",
        StoreState::Down => "Down",
        StoreState::Offline => "Offline",
        StoreState::Tombstone => "Tombstone",
    };
    let labels = store.labels.iter().map(|(key, value)| json!({ "key": key, "value": value }));
    json!({
        "store": {
            "id": store.store.0,
            "address": store.addresses.native,
            "peer_address": store.addresses.peer,
            "resp_address": store.addresses.resp,
            "status_address": store.addresses.status,
            "labels": labels.collect::<Vec<_>>(),
            "state_name": state,
        },
        "status": {
            "capacity": store.disk_bytes,
            "available": store.free_bytes,
            "is_short": store.is_short,
            "leader_count": store.leaders,
            "leader_size": store.leader_bytes,
            "region_count": store.regions,
            "region_size": store.region_bytes,
            "pending_peer_count": store.pending,
            "evicts_leaders": store.evicts_leaders,
            "silent_ms": store.silent_ms,
        },
    })
}

async fn regions(State(observed): State<Observed>) -> Answer {
    let request = Request::Regions { start: Bytes::new(), limit: REGIONS_MAX };
    match ask(&observed, request).await? {
        Response::Regions(found) => {
            let health = cluster_health(&observed).await;
            let rows: Vec<Value> =
                found.regions.iter().map(|it| region_json(it, &health)).collect();
            let last = found.regions.last().map(|last| &last.region.end);
            let is_all = last.is_none_or(Bytes::is_empty);
            Ok(Json(json!({ "count": rows.len(), "is_all": is_all, "regions": rows })))
        }
        _ => Err(mismatch()),
    }
}

async fn region(State(observed): State<Observed>, Path(id): Path<u64>) -> Answer {
    let missing = || Refusal(StatusCode::NOT_FOUND, format!("there is no region {id}"));
    match ask(&observed, Request::Region { region: RegionId(id) }).await? {
        Response::Regions(found) => {
            let health = cluster_health(&observed).await;
            found.regions.first().map(|it| Json(region_json(it, &health))).ok_or_else(missing)
        }
        _ => Err(mismatch()),
    }
}

/// Sends a query to the scheduler that leads; `None` if that fails, as it does at an earlier release.
async fn query(observed: &Observed, query: Query) -> Option<Report> {
    observed.get()?.scheduling.get()?.query_leader(query).await.ok()
}

async fn cluster_health(observed: &Observed) -> Health {
    match query(observed, Query::Health).await {
        Some(Report::Health(health)) => *health,
        _ => Health::default(),
    }
}

fn region_json(report: &RegionReport, health: &Health) -> Value {
    let peer = |peer: &proto::peer::Peer| json!({ "id": peer.id.0, "store_id": peer.store.0, "is_learner": peer.learner });
    let region: &Region = &report.region;
    let escape = |bound| readable_bound(bound).escape_ascii().to_string();
    json!({
        "id": region.id.0,
        "start_key": escape(&region.start),
        "end_key": escape(&region.end),
        "epoch": { "conf_ver": region.epoch.conf_ver, "version": region.epoch.version },
        "peers": region.peers.iter().map(peer).collect::<Vec<_>>(),
        "leader": peer(&report.leader),
        "is_unavailable": health.unavailable.contains(&region.start),
        "is_at_risk": health.at_risk.contains(&region.start),
        "pending_peers": report.pending.iter().map(peer).collect::<Vec<_>>(),
        "approximate_size": report.bytes,
        "approximate_keys": report.keys,
        "written_bytes": report.written_bytes,
    })
}

async fn operators(State(observed): State<Observed>) -> Answer {
    let causes = match query(&observed, Query::Causes).await {
        Some(Report::Causes(causes)) => causes,
        _ => BTreeMap::new(),
    };
    let row = |operator: &OperatorInfo| {
        json!({
            "id": operator.id,
            "region_id": operator.region.0,
            "desc": operator.reason.to_string(),
            "steps": operator.steps,
            "done": operator.done,
            "age_ms": operator.age_ms,
            "cause": causes.get(&operator.id),
            "end": operator.end.map(|end| end.to_string()),
        })
    };
    match ask(&observed, Request::Operators).await? {
        Response::Operators(operators) => Ok(Json(operators.iter().map(row).collect())),
        _ => Err(mismatch()),
    }
}

async fn config(State(observed): State<Observed>) -> Answer {
    match ask(&observed, Request::Config).await? {
        Response::Config(config) => serde_json::to_value(config).map(Json).map_err(|_| mismatch()),
        _ => Err(mismatch()),
    }
}

async fn health(State(observed): State<Observed>) -> Answer {
    let answer = ask(&observed, Request::Status).await;
    Ok(Json(json!([{ "health": answer.is_ok(), "error": answer.err().map(|it| it.1) }])))
}
