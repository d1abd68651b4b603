//! Scripts that arrive together share a commit and a view, and each still behaves as if it ran alone.

use std::thread;

use testkit::wait_until;

use crate::collections::{FLAGS, check};
use crate::support::cluster::Cluster;
use crate::support::resp::{Resp, encode, show};
use crate::support::start;

const COUNT: &str = "return redis.call('incr', KEYS[1])";

fn eval(script: &str, key: &str) -> Vec<u8> {
    encode(&[b"EVAL", script.as_bytes(), b"1", key.as_bytes()])
}

fn replies(client: &mut Resp, count: usize) -> Vec<String> {
    (0..count).map(|_| show(&client.receive().unwrap())).collect()
}

/// Sends commands in one write, and returns their replies.
fn pipeline(client: &mut Resp, commands: &[Vec<u8>]) -> Vec<String> {
    client.send_raw(&commands.concat());
    replies(client, commands.len())
}

#[track_caller]
fn check_parts(replies: &[String], parts: &[&str]) {
    let is_like = |(reply, part): (&String, &&str)| match part.strip_prefix('*') {
        Some(part) => reply.contains(part),
        None => reply == part,
    };
    assert!(replies.len() == parts.len() && replies.iter().zip(parts).all(is_like), "{replies:?}");
}

#[test]
fn scripts_in_a_pipeline_keep_their_order_among_other_commands() {
    let running = start::start_memory(&[]);
    let commands = [
        eval(COUNT, "n"),
        eval("redis.call('select', 2) return redis.call('incr', KEYS[1])", "n"),
        eval(COUNT, "n"),
        encode(&[b"EVALSHA", b"none", b"0"]),
        encode(&[b"INCR", b"n"]),
        eval(COUNT, "n"),
        encode(&[b"NONE"]),
        eval("redis.call('incr', KEYS[1]) error('oh')", "n"),
        eval("return redis.call('get', 'n')", "other"),
        encode(&[b"GET", b"n"]),
        encode(&[b"SELECT", b"2"]),
        eval(COUNT, "n"),
    ];
    check_parts(
        &pipeline(&mut Resp::connect(start::resp(&running)), &commands),
        &["1", "1", "2", "*NOSCRIPT", "3", "4", "*unknown", "*oh", "\"5\"", "\"5\"", "OK", "2"],
    );
}

#[test]
fn a_script_that_is_stopped_takes_only_its_own_effects_with_it() {
    let running = start::start_memory(&[]);
    let [mut client, mut other, mut listener] =
        [(); 3].map(|()| Resp::connect(start::resp(&running)));
    listener.expect("SUBSCRIBE news", "subscribe");
    let refused = eval("redis.call('incrby', KEYS[1], 100) redis.call('flushall')", "n");
    let silent = eval("redis.call('publish', 'news', 'lost') redis.call('flushall')", "n");
    let (count, no) = (|| eval(COUNT, "n"), "*cannot be part of a script");
    check_parts(
        &pipeline(&mut client, &[refused.clone(), count(), refused, count(), silent, count()]),
        &[no, "1", no, "2", no, "3"],
    );
    other.expect("CONFIG SET busy-reply-threshold 500", "OK");
    let endless = eval("redis.call('incrby', KEYS[1], 100) while true do end", "n");
    client.send_raw(&[count(), endless, count()].concat());
    wait_until("the script is overdue", || other.run("PING").contains("BUSY"));
    other.expect("SCRIPT KILL", "OK");
    check_parts(&replies(&mut client, 3), &["4", "*killed", "5"]);
    check(&mut other, &[("GET n", "\"5\""), ("PUBLISH news last", "1")]);
    check_parts(&replies(&mut listener, 1), &["*last"]);
}

/// The others queue behind an endless script, so that they form batches, and its client is killed.
#[test]
fn clients_in_one_batch_keep_their_users_databases_and_protocols() {
    let running = start::start_memory(&[]);
    let [mut admin, mut blocker, mut two, mut three, mut limited] =
        [(); 5].map(|()| Resp::connect(start::resp(&running)));
    check(&mut admin, &[("HSET h f v", "1"), ("ACL SETUSER app on nopass ~* +eval", "OK")]);
    three.expect("HELLO 3", "proto");
    limited.expect("AUTH app x", "OK");
    let id = blocker.run("CLIENT ID");
    blocker.send_raw(&eval("redis.call('del', KEYS[1]) while true do end", "h"));
    wait_until("the script runs", || admin.run("FUNCTION KILL").contains("busy running"));
    let read = eval(
        "redis.setresp(3) local all = redis.call('hgetall', KEYS[1]) \
        redis.call('select', 1) return all",
        "h",
    );
    let waiting = [&mut two, &mut three, &mut limited];
    waiting.into_iter().for_each(|client| client.send_raw(&read));
    admin.expect(&format!("CLIENT KILL ID {id}"), "1");
    check_parts(&replies(&mut two, 1), &["[\"f\", \"v\"]"]);
    check_parts(&replies(&mut three, 1), &["{\"f\": \"v\"}"]);
    check_parts(&replies(&mut limited, 1), &["*can't run this command"]);
    check(&mut two, &[("HLEN h", "1")]);
}

