//! One leadership: all that a scheduler knows from the moment it begins to lead until it resigns.
//!
//! The parts know nothing of each other; this struct routes requests to them. What is answered goes through
//! [`Saving::answer`], timestamps aside, which have a rule of their own.

mod health;
mod heartbeat;
mod lookup;
mod members;
mod planning;
mod registration;

use std::collections::BTreeMap;

use bytes::Bytes;
use proto::monitor::{Query, Report};
use proto::outcome::Time;
use proto::peer::StoreId;
use proto::scheduler::{Config, Request, Response, StoreState, Timestamp};
use rand::rngs::SmallRng;

use crate::deadlocks::Waits;
use crate::error::Error;
use crate::garbage::Collector;
use crate::ids::Ids;
use crate::liveness::Liveness;
use crate::operators::Operators;
use crate::options;
use crate::placement::Planner;
use crate::places::Places;
use crate::ready::{Answer, Collect, Notice, Ready};
use crate::regions::Regions;
use crate::safe_points::Deadlines;
use crate::saving::Saving;
use crate::state::{Phase, State};
use crate::stores::Stores;
use crate::timestamps::{self, Timestamps};

/// Maximum number of addresses that a client takes.
const SEEDS_MAX: usize = 64;

/// Longest time that counts for one tick. A scheduler that was stopped for longer could not hear the stores, and
/// must not take them for dead.
const TICK_MS_MAX: u64 = 10_000;

/// The state of the leading scheduler.
#[derive(Debug)]
pub(crate) struct Leadership {
    /// Time since the leadership began.
    now_ms: u64,
    saving: Saving,
    timestamps: Timestamps,
    ids: Ids,
    safe_points: Deadlines,
    pub(crate) collector: Collector,
    collect: Option<Collect>,
    waits: Waits,
    stores: Stores,
    liveness: Liveness,
    places: Places,
    /// When a store had a new address last.
    addresses_ms: u64,
    regions: Regions,
    operators: Operators,
    planner: Planner,
    /// Whether enough regions are known to move some.
    is_planning: bool,
    /// The state of each store when the last round looked.
    states: BTreeMap<StoreId, StoreState>,
    rng: SmallRng,
    /// Saves and questions of this leadership have higher numbers.
    first_number: u64,
    /// Whether the first save is done.
    is_saved: bool,
    answers: Vec<Answer>,
    notices: Vec<Notice>,
}

impl Leadership {
    /// Begins with the state that the last leader left in `stored`. `numbers` is the number of saves and questions
    /// of all leaderships so far.
    pub(crate) fn new(
        mut state: State,
        stored: Option<Bytes>,
        now: Time,
        mut rng: SmallRng,
        numbers: u64,
    ) -> Leadership {
        state.begin(&mut rng);
        let timestamps = Timestamps::new(state.timestamps_end, now);
        state.timestamps_end = timestamps.first_end();
        let mut saving = Saving::new(state, stored);
        saving.change();
        let state = saving.state();
        Leadership {
            now_ms: 0,
            collector: Collector::new(&timestamps),
            timestamps,
            ids: Ids::new(&saving),
            safe_points: Deadlines::new(&state.services, 0),
            collect: None,
            waits: Waits::default(),
            stores: Stores::new(state.stores.keys().copied()),
            liveness: Liveness::default(),
            places: places(state),
            addresses_ms: 0,
            regions: Regions::default(),
            operators: Operators::default(),
            planner: Planner::new(),
            is_planning: false,
            states: BTreeMap::new(),
            rng,
            first_number: numbers,
            is_saved: false,
            answers: Vec::new(),
            notices: Vec::new(),
            saving,
        }
    }

    pub(crate) fn cluster(&self) -> u64 {
        self.saving.state().cluster
    }

    pub(crate) fn config(&self) -> &Config {
        &self.saving.state().config
    }

    pub(crate) fn set_time(&mut self, now: Time) {
        self.timestamps.set_time(now);
    }

    pub(crate) fn tick(&mut self, elapsed_ms: u64) {
        self.now_ms += elapsed_ms.min(TICK_MS_MAX);
        for store in self.liveness.tick(elapsed_ms) {
            self.notices.push(Notice::Laggard { store, lags: self.liveness.is_laggard(store) });
        }
        if self.planner.is_due(self.now_ms) {
            self.plan();
        }
        let state = self.saving.state();
        let (collected, keep_ms) = (state.safe_point, state.config.gc_keep_ms);
        if let Some(safe_point) =
            self.collector.due(&self.timestamps, collected, keep_ms, self.now_ms)
        {
            self.collect = Some(Collect { safe_point, stores: self.seed_addresses() });
        }
    }

    /// Returns the addresses by which a client finds the cluster: those of members, the silent ones last.
    fn seed_addresses(&self) -> Vec<String> {
        let members =
            self.saving.state().stores.iter().filter(|(_, it)| it.phase != Phase::Removed);
        let mut members: Vec<_> = members.collect();
        members.sort_by_key(|(id, _)| self.liveness.is_silent(**id));
        members.iter().filter_map(|(_, it)| it.addresses.native.clone()).take(SEEDS_MAX).collect()
    }

    pub(crate) fn request(&mut self, tag: u64, request: Request) {
        match request {
            Request::Timestamps { count: count @ 1..=timestamps::COUNT_MAX } => {
                self.timestamps.request(tag, count);
                self.reserve_timestamps();
            }
            other => {
                let result = self.execute(other);
                self.saving.answer(tag, result);
            }
        }
    }

    pub(crate) fn take_timestamps(&mut self, count: u32) -> Option<Timestamp> {
        (1..=timestamps::COUNT_MAX).contains(&count).then(|| self.timestamps.take(count))?
    }

