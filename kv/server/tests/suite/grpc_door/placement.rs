//! A scheduler and a store, as the clients for Go and Java use them.

use bytes::Bytes;
use grpc::{etcdserverpb, kvrpcpb, pdpb};
use tempfile::TempDir;

use super::client::Client;
use super::{address, config};
use tinykv_server::{Running, Server};

struct Cluster {
    store: Running,
    scheduler: Running,
    _folder: TempDir,
}

/// Runs a test with a client of the scheduler and one of the store, once the first region is reported.
pub(super) fn with_cluster(test: impl AsyncFnOnce(Client, Client)) {
    let patient = "--request-timeout=1h";
    let scheduler =
        Server::start_scheduler(config(&[patient]), scheduler::Options::default()).unwrap();
    let folder = TempDir::new().unwrap();
    let path = format!("--path={}", folder.path().display());
    let joins = format!("--scheduler={}", address(&scheduler));
    let store =
        Server::start(config(&["--engine=bitcask", "--sync=never", patient, &path, &joins]))
            .unwrap();
    let cluster = Cluster { store, scheduler, _folder: folder };
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let pd = Client::connect(address(&cluster.scheduler)).await;
        region(&pd, "").await;
        test(pd, Client::connect(address(&cluster.store)).await).await;
    });
}

/// Returns the id and the first key of the region of a raw key, once it is reported.
pub(super) async fn region(pd: &Client, key: &'static str) -> (u64, Bytes) {
    let request = pdpb::GetRegionRequest { header: None, region_key: key.into() };
    let mut wait = testkit::Wait::new("the region is reported");
    loop {
        let found: pdpb::GetRegionResponse = pd.call("pdpb.PD/GetRegion", &request).await.unwrap();
        if let Some(region) = found.region {
            return (region.id, region.start_key);
        }
        wait.pause();
    }
}

#[test]
fn regions_are_split_and_scattered_on_request() {
    with_cluster(async |pd, _| {
        let (first, _) = region(&pd, "a").await;
        let request =
            pdpb::SplitRegionsRequest { header: None, split_keys: vec!["t".into(), "m".into()] };
        let split: pdpb::SplitRegionsResponse =
            pd.call("pdpb.PD/SplitRegions", &request).await.unwrap();
        assert_eq!(split.finished_percentage, 100);
        assert_eq!(region(&pd, "p").await, (split.regions_id[0], "m".into()));
        assert_eq!(region(&pd, "z").await, (split.regions_id[1], "t".into()));

        let request = pdpb::GetOperatorRequest { header: None, region_id: first };
        let operator: pdpb::GetOperatorResponse =
            pd.call("pdpb.PD/GetOperator", &request).await.unwrap();
        assert_eq!(operator.desc, "split-region");

        let regions_id = vec![split.regions_id[0], u64::MAX];
        let request = pdpb::ScatterRegionRequest { regions_id, ..Default::default() };
        let scattered: pdpb::ScatterRegionResponse =
            pd.call("pdpb.PD/ScatterRegion", &request).await.unwrap();
        assert_eq!(scattered.finished_percentage, 50);
    });
}

#[test]
fn the_safe_point_is_found_where_pd_has_it() {
    with_cluster(async |pd, _| {
        let request = pdpb::UpdateGcSafePointRequest { header: None, safe_point: 77 };
        let updated: pdpb::UpdateGcSafePointResponse =
            pd.call("pdpb.PD/UpdateGCSafePoint", &request).await.unwrap();
        assert_eq!(updated.new_safe_point, 77);
        let request = etcdserverpb::RangeRequest {
            key: "/tidb/store/gcworker/saved_safe_point".into(),
            ..Default::default()
        };
        let found: etcdserverpb::RangeResponse =
            pd.call("etcdserverpb.KV/Range", &request).await.unwrap();
        assert_eq!(found.kvs[0].value, "77");
    });
}

