//! Views of all running stores at one moment: [`capture`].
//!
//! ```text
//!  Pause, until the logs are applied ──> Pin ──> T ──> positions of the logs ──> Resume ──> check, read
//!  └──────────────────────────── writes wait ──────────────────────────────────────┘
//! ```
//!
//! A view has a region up to some entry, which was committed before T. If after T the logs of a majority still end
//! there, no later entry was committed at T: it would be in one of them. So the view has the region as it was at T.
//! If that holds for all regions, the views are one moment of the cluster. The argument needs no clock and no
//! leader, and does not rely on the pause: a write that slips through only makes the check fail.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use engine::{Cf, Range};
use node::format::VERSION;
use proto::backup::{Mode, Page, Position, Request, Response, Status};
use proto::peer::RegionId;

use crate::cover::{Replica, cover, replicas};
use crate::error::{Error, Result};
use crate::image::{Content, Image};
use crate::objects::Objects;
use crate::record::Consistency;
use crate::views::{Part, Source, Views};

/// Interval between two looks at the logs of paused stores.
const POLL: Duration = Duration::from_millis(2);

/// Interval between reads of all views, which keep idle ones from expiring.
const KEEP_ALIVE: Duration = Duration::from_secs(60);

/// Network and clock of a backup. Stores are numbered from 0.
pub trait Stores {
    /// Returns the number of stores.
    fn count(&self) -> usize;

    /// Sends a request to some stores at once. Returns the response of each, or why there is none.
    fn ask(
        &self,
        stores: &[usize],
        request: &Request,
    ) -> Vec<std::result::Result<Response, String>>;

    /// Returns the time of a monotonic clock.
    fn now(&self) -> Duration;

    /// Waits.
    fn sleep(&self, time: Duration);
}

/// Positions of the peers of each region, with their stores.
type Positions = BTreeMap<RegionId, Vec<(usize, Position)>>;

/// The views of one backup on the stores.
struct Session<'a> {
    stores: &'a dyn Stores,
    id: u64,
    /// Stores that are not asked again, with the reason.
    failed: RefCell<BTreeMap<usize, String>>,
    kept_alive: Cell<Duration>,
}

/// Takes an image of a running store or cluster. `id` is a random number. In a cluster with regions, writes are
/// paused for at most `patience` while stores apply their logs, and for four round trips.
///
/// # Errors
/// [`Error::Unavailable`] if too few stores answer, or a region was written meanwhile; [`Error::Invalid`] if a
/// store has a newer format.
pub fn capture(stores: &dyn Stores, id: u64, patience: Duration) -> Result<Image<'_>> {
    let kept_alive = Cell::new(stores.now());
    let session = Box::new(Session { stores, id, failed: RefCell::default(), kept_alive });
    let statuses = session.ask_all(&Request::Status);
    if let Some(Status { store, format, .. }) = statuses.values().find(|it| it.format > VERSION) {
        return Err(Error::Invalid(format!(
            "store {store} has format version {format}, and this program knows {VERSION}: use a newer one"
        )));
    }
    let parts = match statuses.first_key_value().map(|(store, status)| (*store, &status.mode)) {
        None => return Err(session.unavailable("no store answers")),
        Some((_, Mode::Leaderless { .. })) => return capture_objects(session, statuses),
        Some((_, Mode::Raft(_))) => session.pin_regions(patience)?,
        Some((store, Mode::Solo { ahead_ms })) => {
            session.ask_all(&Request::Pin { id });
            vec![Part { range: Range::all(), stores: vec![store], ahead_ms: *ahead_ms }]
        }
    };
    let content = Content::Keys(Views { source: session, parts });
    Ok(Image { content, consistency: Consistency::Moment })
}

fn capture_objects(
    session: Box<Session<'_>>,
    statuses: BTreeMap<usize, Status>,
) -> Result<Image<'_>> {
    session.ask_all(&Request::Pin { id: session.id });
    let stores = statuses.keys().copied().collect();
    let (mut complete, mut replicas) = (BTreeMap::new(), Vec::new());
    for (store, status) in statuses {
        if let Mode::Leaderless { replicas: ring, is_complete } = status.mode {
            complete.extend((is_complete && !ring.is_empty()).then_some((store, status.store)));
            // While the ring changes, stores know different ones, and each must have its quorums.
            replicas.extend(ring);
        }
    }
    if replicas.is_empty() {
        return Err(session.unavailable("no store has heard of its cluster yet"));
    }
    let objects = Objects { source: session, stores, complete: complete.into(), replicas };
    objects.check_quorums()?;
    Ok(Image { content: Content::Objects(objects), consistency: Consistency::PerKey })
}

