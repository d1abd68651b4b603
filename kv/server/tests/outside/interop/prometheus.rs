//! The dashboard and the alert rules of `docs/ops`, in a real Prometheus that scrapes real servers.

mod server;

use std::collections::BTreeSet;
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio};

use client::{Client, Level, Options};
use proto::scheduler::{Config, Request};
use serde_json::Value;
use testkit::{Wait, wait_until};

use crate::support::cluster::Cluster;
use crate::support::program::{Program, command};
use crate::support::resp::Resp;
use crate::support::rot::{NO_CACHE, SEGMENTS, fill, rot};
use crate::support::wall_clock::WallClock;
use server::{Prometheus, ops_file};

fn members(cluster: &Cluster) -> impl Iterator<Item = &Program> {
    cluster.stores.values().chain(cluster.schedulers.iter().flat_map(|it| it.stores.values()))
}

fn block_on<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(work)
}

/// Starts a leaderless cluster, and waits until its ring has all stores.
fn leaderless(folder: &Path, count: u64) -> Vec<Program> {
    let mut stores: Vec<Program> = Vec::new();
    for id in 1..=count {
        let join = stores.first().map(|first| format!("--join={}", first.field("peer")));
        let own = format!("--store-id={id}");
        let flags = ["--mode=leaderless", "--peer-addr=127.0.0.1:0", &own];
        let flags: Vec<&str> = flags.into_iter().chain(join.as_deref()).collect();
        stores.push(Program::start(&folder.join(format!("ring{id}")), &flags));
    }
    block_on(async {
        let client = Client::connect(stores[0].field("native"), Options::default()).await.unwrap();
        let (ring, mut wait) = (client.ring(Level::Quorum), Wait::new("the ring has all stores"));
        loop {
            let status = ring.status().await.unwrap();
            if status.stores.iter().filter(|it| it.partitions > 0).count() as u64 == count {
                return;
            }
            if let Ok(plan) = ring.plan().await {
                let _ = ring.commit(plan.version).await;
            }
            wait.pause();
        }
    });
    stores
}

#[test]
fn every_query_of_the_dashboard_returns_numbers() {
    let folder = tempfile::tempdir().unwrap();
    let (cluster, ring) = (Cluster::start_scheduled(1, 1, &[]), leaderless(folder.path(), 1));
    let prometheus = Prometheus::start(members(&cluster).chain(&ring));
    let dashboard: Value = serde_json::from_str(&ops_file("dashboard.json")).unwrap();
    let panels = dashboard["panels"].as_array().unwrap().iter();
    let targets = panels.filter_map(|panel| panel["targets"].as_array()).flatten();
    let queries: Vec<&str> = targets.map(|target| target["expr"].as_str().unwrap()).collect();
    assert!(queries.iter().any(|query| query.contains("histogram_quantile")));
    cluster.wait_ready(1);
    let mut client = cluster.client(1);
    for query in queries {
        let query = query.replace("$instance", ".*").replace("$__rate_interval", "1m");
        wait_until(&query, || {
            client.run("SET a 1");
            // A quantile of a series without requests is rightly NaN.
            let number = |it: &Value| it["value"][1].as_str()?.parse::<f64>().ok();
            prometheus.query(&query).iter().filter_map(number).any(f64::is_finite)
        });
    }
}

#[test]
fn every_alert_is_fired_by_a_real_fault() {
    let faults: [fn(&Path) -> Prometheus; 5] =
        [lose_stores, harm_a_lone_store, harm_replicas, slow_down, lose_a_leaderless_store];
    let mut fired = BTreeSet::new();
    for fault in faults {
        let folder = tempfile::tempdir().unwrap();
        fired.extend(fault(folder.path()).awaited);
    }
    let rules = ops_file("alerts.yaml");
    let names = rules.lines().filter_map(|line| line.trim().strip_prefix("- alert: "));
    assert_eq!(fired, names.collect());
}