#[test]
fn a_read_goes_past_locks_that_its_client_has_resolved() {
    with_cluster(async |_, store| {
        let put = kvrpcpb::Mutation { key: "k".into(), value: "v".into(), ..Default::default() };
        let prewrite = kvrpcpb::PrewriteRequest {
            mutations: vec![put],
            primary_lock: "k".into(),
            start_version: 10,
            lock_ttl: 3000,
            ..Default::default()
        };
        store.call::<()>("tikvpb.Tikv/KvPrewrite", &prewrite).await.unwrap();
        let get = async |resolved_locks, committed_locks| -> kvrpcpb::GetResponse {
            let context =
                Some(kvrpcpb::Context { resolved_locks, committed_locks, ..Default::default() });
            let request = kvrpcpb::GetRequest {
                context,
                key: "k".into(),
                version: 20,
                need_commit_ts: false,
            };
            store.call("tikvpb.Tikv/KvGet", &request).await.unwrap()
        };
        assert!(get(vec![], vec![]).await.error.unwrap().locked.is_some());
        assert!(get(vec![10], vec![]).await.not_found);
        assert_eq!(get(vec![], vec![10]).await.value, "v");

        // Older clients resolve an expired lock by a cleanup without a time.
        let cleanup =
            kvrpcpb::CleanupRequest { key: "k".into(), start_version: 10, ..Default::default() };
        store.call::<()>("tikvpb.Tikv/KvCleanup", &cleanup).await.unwrap();
        assert!(get(vec![], vec![]).await.not_found);
    });
}

