//! Keyspace notifications. The expected events are those of Redis 7.0.

use testkit::wait_until;

use crate::collections::{FLAGS, check};
use crate::support::cluster::Cluster;
use crate::support::resp::{Resp, show};
use crate::support::start;

fn subscribe(mut client: Resp) -> Resp {
    client.expect("PSUBSCRIBE __keyevent@*", "psubscribe");
    client
}

/// Returns the next event with its key, as in `0:set a`.
fn next(subscriber: &mut Resp) -> String {
    let message = show(&subscriber.receive().unwrap());
    let words: Vec<&str> = message.split('"').skip(5).step_by(2).collect();
    words.join(" ").replace("__keyevent@", "").replace("__", "")
}

fn check_events(writer: &mut Resp, subscriber: &mut Resp) {
    for (commands, events) in [
        ("SET a 1 EX 100", "0:new a, 0:set a, 0:expire a"),
        ("SETNX a 2; PERSIST z; MSET a 1 z 2", "0:set a, 0:new z, 0:set z"),
        ("DEL b a z a", "0:del a, 0:del z"),
        (
            "RPUSH a x; LMOVE a z LEFT RIGHT",
            "0:new a, 0:rpush a, 0:new z, 0:rpush z, 0:lpop a, 0:del a",
        ),
        ("MULTI; INCR a; SADD z x; LPOP z; EXEC", "0:new a, 0:incrby a, 0:lpop z, 0:del z"),
        (
            "EVAL redis.call('zincrby','z',1,'m')redis.call('del','a') 0",
            "0:new z, 0:zincr z, 0:del a",
        ),
        ("MOVE z 2", "2:new z, 0:move_from z, 2:move_to z"),
        ("SELECT 2; PEXPIRE z 1", "2:expire z, 2:expired z"),
    ] {
        commands.split("; ").for_each(|command| drop(writer.run(command)));
        let got: Vec<String> = events.split(", ").map(|_| next(subscriber)).collect();
        assert_eq!(got.join(", "), events, "{commands}");
    }
}

#[test]
fn a_standalone_store_announces_changes_expiry_and_eviction() {
    let running = start::start(&[
        "--engine=memory",
        "--notify-keyspace-events=EAn",
        "--maxmemory-policy=allkeys-lru",
    ]);
    let connect = || Resp::connect(start::resp(&running));
    let (mut writer, mut subscriber) = (connect(), subscribe(connect()));
    check_events(&mut writer, &mut subscriber);
    check(
        &mut writer,
        &[
            ("CONFIG SET notify-keyspace-events Ee", "OK"),
            ("SET a 1", "OK"),
            ("CONFIG SET maxmemory 1", "OK"),
        ],
    );
    assert_eq!(next(&mut subscriber), "2:evicted a");
    writer.expect("CONFIG SET notify-keyspace-events Em", "not supported");
}

#[test]
fn a_setting_at_one_store_announces_the_writes_at_another_to_the_subscribers_of_a_third() {
    let cluster = Cluster::start(3, &FLAGS);
    let (mut writer, mut subscriber) = (cluster.client(2), subscribe(cluster.client(3)));
    check(&mut cluster.client(1), &[("CONFIG SET notify-keyspace-events nEA", "OK")]);
    for store in 1..=3 {
        let mut client = cluster.client(store);
        wait_until("all stores are connected, and have the setting", || {
            client.run("PUBSUB NUMPAT") == "1"
                && client.run("CONFIG GET notify-keyspace-events").contains("AnE")
        });
    }
    check_events(&mut writer, &mut subscriber);
}
