//! Handlers, requests, replays and the failure detector, packet by packet.

use std::sync::atomic::{AtomicUsize, Ordering};

use serde::{Deserialize, Serialize, Serializer};
use tinykv_net::Event::{Down, Up};
use tinykv_net::{Endpoint, Error, Message, Options};

use crate::support::{Note, Record, endpoint, exchange, note, options, pair, pass, recorder};

/// Another type under any opcode.
#[derive(Serialize, Deserialize)]
struct Other<const OPCODE: u16>(f64);

impl<const OPCODE: u16> Message for Other<OPCODE> {
    const OPCODE: u16 = OPCODE;
}

fn ask(from: &mut Endpoint<Record>, to: u64, text: &'static str) -> Result<(), Error> {
    from.with(|_, context| {
        context.request(to, &Note(text.into()), |record, _, answer| {
            record.answers.push(answer.map_err(|error| error.to_string()));
        })
    })
}

#[test]
fn the_same_opcode_twice_is_an_error_at_the_start() {
    let router = recorder().on(|_, _, _, _: Other<1>| {});
    let error = Endpoint::new(options(1), Record::default(), router).err().unwrap().to_string();
    assert!(error.contains("Note and") && error.contains("have the opcode 1"), "{error}");
}

#[test]
fn a_bad_message_or_a_panic_costs_only_that_message() {
    let [mut one, mut two] = pair(options);
    one.with(|_, context| {
        context.send(2, &Note("before".into()));
        context.send(2, &Note("".into()));
        context.send(2, &Other::<1>(0.5));
        context.send(2, &Other::<9>(0.5));
        context.send(2, &Note("after".into()));
    });
    pass(&mut one, &mut two);
    assert_eq!(two.state().notes, ["before", "after"]);
    assert_eq!(two.context().counters().failed, 3);
}

#[test]
fn malformed_packets_and_unknown_senders_reach_no_handler() {
    let [mut one, mut two] = pair(options);
    let packet = note(&mut one, "whole");
    (0..packet.len()).for_each(|end| two.receive(1, packet.slice(..end)));
    two.receive(1, vec![0xff; 100].into());
    [0, 2, 9].into_iter().for_each(|from| two.receive(from, note(&mut one, "whose")));
    two.receive(1, note(&mut one, "next"));
    assert_eq!(two.state().notes, ["next"]);
}

#[test]
fn each_request_ends_exactly_once() {
    let [mut one, mut two] = pair(options);
    assert!(matches!(ask(&mut one, 3, "never heard"), Err(Error::Unavailable(3))));
    for (to, text) in [(1, "self"), (2, "two"), (2, "")] {
        ask(&mut one, to, text).unwrap();
    }
    exchange(&mut one, &mut two);
    ask(&mut one, 2, "late").unwrap();
    (0..=options(1).request_ticks).for_each(|_| one.tick());
    exchange(&mut one, &mut two);
    let failed = Err("the request failed at the other node: its handler panicked".to_owned());
    let late = Err("no answer: node 2 has sent none in time".to_owned());
    assert_eq!(one.state().answers, [Ok(4), Ok(3), failed, late]);
}

#[test]
fn a_multicast_is_encoded_once() {
    static ENCODINGS: AtomicUsize = AtomicUsize::new(0);
    #[derive(Deserialize)]
    struct Counted;
    impl Serialize for Counted {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            ENCODINGS.fetch_add(1, Ordering::Relaxed);
            serializer.serialize_bytes(b"all")
        }
    }
    impl Message for Counted {
        const OPCODE: u16 = Note::OPCODE;
    }
    let [mut one, mut two] = pair(options);
    one.with(|_, context| context.multicast([1, 2], &Counted));
    pass(&mut one, &mut two);
    assert!(one.state().notes == ["all"] && two.state().notes == ["all"]);
    assert_eq!(ENCODINGS.load(Ordering::Relaxed), 1);
}

#[test]
fn packets_may_overtake_within_the_window_and_never_arrive_twice() {
    let [mut one, mut two] = pair(options);
    let packets: Vec<_> = (0..300).map(|n| note(&mut one, &n.to_string())).collect();
    for n in [2, 0, 2, 0, 1, 3, 1, 299, 3, 171, 172, 172] {
        two.receive(1, packets[n].clone());
    }
    assert_eq!(two.state().notes, ["2", "0", "1", "3", "299", "172"]);
    assert_eq!(two.context().counters().stale, 6);
}

#[test]
fn a_packet_is_void_after_a_restart_of_either_side() {
    for restarted in [1, 2] {
        let mut nodes = pair(options);
        let old: Vec<_> = (0..9).map(|_| note(&mut nodes[0], "old")).collect();
        nodes[restarted - 1] = endpoint(Options { incarnation: 2, ..options(restarted as u64) });
        let [one, two] = &mut nodes;
        exchange(one, two);
        old.into_iter().for_each(|packet| two.receive(1, packet));
        two.receive(1, note(one, "new"));
        assert_eq!(two.state().notes, ["new"]);
        let id = restarted as u64;
        assert_eq!(nodes[2 - restarted].state().events, [Up(id), Down(id), Up(id)]);
    }
}

#[test]
fn replayed_heartbeats_do_not_keep_a_dead_node_up() {
    let [mut one, mut two] = pair(options);
    one.tick();
    let heartbeat = pass(&mut one, &mut two).remove(0);
    for _ in 0..=options(2).down_ticks {
        assert!(two.context().is_up(1));
        two.tick();
        two.receive(1, heartbeat.clone());
    }
    assert_eq!(two.state().events, [Up(1), Down(1)]);
}

#[test]
fn nodes_that_suspect_each_other_recover() {
    let [mut one, mut two] = pair(options);
    for node in [&mut one, &mut two] {
        (0..100).for_each(|_| node.tick());
        node.take_outgoing();
    }
    exchange(&mut one, &mut two);
    assert_eq!(one.state().events, [Up(2), Down(2), Up(2)]);
    assert_eq!(two.state().events, [Up(1), Down(1), Up(1)]);
}