#[test]
fn a_client_that_a_batch_wakes_is_served_before_the_next_command() {
    let running = start::start_memory(&[]);
    let [mut client, mut blocked] = [(); 2].map(|()| Resp::connect(start::resp(&running)));
    blocked.send(&[b"BLPOP", b"list", b"0"]);
    wait_until("it is blocked", || client.run("INFO clients").contains("blocked_clients:1"));
    let push = eval("return redis.call('rpush', KEYS[1], 'job')", "list");
    check_parts(&pipeline(&mut client, &[push, encode(&[b"LLEN", b"list"])]), &["1", "0"]);
    check_parts(&replies(&mut blocked, 1), &["[\"list\", \"job\"]"]);
}

#[test]
fn a_script_that_writes_too_much_does_not_fail_the_others() {
    let cluster = Cluster::start(3, &FLAGS);
    let large = "for i = 1, 3 do redis.call('set', 'a' .. i, string.rep('x', 3e6)) end";
    let commands = [eval(COUNT, "a"), eval(large, "a"), eval(COUNT, "a")];
    check_parts(&pipeline(&mut cluster.client(1), &commands), &["1", "*(error)", "2"]);
    check(&mut cluster.client(2), &[("EXISTS a1 a2 a3", "0")]);
}

/// Each script reads two keys that it computes, and writes one.
#[test]
fn a_pipeline_of_scripts_takes_few_reads_and_entries() {
    const SCRIPT: &str = "local n = redis.call('incr', KEYS[1]) \
        redis.call('exists', 'a:gone:' .. n) redis.call('hset', 'a:job:' .. n, 'f', n) return n";
    let cluster = Cluster::start(3, &FLAGS);
    let sum = |name| (1..=3).map(|store| cluster.metric(store, name)).sum::<f64>();
    let counts = || ["tinykv_raft_reads_total", "tinykv_raft_entries_proposed_total"].map(sum);
    for store in 1..=3 {
        let mut client = cluster.client(store);
        client.expect("DEL a", "");
        let before = counts();
        let replies = pipeline(&mut client, &vec![eval(SCRIPT, "a"); 100]);
        assert_eq!(replies, Vec::from_iter((1..=100).map(|it| it.to_string())));
        wait_until("the metrics count the commit", || counts()[1] > before[1]);
        let [reads, entries] = [0, 1].map(|at| counts()[at] - before[at]);
        assert!(reads < 50.0 && entries < 50.0, "store {store}: {reads} reads, {entries} entries");
    }
}

/// A reader must neither take a view for keys of another region, nor trust a key that is held in it.
#[test]
fn scripts_that_only_read_see_transfers_between_regions_whole() {
    const PAY: &str = "redis.call('hincrby', 'a2', 'n', -2) redis.call('hincrby', 'a1', 'n', 1) \
        return redis.call('hincrby', 'z', 'n', 1)";
    const SUM: &str = "local sum = 0 for _, key in ipairs {'a1', 'a2', 'z'} do \
        sum = sum + (redis.call('hget', key, 'n') or 0) end return sum";
    let cluster = Cluster::start(3, &FLAGS);
    thread::scope(|scope| {
        let payers = [1, 2].map(|store| {
            let mut client = cluster.client(store);
            scope.spawn(move || {
                for _ in 0..10 {
                    let replies = pipeline(&mut client, &vec![eval(PAY, "a2"); 3]);
                    assert!(replies.iter().all(|it| it.parse::<u8>().is_ok()), "{replies:?}");
                }
            })
        });
        let mut reader = cluster.client(3);
        while !payers.iter().all(|it| it.is_finished()) {
            check_parts(&pipeline(&mut reader, &[eval(SUM, "a0"), eval(SUM, "z0")]), &["0", "0"]);
        }
    });
    check(&mut cluster.client(3), &[("HGET z n", "\"60\""), ("HGET a2 n", "\"-120\"")]);
}

/// A single command and a transaction, each over both regions, share batches with a script.
#[test]
fn moves_between_regions_from_many_clients_take_each_element_once() {
    let cluster = Cluster::start(3, &FLAGS);
    let elements = Vec::from_iter((0..60).map(|it| it.to_string()));
    cluster.client(1).expect(&format!("RPUSH a {}", elements.join(" ")), "60");
    let take = |mut client: Resp, way: usize| {
        let mut once = || match way {
            0 => client.run("RPOPLPUSH a z"),
            1 => {
                let transaction = b"MULTI\r\nSADD seen 1\r\nRPOPLPUSH a z\r\nEXEC\r\n";
                client.send_raw(transaction);
                replies(&mut client, 4).remove(3)
            }
            _ => pipeline(&mut client, &[eval("return redis.call('rpoplpush', 'a', 'z')", "a")])
                .remove(0),
        };
        [(); 10].map(|()| once().split('"').nth(1).expect("it is an element").to_owned())
    };
    let mut taken: Vec<String> = thread::scope(|scope| {
        let clients = [(1, 0), (1, 0), (1, 1), (1, 2), (2, 1), (2, 0)];
        let threads = clients.map(|(store, way)| {
            let client = cluster.client(store);
            scope.spawn(move || take(client, way))
        });
        threads.into_iter().flat_map(|it| it.join().unwrap()).collect()
    });
    taken.sort_by_key(|it| it.parse::<u8>().unwrap());
    assert_eq!(taken, elements);
    check(&mut cluster.client(3), &[("LLEN a", "0"), ("LLEN z", "60")]);
}
