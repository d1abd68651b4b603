//! The cluster as one round of planning sees it: the stores with what they hold, counting all operators as if
//! they were done.
//!
//! Each new plan is counted at once, too. So a store that has just been chosen looks fuller to the next plan,
//! and nothing is moved to it that would have to be moved away again.

use std::collections::BTreeSet;

use proto::peer::{Peer, RegionId, StoreId};
use proto::scheduler::{Action, Config, Reason, StoreState};

use crate::liveness::Liveness;
use crate::operator::Operator;
use crate::operators::{Aspect, Operators};
use crate::places::{Crowding, Place, Places};
use crate::regions::{Known, Regions};
use crate::state::{State, StoreRecord};
use crate::stores::{SplitLimits, Stores};

/// Free bytes that are enough on any disk.
const KEPT_BYTES_MAX: u64 = 4 << 30;

/// A store in a round of planning.
#[derive(Clone, Debug)]
pub(crate) struct Row {
    pub(crate) store: StoreId,
    pub(crate) state: StoreState,
    /// Whether it has reported recently. A draining store may be silent.
    pub(crate) is_heard: bool,
    pub(crate) evicts_leaders: bool,
    /// Whether it loses its leaderships since it answers the other stores late.
    pub(crate) is_laggard: bool,
    /// Whether it gives up its leaderships for lack of disk space.
    is_short: bool,
    /// Whether it gives them up since its disk is slow.
    pub(crate) is_slow: bool,
    place: Place,
    /// Free bytes beyond those that it must keep; negative if it has less. Planned peers count as written, and those that
    /// leave make up for a shortage.
    room_bytes: i64,
    /// Room that is left to growth and to repairs. Peers that have left a full disk thus do not return.
    slack_bytes: i64,
    /// Sum of [`Known::weight`] over its peers.
    pub(crate) weight: i64,
    /// Number of regions that it leads.
    pub(crate) leaders: i64,
    /// Number of new peers that it receives.
    receiving: u32,
    /// Number of new peers that its leaders fill.
    sending: u32,
    /// Number of leaderships that come or go.
    pub(crate) transfers: u32,
}

impl Row {
    /// Whether it may lead more regions.
    pub(crate) fn takes_leaders(&self) -> bool {
        self.is_serving()
            && !self.evicts_leaders
            && !self.is_short
            && !self.is_slow
            && !self.is_laggard
    }

    /// Whether it can accept a peer of size `bytes`.
    pub(crate) fn takes_peer(&self, bytes: u64) -> bool {
        self.is_serving() && !self.is_short && signed(bytes) < self.room_bytes
    }

    /// Whether it has less free space than it must keep.
    pub(crate) fn lacks_space(&self) -> bool {
        self.room_bytes < 0
    }

    /// Whether its disk has room for peers that move for the sake of balance.
    pub(crate) fn is_roomy(&self) -> bool {
        self.room_bytes > self.slack_bytes
    }

    /// Whether it is up, and has been heard lately.
    pub(crate) fn is_serving(&self) -> bool {
        self.state == StoreState::Up && self.is_heard
    }

    /// Returns the reason why its peers have to go elsewhere, if they have to.
    pub(crate) fn must_leave(&self) -> Option<Reason> {
        match self.state {
            StoreState::Up | StoreState::Disconnected => None,
            StoreState::Down => Some(Reason::DownPeer),
            StoreState::Offline | StoreState::Tombstone => Some(Reason::Draining),
        }
    }
}

/// A change of a region that should begin.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) region: RegionId,
    pub(crate) reason: Reason,
    /// The steps. New peers have the id 0, until the operator starts.
    pub(crate) steps: Vec<Action>,
}

/// The cluster in a round of planning.
#[derive(Debug)]
pub(crate) struct Cluster<'a> {
    pub(crate) regions: &'a Regions,
    pub(crate) config: &'a Config,
    pub(crate) now_ms: u64,
    /// Size at which the stores split regions; `None` while it is not known of all.
    pub(crate) split_limits: Option<SplitLimits>,
    operators: &'a Operators,
    liveness: &'a Liveness,
    /// All stores by id.
    rows: Vec<Row>,
    /// Plans so far, most urgent first, and their regions.
    plans: Vec<Plan>,
    planned: BTreeSet<RegionId>,
}