    pub(crate) fn query(&mut self, query: Query) -> Result<Report, Error> {
        match query {
            Query::Pulse(pulse) => self.pulse(pulse),
            Query::Health => Ok(Report::Health(Box::new(self.health()))),
            Query::Reading(start_ts) => {
                let collected = self.saving.state().safe_point;
                self.collector.hold(start_ts, collected, self.now_ms).map(|()| Report::Done)
            }
            Query::Causes => Ok(Report::Causes(self.operators.causes())),
            _ => Err(Error::invalid("a scheduler does not answer this query: ask a store")),
        }
    }

    fn execute(&mut self, request: Request) -> Result<Response, Error> {
        match request {
            Request::Register(registration) => self.register(registration),
            Request::Heartbeat(heartbeat) => self.heartbeat(*heartbeat),
            Request::Timestamps { count } => Err(Error::invalid(format!(
                "{count} timestamps are asked for: ask for 1 to {}",
                timestamps::COUNT_MAX
            ))),
            Request::Ids { count: 0 } => Err(Error::invalid("no ids are asked for: ask for one")),
            Request::Ids { count } => {
                let (first, count) = self.ids.take(count, &mut self.saving);
                Ok(Response::Ids { first, count })
            }
            Request::RegionOfKey { key } => Ok(self.region_of_key(&key)),
            Request::Region { region } => Ok(self.region(region)),
            Request::Regions { start, limit } => Ok(self.regions_from(&start, limit)),
            Request::Stores => Ok(self.list_stores()),
            Request::Operators => Ok(Response::Operators(self.operators.info(self.now_ms))),
            Request::Operate(operation) => self.operate(&operation),
            Request::Cancel { region } => Ok(self.cancel(region)),
            Request::Drain { store } => self.drain(store),
            Request::CancelDrain { store } => self.cancel_drain(store),
            Request::RemoveTombstone { store } => self.remove_tombstone(store),
            Request::EvictLeaders { store, evict } => self.evict_leaders(store, evict),
            Request::Config => Ok(Response::Config(Box::new(self.saving.state().config.clone()))),
            Request::Configure(config) => {
                options::check(&config)?;
                self.saving.change().config = *config;
                self.find_places();
                Ok(Response::Done)
            }
            Request::SafePoints => {
                let points = self.safe_points.read(&mut self.saving, self.now_ms);
                Ok(Response::SafePoints(points))
            }
            Request::HoldSafePoint(wanted) => {
                // The next timestamp is above both. A later safe point would give up versions that are yet to be read.
                let bound = self.timestamps.last().max(self.timestamps.now());
                if wanted.ttl_ms > 0 && wanted.safe_point > bound {
                    return Err(Error::invalid(format!(
                        "the safe point {} is in the future: the scheduler is at {bound}",
                        wanted.safe_point
                    )));
                }
                let points = self.safe_points.hold(wanted, &mut self.saving, self.now_ms)?;
                Ok(Response::SafePoints(points))
            }
            Request::Wait(wait) => {
                Ok(self.waits.add(wait, self.now_ms).map_or(Response::Done, Response::Deadlock))
            }
            Request::Status => Ok(self.status()),
            Request::Recover { cluster, stores } => self.recover(cluster, &stores),
        }
    }

    /// Takes the report that a save is done.
    pub(crate) fn saved(&mut self, number: u64) {
        let Some(end) = self.saving.saved(number) else { return };
        if !self.is_saved {
            self.is_saved = true;
            let generation = self.saving.state().generation;
            self.notices.push(Notice::Leads { generation });
        }
        self.timestamps.reserved(end, &mut self.answers);
        self.reserve_timestamps();
    }

    /// Takes the answer that this process still leads.
    pub(crate) fn confirmed(&mut self, number: u64) {
        self.timestamps.confirmed(number, &mut self.answers);
        self.reserve_timestamps();
    }

    /// Whether a save or a question of this number is of this leadership.
    pub(crate) fn has_asked(&self, number: u64) -> bool {
        number > self.first_number
    }

    pub(crate) fn has_ready(&self) -> bool {
        self.saving.has_work()
            || self.timestamps.has_work()
            || self.collect.is_some()
            || !(self.answers.is_empty() && self.notices.is_empty())
    }

    pub(crate) fn ready(&mut self, numbers: &mut u64) -> Ready {
        let save = self.saving.next(numbers);
        let mut answers = std::mem::take(&mut self.answers);
        answers.extend(self.saving.take_answers());
        Ready {
            save,
            confirm: self.timestamps.ask(numbers),
            answers,
            collect: self.collect.take(),
            notices: std::mem::take(&mut self.notices),
        }
    }

    /// Ends the leadership. Returns the answers to all that wait.
    pub(crate) fn end(self) -> Vec<Answer> {
        let mut answers = self.answers;
        answers.extend(self.saving.end());
        answers.extend(self.timestamps.end());
        answers
    }

    /// Has more timestamps reserved before they run out.
    fn reserve_timestamps(&mut self) {
        if let Some(end) = self.timestamps.wanted_end(self.saving.state().timestamps_end) {
            self.saving.reserve().timestamps_end = end;
        }
    }

    /// Finds out where the stores are, after labels have changed.
    fn find_places(&mut self) {
        self.places = places(self.saving.state());
    }

    /// Tells the log of operators that began or ended.
    fn note_operators(&mut self) {
        let news = self.operators.take_news().into_iter();
        self.notices.extend(news.map(|operator| Notice::Operator(Box::new(operator))));
    }
}

fn places(state: &State) -> Places {
    let labels = state.stores.iter().map(|(store, record)| (*store, &record.labels));
    Places::new(&state.config.location_labels, labels)
}