impl Session<'_> {
    /// Pins views, and returns where each range is as of one moment.
    fn pin_regions(&self, patience: Duration) -> Result<Vec<Part>> {
        let deadline = self.stores.now() + patience;
        while !is_settled(&self.pause()) && self.stores.now() < deadline {
            self.stores.sleep(POLL);
        }
        self.ask_all(&Request::Pin { id: self.id });
        let positions = self.pause();
        self.ask_all(&Request::Resume);

        let found = self.live().into_iter().filter_map(|store| replicas(self, store).ok());
        let found: Vec<Replica> = found.flatten().collect();
        let parts = cover(&found).into_iter().enumerate().map(|(turn, (range, replicas))| {
            let mut part =
                prove(range, &replicas, &positions).map_err(|it| self.unavailable(&it))?;
            // The stores share the load.
            let first = turn % part.stores.len();
            part.stores.rotate_left(first);
            Ok(part)
        });
        parts.collect()
    }

    fn pause(&self) -> Positions {
        let mut positions = Positions::new();
        for (store, status) in self.ask_all(&Request::Pause) {
            let Mode::Raft(peers) = status.mode else { continue };
            for position in peers {
                positions.entry(position.region).or_default().push((store, position));
            }
        }
        positions
    }

    fn live(&self) -> Vec<usize> {
        (0..self.stores.count()).filter(|store| !self.failed.borrow().contains_key(store)).collect()
    }

    /// Sends a request to all stores that have not failed. Returns the responses that are a status.
    fn ask_all(&self, request: &Request) -> BTreeMap<usize, Status> {
        let (live, mut statuses) = (self.live(), BTreeMap::new());
        for (store, response) in live.iter().zip(self.stores.ask(&live, request)) {
            match response {
                Ok(Response::Status(status)) => drop(statuses.insert(*store, status)),
                Ok(_) => {}
                Err(reason) => drop(self.failed.borrow_mut().insert(*store, reason)),
            }
        }
        statuses
    }

    /// Returns an error that also tells which stores have failed.
    fn unavailable(&self, what: &str) -> Error {
        let failed = self.failed.borrow();
        let reasons: Vec<&str> =
            [what].into_iter().chain(failed.values().map(String::as_str)).collect();
        Error::Unavailable(reasons.join("; "))
    }

    fn read(&self, cf: Cf, range: Range) -> Request {
        Request::Read { id: self.id, cf: cf as u8, start: range.start, end: range.end }
    }
}

impl Source for Session<'_> {
    fn page(&self, store: usize, cf: Cf, range: Range) -> Result<Page> {
        if self.stores.now() >= self.kept_alive.get() + KEEP_ALIVE {
            self.kept_alive.set(self.stores.now());
            self.ask_all(&self.read(cf, Range::new("", "")));
        }
        if !self.failed.borrow().contains_key(&store) {
            let reason = match self.stores.ask(&[store], &self.read(cf, range)).pop() {
                Some(Ok(Response::Page(page))) => return Ok(page),
                Some(Err(reason)) => reason,
                _ => "a store answered another request".to_owned(),
            };
            self.failed.borrow_mut().insert(store, reason);
        }
        Err(self.unavailable("all stores that had a view of some keys have failed"))
    }
}

impl Drop for Session<'_> {
    fn drop(&mut self) {
        self.ask_all(&Request::Release { id: self.id });
    }
}

/// Whether all voters of each region have applied the same log to its end.
fn is_settled(positions: &Positions) -> bool {
    positions.values().all(|peers| {
        let last = peers.iter().map(|(_, it)| it.last).max();
        peers.iter().all(|(_, it)| it.peer.learner || Some(it.applied) == last)
    })
}

/// Returns the stores whose views have a range as of the moment, at least one; or why that is not proved.
fn prove(
    range: Range,
    replicas: &[&Replica],
    positions: &Positions,
) -> std::result::Result<Part, String> {
    let whole = replicas.first().filter(|it| raftstore::range_of(&it.region) == range);
    let Some(Replica { region, applied, .. }) = whole else {
        return Err("no store that answers has the present copy of some keys".to_owned());
    };
    // A peer that was removed meanwhile reports nothing, and its data may have been half deleted in the view.
    let peers = positions.get(&region.id).into_iter().flatten();
    let peers: Vec<_> = peers.filter(|(_, it)| region.peer(it.peer.id).is_some()).collect();
    let voters = region.peers.iter().filter(|peer| !peer.learner);
    let lasts =
        voters.clone().filter_map(|voter| peers.iter().find(|(_, it)| it.peer.id == voter.id));
    let lasts: Vec<u64> = lasts.map(|(_, it)| it.last).collect();
    let quorum = voters.count() / 2 + 1;
    if lasts.len() < quorum {
        return Err(format!(
            "no majority of region {} answers; if it is lost for good, see `tinykv help recover`",
            region.id
        ));
    }
    let unchanged = lasts.iter().filter(|last| **last <= applied.id.index.0).count();
    let is_current =
        |store: usize| replicas.iter().any(|it| it.store == store && it.applied.id == applied.id);
    let current: Vec<_> = peers.into_iter().filter(|(store, _)| is_current(*store)).collect();
    match current.first() {
        Some((_, first)) if unchanged >= quorum => {
            let stores = current.iter().map(|(store, _)| *store).collect();
            Ok(Part { range, stores, ahead_ms: first.ahead_ms })
        }
        _ => Err(format!("region {} did not come to rest while writes were paused", region.id)),
    }
}