fn lose_stores(_: &Path) -> Prometheus {
    let mut cluster = Cluster::start_scheduled(1, 3, &["--request-timeout=10m"]);
    let mut prometheus = Prometheus::start(members(&cluster));
    let schedulers = cluster.schedulers.as_ref().unwrap().natives();
    let ask = |request| {
        block_on(async {
            let client = Client::connect(&schedulers, Options::default()).await.unwrap();
            client.scheduler(request).await.unwrap()
        })
    };
    let configure = |config| ask(Request::Configure(Box::new(config)));
    prometheus.await_quiet();
    configure(Config { replicas: 5, ..Config::default() });
    prometheus.await_alerts(&["TinykvReplicasMissing"], || ());
    let hasty = Config { store_disconnected_ms: 5000, store_down_ms: 5000, ..Config::default() };
    configure(hasty.clone());
    cluster.kill(3);
    let alerts = ["TinykvDown", "TinykvStoreDown", "TinykvReplicasDown", "TinykvKeysAtRisk"];
    prometheus.await_alerts(&alerts, || ());
    cluster.kill(2);
    prometheus.await_alerts(&["TinykvKeysUnavailable"], || ());
    configure(Config { gc_keep_ms: 2000, ..hasty });
    prometheus
        .await_alerts(&["TinykvGarbageStalled"], || drop(ask(Request::Timestamps { count: 1 })));
    let mut clients = Vec::new();
    prometheus.await_alerts(&["TinykvNoLeader"], || {
        clients.push(cluster.client(1));
        clients.last_mut().unwrap().send(&[b"GET", b"key"]);
    });
    prometheus
}

fn harm_a_lone_store(folder: &Path) -> Prometheus {
    let (path, clock) = (folder.join("data"), WallClock::new(folder));
    let flags = [SEGMENTS, NO_CACHE, "--log-scrub-interval=5ms", "--max-connections=1"];
    let mut command = command(&path, &flags);
    clock.give_to(&mut command);
    let store = Program::spawn(&mut command);
    let mut prometheus = Prometheus::start([&store]);
    let mut client = Resp::connect(store.resp());
    fill(&mut client);
    prometheus.await_quiet();
    rot(&path);
    clock.set(-3600);
    let alerts = ["TinykvDamagedKeys", "TinykvClockJumped", "TinykvOverloaded"];
    prometheus.await_alerts(&alerts, || drop(TcpStream::connect(store.resp())));
    prometheus
}

fn harm_replicas(_: &Path) -> Prometheus {
    let checks = ["--log-scrub-interval=5ms", "--consistency-check-interval=1s"];
    let mut cluster = Cluster::start(3, &[&[SEGMENTS, NO_CACHE], &checks[..]].concat());
    fill(&mut cluster.client(1));
    let victim = cluster.leader(&[1]) % 3 + 1;
    let mut prometheus = Prometheus::start(members(&cluster));
    prometheus.await_quiet();
    rot(&cluster.path(victim).join("engine"));
    prometheus.await_alerts(&["TinykvDiskDamagesData"], || ());

    // A store that stands alone on the victim's engine writes a key with a valid checksum.
    cluster.kill(victim);
    let alone = Program::start(&cluster.path(victim).join("engine"), &[]);
    Resp::connect(alone.resp()).expect("SET stray value", "OK");
    alone.end("TERM");
    cluster.set_flags(victim, &["--disk-reserve=1024TiB"]);
    cluster.start_store(victim);
    prometheus.scrape(members(&cluster));
    prometheus.await_alerts(&["TinykvReplicasDiffer", "TinykvDiskShort"], || ());
    prometheus
}

/// Delays each sync, and each wake-up of another thread.
fn slow_down(folder: &Path) -> Prometheus {
    let plain = command(&folder.join("data"), &["--store-id=1", "--cluster=1=127.0.0.1:0"]);
    let variables = plain.get_envs().filter_map(|(name, value)| Some((name, value?)));
    // With `-D` the server is the child of this process, and strace ends with it.
    let mut slow = Command::new("strace");
    slow.args(["-D", "-f", "--seccomp-bpf", "-o", "/dev/null", "-e", "trace=fdatasync,futex"])
        .args(["-e", "inject=fdatasync:delay_exit=600ms", "-e", "inject=futex:delay_exit=70ms"])
        .arg(plain.get_program())
        .args(plain.get_args())
        .envs(variables)
        .stderr(Stdio::piped());
    let store = Program::spawn(&mut slow);
    let (mut prometheus, mut client) = (Prometheus::start([&store]), Resp::connect(store.resp()));
    let alerts = ["TinykvSlowDisk", "TinykvRaftThreadStarved"];
    prometheus.await_alerts(&alerts, || drop(client.run("SET a 1")));
    prometheus
}

fn lose_a_leaderless_store(folder: &Path) -> Prometheus {
    let mut stores = leaderless(folder, 4);
    let mut prometheus = Prometheus::start(&stores);
    drop(stores.pop());
    let (mut client, mut keys) = (Resp::connect(stores[0].resp()), 0..);
    prometheus.await_alerts(&["TinykvHintsPending"], || {
        client.run(&format!("SET key{} value", keys.next().unwrap()));
    });
    prometheus
}