impl<'a> Cluster<'a> {
    pub(crate) fn new(
        state: &'a State,
        (stores, liveness): (&Stores, &'a Liveness),
        regions: &'a Regions,
        operators: &'a Operators,
        places: &Places,
        now_ms: u64,
    ) -> Cluster<'a> {
        let config = &state.config;
        let row = |(id, record): (&StoreId, &StoreRecord)| {
            let store = stores.get(*id);
            let kept_bytes = store.disk_bytes / 100 * u64::from(config.disk_free_percent);
            let kept_bytes = kept_bytes.min(KEPT_BYTES_MAX).max(liveness.reserve_bytes(*id));
            let load = regions.load(*id);
            let room_bytes = match store.disk_bytes {
                0 => i64::MAX,
                _ => signed(store.free_bytes) - signed(kept_bytes),
            };
            Row {
                store: *id,
                state: store.state(record, config, now_ms),
                is_heard: store.is_heard(config, now_ms),
                evicts_leaders: record.evicts_leaders,
                is_laggard: config.balance_leaders && liveness.is_laggard(*id),
                is_short: store.is_short,
                is_slow: liveness.has_slow_disk(*id),
                place: places.of(*id),
                room_bytes: if store.is_short { room_bytes.min(-1) } else { room_bytes },
                slack_bytes: signed(kept_bytes / 2),
                weight: signed(load.map_or(0, |load| load.weight())),
                leaders: signed(load.map_or(0, |load| load.leaders.len() as u64)),
                receiving: 0,
                sending: 0,
                transfers: 0,
            }
        };
        let rows: Vec<Row> = state.stores.iter().map(row).collect();
        let is_up = |row: &&Row| row.state == StoreState::Up;
        let limits = rows.iter().filter(is_up).map(|row| stores.get(row.store).split_limits);
        let split_limits = limits.reduce(SplitLimits::min).filter(|it| it.bytes > 0 && it.keys > 0);
        let (plans, planned) = (Vec::new(), BTreeSet::new());
        let mut new = Cluster {
            regions,
            config,
            now_ms,
            split_limits,
            operators,
            liveness,
            rows,
            plans,
            planned,
        };
        for (operator, leader) in operators.running() {
            if let Some(known) = regions.get(operator.region()) {
                new.count(known, leader, operator.remaining());
            }
        }
        new
    }

    /// Returns the stores by id.
    pub(crate) fn rows(&self) -> &[Row] {
        &self.rows
    }

    pub(crate) fn row(&self, store: StoreId) -> Option<&Row> {
        let at = self.rows.binary_search_by_key(&store, |row| row.store).ok()?;
        Some(&self.rows[at])
    }

    /// Whether a region has no operator and is not planned to get one.
    pub(crate) fn is_free(&self, region: RegionId) -> bool {
        !self.operators.is_busy(region) && !self.planned.contains(&region)
    }

    /// Whether a balance may change one aspect of a region: it is free, and that aspect has rested.
    pub(crate) fn may_balance(&self, region: RegionId, aspect: Aspect) -> bool {
        self.is_free(region) && !self.operators.is_resting(region, aspect)
    }

    /// Whether a balance may change both the leader and the peers of a region.
    pub(crate) fn is_settled(&self, region: RegionId) -> bool {
        self.may_balance(region, Aspect::Leader) && self.may_balance(region, Aspect::Peers)
    }

    /// Whether a region may move to a store for the sake of balance: it has not left that one lately, and the disk is neither
    /// slow nor about to send it away again.
    pub(crate) fn may_return(&self, region: RegionId, store: StoreId) -> bool {
        !self.operators.has_left(region, store)
            && self.row(store).is_some_and(|row| row.is_roomy() && !row.is_slow)
    }

    /// Returns the store that leads a region once its operator is done.
    pub(crate) fn next_leader(&self, known: &Known) -> StoreId {
        let steps = self.operators.get(known.region().id).map_or(&[][..], Operator::remaining);
        let last = steps.iter().rev().find_map(|step| match step {
            Action::TransferLeader { to } => Some(to.store),
            _ => None,
        });
        last.unwrap_or(known.report.leader.store)
    }

    /// Whether the leader of a region is connected to a store, by its last pulse.
    pub(crate) fn reaches(&self, known: &Known, store: StoreId) -> bool {
        !self.liveness.is_cut(known.report.leader.store, store)
    }

    /// Whether the leader of a region has had no connection to a store for as long as a store may be silent.
    pub(crate) fn has_lost(&self, known: &Known, store: StoreId) -> bool {
        let cut_ms = self.liveness.cut_ms(known.report.leader.store, store);
        cut_ms.is_some_and(|ms| ms >= self.config.store_down_ms)
    }

    /// Whether a peer has its data, on a store that both the scheduler and the leader hear.
    pub(crate) fn works(&self, known: &Known, peer: Peer) -> bool {
        let is_heard = self.row(peer.store).is_some_and(|row| row.is_heard);
        known.is_healthy(peer) && is_heard && self.reaches(known, peer.store)
    }

    /// Whether the leader of a region can fill another new peer.
    pub(crate) fn can_send(&self, known: &Known) -> bool {
        let leader = self.row(known.report.leader.store);
        leader.is_some_and(|row| row.is_heard && row.sending < self.config.snapshots_per_store)
    }

    /// Whether a store can receive another new peer now.
    pub(crate) fn can_receive(&self, row: &Row) -> bool {
        row.takes_peer(0) && row.receiving < self.config.snapshots_per_store
    }

