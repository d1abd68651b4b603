//! Authentication of gRPC and HTTP requests by the header `authorization: Basic ...` (RFC 7617).

use std::sync::{Arc, OnceLock};

use axum::response::{IntoResponse, Response};
use hyper::header::{AUTHORIZATION, HeaderValue, WWW_AUTHENTICATE};
use hyper::{Request, StatusCode};
use node::RequestError;
use tonic::Status;

use crate::acl::Denial;
use crate::doors::connection::Connection;
use crate::doors::console::parse_basic;
use crate::doors::context::Context;
use crate::doors::gate::Gate;

/// The user of a connection: that of its first accepted request.
///
/// Every later request must carry the same header. Otherwise a proxy that merges its clients into one connection
/// would give all of them the permissions of the first.
#[derive(Default)]
pub(super) struct Authentication(OnceLock<(Option<HeaderValue>, Gate)>);

impl Authentication {
    /// Authenticates a request, unless it is a health check.
    pub(super) fn check<B>(
        &self,
        request: &Request<B>,
        context: &Arc<Context>,
        connection: &Arc<Connection>,
    ) -> Result<(), Status> {
        let path = request.uri().path();
        if matches!(path, "/live" | "/ready" | "/health") || path.starts_with("/grpc.health.v1.") {
            return Ok(());
        }
        let header = request.headers().get(AUTHORIZATION);
        let (first, _) = match self.0.get() {
            Some(known) => known,
            None => {
                let malformed =
                    || Status::unauthenticated("send `authorization: Basic BASE64(USER:PASSWORD)`");
                let credentials =
                    header.map(|it| parse_basic(it).ok_or_else(malformed)).transpose()?;
                let mut gate = Gate::new(context, connection);
                gate.authenticate(credentials.as_ref())?;
                self.0.get_or_init(|| (header.cloned(), gate))
            }
        };
        match first.as_ref() == header {
            true => Ok(()),
            false => Err(Status::unauthenticated(
                "all requests of a connection must have the same credentials",
            )),
        }
    }

    /// Returns the gate of an authenticated connection.
    pub(super) fn gate(&self) -> Result<&Gate, Denial> {
        self.0.get().map(|(_, gate)| gate).ok_or(Denial::Unauthenticated)
    }
}

/// Returns the answer to a request that is not authenticated.
pub(super) fn refusal(status: Status, is_grpc: bool) -> Response {
    if is_grpc {
        return status.into_http();
    }
    let challenge = [(WWW_AUTHENTICATE, "Basic realm=\"tinykv\"")];
    (StatusCode::UNAUTHORIZED, challenge, format!("{}\n", status.message())).into_response()
}

impl From<Denial> for Status {
    fn from(denial: Denial) -> Status {
        let text = denial.to_string();
        match denial {
            Denial::Unauthenticated | Denial::WrongPassword | Denial::Protected => {
                Status::unauthenticated(text)
            }
            Denial::Command(_) | Denial::Key(_) | Denial::Range(_) | Denial::Channel(_) => {
                Status::permission_denied(text)
            }
            Denial::Connections | Denial::Rate { .. } => Status::resource_exhausted(text),
        }
    }
}

/// A store reports a denial in the error field of its response, since a request in a batch has no status.
impl From<Denial> for RequestError {
    fn from(denial: Denial) -> RequestError {
        match denial {
            Denial::Rate { .. } => RequestError::Busy(denial.to_string()),
            _ => RequestError::Refused(denial.to_string()),
        }
    }
}
