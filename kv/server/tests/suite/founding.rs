//! The first start of a store, and a scheduler that has lost its folder.

use std::fs;
use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};

use client::{AdminRequest, Client, Options};
use proto::scheduler::{Addresses, Registration, Request, Response};
use testkit::wait_until;

use crate::support::cluster::Cluster;
use crate::support::program::{Program, command, complaint};
use crate::support::proxy::Proxy;
use crate::support::resp::Resp;
use crate::support::{http, members};

/// Starts a scheduler without stores. Returns it with the flag that names it.
fn scheduler() -> (Cluster, String) {
    let cluster = Cluster::start_scheduled(1, 0, &[]);
    let flag = format!("--scheduler={}", cluster.schedulers.as_ref().unwrap().natives());
    (cluster, flag)
}

async fn ask(flag: &str, request: Request) -> Response {
    let address = flag.trim_start_matches("--scheduler=");
    let options = Options { retries: u32::MAX, ..Options::default() };
    let client = Client::connect(address, options).await.unwrap();
    loop {
        match client.scheduler(request.clone()).await {
            // A scheduler listens shortly before it leads.
            Err(client::Error::Redirect { .. }) => tokio::task::yield_now().await,
            response => return response.unwrap(),
        }
    }
}

#[tokio::test]
async fn a_start_that_fails_leaves_no_store_behind() {
    let ((_cluster, flag), folder) = (scheduler(), tempfile::tempdir().unwrap());
    let (alone, new) = (folder.path().join("alone"), folder.path().join("new"));
    drop(Program::start(&alone, &[]));
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let status = format!("--status-addr={}", taken.local_addr().unwrap());
    for (path, wrong) in [(&alone, "--threads=1"), (&new, "--engine=memory"), (&new, &status)] {
        let line = complaint(path, &[&flag, "--peer-addr=127.0.0.1:0", wrong]);
        assert!(line.starts_with("tinykv-server: "), "{line}");
        assert_eq!(ask(&flag, Request::Stores).await, Response::Stores(Vec::new()), "{line}");
    }
}

#[tokio::test]
async fn a_cluster_whose_founder_never_came_up_is_founded_by_the_next_store() {
    let ((_cluster, flag), folder) = (scheduler(), tempfile::tempdir().unwrap());
    let addresses = Addresses { peer: "127.0.0.1:1".to_owned(), ..Addresses::default() };
    ask(&flag, Request::Register(Registration { nonce: 1, addresses, ..Registration::default() }))
        .await;
    let store = Program::start(folder.path(), &[&flag, "--peer-addr=127.0.0.1:0"]);
    let mut client = Resp::connect(store.resp());
    wait_until("a write is accepted", || client.run("SET a 1") == "OK");
}

#[test]
fn the_name_of_a_new_folder_is_synced_in_every_mode() {
    let (_cluster, scheduler) = scheduler();
    let fixed = ["--store-id=1", "--cluster=1=127.0.0.1:0"];
    let leaderless = ["--mode=leaderless", "--store-id=1", "--peer-addr=127.0.0.1:0"];
    for flags in [&[][..], &fixed, &leaderless, &[&scheduler, "--peer-addr=127.0.0.1:0"]] {
        let folder = tempfile::tempdir().unwrap();
        let parent = folder.path().canonicalize().unwrap();
        let synced = files_synced_until_ready(&command(&parent.join("a/b"), flags));
        for parent in [parent.join("a"), parent] {
            let name = format!("<{}>", parent.display());
            assert!(synced.contains(&name), "{flags:?}: no sync of {name} in\n{synced}");
        }
    }
}

/// Starts a server under strace, and returns the calls of `fsync` before it is ready, with the paths of their files.
fn files_synced_until_ready(server: &Command) -> String {
    let variables = server.get_envs().filter_map(|(name, value)| Some((name, value?)));
    // With `-D` the server is the child of this process, and strace ends with it.
    let mut child = Command::new("strace")
        .args(["-D", "-f", "-y", "--seccomp-bpf", "-e", "trace=fsync"])
        .arg(server.get_program())
        .args(server.get_args())
        .envs(variables)
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .expect("strace is installed");
    let lines = BufReader::new(child.stderr.take().unwrap()).lines().map_while(Result::ok);
    let before: Vec<String> = lines.take_while(|line| !line.contains("ready native=")).collect();
    child.kill().unwrap();
    child.wait().unwrap();
    before.join("\n")
}

