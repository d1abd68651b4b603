//! A leaderless store of its own: the raw API on convergent objects, and the API of objects.

use std::collections::BTreeMap;
use std::sync::Arc;

use dynamo::{Options, Start, Store};
use engine::{Cf, Durability, Engine, Memory};
use proto::dynamo::{Message, Role};
use proto::outcome::Outcome;
use proto::peer::StoreId;
use proto::ring::{Change, Seen, Update};
use proto::ring::{Content, Level, Object, Request as RingRequest, Response as RingResponse};
use proto::store::StoreMessage;
use tinykv_node::{
    Chunk, Command, Expiry, Failure, Node, Op, Read, Report, Request, RequestError, Response,
    Siblings, Time, Write,
};

use crate::solo;

struct Leaderless(solo::Store);

impl Leaderless {
    fn new() -> Leaderless {
        Leaderless::with(Siblings::Latest)
    }

    fn with(siblings: Siblings) -> Leaderless {
        let engine = Arc::new(Memory::new());
        let start = Start::Found(vec![(StoreId(1), String::new())]);
        let store = Store::open(Options::new(StoreId(1), 7, start), engine.clone()).unwrap();
        let node = Node::leaderless(store, Durability::Always, siblings, BTreeMap::new());
        Leaderless(solo::Store::of(node, engine, Time(1)))
    }

    fn run(&mut self, op: Op) -> Outcome {
        self.0.outcomes(vec![op]).remove(0)
    }

    fn commands(&mut self, commands: Vec<Command>) -> Outcome {
        self.run(Op::from(Chunk::from(commands)))
    }

    fn object(&mut self, request: RingRequest) -> Object {
        match self.run(Op::Ring(request)).unwrap().remove(0) {
            Response::Ring(response) => match *response {
                RingResponse::Object(object) => object,
                other => panic!("{other:?}"),
            },
            other => panic!("{other:?}"),
        }
    }

    fn update(&mut self, key: &'static str, update: Update, seen: Seen) -> Object {
        self.object(RingRequest::Update { key: key.into(), update, seen, level: Level::Quorum })
    }
}

fn get(key: &'static str) -> Command {
    Read::Get { cf: Cf::Default, key: key.into() }.into()
}

fn put(key: &'static str, value: &'static str) -> Command {
    let (key, value) = (key.into(), value.into());
    Write::Put { cf: Cf::Default, key, value, expiry: Expiry::Never }.into()
}

#[test]
fn a_pipeline_sees_its_own_writes() {
    let mut store = Leaderless::new();
    let add = Write::Add { cf: Cf::Default, key: "n".into(), delta: 2 }.into();
    let delete = Write::Delete { cf: Cf::Default, keys: vec!["n".into(), "x".into()] }.into();
    let outcome = store.commands(vec![put("n", "40"), get("n"), add, delete, get("n")]);
    let value = |text: &'static str| Response::Value(Some(text.into()));
    let expected = vec![
        Response::Done,
        value("40"),
        Response::Integer(42),
        Response::Count(1),
        Response::Value(None),
    ];
    assert_eq!(outcome, Ok(expected));
}

#[test]
fn siblings_stay_until_a_client_has_seen_them() {
    let mut store = Leaderless::new();
    store.update("k", Update::Put("milk".into()), Seen::Nothing);
    let both = store.update("k", Update::Put("eggs".into()), Seen::Nothing);
    assert_eq!(both.content, Content::Values(vec!["milk".into(), "eggs".into()]));
    let one = store.update("k", Update::Put("all".into()), Seen::Context(both.context));
    assert_eq!(one.content, Content::Values(vec!["all".into()]));
}

#[test]
fn clients_without_contexts_read_the_last_sibling_or_an_error() {
    for siblings in [Siblings::Latest, Siblings::Refused] {
        let mut store = Leaderless::with(siblings);
        store.update("k", Update::Put("milk".into()), Seen::Nothing);
        store.update("k", Update::Put("eggs".into()), Seen::Nothing);
        match (siblings, store.commands(vec![get("k")])) {
            (Siblings::Latest, read) => {
                assert_eq!(read, Ok(vec![Response::Value(Some("eggs".into()))]))
            }
            (Siblings::Refused, Err(RequestError::Refused(_))) => {}
            (Siblings::Refused, read) => panic!("{read:?}"),
        }
        store.commands(vec![put("k", "both")]).unwrap();
        let merged = store.commands(vec![get("k")]);
        assert_eq!(merged, Ok(vec![Response::Value(Some("both".into()))]));
    }
}

