//! Look-ups of regions by key, by id and by range, with their bounds as each client writes keys.

use std::time::{Duration, Instant};

use bytes::Bytes;
use grpc::pdpb::{
    self, ErrorType, GetRegionResponse, KeyRange, QueryRegionRequest, QueryRegionResponse,
};
use proto::peer::RegionId;
use proto::scheduler::{RegionReport, Request, Response};
use tonic::Status;

use super::{Placement, unexpected};
use crate::doors::grpc::keys::{Keys, peer};

/// Largest number of regions in a response.
const REGIONS_MAX: u32 = 4096;

/// Number of regions that a scan takes from the scheduler at a time.
const PAGE_REGIONS: u32 = 128;

/// Maximum time for which a request waits until its regions are reported. Clients time out after 2 s.
const REPORT_WAIT: Duration = Duration::from_secs(1);

/// Interval between the attempts of such a lookup.
pub(super) const REPORT_INTERVAL: Duration = Duration::from_millis(20);

/// Returns the end of the wait of a request that begins now.
pub(super) fn patience() -> Instant {
    Instant::now() + REPORT_WAIT
}

impl Placement {
    async fn regions(&self, request: Request) -> Result<Vec<RegionReport>, Status> {
        match self.ask(request).await? {
            Response::Regions(found) => Ok(found.regions),
            other => Err(unexpected(&other)),
        }
    }

    /// Finds the region of an engine's key. After a split, the new region is unknown until its first leader reports it.
    /// Clients retry a few times without a pause and then fail, so the lookup waits for the report.
    pub(super) async fn report_of(
        &self,
        key: &Bytes,
        until: Instant,
    ) -> Result<Option<RegionReport>, Status> {
        loop {
            let found = self.regions(Request::RegionOfKey { key: key.clone() }).await?.pop();
            // A cluster without an id has no stores, and so no regions.
            if found.is_some() || Instant::now() >= until || self.header().await?.cluster_id == 0 {
                return Ok(found);
            }
            tokio::time::sleep(REPORT_INTERVAL).await;
        }
    }

    /// Returns how the client writes keys, and the engine's form of one that it looks up.
    fn decode(&self, key: &Bytes) -> (Keys, Bytes) {
        let (keys, engine_key) = Keys::of_region_key(key);
        // The empty key looks the same in every encoding.
        if !key.is_empty() {
            self.state.seen.add(keys);
        }
        (keys, engine_key)
    }

    pub(super) async fn region_of_key(
        &self,
        key: &Bytes,
        until: Instant,
    ) -> Result<Option<pdpb::Region>, Status> {
        let (keys, key) = self.decode(key);
        Ok(self.report_of(&key, until).await?.and_then(|report| seen(&report, keys)))
    }

    /// Finds the region before that of a key.
    pub(super) async fn region_before(
        &self,
        key: &Bytes,
        until: Instant,
    ) -> Result<Option<pdpb::Region>, Status> {
        let (keys, key) = self.decode(key);
        let start = self.report_of(&key, until).await?.map(|report| report.region.start);
        let Some(start) = start.filter(|start| !start.is_empty()) else { return Ok(None) };
        Ok(self.report_of(&before(&start), until).await?.and_then(|report| seen(&report, keys)))
    }

    pub(super) async fn region_of_id(&self, id: u64) -> Result<Option<pdpb::Region>, Status> {
        let found = self.regions(Request::Region { region: RegionId(id) }).await?.pop();
        Ok(found.and_then(|report| {
            let region = self.state.seen.region(&report.region)?;
            Some(pdpb::Region { region: Some(region), leader: Some(peer(&report.leader)) })
        }))
    }

    /// Creates the response for a region that was looked up.
    pub(super) async fn answer(
        &self,
        found: Option<pdpb::Region>,
    ) -> Result<GetRegionResponse, Status> {
        let Some(pdpb::Region { region, leader }) = found else {
            let reason = "no leader has reported such a region".to_owned();
            let header = Some(self.refused(ErrorType::RegionNotFound, reason).await?);
            return Ok(GetRegionResponse { header, ..GetRegionResponse::default() });
        };
        Ok(GetRegionResponse { header: Some(self.header().await?), region, leader })
    }

