//! Endpoints on a faulty network in virtual time: [`Simulation`].

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::endpoint::Endpoint;
use crate::error::Result;
use crate::options::Options;
use crate::router::Router;

/// Nodes of one protocol in one thread. The seed decides the fate of every packet.
///
/// Its network is worse than TCP: packets also overtake each other.
pub struct Simulation<S> {
    /// The running nodes by id. Removing one is a crash.
    pub nodes: BTreeMap<u64, Endpoint<S>>,
    /// Faults of the network, which may change between ticks.
    pub faults: Faults,
    size: u64,
    random: SmallRng,
    ticks: u64,
    starts: u64,
    /// Packets in flight with sender and receiver, by tick of arrival and a random order within it.
    in_flight: BTreeMap<(u64, u64), (u64, u64, Bytes)>,
}

/// Faults of a simulated network. The default has none.
#[derive(Clone, Debug, Default)]
pub struct Faults {
    /// Probability that a packet is lost.
    pub loss: f64,
    /// Probability that a packet arrives twice.
    pub duplication: f64,
    /// Maximum delay of a packet in ticks.
    pub delay_ticks_max: u32,
    /// Directions `(from, to)` in which nothing arrives.
    pub cuts: BTreeSet<(u64, u64)>,
}

impl<S> Simulation<S> {
    /// Creates a network for the nodes `1..=size`, none of which runs yet.
    #[must_use]
    pub fn new(seed: u64, size: u64) -> Simulation<S> {
        let (nodes, faults, in_flight) = Default::default();
        let random = SmallRng::seed_from_u64(seed);
        Simulation { nodes, faults, size, random, ticks: 0, starts: 0, in_flight }
    }

    /// Starts a new incarnation of a node with the default options, in the place of any that runs.
    ///
    /// # Errors
    /// Those of [`Endpoint::new`].
    pub fn start(&mut self, id: u64, state: S, router: Router<S>) -> Result<()> {
        self.starts += 1;
        let members = (1..=self.size).map(|id| (id, String::new())).collect();
        let options = Options { incarnation: self.starts, ..Options::new(id, members) };
        self.nodes.insert(id, Endpoint::new(options, state, router)?);
        Ok(())
    }

    /// Ticks all nodes, sends their packets, and delivers those that are due. A hop takes at least one call.
    pub fn tick(&mut self) {
        self.ticks += 1;
        let Faults { loss, duplication, delay_ticks_max, ref cuts } = self.faults;
        for (from, node) in &mut self.nodes {
            node.tick();
            for (to, packet) in node.take_outgoing() {
                if cuts.contains(&(*from, to)) || self.random.random::<f64>() < loss {
                    continue;
                }
                for _ in 0..=u8::from(self.random.random::<f64>() < duplication) {
                    let delay = u64::from(self.random.random_range(0..=delay_ticks_max));
                    let arrival = (self.ticks + delay, self.random.random());
                    self.in_flight.insert(arrival, (*from, to, packet.to_bytes()));
                }
            }
        }
        while let Some(due) = self.in_flight.first_entry().filter(|it| it.key().0 <= self.ticks) {
            let (from, to, bytes) = due.remove();
            if let Some(node) = self.nodes.get_mut(&to) {
                node.receive(from, bytes);
            }
        }
    }
}