/// Locks keys for a transaction, and commits them at `commit_version` unless that is 0.
pub(super) async fn write(
    store: &Client,
    keys: &[&'static str],
    start_version: u64,
    commit_version: u64,
) {
    let keys: Vec<Bytes> = keys.iter().map(|key| Bytes::from(*key)).collect();
    let put = |key: &Bytes| kvrpcpb::Mutation {
        key: key.clone(),
        value: "v".into(),
        ..Default::default()
    };
    let (mutations, primary_lock) = (keys.iter().map(put).collect(), keys[0].clone());
    let prewrite = kvrpcpb::PrewriteRequest {
        mutations,
        primary_lock,
        start_version,
        lock_ttl: 3000,
        ..Default::default()
    };
    store.call::<()>("tikvpb.Tikv/KvPrewrite", &prewrite).await.unwrap();
    if commit_version > 0 {
        let commit =
            kvrpcpb::CommitRequest { keys, start_version, commit_version, ..Default::default() };
        store.call::<()>("tikvpb.Tikv/KvCommit", &commit).await.unwrap();
    }
}

/// Returns the keys of pairs, those that are locked in capitals.
pub(super) fn letters(pairs: &[kvrpcpb::KvPair]) -> String {
    let letter = |pair: &kvrpcpb::KvPair| match &pair.error {
        Some(error) => error.locked.as_ref().unwrap().key[0].to_ascii_uppercase() as char,
        None => pair.key[0] as char,
    };
    pairs.iter().map(letter).collect()
}

#[test]
fn reads_beside_locks_have_all_pairs_with_the_locks_in_their_places() {
    with_cluster(async |_, store| {
        write(&store, &["a", "b", "c", "e", "f", "g"], 10, 11).await;
        write(&store, &["b", "d", "g"], 12, 0).await;
        for (reverse, limit, expected) in [
            (false, 100, "aBcDefG"),
            (false, 3, "aBc"),
            (false, 2, "aB"),
            (true, 100, "GfeDcBa"),
            (true, 5, "GfeDc"),
        ] {
            let scan = kvrpcpb::ScanRequest { version: 20, limit, reverse, ..Default::default() };
            let found: kvrpcpb::ScanResponse =
                store.call("tikvpb.Tikv/KvScan", &scan).await.unwrap();
            assert_eq!(letters(&found.pairs), expected);
        }
        let keys = ["e", "b", "x", "a"].map(Bytes::from).to_vec();
        let get = kvrpcpb::BatchGetRequest { keys, version: 20, ..Default::default() };
        let found: kvrpcpb::BatchGetResponse =
            store.call("tikvpb.Tikv/KvBatchGet", &get).await.unwrap();
        assert_eq!(letters(&found.pairs), "eBa");
    });
}

#[test]
fn timestamps_in_the_future_are_refused() {
    const FUTURE: u64 = 1 << 62;
    with_cluster(async |pd, store| {
        let get = kvrpcpb::GetRequest { key: "k".into(), version: FUTURE, ..Default::default() };
        let read: kvrpcpb::GetResponse = store.call("tikvpb.Tikv/KvGet", &get).await.unwrap();
        assert!(read.error.unwrap().abort.contains("in the future"));
        write(&store, &["k"], 10, 0).await;
        let keys = vec!["k".into()];
        let commit = kvrpcpb::CommitRequest {
            keys,
            start_version: 10,
            commit_version: FUTURE,
            ..Default::default()
        };
        let committed: kvrpcpb::CommitResponse =
            store.call("tikvpb.Tikv/KvCommit", &commit).await.unwrap();
        assert!(committed.error.unwrap().abort.contains("in the future"));
        let request = pdpb::UpdateGcSafePointRequest { header: None, safe_point: FUTURE };
        assert_eq!(
            pd.call::<()>("pdpb.PD/UpdateGCSafePoint", &request).await,
            Err(tonic::Code::InvalidArgument)
        );
    });
}

#[test]
fn a_range_of_another_keyspace_is_an_error() {
    with_cluster(async |_, store| {
        let put =
            kvrpcpb::RawPutRequest { key: "k".into(), value: "v".into(), ..Default::default() };
        store.call::<()>("tikvpb.Tikv/RawPut", &put).await.unwrap();
        let context = Some(kvrpcpb::Context {
            api_version: kvrpcpb::ApiVersion::V2.into(),
            ..Default::default()
        });
        let (start_key, end_key) = ("r\0\0\x01a".into(), "r\0\0\x01b".into());
        let delete =
            kvrpcpb::RawDeleteRangeRequest { context, start_key, end_key, ..Default::default() };
        let deleted: kvrpcpb::RawDeleteRangeResponse =
            store.call("tikvpb.Tikv/RawDeleteRange", &delete).await.unwrap();
        assert!(deleted.error.contains("another keyspace"), "{deleted:?}");
        let get = kvrpcpb::RawGetRequest { key: "k".into(), ..Default::default() };
        assert_eq!(
            store.call::<kvrpcpb::RawGetResponse>("tikvpb.Tikv/RawGet", &get).await.unwrap().value,
            "v"
        );
    });
}

#[test]
fn a_deadlock_has_a_victim() {
    with_cluster(async |_, store| {
        let lock = async |start_version, key: &'static str| -> kvrpcpb::PessimisticLockResponse {
            let request = kvrpcpb::PessimisticLockRequest {
                mutations: vec![kvrpcpb::Mutation { key: key.into(), ..Default::default() }],
                primary_lock: key.into(),
                start_version,
                for_update_ts: start_version,
                wait_timeout: 60_000,
                ..Default::default()
            };
            store.call("tikvpb.Tikv/KvPessimisticLock", &request).await.unwrap()
        };
        assert!(lock(10, "a").await.errors.is_empty() && lock(20, "b").await.errors.is_empty());
        let (victim, owner) = tokio::select! {
            one = lock(10, "b") => (one, 20),
            other = lock(20, "a") => (other, 10),
        };
        assert_eq!(
            victim.errors[0].deadlock.as_ref().map(|it| it.lock_ts),
            Some(owner),
            "{victim:?}"
        );
    });
}

/// Its client has been told that it is committed, since all its keys are prewritten.
#[test]
fn a_cleanup_does_not_roll_back_an_asynchronous_commit() {
    with_cluster(async |_, store| {
        let put = |key: &'static str| kvrpcpb::Mutation { key: key.into(), ..Default::default() };
        let prewrite = kvrpcpb::PrewriteRequest {
            mutations: vec![put("first"), put("second")],
            primary_lock: "first".into(),
            secondaries: vec!["second".into()],
            use_async_commit: true,
            start_version: 10,
            lock_ttl: 3000,
            ..Default::default()
        };
        let prewritten: kvrpcpb::PrewriteResponse =
            store.call("tikvpb.Tikv/KvPrewrite", &prewrite).await.unwrap();
        assert!(prewritten.min_commit_ts > 0, "{prewritten:?}");
        for key in ["first", "second"] {
            let cleanup = kvrpcpb::CleanupRequest {
                key: key.into(),
                start_version: 10,
                ..Default::default()
            };
            let cleaned: kvrpcpb::CleanupResponse =
                store.call("tikvpb.Tikv/KvCleanup", &cleanup).await.unwrap();
            assert!(cleaned.error.is_some_and(|it| it.locked.is_some()), "{key}");
        }
    });
}
