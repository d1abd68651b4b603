//! Safe points for garbage collection.
//!
//! PD has one safe point for transactions and a later step for the collection, between which a client resolves locks. Here
//! both are one: the scheduler resolves the locks itself before it collects. A GC barrier is a service's safe point.

use grpc::pdpb::{GcBarrierInfo, KeyspaceScope};
use proto::scheduler::{Request, Response, SafePoints, ServiceSafePoint, Timestamp};
use tonic::{Code, Status};

use super::{Placement, unexpected};

impl Placement {
    pub(super) async fn safe_points(&self) -> Result<SafePoints, Status> {
        self.ask_safe_points(Request::SafePoints).await
    }

    async fn ask_safe_points(&self, request: Request) -> Result<SafePoints, Status> {
        match self.ask(request).await? {
            Response::SafePoints(points) => Ok(points),
            other => Err(unexpected(&other)),
        }
    }

    /// Sets the safe point of a service for some seconds, or removes it if they are not positive.
    pub(super) async fn hold(
        &self,
        service: String,
        seconds: i64,
        point: u64,
    ) -> Result<SafePoints, Status> {
        let ttl_ms = u64::try_from(seconds).unwrap_or(0).saturating_mul(1000);
        let held = ServiceSafePoint { service, safe_point: Timestamp(point), ttl_ms };
        self.ask_safe_points(Request::HoldSafePoint(held)).await
    }

    /// Does the same, but a point that is passed already is no error: the client is told the present one.
    pub(super) async fn try_hold(
        &self,
        service: String,
        seconds: i64,
        point: u64,
    ) -> Result<SafePoints, Status> {
        match self.hold(service, seconds, point).await {
            Err(status) if status.code() == Code::InvalidArgument => {
                let points = self.safe_points().await?;
                if point < points.safe_point.0 { Ok(points) } else { Err(status) }
            }
            held => held,
        }
    }

    /// Moves the safe point up to a target, as far as services allow.
    pub(super) async fn advance(&self, target: u64) -> Result<SafePoints, Status> {
        self.try_hold(ServiceSafePoint::COLLECTOR.to_owned(), i64::MAX, target).await
    }
}

/// Refuses a keyspace other than `DEFAULT`. API V1 names one with all bits set.
pub(super) fn check_scope(scope: Option<KeyspaceScope>) -> Result<(), Status> {
    match scope.map_or(0, |scope| scope.keyspace_id) {
        0 | u32::MAX => Ok(()),
        id => Err(Status::invalid_argument(format!("there is no keyspace {id}"))),
    }
}

/// Refuses a barrier under the name of the collector.
pub(super) fn check_barrier(id: &str) -> Result<(), Status> {
    match id == ServiceSafePoint::COLLECTOR {
        true => Err(Status::invalid_argument(format!("the barrier_id {id:?} is reserved"))),
        false => Ok(()),
    }
}

/// Returns the services other than the collector.
pub(super) fn barriers(points: &SafePoints) -> impl Iterator<Item = GcBarrierInfo> {
    let services = points.services.iter().filter(|it| it.service != ServiceSafePoint::COLLECTOR);
    services.map(|it| GcBarrierInfo {
        barrier_id: it.service.clone(),
        barrier_ts: it.safe_point.0,
        ttl_seconds: if it.ttl_ms == u64::MAX {
            i64::MAX
        } else {
            (it.ttl_ms / 1000).cast_signed()
        },
    })
}
