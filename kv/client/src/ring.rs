//! The API of a leaderless cluster: objects with siblings and contexts, and the membership.

use bytes::Bytes;
use proto::ring::{Change, Level, Object, Plan, Request, Response, Seen, Status, Update};

use crate::client::{Call, Client};
use crate::error::{Cause, Error, OTHER_REQUEST, Result};

/// The API of a leaderless cluster. Any of its stores takes any request.
///
/// ```no_run
/// # async fn example(client: tinykv_client::Client) -> tinykv_client::Result<()> {
/// use tinykv_client::{Level, Seen, Update};
///
/// let ring = client.ring(Level::Quorum);
/// // Several values, if clients wrote at the same time: merge them, and write with the context.
/// let cart = ring.get("cart").await?;
/// ring.update("cart", Update::Put("milk, eggs".into()), Seen::Context(cart.context)).await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Ring {
    client: Client,
    level: Level,
}

impl Client {
    /// Returns the API of a leaderless cluster. `level` sets the number of replicas per request.
    #[must_use]
    pub fn ring(&self, level: Level) -> Ring {
        Ring { client: self.clone(), level }
    }
}

impl Ring {
    /// Reads an object. For an absent key it has no values, but still a context.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn get(&self, key: impl Into<Bytes>) -> Result<Object> {
        let request = Request::Get { key: key.into(), level: self.level };
        match self.call(request, false).await? {
            Response::Object(object) => Ok(object),
            _ => Err(self.client.protocol(OTHER_REQUEST.to_owned())),
        }
    }

    /// Updates an object and returns its new state.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn update(
        &self,
        key: impl Into<Bytes>,
        update: Update,
        seen: Seen,
    ) -> Result<Object> {
        let request = Request::Update { key: key.into(), update, seen, level: self.level };
        match self.call(request, true).await? {
            Response::Object(object) => Ok(object),
            _ => {
                let cause = Cause::Protocol { reason: OTHER_REQUEST.to_owned() };
                Err(Error::Undetermined { cause })
            }
        }
    }

    /// Returns the cluster status as the current store sees it.
    ///
    /// # Errors
    /// See [`Error`]; [`Error::Rejected`] if the server is not leaderless.
    pub async fn status(&self) -> Result<Status> {
        match self.call(Request::Status, false).await? {
            Response::Status(status) => Ok(status),
            _ => Err(self.client.protocol(OTHER_REQUEST.to_owned())),
        }
    }

    /// Stages a change of the membership. Returns the plan that results from all staged changes.
    ///
    /// # Errors
    /// See [`Error`]; [`Error::Rejected`] if a store is not a member.
    pub async fn stage(&self, change: Change) -> Result<Plan> {
        self.plan_of(Request::Stage(change)).await
    }

    /// Returns the plan that results from all staged changes, such as stores that joined.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn plan(&self) -> Result<Plan> {
        self.plan_of(Request::Plan).await
    }

    /// Commits the plan with this version.
    ///
    /// # Errors
    /// See [`Error`]; [`Error::Rejected`] if the ring has changed since the plan was made.
    pub async fn commit(&self, version: u64) -> Result<Plan> {
        self.plan_of(Request::Commit { version }).await
    }

    /// Sends an idempotent request that returns a plan.
    async fn plan_of(&self, request: Request) -> Result<Plan> {
        match self.call(request, false).await? {
            Response::Plan(plan) => Ok(plan),
            _ => Err(self.client.protocol(OTHER_REQUEST.to_owned())),
        }
    }

    async fn call(&self, request: Request, writes: bool) -> Result<Response> {
        let call = Call { writes, timeout: self.client.timeout(), server: None };
        match self.client.call(proto::Request::Ring(request), call).await? {
            proto::Response::Ring(response) => Ok(response),
            _ => Err(self.client.protocol("an answer of another API".to_owned())),
        }
    }
}
