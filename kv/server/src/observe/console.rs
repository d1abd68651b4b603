//! The console at `/`: static files, and the JSON that they poll. It is read-only.
//!
//! The files hold no data, and need no login. The scripts put all text into the page as text nodes, and the content
//! security policy allows no other scripts. `console/uplot` is uPlot 1.6.32, unchanged, under the MIT licence.

use std::cmp::Reverse;
use std::time::Duration;

use axum::extract::{ConnectInfo, Path, State};
use axum::http::header::{
    AUTHORIZATION, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, WWW_AUTHENTICATE,
};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use proto::monitor::Ranges;
use serde_json::{Value, json};

use super::{Observed, RANGES_MAX, recovering};
use crate::acl::Denial;
use crate::doors::{Context, Remote, admit_viewer, sample};

/// The path, type and text of each file.
const FILES: [(&str, &str, &str); 6] = [
    ("/", "text/html; charset=utf-8", include_str!("console/index.html")),
    ("/page.css", "text/css", include_str!("console/page.css")),
    ("/page.js", "text/javascript", include_str!("console/page.js")),
    ("/console/charts.js", "text/javascript", include_str!("console/charts.js")),
    ("/console/uplot.css", "text/css", include_str!("console/uplot/uPlot.min.css")),
    ("/console/uplot.js", "text/javascript", include_str!("console/uplot/uPlot.min.js")),
];

/// Maximum number of events, and of slow requests.
const ROWS_MAX: usize = 30;

/// Adds the paths to a router.
pub(super) fn routes(mut router: Router<Observed>) -> Router<Observed> {
    for (path, kind, text) in FILES {
        let headers = [(CONTENT_TYPE, kind), (CONTENT_SECURITY_POLICY, "default-src 'self'")];
        router = router.route(path, get((headers, text)));
    }
    router.route("/console/data/{minutes}", get(data))
}

async fn data(
    State(observed): State<Observed>,
    ConnectInfo(remote): ConnectInfo<Remote>,
    Path(minutes): Path<u8>,
    headers: HeaderMap,
) -> Response {
    let Some(context) = observed.get() else { return recovering() };
    match admit_viewer(context, headers.get(AUTHORIZATION), remote) {
        Ok(()) => {}
        Err(denial @ (Denial::Unauthenticated | Denial::WrongPassword)) => {
            let challenge = [(WWW_AUTHENTICATE, "Basic realm=\"tinykv\"")];
            return (StatusCode::UNAUTHORIZED, challenge, denial.to_string()).into_response();
        }
        Err(denial) => return (StatusCode::FORBIDDEN, denial.to_string()).into_response(),
    }
    let mut data = activity(context, Duration::from_mins(minutes.into()));
    if let Some(scheduling) = context.scheduling.get() {
        data["health"] = match scheduling.health().await {
            Ok(health) => {
                let keys = |keys: &Ranges| keys.describe(RANGES_MAX);
                json!({
                    "verdict": health.verdict,
                    "summary": health.summary,
                    "unavailable": keys(&health.unavailable),
                    "at_risk": keys(&health.at_risk),
                })
            }
            Err(error) => json!({ "verdict": "unknown", "summary": error.to_string() }),
        };
    }
    ([(CACHE_CONTROL, "no-store")], Json(data)).into_response()
}

/// Returns the history of the last `time`, and the newest entries of all logs.
fn activity(context: &Context, time: Duration) -> Value {
    let (own, is_scheduler) = (sample(context), context.scheduling.get().is_some());
    let history = context.history.lock();
    let stores =
        history.samples().filter(|_| is_scheduler).map(|(id, it)| (format!("store {id}"), it));
    let own_name = if is_scheduler { "scheduler" } else { "this store" };
    let (mut events, mut slow) = (Vec::new(), Vec::new());
    for (source, sample) in stores.chain([(own_name.to_owned(), &own)]) {
        events.extend(sample.events.iter().map(|it| (source.clone(), it)));
        slow.extend(sample.slow.iter().map(|it| (source.clone(), it)));
    }
    events.sort_by_key(|(_, event)| Reverse(event.time_ms));
    slow.sort_by_key(|(_, request)| Reverse(request.time_ms));
    events.truncate(ROWS_MAX);
    slow.truncate(ROWS_MAX);
    json!({
        "points": history.points(time),
        "heat": history.heat_map(time),
        "events": events,
        "slow": slow,
        "statements": history.statements(),
        "backups": history.backups().collect::<Vec<_>>(),
    })
}
