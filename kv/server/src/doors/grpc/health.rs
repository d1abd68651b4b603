//! Health checks of gRPC, `grpc.health.v1.Health`: [`Checks`].
//!
//! After a failed request, clients for Go ask here whether the store is reachable, and take any error for a no. The
//! response is that of the status page `/ready`. `Watch` is left out, as the protocol allows.

use axum::Router;
use axum::body::Body;
use grpc::health::health_check_response::ServingStatus;
use grpc::health::health_server::Health;
use grpc::health::{HealthCheckRequest, HealthCheckResponse};
use hyper::Request;
use tonic::codegen::Service;
use tonic::{Request as Call, Response, Status};

/// Health checks of this server.
pub(super) struct Checks {
    pages: Router,
}

impl Checks {
    /// Creates the checks from the status pages.
    pub(super) fn new(pages: Router) -> Checks {
        Checks { pages }
    }
}

#[tonic::async_trait]
impl Health for Checks {
    async fn check(
        &self,
        call: Call<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        if !call.into_inner().service.is_empty() {
            return Err(Status::not_found("only the whole server is checked: name no service"));
        }
        let mut request = Request::new(Body::empty());
        *request.uri_mut() = hyper::Uri::from_static("/ready");
        let Ok(page) = self.pages.clone().call(request).await;
        let status = match page.status().is_success() {
            true => ServingStatus::Serving,
            false => ServingStatus::NotServing,
        };
        Ok(Response::new(HealthCheckResponse { status: status.into() }))
    }
}

#[cfg(test)]
mod tests {
    use axum::http::StatusCode;
    use axum::routing::get;

    use super::*;

    #[tokio::test]
    async fn a_server_that_is_not_ready_does_not_serve() {
        for (page, expected) in [
            (StatusCode::OK, ServingStatus::Serving),
            (StatusCode::SERVICE_UNAVAILABLE, ServingStatus::NotServing),
        ] {
            let checks = Checks::new(Router::new().route("/ready", get(async move || page)));
            let response = checks.check(Call::new(HealthCheckRequest::default())).await.unwrap();
            assert_eq!(response.into_inner().status(), expected);
        }
    }
}
