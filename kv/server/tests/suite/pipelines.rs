//! Transactions and publications that follow each other on a connection share their waits, and keep their own answers.

use testkit::wait_until;

use crate::collections::{FLAGS, check};
use crate::support::cluster::Cluster;
use crate::support::resp::{Resp, encode, show};
use crate::support::start;

/// Sends all commands in one write, and checks that each reply begins as expected.
#[track_caller]
fn check_pipeline(client: &mut Resp, steps: &[(&str, &str)]) {
    let words = |(command, _): &(&str, &str)| {
        encode(&Vec::from_iter(command.split(' ').map(str::as_bytes)))
    };
    client.send_raw(&steps.iter().flat_map(words).collect::<Vec<u8>>());
    for (at, (command, expected)) in steps.iter().enumerate() {
        let reply = show(&client.receive().unwrap());
        assert!(reply.starts_with(expected), "step {at}, {command:.40}: {reply}");
    }
}

/// Returns the steps of a transaction.
fn multi<'a>(commands: &[&'a str], reply: &'a str) -> Vec<(&'a str, &'a str)> {
    let queued = commands.iter().map(|command| (*command, "QUEUED"));
    [("MULTI", "OK")].into_iter().chain(queued).chain([("EXEC", reply)]).collect()
}

fn check_order(client: &mut Resp) {
    let steps = [
        multi(&["INCR a", "RPUSH z 1 2"], "[1, 2]"),
        multi(&["INCR a", "INCR z"], "[2, (error) WRONGTYPE"),
        vec![("RPOPLPUSH z b", "\"2\""), ("LMOVE z b LEFT UP", "(error) ERR syntax")],
        multi(&["LRANGE b 0 -1", "INCR a"], "[[\"2\"], 3]"),
        vec![
            ("MULTI", "OK"),
            ("INCR a", "QUEUED"),
            ("NONE", "(error)"),
            ("EXEC", "(error) EXECABORT"),
        ],
        multi(&["INCR a"], "[4]"),
        multi(&["PING", "INCR a"], "[PONG, 5]"),
        multi(&["INCR a"], "[6]"),
        vec![("MULTI", "OK"), ("INCR a", "QUEUED"), ("DISCARD", "OK")],
        multi(&["INCR a"], "[7]"),
        vec![("WATCH a", "OK")],
        multi(&["INCR a"], "[8]"),
        multi(&["INCR a"], "[9]"),
        multi(&["SELECT 1", "INCR a"], "[OK, 1]"),
        multi(&["INCR a"], "[2]"),
        vec![("GET a", "\"2\"")],
    ];
    check_pipeline(client, &steps.concat());
}

#[test]
fn transactions_in_a_pipeline_keep_their_order_alone() {
    check_order(&mut Resp::connect(start::resp(&start::start_memory(&[]))));
}

#[test]
fn transactions_in_a_pipeline_keep_their_order_across_regions() {
    check_order(&mut Cluster::start(3, &FLAGS).client(2));
}

#[test]
fn transactions_in_a_pipeline_take_few_entries() {
    let cluster = Cluster::start(3, &FLAGS);
    let mut client = cluster.client(1);
    let entries =
        || (1..=3).map(|it| cluster.metric(it, "tinykv_raft_entries_proposed_total")).sum::<f64>();
    let before = entries();
    check_pipeline(&mut client, &multi(&["INCR a", "EXPIRE a 100"], "[").repeat(100));
    check(&mut client, &[("GET a", "\"100\"")]);
    wait_until("the metrics count the commits", || entries() > before + 1.0);
    assert!(entries() - before < 50.0, "{} entries", entries() - before);
}

#[test]
fn reads_of_a_stream_that_do_not_block_share_entries() {
    let cluster = Cluster::start(3, &FLAGS);
    let mut client = cluster.client(1);
    let entries =
        || (1..=3).map(|it| cluster.metric(it, "tinykv_raft_entries_proposed_total")).sum::<f64>();
    check(&mut client, &[("XGROUP CREATE s g $ MKSTREAM", "OK")]);
    let (before, read) = (entries(), "XREADGROUP GROUP g c STREAMS s >");
    let steps = [("XADD s * f v", "\""), (read, "[[\"s\", [["), (read, "(nil)")];
    check_pipeline(&mut client, &steps.repeat(100));
    wait_until("the metrics count the entries", || entries() > before);
    assert!(entries() - before < 50.0, "{} entries", entries() - before);
}

