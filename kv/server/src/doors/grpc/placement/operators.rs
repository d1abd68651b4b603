//! Splitting and scattering of regions, as clients request them before a bulk load.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use bytes::Bytes;
use grpc::pdpb::{
    ErrorType, GetOperatorResponse, OperatorStatus, ScatterRegionRequest, ScatterRegionResponse,
    SplitRegionsResponse,
};
use proto::peer::RegionId;
use proto::scheduler::{Action, Operation, OperatorEnd, Reason, Request, Response};
use tonic::{Code, Status};

use super::{Placement, REPORT_INTERVAL, unexpected};
use crate::doors::grpc::keys::Keys;

impl Placement {
    /// Splits regions until each key is the first of one, or the request times out.
    pub(super) async fn split(&self, keys: &[Bytes]) -> Result<SplitRegionsResponse, Status> {
        let keys: BTreeSet<Bytes> = keys.iter().map(|key| Keys::of_region_key(key).1).collect();
        let began = Instant::now();
        loop {
            let mut regions_id = Vec::new();
            let mut pending = BTreeMap::<RegionId, Vec<Bytes>>::new();
            for key in &keys {
                match self.region_of_key(key.clone()).await?.map(|report| report.region) {
                    Some(region) if region.start == key => regions_id.push(region.id.0),
                    Some(region) => pending.entry(region.id).or_default().push(key.clone()),
                    None => {}
                }
            }
            // A cluster without an id has no stores, and so no regions.
            let header = self.header().await?;
            if regions_id.len() == keys.len()
                || header.cluster_id == 0
                || began.elapsed() >= self.context.config.request_timeout.0
            {
                let header = Some(header);
                let finished_percentage = percentage(regions_id.len(), keys.len());
                return Ok(SplitRegionsResponse { header, finished_percentage, regions_id });
            }
            for (region, keys) in pending {
                self.operate(Operation::Split { region, keys }).await?;
            }
            tokio::time::sleep(REPORT_INTERVAL).await;
        }
    }

    /// Starts to scatter regions.
    pub(super) async fn scatter(
        &self,
        request: ScatterRegionRequest,
    ) -> Result<ScatterRegionResponse, Status> {
        let ScatterRegionRequest { region_id, regions_id, .. } = request;
        let regions = if regions_id.is_empty() { vec![region_id] } else { regions_id };
        let mut started = 0;
        for region in regions.iter().copied().map(RegionId) {
            started += usize::from(self.operate(Operation::Scatter { region }).await?);
        }
        let finished_percentage = percentage(started, regions.len());
        Ok(ScatterRegionResponse { header: Some(self.header().await?), finished_percentage })
    }

    /// Describes the latest operator of a region.
    pub(super) async fn operator(&self, region_id: u64) -> Result<GetOperatorResponse, Status> {
        let operators = match self.ask(Request::Operators).await? {
            Response::Operators(operators) => operators,
            other => return Err(unexpected(&other)),
        };
        let Some(operator) = operators.iter().find(|it| it.region == RegionId(region_id)) else {
            let reason = format!("region {region_id} has no operator");
            let header = Some(self.refused(ErrorType::RegionNotFound, reason).await?);
            return Ok(GetOperatorResponse { header, ..GetOperatorResponse::default() });
        };
        let status = match operator.end {
            None => OperatorStatus::Running,
            Some(OperatorEnd::Done) => OperatorStatus::Success,
            Some(OperatorEnd::TimedOut) => OperatorStatus::Timeout,
            Some(_) => OperatorStatus::Cancel,
        };
        let desc = match (operator.steps.last(), operator.reason) {
            (Some(Action::Split { .. }), _) => "split-region".to_owned(),
            (Some(Action::Merge { .. }), _) => "merge-region".to_owned(),
            // Clients wait for an operator of this name.
            (_, Reason::ByHand) => "scatter-region".to_owned(),
            (_, reason) => reason.to_string(),
        };
        let header = Some(self.header().await?);
        Ok(GetOperatorResponse { header, region_id, desc: desc.into(), status: status.into() })
    }

    /// Requests an operator. Returns `false` if it is refused, as while the region has another one.
    async fn operate(&self, operation: Operation) -> Result<bool, Status> {
        match self.ask(Request::Operate(operation)).await {
            Ok(_) => Ok(true),
            Err(status) if status.code() == Code::InvalidArgument => Ok(false),
            Err(status) => Err(status),
        }
    }
}

fn percentage(part: usize, all: usize) -> u64 {
    (part * 100).checked_div(all).unwrap_or(100) as u64
}
