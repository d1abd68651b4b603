//! A leaderless store of its own, and its folder.

use tempfile::tempdir;
use tinykv_server::Server;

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