    /// Returns the stores that may get a new peer of a region, and how crowded their places would be after the
    /// peer on `leaving` has gone.
    pub(crate) fn targets(
        &self,
        known: &Known,
        leaving: Option<StoreId>,
    ) -> impl Iterator<Item = (&Row, Crowding)> {
        let has_room = |row: &&Row| row.takes_peer(known.report.bytes);
        let is_new = |row: &&Row| known.region().peer_on(row.store).is_none();
        let others: Vec<Place> = self.places_but(known, leaving).collect();
        let is_reached = |row: &&Row| self.reaches(known, row.store);
        let rows = self.rows.iter().filter(has_room).filter(is_new).filter(is_reached);
        rows.map(move |row| (row, row.place.crowding(others.iter().copied())))
    }

    /// Returns how crowded the place of a peer is by the others of its region.
    pub(crate) fn crowding(&self, known: &Known, store: StoreId) -> Crowding {
        let place = self.row(store).map_or(Place::default(), |row| row.place);
        place.crowding(self.places_but(known, Some(store)))
    }

    /// Returns the places of a region's peers, without the one on `leaving`.
    fn places_but(&self, known: &Known, leaving: Option<StoreId>) -> impl Iterator<Item = Place> {
        let stores = known.region().peers.iter().map(|peer| peer.store);
        let others = stores.filter(move |store| Some(*store) != leaving);
        others.filter_map(|store| self.row(store)).map(|row| row.place)
    }

    /// Returns the voter that should lead if `leaving` must not: the healthy one whose store leads least.
    pub(crate) fn successor(&self, known: &Known, leaving: Peer) -> Option<Peer> {
        let others =
            known.voters().filter(|peer| peer.id != leaving.id && self.works(known, *peer));
        let row = |peer: Peer| self.row(peer.store).map(|row| (row, peer));
        let takers = others.filter_map(row).filter(|(row, _)| row.takes_leaders());
        takers.min_by_key(|(row, _)| (row.leaders, row.store)).map(|(_, peer)| peer)
    }

    /// Returns the regions whose operator needs a store that is lost or drained.
    pub(crate) fn doomed(&self) -> Vec<RegionId> {
        let is_lost = |store| self.row(store).is_none_or(|row| row.must_leave().is_some());
        let is_on_lost = |region: &RegionId| {
            let known = self.regions.get(*region);
            known.is_some_and(|known| known.region().peers.iter().any(|peer| is_lost(peer.store)))
        };
        let needs_lost = |step: &Action| match step {
            Action::AddLearner { peer } | Action::Promote { peer, .. } => is_lost(peer.store),
            Action::TransferLeader { to } => is_lost(to.store),
            Action::Merge { source } => is_on_lost(source),
            Action::Remove { .. } | Action::Split { .. } => false,
        };
        let operators = self.operators.running().map(|(operator, _)| operator);
        let doomed = operators.filter(|operator| operator.remaining().iter().any(needs_lost));
        doomed.map(Operator::region).collect()
    }

    /// Keeps other plans away from a region that a plan for another one needs as it is.
    pub(crate) fn reserve(&mut self, region: RegionId) {
        self.planned.insert(region);
    }

    /// Plans steps for a region.
    pub(crate) fn plan(&mut self, known: &Known, reason: Reason, steps: Vec<Action>) {
        self.count(known, known.report.leader.store, &steps);
        let region = known.region().id;
        self.planned.insert(region);
        self.plans.push(Plan { region, reason, steps });
    }

    pub(crate) fn plan_count(&self) -> usize {
        self.plans.len()
    }

    pub(crate) fn into_plans(self) -> Vec<Plan> {
        self.plans
    }

    /// Counts steps as if they were done.
    fn count(&mut self, known: &Known, leader: StoreId, steps: &[Action]) {
        let (weight, bytes) = (signed(known.weight()), signed(known.report.bytes));
        for step in steps {
            match step {
                Action::AddLearner { peer } => self.change(peer.store, |row| row.weight += weight),
                Action::Promote { peer, .. } => {
                    self.change(peer.store, |row| {
                        row.receiving += 1;
                        row.room_bytes = row.room_bytes.saturating_sub(bytes);
                    });
                    self.change(leader, |row| row.sending += 1);
                }
                Action::Remove { peer } => self.change(peer.store, |row| {
                    row.weight -= weight;
                    if row.lacks_space() {
                        row.room_bytes = (row.room_bytes + bytes).min(0);
                    }
                }),
                Action::TransferLeader { to } => {
                    self.change(leader, |row| {
                        row.leaders -= 1;
                        row.transfers += 1;
                    });
                    self.change(to.store, |row| {
                        row.leaders += 1;
                        row.transfers += 1;
                    });
                }
                Action::Split { .. } | Action::Merge { .. } => {}
            }
        }
    }

    fn change(&mut self, store: StoreId, change: impl FnOnce(&mut Row)) {
        if let Ok(at) = self.rows.binary_search_by_key(&store, |row| row.store) {
            change(&mut self.rows[at]);
        }
    }
}

fn signed(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}
