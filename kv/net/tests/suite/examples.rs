//! The protocols of the examples, on sockets and in the simulation.

#[path = "../../examples/key_value/protocol.rs"]
mod key_value;
#[path = "../../examples/ping_pong/protocol.rs"]
mod ping_pong;
#[path = "../../examples/paxos/protocol.rs"]
mod protocol;
#[path = "../../examples/paxos/simulate.rs"]
mod simulate;

use key_value::{Get, Map, Set};
use protocol::{Acceptor, Paxos};
use tinykv_net::{Node, call};

use crate::support::{listen, nodes};

#[tokio::test]
async fn ping_pong_counts_down() {
    let [one, _two] = nodes(ping_pong::router);
    one.send(2, &ping_pong::Ping(3)).await.unwrap();
    one.until(|returned, _| returned.contains(&0)).await;
    one.with(|returned, _| assert_eq!(*returned, [3, 2, 1, 0]));
}

#[tokio::test]
async fn a_key_value_node_that_starts_late_catches_up() {
    let start =
        |(listener, it)| Node::start(listener, it, Map::new(), key_value::router()).unwrap();
    let [one, two] = listen();
    let one = start(one);
    call(&one.address().to_string(), 1, None, &Set("city".into(), "Oslo".into())).await.unwrap();
    let two = start(two);
    two.until(|map, _| !map.is_empty()).await;
    let value = call(&two.address().to_string(), 1, None, &Get("city".into())).await.unwrap();
    assert_eq!(value.as_deref(), Some("Oslo"));
}

#[tokio::test]
async fn paxos_keeps_its_value_when_a_node_dies_and_another_proposes() {
    let start = |(listener, options), value, seed| {
        let paxos = Paxos::new(value, Acceptor::default(), seed, |_| Ok(()));
        Node::start(listener, options, paxos, protocol::router()).unwrap()
    };
    let learn_and_die = async |node: Node<Paxos>| {
        node.until(|paxos, _| !paxos.chosen.is_empty()).await;
        node.with(|paxos, _| paxos.chosen.clone())
    };
    let [one, two, three] = listen();
    // The others go on dialling this port, so no other test must get it.
    let _port = one.0.try_clone().unwrap();
    let _two = start(two, "pear", 2);
    let first = learn_and_die(start(one, "apple", 1)).await;
    assert_eq!(learn_and_die(start(three, "plum", 3)).await, first);
}

#[test]
fn simulated_paxos_is_safe_and_live_and_a_seed_decides_all() {
    let run = |seeds| (0..seeds).map(|seed| simulate::run(seed, true).unwrap()).collect::<Vec<_>>();
    assert_eq!(run(100)[..10], run(10));
}

#[test]
fn the_simulation_finds_acceptors_that_forget() {
    let violation = (0..1000).find_map(|seed| simulate::run(seed, false).err()).unwrap();
    assert!(violation.starts_with("agreement"), "{violation}");
}
