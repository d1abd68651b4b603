//! This store's view of each other store: [`Links`].
//!
//! Two stores that have both announced links exchange one heartbeat per interval, however many regions they share. While
//! the link is up, it stands in for the heartbeats of these regions: see `store/link.rs`.
//!
//! Links affect only liveness. No vote, commit or read depends on their state.

use std::collections::BTreeMap;

use proto::link::{Commit, LinkMessage};
use proto::peer::{RegionId, StoreId};

use crate::collections::ByRegion;
use crate::config::Config;

/// Ticks for which commit indexes are sent without delay after a store has asked for a read index.
const EAGER_TICKS: u64 = 4;

/// State of the link to a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LinkState {
    /// One of the two stores has no links, so each region has its own heartbeats.
    Absent,
    /// Both stores hear each other.
    Up,
    /// There is no connection, or one of the stores does not hear the other.
    Down,
}

/// A link that has come up or gone down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LinkChange {
    /// The link is up. After a long outage or a lost connection, the other store may have forgotten its leaders.
    Up { may_have_forgotten: bool },
    /// The link is down; the last heartbeat came this number of ticks ago.
    Down { silent_ticks: u32 },
}

/// The links of a store.
#[derive(Debug, Default)]
pub(crate) struct Links {
    is_on: bool,
    /// Whether the heartbeats say that this store's disk is slow.
    pub(crate) is_slow: bool,
    /// The connected stores.
    links: BTreeMap<StoreId, Link>,
    /// Ticks between two heartbeats.
    interval: u64,
    /// Ticks without a heartbeat after which a link is down.
    patience: u64,
    /// Ticks of an outage that followers on the other store sit out without an election.
    grace: u64,
    out: Vec<(StoreId, LinkMessage)>,
}

#[derive(Debug)]
struct Link {
    state: LinkState,
    /// Tick of the last heartbeat from the other store.
    heard: Option<u64>,
    /// Tick since which it is down; `None` if it has not been up since the connection was made.
    down_since: Option<u64>,
    /// Commit indexes that the other store has not been told.
    commits: ByRegion<Commit>,
    /// Tick until which readers on the other store may be waiting for commit indexes.
    eager_until: u64,
    /// Whether the last heartbeat said that the other store's disk is slow.
    is_slow: bool,
}

impl Links {
    /// Turns links on.
    pub(crate) fn open(&mut self, config: &Config) {
        let (interval, election) =
            (config.heartbeat_ticks.into(), u64::from(config.election_ticks));
        // Two heartbeats may be missed, but followers must wake before their election is due.
        let patience = u64::min(2 * interval + 1, election.saturating_sub(1)).max(interval);
        (self.is_on, self.interval) = (true, interval);
        (self.patience, self.grace) = (patience, election.saturating_sub(patience + interval));
    }

    pub(crate) fn is_on(&self) -> bool {
        self.is_on
    }

    pub(crate) fn state(&self, store: StoreId) -> LinkState {
        match self.links.get(&store) {
            Some(link) => link.state,
            None if self.is_on => LinkState::Down,
            None => LinkState::Absent,
        }
    }

    pub(crate) fn is_up(&self, store: StoreId) -> bool {
        self.state(store) == LinkState::Up
    }

    /// Whether a store is heard and has not called its disk slow, or has no links to say so.
    pub(crate) fn is_prompt(&self, store: StoreId) -> bool {
        self.state(store) != LinkState::Down && !self.is_called_slow(store)
    }

    /// Whether the last heartbeat of a store has called its disk slow.
    pub(crate) fn is_called_slow(&self, store: StoreId) -> bool {
        self.links.get(&store).is_some_and(|it| it.is_slow)
    }

    /// Records what a heartbeat says about the disk of its sender.
    pub(crate) fn heard_speed(&mut self, from: StoreId, is_slow: bool) {
        if let Some(link) = self.links.get_mut(&from) {
            link.is_slow = is_slow;
        }
    }

    /// Records a connection to a store. A second connection to it changes nothing.
    pub(crate) fn connected(&mut self, store: StoreId, is_announced: bool) {
        if !self.is_on || self.links.contains_key(&store) {
            return;
        }
        let state = if is_announced { LinkState::Down } else { LinkState::Absent };
        let commits = ByRegion::default();
        let mut link =
            Link { state, heard: None, down_since: None, commits, eager_until: 0, is_slow: false };
        self.out.extend(is_announced.then(|| (store, link.heartbeat(false, self.is_slow))));
        self.links.insert(store, link);
    }

