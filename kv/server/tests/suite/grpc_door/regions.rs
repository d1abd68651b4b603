//! What the client for Go asks the scheduler: members, regions and safe points.

use bytes::Bytes;
use grpc::{etcdserverpb, kvrpcpb, meta_storagepb, metapb, pdpb};

use super::client::Client;
use super::placement::{region, with_cluster};

/// Returns a key as a transactional client looks it up.
fn encoded(key: &str) -> Bytes {
    proto::txn::keys::encode_key(key.as_bytes()).slice(1..)
}

/// Splits at a store, and returns the regions around the keys.
async fn split(store: &Client, keys: &[&'static str], is_raw_kv: bool) -> Vec<metapb::Region> {
    let split_keys = keys.iter().map(|key| Bytes::from(*key)).collect();
    let request = kvrpcpb::SplitRegionRequest { split_keys, is_raw_kv, ..Default::default() };
    let mut wait = testkit::Wait::new("the region is split");
    loop {
        let response: kvrpcpb::SplitRegionResponse =
            store.call("tikvpb.Tikv/SplitRegion", &request).await.unwrap();
        match response.region_error {
            None => return response.regions,
            Some(error) => assert!(error.stale_command.is_some(), "{error:?}"),
        }
        wait.pause();
    }
}

async fn query(pd: &Client, request: pdpb::QueryRegionRequest) -> pdpb::QueryRegionResponse {
    let mut call = pd.begin("pdpb.PD/QueryRegion").await;
    call.send(&request);
    call.receive().await.unwrap()
}

#[test]
fn a_client_finds_the_members_and_no_separate_services() {
    with_cluster(async |pd, _| {
        let ours: pdpb::GetMembersResponse =
            pd.call("pdpb.PD/GetMembers", &pdpb::GetMembersRequest::default()).await.unwrap();
        let etcd: etcdserverpb::MemberListResponse = pd
            .call("etcdserverpb.Cluster/MemberList", &etcdserverpb::MemberListRequest {})
            .await
            .unwrap();
        assert_eq!(etcd.members[0].client_ur_ls, ours.members[0].client_urls);
        let found: meta_storagepb::GetResponse = pd
            .call("meta_storagepb.MetaStorage/Get", &meta_storagepb::GetRequest {})
            .await
            .unwrap();
        assert_eq!(found.header.unwrap().cluster_id, ours.header.unwrap().cluster_id);
    });
}

#[test]
fn regions_are_found_by_key_by_successor_by_id_and_by_range() {
    with_cluster(async |pd, store| {
        let all = split(&store, &["g", "p"], false).await;
        let starts: Vec<Bytes> = all.iter().map(|region| region.start_key.clone()).collect();
        assert_eq!(starts, [Bytes::new(), encoded("g"), encoded("p")]);

        let request = pdpb::QueryRegionRequest {
            header: None,
            ids: vec![all[2].id, u64::MAX],
            keys: vec![encoded("h")],
            prev_keys: vec![encoded("h")],
        };
        let found = query(&pd, request).await;
        assert_eq!((found.key_id_map, found.prev_key_id_map), (vec![all[1].id], vec![all[0].id]));
        assert_eq!(found.regions_by_id.len(), 3);
        assert!(all.iter().all(|it| found.regions_by_id[&it.id].region.as_ref() == Some(it)));

        let range =
            |start, end| pdpb::KeyRange { start_key: encoded(start), end_key: encoded(end) };
        let request = pdpb::BatchScanRegionsRequest {
            ranges: vec![range("a", "b"), range("c", "g"), range("x", "y")],
            contain_all_key_range: true,
            ..Default::default()
        };
        let found: pdpb::BatchScanRegionsResponse =
            pd.call("pdpb.PD/BatchScanRegions", &request).await.unwrap();
        let found: Vec<_> = found.regions.into_iter().filter_map(|it| it.region).collect();
        assert_eq!(found, [all[0].clone(), all[2].clone()]);
    });
}

#[test]
fn a_region_with_both_kinds_of_keys_is_found_by_id_as_its_client_writes_keys() {
    with_cluster(async |pd, store| {
        let id = split(&store, &["m"], true).await[1].id;
        let by_id = async || {
            let request = pdpb::GetRegionByIdRequest { header: None, region_id: id };
            let found: pdpb::GetRegionResponse =
                pd.call("pdpb.PD/GetRegionByID", &request).await.unwrap();
            found.region.unwrap().start_key
        };
        query(&pd, pdpb::QueryRegionRequest { keys: vec![encoded("a")], ..Default::default() })
            .await;
        assert_eq!(by_id().await, "", "a transactional client cannot decode a raw key");
        assert_eq!(region(&pd, "z").await.0, id);
        assert_eq!(by_id().await, "m", "a raw client must not take the region for all keys");
    });
}

/// The client sends a reverse scan without an upper bound to the first region, and would retry an error of the region.
#[test]
fn a_range_outside_the_named_region_is_refused_for_good() {
    with_cluster(async |_, store| {
        let first = split(&store, &["g"], false).await.remove(0);
        let context = kvrpcpb::Context {
            region_id: first.id,
            region_epoch: first.region_epoch,
            ..Default::default()
        };
        let scan = kvrpcpb::ScanRequest {
            context: Some(context),
            reverse: true,
            end_key: "p".into(),
            limit: 1,
            version: 10,
            ..Default::default()
        };
        let found: kvrpcpb::ScanResponse = store.call("tikvpb.Tikv/KvScan", &scan).await.unwrap();
        assert!(
            found.error.as_ref().is_some_and(|it| it.abort.contains("outside region")),
            "{found:?}"
        );
    });
}

#[test]
fn a_barrier_holds_the_safe_point_back() {
    with_cluster(async |pd, _| {
        let advance = async || -> pdpb::AdvanceTxnSafePointResponse {
            let request = pdpb::AdvanceTxnSafePointRequest { target: 90, ..Default::default() };
            pd.call("pdpb.PD/AdvanceTxnSafePoint", &request).await.unwrap()
        };
        let barrier_id = "dump".to_owned();
        let barrier = pdpb::SetGcBarrierRequest {
            barrier_id: barrier_id.clone(),
            barrier_ts: 40,
            ttl_seconds: 3600,
            ..Default::default()
        };
        pd.call::<()>("pdpb.PD/SetGCBarrier", &barrier).await.unwrap();
        let held = advance().await;
        assert_eq!(held.new_txn_safe_point, 40);
        assert!(held.blocker_description.contains("dump"), "{held:?}");

        let delete = pdpb::DeleteGcBarrierRequest { barrier_id, ..Default::default() };
        pd.call::<()>("pdpb.PD/DeleteGCBarrier", &delete).await.unwrap();
        assert_eq!(advance().await.new_txn_safe_point, 90);
        let state: pdpb::GetGcStateResponse =
            pd.call("pdpb.PD/GetGCState", &pdpb::GetGcStateRequest::default()).await.unwrap();
        assert_eq!(state.gc_state.unwrap().txn_safe_point, 90);
    });
}
