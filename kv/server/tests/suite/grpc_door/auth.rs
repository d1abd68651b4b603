//! Users at the gRPC door.

use grpc::pdpb::{UpdateGcSafePointRequest, UpdateGcSafePointResponse};
use tempfile::TempDir;
use tonic::Code;

use super::client::Client;
use super::{Config, RawPutRequest, RawPutResponse, Server, address, config};
use crate::support::start::file_flag;

/// `app:secret` and `app:wrong`.
const RIGHT: Option<&str> = Some("Basic YXBwOnNlY3JldA==");
const WRONG: Option<&str> = Some("Basic YXBwOndyb25n");

/// Returns a configuration in which `app` is the only user, and the folder of its file of users.
fn restricted() -> (Config, TempDir) {
    let folder = TempDir::new().unwrap();
    let users = "user default off\nuser app on >secret ~app:* +set\n";
    (config(&[&file_flag(&folder, "aclfile", users)]), folder)
}

#[tokio::test]
async fn every_request_needs_the_credentials_of_its_connection() {
    let (config, _folder) = restricted();
    let server = Server::start(config).unwrap();
    let mut client = Client::connect(address(&server)).await;
    let mut put = async |authorization, key: &'static str| {
        client.authorization = authorization;
        let request = RawPutRequest { key: key.into(), value: "v".into(), ..Default::default() };
        client.call("tikvpb.Tikv/RawPut", &request).await.map(|it: RawPutResponse| it.error)
    };
    // Before the connection has a user, and after.
    for _ in 0..2 {
        for authorization in [None, WRONG, Some("Basic ?")] {
            assert_eq!(put(authorization, "app:1").await, Err(Code::Unauthenticated));
        }
        assert_eq!(put(RIGHT, "app:1").await.unwrap(), "");
    }
    assert!(put(RIGHT, "other").await.unwrap().contains("no permissions"));
}

#[tokio::test]
async fn only_administrators_move_the_safe_point() {
    let (config, _folder) = restricted();
    let server = Server::start_scheduler(config, scheduler::Options::default()).unwrap();
    let mut client = Client::connect(address(&server)).await;
    client.authorization = RIGHT;
    let request = UpdateGcSafePointRequest { safe_point: 1, ..Default::default() };
    let moved = client.call::<UpdateGcSafePointResponse>("pdpb.PD/UpdateGCSafePoint", &request);
    assert_eq!(moved.await, Err(Code::PermissionDenied));
}
