//! One leaderless store, for which a test plays all the others: [`Lone`].

use std::sync::Arc;

use bytes::Bytes;
use dynamo::{Actor, Event, Object, Options, Reply, Request, Start, Store, Update, VersionVector};
use engine::{Durability, Engine, Memory};
use proto::dynamo::{Message, State};
use proto::peer::StoreId;

use crate::leaderless::options;

/// Messages with their receivers.
pub type Sent = Vec<(u64, Message)>;

/// Store 1 of a cluster. The others answer its probes, and nothing else.
pub struct Lone {
    pub store: Store,
    disk: Arc<Memory>,
    /// Whether its batches never become durable.
    pub is_disk_stalled: bool,
    pub answers: Vec<dynamo::Result<Reply>>,
}

impl Lone {
    /// One of the founders of a cluster of `count` stores.
    pub fn new(count: u64, change: impl FnOnce(&mut Options)) -> Lone {
        let founders = (1..=count).map(|store| (StoreId(store), format!("rack {store}")));
        let mut options = options(1, Start::Found(founders.collect()));
        change(&mut options);
        let disk = Arc::new(Memory::new());
        let store = Store::open(options, disk.clone()).expect("an engine in memory can be read");
        let mut lone = Lone { store, disk, is_disk_stalled: false, answers: Vec::new() };
        lone.work();
        lone
    }

    pub fn step(&mut self, from: u64, message: Message) -> Sent {
        self.store.step(StoreId(from), message);
        self.work()
    }

    pub fn tick(&mut self) -> Sent {
        self.store.tick();
        self.work()
    }

    pub fn request(&mut self, request: Request) -> Sent {
        self.store.request(0, request, 100);
        self.work()
    }

    /// Store 2 pushes an object.
    pub fn push(&mut self, key: &str, object: &Object) -> Sent {
        let objects = vec![(Bytes::from(key.to_owned()), object.encode())];
        self.step(2, Message::Push { id: 0, early: false, objects })
    }

    /// Store 3 gossips this store's own state with a change.
    pub fn gossip(&mut self, wants_answer: bool, change: impl FnOnce(&mut State)) -> Sent {
        let mut state = self.store.state().clone();
        change(&mut state);
        self.step(3, Message::State { state, wants_answer })
    }

    fn work(&mut self) -> Sent {
        let mut sent = Vec::new();
        while self.store.has_ready() {
            let ready = self.store.ready();
            if let Some(write) = ready.write.filter(|_| !self.is_disk_stalled) {
                self.disk.write(write.batch, Durability::Always).expect("memory does not fail");
                self.store.written(write.number);
            }
            self.answers.extend(ready.answers.into_iter().map(|(_, outcome)| outcome));
            for (to, message) in ready.messages {
                match message {
                    Message::Ping { origin, .. } => {
                        self.store.step(to, Message::Ack { of: to, origin });
                    }
                    message => sent.push((to.0, message)),
                }
            }
        }
        sent
    }
}

/// Applies an update at a store and a time, for a client that has seen `seen`.
pub fn apply_after(
    object: &mut Object,
    update: Update,
    (store, time): (u64, u64),
    seen: &Object,
) -> dynamo::Result<usize> {
    let seen = VersionVector::from_context(&seen.context()).unwrap_or_default();
    update.apply(
        object,
        &Event { actor: Actor { store: StoreId(store), epoch: 1 }, time, seen: &seen },
    )
}

/// Returns an object after updates at store 2, each at its time, by a client that has seen all.
pub fn after(mut object: Object, updates: impl IntoIterator<Item = (Update, u64)>) -> Object {
    for (update, time) in updates {
        let seen = object.clone();
        apply_after(&mut object, update, (2, time), &seen).expect("the update fits the object");
    }
    object
}

/// Returns an object with one value.
pub fn value(text: &'static str) -> Object {
    after(Object::default(), [(Update::Put(text.into()), 1)])
}
