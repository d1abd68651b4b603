//! Clients that wait: in blocking commands, and for publications.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use testkit::wait_until;

use crate::collections::{FLAGS, check};
use crate::support::cluster::Cluster;
use crate::support::resp::{Resp, show};
use crate::support::start;

/// Sends a command, and returns once the store has that many blocked clients.
fn block(cluster: &Cluster, store: u64, command: &str, count: usize) -> Resp {
    let (mut client, mut witness) = (cluster.client(store), cluster.client(store));
    client.send(&command.split(' ').map(str::as_bytes).collect::<Vec<_>>());
    wait_until(command, || {
        witness.run("INFO clients").contains(&format!("blocked_clients:{count}"))
    });
    client
}

fn next(client: &mut Resp) -> String {
    show(&client.receive().unwrap())
}

#[test]
fn blocked_clients_are_served_in_order_and_from_any_store() {
    let cluster = Cluster::start(3, &FLAGS);
    let mut first = block(&cluster, 1, "BLPOP a z 0", 1);
    let gone = block(&cluster, 1, "BLPOP z 0", 2);
    let mut second = block(&cluster, 1, "BLMOVE z b LEFT LEFT 0", 3);
    let mut chained = block(&cluster, 2, "BRPOP b 0", 1);
    let mut reader = block(&cluster, 2, "XREAD BLOCK 0 STREAMS s $", 2);
    drop(gone);
    wait_until("a client has left", || {
        cluster.client(1).run("INFO clients").contains("blocked_clients:2")
    });
    check(&mut cluster.client(3), &[("RPUSH z 1 2 3", "3"), ("XADD s 5 f v", "\"5-0\"")]);
    assert_eq!(
        [&mut first, &mut second, &mut chained].map(next),
        ["[\"z\", \"1\"]", "\"2\"", "[\"b\", \"2\"]"]
    );
    assert_eq!(next(&mut reader), "[[\"s\", [[\"5-0\", [\"f\", \"v\"]]]]]");
    check(&mut first, &[("LRANGE z 0 -1", "[\"3\"]"), ("BLPOP a 0.01", "(nil)")]);
}

/// Sends commands in one write.
fn pipeline(cluster: &Cluster, commands: &str) -> Resp {
    let mut client = cluster.client(1);
    client.send_raw((commands.replace("; ", "\r\n") + "\r\n").as_bytes());
    client
}

#[test]
fn a_blocked_client_is_served_before_the_next_command_of_a_pipeline() {
    let cluster = Cluster::start(3, &FLAGS);
    cluster.client(1).expect("SET ready 1", "OK");
    let mut blocked = block(&cluster, 1, "BLPOP q 0", 1);
    let mut writer = pipeline(&cluster, "RPUSH q 1; RPUSH q 2; LLEN q; DEL q");
    assert_eq!([(); 4].map(|()| next(&mut writer)), ["1", "2", "1", "1"]);
    assert_eq!(next(&mut blocked), "[\"q\", \"1\"]");
}

#[test]
fn the_skipped_answer_of_a_blocking_command_is_left_out_whole() {
    let cluster = Cluster::start(3, &FLAGS);
    let mut client = pipeline(&cluster, "PING; CLIENT REPLY SKIP; BLPOP q 0.01; ECHO after");
    assert_eq!([(); 2].map(|()| next(&mut client)), ["PONG", "\"after\""]);
}

#[test]
fn an_entry_wakes_few_consumers_of_each_group_and_all_readers() {
    const CONSUMERS: usize = 50;
    let cluster = Cluster::start(3, &FLAGS);
    let mut writer = cluster.client(1);
    check(&mut writer, &[("XGROUP CREATE s g $ MKSTREAM", "OK"), ("XGROUP CREATE s h $", "OK")]);
    let read = |group| format!("XREADGROUP GROUP {group} c COUNT 1 BLOCK 0 STREAMS s >");
    let mut consumers =
        Vec::from_iter((1..=CONSUMERS).map(|it| block(&cluster, 1, &read("g"), it)));
    let others =
        [read("h"), "XREAD BLOCK 0 STREAMS s $".into(), "XREAD BLOCK 0 STREAMS s 0".into()];
    let mut others = [0, 1, 2].map(|at| block(&cluster, 1, &others[at], CONSUMERS + 1 + at));
    let entries =
        || (1..=3).map(|it| cluster.metric(it, "tinykv_raft_entries_proposed_total")).sum::<f64>();
    let entry = |id| format!("[[\"s\", [[\"{id}-0\", [\"f\", \"v\"]]]]]");
    let before = entries();
    (1..=CONSUMERS).for_each(|id| writer.expect(&format!("XADD s {id} f v"), "-0"));
    assert_eq!(others.each_mut().map(next), [1; 3].map(entry));
    let taken = BTreeSet::from_iter(consumers.iter_mut().map(next));
    assert_eq!(taken, (1..=CONSUMERS).map(entry).collect());
    wait_until("the metrics count the entries", || entries() >= before + CONSUMERS as f64);
    assert!(entries() - before < 12.0 * CONSUMERS as f64, "{} entries", entries() - before);
}

