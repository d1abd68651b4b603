//! Messages from other stores, and the fate of the messages that this store sent.

use std::sync::Arc;

use engine::Cf;
use mark::mark;
use proto::outcome::{Failure, Outcome, RequestError, Response, Time};
use proto::peer::{RegionError, RegionId, StoreId};
use proto::store::{Operation, ReadIndex, StoreMessage, outcome_bytes};

use super::Router;
use super::places::Places;
use super::questions::{Forwarded, IndexRequest};
use super::wholes::Whole;
use crate::cluster::job::{Job, Origin, Tracking, Via, Work};
use crate::cluster::shards::Shards;
use crate::raw::codec::{decode_chunk, decode_scan, encode_chunk, encode_scan};
use crate::raw::ticket::Ticket;
use crate::read_task::ScanProgress;

/// Maximum bytes of outcomes in one message.
const OUTCOMES_BYTES_MAX: usize = 56 << 20;

impl<R> Router<R> {
    /// Handles a message from another store.
    pub(in crate::cluster) fn step(
        &mut self,
        shards: &mut Shards<R>,
        from: StoreId,
        message: StoreMessage,
    ) {
        self.heard(from);
        let parked = self.parking.len();
        match message {
            StoreMessage::Peer(message) => shards.regions_mut().step(message),
            StoreMessage::Forward { id, ticks, operations, relay } => {
                let via = if relay { Via::Relay } else { Via::Store };
                self.execute_forwarded((from, id), via, ticks, operations);
            }
            StoreMessage::Forwarded { id, outcomes } => match self.questions.take_forward(from, id)
            {
                Some(forwarded) => self.forward_answered(forwarded, outcomes),
                None => mark!("an answer comes to a question that nobody has"),
            },
            StoreMessage::ReadIndex { id, ticks, regions } => {
                shards.regions_mut().hurry_commits(from);
                self.indexes_requested(shards, (from, id), ticks, regions);
            }
            StoreMessage::ReadIndexes { id, indexes } => {
                if let Some(request) = self.questions.take_indexes(from, id) {
                    self.indexes_received(shards, from, request, indexes);
                }
            }
            StoreMessage::Locate { keys } => {
                let regions = self.topology.describe(shards.regions_mut(), &keys);
                if !regions.is_empty() {
                    self.out.messages.push((from, StoreMessage::Located { regions }));
                }
            }
            StoreMessage::Located { regions } => {
                let last = regions.iter().map(|it| &it.0).max_by_key(|it| &it.start);
                let end = last.map(|it| it.end.clone()).filter(|end| !end.is_empty());
                let is_news = self.topology.located(shards.regions(), from, regions);
                let gap = end.and_then(|end| self.topology.gap_from(end));
                let goes_on = gap.is_some();
                let locate = gap.map(|key| (from, StoreMessage::Locate { keys: vec![key] }));
                self.out.messages.extend(locate);
                if is_news {
                    mark!("a store learns where keys live");
                    // A range would be divided from its beginning again for each answer.
                    self.unpark_all_but(|job| goes_on && job.has_range());
                }
            }
            // It is of another kind of cluster.
            StoreMessage::Dynamo(_) => {}
        }
        // A request that was sent back leaves nothing to route, so an idle store would ask only at its next tick.
        if self.parking.len() > parked {
            self.locate_urgent();
        }
    }

    /// Records that a message from a store has arrived.
    pub(in crate::cluster) fn heard(&mut self, store: StoreId) {
        self.topology.stores_mut().heard(store, self.now.ticks);
    }

    /// Records a connection to a store, with its addresses for stores and for clients.
    pub(in crate::cluster) fn connected(
        &mut self,
        store: StoreId,
        peer: String,
        native: Option<String>,
    ) {
        self.topology.stores_mut().connected_to(store, peer, native, self.now.time);
        self.send_unsent();
    }

    /// Sends the answers that have waited for a connection, or for room in it.
    pub(super) fn send_unsent(&mut self) {
        let stores = self.topology.stores();
        self.out.messages.extend(self.unsent.take(self.now.ticks, |to| stores.is_connected(to)));
    }

