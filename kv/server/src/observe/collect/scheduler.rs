//! The metrics of a scheduler that leads: the health of the cluster, and the cluster as PD describes it, under PD's
//! names, so that its dashboards and alert rules fit.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric, MetricEncoder};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;
use proto::monitor::Health;
use proto::scheduler::{Status, StoreInfo, StoreState};

use super::gauge;

/// State of the cluster in the scheduler.
#[derive(Debug)]
pub(in crate::observe) struct Overview {
    pub(in crate::observe) status: Box<Status>,
    pub(in crate::observe) stores: Vec<StoreInfo>,
    pub(in crate::observe) health: Health,
}

/// The health of the cluster as gauges.
#[derive(Debug)]
pub(super) struct ClusterHealth(pub(super) Health);

impl Collector for ClusterHealth {
    fn encode(&self, mut out: DescriptorEncoder<'_>) -> fmt::Result {
        let health = &self.0;
        [
            ("regions_unavailable", "Regions that cannot be served", health.unavailable.regions),
            (
                "regions_at_risk",
                "Regions that one more failure makes unavailable",
                health.at_risk.regions,
            ),
            (
                "regions_under_replicated",
                "Regions that lack a working replica",
                health.under_replicated,
            ),
            (
                "stores_silent",
                "Stores that were not heard lately",
                health.silent_stores.len() as u64,
            ),
            (
                "gc_stalled",
                "Whether garbage collection does not advance",
                health.gc_stall.is_some().into(),
            ),
        ]
        .into_iter()
        .try_for_each(|(name, help, value)| gauge(&mut out, name, help, value))
    }
}

impl Collector for Overview {
    fn encode(&self, mut out: DescriptorEncoder<'_>) -> fmt::Result {
        self.cluster(&mut out)?;
        self.regions(&mut out)?;
        self.stores(&mut out)
    }
}

impl Overview {
    fn cluster(&self, out: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let present = || self.stores.iter().filter(|it| it.state != StoreState::Tombstone);
        let sum = |value: fn(&StoreInfo) -> u64| present().map(value).sum();
        let count = |state| self.stores.iter().filter(|it| it.state == state).count() as u64;
        let help = "Stores by state, and sums over all that are not removed";
        by_type(
            out,
            "cluster_status",
            help,
            &[
                ("store_up_count", count(StoreState::Up)),
                ("store_disconnected_count", count(StoreState::Disconnected)),
                ("store_down_count", count(StoreState::Down)),
                ("store_offline_count", count(StoreState::Offline)),
                ("store_tombstone_count", count(StoreState::Tombstone)),
                ("store_low_space_count", sum(|it| it.is_short.into())),
                ("region_count", sum(|it| it.regions)),
                ("leader_count", sum(|it| it.leaders)),
                ("storage_size", sum(|it| it.region_bytes)),
                ("storage_capacity", sum(|it| it.disk_bytes)),
            ],
        )
    }

    fn regions(&self, out: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let status = &self.status;
        by_type(
            out,
            "regions_status",
            "Regions whose peers are not as they should be",
            &[
                ("miss-peer-region-count", status.missing_peers),
                ("extra-peer-region-count", status.extra_peers),
                ("down-peer-region-count", status.down_peers),
                ("pending-peer-region-count", status.pending_peers),
            ],
        )
    }

    fn stores(&self, out: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let help = "Regions and disk of each store";
        let mut family =
            out.encode_descriptor("scheduler_store_status", help, None, MetricType::Gauge)?;
        for store in self.stores.iter().filter(|it| it.state != StoreState::Tombstone) {
            let id = store.store.0.to_string();
            let address = store.addresses.native.as_deref().unwrap_or_default();
            for (kind, value) in [
                ("region_count", store.regions),
                ("leader_count", store.leaders),
                ("store_used", store.region_bytes),
                ("store_available", store.free_bytes),
                ("store_capacity", store.disk_bytes),
            ] {
                let labels = [("address", address), ("store", &id), ("type", kind)];
                labelled(&mut family, &labels, value)?;
            }
        }
        Ok(())
    }
}

/// Writes a gauge for each type.
fn by_type(
    out: &mut DescriptorEncoder<'_>,
    name: &str,
    help: &str,
    values: &[(&str, u64)],
) -> fmt::Result {
    let mut family = out.encode_descriptor(name, help, None, MetricType::Gauge)?;
    values.iter().try_for_each(|(kind, value)| labelled(&mut family, &[("type", kind)], *value))
}

fn labelled(family: &mut MetricEncoder<'_>, labels: &[(&str, &str)], value: u64) -> fmt::Result {
    let value = i64::try_from(value).unwrap_or(i64::MAX);
    ConstGauge::new(value).encode(family.encode_family(&labels)?)
}
