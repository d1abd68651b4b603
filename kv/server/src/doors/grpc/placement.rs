//! The scheduler as a connection sees it: [`Placement`], which serves PD's methods.

mod etcd;
mod methods;
mod operators;
mod regions;
mod safe_points;
mod timestamps;

use std::sync::{Arc, OnceLock};

use grpc::pdpb::{Error, ErrorType, RequestHeader, ResponseHeader};
use node::RequestError;
use proto::scheduler::{Request, Response};
use tokio::sync::Mutex;
use tonic::Status;

use super::Activity;
use super::keys::SeenKeys;
use crate::doors::context::Context;
use crate::link::{Link, LinkError};

/// The scheduler, as one connection sees it.
#[derive(Clone)]
pub(super) struct Placement {
    context: Arc<Context>,
    activity: Arc<Activity>,
    state: Arc<State>,
}

#[derive(Default)]
struct State {
    /// On a store, the connection to the scheduler.
    link: Option<Mutex<Link>>,
    seen: SeenKeys,
    /// Id of the cluster, which never changes; unset until the scheduler has told it.
    cluster: OnceLock<u64>,
}

impl Placement {
    /// Returns the scheduler of this process.
    pub(super) fn new(context: Arc<Context>, activity: Arc<Activity>) -> Placement {
        Placement { context, activity, state: Arc::default() }
    }

    /// Returns the scheduler of this store's cluster.
    pub(super) fn remote(context: Arc<Context>, activity: Arc<Activity>) -> Placement {
        let link = Link::of_store(&context.config);
        let state = Arc::new(State { link: Some(Mutex::new(link)), ..State::default() });
        Placement { context, activity, state }
    }

    async fn ask(&self, request: Request) -> Result<Response, Status> {
        self.activity.auth.gate()?.admit_scheduler(&request)?;
        let _in_flight = self.activity.begin();
        let answer = match (&self.state.link, self.context.scheduling.get()) {
            (Some(link), _) => link.lock().await.call(request).await.map_err(|error| match error {
                LinkError::Refused(reason) => RequestError::Refused(reason),
                LinkError::Unreached(reason) => RequestError::Busy(reason),
            }),
            (None, Some(scheduling)) => scheduling.ask_leader(&self.context.service, request).await,
            (None, None) => Err(RequestError::NoLeader),
        };
        answer.map_err(|error| match error {
            RequestError::Refused(reason) => Status::invalid_argument(reason),
            // The client then looks for the leader.
            error => Status::unavailable(error.to_string()),
        })
    }

    async fn header(&self) -> Result<ResponseHeader, Status> {
        if let Some(cluster) = self.state.cluster.get() {
            return Ok(ResponseHeader { cluster_id: *cluster, error: None });
        }
        match self.ask(Request::Status).await? {
            Response::Status(status) => Ok(self.header_of(status.cluster)),
            other => Err(unexpected(&other)),
        }
    }

    /// Returns the header for a cluster, and caches its id. It is 0 until the first store has registered.
    fn header_of(&self, cluster_id: u64) -> ResponseHeader {
        if cluster_id != 0 {
            let _ = self.state.cluster.set(cluster_id);
        }
        ResponseHeader { cluster_id, error: None }
    }

    async fn refused(&self, kind: ErrorType, message: String) -> Result<ResponseHeader, Status> {
        let error = Some(Error { r#type: kind.into(), message });
        Ok(ResponseHeader { error, ..self.header().await? })
    }

    /// Returns the header of the answer to a request, unless its client belongs to another cluster: that one's data may
    /// be ahead of this scheduler's timestamps, and is not in these regions.
    async fn greet(
        &self,
        theirs: Option<&RequestHeader>,
    ) -> Result<Option<ResponseHeader>, Status> {
        let header = self.header().await?;
        let ours = header.cluster_id;
        match theirs.map_or(0, |header| header.cluster_id) {
            theirs if theirs == 0 || theirs == ours => Ok(Some(header)),
            theirs => Err(Status::failed_precondition(format!(
                "mismatch cluster id, need {ours} but got {theirs}"
            ))),
        }
    }
}

/// Returns the error for an answer to another request.
fn unexpected(response: &Response) -> Status {
    Status::internal(format!("the scheduler answered what was not asked: {response:?}"))
}
