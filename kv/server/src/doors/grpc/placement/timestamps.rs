//! Timestamps, as PD's clients expect them.

use grpc::pdpb::{self, TsoRequest, TsoResponse};
use proto::scheduler::{Request, Response, Timestamp};
use tonic::Status;

use super::{Placement, unexpected};

/// Maximum number of timestamps in a request: half of those with the same physical part, so that at most one attempt
/// crosses from one physical part to the next.
const TIMESTAMPS_MAX: u32 = 1 << (Timestamp::LOGICAL_BITS - 1);

impl Placement {
    pub(super) async fn answer_tso(self, request: TsoRequest) -> Result<TsoResponse, Status> {
        let header = self.greet(request.header.as_ref()).await?;
        if !matches!(&request.dc_location[..], "" | "global") {
            return Err(Status::invalid_argument(
                "tinykv does not support local timestamps (dc_location)",
            ));
        }
        Ok(TsoResponse {
            header,
            count: request.count,
            timestamp: Some(self.timestamps(request.count).await?),
        })
    }

    /// Allocates timestamps with the same physical part, and returns the last one.
    pub(super) async fn timestamps(&self, count: u32) -> Result<pdpb::Timestamp, Status> {
        if !(1..=TIMESTAMPS_MAX).contains(&count) {
            let reason = format!(
                "cannot allocate {count} timestamps at once: request 1 to {TIMESTAMPS_MAX}"
            );
            return Err(Status::invalid_argument(reason));
        }
        loop {
            let (first, last) = match self.ask(Request::Timestamps { count }).await? {
                Response::Timestamps { first, count } => {
                    (first, Timestamp(first.0 + u64::from(count) - 1))
                }
                other => return Err(unexpected(&other)),
            };
            if last.physical_ms() == first.physical_ms() {
                let (physical, logical) =
                    (last.physical_ms().cast_signed(), last.logical().cast_signed());
                return Ok(pdpb::Timestamp { physical, logical });
            }
        }
    }
}
