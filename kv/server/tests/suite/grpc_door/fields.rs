//! Fields of requests that change the result: each is obeyed, or refused by its name.

use grpc::kvrpcpb::{self, Context, IsolationLevel};
use grpc::tikvpb::BatchCommandsResponse;
use grpc::tikvpb::batch_commands_request::request::Cmd;
use grpc::tikvpb::batch_commands_response::response::Cmd as Answer;
use grpc::{metapb, pdpb};

use super::client::Client;
use super::placement::{letters, with_cluster, write};
use super::{BATCHES, batch};

async fn get(store: &Client, context: Context, key: &'static str) -> kvrpcpb::GetResponse {
    let request = kvrpcpb::GetRequest {
        context: Some(context),
        key: key.into(),
        version: 50,
        need_commit_ts: true,
    };
    store.call("tikvpb.Tikv/KvGet", &request).await.unwrap()
}

#[test]
fn compare_and_swap_deletes_on_request() {
    with_cluster(async |_, store| {
        let put =
            kvrpcpb::RawPutRequest { key: "k".into(), value: "v".into(), ..Default::default() };
        store.call::<()>("tikvpb.Tikv/RawPut", &put).await.unwrap();
        for (expected, is_deleted) in [("other", false), ("v", true)] {
            let swap = kvrpcpb::RawCasRequest {
                key: "k".into(),
                previous_value: expected.into(),
                delete: true,
                ..Default::default()
            };
            let swapped: kvrpcpb::RawCasResponse =
                store.call("tikvpb.Tikv/RawCompareAndSwap", &swap).await.unwrap();
            assert_eq!((swapped.succeed, &swapped.previous_value[..]), (is_deleted, &b"v"[..]));
            let get = kvrpcpb::RawGetRequest { key: "k".into(), ..Default::default() };
            let found: kvrpcpb::RawGetResponse =
                store.call("tikvpb.Tikv/RawGet", &get).await.unwrap();
            assert_eq!(found.not_found, is_deleted);
        }
    });
}

#[test]
fn a_range_that_is_only_announced_is_not_deleted() {
    with_cluster(async |_, store| {
        write(&store, &["b"], 10, 11).await;
        for notify_only in [true, false] {
            let delete = kvrpcpb::DeleteRangeRequest {
                context: None,
                start_key: "a".into(),
                end_key: "c".into(),
                notify_only,
            };
            store.call::<()>("tikvpb.Tikv/KvDeleteRange", &delete).await.unwrap();
            assert_eq!(get(&store, Context::default(), "b").await.not_found, !notify_only);
        }
    });
}

#[test]
fn a_read_tells_the_commit_timestamp_of_its_version() {
    with_cluster(async |_, store| {
        write(&store, &["a"], 10, 11).await;
        write(&store, &["a"], 20, 21).await;
        write(&store, &["a"], 60, 61).await;
        assert_eq!(get(&store, Context::default(), "a").await.commit_ts, 21);
    });
}

#[test]
fn a_scan_samples_and_read_committed_passes_locks() {
    with_cluster(async |_, store| {
        write(&store, &["a", "b", "c", "d", "e"], 10, 11).await;
        let scan = async |sample_step, level: IsolationLevel| {
            let context = Some(Context { isolation_level: level.into(), ..Context::default() });
            let scan = kvrpcpb::ScanRequest {
                context,
                version: 20,
                limit: 9,
                sample_step,
                ..Default::default()
            };
            letters(
                &store
                    .call::<kvrpcpb::ScanResponse>("tikvpb.Tikv/KvScan", &scan)
                    .await
                    .unwrap()
                    .pairs,
            )
        };
        assert_eq!(scan(2, IsolationLevel::Si).await, "ace");
        write(&store, &["b"], 12, 0).await;
        assert_eq!(scan(0, IsolationLevel::Si).await, "aBcde");
        assert_eq!(scan(0, IsolationLevel::Rc).await, "abcde");
    });
}

#[test]
fn a_request_for_another_store_or_cluster_is_refused() {
    with_cluster(async |pd, store| {
        let peer = Some(metapb::Peer { store_id: u64::MAX, ..Default::default() });
        let refusal = get(&store, Context { peer, ..Context::default() }, "a").await.region_error;
        assert_eq!(refusal.unwrap().store_not_match.unwrap().request_store_id, u64::MAX);
        let refusal = get(&store, Context { cluster_id: 1, ..Context::default() }, "a").await.error;
        assert!(refusal.unwrap().abort.contains("cluster_id"));
        let request = pdpb::GetRegionRequest {
            header: Some(pdpb::RequestHeader { cluster_id: 1 }),
            region_key: "a".into(),
        };
        assert_eq!(
            pd.call::<()>("pdpb.PD/GetRegion", &request).await,
            Err(tonic::Code::FailedPrecondition)
        );
    });
}

/// Clients retry a gRPC status until they time out, but pass on an error in the response at once.
#[test]
fn what_is_not_supported_is_named_in_the_response() {
    with_cluster(async |_, store| {
        for (isolation_level, name) in
            [(IsolationLevel::RcCheckTs.into(), "RCCheckTS"), (77, "isolation_level 77")]
        {
            let error =
                get(&store, Context { isolation_level, ..Context::default() }, "a").await.error;
            assert!(error.unwrap().abort.contains(name), "{name}");
        }
        let prewrite =
            kvrpcpb::PrewriteRequest { skip_constraint_check: true, ..Default::default() };
        let response: kvrpcpb::PrewriteResponse =
            store.call("tikvpb.Tikv/KvPrewrite", &prewrite).await.unwrap();
        assert!(response.errors[0].abort.contains("skip_constraint_check"));

        let mut call = store.begin(BATCHES).await;
        call.send(&batch([(1, Cmd::Flush(kvrpcpb::Unread {}))]));
        match call.receive::<BatchCommandsResponse>().await.unwrap().responses.remove(0).cmd {
            Some(Answer::Flush(response)) => {
                assert!(response.error.unwrap().abort.contains("pipelined"))
            }
            other => panic!("{other:?} is no answer to a flush"),
        }
    });
}
