//! A bit flips in a data file of a running store.

use proto::admin::EventKind;
use testkit::wait_until;

use crate::support::cluster::Cluster;
use crate::support::events::{has_alarm, has_event};
use crate::support::http;
use crate::support::program::Program;
use crate::support::resp::Resp;
use crate::support::rot::{NO_CACHE, SEGMENTS, VALUE, fill, rot};

fn found(value: &str) -> String {
    format!("\"{value}\"")
}

/// Damages the data of one of three stores. Returns the cluster.
fn with_rot(victim: impl Fn(u64) -> u64, scrub: &str) -> (Cluster, u64) {
    let cluster = Cluster::start(3, &["--request-timeout=60s", SEGMENTS, NO_CACHE, scrub]);
    fill(&mut cluster.client(1));
    (1..=3).for_each(|id| cluster.wait_ready(id));
    let victim = victim(cluster.leader(&[1]));
    rot(&cluster.path(victim).join("engine"));
    (cluster, victim)
}

/// Waits until the damage is repaired, and checks that it was told, that writes which need the value
/// work, and that the store starts again.
fn check_repaired(mut cluster: Cluster, victim: u64) {
    wait_until("the region is repaired", || {
        cluster.metric(victim, "tinykv_raft_regions_repaired_total") > 0.0
    });
    assert!(cluster.metric(victim, "tinykv_raft_damage_found_total") >= 1.0);
    let log = std::fs::read_to_string(cluster.log_file(victim)).unwrap();
    assert!(log.contains("data of a region is damaged"), "{log}");
    assert!(log.contains("was replaced by that of another store"), "{log}");
    let longer = format!("{VALUE}, longer");
    let mut client = cluster.client(victim);
    let len = client.run_words(&[b"APPEND", b"key", b", longer"]);
    assert_eq!(len, longer.len().to_string());
    for id in 1..=3 {
        assert_eq!(cluster.client(id).run("GET key"), found(&longer), "from store {id}");
    }
    cluster.kill(victim);
    cluster.start_store(victim);
    cluster.wait_ready(victim);
    assert_eq!(cluster.client(victim).run("GET key"), found(&longer));
}

#[test]
fn a_read_of_damaged_data_is_answered_and_the_region_repaired() {
    for victim in [|leader| leader, |leader| leader % 3 + 1] {
        let (cluster, victim) = with_rot(victim, "--log-scrub-interval=0s");
        for id in 1..=3 {
            assert_eq!(cluster.client(id).run("GET key"), found(VALUE), "from store {id}");
        }
        check_repaired(cluster, victim);
    }
}

#[test]
fn damaged_data_that_nobody_reads_is_found_and_repaired() {
    let (cluster, victim) = with_rot(|leader| leader % 3 + 1, "--log-scrub-interval=5ms");
    check_repaired(cluster, victim);
}

#[test]
fn stores_compare_their_data_and_agree() {
    let cluster = Cluster::start(3, &["--consistency-check-interval=100ms", SEGMENTS]);
    fill(&mut cluster.client(1));
    let sum = |name: &str| (1..=3).map(|id| cluster.metric(id, name)).sum::<f64>();
    wait_until("the peers are compared", || sum("tinykv_raft_comparisons_total") >= 3.0);
    assert_eq!(sum("tinykv_raft_comparisons_differing_total"), 0.0);
    assert_eq!(sum("tinykv_raft_damage_found_total"), 0.0);
}

/// Nobody has another copy: the damage is told, and everything else goes on.
#[test]
fn a_store_alone_tells_of_damaged_data_and_goes_on() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("data");
    let program = Program::start(&path, &[SEGMENTS, NO_CACHE, "--log-scrub-interval=5ms"]);
    let mut client = Resp::connect(program.resp());
    fill(&mut client);
    rot(&path);
    let status = program.field("status").parse().unwrap();
    wait_until("the damage is found", || http::metric(status, "tinykv_engine_damaged_keys") > 0.0);
    assert!(has_alarm(&program, "damage"));
    wait_until("the event is recorded", || has_event(&program, EventKind::Damage, ""));
    let (code, health) = http::get(status, "/health");
    assert!(code == 200 && health.contains("damaged"), "{code} {health}");
    for command in ["GET key", "APPEND key more"] {
        let answer = client.run(command);
        assert!(answer.contains("damaged") && answer.contains("backup"), "{answer}");
    }
    assert_eq!(client.run("SET other value"), "OK");
    drop(program);
    let program = Program::start(&path, &[SEGMENTS, NO_CACHE, "--log-scrub-interval=5ms"]);
    let mut client = Resp::connect(program.resp());
    assert_eq!(client.run("GET other"), found("value"));
    assert_eq!(client.run("SET key new"), "OK");
    assert_eq!(client.run("GET key"), found("new"));
    let status = program.field("status").parse().unwrap();
    wait_until("the store is healthy", || http::get(status, "/health").1.contains("ok\n"));
}

#[test]
fn the_scheduler_reports_a_region_without_a_sound_replica() {
    let cluster = Cluster::start_scheduled(1, 1, &[SEGMENTS, NO_CACHE, "--log-scrub-interval=5ms"]);
    fill(&mut cluster.client(1));
    rot(&cluster.path(1).join("engine"));
    let status = cluster.schedulers.as_ref().unwrap().stores[&1].field("status").parse().unwrap();
    wait_until("the scheduler names the damage", || {
        http::get(status, "/health").1.contains("store 1 is holding damaged data")
    });
}
