//! Collections and databases: among strings, across regions, and what they leave behind.

use std::thread;

use testkit::wait_until;

use crate::support::cluster::Cluster;
use crate::support::resp::Resp;
use crate::support::start;

/// `a` and `z` are in different regions, whose leaders stay.
pub(crate) const FLAGS: [&str; 3] =
    ["--split-keys=m", "--request-timeout=60s", "--raft-election-ticks=40"];

#[track_caller]
pub(crate) fn check(client: &mut Resp, steps: &[(&str, &str)]) {
    for (command, reply) in steps {
        assert_eq!(client.run(command), *reply, "{command}");
    }
}

const WRONG_TYPE: &str =
    "(error) WRONGTYPE Operation against a key holding the wrong kind of value";

fn check_among_strings(client: &mut Resp) {
    check(
        client,
        &[
            ("RPUSH a x y", "2"),
            ("SET z 1", "OK"),
            ("TYPE a", "list"),
            ("MGET a z", "[(nil), \"1\"]"),
        ],
    );
    for command in [
        "GET a",
        "INCR a",
        "APPEND a b",
        "GETSET a b",
        "SET a b XX GET",
        "GETDEL a",
        "STRLEN a",
        "SADD a b",
        "LPUSH z b",
        "LMOVE a z LEFT LEFT",
    ] {
        assert_eq!(client.run(command), WRONG_TYPE, "{command}");
    }
    check(
        client,
        &[
            ("EXPIRE a 1000", "1"),
            ("RENAME a y", "OK"),
            ("EXPIRE y 940 GT", "0"),
            ("EXPIRE y 1001 LT", "0"),
            ("LRANGE y 0 -1", "[\"x\", \"y\"]"),
            ("SCAN 0 TYPE list", "[\"0\", [\"y\"]]"),
            ("MOVE y 3", "1"),
            ("KEYS *", "[\"z\"]"),
            ("SELECT 3", "OK"),
            ("KEYS *", "[\"y\"]"),
            ("DBSIZE", "1"),
            ("GET z", "(nil)"),
            ("RANDOMKEY", "\"y\""),
            ("MULTI", "OK"),
            ("LMOVE y b LEFT LEFT", "QUEUED"),
            ("SADD y s", "QUEUED"),
            ("SELECT 0", "QUEUED"),
            ("INCR z", "QUEUED"),
            ("EXEC", &format!("[\"x\", {WRONG_TYPE}, OK, 2]")),
            ("FLUSHDB", "OK"),
            ("SELECT 3", "OK"),
            ("LRANGE b 0 -1", "[\"x\"]"),
            ("MSET b 1 y 2", "OK"),
            ("DEL b", "1"),
            ("RPUSH b new", "1"),
            ("LRANGE b 0 -1", "[\"new\"]"),
            ("SET b 1 XX", "OK"),
            ("SET b 2 XX GET EX 1000", "\"1\""),
            ("SET b 3 XX GET KEEPTTL", "\"2\""),
            ("EXPIRE b 940 GT", "0"),
            ("EXPIRE b 1001 LT", "0"),
            ("SET b 4 XX GET", "\"3\""),
            ("TTL b", "-1"),
            ("SET b 5 XX GET PXAT 1", "\"4\""),
            ("SET b 6 XX GET", "(nil)"),
            ("EXISTS b", "0"),
        ],
    );
}

#[test]
fn collections_live_among_strings_on_a_standalone_store() {
    let running = start::start_memory(&[]);
    check_among_strings(&mut Resp::connect(start::resp(&running)));
}

#[test]
fn collections_live_among_strings_across_regions() {
    check_among_strings(&mut Cluster::start(3, &FLAGS).client(2));
}

#[test]
fn every_way_of_removing_a_collection_frees_its_elements() {
    // lsm and RocksDB do not count the bytes of live keys.
    let running = start::start(&["--engine=memory"]);
    let mut client = Resp::connect(start::resp(&running));
    for members in [3, 500] {
        let add = (0..members).fold("ZADD a".to_owned(), |words, it| format!("{words} {it} m{it}"));
        for removal in [
            "DEL a",
            "SET a 1 PX 1",
            "SET a 1 XX PX 1",
            "PEXPIRE a 1",
            "FLUSHDB",
            "ZREMRANGEBYRANK a 0 -1",
            "ZUNIONSTORE a 1 none",
        ] {
            check(&mut client, &[(&add, &members.to_string())]);
            assert!(!client.run(removal).contains("error"), "{removal}");
            wait_until(removal, || client.run("INFO memory").contains("used_memory_dataset:0\r"));
        }
    }
}

#[test]
fn a_watch_sees_the_change_of_an_element_and_no_command_that_changes_nothing() {
    let cluster = Cluster::start(3, &FLAGS);
    let (mut one, mut other) = (cluster.client(1), cluster.client(2));
    check(&mut one, &[("HSET a f 1", "1")]);
    for (change, reply) in [
        ("HSET a f 1", "(nil)"),
        ("HDEL a none", "[0]"),
        ("EVAL redis.call('hset','a','g',1) 0", "(nil)"),
    ] {
        check(&mut one, &[("WATCH a", "OK")]);
        assert!(!other.run(change).contains("error"), "{change}");
        check(&mut one, &[("MULTI", "OK"), ("SREM z none", "QUEUED"), ("EXEC", reply)]);
    }
}

