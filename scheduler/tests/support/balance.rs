//! Stores with exact loads, and what a scheduler would move between them.

use std::collections::BTreeSet;

use bytes::Bytes;
use proto::peer::{Peer, RegionId, StoreId};
use proto::scheduler::{
    Action, Config, Heartbeat, OperatorInfo, Reason, RegionReport, Request, Response,
};

use crate::shell::Shell;
use crate::{MIB, regions, shell};

/// The unit of load, in bytes.
const UNIT: u64 = 100 * MIB;

/// A cluster in which every store has an exact load, and no steps are executed.
pub(crate) struct Balance {
    pub(crate) shell: Shell,
    replicas: u64,
    pub(crate) regions: Vec<RegionReport>,
    /// Stores that report.
    pub(crate) alive: BTreeSet<u64>,
}

/// Stores that never report. They have the other peers of regions that are there for their weight.
const SILENT: std::ops::RangeInclusive<u64> = 21..=24;

impl Balance {
    pub(crate) fn new(replicas: u64, alive: &[u64]) -> Balance {
        let config = Config {
            replicas: replicas as u32,
            balance_regions: false,
            balance_leaders: false,
            cool_down_ms: 0,
            ..Config::default()
        };
        let shell = shell(*SILENT.end(), config);
        Balance { shell, replicas, regions: Vec::new(), alive: alive.iter().copied().collect() }
    }

    /// Adds a region on these stores, which the first one leads. Returns its place.
    pub(crate) fn region(&mut self, stores: &[u64], units: u64) -> usize {
        let at = self.regions.len();
        let mut report = regions(1, 1, 1).remove(0);
        report.bytes = units * UNIT;
        report.region.id = RegionId(at as u64 + 1);
        report.region.start = Bytes::from(vec![at as u8]);
        report.region.end = Bytes::from(vec![at as u8 + 1]);
        let peer = |store: &u64| Peer::voter(1000 + at as u64 * 100 + store, *store);
        report.region.peers = stores.iter().map(peer).collect();
        report.leader = report.region.peers[0];
        self.regions.push(report);
        at
    }

    /// Adds to the load of a store by one region, which is too large to be moved.
    pub(crate) fn weigh(&mut self, store: u64, units: u64) {
        let others = SILENT.take(self.replicas as usize - 1);
        self.region(&std::iter::once(store).chain(others).collect::<Vec<_>>(), units);
    }

    pub(crate) fn report(&mut self) {
        let last = self.regions.len() - 1;
        self.regions[0].region.start = Bytes::new();
        self.regions[last].region.end = Bytes::new();
        self.regions.iter().for_each(|report| drop(self.shell.report(report.clone())));
        // Those that are silent from now on are no targets after this.
        self.pass(25);
    }

    /// Lets time pass, in which the living stores report that they are there.
    pub(crate) fn pass(&mut self, seconds: u64) {
        for _ in 0..seconds {
            for store in &self.alive {
                let store = StoreId(*store);
                self.shell.heartbeat(Heartbeat { store, ..Heartbeat::default() });
            }
            for _ in 0..10 {
                self.shell.scheduler.tick(100);
                assert_eq!(self.shell.work(), []);
            }
        }
    }

    pub(crate) fn configure(&mut self, change: impl FnOnce(&mut Config)) {
        let Ok(Response::Config(mut config)) = self.shell.ask(Request::Config) else {
            panic!("there is a configuration");
        };
        change(&mut config);
        assert_eq!(self.shell.ask(Request::Configure(config)), Ok(Response::Done));
    }

    /// Balances for a moment. Returns the first operator, which never begins; none if nothing is to be moved.
    pub(crate) fn balance(&mut self) -> Option<OperatorInfo> {
        self.operators().into_iter().min_by_key(|it| it.id)
    }

    /// Balances for a moment, and returns all operators.
    pub(crate) fn operators(&mut self) -> Vec<OperatorInfo> {
        self.configure(|config| config.balance_regions = true);
        self.pass(3);
        self.configure(|config| config.balance_regions = false);
        let mut running = self.shell.operators();
        running.retain(|it| it.end.is_none());
        for operator in &running {
            let cancel = Request::Cancel { region: operator.region };
            assert_eq!(self.shell.ask(cancel), Ok(Response::Done));
        }
        running.into_iter().filter(|it| it.reason == Reason::Size).collect()
    }

    /// The same, as the stores that a peer leaves and comes to.
    pub(crate) fn moved(&mut self) -> Option<(u64, u64)> {
        self.balance().map(|operator| stores_of(&operator))
    }
}

/// The stores that a peer leaves and comes to.
pub(crate) fn stores_of(operator: &OperatorInfo) -> (u64, u64) {
    let from = operator.steps.iter().find_map(|step| match step {
        Action::Remove { peer } => Some(peer.store.0),
        _ => None,
    });
    let to = operator.steps.iter().find_map(|step| match step {
        Action::AddLearner { peer } => Some(peer.store.0),
        _ => None,
    });
    from.zip(to).unwrap_or_else(|| panic!("this moves nothing: {operator:?}"))
}