#[test]
fn a_write_goes_on_while_its_coordinator_cannot_be_reached() {
    let engine = Arc::new(Memory::new());
    let founders = (1..=9).map(|id| (StoreId(id), String::new())).collect();
    let options = Options::new(StoreId(1), 7, Start::Found(founders));
    let store = Store::open(options, engine.clone()).unwrap();
    let mut node: Node<u32> =
        Node::leaderless(store, Durability::Always, Siblings::Latest, BTreeMap::new());
    for key in 0..20 {
        let update = Update::Put("v".into());
        let key_bytes = key.to_string().into();
        let (seen, level) = (Seen::Nothing, Level::One);
        let put = RingRequest::Update { key: key_bytes, update, seen, level };
        node.request(Request::new(Op::Ring(put), 10, key));
    }
    let (mut answers, mut forwarded) = (Vec::new(), 0);
    while node.has_ready() {
        let ready = node.ready();
        answers.extend(ready.answers);
        if let Some(write) = ready.write {
            let result = engine.write(write.batch, write.durability);
            node.report(Report::Written(write.number, result));
        }
        for (to, message) in ready.messages {
            let is_request = matches!(message, StoreMessage::Dynamo(Message::Forward { .. }));
            forwarded += u32::from(is_request);
            node.report(Report::Unsent(to, vec![message]));
        }
    }
    assert!(forwarded > 0, "this store has not all keys");
    assert!(answers.len() == 20 && answers.iter().all(|(_, outcome)| outcome.is_ok()));
}

#[test]
fn a_command_may_have_more_keys_than_the_store_takes_requests() {
    let keys: Vec<_> = (0..5000).map(|key| key.to_string().into()).collect();
    let outcome = Leaderless::new().commands(vec![Read::Exists { cf: Cf::Default, keys }.into()]);
    assert_eq!(outcome, Ok(vec![Response::Count(0)]));
}

#[test]
fn the_only_store_cannot_be_removed() {
    let mut store = Leaderless::new();
    store.commands(vec![put("k", "v")]).unwrap();
    for change in [Change::Remove { store: 1 }, Change::Leave { store: 1 }] {
        let outcome = store.run(Op::Ring(RingRequest::Stage(change)));
        assert!(matches!(outcome, Err(RequestError::Refused(_))), "{outcome:?}");
    }
    assert_eq!(store.commands(vec![get("k")]), Ok(vec![Response::Value(Some("v".into()))]));
}

#[test]
fn only_the_plan_that_was_shown_is_committed() {
    let engine = Arc::new(Memory::new());
    let founders = (1..=5).map(|id| (StoreId(id), String::new())).collect();
    let store = Store::open(Options::new(StoreId(1), 7, Start::Found(founders)), engine).unwrap();
    let mut state = store.state().clone();
    let mut node: Node<()> =
        Node::leaderless(store, Durability::Always, Siblings::Latest, BTreeMap::new());
    let ask = |node: &mut Node<()>, request| {
        node.request(Request::new(Op::Ring(request), 10, ()));
        node.ready().answers.remove(0).1.is_ok()
    };
    assert!(ask(&mut node, RingRequest::Stage(Change::Leave { store: 2 })));
    let other = state.members.get_mut(&StoreId(3)).unwrap();
    (other.role, other.role_version) = (Role::Leaving, 2);
    node.step(StoreId(4), StoreMessage::Dynamo(Message::State { state, wants_answer: false }));
    assert!(!ask(&mut node, RingRequest::Commit { version: 2 }));
    assert!(
        ask(&mut node, RingRequest::Plan) && ask(&mut node, RingRequest::Commit { version: 2 })
    );
}

#[test]
fn what_does_not_exist_is_refused() {
    let mut store = Leaderless::new();
    store.update("set", Update::AddMembers(vec!["a".into()]), Seen::Nothing);
    let wrong_type = Response::Failed(Failure::WrongType);
    assert_eq!(store.commands(vec![get("set")]), Ok(vec![wrong_type]));
    let expiry = Expiry::After(5);
    let expiring = Write::Put { cf: Cf::Default, key: "k".into(), value: "v".into(), expiry };
    assert!(matches!(store.commands(vec![expiring.into()]), Err(RequestError::Refused(_))));
    assert!(matches!(store.run(Op::Count(Cf::Default)), Err(RequestError::Refused(_))));
}