#[test]
fn a_transaction_that_is_refused_does_not_fail_its_neighbours() {
    let cluster = Cluster::start(3, &FLAGS);
    let long = format!("SET z{} 1", "x".repeat(70_000));
    let steps = [
        multi(&["INCR a"], "[1]"),
        multi(&["INCR a"], "[2]"),
        multi(&["INCR a", &long], "[(error)"),
        multi(&["INCR a"], "[3]"),
    ];
    check_pipeline(&mut cluster.client(1), &steps.concat());
}

#[test]
fn publications_in_a_pipeline_arrive_in_order() {
    let cluster = Cluster::start(3, &FLAGS);
    let [mut publisher, mut subscriber] = [1, 2].map(|store| cluster.client(store));
    subscriber.expect("SUBSCRIBE news", "subscribe");
    wait_until("the stores are connected", || publisher.run("PUBSUB NUMSUB news").contains('1'));
    let commands = Vec::from_iter((0..300).map(|it| format!("PUBLISH news {it}")));
    let steps = commands.iter().flat_map(|it| [(&it[..], "1"), ("PUBLISH other x", "0")]);
    check_pipeline(&mut publisher, &Vec::from_iter(steps.chain([("PING", "PONG")])));
    for number in 0..300 {
        assert_eq!(
            show(&subscriber.receive().unwrap()),
            format!("[\"message\", \"news\", \"{number}\"]")
        );
    }
}

/// Long rounds go to the write thread in parts, and short ones stay on the worker.
#[test]
fn pipelines_of_many_connections_get_their_own_answers() {
    for sync in ["--sync=always", "--sync=interval"] {
        let server = start::start_memory(&[sync, "--threads=1"]);
        let mut clients = [(); 12].map(|()| Resp::connect(start::resp(&server)));
        let mut pushed = std::collections::BTreeMap::new();
        for depth in [100, 1, 300, 2] {
            let values = |client| (0..depth).map(move |at| format!("{client}-{depth}-{at}"));
            for (number, client) in clients.iter_mut().enumerate() {
                let push = |value: String| encode(&[&b"RPUSH"[..], b"list", value.as_bytes()]);
                client.send_raw(&values(number).flat_map(push).collect::<Vec<u8>>());
            }
            for (number, client) in clients.iter_mut().enumerate() {
                let lens = (0..depth).map(|_| show(&client.receive().unwrap()).parse().unwrap());
                let lens: Vec<usize> = lens.collect();
                assert!(lens.is_sorted(), "{sync}: {lens:?}");
                pushed.extend(lens.into_iter().zip(values(number)));
            }
        }
        let expected = format!("{:?}", Vec::from_iter(pushed.values()));
        check_pipeline(&mut clients[0], &[("LLEN list", "4836"), ("LRANGE list 0 -1", &expected)]);
    }
}

/// A region answers only as many commands as fit into 16 MiB.
#[test]
fn large_replies_across_regions_are_all_given() {
    let mut cluster = Cluster::prepare(1, &FLAGS, [].into());
    cluster.has_large_entries = true;
    cluster.start_store(1);
    let (mut client, value) = (cluster.client(1), vec![b'x'; 1 << 20]);
    for number in 0..18 {
        assert_eq!(client.run_words(&[b"SET", format!("a{number}").as_bytes(), &value]), "OK");
        client.run_words(&[b"RPUSH", b"b", &value]);
    }
    check(&mut client, &[("SET z 1", "OK")]);
    client.expect("SCAN 0 COUNT 100 TYPE string", "\"a17\"");
    check_pipeline(&mut client, &[vec![("GET z", "\"1\"")], vec![("GET a0", "\"x"); 18]].concat());
    let (pops, last) = (vec![("LPOP b", "\"x"); 18], vec![("INCR z", "3"), ("LLEN b", "0")]);
    check_pipeline(&mut client, &[vec![("INCR z", "2")], pops, last].concat());
}