#[test]
fn a_new_folder_is_private() {
    fn check(path: &Path) {
        let metadata = fs::metadata(path).unwrap();
        assert_eq!(metadata.permissions().mode() & 0o077, 0, "{}", path.display());
        if metadata.is_dir() {
            fs::read_dir(path).unwrap().for_each(|entry| check(&entry.unwrap().path()));
        }
    }
    let mut cluster = Cluster::start_scheduled(1, 1, &["--engine=bitcask"]);
    cluster.wait_ready(1);
    cluster.kill(1);
    check(&cluster.path(1));
}

#[tokio::test]
async fn a_scheduler_that_lost_its_folder_serves_nobody_of_the_old_cluster() {
    let mut cluster = Cluster::start_scheduled(1, 1, &[]);
    cluster.wait_ready(1);
    let client = Client::connect(cluster.natives(), Options::default()).await.unwrap();
    client.timestamp().await.unwrap();
    let schedulers = cluster.schedulers.as_mut().unwrap();
    schedulers.kill(1);
    schedulers.wipe(1);
    schedulers.start_store(1);
    let flag = format!("--scheduler={}", schedulers.natives());
    ask(&flag, Request::Status).await;
    let refusal = client.timestamp().await.unwrap_err().to_string();
    assert!(refusal.contains("recover-scheduler"), "{refusal}");
    wait_until("the store names the remedy", || {
        fs::read_to_string(cluster.log_file(1)).unwrap().contains("recover-scheduler")
    });

    // Nor after a new store has founded another cluster there.
    let folder = tempfile::tempdir().unwrap();
    let _stranger = Program::start(folder.path(), &[&flag, "--peer-addr=127.0.0.1:0"]);
    let new = Client::connect(cluster.natives(), Options::default()).await.unwrap();
    assert!(client.timestamp().await.is_err() && new.timestamp().await.is_err());
}

#[test]
fn a_copy_of_a_running_store_is_refused() {
    let (cluster, copy) = (Cluster::start_scheduled(1, 1, &[]), tempfile::tempdir().unwrap());
    cluster.wait_ready(1);
    fs::copy(cluster.path(1).join("CLUSTER"), copy.path().join("CLUSTER")).unwrap();
    let flag = format!("--scheduler={}", cluster.schedulers.as_ref().unwrap().natives());
    // On a busy machine the original may count as silent. Then it is the one that must stop.
    let line = complaint(copy.path(), &[&flag, "--peer-addr=127.0.0.1:0"]);
    wait_until("one of the two is refused", || {
        line.contains("store 1 is running already")
            || fs::read_to_string(cluster.log_file(1)).unwrap().contains("another process")
    });
}

#[test]
fn a_scheduler_that_lost_its_folder_is_replaced() {
    let mut cluster = Cluster::start_scheduled(3, 0, &[]);
    let schedulers = cluster.schedulers.as_mut().unwrap();
    schedulers.kill(3);
    members::admin(schedulers, &AdminRequest::RemovePeer { region: 1, store: 3 });
    schedulers.start_joiner(4);
    members::add(schedulers, 4);
    // The other two are a majority only with the new one.
    schedulers.kill(1);
    let status = schedulers.stores[&4].field("status").parse().unwrap();
    wait_until("a scheduler leads", || http::get(status, "/pd/api/v1/status").0 == 200);
}

#[test]
fn known_stores_restart_and_serve_without_the_scheduler() {
    let ((mut cluster, flag), folder) = (scheduler(), tempfile::tempdir().unwrap());
    // Their advertised addresses must stay, and the peer ports are remembered.
    let doors = [Proxy::start(), Proxy::start()];
    let start = |id: usize| {
        let advertised = format!("--advertise-addr={}", doors[id - 1].address);
        let flags = [&flag, &advertised, "--resp-addr=off", "--status-addr=off"];
        let store = Program::start(&folder.path().join(id.to_string()), &flags);
        doors[id - 1].set_target(store.field("native").parse().unwrap());
        store
    };
    let stores = [1, 2].map(start);
    let roster = folder.path().join("1/ROSTER");
    wait_until("store 1 knows store 2", || fs::read_to_string(&roster).unwrap().contains("\"2\":"));
    let status = cluster.schedulers.as_ref().unwrap().stores[&1].field("status").parse().unwrap();
    wait_until("both have the region", || {
        let operators = http::get(status, "/pd/api/v1/operators").1;
        operators.contains("\"end\":\"done\"")
    });
    cluster.schedulers.as_mut().unwrap().kill(1);
    drop(stores);
    let stores = [1, 2].map(start);
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let client = Client::connect(stores[0].field("native"), Options::default()).await.unwrap();
        let mut wait = testkit::Wait::new("a write succeeds");
        while client.raw().put("key", "value").await.is_err() {
            wait.pause();
        }
    });
}
