//! A shell around a scheduler, as the server has one: it stores what is to be saved, and proves who leads.

use bytes::Bytes;
use proto::monitor::{Health, Query, Report};
use proto::outcome::Time;
use proto::peer::StoreId;
use proto::scheduler::{
    Addresses, Heard, Heartbeat, OperatorInfo, RegionReport, Regions, Registered, Registration,
    Request, Response, Status, StoreInfo,
};
use scheduler::{Collect, Error, Notice, Options, Ready, Save, Scheduler};

/// The time at which tests begin, in 2023.
pub const START: Time = Time(1_700_000_000_000);

/// The value that all schedulers of a cluster share.
#[derive(Clone, Debug, Default)]
pub struct Stored(pub Option<Bytes>);

impl Stored {
    /// Replaces the value if it is the expected one. Returns whether it was.
    pub fn save(&mut self, save: &Save) -> bool {
        let is_ours = self.0 == save.before;
        if is_ours {
            self.0 = Some(save.after.clone());
        }
        is_ours
    }
}

/// A scheduler that leads, whose saves succeed at once.
#[derive(Debug)]
pub struct Shell {
    pub scheduler: Scheduler,
    pub stored: Stored,
    pub notices: Vec<Notice>,
    /// The garbage collection that was due last.
    pub collect: Option<Collect>,
    tags: u64,
}

impl Shell {
    pub fn new(options: Options, seed: u64) -> Shell {
        let mut scheduler = Scheduler::new(options, seed);
        scheduler.set_time(START);
        scheduler.lead(None).unwrap();
        let stored = Stored::default();
        let mut shell = Shell { scheduler, stored, notices: Vec::new(), collect: None, tags: 0 };
        assert_eq!(shell.work(), []);
        shell
    }

    /// Does all work that there is, and returns the answers.
    pub fn work(&mut self) -> Vec<(u64, Result<Response, Error>)> {
        let mut all = Vec::new();
        while self.scheduler.has_ready() {
            let Ready { save, confirm, answers, notices, collect } = self.scheduler.ready();
            all.extend(answers);
            self.notices.extend(notices);
            self.collect = collect.or(self.collect.take());
            if let Some(save) = save {
                self.scheduler.saved(save.number, self.stored.save(&save));
            }
            if let Some(number) = confirm {
                self.scheduler.confirmed(number, true);
            }
        }
        all
    }

    /// Sends a request and returns its answer.
    pub fn ask(&mut self, request: Request) -> Result<Response, Error> {
        self.tags += 1;
        self.scheduler.request(self.tags, request);
        let mut answers = self.work();
        assert_eq!(answers.len(), 1, "one answer to one request: {answers:?}");
        let (tag, answer) = answers.remove(0);
        assert_eq!(tag, self.tags);
        answer
    }

    /// Registers a new store.
    pub fn register(&mut self, nonce: u64, labels: &[(&str, &str)]) -> Registered {
        let labels = labels.iter().map(|(name, value)| ((*name).into(), (*value).into()));
        let registration = Registration {
            nonce,
            addresses: Addresses { peer: format!("store{nonce}:1"), ..Addresses::default() },
            labels: labels.collect(),
            ..Registration::default()
        };
        match self.ask(Request::Register(registration)).unwrap() {
            Response::Registered(registered) => registered,
            other => panic!("{other:?}"),
        }
    }

    pub fn heartbeat(&mut self, heartbeat: Heartbeat) -> Heard {
        match self.ask(Request::Heartbeat(Box::new(heartbeat))).unwrap() {
            Response::Heard(heard) => *heard,
            other => panic!("{other:?}"),
        }
    }

    /// Has the leader of a region report it.
    pub fn report(&mut self, report: RegionReport) -> Heard {
        let store = report.leader.store;
        self.heartbeat(Heartbeat { store, reports: vec![report], ..Heartbeat::default() })
    }

    pub fn regions(&mut self, request: Request) -> Regions {
        match self.ask(request).unwrap() {
            Response::Regions(regions) => regions,
            other => panic!("{other:?}"),
        }
    }

    /// Returns all regions in the order of their keys.
    pub fn all_regions(&mut self) -> Vec<RegionReport> {
        let mut all: Vec<RegionReport> = Vec::new();
        loop {
            let start = match all.last() {
                Some(last) if last.region.end.is_empty() => return all,
                Some(last) => last.region.end.clone(),
                None => Bytes::new(),
            };
            let page = self.regions(Request::Regions { start, limit: u32::MAX }).regions;
            if page.is_empty() {
                return all;
            }
            all.extend(page);
        }
    }

    pub fn stores(&mut self) -> Vec<StoreInfo> {
        match self.ask(Request::Stores).unwrap() {
            Response::Stores(stores) => stores,
            other => panic!("{other:?}"),
        }
    }

    pub fn store(&mut self, store: StoreId) -> StoreInfo {
        self.stores().into_iter().find(|it| it.store == store).unwrap()
    }

    pub fn operators(&mut self) -> Vec<OperatorInfo> {
        match self.ask(Request::Operators).unwrap() {
            Response::Operators(operators) => operators,
            other => panic!("{other:?}"),
        }
    }

    /// Returns the cause of the last operator's failure.
    pub fn last_cause(&mut self) -> Option<String> {
        match self.scheduler.query(Query::Causes).unwrap() {
            Report::Causes(mut causes) => causes.pop_last().map(|(_, cause)| cause),
            other => panic!("{other:?}"),
        }
    }

    pub fn health(&mut self) -> Health {
        match self.scheduler.query(Query::Health).unwrap() {
            Report::Health(health) => *health,
            other => panic!("{other:?}"),
        }
    }

    pub fn status(&mut self) -> Status {
        match self.ask(Request::Status).unwrap() {
            Response::Status(status) => *status,
            other => panic!("{other:?}"),
        }
    }
}