#[test]
fn moves_between_regions_lose_and_repeat_no_element() {
    let cluster = Cluster::start(3, &FLAGS);
    check(&mut cluster.client(1), &[("RPUSH a 1 2 3", "3"), ("RPUSH z 4 5", "2")]);
    thread::scope(|scope| {
        for (store, command) in
            [(1, "LMOVE a z LEFT RIGHT"), (2, "LMOVE z a LEFT RIGHT"), (3, "RPOPLPUSH a a")]
        {
            let mut client = cluster.client(store);
            scope.spawn(move || {
                (0..30).for_each(|_| assert!(!client.run(command).contains("error"), "{command}"))
            });
        }
        let mut client = cluster.client(3);
        for _ in 0..20 {
            check(
                &mut client,
                &[("MULTI", "OK"), ("LRANGE a 0 -1", "QUEUED"), ("LRANGE z 0 -1", "QUEUED")],
            );
            let mut digits: Vec<char> =
                client.run("EXEC").chars().filter(char::is_ascii_digit).collect();
            digits.sort_unstable();
            assert_eq!(String::from_iter(digits), "12345");
        }
    });
}

/// Celery records a job in this way just after it has popped it, and loses the job if that is refused.
#[test]
fn a_transaction_across_regions_waits_for_the_next_leader() {
    let cluster = Cluster::start(3, &FLAGS);
    let leader = cluster.leader(&[1, 2, 3]);
    let mut client = cluster.client(leader % 3 + 1);
    check(&mut client, &[("HSET a first 1", "1"), ("ZADD z 1 first", "1")]);
    check(&mut client, &[("MULTI", "OK"), ("HSET a job 2", "QUEUED"), ("ZADD z 2 job", "QUEUED")]);
    cluster.signal(leader, "STOP");
    let reply = client.run("EXEC");
    assert!(!reply.contains("error"), "{reply}");
    check(&mut client, &[("HLEN a", "2"), ("ZCARD z", "2")]);
}

#[test]
fn databases_are_swapped_and_sorts_read_other_keys_across_regions() {
    check(
        &mut Cluster::start(3, &FLAGS).client(2),
        &[
            ("RPUSH a 1 2 3", "3"),
            ("MSET z1 30 z2 10 z3 20", "OK"),
            ("HSET n2 name two", "1"),
            ("SORT a BY z* GET # GET n*->name LIMIT 0 2", "[\"2\", \"two\", \"3\", (nil)]"),
            ("EXPIRE a 1000", "1"),
            ("SELECT 1", "OK"),
            ("SADD a other", "1"),
            ("SWAPDB 0 1", "OK"),
            ("DBSIZE", "5"),
            ("EXPIRE a 940 GT", "0"),
            ("EXPIRE a 1001 LT", "0"),
            ("MULTI", "OK"),
            ("SORT a BY z* DESC STORE y", "QUEUED"),
            ("SWAPDB 1 0", "QUEUED"),
            ("EXEC", "[3, OK]"),
            ("SMEMBERS a", "[\"other\"]"),
            ("SELECT 0", "OK"),
            ("LRANGE y 0 -1", "[\"1\", \"3\", \"2\"]"),
        ],
    );
}

#[test]
fn a_sort_by_a_pattern_needs_the_permission_to_read_all_keys() {
    let running = start::start_memory(&[]);
    let mut client = Resp::connect(start::resp(&running));
    check(
        &mut client,
        &[
            ("RPUSH a 1", "1"),
            ("ACL SETUSER default resetkeys ~a", "OK"),
            ("SORT a GET #", "[\"1\"]"),
        ],
    );
    client.expect("SORT a GET secret*", "NOPERM");
}

/// The replies are those of Redis 7.0.
#[test]
fn places_are_found_by_their_distance() {
    let running = start::start_memory(&[]);
    check(
        &mut Resp::connect(start::resp(&running)),
        &[
            ("GEOADD a 13.4 52.52 berlin 2.35 48.86 paris 179.9 0 east -179.9 0 west", "4"),
            ("GEODIST a berlin paris km", "\"877.3375\""),
            ("GEOHASH a berlin none", "[\"u33dbbvx4t0\", (nil)]"),
            ("GEOPOS a paris", "[[\"2.34999865293502808\", \"48.86000112614513569\"]]"),
            (
                "GEOSEARCH a FROMMEMBER east BYRADIUS 30 km DESC WITHDIST",
                "[[\"west\", \"22.2454\"], [\"east\", \"0.0000\"]]",
            ),
            ("GEOSEARCH a FROMLONLAT 8 50 BYBOX 800 600 km", "[\"berlin\"]"),
            ("GEORADIUS a 0 0 20100 km COUNT 1 STOREDIST b", "1"),
            ("ZRANGE b 0 -1", "[\"paris\"]"),
            (
                "GEOADD a 0 86 pole",
                "(error) ERR invalid longitude,latitude pair 0.000000,86.000000",
            ),
        ],
    );
}
