//! The page for people at `/`: that of a scheduler, or that of a store. Each asks for its JSON once a second.

use axum::Router;
use axum::extract::State;
use axum::http::header::{CONTENT_TYPE, REFRESH};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;

use super::{Observed, recovering};

/// Adds the paths to a router.
pub(super) fn routes(router: Router<Observed>) -> Router<Observed> {
    router
        .route("/", get(page))
        .route("/page.css", get(([(CONTENT_TYPE, "text/css")], include_str!("page.css"))))
        .route("/page.js", get(([(CONTENT_TYPE, "text/javascript")], include_str!("page.js"))))
}

async fn page(State(observed): State<Observed>) -> Response {
    match observed.get().map(|context| context.scheduling.get()) {
        None => ([(REFRESH, "1")], recovering()).into_response(),
        Some(Some(_)) => Html(include_str!("placement.html")).into_response(),
        Some(None) => Html(include_str!("store.html")).into_response(),
    }
}
