//! The durable state of the schedulers: one value, which each save replaces as a whole.
//!
//! ```text
//!  MessagePack map
//! +---------+---------+------------+--------+-------+---------+----------------+--------+-- - -
//! | format  | cluster | generation | leader | saves | ids_end | timestamps_end | stores | ...
//! +---------+---------+------------+--------+-------+---------+----------------+--------+-- - -
//! ```
//!
//! Regions are not in it: the stores report them to each new leader.
//!
//! Invariants: `generation`, `saves`, `ids_end`, `timestamps_end` and `store_next` never fall.

use std::collections::BTreeMap;

use bytes::Bytes;
use proto::peer::{Region, StoreId};
use proto::scheduler::{Addresses, Config, Timestamp};
use rand::RngExt as _;
use rand::rngs::SmallRng;
use serde::{Deserialize, Serialize};

use crate::error::DecodeError;

/// Version of the format.
const FORMAT: u32 = 1;

/// The durable state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct State {
    /// Version of the format, [`FORMAT`].
    format: u32,
    /// The cluster; 0 until its first store is registered.
    pub(crate) cluster: u64,
    /// Number of leaderships so far.
    pub(crate) generation: u64,
    /// Random number of the present leadership. Two processes that begin to lead at the same time have the
    /// same generation, but never the same value here, so that each knows which value is its own.
    pub(crate) leader: u64,
    /// Number of saves so far, which makes each value different from all before it.
    pub(crate) saves: u64,
    /// No id from here on has been given out.
    pub(crate) ids_end: u64,
    /// No timestamp from here on has been given out. Neither is 0, which often means that there is none.
    pub(crate) timestamps_end: Timestamp,
    /// The id of the next new store.
    pub(crate) store_next: u64,
    /// The registered stores.
    pub(crate) stores: BTreeMap<StoreId, StoreRecord>,
    /// The first region, which a store is told to create; `None` before the first store has come, and once it
    /// has reported the region.
    #[serde(default)]
    pub(crate) founding: Option<Region>,
    /// Whether a store has reported a region, so that the cluster exists.
    #[serde(default)]
    pub(crate) is_founded: bool,
    /// The configuration.
    #[serde(default)]
    pub(crate) config: Config,
    /// Old versions from before this may be gone.
    #[serde(default)]
    pub(crate) safe_point: Timestamp,
    /// The services that read old versions, by name.
    #[serde(default)]
    pub(crate) services: BTreeMap<String, ServiceRecord>,
}

/// A registered store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoreRecord {
    /// The random number with which it asked for its id.
    pub(crate) nonce: u64,
    pub(crate) addresses: Addresses,
    pub(crate) labels: BTreeMap<String, String>,
    #[serde(default)]
    pub(crate) phase: Phase,
    /// Whether it should lead nothing.
    #[serde(default)]
    pub(crate) evicts_leaders: bool,
    /// Whether a new store has taken its address since it was last heard, so that its disk is presumably lost.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_displaced: bool,
}

/// A service that reads old versions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ServiceRecord {
    pub(crate) safe_point: Timestamp,
    pub(crate) ttl_ms: u64,
    /// Number of times that it has set its safe point.
    pub(crate) renewals: u64,
}

/// Phase in the life of a store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Phase {
    /// It has peers, or may get some.
    #[default]
    Serving,
    /// Its peers are moved to other stores.
    Draining,
    /// It has no peers and never gets any again.
    Removed,
}

impl State {
    /// The state of schedulers that have never led.
    pub(crate) fn new(config: Config) -> State {
        State {
            format: FORMAT,
            cluster: 0,
            generation: 0,
            leader: 0,
            saves: 0,
            ids_end: 1,
            timestamps_end: Timestamp(1),
            store_next: 1,
            stores: BTreeMap::new(),
            founding: None,
            is_founded: false,
            config,
            safe_point: Timestamp(0),
            services: BTreeMap::new(),
        }
    }

    /// Begins a new leadership.
    pub(crate) fn begin(&mut self, rng: &mut SmallRng) {
        self.generation += 1;
        self.leader = rng.random();
    }

    pub(crate) fn encode(&self) -> Bytes {
        Bytes::from(
            rmp_serde::to_vec_named(self).expect("memory takes all, and every key has a name"),
        )
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<State, DecodeError> {
        /// The prefix common to all format versions.
        #[derive(Deserialize)]
        struct Head {
            format: u32,
        }
        let Head { format } = rmp_serde::from_slice(bytes).map_err(DecodeError::Damaged)?;
        if format != FORMAT {
            return Err(DecodeError::Version { found: format, known: FORMAT });
        }
        let state: State = rmp_serde::from_slice(bytes).map_err(DecodeError::Damaged)?;
        // Counting on from these never overflows.
        let numbers = [
            ("the number of leaderships", state.generation, 1 << 62),
            ("the number of saves", state.saves, 1 << 62),
            ("the next id", state.ids_end, 1 << 62),
            ("the next store", state.store_next, 1 << 62),
            ("the next timestamp", state.timestamps_end.0, 3 << 62),
        ];
        match numbers.into_iter().find(|(_, number, limit)| number >= limit) {
            Some((what, number, _)) => Err(DecodeError::Impossible { what, number }),
            None => Ok(state),
        }
    }
}
