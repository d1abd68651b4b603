//! `SplitRegion` at a store, which asks the scheduler for the split.

use bytes::Bytes;
use grpc::kvrpcpb::{SplitRegionRequest, SplitRegionResponse};
use node::RequestError;
use tonic::Code;

use super::keys::Api;
use super::refusal::{Refusal, unsupported};
use super::store::{Handle, Store};

impl Handle<SplitRegionRequest> for Store {
    type Response = SplitRegionResponse;

    async fn handle(&self, request: SplitRegionRequest) -> Result<SplitRegionResponse, Refusal> {
        let call =
            self.call(request.context, if request.is_raw_kv { Api::Raw } else { Api::Txn })?;
        let scheduler =
            self.scheduler().ok_or_else(|| unsupported("SplitRegion without a scheduler"))?;
        let keys = if request.split_keys.is_empty() {
            vec![request.split_key]
        } else {
            request.split_keys
        };
        let keys = call.keys(&keys)?;
        if keys.iter().any(Bytes::is_empty) {
            return Err(Refusal::Text("a region cannot be split at the empty key".to_owned()));
        }
        let (form, again) =
            (call.form(), |reason| Refusal::new(RequestError::Busy(reason), call.form()));
        let regions = match scheduler
            .split_around(keys.iter().map(|key| form.engine_key(key)).collect())
            .await
        {
            Ok(Some(regions)) => regions,
            Ok(None) => return Err(again("the split has not finished".to_owned())),
            Err(status) if status.code() == Code::Unavailable => {
                return Err(again(status.message().to_owned()));
            }
            Err(status) => return Err(Refusal::Text(status.message().to_owned())),
        };
        let regions: Vec<_> = regions.iter().filter_map(|region| form.region(region)).collect();
        let (left, right) = match &regions[..] {
            [left, right] => (Some(left.clone()), Some(right.clone())),
            _ => (None, None),
        };
        Ok(SplitRegionResponse { region_error: None, left, right, regions })
    }
}
