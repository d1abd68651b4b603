//! The sign of life that a store sends to the scheduler every second, with its connections and its regions without a
//! leader. It has a connection of its own, so that it never waits behind a large heartbeat.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use client::Client;
use net::transport::Peers;
use node::Notice;
use parking_lot::Mutex;
use proto::monitor::{Pulse, Query};
use proto::packet::Packet;
use proto::peer::{RegionId, StoreId};
use tokio::time::MissedTickBehavior;

use crate::config::Config;

/// Interval between pulses, which is also the time that each may take.
const INTERVAL: Duration = Duration::from_secs(1);

/// Time without a leader that is taken for an ordinary election.
const ELECTION: Duration = Duration::from_millis(1500);

/// Maximum number of regions in a pulse.
const REGIONS_MAX: usize = 10_000;

/// The regions of this store that have lost their leader, and when.
#[derive(Debug, Default)]
pub(super) struct Leaderless(Mutex<BTreeMap<RegionId, Instant>>);

impl Leaderless {
    pub(super) fn observe(&self, notice: &Notice) {
        match notice {
            Notice::Leader(region, None) => {
                self.0.lock().entry(*region).or_insert_with(Instant::now);
            }
            Notice::Leader(region, Some(_)) | Notice::Region { id: region, after: None, .. } => {
                self.0.lock().remove(region);
            }
            _ => {}
        }
    }

    fn overdue(&self) -> Vec<RegionId> {
        let regions = self.0.lock();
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
    leaderless: Arc<Leaderless>,
}

impl Pulses {
    pub(super) fn new(
        config: &Config,
        peers: Arc<Peers<Packet>>,
        leaderless: Arc<Leaderless>,
    ) -> Pulses {
        Pulses {
            own: Pulse::new(config.cluster_id, StoreId(config.store_id)),
            schedulers: config.scheduler.0.join(","),
            options: client::Options { timeout: INTERVAL, ..config.client_options() },
            peers,
            leaderless,
        }
    }

    /// Sends pulses for the life of the store. Failures are not logged, since those of heartbeats are.
    pub(super) async fn run(self) {
        let mut ticks = tokio::time::interval(INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut scheduler = None;
        // The first pulse gives the connections to other stores time to open.
        ticks.tick().await;
        while !self.schedulers.is_empty() {
            ticks.tick().await;
            if scheduler.is_none() {
                scheduler = Client::connect(&self.schedulers, self.options.clone()).await.ok();
            }
            if let Some(scheduler) = &scheduler {
                let _ = scheduler.query(&Query::Pulse(self.pulse())).await;
            }
        }
    }

    fn pulse(&self) -> Pulse {
        let mut pulse = self.own.clone();
        let lost = self.peers.status().into_iter().filter(|peer| !peer.connected);
        pulse.unreachable = lost.map(|peer| StoreId(peer.id)).collect();
        pulse.leaderless = self.leaderless.overdue();
        pulse
    }
}
