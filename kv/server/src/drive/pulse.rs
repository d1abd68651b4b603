//! The sign of life that a store sends to the scheduler every second, with its connections, and its ailing and busy regions.
//! It has a connection of its own, so that it never waits behind a large heartbeat.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use client::Client;
use net::transport::Peers;
use node::{Node, Notice};
use parking_lot::Mutex;
use proto::monitor::{Pulse, Query, Report};
use proto::packet::Packet;
use proto::peer::{RegionId, StoreId};
use tokio::time::MissedTickBehavior;

use crate::config::Config;
use crate::halt::Halt;

/// Interval between pulses, which is also the time that each may take.
const INTERVAL: Duration = Duration::from_secs(1);

/// Time without a leader that is taken for an ordinary election.
const ELECTION: Duration = Duration::from_millis(1500);

/// Maximum number of regions in each list of a pulse.
const REGIONS_MAX: usize = 10_000;

/// Shorter round trips are not reported, so that a pulse within one data centre lists none.
const ROUND_TRIP_MIN: Duration = Duration::from_millis(10);

/// The state of the node that goes into the next pulse.
#[derive(Debug, Default)]
pub(super) struct Vitals {
    /// The regions that have lost their leader, and when.
    leaderless: Mutex<BTreeMap<RegionId, Instant>>,
    /// Those whose data is damaged here.
    damaged: Mutex<BTreeSet<RegionId>>,
    /// The commands of busy ones since the last pulse.
    commands: Mutex<BTreeMap<RegionId, u64>>,
    reserve_bytes: AtomicU64,
    has_slow_disk: AtomicBool,
}

impl Vitals {
    pub(super) fn observe(&self, notice: &Notice) {
        match notice {
            Notice::Leader(region, None) => {
                self.leaderless.lock().entry(*region).or_insert_with(Instant::now);
            }
            Notice::Leader(region, Some(_)) | Notice::Region { id: region, after: None, .. } => {
                self.leaderless.lock().remove(region);
            }
            Notice::Damaged(region, _) => drop(self.damaged.lock().insert(*region)),
            _ => {}
        }
    }

    /// Takes the news of a tick. The damage of regions that were repaired, found sound or removed is forgotten.
    pub(super) fn update<R>(&self, node: &mut Node<R>) {
        if let Node::Raft(raft) = node {
            self.damaged.lock().retain(|region| raft.store().is_data_damaged(*region));
        }
        for (region, count) in node.take_busy_regions() {
            *self.commands.lock().entry(region).or_default() += count;
        }
        self.reserve_bytes.store(node.disk_reserve(), Relaxed);
    }

    /// Records whether the disk is slow. Returns whether that has changed.
    pub(super) fn set_slow_disk(&self, is_slow: bool) -> bool {
        self.has_slow_disk.swap(is_slow, Relaxed) != is_slow
    }

    fn overdue(&self) -> Vec<RegionId> {
        let regions = self.leaderless.lock();
        let overdue = regions.iter().filter(|(_, since)| since.elapsed() >= ELECTION);
        overdue.map(|(region, _)| *region).take(REGIONS_MAX).collect()
    }
}

/// The sender of pulses.
pub(super) struct Pulses {
    own: Pulse,
    schedulers: String,
    options: client::Options,
    peers: Arc<Peers<Packet>>,
    vitals: Arc<Vitals>,
}

impl Pulses {
    pub(super) fn new(config: &Config, peers: Arc<Peers<Packet>>, vitals: Arc<Vitals>) -> Pulses {
        let mut own = Pulse::new(config.cluster_id, StoreId(config.store_id));
        own.address = config.cluster.0.get(&config.store_id).cloned().unwrap_or_default();
        Pulses {
            own,
            schedulers: config.scheduler.0.join(","),
            options: client::Options { timeout: INTERVAL, ..config.client_options() },
            peers,
            vitals,
        }
    }

    /// Sends pulses for the life of the store. Failures are not logged, since those of heartbeats are.
    pub(super) async fn run(self, halt: Arc<Halt>) {
        let mut ticks = tokio::time::interval(INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut scheduler = None;
        // The first pulse gives the connections to other stores time to open.
        ticks.tick().await;
        while !self.schedulers.is_empty() {
            ticks.tick().await;
            // Made in any case, so that the commands of an outage are not taken for those of a second.
            let pulse = self.pulse();
            if scheduler.is_none() {
                scheduler = Client::connect(&self.schedulers, self.options.clone()).await.ok();
            }
            if let Some(scheduler) = &scheduler
                && let Ok(Report::Superseded(address)) = scheduler.query(&Query::Pulse(pulse)).await
            {
                return halt.halt(format!(
                    "another process has registered as store {}, at {address}: one of them runs on a copy of the \
                     other's folder, which is never safe. Keep the original, and start the copy with an empty folder",
                    self.own.store
                ));
            }
        }
    }

    fn pulse(&self) -> Pulse {
        let mut pulse = self.own.clone();
        let lost = self.peers.status().into_iter().filter(|peer| !peer.connected);
        pulse.unreachable = lost.map(|peer| StoreId(peer.id)).collect();
        let far = self.peers.round_trips().into_iter().filter(|it| it.1 >= ROUND_TRIP_MIN);
        pulse.round_trips = far.map(|(id, time)| (StoreId(id), time.as_millis() as u64)).collect();
        pulse.leaderless = self.vitals.overdue();
        pulse.damaged = self.vitals.damaged.lock().iter().copied().take(REGIONS_MAX).collect();
        let commands = std::mem::take(&mut *self.vitals.commands.lock());
        pulse.commands = commands.into_iter().take(REGIONS_MAX).collect();
        pulse.reserve_bytes = self.vitals.reserve_bytes.load(Relaxed);
        pulse.has_slow_disk = self.vitals.has_slow_disk.load(Relaxed);
        pulse
    }
}
