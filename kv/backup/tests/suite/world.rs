//! Three stores with three regions, as a backup reaches them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use engine::Cf;
use node::{Chunk, Command, Expiry, Op, Write};
use proto::backup::{Request, Response};
use proto::{admin, outcome};
use raft::ReadMode;
use tinykv_backup::{Image, Result, Stores, Value, capture};

use crate::cluster::{Cluster, STORES};

type Hook = Box<dyn FnMut(&mut Cluster, u64, &Request)>;

pub(crate) struct World {
    pub(crate) cluster: RefCell<Cluster>,
    /// Called before a store gets a request.
    hook: RefCell<Hook>,
    now: Cell<Duration>,
}

impl World {
    pub(crate) fn new() -> World {
        let cluster = Cluster::hibernating(3, ReadMode::Quorum).into();
        World { cluster, hook: RefCell::new(Box::new(|_, _, _| {})), now: Cell::default() }
    }

    pub(crate) fn before_requests(&self, hook: impl FnMut(&mut Cluster, u64, &Request) + 'static) {
        *self.hook.borrow_mut() = Box::new(hook);
    }

    /// Executes a command through store 1.
    pub(crate) fn run(&self, command: impl Into<Command>) {
        let mut cluster = self.cluster.borrow_mut();
        let call = cluster.ask(1, Chunk::from(vec![command.into()]));
        cluster.until("it is answered", |it| it.answers.contains_key(&call));
        cluster.answers[&call].as_ref().unwrap();
    }

    pub(crate) fn capture(&self) -> Result<Image<'_>> {
        capture(self, 7, Duration::from_millis(6))
    }

    pub(crate) fn content(&self) -> BTreeMap<String, String> {
        content(&self.capture().unwrap())
    }
}

impl Stores for World {
    fn count(&self) -> usize {
        STORES.len()
    }

    fn ask(
        &self,
        stores: &[usize],
        request: &Request,
    ) -> Vec<std::result::Result<Response, String>> {
        let mut cluster = self.cluster.borrow_mut();
        let ask = |store: u64| {
            self.hook.borrow_mut()(&mut cluster, store, request);
            if cluster.silent.contains(&store) {
                return Err(format!("store {store} is dead"));
            }
            let call = cluster.ask(store, Op::Admin(admin::Request::Backup(request.clone())));
            let response =
                cluster.answers.remove(&call).unwrap().map_err(|it| it.to_string())?.pop();
            let Some(outcome::Response::Admin(response)) = response else { panic!("{response:?}") };
            let admin::Response::Backup(response) = *response else { panic!("{response:?}") };
            Ok(response)
        };
        stores.iter().map(|store| STORES[*store]).map(ask).collect()
    }

    fn now(&self) -> Duration {
        self.now.get()
    }

    fn sleep(&self, time: Duration) {
        self.now.set(self.now.get() + time);
        self.cluster.borrow_mut().tick();
    }
}

pub(crate) fn put(key: &str, value: &str) -> Write {
    let (key, value) = (key.to_owned().into(), value.to_owned().into());
    Write::Put { cf: Cf::Default, key, value, expiry: Expiry::Never }
}

/// Returns the keys of an image, none of which expires.
pub(crate) fn content(image: &Image<'_>) -> BTreeMap<String, String> {
    let text = |bytes: Bytes| String::from_utf8(bytes.into()).unwrap();
    let pairs = image.records().map(|record| match record.unwrap() {
        (key, Value::Plain(value)) => (text(key.bytes), text(value)),
        other => panic!("{other:?}"),
    });
    pairs.collect()
}

pub(crate) fn pairs<const N: usize>(pairs: [(&str, &str); N]) -> BTreeMap<String, String> {
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).into()
}
