//! A protocol that records what it is sent, nodes that run it, and an authority.

use std::collections::BTreeMap;
use std::net::TcpListener;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tempfile::TempDir;
use tinykv_net::tls::{Authority, Role, Subject, Tls};
use tinykv_net::{Endpoint, Event, Message, Node, Options, Request, Router};

/// Is recorded, and answered with its length. The handler of an empty one panics.
#[derive(Serialize, Deserialize)]
pub(crate) struct Note(pub(crate) Bytes);

impl Message for Note {
    const OPCODE: u16 = 1;
}

impl Request for Note {
    type Answer = usize;
}

#[derive(Default)]
pub(crate) struct Record {
    pub(crate) notes: Vec<Bytes>,
    /// All but ticks.
    pub(crate) events: Vec<Event>,
    pub(crate) answers: Vec<Result<usize, String>>,
}

pub(crate) fn recorder() -> Router<Record> {
    Router::<Record>::default()
        .on_request(|record, _, _, Note(text)| {
            assert!(!text.is_empty(), "on purpose");
            record.notes.push(text.clone());
            text.len()
        })
        .on_event(|record, _, event| record.events.extend((event != Event::Tick).then_some(event)))
}

/// Returns the options of one of three endpoints, in its first incarnation.
pub(crate) fn options(id: u64) -> Options {
    let members = (1..=3).map(|id| (id, String::new())).collect();
    Options { incarnation: 1, ..Options::new(id, members) }
}

pub(crate) fn endpoint(options: Options) -> Endpoint<Record> {
    Endpoint::new(options, Record::default(), recorder()).unwrap()
}

/// Delivers the packets of one endpoint to another, and returns them. Those for others are lost.
pub(crate) fn pass(from: &mut Endpoint<Record>, to: &mut Endpoint<Record>) -> Vec<Bytes> {
    let packets = from.take_outgoing().into_iter().filter(|(id, _)| *id == to.context().id());
    let packets: Vec<Bytes> = packets.map(|(_, packet)| packet.to_bytes()).collect();
    packets.iter().for_each(|bytes| to.receive(from.context().id(), bytes.clone()));
    packets
}

/// Ticks two endpoints, and delivers packets until there are none.
pub(crate) fn exchange(one: &mut Endpoint<Record>, two: &mut Endpoint<Record>) {
    one.tick();
    two.tick();
    while pass(one, two).len() + pass(two, one).len() > 0 {}
}

/// Returns the endpoints 1 and 2 after they have met.
pub(crate) fn pair(options: impl Fn(u64) -> Options) -> [Endpoint<Record>; 2] {
    let [mut one, mut two] = [1, 2].map(options).map(endpoint);
    exchange(&mut one, &mut two);
    [one, two]
}

/// Returns the packet of a note to node 2.
pub(crate) fn note(from: &mut Endpoint<Record>, text: &str) -> Bytes {
    from.with(|_, context| context.send(2, &Note(text.to_owned().into())));
    from.take_outgoing().pop().unwrap().1.to_bytes()
}

/// Returns listeners and options of nodes whose timeouts outlast any pause of a busy machine.
pub(crate) fn listen<const N: usize>() -> [(TcpListener, Options); N] {
    let listeners: [_; N] =
        std::array::from_fn(|index| (index as u64 + 1, TcpListener::bind("127.0.0.1:0").unwrap()));
    let members: BTreeMap<u64, String> =
        listeners.iter().map(|(id, it)| (*id, it.local_addr().unwrap().to_string())).collect();
    let (tick, down_ticks, request_ticks) = (Duration::from_millis(20), 10_000, 10_000);
    listeners.map(|(id, listener)| {
        (listener, Options { tick, down_ticks, request_ticks, ..Options::new(id, members.clone()) })
    })
}

pub(crate) fn nodes<S: Default + Send + 'static, const N: usize>(
    router: fn() -> Router<S>,
) -> [Node<S>; N] {
    listen().map(|(listener, it)| Node::start(listener, it, S::default(), router()).unwrap())
}

/// An authority in a temporary folder.
pub(crate) struct Pki {
    pub(crate) authority: Authority,
    pub(crate) folder: TempDir,
}

impl Pki {
    pub(crate) fn new() -> Pki {
        let folder = tempfile::tempdir().unwrap();
        Pki { authority: Authority::create(folder.path()).unwrap(), folder }
    }

    pub(crate) fn tls(&self, subject: &Subject) -> Tls {
        Tls::open(self.authority.issue(subject).unwrap()).unwrap()
    }

    pub(crate) fn node(&self, id: u64) -> Tls {
        self.tls(&Subject { id: Some(id), ..Subject::local(Role::Node, &id.to_string()) })
    }
}