    /// Forgets a store whose connection is lost.
    pub(crate) fn disconnected(&mut self, store: StoreId) {
        self.links.remove(&store);
    }

    /// Records a heartbeat at tick `now`, whose sender `hears` this store or not.
    pub(crate) fn heard(&mut self, from: StoreId, hears: bool, now: u64) -> Option<LinkChange> {
        let link = self.links.get_mut(&from).filter(|link| link.state != LinkState::Absent)?;
        let was_heard = link.is_heard(now, self.patience);
        link.heard = Some(now);
        if !was_heard {
            // The other store need not wait for the next interval.
            self.out.push((from, link.heartbeat(true, self.is_slow)));
        }
        match (link.state, hears) {
            (LinkState::Down, true) => {
                link.state = LinkState::Up;
                let is_short = link.down_since.is_some_and(|since| now - since < self.grace);
                Some(LinkChange::Up { may_have_forgotten: !is_short })
            }
            (LinkState::Up, false) => Some(link.go_down(now)),
            _ => None,
        }
    }

    /// Sends the heartbeats that are due at tick `now`. Returns the links that have gone down.
    pub(crate) fn tick(&mut self, now: u64) -> Vec<(StoreId, LinkChange)> {
        let mut changes = Vec::new();
        for (store, link) in self.links.iter_mut().filter(|it| it.1.state != LinkState::Absent) {
            let hears = link.is_heard(now, self.patience);
            if link.state == LinkState::Up && !hears {
                changes.push((*store, link.go_down(now)));
            }
            if now.is_multiple_of(self.interval) {
                self.out.push((*store, link.heartbeat(hears, self.is_slow)));
            }
        }
        changes
    }

    /// Keeps a commit index for the next heartbeat.
    pub(crate) fn defer_commit(&mut self, to: StoreId, commit: Commit) {
        if let Some(link) = self.links.get_mut(&to) {
            link.commits.insert(commit.0.region, commit);
        }
    }

    /// Drops a deferred commit index, since another message of its region carries one.
    pub(crate) fn commit_told(&mut self, to: StoreId, region: RegionId) {
        if let Some(link) = self.links.get_mut(&to) {
            link.commits.remove(&region);
        }
    }

    /// Records that readers on a store wait for commit indexes, at tick `now`.
    pub(crate) fn hurry(&mut self, store: StoreId, now: u64) {
        if let Some(link) = self.links.get_mut(&store) {
            link.eager_until = now + EAGER_TICKS;
        }
    }

    pub(crate) fn send(&mut self, to: StoreId, message: LinkMessage) {
        self.out.push((to, message));
    }

    /// Whether [`Links::take`] would return a message.
    pub(crate) fn has_messages(&self, now: u64) -> bool {
        !self.out.is_empty() || self.links.values().any(|link| link.is_awaited(now))
    }

    /// Takes the messages to send, with the commit indexes that readers wait for.
    pub(crate) fn take(&mut self, now: u64) -> Vec<(StoreId, LinkMessage)> {
        for (store, link) in self.links.iter_mut().filter(|(_, link)| link.is_awaited(now)) {
            let hears = link.is_heard(now, self.patience);
            self.out.push((*store, link.heartbeat(hears, self.is_slow)));
        }
        std::mem::take(&mut self.out)
    }
}

impl Link {
    fn is_heard(&self, now: u64, patience: u64) -> bool {
        self.heard.is_some_and(|heard| now - heard <= patience)
    }

    fn is_awaited(&self, now: u64) -> bool {
        now < self.eager_until && !self.commits.is_empty()
    }

    fn heartbeat(&mut self, hears: bool, is_slow: bool) -> LinkMessage {
        let mut commits: Vec<Commit> = self.commits.drain().map(|(_, commit)| commit).collect();
        self.commits.shrink_to(commits.len());
        commits.sort_unstable_by_key(|(follower, _)| follower.region);
        LinkMessage::Heartbeat { hears, commits, is_slow }
    }

    fn go_down(&mut self, now: u64) -> LinkChange {
        (self.state, self.down_since) = (LinkState::Down, Some(now));
        // The heartbeat came at some moment before the next tick.
        let silent_ticks = self.heard.map_or(0, |heard| (now - heard).saturating_sub(1));
        LinkChange::Down { silent_ticks: u32::try_from(silent_ticks).unwrap_or(u32::MAX) }
    }
}