    /// Answers many look-ups at once.
    pub(super) async fn query(
        self,
        request: QueryRegionRequest,
    ) -> Result<QueryRegionResponse, Status> {
        let (header, until) = (self.greet(request.header.as_ref()).await?, patience());
        let mut response = QueryRegionResponse { header, ..QueryRegionResponse::default() };
        let mut add = |found: Option<pdpb::Region>| {
            let id = found.as_ref().and_then(|it| it.region.as_ref()).map_or(0, |region| region.id);
            response.regions_by_id.extend(found.map(|found| (id, found)));
            id
        };
        // Ids come first: a look-up by key knows better how the client writes the bounds.
        for id in request.ids {
            add(self.region_of_id(id).await?);
        }
        for key in &request.keys {
            response.key_id_map.push(add(self.region_of_key(key, until).await?));
        }
        for key in &request.prev_keys {
            response.prev_key_id_map.push(add(self.region_before(key, until).await?));
        }
        Ok(response)
    }

    /// Finds the regions of ascending ranges, each once, up to a limit if that is positive. Also returns whether they
    /// cover the ranges without a gap, as far as the limit goes.
    pub(super) async fn scan(
        &self,
        ranges: &[KeyRange],
        limit: i32,
    ) -> Result<(Vec<pdpb::Region>, bool), Status> {
        let limit = u32::try_from(limit)
            .ok()
            .filter(|limit| *limit > 0)
            .unwrap_or(REGIONS_MAX)
            .min(REGIONS_MAX) as usize;
        let (mut found, mut is_whole): (Vec<pdpb::Region>, bool) = (Vec::new(), true);
        for KeyRange { start_key, end_key } in ranges {
            let (keys, mut start) = self.decode(start_key);
            'range: while found.len() < limit {
                let page = self
                    .regions(Request::Regions { start: start.clone(), limit: PAGE_REGIONS })
                    .await?;
                if page.is_empty() {
                    is_whole = false;
                    break;
                }
                for report in page {
                    is_whole &= report.region.start <= start;
                    let Some(region) = keys.region(&report.region) else { break 'range };
                    if !end_key.is_empty() && region.start_key >= end_key {
                        break 'range;
                    }
                    let is_last = report.region.end.is_empty()
                        || keys.bounds(&report.region).is_some_and(|(_, end)| end.is_none())
                        || !end_key.is_empty() && region.end_key >= end_key;
                    if found.last().and_then(|last| last.region.as_ref()) != Some(&region) {
                        found.push(pdpb::Region {
                            region: Some(region),
                            leader: Some(peer(&report.leader)),
                        });
                    }
                    if is_last || found.len() == limit {
                        break 'range;
                    }
                    start = report.region.end;
                }
            }
        }
        Ok((found, is_whole))
    }
}

/// Returns a region as a client sees it; `None` if it has none of that client's keys.
fn seen(report: &RegionReport, keys: Keys) -> Option<pdpb::Region> {
    Some(pdpb::Region {
        region: Some(keys.region(&report.region)?),
        leader: Some(peer(&report.leader)),
    })
}

/// Returns a key before another one, and behind all regions' first keys that are before it.
pub(super) fn before(key: &Bytes) -> Bytes {
    /// Longer than the first key of any region.
    const LONG: usize = 64 << 10;
    let mut before = key.to_vec();
    match before.pop() {
        None | Some(0) => {}
        Some(last) => {
            before.push(last - 1);
            before.resize(LONG.max(before.len()), 0xff);
        }
    }
    before.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_region_before_contains_the_key_before() {
        for (key, smaller) in [("b", "azzz"), ("a\0", "a"), ("a\0\0", "a\0"), ("ab", "aazz")] {
            let (key, smaller) = (Bytes::from(key), Bytes::from(smaller));
            let before = before(&key);
            assert!(before < key && before >= smaller, "{before:?}");
        }
    }
}
