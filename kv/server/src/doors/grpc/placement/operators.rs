//! Splitting and scattering of regions, as clients request them before a bulk load.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use bytes::Bytes;
use grpc::pdpb::{ErrorType, GetOperatorResponse, OperatorStatus};
use proto::peer::{Region, RegionId};
use proto::scheduler::{Action, Operation, OperatorEnd, Reason, Request, Response};
use tonic::{Code, Status};

use super::regions::{REPORT_INTERVAL, before, patience};
use super::{Placement, unexpected};
use crate::doors::grpc::keys::Keys;

impl Placement {
    /// Splits regions at a client's keys. Returns the ids of those that begin there, and their percentage.
    pub(super) async fn split(&self, keys: &[Bytes]) -> Result<(Vec<u64>, u64), Status> {
        let keys: BTreeSet<Bytes> = keys.iter().map(|key| Keys::of_region_key(key).1).collect();
        let regions = self.split_at(&keys).await?;
        Ok((
            regions.iter().map(|region| region.id.0).collect(),
            percentage(regions.len(), keys.len()),
        ))
    }

    /// Splits regions at the engine's keys. Returns the region before the first key and those that begin at one; `None` if
    /// the request times out.
    pub(in crate::doors::grpc) async fn split_around(
        &self,
        keys: BTreeSet<Bytes>,
    ) -> Result<Option<Vec<Region>>, Status> {
        let regions = self.split_at(&keys).await?;
        let Some(first) = keys.first().filter(|_| regions.len() == keys.len()) else {
            return Ok(None);
        };
        let left = self.report_of(&before(first), patience()).await?;
        Ok(left.map(|left| [left.region].into_iter().chain(regions).collect()))
    }

    /// Splits regions until each key is the first of one, or the request times out. Returns those regions.
    async fn split_at(&self, keys: &BTreeSet<Bytes>) -> Result<Vec<Region>, Status> {
        let began = Instant::now();
        loop {
            let (mut done, until) = (Vec::new(), patience());
            let mut pending = BTreeMap::<RegionId, Vec<Bytes>>::new();
            for key in keys {
                match self.report_of(key, until).await?.map(|report| report.region) {
                    Some(region) if region.start == key => done.push(region),
                    Some(region) => pending.entry(region.id).or_default().push(key.clone()),
                    None => {}
                }
            }
            // A cluster without an id has no stores, and so no regions.
            if done.len() == keys.len()
                || self.header().await?.cluster_id == 0
                || began.elapsed() >= self.context.config.request_timeout.0
            {
                return Ok(done);
            }
            for (region, keys) in pending {
                self.operate(Operation::Split { region, keys }).await?;
            }
            tokio::time::sleep(REPORT_INTERVAL).await;
        }
    }

    /// Starts to scatter regions. Returns those for which that is refused, and the percentage of the others.
    pub(super) async fn scatter(&self, regions: &[u64]) -> Result<(Vec<u64>, u64), Status> {
        let mut refused = Vec::new();
        for id in regions {
            if !self.operate(Operation::Scatter { region: RegionId(*id) }).await? {
                refused.push(*id);
            }
        }
        let started = percentage(regions.len() - refused.len(), regions.len());
        Ok((refused, started))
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
