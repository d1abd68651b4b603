//! Five nodes send each other messages of many sizes and echo their hashes, while connections are cut at
//! arbitrary bytes (after salticidae's `test_p2p_stress`).

use std::collections::BTreeMap;

use bytes::Bytes;
use graviola::hashing::{Hash, Sha256};
use rand::rngs::SmallRng;
use rand::{Rng, RngExt, SeedableRng};
use serde::{Deserialize, Serialize};
use tinykv_net::{Context, Event, Message, Node, Router};
use tokio::io::{AsyncReadExt, copy, sink};
use tokio::net::{TcpListener, TcpStream};

use crate::support::{Pki, listen};

/// Sizes of the messages to each node: around those of a TLS record and of a read, and beyond.
const SIZES: [usize; 12] = [0, 1, 255, 4096, 16_320, 16_384, 9, 65_470, 65_536, 77, 160_000, 3];

/// Number of cuts in each direction between two nodes.
const CUTS: u64 = 4;

/// A serial number, the index of the size, and the data.
#[derive(Serialize, Deserialize)]
struct Data(u64, usize, Bytes);

#[derive(Serialize, Deserialize)]
struct Echo(usize, Vec<u8>);

impl Message for Data {
    const OPCODE: u16 = 1;
}

impl Message for Echo {
    const OPCODE: u16 = 2;
}

struct State {
    noise: Bytes,
    links: BTreeMap<u64, Link>,
}

#[derive(Default)]
struct Link {
    /// Number of sizes that were echoed.
    echoed: usize,
    sent: u64,
    received: u64,
    /// Tick at which the message is repeated. The pause grows, so that repeats do not swamp a slow machine.
    repeat: u64,
}

fn hash(data: &[u8]) -> Vec<u8> {
    Sha256::hash(data).as_ref().to_vec()
}

fn send(state: &mut State, context: &mut Context<State>, to: u64) {
    let link = state.links.entry(to).or_default();
    let Some(size) = SIZES.get(link.echoed) else { return };
    link.sent += 1;
    link.repeat = context.ticks() + 2 + link.sent - link.echoed as u64;
    context.send(to, &Data(link.sent, link.echoed, state.noise.slice(..*size)));
}

fn router() -> Router<State> {
    Router::<State>::default()
        .on(|state, context, from, Data(serial, index, data)| {
            let link = state.links.entry(from).or_default();
            assert!(std::mem::replace(&mut link.received, serial) < serial, "out of order");
            context.send(from, &Echo(index, hash(&data)));
        })
        .on(|state, context, from, Echo(index, echo)| {
            assert_eq!(echo, hash(&state.noise[..SIZES[index]]));
            if let Some(link) = state.links.get_mut(&from).filter(|link| link.echoed == index) {
                link.echoed += 1;
                send(state, context, from);
            }
        })
        .on_event(|state, context, _: Event| {
            for to in context.members() {
                if context.is_up(to) && state.links.entry(to).or_default().repeat <= context.ticks()
                {
                    send(state, context, to);
                }
            }
        })
}

/// Forwards connections, and cuts the first ones at the sender only: the receiver must drop them itself.
async fn cut(listener: TcpListener, target: String, mut random: SmallRng) -> std::io::Result<()> {
    for number in 0.. {
        let limit =
            if number < CUTS { random.random_range(0..2000 << (2 * number)) } else { u64::MAX };
        let (mut sender, mut receiver) =
            (listener.accept().await?.0, TcpStream::connect(&target).await?);
        receiver.set_nodelay(true)?;
        tokio::spawn(async move {
            let ((from_sender, mut to_sender), (mut from_receiver, mut to_receiver)) =
                (sender.split(), receiver.split());
            let mut from_sender = from_sender.take(limit);
            tokio::select! {
                _ = copy(&mut from_sender, &mut to_receiver) => {}
                _ = copy(&mut from_receiver, &mut to_sender) => {}
            }
            drop(sender);
            copy(&mut receiver, &mut sink()).await
        });
    }
    Ok(())
}

async fn stress(pki: Option<Pki>) {
    let mut random = SmallRng::seed_from_u64(1);
    let mut nodes = Vec::new();
    for (listener, mut options) in listen::<5>() {
        for address in options.members.values_mut() {
            let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let target = std::mem::replace(address, proxy.local_addr().unwrap().to_string());
            tokio::spawn(cut(proxy, target, SmallRng::seed_from_u64(random.random())));
        }
        options.tls = pki.as_ref().map(|pki| pki.node(options.id));
        let mut noise = vec![0; SIZES.into_iter().max().unwrap()];
        random.fill_bytes(&mut noise);
        let state = State { noise: noise.into(), links: BTreeMap::new() };
        nodes.push(Node::start(listener, options, state, router()).unwrap());
    }
    for node in &nodes {
        let is_done = |state: &State, context: &Context<State>| {
            assert!(nodes.iter().all(|it| it.metrics().receiving.get() <= 4), "two from one node");
            let counters = context.counters();
            assert_eq!((counters.failed, counters.rejected, counters.stale), (0, 0, 0));
            state.links.values().filter(|link| link.echoed == SIZES.len()).count() == nodes.len()
        };
        node.until(is_done).await;
        assert!(node.metrics().failures.get() >= 4 * CUTS);
    }
    assert!(nodes.iter().all(|node| node.with(|_, context| context.counters().failed == 0)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn five_nodes_under_cuts() {
    stress(None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn five_nodes_under_cuts_with_tls() {
    stress(Some(Pki::new())).await;
}