    /// Returns the connected stores that are not silent, each with the time at which its connection was made.
    pub(in crate::cluster) fn contacts(&self) -> impl Iterator<Item = (StoreId, Time)> + '_ {
        let connected = self.topology.stores().connected_since();
        connected.filter(|(store, _)| !self.topology.is_silent(*store, self.now.ticks))
    }

    /// Records whether a store has announced the messages that release d10279d lacks.
    pub(in crate::cluster) fn announced(&mut self, store: StoreId, has_announced: bool) {
        self.topology.stores_mut().announced(store, has_announced);
    }

    /// Handles the loss of a connection, with the messages in flight.
    pub(in crate::cluster) fn disconnected(&mut self, store: StoreId) {
        self.topology.stores_mut().disconnected_from(store);
        for forwarded in self.questions.abandon_forwards(|it| it.to == store) {
            self.forward_lost(forwarded);
        }
        for (region, reader) in self.questions.abandon_readers(|to, _| to == store) {
            self.topology.leads_no_more(region, store);
            self.parking.park_reader(region, reader);
        }
    }

    /// Parks the requests of a message that was not sent, or keeps its answer.
    pub(in crate::cluster) fn unsent(
        &mut self,
        shards: &mut Shards<R>,
        to: StoreId,
        message: &StoreMessage,
    ) {
        match message {
            StoreMessage::Peer(message) => shards.regions_mut().message_lost(message),
            StoreMessage::Forward { id, .. } => {
                let Some(Forwarded { job, region, .. }) = self.questions.take_forward(to, *id)
                else {
                    return;
                };
                mark!("a request could not be sent to the leader");
                self.questions.count_unsent();
                self.topology.leads_no_more(region, to);
                self.parking.park(region, job);
            }
            StoreMessage::ReadIndex { id, .. } => {
                let Some(reads) = self.questions.take_indexes(to, *id) else { return };
                self.questions.count_unsent();
                for (region, readers) in reads.reads {
                    self.topology.leads_no_more(region, to);
                    readers.into_iter().for_each(|reader| self.retry_reader(region, reader, to));
                }
            }
            StoreMessage::Forwarded { .. } | StoreMessage::ReadIndexes { .. } => {
                self.unsent.keep(to, message, self.now.ticks);
            }
            _ => {}
        }
    }

    /// Sends a job to the leader of its region, or to a relay. One that the leader would refuse for its size is refused
    /// here, since it would delay the others.
    pub(super) fn forward(&mut self, job: Job<R>, region: RegionId, to: StoreId) {
        let known = self.topology.directory().region(region);
        let (operation, behind) = match &job.work {
            Work::Commands { chunk, encoded } => {
                let encoded = encoded.clone().unwrap_or_else(|| encode_chunk(chunk));
                (Operation::Commands(job.tracking.attach(encoded)), None)
            }
            // Only the part in the leader's region.
            Work::Scan { progress, .. }
                if let Some((rest, known)) = progress.rest.clone().zip(known) =>
            {
                let (part, behind) = rest.split(known);
                (Operation::Scan(encode_scan(&progress.limited(part))), behind)
            }
            _ => return self.parking.park(region, job),
        };
        if operation.bytes() > self.entry_bytes_max {
            mark!("a request that is too large is not forwarded");
            let (bytes, limit) = (operation.bytes() as u64, self.entry_bytes_max as u64);
            let error = RegionError::RaftEntryTooLarge { bytes, limit };
            return self.finish(job.origin, Err(RequestError::Refused(error.to_string())));
        }
        let is_relayed = self.topology.is_relayed(region, to, job.via);
        let version = known.map_or(0, |it| it.epoch.version);
        let forwarded = Forwarded { job, region, version, to, is_relayed, behind };
        self.out.messages.push((to, self.questions.forward(forwarded, operation, self.now)));
    }

    /// Executes operations that another store forwards. Release d10279d sends several in one message.
    fn execute_forwarded(
        &mut self,
        (store, id): (StoreId, u64),
        via: Via,
        ticks: u32,
        operations: Vec<Operation>,
    ) {
        let (count, whole) = (operations.len(), self.numbers.next());
        if count > 1 {
            self.wholes.add(whole, Whole::Forwarded { store, id, parts: Places::new(count) });
        }
        for (place, mut operation) in operations.into_iter().enumerate() {
            let tracking = take_tracking(&mut operation);
            let origin =
                if count > 1 { Origin::Part { whole, place } } else { Origin::Store { store, id } };
            match work_of(operation, self.entry_bytes_max) {
                _ if self.is_stopped => self.finish(origin, Err(RequestError::Stopped)),
                Some(work) => {
                    let job = self.job(work, origin, via, self.now.after(ticks));
                    self.queue.push_back(Job { tracking, ..job });
                }
                None => {
                    let reason = "the leader cannot read it: update the older store".to_owned();
                    self.finish(origin, Err(RequestError::Refused(reason)));
                }
            }
        }
    }

    /// Sends the outcomes of forwarded operations. Those that do not fit into one message become errors.
    pub(super) fn answer_store(&mut self, store: StoreId, id: u64, mut outcomes: Vec<Outcome>) {
        let mut bytes = 0;
        for outcome in &mut outcomes {
            match bytes + outcome_bytes(outcome) {
                sum @ ..=OUTCOMES_BYTES_MAX => bytes = sum,
                // An atomic chunk would take an unknown outcome for a lost step, and begin again.
                _ if matches!(outcome.as_deref(), Ok([Response::Held { .. }])) => {
                    let limit = OUTCOMES_BYTES_MAX;
                    *outcome = Ok(vec![Response::Failed(Failure::TooMuch { limit })]);
                }
                _ => {
                    let reason =
                        "the answer is too large to come from the leader: ask for less at a time";
                    *outcome = Err(RequestError::Undetermined(reason.to_owned()));
                }
            }
        }
        self.out.messages.push((store, StoreMessage::Forwarded { id, outcomes }));
    }

    /// Takes the outcome of a job that another store was asked to execute.
    fn forward_answered(&mut self, forwarded: Forwarded<R>, outcomes: Vec<Outcome>) {
        let Ok([outcome]) = <[Outcome; 1]>::try_from(outcomes) else {
            return self.forward_lost(forwarded);
        };
        let Forwarded { mut job, region, version, to, behind, .. } = forwarded;
        match (outcome, &mut job.work) {
            (Err(RequestError::Region(error)), _) => {
                mark!("a forwarded request is sent back");
                self.topology.refused((region, version), to, error);
                match self.topology.has_new_way((region, version), to) {
                    true => self.queue.push_back(job),
                    false => self.parking.park(region, job),
                }
            }
            (Err(RequestError::NoLeader | RequestError::NotLeader { .. }), _) => {
                self.topology.leads_no_more(region, to);
                self.parking.park(region, job);
            }
            (Ok(mut responses), Work::Scan { progress, .. }) => {
                let [Response::Page { pairs, has_more }] = &mut responses[..] else {
                    return self.finish(job.origin, Ok(responses));
                };
                progress.add(std::mem::take(pairs));
                progress.rest = behind;
                if !*has_more && progress.rest.is_some() {
                    return self.queue.push_back(job);
                }
                let page = progress.take_page(*has_more);
                self.finish(job.origin, page);
            }
            // The leader says so when the answer is too large. A read has had no effect.
            (Err(RequestError::Undetermined(reason)), Work::Commands { chunk, .. })
                if chunk.is_read() =>
            {
                self.finish(job.origin, Err(RequestError::Refused(reason)));
            }
            (outcome, _) => self.finish(job.origin, outcome),
        }
    }

    /// Takes a job of which it is unknown whether another store executes it.
    fn forward_lost(&mut self, Forwarded { job, region, to, .. }: Forwarded<R>) {
        self.topology.leads_no_more(region, to);
        match job.is_repeatable() {
            true => {
                mark!("a forwarded read is lost, and asked for again");
                self.parking.park(region, job);
            }
            false => {
                mark!("a forwarded write is lost");
                let reason = "the leader did not answer".to_owned();
                self.finish(job.origin, Err(RequestError::Undetermined(reason)));
            }
        }
    }

    /// Handles read indexes from the leader of regions.
    fn indexes_received(
        &mut self,
        shards: &mut Shards<R>,
        from: StoreId,
        IndexRequest { reads, followers }: IndexRequest<R>,
        indexes: Vec<Option<ReadIndex>>,
    ) {
        let indexes = indexes.into_iter().chain(std::iter::repeat(None));
        let mut followers = followers.into_iter();
        for ((region, readers), index) in reads.into_iter().zip(indexes) {
            match (index, followers.next()) {
                (Some(index), Some(follower))
                    if !shards.regions_mut().accept_claim(from, (follower, index.time.0)) =>
                {
                    self.readers.entry(region).or_default().extend(readers);
                }
                (Some(index), _) => {
                    self.topology.granted(region);
                    shards.await_index(region, index, readers);
                }
                (None, _) => {
                    self.topology.refused_by(region, from);
                    readers.into_iter().for_each(|reader| self.retry_reader(region, reader, from));
                }
            }
        }
    }

    /// Takes back the requests for a region that are on their way to another store than its new leader.
    /// Reads go to the new one. A write is left to the old one, which refuses it or tells its outcome,
    /// unless that store has been silent for so long that it is taken for lost. A relay has no reason to speak
    /// meanwhile, and will find the new leader.
    pub(super) fn recall(&mut self, region: RegionId, leader: StoreId) {
        for reader in self.questions.recall_readers(region, leader) {
            mark!("a read is asked of the new leader");
            self.readers.entry(region).or_default().push(reader);
        }
        let is_recalled = |it: &Forwarded<R>| {
            let is_lost = || !it.is_relayed && self.topology.is_silent(it.to, self.now.ticks);
            it.to != leader && (it.job.is_repeatable() || is_lost())
        };
        for forwarded in self.questions.recall_forwards(region, is_recalled) {
            self.forward_lost(forwarded);
        }
    }

    /// Ends the questions past their deadline. A store that answers no forwarded request may be lost without a sign,
    /// so it is forgotten that it leads. No election tells of a lost leader of a remote region, so its reads return once it is silent.
    pub(super) fn expire_questions(&mut self) {
        let now = self.now.ticks;
        let topology = &self.topology;
        let is_over = |it: &Forwarded<R>| {
            it.job.deadline <= now
                || topology.is_lost(it.to)
                    && !topology.is_local(it.region)
                    && it.job.is_repeatable()
        };
        for forwarded in self.questions.abandon_forwards(is_over) {
            self.forward_lost(forwarded);
        }
        for (_, reader) in self.questions.abandon_readers(|_, reader| reader.deadline <= now) {
            self.fail_reader(reader, RequestError::NoLeader);
        }
    }

    /// Ends all questions, since the store stops.
    pub(super) fn stop_questions(&mut self) {
        for forwarded in self.questions.abandon_forwards(|_| true) {
            self.forward_lost(forwarded);
        }
        for (_, reader) in self.questions.abandon_readers(|_, _| true) {
            self.fail_reader(reader, RequestError::Stopped);
        }
    }
}

/// Takes the ticket off a forwarded operation, if it has one.
fn take_tracking(operation: &mut Operation) -> Tracking {
    let Operation::Commands(bytes) = operation else { return Tracking::Allowed };
    Ticket::detach(bytes).map_or(Tracking::Allowed, |ticket| Tracking::On(Box::new(ticket)))
}

/// Decodes an operation into the work of a job; `None` if this build does not understand it.
fn work_of(operation: Operation, entry_bytes_max: usize) -> Option<Work> {
    Some(match operation {
        Operation::Commands(bytes) => {
            let chunk = Arc::new(decode_chunk(&bytes)?);
            Work::commands(chunk, Some(bytes), entry_bytes_max)
        }
        Operation::Scan(bytes) => Work::scan(ScanProgress::new(decode_scan(&bytes)?)),
        Operation::Count(cf) => Work::Count(Cf::from_number(cf)?),
    })
}
