//! Leaderless stores, and their folders.

use std::path::Path;

use tempfile::tempdir;
use testkit::wait_until;
use tinykv_server::Server;

use crate::support::program::Program;
use crate::support::resp::Resp;
use crate::support::start;

#[test]
fn redis_clients_use_convergent_types() {
    let folder = tempdir().unwrap();
    let path = format!("--path={}", folder.path().display());
    let server = start::start(&["--mode=leaderless", &path]);
    let mut client = Resp::connect(start::resp(&server));
    for (command, reply) in [
        ("SET a 5", "OK"),
        ("INCRBY a 2", "7"),
        ("MGET a x", "[\"7\", (nil)]"),
        ("DEL a x", "1"),
        ("SADD s b a b", "2"),
        ("SREM s b x", "1"),
        ("SMEMBERS s", "[\"a\"]"),
        ("SISMEMBER s a", "1"),
        ("SCARD none", "0"),
        ("HSET h f 1 g 2", "2"),
        ("HINCRBY h f 4", "5"),
        ("HDEL h g", "1"),
        ("HGETALL h", "[\"f\", \"5\"]"),
        ("HGET h g", "(nil)"),
        ("TYPE s", "set"),
        ("TYPE h", "hash"),
        ("TYPE none", "none"),
        ("SET text 1", "OK"),
        ("TYPE text", "string"),
        ("HGET s a", "(error) WRONGTYPE Operation against a key holding the wrong kind of value"),
        ("SET a 1 EX 9", "(error) ERR keys do not expire in a leaderless cluster"),
        ("DBSIZE", "(error) ERR keys are not listed or counted in a leaderless cluster"),
    ] {
        assert_eq!(client.run(command), reply, "{command}");
    }
    server.shutdown().unwrap();

    let other_mode = Server::start(start::config(&[&path])).unwrap_err().to_string();
    assert!(other_mode.contains("add --mode leaderless"), "{other_mode}");
    let again = start::start(&["--mode=leaderless", &path]);
    assert_eq!(Resp::connect(start::resp(&again)).run("SMEMBERS s"), "[\"a\"]");
}

#[test]
fn the_other_types_scripts_on_keys_and_databases_are_refused() {
    let folder = tempdir().unwrap();
    let server =
        start::start(&["--mode=leaderless", &format!("--path={}", folder.path().display())]);
    let mut client = Resp::connect(start::resp(&server));
    for command in ["LPUSH l a", "BLPOP l 0", "EVAL redis.call('set','k',1) 0", "SELECT 1"] {
        client.expect(command, "(error) ERR");
    }
}

/// Starts a store that listens for the others on a new port.
fn start_store(path: &Path, flags: &[&str]) -> Program {
    Program::start(path, &[&["--mode=leaderless", "--peer-addr=127.0.0.1:0"], flags].concat())
}

fn join(store: &Program) -> String {
    format!("--join={}", store.field("peer"))
}

fn wait_for_value(store: &Program) {
    let mut client = Resp::connect(store.resp());
    wait_until("the value is read", || client.run("GET k") == "\"v\"");
}

#[test]
fn stores_find_each_other_at_new_addresses() {
    let folders = [(); 2].map(|()| tempdir().unwrap());
    let first = start_store(folders[0].path(), &[]);
    assert_eq!(Resp::connect(first.resp()).run("SET k v"), "OK");
    let second = start_store(folders[1].path(), &[&join(&first)]);
    wait_for_value(&second);
    [first, second].into_iter().for_each(|it| drop(it.end("TERM")));
    let first = start_store(folders[0].path(), &[]);
    wait_for_value(&start_store(folders[1].path(), &[&join(&first)]));
}

#[test]
fn the_founder_rejoins_without_its_disk_and_later_starts_as_before() {
    let folders = [(); 3].map(|()| tempdir().unwrap());
    let first = start_store(folders[0].path(), &[]);
    assert_eq!(Resp::connect(first.resp()).run("SET k v"), "OK");
    let second = start_store(folders[1].path(), &[&join(&first)]);
    wait_for_value(&second);
    drop(first.end("KILL"));
    for flags in [&["--store-id=1", &join(&second)][..], &[]] {
        let first = start_store(folders[2].path(), flags);
        let mut client = Resp::connect(first.resp());
        let value = flags.len().to_string();
        wait_until("it has the ring", || client.run(&format!("SET k {value}")) == "OK");
        let mut client = Resp::connect(second.resp());
        wait_until("the other one reads it", || client.run("GET k") == format!("\"{value}\""));
        drop(first.end("TERM"));
    }
}