#[test]
fn a_publication_reaches_the_subscribers_of_all_stores() {
    let cluster = Cluster::start(3, &FLAGS);
    let [mut channel, mut pattern, mut publisher] = [1, 2, 3].map(|store| cluster.client(store));
    check(&mut channel, &[("SUBSCRIBE news", "[\"subscribe\", \"news\", 1]")]);
    check(&mut pattern, &[("PSUBSCRIBE n*", "[\"psubscribe\", \"n*\", 1]")]);
    wait_until("the stores are connected", || {
        publisher.run("PUBSUB NUMSUB news") == "[\"news\", 1]"
            && publisher.run("PUBSUB NUMPAT") == "1"
    });
    check(
        &mut publisher,
        &[("PUBLISH news 1", "2"), ("EVAL return(redis.call('publish','news',2)) 0", "2")],
    );
    for message in 1..=2 {
        assert_eq!(next(&mut channel), format!("[\"message\", \"news\", \"{message}\"]"));
        assert_eq!(next(&mut pattern), format!("[\"pmessage\", \"n*\", \"news\", \"{message}\"]"));
    }
    channel.expect("GET a", "only (P|S)SUBSCRIBE");
}

/// Waits until a command at store 1, with a large last argument, sends store 2 nothing.
fn pass_by(cluster: &Cluster, command: &[&[u8]]) {
    let (mut client, large) = (cluster.client(1), vec![b'x'; 50_000]);
    let received = || cluster.metric(2, "tinykv_peer_received_bytes_total");
    wait_until("store 2 is left out", || {
        // The answer of store 2 comes after all that was sent to it before.
        let is_heard = client.run("PUBSUB NUMSUB there") == "[\"there\", 1]";
        let before = received();
        client.run_words(&[command, &[&large]].concat());
        is_heard
            && client.run("PUBSUB NUMSUB there") == "[\"there\", 1]"
            && received() - before < 50_000.0
    });
}

#[test]
fn a_store_gets_publications_only_from_the_moment_that_it_has_a_subscriber() {
    let cluster = Cluster::start(3, &FLAGS);
    let (mut subscriber, mut publisher) = (cluster.client(2), cluster.client(1));
    subscriber.run("HELLO 3");
    subscriber.run("SUBSCRIBE there");
    // What store 2 tells store 1 comes late.
    cluster.proxies[&(2, 1)].delay(Duration::from_millis(30));
    for (subscription, publication) in [
        (&["SUBSCRIBE a"][..], "PUBLISH a"),
        (&["PSUBSCRIBE b*"], "PUBLISH bb"),
        (&["SSUBSCRIBE c"], "SPUBLISH c"),
        (&["MULTI", "SUBSCRIBE d", "EXEC"], "PUBLISH d"),
    ] {
        pass_by(&cluster, &Vec::from_iter(publication.split(' ').map(str::as_bytes)));
        subscription.iter().for_each(|it| drop(subscriber.run(it)));
        assert_eq!(publisher.run(&format!("{publication} hello")), "1", "{subscription:?}");
        assert!(next(&mut subscriber).contains("hello"));
    }
}

#[test]
fn a_subscriber_that_does_not_read_is_cut_off() {
    let running = start::start_memory(&["--write-timeout=10m"]);
    let [mut subscriber, mut publisher] = [(); 2].map(|()| Resp::connect(start::resp(&running)));
    subscriber.expect("SUBSCRIBE news", "subscribe");
    let message = vec![b'x'; 1 << 20];
    let taken = (0..200)
        .take_while(|_| publisher.run_words(&[b"PUBLISH", b"news", &message]) == "1")
        .count();
    assert!((32..200).contains(&taken), "{taken}");
}

#[test]
fn a_writer_waits_for_a_chain_of_blocked_moves_across_regions() {
    let cluster = Cluster::start(3, &FLAGS);
    let mut there = block(&cluster, 1, "BRPOPLPUSH a z 0", 1);
    let mut back = block(&cluster, 1, "BRPOPLPUSH z b 0", 2);
    let mut writer = cluster.client(1);
    let begun = Instant::now();
    writer.expect("RPUSH a job", "1");
    let len = writer.run("LLEN b");
    // A writer waits no longer than this.
    assert!(len == "1" || begun.elapsed() >= Duration::from_millis(250), "the job is on its way");
    assert_eq!([&mut there, &mut back].map(next), ["\"job\""; 2]);
}

/// A blocked client looks at its keys every second, which waits for the leader.
#[test]
fn a_client_that_leaves_while_its_look_waits_takes_nothing_and_another_times_out() {
    let cluster = Cluster::start(3, &FLAGS[1..]);
    let leader = cluster.leader(&[1, 2, 3]);
    let (store, mut writer) = (leader % 3 + 1, cluster.client(leader));
    let gone = block(&cluster, store, "BLPOP q 0", 1);
    let (mut brief, begun) = (block(&cluster, store, "BLPOP r 2", 2), Instant::now());
    cluster.isolate(store, true);
    assert_eq!(next(&mut brief), "(nil)");
    assert!(begun.elapsed() < Duration::from_secs(30), "it has waited for the request's timeout");
    drop(gone);
    check(&mut writer, &[("RPUSH q job", "1")]);
    cluster.isolate(store, false);
    let mut witness = cluster.client(store);
    wait_until("the client has left", || witness.run("INFO clients").contains("blocked_clients:0"));
    check(&mut writer, &[("LPOP q", "\"job\"")]);
}

#[test]
fn a_blocked_client_gets_its_publications() {
    let cluster = Cluster::start(1, &[]);
    let (mut client, mut other) = (cluster.client(1), cluster.client(1));
    client.run("HELLO 3");
    client.run("SUBSCRIBE news");
    client.send(&[b"BLPOP", b"q", b"10"]);
    wait_until("it blocks", || other.run("INFO clients").contains("blocked_clients:1"));
    check(&mut other, &[("PUBLISH news hello", "1")]);
    assert!(next(&mut client).contains("hello"));
    check(&mut other, &[("RPUSH q job", "1")]);
    assert!(next(&mut client).contains("job"));
}
