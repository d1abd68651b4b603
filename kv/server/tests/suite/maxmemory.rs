//! The limit on the size of the data, and its eviction policies.

use std::ops::Range;

use tinykv_server::Running;
use tinykv_server::config::Request;

use crate::support::http;
use crate::support::resp::{Resp, show};
use crate::support::start::{resp, start};

/// Starts a store that holds between 90 and 100 of the keys that `fill` writes.
fn limited(policy: &str) -> (Running, Resp) {
    let server = start(&["--engine=memory", "--maxmemory=100KiB", "--maxmemory-policy", policy]);
    let client = Resp::connect(resp(&server));
    (server, client)
}

/// Sets keys. Returns how many were accepted.
fn fill(client: &mut Resp, keys: Range<usize>, options: &str) -> usize {
    keys.filter(|key| client.run(&format!("SET {key} {} {options}", "v".repeat(1000))) == "OK")
        .count()
}

/// Reads keys. Returns how many exist.
fn present(client: &mut Resp, keys: Range<usize>) -> usize {
    // A write makes room first. Otherwise a tick might do that in the middle of the count.
    assert_eq!(client.run("DEL absent"), "0");
    keys.filter(|key| client.run(&format!("GET {key}")) != "(nil)").count()
}

#[test]
fn without_eviction_only_commands_that_add_data_are_refused() {
    let (server, mut client) = limited("noeviction");
    let has_alarm = || {
        http::get(server.addresses().status.unwrap(), "/status").1.contains(r#""kind":"memory""#)
    };
    assert!((90..100).contains(&fill(&mut client, 0..200, "")));
    assert!(has_alarm());
    client.send_raw(b"MULTI\r\nDEL 0\r\nSET a b\r\nEXEC\r\nEXPIRE 0 1000\r\nSET a b\r\nDEL 0 1 2\r\nSET a b\r\n");
    let answers = [(); 8].map(|()| show(&client.receive().unwrap()));
    let oom = "OOM command not allowed when used memory > 'maxmemory'.";
    assert_eq!(answers[2], format!("(error) {oom}"));
    assert_eq!(answers[3], "(error) EXECABORT Transaction discarded because of previous errors.");
    assert_eq!(answers[4..], ["1", &format!("(error) {oom}"), "3", "OK"]);
    assert!(!has_alarm());
}

#[test]
fn every_policy_keeps_the_limit_and_evicts_no_more_than_that_takes() {
    let (_server, mut client) = limited("noeviction");
    for policy in [
        "allkeys-lru",
        "volatile-lru",
        "allkeys-lfu",
        "volatile-lfu",
        "allkeys-random",
        "volatile-random",
        "volatile-ttl",
    ] {
        client.expect(&format!("CONFIG SET maxmemory-policy {policy}"), "OK");
        client.expect("FLUSHALL", "OK");
        client.expect("CONFIG RESETSTAT", "OK");
        assert_eq!(fill(&mut client, 0..200, "EX 100000"), 200, "{policy}");
        let kept = present(&mut client, 0..200);
        assert!((90..100).contains(&kept), "{policy}: {kept}");
        client.expect("INFO stats", &format!("evicted_keys:{}\r", 200 - kept));
    }
}

#[test]
fn keys_in_use_are_kept() {
    for policy in ["allkeys-lru", "allkeys-lfu"] {
        let (_server, mut client) = limited(policy);
        for first in (0..300).step_by(10) {
            fill(&mut client, first..first + 10, "");
            assert_eq!(present(&mut client, 0..10), 10, "{policy}");
        }
    }
}

#[test]
fn a_volatile_policy_evicts_only_keys_that_still_expire() {
    let (_server, mut client) = limited("volatile-ttl");
    fill(&mut client, 0..50, "EX 200000");
    fill(&mut client, 50..100, "EX 100000");
    assert_eq!(present(&mut client, 0..50), 50);
    // Some of these are already chosen as the next victims.
    let persisted =
        (50..100).rev().filter(|key| client.run(&format!("PERSIST {key}")) == "1").count();
    assert!(fill(&mut client, 100..200, "") < 100);
    assert_eq!([present(&mut client, 0..50), present(&mut client, 50..100)], [0, persisted]);
}

#[test]
fn stores_that_cannot_keep_a_limit_refuse_it() {
    for flag in ["--engine=lsm", "--mode=leaderless", "--scheduler=127.0.0.1:1"] {
        let error = Request::parse(["server", "--maxmemory=1GiB", flag].map(String::from).into());
        assert!(error.unwrap_err().to_string().contains("maxmemory needs"), "{flag}");
    }
}

#[test]
fn the_keys_of_every_database_are_evicted() {
    for policy in ["allkeys-lru", "volatile-ttl"] {
        let (_server, mut client) = limited(policy);
        fill(&mut client, 0..50, "EX 1000");
        client.expect("SELECT 3", "OK");
        assert_eq!(fill(&mut client, 0..200, "EX 100000"), 200, "{policy}");
        assert!((88..100).contains(&present(&mut client, 0..200)), "{policy}");
    }
}
